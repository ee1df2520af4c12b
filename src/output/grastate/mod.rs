//! `galera grastate`: one value, as a document and as the screen.

mod members;
mod screen;
#[cfg(test)]
mod tests;
mod words;

use jiff::Timestamp;
use serde::Serialize;

use crate::carry_out::grastate::{GrastateReport, HelperState, HelpersNotCreated, PlannedHelper};
use crate::decide::election::outside::assess_elected;
use crate::decide::election::{self, ElectionOutcome, OperatorChoice};
use crate::decide::finding::NextCommand;
use crate::decide::helper::Helper;
use crate::failure::Exit;
use crate::model::fact::Why;
use crate::model::names::Target;
use crate::output::command_line::OwnFlags;
use crate::output::status::Unknown;
use crate::output::styled::Styled;

use super::Screen;

pub use members::{FilesStatus, GrastateMember, PositionStatus};

/// The state files of a Galera cluster, and from which member it can be bootstrapped.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Grastate"))]
pub struct GrastateScreen {
    pub taken: Timestamp,
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    pub exit_code: u8,
    pub election: ElectionStatus,
    /// All ordinals of the StatefulSet, and all other pods and volumes of it.
    pub members: Vec<GrastateMember>,
    /// Only for clusters of mariadb-operator: the pod that it would bootstrap.
    pub operator: Option<OperatorChoiceStatus>,
    /// Pods that were planned for reading or recovery.
    pub helpers: Vec<HelperStatus>,
    /// Why the planned helper pods were not created: `dryRun`, `denied`, `declined` or `nobodyToAsk`.
    pub stopped: Option<String>,
    /// The same as one sentence.
    pub stopped_because: Option<String>,
    /// Why positions were not recovered although `--recover-positions` was set.
    pub not_recovered: Option<String>,
    /// Jobs of the plugin whose deletion is not confirmed. They end at their deadline.
    pub left: Vec<String>,
    /// Notes about the election.
    pub cautions: Vec<String>,
    /// What to run next.
    pub next: Vec<String>,
    #[serde(skip)]
    exit: Exit,
    /// A member was elected, although some outside of the StatefulSet were not read.
    #[serde(skip)]
    has_unread_outsiders: bool,
}

/// The election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ElectionStatus {
    /// `notNeeded`, `elected` or `refused`.
    pub result: String,
    /// The pod that can be bootstrapped.
    pub pod: Option<String>,
    /// Other pods at the same position.
    pub tied: Vec<String>,
    /// The members of the primary component, if there is one: no election is required.
    pub primary: Vec<String>,
    /// One sentence.
    pub message: String,
    /// Why no member can be bootstrapped.
    pub reasons: Vec<ElectionReasonStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ReasonStatus"))]
pub struct ElectionReasonStatus {
    /// One word, for example `Unread`, `Histories`, `PositionUnknown`.
    pub reason: String,
    pub pods: Vec<String>,
    pub message: String,
}

/// The pod that mariadb-operator would bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "OperatorStatus"))]
pub struct OperatorChoiceStatus {
    /// The pod. `null`: it would first recover positions.
    pub pod: Option<String>,
    /// Whether the plugin would choose another pod.
    pub differs: bool,
    pub message: String,
}

/// A helper pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HelperStatus {
    /// The name of its Job.
    pub name: String,
    /// The pod whose volume it mounts.
    pub pod: String,
    /// `inspect` or `recover`.
    pub kind: String,
    pub claims: Vec<ClaimStatus>,
    /// The node it must run on.
    pub node: Option<String>,
    pub image: String,
    /// The deadline at which Kubernetes ends it.
    pub lifetime_seconds: u64,
    /// `planned`, `accepted` (by a server dry-run), `denied` or `used`.
    pub state: String,
    pub denied: Option<Unknown>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClaimStatus {
    pub name: String,
    pub writable: bool,
}

impl GrastateScreen {
    #[must_use]
    pub fn new(report: &GrastateReport, left: &[String], flags: &OwnFlags) -> Self {
        let exit = exit(report);
        let manager = report.seen.objects.manager.operator();
        let next = words::next(report)
            .iter()
            .map(|command| flags.line(command, &report.seen.target.namespace))
            .collect();
        Self {
            taken: report.seen.taken,
            namespace: report.seen.target.namespace.clone(),
            name: report.seen.target.name.clone(),
            exit_code: exit.code(),
            election: ElectionStatus::new(report),
            members: members::all(report),
            operator: manager
                .is_some_and(|operator| operator.owns)
                .then(|| OperatorChoiceStatus::new(report)),
            helpers: report
                .helpers
                .iter()
                .map(HelperStatus::new(report))
                .collect(),
            stopped: report
                .stopped
                .map(|stopped| stopped_word(stopped).to_owned()),
            stopped_because: words::stopped(report),
            not_recovered: report.not_recovered.clone(),
            left: left.to_vec(),
            cautions: words::cautions(report)
                .into_iter()
                .map(str::to_owned)
                .collect(),
            next,
            exit,
            has_unread_outsiders: assess_elected(&report.seen, &report.election)
                .caveat()
                .is_some(),
        }
    }
}

/// After a dry run, the exit code does not depend on the election.
fn exit(report: &GrastateReport) -> Exit {
    let denied = || {
        report
            .helpers
            .iter()
            .filter_map(|planned| match &planned.state {
                HelperState::Denied(why) => Some(why),
                _ => None,
            })
    };
    match report.stopped {
        Some(HelpersNotCreated::DryRun) => Exit::Ok,
        Some(HelpersNotCreated::Declined) => Exit::Declined,
        Some(HelpersNotCreated::Denied) if denied().any(|why| matches!(why, Why::Forbidden(_))) => {
            Exit::Forbidden
        }
        _ => election::exit(&report.election.outcome),
    }
}

const fn stopped_word(stopped: HelpersNotCreated) -> &'static str {
    match stopped {
        HelpersNotCreated::DryRun => "dryRun",
        HelpersNotCreated::Denied => "denied",
        HelpersNotCreated::Declined => "declined",
        HelpersNotCreated::NoTerminal => "nobodyToAsk",
    }
}

impl ElectionStatus {
    fn new(report: &GrastateReport) -> Self {
        let names = |ordinals: &std::collections::BTreeSet<_>| {
            ordinals
                .iter()
                .map(|ordinal| report.seen.pod_name(*ordinal))
                .collect()
        };
        let mut status = Self {
            result: "refused".to_owned(),
            pod: None,
            tied: Vec::new(),
            primary: Vec::new(),
            message: words::outcome(report),
            reasons: Vec::new(),
        };
        match &report.election.outcome {
            ElectionOutcome::NotNeeded { primary } => {
                "notNeeded".clone_into(&mut status.result);
                status.primary = names(primary);
            }
            ElectionOutcome::Elected { ordinal, tied } => {
                "elected".clone_into(&mut status.result);
                status.pod = Some(report.seen.pod_name(*ordinal));
                status.tied = names(tied);
            }
            ElectionOutcome::Refused(reasons) => {
                status.reasons = reasons
                    .iter()
                    .map(|reason| words::reason(report, reason))
                    .collect();
            }
        }
        status
    }
}

impl OperatorChoiceStatus {
    fn new(report: &GrastateReport) -> Self {
        let ordinal = match report.election.operator {
            OperatorChoice::Forced(ordinal)
            | OperatorChoice::BySafe(ordinal)
            | OperatorChoice::BySeqno { ordinal, .. } => Some(ordinal),
            OperatorChoice::RecoversFirst(_) => None,
        };
        let differs = match &report.election.outcome {
            // Among equals, neither choice loses data.
            ElectionOutcome::Elected {
                ordinal: ours,
                tied,
            } => ordinal.is_some_and(|its| its != *ours && !tied.contains(&its)),
            ElectionOutcome::Refused(_) => ordinal.is_some(),
            ElectionOutcome::NotNeeded { .. } => false,
        };
        Self {
            pod: ordinal.map(|ordinal| report.seen.pod_name(ordinal)),
            differs,
            message: words::operator(report),
        }
    }
}

impl HelperStatus {
    fn new(report: &GrastateReport) -> impl Fn(&PlannedHelper) -> Self {
        |planned| {
            let PlannedHelper { helper, state } = planned;
            let (state, denied) = match state {
                HelperState::Planned => ("planned", None),
                HelperState::Accepted => ("accepted", None),
                HelperState::Denied(why) => ("denied", Some(why.into())),
                HelperState::Used => ("used", None),
            };
            let claim = |(name, writable): &(String, bool)| ClaimStatus {
                name: name.clone(),
                writable: *writable,
            };
            Self {
                name: helper.name.clone(),
                pod: report.seen.pod_name(helper.ordinal),
                kind: helper.kind.name().to_owned(),
                claims: helper.claims.iter().map(claim).collect(),
                node: helper.node.clone(),
                image: helper.image.clone(),
                lifetime_seconds: helper.kind.lifetime().as_secs(),
                state: state.to_owned(),
                denied,
            }
        }
    }
}

/// What is about to be created, before the question.
pub fn question(target: &Target, helpers: &[Helper], out: &mut Styled) {
    screen::question(target, helpers, out);
}

impl Screen for GrastateScreen {
    const KIND: &'static str = "Grastate";

    fn screen(&self, wide: bool, out: &mut Styled) {
        screen::screen(self, wide, out);
    }

    /// The elected pod; nothing if there is none.
    fn names(&self) -> Vec<String> {
        self.election
            .pod
            .iter()
            .map(|pod| format!("pod/{pod}"))
            .collect()
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}

/// A command of ours about the set.
fn plugin(words: &[&str]) -> NextCommand {
    NextCommand::Plugin(words.iter().map(|word| (*word).to_owned()).collect())
}
