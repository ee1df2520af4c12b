//! Galera findings from the state files, mainly those of members that do not run.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use model::galera::recovered::LastStartOutcome;
use model::kubernetes::PodManagement;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::report::advice::SpecChange;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::galera as rule;
use crate::report::rules::start::RESTORE_INCOMPLETE;

use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

use super::{has_primary_component, responding_members, unresponsive_members};
use crate::evidence::exit::ServerAvailability;

pub(super) fn state_file_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(check_all_members_down(context));
    findings.extend(check_interrupted_state_transfers(context));
    findings.extend(check_zero_uuid_on_disk(context));
    findings.extend(check_missing_grastate(context));
    findings.extend(check_broken_gvwstate(context));
    findings.extend(check_several_safe_to_bootstrap(context));
    findings.extend(check_state_uuids_on_disk(context));
    findings.extend(check_member_ahead_of_cluster(context));
    findings.extend(super::switches::bootstrap_switch_findings(context));
    findings
}

/// Returns the members whose server is down or accepts no SQL, each with its data directory.
/// Members whose directory was not read are left out.
fn members_not_accepting_sql<'a>(
    context: &VerdictContext<'a>,
) -> impl Iterator<Item = (Ordinal, &'a DataDirState)> {
    context
        .snapshot
        .members
        .keys()
        .copied()
        .filter(|ordinal| {
            matches!(
                context.availability(*ordinal),
                ServerAvailability::NotAcceptingSql | ServerAvailability::Down
            )
        })
        .filter_map(|ordinal| Some((ordinal, context.data_dir_state(ordinal)?)))
}

/// Whether it is certain that the cluster has no primary component. This is false if a server that
/// could not be queried might be in one.
fn certainly_lacks_primary_component(context: &VerdictContext) -> bool {
    !has_primary_component(context) && unresponsive_members(context).is_empty()
}

/// Describes `grastate.dat` and `gvwstate.dat` of one member in one line.
fn describe_state_files(disk: &DataDirState) -> String {
    let grastate = match &disk.grastate {
        StateFile::Absent => "no grastate.dat".to_owned(),
        StateFile::Empty => "grastate.dat of 0 bytes".to_owned(),
        StateFile::Malformed { problem, .. } => format!("damaged grastate.dat ({problem})"),
        StateFile::Parsed(state) => {
            let safe = match state.safe_to_bootstrap {
                Some(true) => "safe_to_bootstrap 1",
                Some(false) => "safe_to_bootstrap 0",
                None => "no safe_to_bootstrap",
            };
            format!("{}:{}, {safe}", state.uuid, format_seqno(state.seqno))
        }
    };

    let gvwstate = match &disk.gvwstate {
        StateFile::Absent => "no gvwstate.dat",
        StateFile::Empty => "gvwstate.dat of 0 bytes",
        StateFile::Malformed { .. } => "damaged gvwstate.dat",
        StateFile::Parsed(_) => "gvwstate.dat present",
    };

    let marks = if disk.sst_marker_files.is_empty() {
        String::new()
    } else {
        format!(", {}", disk.sst_marker_files.join(", "))
    };
    format!("{grastate}, {gvwstate}{marks}")
}

fn with_state_file_evidence(
    context: &VerdictContext,
    mut finding: Finding,
    is_affected: impl Fn(Ordinal, &DataDirState) -> bool,
) -> Finding {
    for (ordinal, disk) in
        members_not_accepting_sql(context).filter(|(ordinal, disk)| is_affected(*ordinal, disk))
    {
        finding = finding.with_evidence(
            format!("state files of {}", context.pod_name(ordinal)),
            describe_state_files(disk),
        );
    }
    finding
}

/// Returns a finding if no member accepts SQL and at least one of them cannot start by itself.
fn check_all_members_down(context: &VerdictContext) -> Option<Finding> {
    let wanted: Vec<Ordinal> = context.desired_ordinals().collect();
    let is_off = |ordinal: &Ordinal| {
        matches!(
            context.availability(*ordinal),
            ServerAvailability::NotAcceptingSql | ServerAvailability::Down
        )
    };
    if wanted.is_empty() || !wanted.iter().all(is_off) || !is_past_first_start(context) {
        return None;
    }

    let names = context.pod_names(wanted);
    let finding = Finding::new(
        &rule::ALL_DOWN,
        format!(
            "the whole Galera cluster is down: none of {} responds",
            join_with_and(&names)
        ),
    );
    let finding = with_state_file_evidence(context, finding, |_, _| true);
    Some(finding.with_pods(names))
}

pub(super) fn format_seqno(seqno: Option<u64>) -> String {
    seqno.map_or_else(|| "-1 (unknown)".to_owned(), |seqno| seqno.to_string())
}

/// Whether every member is down or has run before. This tells an outage from the first start of a
/// new cluster, during which it is normal that no member responds.
pub(super) fn is_past_first_start(context: &VerdictContext) -> bool {
    let has_history = |ordinal: Ordinal| {
        let has_ended = context
            .database_container(ordinal)
            .is_some_and(|container| {
                container.restart_count > 0 || container.last_termination.is_some()
            });
        let has_saved_state = |disk: &DataDirState| {
            disk.gvwstate != StateFile::Absent
                || disk
                    .grastate
                    .parsed()
                    .is_some_and(|state| !state.uuid.is_nil())
        };
        has_ended || context.data_dir_state(ordinal).is_some_and(has_saved_state)
    };

    context.desired_ordinals().all(|ordinal| {
        context.availability(ordinal) == ServerAvailability::Down || has_history(ordinal)
    })
}

/// Returns a finding for data directories that an interrupted state transfer left incomplete.
/// Directories whose transfer may still be running are not reported.
fn check_interrupted_state_transfers(context: &VerdictContext) -> Option<Finding> {
    let is_incomplete = |_: Ordinal, disk: &DataDirState| {
        (disk.grastate == StateFile::Empty || !disk.sst_marker_files.is_empty())
            && is_certainly_not_receiving_transfer(context, disk)
    };
    let names = context.pod_names(
        members_not_accepting_sql(context)
            .filter(|(ordinal, disk)| is_incomplete(*ordinal, disk))
            .map(|(ordinal, _)| ordinal),
    );

    let finding = Finding::new(
        &rule::INCOMPLETE_COPY,
        format!(
            "the data directory of {} is an incomplete copy",
            join_with_and(&names)
        ),
    );
    let mut finding = with_state_file_evidence(context, finding, is_incomplete);
    for (member, _) in members_not_accepting_sql(context).filter(|(_, it)| it.is_half_restored) {
        finding = finding.with_evidence(
            format!("data of {}", context.pod_name(member)),
            format!(
                "a physical restore has not finished replacing it ({})",
                RESTORE_INCOMPLETE.code
            ),
        );
    }
    (!names.is_empty()).then(|| finding.with_pods(names))
}

/// Whether it is certain that no state transfer into this data directory is running now.
fn is_certainly_not_receiving_transfer(context: &VerdictContext, disk: &DataDirState) -> bool {
    certainly_lacks_primary_component(context)
        || (disk.process == ServerProcess::NotRunning && has_primary_component(context))
}

/// Returns a finding for data directories whose `grastate.dat` has the all-zero UUID, with no sign
/// of a state transfer.
fn check_zero_uuid_on_disk(context: &VerdictContext) -> Option<Finding> {
    let is_untrusted = |_: Ordinal, disk: &DataDirState| {
        let is_nil = disk
            .grastate
            .parsed()
            .is_some_and(|state| state.uuid.is_nil());
        is_nil
            && disk.sst_marker_files.is_empty()
            && is_certainly_not_receiving_transfer(context, disk)
    };
    let names = context.pod_names(
        members_not_accepting_sql(context)
            .filter(|(ordinal, disk)| is_untrusted(*ordinal, disk))
            .map(|(ordinal, _)| ordinal),
    );

    let finding = Finding::new(
        &rule::UNTRUSTED_DIRECTORY,
        format!(
            "the data directory of {} is marked as not to be trusted",
            join_with_and(&names)
        ),
    );
    let finding = with_state_file_evidence(context, finding, is_untrusted);
    (!names.is_empty()).then(|| finding.with_pods(names))
}

fn check_missing_grastate(context: &VerdictContext) -> Option<Finding> {
    let lacks_grastate = |_: Ordinal, disk: &DataDirState| {
        disk.has_mysql_schema && disk.grastate == StateFile::Absent
    };
    let names = context.pod_names(
        members_not_accepting_sql(context)
            .filter(|(ordinal, disk)| lacks_grastate(*ordinal, disk))
            .map(|(ordinal, _)| ordinal),
    );
    if names.is_empty() || !certainly_lacks_primary_component(context) {
        return None;
    }

    let finding = Finding::new(
        &rule::GRASTATE_MISSING,
        format!(
            "{} {} a database but no grastate.dat",
            join_with_and(&names),
            singular_or_plural(&names, "has", "have")
        ),
    );
    Some(with_state_file_evidence(context, finding, lacks_grastate).with_pods(names))
}

fn check_broken_gvwstate(context: &VerdictContext) -> Option<Finding> {
    let is_broken = |_: Ordinal, disk: &DataDirState| {
        matches!(
            disk.gvwstate,
            StateFile::Empty | StateFile::Malformed { .. }
        )
    };
    let names = context.pod_names(
        members_not_accepting_sql(context)
            .filter(|(ordinal, disk)| is_broken(*ordinal, disk))
            .map(|(ordinal, _)| ordinal),
    );

    let finding = Finding::new(
        &rule::GVWSTATE_BROKEN,
        format!(
            "gvwstate.dat of {} is damaged and blocks the start",
            join_with_and(&names)
        ),
    );
    let finding = with_state_file_evidence(context, finding, is_broken);
    (!names.is_empty()).then(|| finding.with_pods(names))
}

fn check_several_safe_to_bootstrap(context: &VerdictContext) -> Option<Finding> {
    let is_marked_safe = |_: Ordinal, disk: &DataDirState| {
        disk.grastate
            .parsed()
            .is_some_and(|state| state.safe_to_bootstrap == Some(true))
    };
    let names = context.pod_names(
        members_not_accepting_sql(context)
            .filter(|(ordinal, disk)| is_marked_safe(*ordinal, disk))
            .map(|(ordinal, _)| ordinal),
    );
    if names.len() < 2 || !certainly_lacks_primary_component(context) {
        return None;
    }

    let finding = Finding::new(
        &rule::SEVERAL_SAFE_TO_BOOTSTRAP,
        format!(
            "{} each claim to be safe to bootstrap",
            join_with_and(&names)
        ),
    );
    Some(with_state_file_evidence(context, finding, is_marked_safe).with_pods(names))
}

/// The state UUIDs of the Galera primary components that the responding members belong to.
fn primary_component_state_uuids(context: &VerdictContext) -> BTreeSet<Uuid> {
    let primary = responding_members(context).filter(|(_, galera)| galera.status.is_primary());
    primary
        .map(|(_, galera)| galera.status.cluster_state_uuid)
        .filter(|uuid| !uuid.is_nil())
        .collect()
}

/// Returns a finding for data directories whose state UUID differs from that of the other members.
fn check_state_uuids_on_disk(context: &VerdictContext) -> Option<Finding> {
    let primary_uuids = primary_component_state_uuids(context);
    let saved_uuid = |disk: &DataDirState| {
        disk.grastate
            .parsed()
            .map(|state| state.uuid)
            .filter(|uuid| !uuid.is_nil())
    };
    let saved_uuids: BTreeSet<Uuid> = members_not_accepting_sql(context)
        .filter_map(|(_, disk)| saved_uuid(disk))
        .collect();
    // Primary components with different state UUIDs are another finding.
    if primary_uuids.len() > 1
        || saved_uuids.is_empty()
        || primary_uuids.union(&saved_uuids).count() < 2
    {
        return None;
    }

    let has_other_uuid = |_: Ordinal, disk: &DataDirState| {
        saved_uuid(disk).is_some_and(|uuid| !primary_uuids.contains(&uuid))
    };
    let names = context.pod_names(
        members_not_accepting_sql(context)
            .filter(|(ordinal, disk)| has_other_uuid(*ordinal, disk))
            .map(|(ordinal, _)| ordinal),
    );

    let mut finding = Finding::new(
        &rule::STATE_UUIDS_DIFFER,
        format!(
            "the data directory of {} has another state UUID",
            join_with_and(&names)
        ),
    );
    for uuid in &primary_uuids {
        finding = finding.with_evidence("wsrep_cluster_state_uuid of the primary component", uuid);
    }
    Some(with_state_file_evidence(context, finding, has_other_uuid).with_pods(names))
}

/// The finding for a stopped member with more transactions than the primary component, according to
/// its files or the log of its latest start.
fn check_member_ahead_of_cluster(context: &VerdictContext) -> Option<Finding> {
    let primary_uuids = primary_component_state_uuids(context);
    let primary_statuses = || {
        responding_members(context)
            .filter(|(_, galera)| galera.status.is_primary())
            .map(|(_, galera)| &galera.status)
    };
    let committed = primary_statuses()
        .filter_map(|status| status.last_committed)
        .max()?;
    // The component will still commit what it has received: the stopped member may only have been
    // faster.
    let received = primary_statuses()
        .filter_map(|status| {
            Some(status.last_committed? + status.recv_queue + status.applier_threads.unwrap_or(1))
        })
        .max()?;

    let is_ahead = |uuid: &Uuid, seqno: Option<u64>| {
        primary_uuids.contains(uuid) && seqno.is_some_and(|seqno| seqno > received)
    };
    let is_ahead_on_disk = |_: Ordinal, disk: &DataDirState| {
        disk.grastate
            .parsed()
            .is_some_and(|state| is_ahead(&state.uuid, state.seqno))
    };

    let by_files = members_not_accepting_sql(context)
        .filter(|(ordinal, disk)| is_ahead_on_disk(*ordinal, disk))
        .map(|(ordinal, _)| ordinal);
    let starts: BTreeMap<Ordinal, String> = context
        .snapshot
        .last_start_outcomes
        .iter()
        .filter_map(|(ordinal, start)| {
            let start = start.known()?.as_ref()?;
            Some((
                *ordinal,
                log_evidence_of_being_ahead(start, received, is_ahead)?,
            ))
        })
        .collect();

    let ordinals: BTreeSet<Ordinal> = by_files.chain(starts.keys().copied()).collect();
    let names = context.pod_names(ordinals);
    if names.is_empty() {
        return None;
    }

    let summary = format!(
        "{} {} transactions that the cluster lacks",
        join_with_and(&names),
        singular_or_plural(&names, "has", "have")
    );
    let mut finding = Finding::new(&rule::STOPPED_MEMBER_AHEAD, summary)
        .with_evidence("wsrep_last_committed of the primary component", committed);
    for (ordinal, evidence) in starts {
        finding = finding.with_evidence(
            format!("log of the latest start of {}", context.pod_name(ordinal)),
            evidence,
        );
    }

    Some(
        with_stop_commands(
            context,
            with_state_file_evidence(context, finding, is_ahead_on_disk),
            &names,
        )
        .with_pods(names),
    )
}

/// Adds to the finding the commands that stop all members and keep their volumes. This is urgent: a
/// member that is ahead of the cluster loses its extra transactions after two more restarts.
fn with_stop_commands(
    context: &VerdictContext,
    finding: Finding,
    pods_ahead: &[String],
) -> Finding {
    let set = context.snapshot.target_workload();
    let name = &context.snapshot.target.name;
    let is_operator_owned = context
        .snapshot
        .operator()
        .is_some_and(|operator| operator.owns_stateful_set);

    let is_suspended = (context.snapshot.mariadb_object()).is_some_and(|it| it.spec.is_suspended);
    let finding = if is_operator_owned && !is_suspended {
        finding.suggest(Verb::Suspend, name)
    } else {
        finding
    };

    let finding = if set.deletes_claims_when_scaled {
        finding.with_command(SpecChange::retain_pvcs("whenScaled").of(set.reference()))
    } else {
        finding
    };

    // Under OrderedReady the controller stops at the first pod that is not Ready (safety B1).
    let finding = if set.replicas > 0 {
        finding.with_command(SpecChange::Scale(0).of(set.path()))
    } else {
        finding
    };
    if set.pod_management == PodManagement::OrderedReady {
        finding.with_command(NextCommand::delete_pods(pods_ahead))
    } else {
        finding
    }
}

/// Returns evidence from a member's start log that it is ahead of the primary component, if there
/// is any. `received` is the last seqno that the primary component has received.
fn log_evidence_of_being_ahead(
    start: &LastStartOutcome,
    received: u64,
    is_ahead: impl Fn(&Uuid, Option<u64>) -> bool,
) -> Option<String> {
    match start {
        LastStartOutcome::NoWriteSetsApplied(position)
            if is_ahead(&position.uuid, position.seqno) =>
        {
            Some(format!("it starts from {position}"))
        }
        LastStartOutcome::AheadOfGroup {
            own_seqno,
            group_seqno,
        } if *own_seqno > received => Some(format!(
            "it has seqno {own_seqno}, the group was at {group_seqno}, and it aborted (Reversing history)"
        )),
        LastStartOutcome::NoWriteSetsApplied(_) | LastStartOutcome::AheadOfGroup { .. } => None,
    }
}
