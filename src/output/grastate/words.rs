//! The messages of the election.

use std::collections::BTreeSet;

use crate::carry_out::grastate::{GrastateReport, HelpersNotCreated};
use crate::decide::election::outside::{Conflict, assess_elected};
use crate::decide::election::{
    Bar, Candidate, CandidateLoss, ElectionOutcome, NoElectionReason, OperatorChoice,
    PositionSource, Trust, exit,
};
use crate::decide::finding::{NextCommand, Rule};
use crate::decide::helper::HelperKind;
use crate::decide::operation::outside::recovery_arguments;
use crate::decide::rules;
use crate::failure::Exit;
use crate::model::disk::{Disk, ServerProcess};
use crate::model::names::Ordinal;

use super::{ElectionReasonStatus, plugin};

/// `db-0`, `db-0 and db-1`, `db-0, db-1 and db-2`.
fn names(report: &GrastateReport, ordinals: &BTreeSet<Ordinal>) -> String {
    let names: Vec<String> = ordinals
        .iter()
        .map(|ordinal| report.seen.pod_name(*ordinal))
        .collect();
    match names.split_last() {
        None => String::new(),
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}

fn verb<'a>(of: &BTreeSet<Ordinal>, one: &'a str, several: &'a str) -> &'a str {
    if of.len() == 1 { one } else { several }
}

/// The headline.
pub(super) fn outcome(report: &GrastateReport) -> String {
    let election = &report.election;
    match &election.outcome {
        ElectionOutcome::NotNeeded { primary } => {
            let forms = verb(primary, "forms", "form");
            format!(
                "{} {forms} a primary component: no bootstrap is required, and one would create a second cluster",
                names(report, primary)
            )
        }
        ElectionOutcome::Elected { ordinal, tied } => {
            let pod = report.seen.pod_name(*ordinal);
            let at = election.candidates[ordinal].at();
            let seqno = at.map_or_else(String::new, |at| format!(" with seqno {}", at.seqno));
            if let Some(caveat) = assess_elected(&report.seen, election).caveat() {
                format!("{pod} can be bootstrapped{seqno}. {caveat}")
            } else if tied.is_empty() && election.candidates.len() > 1 {
                format!(
                    "{pod} can be bootstrapped: it is the most advanced member{seqno}, and no known data is lost"
                )
            } else if tied.is_empty() {
                format!("{pod} can be bootstrapped{seqno}: it is the only member")
            } else {
                let others = names(report, tied);
                format!(
                    "{pod} can be bootstrapped{seqno}: a tie with {others}, so that none of them loses known data"
                )
            }
        }
        ElectionOutcome::Refused(reasons) => {
            let settled = exit(&election.outcome) == Exit::Refused;
            let first = reasons
                .first()
                .map_or_else(String::new, |first| reason(report, first).message);
            if settled {
                format!("no member can be bootstrapped: {first}")
            } else {
                format!("the election has no result yet: {first}")
            }
        }
    }
}

pub(super) fn reason(report: &GrastateReport, reason: &NoElectionReason) -> ElectionReasonStatus {
    let list = |ordinals: &BTreeSet<Ordinal>| names(report, ordinals);
    let of = |ordinals: &BTreeSet<Ordinal>| {
        ordinals
            .iter()
            .map(|ordinal| report.seen.pod_name(*ordinal))
            .collect()
    };
    let status = |word: &str, pods, message: String| ElectionReasonStatus {
        reason: word.to_owned(),
        pods,
        message,
    };
    match reason {
        NoElectionReason::VolumesUnseen(why) => status(
            "VolumesUnseen",
            Vec::new(),
            format!("the volumes could not be listed ({why})"),
        ),
        NoElectionReason::MayBePrimary(whys) => {
            let who: BTreeSet<Ordinal> = whys.keys().copied().collect();
            let server = verb(&who, "the server of", "the servers of");
            status(
                "MayBePrimary",
                of(&who),
                format!(
                    "{server} {} could not be queried and may be Primary",
                    list(&who)
                ),
            )
        }
        NoElectionReason::Unread(whys) => {
            let who: BTreeSet<Ordinal> = whys.keys().copied().collect();
            let message = format!(
                "the files of {} could not be read, so it is unknown which data only {}",
                list(&who),
                verb(&who, "it has", "they have")
            );
            status("Unread", of(&who), message)
        }
        NoElectionReason::Histories(histories) => {
            let held: Vec<String> = histories
                .iter()
                .map(|(uuid, who)| format!("{} by {}", short(&uuid.to_string()), list(who)))
                .collect();
            let who: BTreeSet<Ordinal> = histories.values().flatten().copied().collect();
            let message = format!(
                "there are {} state UUIDs ({}), and only the data of one can be kept",
                histories.len(),
                held.join(", ")
            );
            status("Histories", of(&who), message)
        }
        NoElectionReason::PositionUnknown(who) => {
            let message = format!("the position of {} is unknown", list(who));
            status("PositionUnknown", of(who), message)
        }
        NoElectionReason::DistrustedAhead {
            ordinals,
            best,
            from,
            to,
        } => {
            let best = report.seen.pod_name(*best);
            let message = format!(
                "{} must not be used, but {} data that {best}, the most advanced of the others, lacks: {}",
                list(ordinals),
                verb(ordinals, "has", "have"),
                write_sets(*from, *to)
            );
            status("DistrustedAhead", of(ordinals), message)
        }
        NoElectionReason::OutsideMembers(conflicts) => {
            let members = conflicts.iter().map(|conflict| conflict.member.clone());
            let clauses: Vec<String> = conflicts.iter().map(Conflict::describe).collect();
            status("OutsideMembers", members.collect(), clauses.join("; "))
        }
        NoElectionReason::NoneComplete if report.election.candidates.is_empty() => status(
            "NobodyWhole",
            Vec::new(),
            "the StatefulSet has no volume and no replicas".to_owned(),
        ),
        NoElectionReason::NoneComplete => status(
            "NobodyWhole",
            Vec::new(),
            "no data directory is complete and valid".to_owned(),
        ),
    }
}

fn write_sets(from: u64, to: u64) -> String {
    if from == to {
        format!("write set {to}")
    } else {
        format!("write sets {from} to {to} (at most {})", to - from + 1)
    }
}

pub(super) fn loss(report: &GrastateReport, loss: &CandidateLoss) -> String {
    match loss {
        CandidateLoss::WriteSets { of, from, to } => {
            format!(
                "{}, which only {} {}",
                write_sets(*from, *to),
                names(report, of),
                verb(of, "has", "have")
            )
        }
        CandidateLoss::History { uuid, of } => {
            format!(
                "all data that {} with state UUID {}",
                holds(report, of),
                short(&uuid.to_string())
            )
        }
        CandidateLoss::Unknown { of } => format!(
            "whatever only {}: their positions are unknown",
            holds(report, of)
        )
        .replace(
            "their positions are",
            verb(of, "its position is", "their positions are"),
        ),
    }
}

/// What a bootstrap of any member loses outside of the StatefulSet.
pub(super) fn outside_loss(report: &GrastateReport) -> Option<String> {
    let ElectionOutcome::Refused(reasons) = &report.election.outcome else {
        return None;
    };
    let is_outside = |reason| matches!(reason, &NoElectionReason::OutsideMembers(_));
    reasons
        .iter()
        .any(is_outside)
        .then(|| "whatever only members outside of this StatefulSet have".to_owned())
}

fn holds(report: &GrastateReport, of: &BTreeSet<Ordinal>) -> String {
    format!("{} {}", names(report, of), verb(of, "has", "have"))
}

/// What speaks against a data directory.
pub(super) fn because(candidate: &Candidate) -> Vec<String> {
    match &candidate.trust {
        Trust::Whole => Vec::new(),
        Trust::Unread(why) => vec![why.to_string()],
        Trust::Never(bars) => bars.iter().map(bar).collect(),
    }
}

fn bar(bar: &Bar) -> String {
    match bar {
        Bar::HalfCopy(marks) => format!(
            "its SST was interrupted, so its data is incomplete ({})",
            marks.join(", ")
        ),
        Bar::EmptyGrastate => {
            "its first SST was never completed: grastate.dat has 0 bytes".to_owned()
        }
        Bar::ZeroUuid => "zero UUID: Galera has marked its data as invalid".to_owned(),
        Bar::NoGrastate => {
            "it has a database but no grastate.dat, and Galera would treat it as safe to bootstrap"
                .to_owned()
        }
        Bar::DamagedGrastate(problem) => format!("its grastate.dat is damaged: {problem}"),
        Bar::NoDatabase => "it has no database".to_owned(),
        Bar::WithoutGalera => {
            "its server runs without Galera, so its data changes independently".to_owned()
        }
    }
}

/// How the position of a member is known.
pub(super) const fn source(from: &str) -> &'static str {
    match from.as_bytes() {
        b"sql" => "reported by its server",
        b"grastate" => "saved by a graceful shutdown",
        b"recovery" => "recovered",
        _ => "recovered by its last start, according to the log",
    }
}

pub(super) fn operator(report: &GrastateReport) -> String {
    match &report.election.operator {
        OperatorChoice::Forced(ordinal) => format!(
            "mariadb-operator would bootstrap {}, whatever data it has: forceClusterBootstrapInPod names it",
            report.seen.pod_name(*ordinal)
        ),
        OperatorChoice::BySafe(ordinal) => format!(
            "mariadb-operator would bootstrap {} at once: its grastate.dat says safe_to_bootstrap: 1, and nothing else is checked",
            report.seen.pod_name(*ordinal)
        ),
        OperatorChoice::BySeqno { ordinal, seqno } => format!(
            "mariadb-operator would bootstrap {}: {seqno} is the highest seqno (of equals: the highest ordinal); it ignores state UUIDs",
            report.seen.pod_name(*ordinal)
        ),
        OperatorChoice::RecoversFirst(who) => {
            format!(
                "mariadb-operator would first scale the StatefulSet to 0 and recover the position of {}",
                names(report, who)
            )
        }
    }
}

/// What to run next.
pub(super) fn next(report: &GrastateReport) -> Vec<NextCommand> {
    let name = report.seen.target.name.as_str();
    let again = |more: &[&str]| plugin(&[&["galera", "grastate", name], more].concat());
    // Its refusal names what a bootstrap would lose, and the command that accepts that.
    let recover = || NextCommand::plugin(&recovery_arguments(&report.seen));
    let explain = |rule: &Rule| plugin(&["explain", rule.code]);
    if matches!(report.stopped, Some(HelpersNotCreated::NoTerminal)) {
        let recovers = report
            .helpers
            .iter()
            .any(|planned| planned.helper.kind == HelperKind::Recover);
        return vec![if recovers {
            again(&["--recover-positions", "--yes"])
        } else {
            again(&["--yes"])
        }];
    }
    let reasons = match &report.election.outcome {
        ElectionOutcome::NotNeeded { .. } => return vec![plugin(&["status", name])],
        ElectionOutcome::Elected { .. } => {
            let (objects, members) = (
                &report.seen.objects,
                report.election.candidates.len().to_string(),
            );
            let is_unsized = objects.stateful_set.replicas == 0 && objects.manager.view().is_none();
            let recover = ["galera", "recover", name, "--replicas", &members];
            return vec![plugin(if is_unsized { &recover } else { &recover[..3] })];
        }
        ElectionOutcome::Refused(reasons) => reasons,
    };
    // The recovery reads other StatefulSets, and prints the way on before it bootstraps anything.
    if let [NoElectionReason::OutsideMembers(_)] = reasons[..] {
        return vec![recover()];
    }
    let mut next = Vec::new();
    if reasons
        .iter()
        .any(|reason| matches!(reason, NoElectionReason::Histories(_)))
    {
        next.extend([recover(), explain(&rules::galera::HISTORIES_ON_DISK)]);
    } else if reasons.iter().any(|reason| {
        matches!(
            reason,
            NoElectionReason::DistrustedAhead { .. } | NoElectionReason::NoneComplete
        )
    }) {
        next.extend([recover(), explain(&rules::galera::DISTRUSTED)]);
    } else if matches!(
        report.stopped,
        Some(HelpersNotCreated::DryRun | HelpersNotCreated::Declined)
    ) {
        next.push(again(&[]));
    } else if report.election.all_read() && !report.election.to_recover().is_empty() {
        next.push(again(&["--recover-positions"]));
    } else {
        next.push(plugin(&["status", name]));
    }
    next
}

/// Cautions that belong to what was decided.
pub(super) fn cautions(report: &GrastateReport) -> Vec<&'static str> {
    let ElectionOutcome::Elected { tied, .. } = &report.election.outcome else {
        return Vec::new();
    };
    let mut cautions = Vec::new();
    let recovered = |candidate: &Candidate| {
        candidate.at().is_some_and(|at| {
            matches!(at.from, PositionSource::Recovery | PositionSource::StartLog)
        })
    };
    if report.election.candidates.values().any(recovered) {
        cautions.push(
            "a recovered position is what reached the disk: unless innodb_flush_log_at_trx_commit is 1, the last second before \
             a power loss may be on no disk",
        );
    }
    if !tied.is_empty() {
        cautions
            .push("equal positions mean equal rows, unless pc.bootstrap or a forced bootstrap was used on more than one of them");
    }
    if report.seen.objects.stateful_set.replicas == 0 {
        cautions.push("the StatefulSet is scaled to 0: members with a higher ordinal and a deleted PVC cannot be seen");
    }
    let runs = |disk: &Disk| disk.process != ServerProcess::None;
    if report
        .seen
        .members
        .values()
        .any(|member| member.files.known().is_ok_and(runs))
    {
        cautions.push("servers still run on some of these data directories: the files may change at each start");
    }
    cautions
}

/// Why helper pods were not created, and which flag would help.
pub(super) fn stopped(report: &GrastateReport) -> Option<String> {
    let count = report.helpers.len();
    let pods = if count == 1 {
        "one helper pod"
    } else {
        "helper pods"
    };
    match report.stopped? {
        HelpersNotCreated::DryRun => Some(format!(
            "dry run: {pods} would be created; nothing was changed"
        )),
        HelpersNotCreated::Denied => Some(format!(
            "{pods} would be required, but the API server would not accept all of them: none was created"
        )),
        HelpersNotCreated::Declined => Some(format!(
            "{pods} would be required, but you answered no: none was created"
        )),
        HelpersNotCreated::NoTerminal => Some(format!(
            "{pods} would be required, but confirmation requires a terminal: add --yes to create them"
        )),
    }
}

pub(super) fn short(uuid: &str) -> &str {
    uuid.split('-').next().unwrap_or(uuid)
}
