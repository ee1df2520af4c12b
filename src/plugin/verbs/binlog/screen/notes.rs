//! What `binlog purge` says beside its table, with the commands to run next.

use jiff::Timestamp;
use serde::Serialize;

use diagnose::report::command::{NextCommand, Verb};
use model::cluster::replication_source::external_replica_count;
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use plan::operations::binlog::{
    ExpiryObstacle, LogAccess, PurgeGoal, PurgePlan, ServerPurge, Shortfall, expiry_obstacle,
    log_access,
};

use super::{PurgeOutcomes, PurgeReportContext};
use crate::output::arrow::Arrow;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PurgeNote {
    pub subject: NoteSubject,
    pub message: String,
    /// Commands to run next.
    pub next: Vec<Arrow>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum NoteSubject {
    /// Deleting failed, or a server does not write again.
    Failure,
    /// Less is deleted than was asked for.
    Kept,
    /// Replicas that may lose logs which they need.
    Replicas,
    /// Which points in time can be restored.
    Restore,
    /// A server that starts or writes again.
    Server,
    /// Why the logs grow again.
    Expiry,
}

impl PurgeNote {
    pub(super) fn is_failure(&self) -> bool {
        self.subject == NoteSubject::Failure
    }

    pub(super) fn is_part_of_plan(&self) -> bool {
        self.subject != NoteSubject::Expiry
    }

    pub(super) fn is_only_for_plan(&self) -> bool {
        self.subject == NoteSubject::Replicas
            || (self.subject == NoteSubject::Restore && self.next.is_empty())
    }

    pub(super) fn render_message(&self, out: &mut StyledText) {
        let style = match self.subject {
            NoteSubject::Failure => TextStyle::Error,
            NoteSubject::Kept | NoteSubject::Replicas => TextStyle::Warning,
            NoteSubject::Restore | NoteSubject::Server | NoteSubject::Expiry => TextStyle::Plain,
        };
        out.push_wrapped(vec![Span::plain("- ")], style, &self.message);
    }

    pub(super) fn render(&self, out: &mut StyledText) {
        self.render_message(out);
        out.push_arrows(&self.next);
    }
}

pub(super) fn purge_notes(
    context: &PurgeReportContext,
    plan: &PurgePlan,
    outcomes: Option<&PurgeOutcomes>,
) -> Vec<PurgeNote> {
    let purges = || plan.servers.iter();
    let mut notes = outcomes.map_or_else(Vec::new, |it| context.outcome_notes(it));

    notes.extend(purges().filter_map(|purge| context.shortfall_note(purge)));
    notes.extend(purges().filter_map(|purge| context.outside_replica_note(purge)));
    if purges().any(|purge| purge.purged_until().is_some()) {
        notes.extend(context.ignored_replica_notes());
    }
    notes.extend(context.restore_note(plan));
    notes.extend(context.expiry_notes(plan));
    notes
}

impl PurgeReportContext<'_> {
    fn note(&self, subject: NoteSubject, message: String, next: &[NextCommand]) -> PurgeNote {
        let namespace = &self.snapshot.target.namespace;
        let format = |command| self.flags.format_command(command, namespace);
        PurgeNote {
            subject,
            message,
            next: next.iter().map(format).collect(),
        }
    }

    /// The command `VERB NAME` for this cluster.
    fn cluster_command(&self, verb: &str) -> NextCommand {
        NextCommand::plugin(&format!("{verb} {}", self.snapshot.target.name))
    }

    fn outcome_notes(&self, outcomes: &PurgeOutcomes) -> Vec<PurgeNote> {
        let status = [self.cluster_command("status")];
        let note = |(ordinal, logs): (&Ordinal, &Result<_, _>)| {
            let pod = self.snapshot.pod_name(*ordinal);
            Some(match (logs, outcomes.resumptions.get(ordinal)) {
                (Err(why), _) => {
                    let text = format!("The purge on {pod} did not finish: {why}. Repeat it.");
                    self.note(NoteSubject::Failure, text, &status)
                }
                (_, Some(Err(why))) => {
                    let text = format!("{pod} has space again, but was not seen to write: {why}.");
                    self.note(NoteSubject::Failure, text, &status)
                }
                (_, Some(Ok(()))) => {
                    let text = format!("No commit on {pod} waits for space any more.");
                    self.note(NoteSubject::Server, text, &[])
                }
                (_, None) => self.restart_note(*ordinal)?,
            })
        };
        outcomes.logs_after.iter().filter_map(note).collect()
    }

    fn restart_note(&self, ordinal: Ordinal) -> Option<PurgeNote> {
        let pod = self.snapshot.pod_name(ordinal);
        let name = &self.snapshot.target.name;
        let wait = Verb::Wait.command(&format!("{name} --for=healthy --timeout=10m"));

        let text = match log_access(self.snapshot, ordinal) {
            LogAccess::HelperPod => format!("Kubernetes restarts {pod} within five minutes."),
            _ if self.snapshot.members[&ordinal].server.as_result().is_ok() => return None,
            _ => format!("If {pod} waits for space, it continues within a minute."),
        };
        Some(self.note(NoteSubject::Server, text, &[wait]))
    }

    fn shortfall_note(&self, purge: &ServerPurge) -> Option<PurgeNote> {
        let pod = self.snapshot.pod_name(purge.ordinal);
        let kept = format!("{pod} keeps {} and later", purge.first_kept_file().name());
        let usage = self.cluster_command("pvc usage");

        let (text, next) = match purge.shortfall.as_ref()? {
            Shortfall::Replicas(replicas) => (
                format!(
                    "{kept} for {}. Let it catch up, or ignore it and rebuild it afterwards.",
                    self.describe_replicas(replicas)
                ),
                vec![
                    self.cluster_command("status"),
                    self.purge_command_ignoring(purge.ordinal, replicas),
                ],
            ),
            Shortfall::Operation(name) => (
                format!("{kept}: the current operation {name} may need them."),
                vec![self.cluster_command("operation show")],
            ),
            Shortfall::UnreadJournal(why) => (
                format!(
                    "{kept}: an unfinished operation or move may need them, and the journal cannot be \
                     read ({why}). Repeat the command when it can."
                ),
                vec![self.cluster_command("operation show")],
            ),
            Shortfall::OutsideReader => (
                format!(
                    "{kept}: a replica outside of the cluster is still reading them. Let it catch \
                     up or stop it, and repeat the command."
                ),
                Vec::new(),
            ),
            Shortfall::KeptByServer => (
                format!("{kept}: a connected replica or its own crash recovery still needs them."),
                Vec::new(),
            ),
            Shortfall::NoMoreLogs => (
                format!("{kept}, which its server needs; the older logs are too few."),
                vec![usage],
            ),
        };
        Some(self.note(NoteSubject::Kept, text, &next))
    }

    fn describe_replicas(&self, replicas: &[(Ordinal, Option<GtidList>)]) -> String {
        let describe = |(ordinal, position): &(Ordinal, Option<GtidList>)| {
            let state = match position {
                None => "position unknown".to_owned(),
                Some(position) if position.is_empty() => "no position".to_owned(),
                Some(position) => format!("at {position}"),
            };
            format!("{} ({state})", self.snapshot.pod_name(*ordinal))
        };
        Vec::from_iter(replicas.iter().map(describe)).join(", ")
    }

    fn purge_command_ignoring(
        &self,
        owner: Ordinal,
        replicas: &[(Ordinal, Option<GtidList>)],
    ) -> NextCommand {
        let goal = match self.request.goal {
            PurgeGoal::Keep(age) if age.as_secs() % 3600 == 0 => {
                format!("--keep {}h", age.as_secs() / 3600)
            }
            PurgeGoal::Keep(age) => format!("--keep {}s", age.as_secs()),
            PurgeGoal::Free(bytes) if bytes % (1 << 30) == 0 => format!("--free {}Gi", bytes >> 30),
            PurgeGoal::Free(bytes) => format!("--free {}Mi", bytes.div_ceil(1 << 20)),
        };
        let ignored = replicas.iter().map(|(ordinal, _)| ordinal);
        let ignored: String = (self.request.ignored_replicas.iter().chain(ignored))
            .map(|ordinal| format!(" --ignore-replica {}", self.snapshot.pod_name(*ordinal)))
            .collect();

        let name = &self.snapshot.target.name;
        let pod = self.snapshot.pod_name(owner);
        Verb::PurgeBinlogs.command(&format!("{name} {goal} --on {pod}{ignored}"))
    }

    fn outside_replica_note(&self, purge: &ServerPurge) -> Option<PurgeNote> {
        purge.purged_until()?;
        let text = format!(
            "{} has replicas outside of the cluster. Only what they have not received is kept.",
            self.snapshot.pod_name(purge.ordinal)
        );
        (external_replica_count(self.snapshot, purge.ordinal) > 0)
            .then(|| self.note(NoteSubject::Replicas, text, &[]))
    }

    fn ignored_replica_notes(&self) -> impl Iterator<Item = PurgeNote> {
        self.request.ignored_replicas.iter().map(|ordinal| {
            let pod = self.snapshot.pod_name(*ordinal);
            let text = format!(
                "No logs are kept for {pod}. If it lacks some, it stops with error 1236 and \
                 requires `kubectl mariadb rebuild {pod}`."
            );
            self.note(NoteSubject::Replicas, text, &[])
        })
    }

    /// A note on the new backup of a schedule that copies binary logs.
    #[must_use]
    pub fn schedule_note(&self, text: String) -> PurgeNote {
        self.note(
            NoteSubject::Restore,
            text,
            &[self.cluster_command("backup show")],
        )
    }

    fn restore_note(&self, plan: &PurgePlan) -> Option<PurgeNote> {
        let backup = self.snapshot.last_backup();
        let until = plan.restore_logs_purged_until(self.snapshot, backup.as_ref())?;
        let limit = format!(
            "A backup from before {} can then be restored to a later time only as far as its logs \
             were stored.",
            format_time(until)
        );

        let (last_backup, is_continued) = match &backup {
            None => ("No backup is known.".to_owned(), false),
            Some(backup) => {
                let is_continued = backup.as_of > until;
                let verdict = if is_continued {
                    "is newer, and keeps all its logs"
                } else {
                    "is one of them"
                };
                let (place, time) = (&backup.location, format_time(backup.as_of));
                (
                    format!("The last backup ({place}, {time}) {verdict}."),
                    is_continued,
                )
            }
        };
        let next = (!is_continued).then(|| self.cluster_command("backup create"));
        let text = format!("{limit} {last_backup}");
        Some(self.note(NoteSubject::Restore, text, next.as_slice()))
    }

    fn expiry_notes(&self, plan: &PurgePlan) -> impl Iterator<Item = PurgeNote> {
        let advice = [
            (
                ExpiryObstacle::NotConfigured,
                "never expire. This keeps seven days",
                "binlog_expire_logs_seconds=604800",
            ),
            (
                ExpiryObstacle::TooFewReplicas,
                "do not expire, because too few replicas are connected",
                "slave_connections_needed_for_purge=0",
            ),
        ];

        advice
            .into_iter()
            .filter_map(|(obstacle, advice, setting)| {
                let pods: Vec<String> = (plan.servers.iter())
                    .filter(|purge| expiry_obstacle(self.snapshot, purge) == Some(obstacle))
                    .map(|purge| self.snapshot.pod_name(purge.ordinal))
                    .collect();
                let text = format!("The logs of {} {advice}.", pods.join(", "));
                let set =
                    Verb::SetConfig.command(&format!("{} {setting}", self.snapshot.target.name));
                (!pods.is_empty()).then(|| self.note(NoteSubject::Expiry, text, &[set]))
            })
    }
}

fn format_time(time: Timestamp) -> String {
    time.strftime("%FT%TZ").to_string()
}
