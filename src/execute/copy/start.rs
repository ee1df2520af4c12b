//! What a move finds and records before its dump, and after it.

use std::collections::BTreeSet;

use api::writes::ChangeFailure;
use diagnose::copy::catch_up::{CatchUpObstacle, LogFacts, find_catch_up_obstacle};
use model::backup::{BackupDescription, Database};
use model::cluster::journal_summary::{EarlierDatabase, OpenMove};
use model::cluster::member_lookup::responding_server;
use model::failure::Failure;
use model::replication::log_event::LogPosition;
use model::replication::move_position::POSITION_DATABASE;
use observe::backup::provenance::read_server_settings;
use observe::copy::ComparedServer;
use plan::operations::copy::record::has_loaded_dump;

use super::comparison::track_grants;
use super::log::{end_earlier_catch_up, log_rows, read_usable_position, reset_position};
use super::time_zones::copy_time_zones;
use super::{Move, unread};

pub struct CatchUpPlan {
    /// Where an earlier command has left the target. Without it, the move begins with a dump.
    pub position: Option<LogPosition>,
    /// The `binlog_format` of the source now.
    pub log_format: String,
    pub(super) left_out_databases: Vec<String>,
    pub(super) assignments: Vec<String>,
}

impl Move<'_> {
    /// `all` are the databases of users, of which `selected` are moved.
    pub async fn plan_catch_up(
        &self,
        all: &[Database],
        selected: &[Database],
    ) -> Result<Result<CatchUpPlan, CatchUpObstacle>, Failure> {
        let Self { source, target, .. } = self;
        let server = responding_server(&source.snapshot, self.server)
            .ok_or_else(|| Failure::unobserved("the source does not respond"))?;
        let reading = async {
            let pods = (source.pod(self.server), target.pod(self.target_server));
            let ((mut old, mut new), of_source, of_target) = tokio::try_join!(
                self.connect(),
                read_server_settings(&source.api, &pods.0),
                read_server_settings(&target.api, &pods.1),
            )?;
            let settings = of_source.zip(of_target);
            let log = LogFacts {
                is_encrypted: old.read_variable("encrypt_binlog").await? == "ON",
                fragment_size: (old
                    .read_variable("binlog_row_event_fragment_threshold")
                    .await?)
                    .parse()
                    .ok(),
                is_filtered: old.has_log_filter(selected).await?,
                has_versioned_tables: old.has_versioned_tables(selected).await?,
                has_other_engines: !old.list_other_engines(selected).await?.is_empty(),
            };
            if let Some(obstacle) = find_catch_up_obstacle(server, &log) {
                return Ok(Err(obstacle));
            }

            // Release 0.5.0 did not record an aborted load, which leaves a position without tables.
            let is_loaded = has_loaded_dump(&target.snapshot)
                && !new.list_tables(selected, true).await?.is_empty();
            let left_out = all
                .iter()
                .filter(|it| selected.iter().all(|moved| moved.name != it.name));
            Ok(Ok(CatchUpPlan {
                position: read_usable_position(&mut old.0, &mut new.0)
                    .await?
                    .filter(|_| is_loaded),
                left_out_databases: (left_out.map(|it| it.name.clone()))
                    .chain([POSITION_DATABASE.to_owned()])
                    .collect(),
                log_format: old.read_variable("binlog_format").await?,
                assignments: settings
                    .map_or_else(Vec::new, |(old, new)| old.assignments_to_apply(&new)),
            }))
        };
        reading.await.map_err(unread)
    }

    /// Records the move, and prepares both servers. `expected` is the dump, if it needs one.
    pub async fn begin(
        &self,
        open: &mut OpenMove,
        expected: Option<&BackupDescription>,
        catch_up: Option<&CatchUpPlan>,
    ) -> Result<(), Failure> {
        let (mut old, mut new) = self.connect().await.map_err(unread)?;
        end_earlier_catch_up(&mut new.0).await.map_err(unread)?;
        if let Some(expected) = expected {
            (open.started_at, open.level, open.awaits_load) = (self.clock.now(), None, true);
            note_load(open, expected, &mut new).await.map_err(unread)?;
            track_grants((&mut old, &mut new), &expected.accounts, open)
                .await
                .map_err(unread)?;
            reset_position(&mut new.0, None).await.map_err(unread)?;
        }
        // The record comes first, so that an abort knows the format to put back.
        self.store(open).await?;

        let preparing = async {
            for (member, _) in self.target.snapshot.servers_by_member() {
                copy_time_zones(&mut old.0, &mut self.target.connect(member).await?.0).await?;
            }
            if catch_up.is_some_and(|plan| plan.log_format != "ROW") {
                log_rows(&mut old.0).await?;
            }
            Ok(())
        };
        preparing.await.map_err(unread)
    }

    /// Stores on the target where its catch-up begins, or with `None` that it has to be copied anew.
    pub async fn store_position(&self, position: Option<&LogPosition>) -> Result<(), Failure> {
        let mut new = self.connect_target().await.map_err(unread)?;
        reset_position(&mut new.0, position).await.map_err(unread)
    }
}

/// Adds what the load of `expected` will add to the target, or replace there.
async fn note_load(
    open: &mut OpenMove,
    expected: &BackupDescription,
    target: &mut ComparedServer,
) -> Result<(), ChangeFailure> {
    let collations = target.read_collations().await?;
    for database in &expected.contents.databases {
        if open.databases.contains_key(&database.name) {
            continue;
        }
        let earlier = match collations.get(&database.name).cloned() {
            None => EarlierDatabase::Absent,
            Some(collation) => {
                let definitions = target
                    .read_definitions(std::slice::from_ref(database))
                    .await;
                // The first is that of the database itself.
                match definitions?.len() {
                    1 => EarlierDatabase::Empty { collation },
                    _ => EarlierDatabase::Used,
                }
            }
        };
        open.databases.insert(database.name.clone(), earlier);
    }
    let existing = target.read_accounts().await?;
    let existing = BTreeSet::from_iter(existing.keys().map(ToString::to_string));
    let added = expected
        .accounts
        .iter()
        .filter(|it| !existing.contains(*it));
    open.accounts.extend(added.cloned());
    Ok(())
}
