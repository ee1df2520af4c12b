//! Galera findings about single members, from their own status or from the files in their
//! containers.

use std::collections::BTreeSet;

use model::cluster::galera::{UnconfirmedMemberKind, is_ist_possible};
use model::cluster::server::GaleraState;
use model::galera::gvwstate::is_same_server;
use model::galera::position::GaleraPosition;
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::report::finding::{Finding, Rule};
use crate::report::rules::galera as rule;

use super::files::{format_seqno, is_past_first_start};
use super::{
    cluster_status_name, has_primary_component, responding_members, unresponsive_members,
    with_member_evidence,
};
use crate::evidence::exit::ServerAvailability;
use crate::verdict::context::{
    VerdictContext, describe_process, join_with_and, singular_or_plural,
};
use crate::verdict::kubernetes;

/// The port of Galera's group communication.
const GROUP_COMMUNICATION_PORT: u16 = 4567;
/// How many seconds a server that starts with a `gvwstate.dat` may take to find the other members
/// listed there.
const REJOIN_GRACE_SECS: i64 = 60;

/// The codes of the state file findings that explain why a member accepts no SQL. Such a member is
/// not also reported as starting.
const STATE_FILE_FINDING_CODES: &[&str] = &[
    rule::INCOMPLETE_COPY.code,
    rule::UNTRUSTED_DIRECTORY.code,
    rule::GRASTATE_MISSING.code,
    rule::GVWSTATE_BROKEN.code,
    rule::STATE_UUIDS_DIFFER.code,
    rule::STOPPED_MEMBER_AHEAD.code,
];

/// Returns the findings about individual Galera members. A member is not reported as starting if
/// one of `file_findings` already explains its problem.
pub(super) fn member_findings(context: &VerdictContext, file_findings: &[Finding]) -> Vec<Finding> {
    let mut findings = responding_member_findings(context);
    let joiners = joining_members(context);
    findings.extend(check_joining(context, &joiners));
    findings.extend(check_donors(context, &joiners));

    let without_sql = context.pods().filter(|(ordinal, pod)| {
        context.availability(*ordinal) == ServerAvailability::NotAcceptingSql
            && pod.deletion_timestamp.is_none()
            && !joiners.contains(ordinal)
            && !context.is_on_failed_node(*ordinal)
    });
    for (ordinal, pod) in without_sql {
        let is_explained = file_findings.iter().any(|finding| {
            STATE_FILE_FINDING_CODES.contains(&finding.rule.code)
                && finding.pods.contains(&pod.name)
        });
        let starting = || {
            (!is_explained).then(|| {
                kubernetes::not_accepting_sql_finding(context, ordinal, pod).with_pods([&pod.name])
            })
        };
        findings.extend(
            check_waiting_for_members(context, ordinal)
                .or_else(|| check_needs_recovery(context, ordinal))
                .or_else(starting),
        );
    }

    findings
}

/// Findings about members that responded, such as a partition, an inconsistency or another state
/// UUID.
fn responding_member_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut report = |rule: &'static Rule,
                      phrases: [&'static str; 2],
                      is_affected: &dyn Fn(&GaleraState) -> bool| {
        findings.extend(affected_members_finding(
            context,
            rule,
            phrases,
            is_affected,
        ));
    };

    let has_joined = |galera: &GaleraState| {
        matches!(
            galera.status.local_state,
            LocalState::Synced | LocalState::DonorDesynced
        )
    };

    if has_primary_component(context) {
        report(
            &rule::PARTITIONED,
            [
                "cannot reach the primary component",
                "cannot reach the primary component",
            ],
            &|galera| {
                galera.status.cluster_status == ClusterStatus::NonPrimary
                    && galera.status.local_state != LocalState::Inconsistent
            },
        );
    }
    report(
        &rule::INCONSISTENT,
        [
            "was voted out of the cluster: its data differs",
            "were voted out of the cluster: their data differs",
        ],
        &|galera| galera.status.local_state == LocalState::Inconsistent,
    );
    report(
        &rule::DISCONNECTED,
        [
            "has left the cluster for good, but its server still runs",
            "have left the cluster for good, but their servers still run",
        ],
        &|galera| {
            let has_left = matches!(
                galera.status.cluster_status,
                ClusterStatus::Disconnected | ClusterStatus::Other(_)
            );
            has_left && galera.status.local_state != LocalState::Inconsistent
        },
    );
    report(
        &rule::STATE_DIFFERS,
        [
            "has another state UUID than its cluster",
            "have another state UUID than their cluster",
        ],
        &|galera| {
            let status = &galera.status;
            let differs = status.local_state_uuid != status.cluster_state_uuid
                && !status.cluster_state_uuid.is_nil();
            status.is_primary() && has_joined(galera) && differs
        },
    );
    report(
        &rule::NOT_ACCEPTING,
        [
            "is in the primary component but accepts no statements",
            "are in the primary component but accept no statements",
        ],
        &|galera| galera.status.is_synced() && !galera.status.is_serving(),
    );
    report(
        &rule::NOT_SYNCED,
        [
            "is in the primary component but not Synced",
            "are in the primary component but not Synced",
        ],
        &|galera| {
            galera.status.is_primary()
                && matches!(
                    galera.status.local_state,
                    LocalState::Initialized | LocalState::Other(_)
                )
        },
    );

    findings.extend(without_galera_finding(context));
    findings
}

/// `phrases` say what is wrong with one member, and with several.
fn affected_members_finding(
    context: &VerdictContext,
    rule: &'static Rule,
    phrases: [&'static str; 2],
    is_affected: &dyn Fn(&GaleraState) -> bool,
) -> Option<Finding> {
    let names = context.pod_names(
        responding_members(context)
            .filter(|(_, galera)| is_affected(galera))
            .map(|(ordinal, _)| ordinal),
    );
    let first = names.first()?;
    let finding = Finding::new(
        rule,
        format!(
            "{} {}",
            join_with_and(&names),
            singular_or_plural(&names, phrases[0], phrases[1])
        ),
    );
    let finding = with_member_evidence(
        context,
        finding,
        "wsrep_cluster_status, wsrep_local_state_comment",
        |_, galera| {
            Some(format!(
                "{}, {}",
                cluster_status_name(&galera.status),
                galera.status.state_comment
            ))
        },
    );
    let finding = match rule.code {
        code if code == rule::STATE_DIFFERS.code => with_member_evidence(
            context,
            finding,
            "local and cluster state UUID",
            |_, galera| {
                is_affected(galera).then(|| {
                    format!(
                        "{}, {}",
                        galera.status.local_state_uuid, galera.status.cluster_state_uuid
                    )
                })
            },
        ),
        code if code == rule::NOT_ACCEPTING.code => with_member_evidence(
            context,
            finding,
            "wsrep_ready, wsrep_connected",
            |_, galera| {
                is_affected(galera).then(|| {
                    format!(
                        "{}, {}",
                        on_off(galera.status.is_ready),
                        on_off(galera.status.is_connected)
                    )
                })
            },
        ),
        _ => finding,
    };
    Some(
        finding
            .suggest_kubectl(&format!("logs {first} --tail=50"))
            .with_pods(names),
    )
}

fn without_galera_finding(context: &VerdictContext) -> Option<Finding> {
    let without_galera = context.pod_names(
        context
            .responding_servers()
            .filter(|(_, server)| server.galera.is_none())
            .map(|(ordinal, _)| ordinal),
    );
    let first = without_galera.first()?;
    let summary = format!(
        "{} {} without Galera, although other servers are a Galera cluster",
        join_with_and(&without_galera),
        singular_or_plural(&without_galera, "runs", "run")
    );
    let finding = Finding::new(&rule::WITHOUT_GALERA, summary).with_evidence(
        format!("wsrep_on, wsrep_provider on {first}"),
        "off or none",
    );
    Some(
        finding
            .suggest_kubectl(&format!("logs {first} --tail=50"))
            .with_pods(without_galera),
    )
}

const fn on_off(is_on: bool) -> &'static str {
    if is_on { "ON" } else { "OFF" }
}

/// Returns the members that are receiving a state transfer. That is shown by their own status, by
/// the other members' view, or by marker files in their data directory.
fn joining_members(context: &VerdictContext) -> BTreeSet<Ordinal> {
    let mut joiners = context.components.joiners(context.snapshot);
    joiners.retain(|ordinal| {
        match context
            .member(*ordinal)
            .and_then(|member| member.server.known())
        {
            Some(server) => server
                .galera
                .as_ref()
                .is_some_and(|galera| galera.status.is_primary()),
            None => true,
        }
    });

    let donor_may_exist =
        has_primary_component(context) || !unresponsive_members(context).is_empty();
    let is_receiving = |ordinal: &Ordinal| {
        let Some(disk) = context.data_dir_state(*ordinal) else {
            return false;
        };
        context.availability(*ordinal) == ServerAvailability::NotAcceptingSql
            && disk.process != ServerProcess::NotRunning
            && shows_state_transfer(disk)
    };
    joiners.extend(
        context
            .snapshot
            .members
            .keys()
            .copied()
            .filter(|ordinal| donor_may_exist && is_receiving(ordinal)),
    );

    joiners
}

/// Whether the files show a running or interrupted state transfer: markers, a 0-byte
/// `grastate.dat`, or a zero UUID in it.
pub(super) fn shows_state_transfer(disk: &DataDirState) -> bool {
    let is_state_invalid = match &disk.grastate {
        StateFile::Empty => true,
        StateFile::Parsed(state) => state.uuid.is_nil(),
        StateFile::Absent | StateFile::Malformed { .. } => false,
    };
    is_state_invalid || !disk.sst_marker_files.is_empty()
}

fn check_joining(context: &VerdictContext, joiners: &BTreeSet<Ordinal>) -> Option<Finding> {
    let names = context.pod_names(joiners.iter().copied());
    let first = names.first()?;

    let mut finding = Finding::new(
        &rule::JOINING,
        format!(
            "{} {} data",
            join_with_and(&names),
            singular_or_plural(&names, "is joining and receives", "are joining and receive")
        ),
    );
    for ordinal in joiners {
        let name = context.pod_name(*ordinal);
        if let Some((_, galera)) = responding_members(context).find(|(other, _)| other == ordinal) {
            finding = finding.with_evidence(
                format!("wsrep_local_state_comment on {name}"),
                &galera.status.state_comment,
            );
        } else if let Some(disk) = context.data_dir_state(*ordinal) {
            finding = finding.with_evidence(
                format!("data directory of {name}"),
                describe_join_method(context, disk),
            );
        }
        if let Some(progress) = super::transfer::transfer_progress(context, *ordinal) {
            finding = finding.with_evidence(format!("state transfer into {name}"), progress);
        }
    }

    Some(
        finding
            .suggest_kubectl(&format!("logs {first} --tail=50"))
            .with_pods(names),
    )
}

/// Describes how a member is joining the cluster, judging by its data directory. Used while its
/// server accepts no SQL yet.
fn describe_join_method(context: &VerdictContext, disk: &DataDirState) -> String {
    if shows_state_transfer(disk) {
        let marks = if disk.sst_marker_files.is_empty() {
            "grastate.dat".to_owned()
        } else {
            disk.sst_marker_files.join(", ")
        };
        return format!("full state transfer (SST) in progress: {marks}");
    }

    let StateFile::Parsed(state) = &disk.grastate else {
        return "no position in grastate.dat: full state transfer (SST)".to_owned();
    };
    let position = GaleraPosition {
        uuid: state.uuid,
        seqno: state.seqno,
        gtid: None,
    };

    let ist_possible_per_donor = responding_members(context)
        .filter(|(_, galera)| galera.status.is_synced())
        .filter_map(|(_, galera)| is_ist_possible(&position, &galera.status));
    match ist_possible_per_donor.max() {
        Some(true) => format!("position {}: IST is possible", format_seqno(state.seqno)),
        Some(false) => {
            format!(
                "position {}: full state transfer (SST), unless the start script recovers a better one",
                format_seqno(state.seqno)
            )
        }
        None => format!(
            "position {}; no donor reports how far back it can send write sets",
            format_seqno(state.seqno)
        ),
    }
}

/// The finding for Donor/Desynced members, which either serve a joiner or were desynced for another
/// reason.
fn check_donors(context: &VerdictContext, joiners: &BTreeSet<Ordinal>) -> Option<Finding> {
    let donors: Vec<Ordinal> = responding_members(context)
        .filter(|(_, galera)| {
            galera.status.is_primary() && galera.status.local_state == LocalState::DonorDesynced
        })
        .map(|(ordinal, _)| ordinal)
        .collect();
    let names = context.pod_names(donors.iter().copied());
    let first = names.first()?;

    // A pod that could not be queried, or a member outside of this StatefulSet, may be the joiner.
    let has_outside_member = || {
        context
            .components
            .primary_components()
            .flat_map(|component| &component.unconfirmed_members)
            .any(|other| other.kind == UnconfirmedMemberKind::External)
    };
    let is_manual_desync = responding_members(context)
        .any(|(ordinal, galera)| donors.contains(&ordinal) && galera.desync);
    let serves_joiner = !is_manual_desync
        && (!joiners.is_empty()
            || !unresponsive_members(context).is_empty()
            || has_outside_member());

    let finding = if serves_joiner {
        Finding::new(
            &rule::DONOR,
            format!(
                "{} {} data to a joining member",
                join_with_and(&names),
                singular_or_plural(&names, "sends", "send")
            ),
        )
    } else {
        Finding::new(
            &rule::DESYNCED,
            format!(
                "{} {} desynced, and no member is joining",
                join_with_and(&names),
                singular_or_plural(&names, "is", "are")
            ),
        )
    };

    let finding = with_member_evidence(
        context,
        finding,
        "state, wsrep_desync, wsrep_desync_count",
        |ordinal, galera| {
            let count = galera
                .status
                .desync_count
                .map_or_else(|| "unknown".to_owned(), |count| count.to_string());
            donors.contains(&ordinal).then(|| {
                format!(
                    "{}, {}, {count}",
                    galera.status.state_comment,
                    on_off(galera.desync)
                )
            })
        },
    );
    Some(
        finding
            .suggest_kubectl(&format!("logs {first} --tail=50"))
            .with_pods(names),
    )
}

/// Returns a finding if a server accepts no SQL because it waits for all members listed in its
/// `gvwstate.dat`.
fn check_waiting_for_members(context: &VerdictContext, ordinal: Ordinal) -> Option<Finding> {
    let disk = context.data_dir_state(ordinal)?;
    let StateFile::Parsed(saved) = &disk.gvwstate else {
        return None;
    };
    let ServerProcess::Running {
        listening_ports, ..
    } = &disk.process
    else {
        return None;
    };
    if has_primary_component(context)
        || !listening_ports.contains(&GROUP_COMMUNICATION_PORT)
        || listening_ports.contains(&3306)
    {
        return None;
    }

    let awaited: Vec<String> = saved
        .segments_by_member
        .keys()
        .filter(|uuid| !is_same_server(**uuid, saved.my_uuid))
        .filter_map(|uuid| missing_member_name(context, *uuid))
        .collect();
    let has_just_started =
        kubernetes::container_age_secs(context, ordinal).is_some_and(|age| age < REJOIN_GRACE_SECS);
    if has_just_started && awaited.is_empty() {
        return None;
    }

    let name = context.pod_name(ordinal);
    let whom = if awaited.is_empty() {
        "the other members".to_owned()
    } else {
        join_with_and(&awaited)
    };
    let finding = Finding::new(
        &rule::WAITS_FOR_MEMBERS,
        format!("{name} waits for {whom} and accepts no statements"),
    )
    .with_evidence(format!("server process of {name}"), describe_process(disk))
    .with_evidence(
        format!("members in gvwstate.dat of {name}"),
        saved.segments_by_member.len(),
    );
    Some(
        finding
            .suggest_kubectl(&format!("logs {name} --tail=50"))
            .with_pods([name]),
    )
}

/// Returns a display name for the member that a `gvwstate.dat` lists as `uuid`. Returns `None` if
/// that member is not missing, because its server responds or is waiting for the others.
fn missing_member_name(context: &VerdictContext, uuid: uuid::Uuid) -> Option<String> {
    let is_waiting = |disk: &DataDirState| {
        disk.process != ServerProcess::NotRunning
            && disk
                .gvwstate
                .parsed()
                .is_some_and(|saved| is_same_server(saved.my_uuid, uuid))
    };
    let is_present = context
        .snapshot
        .members
        .values()
        .any(|member| member.data_dir.as_result().is_ok_and(is_waiting));
    if is_present
        || responding_members(context).any(|(_, galera)| {
            galera
                .status
                .gcomm_uuid
                .is_some_and(|id| is_same_server(id, uuid))
        })
    {
        return None;
    }

    let row = responding_members(context)
        .flat_map(|(_, galera)| &galera.last_primary_view_members)
        .find(|row| is_same_server(row.uuid, uuid));
    let absent: Vec<Ordinal> = context
        .desired_ordinals()
        .filter(|ordinal| {
            matches!(
                context.availability(*ordinal),
                ServerAvailability::Down
                    | ServerAvailability::Hung
                    | ServerAvailability::Unknown(_)
            )
        })
        .collect();

    Some(match (row, absent.as_slice()) {
        (Some(row), _) => row.name.clone(),
        (None, [only]) => context.pod_name(*only),
        (None, _) => format!("member {uuid}"),
    })
}

/// Returns a finding for a server that cannot start without help: it has already failed, has no
/// `gvwstate.dat`, and has no primary component to join.
fn check_needs_recovery(context: &VerdictContext, ordinal: Ordinal) -> Option<Finding> {
    let disk = context.data_dir_state(ordinal)?;
    let container = context.database_container(ordinal)?;
    let has_failed = container
        .last_termination
        .as_ref()
        .is_some_and(|end| end.exit_code != 0);
    let is_hopeless = !has_primary_component(context)
        && unresponsive_members(context).is_empty()
        && is_past_first_start(context);
    if !is_hopeless
        || disk.gvwstate != StateFile::Absent
        || !has_failed
        || container.restart_count == 0
    {
        return None;
    }

    let name = context.pod_name(ordinal);
    let position = match &disk.grastate {
        StateFile::Parsed(state) => format!("{}:{}", state.uuid, format_seqno(state.seqno)),
        StateFile::Absent => "no file".to_owned(),
        StateFile::Empty => "0 bytes".to_owned(),
        StateFile::Malformed { problem, .. } => problem.clone(),
    };

    let summary = format!(
        "{name} finds no primary component to join ({} restarts)",
        container.restart_count
    );
    let finding = Finding::new(&rule::NEEDS_RECOVERY, summary)
        .with_evidence(format!("gvwstate.dat of {name}"), "absent")
        .with_evidence(format!("grastate.dat of {name}"), position);
    Some(
        finding
            .suggest_kubectl(&format!("logs {name} --previous --tail=50"))
            .with_pods([name]),
    )
}
