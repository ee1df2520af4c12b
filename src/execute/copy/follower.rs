//! The part of a move that follows the binary log of its source, up to the end of the pause.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::future::try_join_all;

use api::writes::ChangeFailure;
use diagnose::copy::contents::{Contents, Differences};
use model::backup::BackupDescription;
use model::cluster::journal_summary::{EarlierDatabase, OpenMove};
use model::cluster::verify_data::table::ComparableTable;
use model::failure::Failure;
use model::replication::log_rewriter::LogRewriter;
use observe::copy::rows_key;
use plan::operations::copy::proof::ProvenRows;
use sql::quote::quote_qualified_name;

use super::comparison::{Comparison, track_grants};
use super::log::{CatchUpError, LogFollower, hold_events, log_rows, read_position, release_events};
use super::pauses::{Pauses, ensure_nothing_is_prepared};
use super::start::CatchUpPlan;
use super::{Move, unread};
use crate::backup::read_all_enabled_events;
use crate::lease::Lease;

/// The target is level once it applies all that is new within this time.
const LEVEL_TIME: Duration = Duration::from_secs(1);
/// After so many rounds that gain nothing, the target counts as too slow.
const MAX_LOST_ROUNDS: u32 = 5;
/// How often tables are compared whose definitions keep changing.
const MAX_COMPARISONS: u32 = 5;
/// How often the target catches up to find that no statement has changed rows since the comparison.
const MAX_REPETITIONS: u32 = 4;

/// Why a catch-up has ended early.
pub enum Setback {
    /// A later command continues from the target's position.
    Passing(Failure),
    /// A later command has to copy anew.
    Spoiled(Failure),
    /// The same, because the comparison has found these faults.
    Differs(Vec<String>),
}

impl From<Failure> for Setback {
    fn from(failure: Failure) -> Self {
        Self::Passing(failure)
    }
}

impl From<ChangeFailure> for Setback {
    fn from(failure: ChangeFailure) -> Self {
        Self::Passing(match failure {
            ChangeFailure::OutcomeUnknown(why) => {
                Failure::other(format!("the connection to a server is lost: {why}"))
            }
            other => unread(other),
        })
    }
}

impl From<CatchUpError> for Setback {
    fn from(error: CatchUpError) -> Self {
        let failure = Failure::other(error.to_string());
        match error {
            CatchUpError::Interrupted(_) => Self::Passing(failure),
            _ => Self::Spoiled(failure),
        }
    }
}

/// `report` of its methods gets the bytes that were applied.
pub struct Follower<'a> {
    servers: Move<'a>,
    log: LogFollower,
    open: OpenMove,
    sides: Comparison,
    /// The target's other databases, which no change of the source may touch.
    own_databases: Vec<String>,
    /// The events that are enabled on the source.
    events: Vec<(String, String)>,
    /// They have no snapshot, and one row each: so they are compared in the pause.
    sequences: Vec<ComparableTable>,
    proven: ProvenRows,
}

impl<'a> Follower<'a> {
    /// Continues from the position that the target has stored, until it is level.
    pub async fn catch_up(
        servers: Move<'a>,
        (plan, open): (&CatchUpPlan, OpenMove),
        expected: &BackupDescription,
        report: &mut dyn FnMut(u64),
    ) -> Result<Self, Setback> {
        let Move { source, target, .. } = servers;
        let mut sides = Comparison::open(&servers, expected, &[]).await?;
        let position = read_position(&mut sides.new.0).await?;
        let position =
            position.ok_or_else(|| Failure::other("the target has lost its position"))?;
        let present = sides.new.read_collations().await?.into_keys();
        let own_databases = Vec::from_iter(present.filter(|it| !open.databases.contains_key(it)));
        let pods = (
            source.pod(servers.server),
            target.pod(servers.target_server),
        );
        let log = LogFollower::open(
            (&source.api, &pods.0),
            (&target.api, &pods.1),
            &plan.assignments,
            LogRewriter::new(
                position,
                [&plan.left_out_databases[..], &own_databases].concat(),
            ),
        );
        let mut follower = Self {
            servers,
            log: log.await?,
            open,
            sides,
            own_databases,
            events: Vec::new(),
            sequences: Vec::new(),
            proven: ProvenRows::default(),
        };
        // A replayed trigger needs its definer.
        follower.renew_catalog().await?;
        follower.reach_level(report).await?;
        Ok(follower)
    }

    /// Applies the rest in a pause, which it makes permanent. Returns when that began.
    pub async fn close_source(
        mut self,
        pauses: &Pauses<'_>,
        report: &mut dyn FnMut(u64),
    ) -> Result<Instant, Setback> {
        let of_source = &pauses.of_source;
        ensure_nothing_is_prepared(&mut self.sides.old).await?;
        self.log.apply_until(None, &mut |_| {}).await?;
        let paused_at = Instant::now();
        try_join_all(of_source.iter().map(Lease::begin)).await?;
        // The pause has ended the session on the source.
        let reconnecting = async { Ok(self.servers.connect_source().await?) };
        let applying = async {
            // On Galera, this also awaits the last writes of other members, which would break the seal.
            self.log.apply_until(None, &mut |_| {}).await?;
            try_join_all(of_source.iter().map(Lease::seal)).await?;
            Ok::<_, Setback>(self.log.apply_until(None, &mut |_| {}).await?)
        };
        self.sides.old = tokio::try_join!(reconnecting, applying)?.0;
        self.prove_arrival(report).await?;
        try_join_all(of_source.iter().map(Lease::make_permanent)).await?;
        release_events(&mut self.sides.new.0, &self.events).await?;
        Ok(paused_at)
    }

    /// Reads anew which databases, accounts and events are moved, and renews the accounts.
    async fn renew_catalog(&mut self) -> Result<(), Setback> {
        let (expected, broken_views) = self.servers.backup_task().await?.predict().await?;
        let sides = &mut self.sides;
        (sides.databases, sides.accounts) = (expected.contents.databases, expected.accounts);
        sides.broken_views = broken_views;
        let names = Vec::from_iter(sides.databases.iter().map(|it| it.name.clone()));
        let spoiled = |why: String| Err(Setback::Spoiled(Failure::other(why)));
        if let Some(name) = names.iter().find(|it| self.own_databases.contains(it)) {
            return spoiled(format!(
                "the source now has a database {name}, as the target does"
            ));
        }
        if sides.old.has_versioned_tables(&sides.databases).await? {
            return spoiled("the source now has a table with system versioning".to_owned());
        }

        let recorded = self.open.clone();
        sides.renew_accounts(&mut self.open.accounts).await?;
        track_grants(
            (&mut sides.old, &mut sides.new),
            &sides.accounts,
            &mut self.open,
        )
        .await?;
        hold_events(&mut sides.new.0, &names).await?;
        self.events =
            read_all_enabled_events(&self.servers.source.api, &self.servers.source.snapshot)
                .await?;
        for name in names {
            self.open
                .databases
                .entry(name)
                .or_insert(EarlierDatabase::Absent);
        }
        if self.open != recorded {
            self.servers.store(&self.open).await?;
        }
        Ok(())
    }

    /// Applies what is new until that takes no time, and records how far the target has come.
    async fn reach_level(&mut self, report: &mut dyn FnMut(u64)) -> Result<(), Setback> {
        let (mut total, mut least, mut lost_rounds) = (0, u64::MAX, 0);
        loop {
            let (began, time) = (Instant::now(), self.servers.clock.now());
            let mut count = |bytes| {
                total += bytes;
                report(total);
            };
            let bytes = self.log.apply_until(None, &mut count).await?;
            if began.elapsed() < LEVEL_TIME {
                self.open.level = Some((time, self.log.position().clone()));
                return Ok(self.servers.store(&self.open).await?);
            }
            lost_rounds += u32::from(bytes >= least);
            least = least.min(bytes);
            if lost_rounds == MAX_LOST_ROUNDS {
                let message = "the target applies the changes no faster than clients write them";
                return Err(Failure::other(message)
                    .with_hint("repeat the command at a quieter time, or add --no-catch-up")
                    .into());
            }
        }
    }

    /// A difference counts only if no definition has changed meanwhile.
    pub async fn compare(&mut self, report: &mut dyn FnMut(u64)) -> Result<Differences, Setback> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let changes = self.log.take_other_changes();
            if changes.has_accounts || changes.has_definitions {
                self.renew_catalog().await?;
            }
            let mut differences = Box::pin(self.compare_snapshot()).await?;
            if differences.faults.is_empty() {
                differences.faults = self.sides.complete_accounts().await?;
            }
            if differences.faults.is_empty() {
                return Ok(differences);
            }
            self.reach_level(report).await?;
            if !self.log.has_other_changes() || attempts == MAX_COMPARISONS {
                return Err(Setback::Differs(differences.faults));
            }
        }
    }

    /// Catches up, and compares again until no statement has changed rows since.
    pub async fn prove_later_changes(
        &mut self,
        report: &mut dyn FnMut(u64),
    ) -> Result<(), Setback> {
        for _ in 0..MAX_REPETITIONS {
            self.reach_level(report).await?;
            let unproven = self.log.take_unproven_rows();
            self.proven.forget(&unproven);
            if unproven.is_anywhere {
                // A session was busy when the format changed, or has its own.
                log_rows(&mut self.sides.old.0).await?;
            }
            if !self.proven.has_gaps() {
                return self.compare_other_changes().await;
            }
            Box::pin(self.compare(report)).await?;
        }
        Err(Failure::other("clients keep changing rows by statements, which may have other results on the target")
            .with_hint("stop the client that keeps a transaction open, sets its own binlog_format or alters tables, and repeat the command; or add --no-catch-up")
            .into())
    }

    /// Compares a snapshot of the source with the target at the same position, except for the proven rows.
    async fn compare_snapshot(&mut self) -> Result<Differences, Setback> {
        self.proven.forget(&self.log.take_unproven_rows());
        let Self {
            proven,
            sides,
            log,
            servers,
            ..
        } = self;
        let Comparison {
            old,
            new,
            databases,
            ..
        } = sides;
        let mut tables = old.list_tables(databases, false).await?;
        self.sequences = old.list_tables(databases, true).await?;
        let names = BTreeSet::from_iter(tables.iter().map(rows_key));
        self.sequences.retain(|it| !names.contains(&rows_key(it)));
        tables.retain(|it| !proven.contains(&rows_key(it)));

        // Tables of other engines have no snapshot, so their writers wait while they are read.
        let others = BTreeSet::from_iter(
            old.list_other_engines(databases)
                .await?
                .into_iter()
                .map(|it| (it.0.database, it.0.name)),
        );
        let (locked, tables): (Vec<_>, Vec<_>) = (tables.iter())
            .partition(|it| others.contains(&(it.database.clone(), it.name.clone())));
        let mut holder = servers.connect_source().await?;
        if !locked.is_empty() {
            let names = Vec::from_iter(
                locked
                    .iter()
                    .map(|it| quote_qualified_name(&it.database, &it.name)),
            );
            holder
                .0
                .execute(&format!(
                    "LOCK TABLES {} READ WAIT 10",
                    names.join(" READ, ")
                ))
                .await?;
        }
        let (file, offset) = old.begin_snapshot().await?;

        let reading_source = async {
            let mut contents = Contents::new();
            for table in &locked {
                contents.extend(holder.read_rows(table).await?);
            }
            holder.0.execute("UNLOCK TABLES").await?;
            contents.extend(holder.read_definitions(databases).await?);
            for table in &tables {
                contents.extend(old.read_rows_in_snapshot(table).await?);
            }
            old.0.execute("COMMIT").await?;
            Ok::<_, Setback>(contents)
        };
        let reading_target = async {
            log.apply_until(Some((&file, offset)), &mut |_| {}).await?;
            let mut contents = new.read_definitions(databases).await?;
            for table in new.list_tables(databases, false).await? {
                if !proven.contains(&rows_key(&table)) {
                    contents.extend(new.read_rows(&table).await?);
                }
            }
            Ok(contents)
        };
        let (original, copy) = tokio::try_join!(reading_source, reading_target)?;

        let keys = locked.iter().chain(&tables).map(|it| rows_key(it));
        let equal = keys.filter(|it| original.get(it) == copy.get(it));
        (self.proven).add_comparison(&self.log.take_unproven_rows(), equal);
        Ok(without_counters(self.sides.between(original, &copy).await?))
    }

    /// Renews what the log does not bring, if it has changed since the comparison.
    async fn compare_other_changes(&mut self) -> Result<(), Setback> {
        let changes = self.log.take_other_changes();
        if !changes.has_accounts && !changes.has_definitions {
            return Ok(());
        }
        self.renew_catalog().await?;
        let mut differences = self
            .sides
            .between(Contents::new(), &Contents::new())
            .await?;
        differences
            .faults
            .extend(self.sides.complete_accounts().await?);
        ensure_same(differences)
    }

    /// The source is sealed, and its log has been applied to its end.
    async fn prove_arrival(&mut self, report: &mut dyn FnMut(u64)) -> Result<(), Setback> {
        self.proven.forget(&self.log.take_unproven_rows());
        if self.proven.has_gaps() {
            Box::pin(self.compare(report)).await?;
        }
        self.compare_other_changes().await?;
        let Comparison { old, new, .. } = &mut self.sides;
        if read_position(&mut new.0).await?.as_ref() != Some(self.log.position()) {
            let pod = self.servers.target.pod(self.servers.target_server).name;
            return Err(Failure::other(format!("{pod} has not stored the last changes")).into());
        }
        let (mut original, mut copy) = (Contents::new(), Contents::new());
        for sequence in &self.sequences {
            let rows = tokio::try_join!(old.read_rows(sequence), new.read_rows(sequence))?;
            original.extend(rows.0);
            copy.extend(rows.1);
        }
        ensure_same(Differences::between(&original, &copy))
    }
}

fn ensure_same(differences: Differences) -> Result<(), Setback> {
    if differences.faults.is_empty() {
        Ok(())
    } else {
        Err(Setback::Differs(differences.faults))
    }
}

/// No snapshot has the `AUTO_INCREMENT` of a table, so that it differs while clients write.
fn without_counters(mut differences: Differences) -> Differences {
    differences
        .reworded
        .retain(|it| !it.starts_with("the table "));
    differences
}
