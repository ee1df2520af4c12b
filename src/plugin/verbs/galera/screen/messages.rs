//! The messages of the election.

use std::collections::BTreeSet;

use diagnose::galera::bootstrap_election::outside::{
    ExternalMemberConflict, compare_external_members_with_elected_node,
};
use diagnose::galera::bootstrap_election::{
    BootstrapDataLoss, BootstrapEligibility, Disqualification, ElectionCandidate, ElectionOutcome,
    GaleraPositionOrigin, NoElectionReason, OperatorBootstrapChoice, election_exit_code,
};
use diagnose::galera::grastate_report::{GrastateReport, HelperSkipReason};
use diagnose::manifests::helper::HelperKind;
use diagnose::report::command::NextCommand;
use diagnose::report::finding::Rule;
use diagnose::report::rules;
use model::cluster::galera::GaleraComponents;
use model::failure::Exit;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, ServerProcess};
use plan::operations::galera::outside_members::recovery_arguments;

use super::{NoElectionReasonStatus, plugin_command};

/// Joins the pod names of `ordinals` for a sentence: `db-0`, `db-0 and db-1`, `db-0, db-1 and
/// db-2`.
fn join_pod_names(report: &GrastateReport, ordinals: &BTreeSet<Ordinal>) -> String {
    let names = report.snapshot.pod_names(ordinals.iter());
    match names.split_last() {
        None => String::new(),
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}

fn singular_or_plural<'a>(ordinals: &BTreeSet<Ordinal>, one: &'a str, several: &'a str) -> &'a str {
    if ordinals.len() == 1 { one } else { several }
}

pub(super) fn is_split(report: &GrastateReport) -> bool {
    let components = GaleraComponents::from_snapshot(&report.snapshot);
    !components.split_brain_components().is_empty()
}

/// One sentence that says which member, if any, was elected for the bootstrap.
pub(super) fn election_headline(report: &GrastateReport) -> String {
    let election = &report.election;
    match &election.outcome {
        ElectionOutcome::NotNeeded { primary_members } if is_split(report) => format!(
            "the members {} are in separate primary components: their rows may differ, and the data of only one can be kept",
            join_pod_names(report, primary_members)
        ),
        ElectionOutcome::NotNeeded { primary_members } => {
            let forms = singular_or_plural(primary_members, "forms", "form");
            format!(
                "no bootstrap is required: {} {forms} a primary component, and a bootstrap would create a second cluster",
                join_pod_names(report, primary_members)
            )
        }
        ElectionOutcome::Elected {
            ordinal,
            tied_members,
        } => {
            let pod = report.snapshot.pod_name(*ordinal);
            let at = election.candidates[ordinal].known_position();
            let seqno = at.map_or_else(String::new, |at| format!(" with seqno {}", at.seqno));
            if let Some(caveat) =
                compare_external_members_with_elected_node(&report.snapshot, election)
                    .unread_members_warning()
            {
                format!("{pod} can be bootstrapped{seqno}. {caveat}")
            } else if tied_members.is_empty() && election.candidates.len() > 1 {
                format!(
                    "{pod} can be bootstrapped: it is the most advanced member{seqno}, and no known data is lost"
                )
            } else if tied_members.is_empty() {
                format!("{pod} can be bootstrapped{seqno}: it is the only member")
            } else {
                let others = join_pod_names(report, tied_members);
                format!(
                    "{pod} can be bootstrapped{seqno}: a tie with {others}, so that none of them loses known data"
                )
            }
        }
        ElectionOutcome::Refused(reasons) => {
            let is_final = election_exit_code(&election.outcome) == Exit::Refused;
            let first = reasons.first().map_or_else(String::new, |first| {
                no_election_reason_status(report, first).message
            });
            if is_final {
                format!("no member can be bootstrapped: {first}")
            } else {
                format!("the member to bootstrap is not known yet: {first}")
            }
        }
    }
}

pub(super) fn no_election_reason_status(
    report: &GrastateReport,
    reason: &NoElectionReason,
) -> NoElectionReasonStatus {
    let joined_names = |ordinals: &BTreeSet<Ordinal>| join_pod_names(report, ordinals);
    let pod_names = |ordinals: &BTreeSet<Ordinal>| {
        ordinals
            .iter()
            .map(|ordinal| report.snapshot.pod_name(*ordinal))
            .collect()
    };
    let status = |word: &str, pods, message: String| NoElectionReasonStatus {
        reason: word.to_owned(),
        pods,
        message,
    };

    match reason {
        NoElectionReason::VolumesUnknown(why) => status(
            "VolumesUnseen",
            Vec::new(),
            format!("the volumes could not be listed ({why})"),
        ),
        NoElectionReason::UnresponsiveMembersMayBePrimary(reasons_by_ordinal) => {
            let affected: BTreeSet<Ordinal> = reasons_by_ordinal.keys().copied().collect();
            let server = singular_or_plural(&affected, "the server of", "the servers of");
            status(
                "MayBePrimary",
                pod_names(&affected),
                format!(
                    "{server} {} could not be queried and may be Primary",
                    joined_names(&affected)
                ),
            )
        }
        NoElectionReason::DataDirsUnreadable(reasons_by_ordinal) => {
            let affected: BTreeSet<Ordinal> = reasons_by_ordinal.keys().copied().collect();
            let message = format!(
                "the files of {} could not be read, so it is unknown which data only {}",
                joined_names(&affected),
                singular_or_plural(&affected, "it has", "they have")
            );
            status("Unread", pod_names(&affected), message)
        }
        NoElectionReason::SeveralStateUuids(histories) => {
            let descriptions: Vec<String> = histories
                .iter()
                .map(|(uuid, members)| {
                    format!(
                        "{} by {}",
                        short_uuid(&uuid.to_string()),
                        joined_names(members)
                    )
                })
                .collect();
            let affected: BTreeSet<Ordinal> = histories.values().flatten().copied().collect();
            let message = format!(
                "there are {} state UUIDs ({}), and only the data of one can be kept",
                histories.len(),
                descriptions.join(", ")
            );
            status("Histories", pod_names(&affected), message)
        }
        NoElectionReason::PositionUnknown(affected) => {
            let message = format!("the position of {} is unknown", joined_names(affected));
            status("PositionUnknown", pod_names(affected), message)
        }
        NoElectionReason::UnelectableMembersAhead {
            ordinals,
            best_electable_member,
            first_seqno,
            last_seqno,
        } => {
            let best = report.snapshot.pod_name(*best_electable_member);
            let message = format!(
                "{} must not be used, but {} data that {best}, the most advanced of the others, lacks: {}",
                joined_names(ordinals),
                singular_or_plural(ordinals, "has", "have"),
                describe_write_sets(*first_seqno, *last_seqno)
            );
            status("DistrustedAhead", pod_names(ordinals), message)
        }
        NoElectionReason::MembersOutsideStatefulSet(conflicts) => {
            let members = conflicts.iter().map(|conflict| conflict.member.clone());
            let clauses: Vec<String> = conflicts
                .iter()
                .map(ExternalMemberConflict::describe)
                .collect();
            status("OutsideMembers", members.collect(), clauses.join("; "))
        }
        NoElectionReason::NoCompleteDirectory if report.election.candidates.is_empty() => status(
            "NobodyWhole",
            Vec::new(),
            "the StatefulSet has no volume and no replicas".to_owned(),
        ),
        NoElectionReason::NoCompleteDirectory => status(
            "NobodyWhole",
            Vec::new(),
            "no data directory is complete and valid".to_owned(),
        ),
    }
}

fn describe_write_sets(from: u64, to: u64) -> String {
    if from == to {
        format!("write set {to}")
    } else {
        format!("write sets {from} to {to} (at most {})", to - from + 1)
    }
}

pub(super) fn describe_loss(report: &GrastateReport, loss: &BootstrapDataLoss) -> String {
    match loss {
        BootstrapDataLoss::WriteSets {
            members,
            first_seqno,
            last_seqno,
        } => {
            format!(
                "{}, which only {} {}",
                describe_write_sets(*first_seqno, *last_seqno),
                join_pod_names(report, members),
                singular_or_plural(members, "has", "have")
            )
        }
        BootstrapDataLoss::OtherStateUuid { uuid, members } => {
            format!(
                "all data that {} with state UUID {}",
                format_pods_have_phrase(report, members),
                short_uuid(&uuid.to_string())
            )
        }
        BootstrapDataLoss::Unknown { members } => format!(
            "whatever only {}: their positions are unknown",
            format_pods_have_phrase(report, members)
        )
        .replace(
            "their positions are",
            singular_or_plural(members, "its position is", "their positions are"),
        ),
    }
}

/// Describes the possible loss of data that exists only on members outside the StatefulSet. Returns
/// `None` unless such members prevented the election of a bootstrap node.
pub(super) fn describe_external_data_loss(report: &GrastateReport) -> Option<String> {
    let ElectionOutcome::Refused(reasons) = &report.election.outcome else {
        return None;
    };
    let is_outside = |reason| matches!(reason, &NoElectionReason::MembersOutsideStatefulSet(_));
    reasons
        .iter()
        .any(is_outside)
        .then(|| "whatever only members outside of this StatefulSet have".to_owned())
}

fn format_pods_have_phrase(report: &GrastateReport, ordinals: &BTreeSet<Ordinal>) -> String {
    format!(
        "{} {}",
        join_pod_names(report, ordinals),
        singular_or_plural(ordinals, "has", "have")
    )
}

/// The reasons against bootstrapping from a data directory, one sentence each.
pub(super) fn describe_objections(candidate: &ElectionCandidate) -> Vec<String> {
    match &candidate.eligibility {
        BootstrapEligibility::Eligible => Vec::new(),
        BootstrapEligibility::FilesUnreadable(why) => vec![why.to_string()],
        BootstrapEligibility::Disqualified(bars) => bars.iter().map(describe_objection).collect(),
    }
}

fn describe_objection(bar: &Disqualification) -> String {
    match bar {
        Disqualification::InterruptedTransfer(marks) => format!(
            "its SST was interrupted, so its data is incomplete ({})",
            marks.join(", ")
        ),
        Disqualification::EmptyGrastate => {
            "its first SST was never completed: grastate.dat has 0 bytes".to_owned()
        }
        Disqualification::ZeroUuid => "zero UUID: Galera has marked its data as invalid".to_owned(),
        Disqualification::NoGrastate => {
            "it has a database but no grastate.dat, and Galera would treat it as safe to bootstrap"
                .to_owned()
        }
        Disqualification::DamagedGrastate(problem) => {
            format!("its grastate.dat is damaged: {problem}")
        }
        Disqualification::NoDatabase => "it has no database".to_owned(),
        Disqualification::WithoutGalera => {
            "its server runs without Galera, so its data changes independently".to_owned()
        }
    }
}

/// Describes for the user where a member's position comes from. `from` is the position's `source`
/// value in the JSON output.
pub(super) const fn describe_position_source(from: &str) -> &'static str {
    match from.as_bytes() {
        b"sql" => "reported by its server",
        b"grastate" => "saved by a graceful shutdown",
        b"recovery" => "recovered",
        _ => "recovered by its last start, according to the log",
    }
}

pub(super) fn describe_operator_choice(report: &GrastateReport) -> String {
    match &report.election.operator_choice {
        OperatorBootstrapChoice::Forced(ordinal) => format!(
            "mariadb-operator would bootstrap {}, whatever data it has: forceClusterBootstrapInPod names it",
            report.snapshot.pod_name(*ordinal)
        ),
        OperatorBootstrapChoice::BySafeToBootstrap(ordinal) => format!(
            "mariadb-operator would bootstrap {} at once: its grastate.dat says safe_to_bootstrap: 1, and nothing else is checked",
            report.snapshot.pod_name(*ordinal)
        ),
        OperatorBootstrapChoice::BySeqno { ordinal, seqno } => format!(
            "mariadb-operator would bootstrap {}: {seqno} is the highest seqno (of equals: the highest ordinal); it ignores state UUIDs",
            report.snapshot.pod_name(*ordinal)
        ),
        OperatorBootstrapChoice::AfterPositionRecovery(affected) => {
            format!(
                "mariadb-operator would first scale the StatefulSet to 0 and recover the position of {}",
                join_pod_names(report, affected)
            )
        }
    }
}

/// Returns the commands that `galera grastate` suggests running next, depending on whether a
/// bootstrap node was elected.
pub(super) fn next_commands(report: &GrastateReport) -> Vec<NextCommand> {
    let name = report.snapshot.target.name.as_str();
    let rerun_with =
        |more: &[&str]| plugin_command(&[&["galera", "grastate", name], more].concat());
    // If `galera recover` refuses, it names what a bootstrap would lose, and the command that
    // accepts that loss.
    let recover = || NextCommand::plugin(&recovery_arguments(&report.snapshot));
    let explain = |rule: &Rule| plugin_command(&["explain", rule.code]);

    if matches!(
        report.helper_skip_reason,
        Some(HelperSkipReason::NoTerminalToConfirm)
    ) {
        let needs_recovery = report
            .planned_helpers
            .iter()
            .any(|planned| planned.helper.kind == HelperKind::RecoverPosition);
        return vec![if needs_recovery {
            rerun_with(&["--recover-positions", "--yes"])
        } else {
            rerun_with(&["--yes"])
        }];
    }

    let reasons = match &report.election.outcome {
        ElectionOutcome::NotNeeded { .. } if is_split(report) => return vec![recover()],
        ElectionOutcome::NotNeeded { .. } => return vec![plugin_command(&["status", name])],
        ElectionOutcome::Elected { .. } if report.can_start() => {
            return vec![plugin_command(&["start", name])];
        }
        ElectionOutcome::Elected { .. } => {
            let objects = &report.snapshot.objects;
            let members = report.election.candidates.len().to_string();
            let is_unsized = report.snapshot.ordinal_range().replicas == 0
                && objects.manager.mariadb_object().is_none();
            let recover = ["galera", "recover", name, "--replicas", &members];
            return vec![plugin_command(if is_unsized {
                &recover
            } else {
                &recover[..3]
            })];
        }
        ElectionOutcome::Refused(reasons) => reasons,
    };

    // The recovery reads the other StatefulSets, and prints how to continue before it bootstraps
    // anything.
    if let [NoElectionReason::MembersOutsideStatefulSet(_)] = reasons[..] {
        return vec![recover()];
    }

    let mut next = Vec::new();
    if reasons
        .iter()
        .any(|reason| matches!(reason, NoElectionReason::SeveralStateUuids(_)))
    {
        next.extend([recover(), explain(&rules::galera::STATE_UUIDS_DIFFER)]);
    } else if reasons.iter().any(|reason| {
        matches!(
            reason,
            NoElectionReason::UnelectableMembersAhead { .. }
                | NoElectionReason::NoCompleteDirectory
        )
    }) {
        next.extend([recover(), explain(&rules::galera::UNTRUSTED_DIRECTORY)]);
    } else if matches!(
        report.helper_skip_reason,
        Some(HelperSkipReason::DryRun | HelperSkipReason::DeclinedByUser)
    ) {
        next.push(rerun_with(&[]));
    } else if report.election.are_all_files_read()
        && !report
            .election
            .members_needing_position_recovery()
            .is_empty()
    {
        next.push(rerun_with(&["--recover-positions"]));
    } else {
        next.push(plugin_command(&["status", name]));
    }

    next
}

/// The warnings to show together with the member that was elected for the bootstrap.
pub(super) fn election_caveats(report: &GrastateReport) -> Vec<&'static str> {
    let ElectionOutcome::Elected { tied_members, .. } = &report.election.outcome else {
        return Vec::new();
    };

    let mut cautions = Vec::new();
    let has_recovered_position = |candidate: &ElectionCandidate| {
        candidate.known_position().is_some_and(|at| {
            matches!(
                at.origin,
                GaleraPositionOrigin::WsrepRecover | GaleraPositionOrigin::StartupLog
            )
        })
    };
    if report
        .election
        .candidates
        .values()
        .any(has_recovered_position)
    {
        cautions.push(
            "a recovered position is what reached the disk: unless innodb_flush_log_at_trx_commit is 1, the last second before \
             a power loss may be on no disk",
        );
    }

    if !tied_members.is_empty() {
        cautions
            .push("equal positions mean equal rows, unless pc.bootstrap or a forced bootstrap was used on more than one of them");
    }

    if report.snapshot.ordinal_range().replicas == 0 {
        cautions.push("the StatefulSet is scaled to 0: members with a higher ordinal and a deleted PVC cannot be seen");
    }

    let has_running_server = |disk: &DataDirState| disk.process != ServerProcess::NotRunning;
    if report
        .snapshot
        .members
        .values()
        .any(|member| member.data_dir.as_result().is_ok_and(has_running_server))
    {
        cautions.push("servers still run on some of these data directories: the files may change at each start");
    }

    cautions
}

/// Returns a message that says why the planned helper pods were not created, and which flag would
/// help.
pub(super) fn explain_skipped_helper_pods(report: &GrastateReport) -> Option<String> {
    let count = report.planned_helpers.len();
    let pods = if count == 1 {
        "one helper pod"
    } else {
        "helper pods"
    };

    match report.helper_skip_reason? {
        HelperSkipReason::DryRun => Some(format!(
            "dry run: {pods} would be created; nothing was changed"
        )),
        HelperSkipReason::DeniedByApiServer => Some(format!(
            "{pods} would be required, but the API server would not accept all of them: none was created"
        )),
        HelperSkipReason::DeclinedByUser => Some(format!(
            "{pods} would be required, but you answered no: none was created"
        )),
        HelperSkipReason::NoTerminalToConfirm => Some(format!(
            "{pods} would be required, but confirmation requires a terminal: add --yes to create them"
        )),
    }
}

pub(super) fn short_uuid(uuid: &str) -> &str {
    uuid.split('-').next().unwrap_or(uuid)
}
