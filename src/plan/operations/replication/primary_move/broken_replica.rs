//! Replicas that have stopped at an error. No operation waits for them, because the server does not
//! start a thread again that an error has ended.

use diagnose::replication::errant::transactions_missing_on_primary;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::REPLICATION_BROKEN;
use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::upstream_channel;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::replica::ServerError;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Step, StepId};

use super::{PrimaryMoveWaitReason, WRITE_OUTAGE_TIMEOUT, has_connected_to_itself};

/// The error of a replica whose binary log already has the sequence number that arrives.
const ER_GTID_STRICT_OUT_OF_ORDER: u32 = 1950;

/// The error at which this server has stopped replicating from the cluster, if any.
#[must_use]
pub(crate) fn fatal_replication_error(
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Option<&ServerError> {
    upstream_channel(snapshot, ordinal)
        .filter(|channel| !has_connected_to_itself(snapshot, channel))?
        .fatal_error()
}

/// Says at which error this server has stopped replicating, and why if that is known. The phrase
/// follows the name of its pod.
#[must_use]
pub(crate) fn describe_broken_replica(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    let ServerError { code, text } = fatal_replication_error(snapshot, ordinal)?;
    let layout = snapshot.layout_of(ordinal);
    let cause = match &layout.logged_sql_at_startup {
        _ if *code != ER_GTID_STRICT_OUT_OF_ORDER => String::new(),
        Some(statement) => format!(
            "; its postStart hook runs `{statement}` at every start, and must run \
             `SET sql_log_bin=0` first"
        ),
        None => "; a client or a start script has written on it".to_owned(),
    };
    Some(format!(
        "has stopped replicating at error {code} ({text}){cause}"
    ))
}

/// The refusal to wait for `replicas`, if some of them have stopped at an error.
pub(crate) fn broken_replica_refusal(
    snapshot: &Snapshot,
    replicas: impl IntoIterator<Item = Ordinal>,
) -> Option<Refusal> {
    let (pods, evidence): (Vec<String>, Vec<String>) = replicas
        .into_iter()
        .filter_map(|ordinal| {
            let pod = snapshot.pod_name(ordinal);
            let evidence = format!("{pod} {}", describe_broken_replica(snapshot, ordinal)?);
            Some((pod, evidence))
        })
        .unzip();

    (!pods.is_empty()).then(|| {
        let summary = format!("{} cannot replicate from the primary", pods.join(" and "));
        Refusal::new(&REPLICATION_BROKEN, summary)
            .with_evidence(evidence)
            .suggest(Verb::Status, &snapshot.target.name)
    })
}

/// The warning that a `postStart` hook may write on a replica of `primary`. Such hooks usually write
/// on the first ordinal only, so there is no warning while that is the primary.
#[must_use]
pub(crate) fn start_hook_warning(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    let (first, statement) = snapshot.workloads().find_map(|set| {
        let first = set.desired_ordinals().next().filter(|first| {
            *first != primary
                && responding_server(snapshot, *first).is_none_or(|server| server.binlog.is_enabled)
        });
        first.zip(set.pod_layout.logged_sql_at_startup.as_ref())
    })?;

    Some(format!(
        "The postStart hook runs `{statement}`. If it does that when {} restarts as a replica, that \
         server gets errant transactions and has to be rebuilt. Let the hook run \
         `SET sql_log_bin=0` first.",
        snapshot.pod_name(first)
    ))
}

/// The step that lets a replica replicate although its `postStart` hook has written on it. Only for
/// a server that has just started on a new copy: no other server reads its binary log.
#[must_use]
pub(crate) fn discard_setup_statements_step(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Step> {
    let layout = snapshot.layout_of(ordinal);
    let statement = layout.logged_sql_at_startup.as_ref()?;
    let has_own_transactions = fatal_replication_error(snapshot, ordinal)
        .is_some_and(|error| error.code == ER_GTID_STRICT_OUT_OF_ORDER)
        || !transactions_missing_on_primary(snapshot, ordinal, primary)?.is_empty();

    let pod = snapshot.pod_name(ordinal);
    let description = (
        format!("remove the `{statement}` of the postStart hook from the binary log of {pod}"),
        ", unless clients have written there too",
    );
    has_own_transactions.then(|| {
        Step::new(
            StepId::CleanBinlog(ordinal),
            description,
            Action::DiscardSetupStatements { ordinal },
        )
    })
}

impl PrimaryMove {
    /// Decides to wait for `why` while no client can write, unless a server that takes part in the
    /// move has stopped at an error.
    #[must_use]
    pub(crate) fn wait_or_refuse(
        &self,
        snapshot: &Snapshot,
        why: PrimaryMoveWaitReason,
    ) -> Decision {
        let mut servers = self.future_replicas(snapshot);
        servers.push(self.to);
        match broken_replica_refusal(snapshot, servers) {
            Some(refusal) => Decision::Refuse(refusal.suggest(Verb::Abort, &snapshot.target.name)),
            None if matches!(why, PrimaryMoveWaitReason::Operator { .. }) => {
                wait_decision(why, super::operator::CONFIRMATION_TIMEOUT)
            }
            None => wait_decision(why, WRITE_OUTAGE_TIMEOUT),
        }
    }
}
