//! Finds what only other Galera members have, so that a restore saves it before it replaces it.
//!
//! A killed schema change can leave a table on some members only. Galera does not replicate the rows
//! of MyISAM and Aria by default.

use std::collections::BTreeMap;

use crate::api::writes::ChangeFailure;
use crate::api::{Api, PodRef};
use crate::carry_out::executor::handover::UnsharedTables;
use crate::decide::restore::foreign_keys::{TableName, quote_table};
use crate::decide::sql::synced_members;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::names::Ordinal;
use crate::model::quote::quote_string;

use super::session::RestoreSession;

impl UnsharedTables {
    /// Compares `databases` on all other members with those on `source`.
    pub(super) async fn find(
        api: &Api,
        (snapshot, source): (&Snapshot, Ordinal),
        databases: &[String],
    ) -> Result<Self, ChangeFailure> {
        let mut found = Self::default();
        let mut others = synced_members(snapshot);
        others.retain(|it| *it != source);
        if others.is_empty() {
            return Ok(found);
        }

        let own = read_checksums(
            api,
            &PodRef::for_member(snapshot, source),
            databases,
            |_| false,
        )
        .await?;
        for member in others {
            let pod = PodRef::for_member(snapshot, member);
            for (table, checksum) in
                read_checksums(api, &pod, databases, |it| !own.contains_key(it)).await?
            {
                if !own.contains_key(&table) {
                    found.missing.insert(table.clone());
                }
                if own.get(&table) != Some(&checksum)
                    && let Some(checksum) = checksum
                {
                    found
                        .checksums
                        .entry(member)
                        .or_default()
                        .insert(table, checksum);
                }
            }
        }
        Ok(found)
    }

    /// The tables whose rows are not those of `earlier`.
    pub(super) fn changed_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = &'a TableName> {
        self.checksums.iter().flat_map(|(member, tables)| {
            let saved = earlier.checksums.get(member);
            tables
                .keys()
                .filter(move |it| saved.and_then(|saved| saved.get(*it)) != tables.get(*it))
        })
    }

    /// Saves each member that has rows of its own, beside `file`. Returns what `file` lacks.
    pub(super) async fn save_members(
        &self,
        snapshot: &Snapshot,
        file: &str,
        mut save: impl AsyncFnMut(Ordinal, &str) -> Result<(), ChangeFailure>,
    ) -> Result<Vec<String>, ChangeFailure> {
        let mut omissions = Vec::new();
        for member in self.checksums.keys() {
            let pod = snapshot.pod_name(*member);
            let own_file = format!("{file}.{pod}");
            Box::pin(save(*member, &own_file)).await?;
            omissions.push(format!(
                "the rows that only {pod} had, which are in {own_file}"
            ));
        }
        Ok(omissions)
    }
}

/// Lists all tables. One with rows gets a checksum if it `is_suspect`, or may not be replicated.
async fn read_checksums(
    api: &Api,
    pod: &PodRef,
    databases: &[String],
    is_suspect: impl Fn(&TableName) -> bool,
) -> Result<BTreeMap<TableName, Option<String>>, ChangeFailure> {
    let mut session = RestoreSession::open_caught_up(api, pod).await?;
    let mut checksums = BTreeMap::new();
    for database in databases {
        let query = format!(
            "SELECT TABLE_NAME, IFNULL(ENGINE, '') FROM information_schema.TABLES \
             WHERE TABLE_SCHEMA = {} AND TABLE_TYPE <> 'VIEW'",
            quote_string(database)
        );
        for [name, engine] in session.query_rows(&query).await? {
            let table = (database.clone(), name);
            let mut checksum = None;
            if is_suspect(&table) || ["MyISAM", "Aria"].contains(&engine.as_str()) {
                let query = format!("CHECKSUM TABLE {}", quote_table(&table));
                checksum = session
                    .connection
                    .execute(&query)
                    .await?
                    .concat()
                    .pop()
                    .flatten();
            }
            checksums.insert(table, checksum.filter(|it| it != "0"));
        }
    }
    Ok(checksums)
}
