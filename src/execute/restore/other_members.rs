//! Finds what only other Galera members have, so that a restore saves it before it replaces it.
//!
//! A killed schema change can leave a table on some members only. Galera does not replicate the rows
//! of MyISAM and Aria by default, nor those of a session with `wsrep_on = OFF`.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::{try_join, try_join_all};

use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::servers::server_choice::synced_members;
use model::backup::Database;
use model::cluster::snapshot::Snapshot;
use model::cluster::verify_data::table::KeyRange;
use model::names::Ordinal;
use observe::copy::ComparedServer;
use plan::operations::restore::logical::foreign_keys::TableName;
use sql::quote::quote_string;

use crate::executor::handover::UnsharedTables;

use super::session::RestoreSession;

/// The errors of a damaged table. No dump could save it, and a restore is what repairs it.
const DAMAGE_CODES: [u32; 9] = [144, 145, 1030, 1034, 1194, 1195, 1712, 1814, 1877];

/// Describes the tables in which another member has other rows than `source`. No client may write.
pub(crate) async fn describe_unshared_rows(
    api: &Api,
    (snapshot, source): (&Snapshot, Ordinal),
    databases: &[String],
) -> Result<Vec<String>, ChangeFailure> {
    let found = UnsharedTables::find(api, (snapshot, source), databases).await?;
    let mut parts = Vec::new();
    for (member, tables) in found.checksums {
        let pod = snapshot.pod_name(member);
        for (database, name) in tables.keys() {
            parts.push(format!("the rows that {database}.{name} has on {pod}"));
        }
    }
    Ok(parts)
}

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

        let read = async |member| {
            read_checksums(api, &PodRef::for_member(snapshot, member), databases).await
        };
        let (own, of_others) = Box::pin(try_join(
            read(source),
            try_join_all(others.iter().map(|it| read(*it))),
        ))
        .await?;
        for (member, tables) in others.into_iter().zip(of_others) {
            for (table, checksum) in tables {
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

/// Lists all tables and sequences. A table with rows has their number and checksum.
async fn read_checksums(
    api: &Api,
    pod: &PodRef,
    names: &[String],
) -> Result<BTreeMap<TableName, Option<[String; 2]>>, ChangeFailure> {
    let mut session = RestoreSession::open_caught_up(api, pod).await?;
    session.execute("SET SESSION time_zone = '+00:00'").await?;
    let (mut checksums, mut databases, mut volatile) =
        (BTreeMap::new(), Vec::new(), BTreeSet::new());
    for name in names {
        // Each restart empties these.
        let query = format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES WHERE ENGINE = 'MEMORY' AND TABLE_SCHEMA = {}",
            quote_string(name)
        );
        volatile.extend(
            session
                .query_column(&query)
                .await?
                .into_iter()
                .map(|it| (name.clone(), it)),
        );
        let tables = session.list_tables(name).await?;
        databases.push(Database {
            name: name.clone(),
            table_count: tables.len() as u64,
            data_bytes: None,
        });
        checksums.extend(tables.into_iter().map(|it| ((name.clone(), it), None)));
    }
    if checksums.is_empty() {
        return Ok(checksums);
    }

    let tables = ComparedServer::connect(api, pod)
        .await?
        .list_tables(&databases, false)
        .await?;
    for table in tables.into_iter().filter(|it| !it.columns.is_empty()) {
        if volatile.contains(&(table.database.clone(), table.name.clone())) {
            continue;
        }
        let query = table.range_checksum_query(&KeyRange::default());
        let checksum = match session.query_rows::<2>(&query).await {
            Err(ChangeFailure::SqlError { code, .. }) if DAMAGE_CODES.contains(&code) => None,
            rows => rows?.pop(),
        };
        checksums.insert(
            (table.database, table.name),
            checksum.filter(|[count, _]| count != "0"),
        );
    }
    Ok(checksums)
}
