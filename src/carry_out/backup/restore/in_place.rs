//! The steps of a restore into the databases in use.

use std::path::Path;
use std::sync::Arc;

use futures::future::try_join_all;

use crate::api::PodRef;
use crate::api::writes::Denied;
use crate::carry_out::act::Hands;
use crate::carry_out::backup::schemas::Schemas;
use crate::carry_out::backup::{Order, To, contents, events};
use crate::carry_out::drain::release;
use crate::carry_out::server::{close, open};
use crate::decide::backup::source::Awaited;
use crate::decide::operation::learned::Saved;
use crate::decide::operation::restore::staged::StepResult;
use crate::decide::operation::task::Task;
use crate::decide::restore::job::{RestoreJob, Situation};
use crate::decide::restore::scope::{Scope, Selection};
use crate::decide::restore::script::Pass;
use crate::decide::restore::survey::Survey;
use crate::model::backup::{Dump, is_database_name};
use crate::model::dump::inventory::Inventory;
use crate::model::dump::{ReadOptions, quote_name};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::session::Session;
use super::survey::survey;
use super::{Restorer, StepError, scan_unchanged};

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
        order.contents.is_replaced_data = true;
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

    /// Drops databases, and loads a dump into those in use. All others follow by replication.
    pub(in crate::carry_out) async fn load(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        (file, dump): (&str, Option<&Dump>),
        names: &[String],
        drops: &[String],
    ) -> Result<StepResult, Denied> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        let mut session = Session::open(self.api, &pod).await?;
        let survey = survey(self.api, seen, ordinal, &[]).await?;
        // An open transaction would delay DROP DATABASE.
        release(&mut session.connection).await?;

        // The journal of an earlier release may name folders that are no databases.
        for name in drops
            .iter()
            .filter(|name| survey.databases.contains_key(*name))
        {
            session
                .execute(&format!("DROP DATABASE {}", quote_name(name)))
                .await?;
        }
        let Some(dump) = dump else {
            return Ok(StepResult::Done(Vec::new()));
        };

        let planned = match &self.task {
            Some(Task::Restoring(restoring)) => {
                restoring.job.as_ref().filter(|job| job.file == file)
            }
            _ => None,
        };
        let job = match planned {
            Some(job) => job.clone(),
            None => whole_backup_job(seen, ordinal, (file, dump), survey).await?,
        };
        let remarks = self
            .restorer(seen, ordinal, &job)
            .load_in_place(&mut session)
            .await?;

        let schemas = Schemas::read(self.api, &pod, &mut session.connection).await?;
        let is_expected = |name: &&String| planned.is_none() && is_database_name(name);
        match names
            .iter()
            .filter(is_expected)
            .find(|name| !schemas.contains(name))
        {
            None => Ok(StepResult::Done(remarks)),
            Some(missing) => Err(Denied::Refused(format!(
                "{} has no database {missing} after the dump was loaded",
                pod.name
            ))),
        }
    }
}

/// The job for a backup of our own that is loaded as it is: a saved file, or that of a restore that
/// an earlier release has begun.
async fn whole_backup_job(
    seen: &Snapshot,
    ordinal: Ordinal,
    (file, dump): (&str, &Dump),
    survey: Survey,
) -> Result<RestoreJob, StepError> {
    let read_options = ReadOptions::default();
    let inventory = scan_unchanged(file, dump, &read_options).await?;
    let selection = Selection::default();
    let scope = Scope::new("unused", &selection, &inventory, &survey)
        .map_err(|error| Denied::Refused(format!("{file} cannot be loaded: {error}")))?;

    let situation = Situation {
        file: file.to_owned(),
        dump: dump.clone(),
        read_options,
        inventory,
        survey,
        selection,
        scope,
    };
    let mut job = RestoreJob::new(&situation, seen, ordinal);
    job.accounts.clear();
    Ok(job)
}

impl Restorer<'_> {
    async fn load_in_place(&self, session: &mut Session) -> Result<Vec<String>, StepError> {
        let inventory = self.inventory().await?;
        self.change_settings(|setting| &setting.during).await?;
        let loaded = self.load_with_accounts(session, &inventory).await;
        let reverted = self.revert_settings(session).await;
        Ok([loaded?, reverted?].concat())
    }

    async fn load_with_accounts(
        &self,
        session: &mut Session,
        inventory: &Arc<Inventory>,
    ) -> Result<Vec<String>, StepError> {
        for database in &self.job.scope.databases {
            let name = quote_name(&database.target);
            match session.database_options(&database.target).await? {
                Some(options) if database.is_replaced => {
                    session
                        .execute(&format!("CREATE OR REPLACE DATABASE {name} {options}"))
                        .await?;
                }
                Some(_) => {}
                None => session.execute(&format!("CREATE DATABASE {name}")).await?,
            }
        }

        // A view on a view requires its definer. Grants on tables fail now, and are repeated.
        self.create_accounts(session, inventory).await?;
        let control = quote_name(&self.job.scope.control);
        if self.job.copies_system_tables {
            session
                .execute(&format!("CREATE OR REPLACE DATABASE {control}"))
                .await?;
        }

        let loaded = async {
            self.run_pass(inventory, Pass::InPlace, Vec::new()).await?;
            let remarks = self.create_accounts(session, inventory).await?;
            Ok([remarks, self.copy_system_tables(session, inventory).await?].concat())
        }
        .await;
        if self.job.copies_system_tables {
            session.execute(&format!("DROP DATABASE {control}")).await?;
        }
        loaded
    }
}
