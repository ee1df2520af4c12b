//! The part of a move that follows the binary log of its source, up to the end of the pause.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::future::try_join_all;

use api::writes::ChangeFailure;
use diagnose::copy::catch_up::{
    CatchUpObstacle, LogFacts, POSITION_DATABASE, find_catch_up_obstacle,
};
use diagnose::copy::contents::{Contents, Differences};
use diagnose::copy::log_rewriter::LogRewriter;
use execute::backup::read_enabled_events;
use execute::backup::storage::local::remove_local_backup;
use execute::catch_up::{
    CatchUpError, LogFollower, end_earlier_catch_up, hold_events, log_rows, read_position,
    read_usable_position, release_events, reset_position,
};
use execute::lease::Lease;
use model::backup::Database;
use model::cluster::journal_summary::{EarlierDatabase, OpenMove};
use model::cluster::member_lookup::responding_server;
use model::cluster::verify_data::table::ComparableTable;
use model::failure::{Failure, FailureKind};
use model::names::Ordinal;
use model::replication::log_event::LogPosition;
use observe::backup::provenance::read_server_settings;
use observe::copy::{rows_key, rows_key_of_name};
use plan::operations::restore::choose_restore_server;
use sql::quote::quote_qualified_name;

use super::comparison::Comparison;
use super::open_move::{new_open_move, note_load, store_open_move};
use super::relocation::{Relocation, ensure_nothing_is_prepared};
use super::screen::CopyStep;
use super::{CopyRun, EarlyEnd, Limits, unread};
use crate::common::operation::context::OperationContext;
use crate::output::operation::OperationReport;
use crate::output::transfer::ExpectedSize;

/// The target is level once it applies all that is new within this time.
const LEVEL_TIME: Duration = Duration::from_secs(1);
/// After so many rounds that gain nothing, the target counts as too slow.
const MAX_LOST_ROUNDS: u32 = 5;
/// How often tables are compared whose definitions keep changing.
const MAX_COMPARISONS: u32 = 5;
/// How often the target catches up to find that no statement has changed rows since the comparison.
const MAX_REPETITIONS: u32 = 4;

pub(super) struct CatchUpPlan {
    /// Where an earlier command has left the target. Without it, the move begins with a dump.
    pub position: Option<LogPosition>,
    left_out_databases: Vec<String>,
    /// The `binlog_format` of the source now.
    pub log_format: String,
    assignments: Vec<String>,
}

impl CatchUpPlan {
    /// `all` are the databases of users, of which `selected` are moved.
    pub async fn prepare(
        run: &CopyRun<'_>,
        all: &[Database],
        selected: &[Database],
    ) -> Result<Result<Self, CatchUpObstacle>, Failure> {
        let CopyRun { source, target, .. } = run;
        let target_server =
            choose_restore_server(&target.snapshot).map_err(|it| Failure::refused(it.summary))?;
        let server = responding_server(&source.snapshot, run.server)
            .ok_or_else(|| Failure::unobserved("the source does not respond"))?;
        let reading = async {
            let pods = (source.pod(run.server), target.pod(target_server));
            let (mut old, mut new, of_source, of_target) = tokio::try_join!(
                source.connect(run.server),
                target.connect(target_server),
                read_server_settings(&source.cluster.api, &pods.0),
                read_server_settings(&target.cluster.api, &pods.1),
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

            // An aborted load leaves a position without tables, and an unfinished one is refused.
            let journal = target.snapshot.objects.journal_summary.known();
            let is_loaded = journal
                .is_some_and(|it| it.open_move.is_some() && it.unfinished_operation.is_none())
                && !new.list_tables(selected, true).await?.is_empty();
            let left_out = all
                .iter()
                .filter(|it| selected.iter().all(|moved| moved.name != it.name));
            Ok(Ok(Self {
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
}

/// Why a catch-up has ended early.
enum Setback {
    /// A later command continues from the target's position.
    Passing(Failure),
    /// A later command has to copy anew.
    Spoiled(Failure),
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

/// Copies unless that is done, catches up, and compares. With `--final`, it then applies the rest in a
/// pause, which it makes permanent. Returns when that began.
pub(super) async fn catch_up(
    relocation: &Relocation<'_>,
    plan: &CatchUpPlan,
    context: &mut OperationContext<'_>,
    of_source: &[Lease<'_>],
) -> Result<(OperationReport, Instant), EarlyEnd> {
    let (run, member) = (relocation.run, relocation.target_server);
    let mut new = run.target.connect(member).await.map_err(unread)?;
    let mut open = new_open_move(run);
    end_earlier_catch_up(&mut new.0).await.map_err(unread)?;
    let mut report = if plan.position.is_some() {
        record_and_log_rows(run, plan, &open, context).await?;
        run.messages.continued(&relocation.expected)
    } else {
        (open.started_at, open.level) = (context.process.clock.now(), None);
        note_load(&mut open, &relocation.expected, &mut new).await?;
        reset_position(&mut new.0, None).await.map_err(unread)?;
        record_and_log_rows(run, plan, &open, context).await?;
        let dump = Box::pin(run.dump(context)).await.map_err(|failure| {
            let way =
                "if clients keep disturbing the dump, --final --no-catch-up pauses them for it";
            run.messages.with_way_to_continue(match failure.kind {
                FailureKind::Other => failure.with_detail(way),
                _ => failure,
            })
        })?;
        let storing = async {
            let position = dump.log_position.as_ref();
            let position = position
                .ok_or_else(|| Failure::other("the dump has no position in the binary log"))?;
            let mut new = run.target.connect(member).await.map_err(unread)?;
            reset_position(&mut new.0, Some(position))
                .await
                .map_err(unread)
        };
        (storing.await).inspect_err(|_| remove_local_backup(&run.files.dump_path))?;
        Box::pin(run.load(context, &dump)).await?
    };

    let restore_notes = report.notes.clone();
    let limits = Limits::of(context);
    let following = async {
        let follower = Follower::start(relocation, plan, open).await?;
        Box::pin(follower.run(context, &mut report, of_source)).await
    };
    let setback = match limits.apply(async { Ok(following.await) }).await {
        Ok(Ok(paused_at)) => return Ok((report, paused_at)),
        Ok(Err(setback)) => setback,
        Err(interruption) => Setback::Passing(interruption),
    };
    for note in &restore_notes {
        context.printer.print_progress(note);
    }
    Err(match setback {
        Setback::Passing(failure) => run.messages.with_way_to_continue(failure),
        Setback::Spoiled(failure) => {
            // If the position stays, the next command finds the same fault, and removes it then.
            if let Ok(mut new) = run.target.connect(member).await {
                reset_position(&mut new.0, None).await.ok();
            }
            run.messages.with_way_to_copy_anew(failure)
        }
    }
    .into())
}

/// The record comes first, so that an abort knows the format to put back.
async fn record_and_log_rows(
    run: &CopyRun<'_>,
    plan: &CatchUpPlan,
    open: &OpenMove,
    context: &OperationContext<'_>,
) -> Result<(), Failure> {
    store_open_move(run, Some(open)).await?;
    if plan.log_format == "ROW" {
        return Ok(());
    }
    let changing = async {
        let mut old = run.source.connect(run.server).await.map_err(unread)?;
        log_rows(&mut old.0).await.map_err(unread)
    };
    (Limits::of(context).apply(changing).await)
        .map_err(|failure| run.messages.with_way_to_continue(failure))
}

struct Follower<'a> {
    relocation: &'a Relocation<'a>,
    target_server: Ordinal,
    log: LogFollower,
    open: OpenMove,
    sides: Comparison,
    /// The target's other databases, which no change of the source may touch.
    own_databases: Vec<String>,
    /// The events that are enabled on the source.
    events: Vec<(String, String)>,
    /// They have no snapshot, and one row each: so they are compared in the pause.
    sequences: Vec<ComparableTable>,
    /// The tables that were equal, and that only row images have changed since.
    proven_rows: BTreeSet<String>,
    /// Whether a statement has changed rows that the last comparison has not read afterwards.
    has_unproven_rows: bool,
}

impl<'a> Follower<'a> {
    async fn start(
        relocation: &'a Relocation<'a>,
        plan: &CatchUpPlan,
        open: OpenMove,
    ) -> Result<Self, Setback> {
        let (
            CopyRun {
                source,
                target,
                server,
                ..
            },
            target_server,
        ) = (relocation.run, relocation.target_server);
        let mut sides = relocation.comparison(&relocation.expected).await?;
        let position = read_position(&mut sides.new.0).await?;
        let position =
            position.ok_or_else(|| Failure::other("the target has lost its position"))?;
        let present = sides.new.read_collations().await?.into_keys();
        let own_databases = Vec::from_iter(present.filter(|it| !open.databases.contains_key(it)));
        let pods = (source.pod(*server), target.pod(target_server));
        let log = LogFollower::open(
            (&source.cluster.api, &pods.0),
            (&target.cluster.api, &pods.1),
            &plan.assignments,
            LogRewriter::new(
                position,
                [&plan.left_out_databases[..], &own_databases].concat(),
            ),
        );
        Ok(Self {
            relocation,
            target_server,
            log: log.await?,
            open,
            sides,
            own_databases,
            events: Vec::new(),
            sequences: Vec::new(),
            proven_rows: BTreeSet::new(),
            has_unproven_rows: false,
        })
    }

    async fn run(
        mut self,
        context: &mut OperationContext<'_>,
        report: &mut OperationReport,
        of_source: &[Lease<'_>],
    ) -> Result<Instant, Setback> {
        let run = self.relocation.run;
        run.announce(context, CopyStep::CatchUp);
        // A replayed trigger needs its definer.
        self.renew_catalog().await?;
        self.reach_level(context).await?;

        run.announce(context, CopyStep::Compare);
        let differences = self.compare(context).await?;
        run.messages
            .ensure_same(&differences)
            .map_err(Setback::Spoiled)?;
        // How to switch the clients is wrong advice before the switch.
        let mut discarded = report.clone();
        let checked = if run.args.is_final {
            report
        } else {
            &mut discarded
        };
        self.relocation.add_checks(checked, &differences).await?;
        self.prove_later_changes(context).await?;
        if !run.args.is_final {
            return Ok(Instant::now());
        }

        ensure_nothing_is_prepared(&mut self.sides.old).await?;
        run.announce(context, CopyStep::Pause);
        self.log.apply_until(None, &mut |_| {}).await?;
        let paused_at = Instant::now();
        try_join_all(of_source.iter().map(Lease::begin)).await?;
        // The pause has ended the session on the source.
        let reconnecting = async { Ok(run.source.connect(run.server).await?) };
        let applying = async {
            // On Galera, this also awaits the last writes of other members, which would break the seal.
            self.log.apply_until(None, &mut |_| {}).await?;
            try_join_all(of_source.iter().map(Lease::seal)).await?;
            Ok::<_, Setback>(self.log.apply_until(None, &mut |_| {}).await?)
        };
        self.sides.old = tokio::try_join!(reconnecting, applying)?.0;
        self.prove_arrival(context).await?;
        try_join_all(of_source.iter().map(Lease::make_permanent)).await?;
        release_events(&mut self.sides.new.0, &self.events).await?;
        Ok(paused_at)
    }

    /// Reads anew which databases, accounts and events are moved, and renews the accounts.
    async fn renew_catalog(&mut self) -> Result<(), Setback> {
        let run = self.relocation.run;
        let (expected, broken_views) = run.backup_task().await?.predict().await?;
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
        hold_events(&mut sides.new.0, &names).await?;
        self.events = read_enabled_events(&run.source.cluster.api, &run.source.snapshot).await;
        for name in names {
            self.open
                .databases
                .entry(name)
                .or_insert(EarlierDatabase::Absent);
        }
        if self.open != recorded {
            store_open_move(run, Some(&self.open)).await?;
        }
        Ok(())
    }

    /// Applies what is new until that takes no time, and records how far the target has come.
    async fn reach_level(&mut self, context: &mut OperationContext<'_>) -> Result<(), Setback> {
        let mut report = context
            .printer
            .transfer_progress_reporter(ExpectedSize::Approximate(0));
        let (mut total, mut least, mut lost_rounds) = (0, u64::MAX, 0);
        loop {
            let (began, time) = (Instant::now(), context.process.clock.now());
            let mut count = |bytes| {
                total += bytes;
                report(total);
            };
            let bytes = self.log.apply_until(None, &mut count).await?;
            if began.elapsed() < LEVEL_TIME {
                self.open.level = Some((time, self.log.position().clone()));
                return Ok(store_open_move(self.relocation.run, Some(&self.open)).await?);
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
    async fn compare(
        &mut self,
        context: &mut OperationContext<'_>,
    ) -> Result<Differences, Setback> {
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
            self.reach_level(context).await?;
            if !self.log.has_other_changes() || attempts == MAX_COMPARISONS {
                return Ok(differences);
            }
        }
    }

    /// Takes the tables that statements have changed out of the proven ones. Returns whether that
    /// may be any table.
    fn note_unproven_rows(&mut self) -> bool {
        let unproven = self.log.take_unproven_rows();
        if unproven.is_anywhere {
            self.proven_rows.clear();
        }
        for table in &unproven.altered_tables {
            // The server may ignore the case of names.
            let key = rows_key_of_name(table).to_lowercase();
            self.proven_rows
                .retain(|proven| proven.to_lowercase() != key);
        }
        self.has_unproven_rows |= unproven.is_anywhere || !unproven.altered_tables.is_empty();
        unproven.is_anywhere
    }

    /// Catches up, and compares again until no statement has changed rows since.
    async fn prove_later_changes(
        &mut self,
        context: &mut OperationContext<'_>,
    ) -> Result<(), Setback> {
        for _ in 0..MAX_REPETITIONS {
            self.reach_level(context).await?;
            if self.note_unproven_rows() {
                // A session was busy when the format changed, or has its own.
                log_rows(&mut self.sides.old.0).await?;
            }
            if !self.has_unproven_rows {
                return self.compare_other_changes().await;
            }
            self.compare_again(context).await?;
        }
        Err(Failure::other("clients keep changing rows by statements, which may have other results on the target")
            .with_hint("stop the client that sets its own binlog_format or alters tables, and repeat the command; or add --no-catch-up")
            .into())
    }

    async fn compare_again(&mut self, context: &mut OperationContext<'_>) -> Result<(), Setback> {
        let differences = Box::pin(self.compare(context)).await?;
        let messages = &self.relocation.run.messages;
        messages.ensure_same(&differences).map_err(Setback::Spoiled)
    }

    /// Compares a snapshot of the source with the target at the same position, except for the proven rows.
    async fn compare_snapshot(&mut self) -> Result<Differences, Setback> {
        self.note_unproven_rows();
        let Self {
            proven_rows: same_rows,
            sides,
            log,
            relocation,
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
        tables.retain(|it| !same_rows.contains(&rows_key(it)));

        // Tables of other engines have no snapshot, so their writers wait while they are read.
        let others = BTreeSet::from_iter(
            old.list_other_engines(databases)
                .await?
                .into_iter()
                .map(|it| (it.0.database, it.0.name)),
        );
        let (locked, tables): (Vec<_>, Vec<_>) = (tables.iter())
            .partition(|it| others.contains(&(it.database.clone(), it.name.clone())));
        let mut holder = relocation.run.source.connect(relocation.run.server).await?;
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
                if !same_rows.contains(&rows_key(&table)) {
                    contents.extend(new.read_rows(&table).await?);
                }
            }
            Ok(contents)
        };
        let (original, copy) = tokio::try_join!(reading_source, reading_target)?;

        // The statements up to the snapshot matter only for the tables that were left out.
        let left_out = self.proven_rows.len();
        self.note_unproven_rows();
        self.has_unproven_rows = self.proven_rows.len() < left_out;
        let keys = locked.iter().chain(&tables).map(|it| rows_key(it));
        (self.proven_rows).extend(keys.filter(|it| original.get(it) == copy.get(it)));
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
        let messages = &self.relocation.run.messages;
        messages.ensure_same(&differences).map_err(Setback::Spoiled)
    }

    /// The source is sealed, and its log has been applied to its end.
    async fn prove_arrival(&mut self, context: &mut OperationContext<'_>) -> Result<(), Setback> {
        self.note_unproven_rows();
        if self.has_unproven_rows {
            self.compare_again(context).await?;
        }
        self.compare_other_changes().await?;
        let Comparison { old, new, .. } = &mut self.sides;
        if read_position(&mut new.0).await?.as_ref() != Some(self.log.position()) {
            let pod = self.relocation.run.target.pod(self.target_server).name;
            return Err(Failure::other(format!("{pod} has not stored the last changes")).into());
        }
        let (mut original, mut copy) = (Contents::new(), Contents::new());
        for sequence in &self.sequences {
            let rows = tokio::try_join!(old.read_rows(sequence), new.read_rows(sequence))?;
            original.extend(rows.0);
            copy.extend(rows.1);
        }
        let messages = &self.relocation.run.messages;
        messages
            .ensure_same(&Differences::between(&original, &copy))
            .map_err(Setback::Spoiled)
    }
}

/// No snapshot has the `AUTO_INCREMENT` of a table, so that it differs while clients write.
fn without_counters(mut differences: Differences) -> Differences {
    differences
        .reworded
        .retain(|it| !it.starts_with("the table "));
    differences
}
