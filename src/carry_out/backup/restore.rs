//! The steps of a restore.

use std::path::Path;

use futures::future::try_join_all;

use crate::api::PodRef;
use crate::api::writes::Denied;
use crate::carry_out::act::Hands;
use crate::carry_out::drain::release;
use crate::carry_out::server::{Connection, close, open, told};
use crate::decide::backup::source::Awaited;
use crate::decide::operation::learned::Saved;
use crate::model::backup::{Dump, is_database_name};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::schemas::Schemas;
use super::{Order, To, contents, events, load};

impl Hands<'_> {
    /// Makes all `ordinals` read-only or writable, at the same time.
    pub(in crate::carry_out) async fn seal(
        &self,
        seen: &Snapshot,
        ordinals: &[Ordinal],
        read_only: bool,
    ) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let one = async |ordinal: &Ordinal| {
            let pod = PodRef::of(set, *ordinal);
            if read_only {
                close(self.api, &pod).await
            } else {
                open(self.api, &pod).await
            }
        };
        try_join_all(ordinals.iter().map(one)).await.map(drop)
    }

    /// Saves those of the databases that there are.
    pub(in crate::carry_out) async fn save(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        names: &[String],
        file: &str,
    ) -> Result<Saved, Denied> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        let mut there = contents(self.api, &pod, &Awaited::Nothing).await?;
        there
            .databases
            .retain(|database| names.contains(&database.name));
        if there.databases.is_empty() {
            return Ok(Saved {
                dump: None,
                databases: Vec::new(),
            });
        }
        let names = there
            .databases
            .iter()
            .map(|database| database.name.clone())
            .collect();
        let failed = |why: Why| Denied::Refused(why.to_string());
        there.events = events(self.api, seen).await;
        let mut order = Order::of(self.api, seen, ordinal, self.clock).map_err(failed)?;
        order.contents = there;
        order.options.is_frozen = true;
        let backup = order
            .make(To::Local(Path::new(file)), |_| {})
            .await
            .map_err(failed)?;
        Ok(Saved {
            dump: Some(backup.dump),
            databases: names,
        })
    }

    /// Drops databases, and loads a dump. All others follow by replication.
    pub(in crate::carry_out) async fn load(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        (file, dump): (&str, Option<&Dump>),
        names: &[String],
        drops: &[String],
    ) -> Result<(), Denied> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        let mut connection = Connection::open(self.api, &pod).await?;
        let foreign_folders = Schemas::read(self.api, &pod, &mut connection)
            .await?
            .foreign_folders;
        if dump.is_some() {
            // An open transaction would delay DROP DATABASE.
            release(&mut connection).await?;
        }
        connection.end();

        // The journal of an earlier release may name folders that are no databases.
        let drops: Vec<String> = drops
            .iter()
            .filter(|name| is_database_name(name) && !foreign_folders.contains(name))
            .map(|name| format!("DROP DATABASE IF EXISTS `{}`", name.replace('`', "``")))
            .collect();
        if !drops.is_empty() {
            told(self.api, &pod, &drops).await?;
        }
        if let Some(dump) = dump {
            load(self.api, &pod, dump, Path::new(file), &foreign_folders)
                .await
                .map_err(|why| Denied::Refused(why.to_string()))?;
        }
        let mut connection = Connection::open(self.api, &pod).await?;
        let schemas = Schemas::read(self.api, &pod, &mut connection).await?;
        connection.end();
        match names
            .iter()
            .find(|name| is_database_name(name) && !schemas.contains(name))
        {
            None => Ok(()),
            Some(missing) => Err(Denied::Refused(format!(
                "{} has no database {missing} after the dump was loaded",
                pod.name
            ))),
        }
    }
}
