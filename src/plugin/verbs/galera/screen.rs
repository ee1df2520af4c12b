//! The output of `galera grastate`, as a document and as text.

mod members;
mod messages;
mod render;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use serde::Serialize;

use diagnose::galera::bootstrap_election;
use diagnose::galera::bootstrap_election::outside::compare_external_members_with_elected_node;
use diagnose::galera::bootstrap_election::{ElectionOutcome, OperatorBootstrapChoice};
use diagnose::galera::grastate_report::{
    GrastateReport, HelperSkipReason, HelperState, PlannedHelper,
};
use diagnose::report::command::NextCommand;
use model::fact::Why;
use model::failure::Exit;

use self::render::render_grastate;
use crate::output::CommandOutput;
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::styled::StyledText;
use crate::output::unknown::UnknownReason;

pub use self::members::{FilesStatus, GrastateMember};

/// The result of `galera grastate`: the state files of each member, and which member can be
/// bootstrapped.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Grastate"))]
pub struct GrastateOutput {
    #[serde(rename = "taken")]
    pub checked_at: Timestamp,
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    pub exit_code: u8,
    pub election: ElectionStatus,
    /// The members: one for each ordinal of the StatefulSet, and one for each additional pod or
    /// volume that belongs to it.
    pub members: Vec<GrastateMember>,
    /// The pod that mariadb-operator would bootstrap. `null` if the operator does not manage the
    /// cluster.
    #[serde(rename = "operator")]
    pub operator_bootstrap_choice: Option<OperatorChoiceStatus>,
    /// The helper pods that were planned, to read files or to recover positions.
    #[serde(rename = "helpers")]
    pub helper_pods: Vec<HelperStatus>,
    /// Why the planned helper pods were not created: `dryRun`, `denied`, `declined` or
    /// `nobodyToAsk`.
    #[serde(rename = "stopped")]
    pub helpers_not_created_reason: Option<String>,
    /// Why the planned helper pods were not created, as a sentence.
    #[serde(rename = "stoppedBecause")]
    pub helpers_not_created_message: Option<String>,
    /// Why positions were not recovered although `--recover-positions` was set.
    #[serde(rename = "notRecovered")]
    pub position_recovery_skip_reason: Option<String>,
    /// Helper Jobs that may still exist, because their deletion was not confirmed. Kubernetes stops
    /// them at their deadline.
    #[serde(rename = "left")]
    pub leftover_jobs: Vec<String>,
    /// Warnings about the choice of the member to bootstrap.
    #[serde(rename = "cautions")]
    pub election_warnings: Vec<String>,
    /// The commands to run next.
    #[serde(rename = "next")]
    pub next_commands: Vec<Arrow>,
    #[serde(skip)]
    exit: Exit,
    /// Whether a member was elected although the positions of some members outside the StatefulSet
    /// could not be read.
    #[serde(skip)]
    has_unread_external_members: bool,
}

/// The election of the member from which the cluster can be bootstrapped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ElectionStatus {
    /// The result of choosing a member to bootstrap: `notNeeded`, `elected` or `refused`.
    pub result: String,
    /// The pod that can be bootstrapped.
    pub pod: Option<String>,
    /// The other pods that have the same Galera position as the pod that was elected for the
    /// bootstrap.
    #[serde(rename = "tied")]
    pub tied_pods: Vec<String>,
    /// The members of the primary component, if there is one. A cluster with a primary component
    /// needs no bootstrap, so no member is elected.
    #[serde(rename = "primary")]
    pub primary_component_members: Vec<String>,
    /// One sentence that says which member, if any, was elected for the bootstrap.
    pub message: String,
    /// Why no member can be bootstrapped.
    pub reasons: Vec<NoElectionReasonStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ReasonStatus"))]
pub struct NoElectionReasonStatus {
    /// The reason as one word, for example `Unread`, `Histories` or `PositionUnknown`.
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
    /// The pod that the operator would bootstrap. `null` if it would first recover positions.
    pub pod: Option<String>,
    /// Whether mariadb-operator would bootstrap a pod that the plugin would not. A pod that is tied
    /// with the elected one does not count as a difference.
    #[serde(rename = "differs")]
    pub differs_from_election: bool,
    pub message: String,
}

/// A helper pod that reads a volume or recovers a position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HelperStatus {
    /// The name of the helper's Job.
    pub name: String,
    /// The pod whose volume the helper mounts.
    pub pod: String,
    /// What the helper does: `inspect` or `recover`.
    pub kind: String,
    pub claims: Vec<MountedClaimStatus>,
    /// The node that the helper must run on.
    pub node: Option<String>,
    pub image: String,
    /// The time after which Kubernetes ends the helper.
    pub lifetime_seconds: u64,
    /// The state of the helper: `planned`, `accepted` (by a server-side dry run), `denied` or
    /// `used`.
    pub state: String,
    #[serde(rename = "denied")]
    pub rejection_reason: Option<UnknownReason>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ClaimStatus"))]
pub struct MountedClaimStatus {
    pub name: String,
    #[serde(rename = "writable")]
    pub is_writable: bool,
}

impl GrastateOutput {
    #[must_use]
    pub fn new(report: &GrastateReport, leftover_jobs: &[String], flags: &InheritedFlags) -> Self {
        let exit = grastate_exit_status(report);
        let manager = report.snapshot.operator();
        let next_commands = messages::next_commands(report)
            .iter()
            .map(|command| flags.format_command(command, &report.snapshot.target.namespace))
            .collect();

        Self {
            checked_at: report.snapshot.taken_at,
            namespace: report.snapshot.target.namespace.clone(),
            name: report.snapshot.target.name.clone(),
            exit_code: exit.code(),
            election: ElectionStatus::new(report),
            members: members::member_statuses(report),
            operator_bootstrap_choice: manager
                .is_some_and(|operator| operator.owns_stateful_set)
                .then(|| OperatorChoiceStatus::new(report)),
            helper_pods: report
                .planned_helpers
                .iter()
                .map(HelperStatus::converter_from_planned_helper(report))
                .collect(),
            helpers_not_created_reason: report
                .helper_skip_reason
                .map(|stopped| helper_skip_reason_name(stopped).to_owned()),
            helpers_not_created_message: messages::explain_skipped_helper_pods(report),
            position_recovery_skip_reason: report.recovery_skip_reason.clone(),
            leftover_jobs: leftover_jobs.to_vec(),
            election_warnings: messages::election_caveats(report)
                .into_iter()
                .map(str::to_owned)
                .collect(),
            next_commands,
            exit,
            has_unread_external_members: compare_external_members_with_elected_node(
                &report.snapshot,
                &report.election,
            )
            .unread_members_warning()
            .is_some(),
        }
    }
}

/// The exit code of `galera grastate`. It normally reflects the election's result. It is 0 if a dry
/// run skipped the helper pods, unless the API server would reject one of them.
fn grastate_exit_status(report: &GrastateReport) -> Exit {
    let denials = || {
        report
            .planned_helpers
            .iter()
            .filter_map(|planned| match &planned.state {
                HelperState::DeniedInDryRun(why) => Some(why),
                _ => None,
            })
    };

    match report.helper_skip_reason {
        Some(HelperSkipReason::DryRun) => Exit::Ok,
        Some(HelperSkipReason::DeclinedByUser) => Exit::Declined,
        Some(HelperSkipReason::DeniedByApiServer)
            if denials().any(|why| matches!(why, Why::Forbidden(_))) =>
        {
            Exit::Forbidden
        }
        _ if messages::is_split(report) => Exit::Refused,
        _ => bootstrap_election::election_exit_code(&report.election.outcome),
    }
}

const fn helper_skip_reason_name(stopped: HelperSkipReason) -> &'static str {
    match stopped {
        HelperSkipReason::DryRun => "dryRun",
        HelperSkipReason::DeniedByApiServer => "denied",
        HelperSkipReason::DeclinedByUser => "declined",
        HelperSkipReason::NoTerminalToConfirm => "nobodyToAsk",
    }
}

impl ElectionStatus {
    fn new(report: &GrastateReport) -> Self {
        let pod_names = |ordinals: &std::collections::BTreeSet<_>| {
            ordinals
                .iter()
                .map(|ordinal| report.snapshot.pod_name(*ordinal))
                .collect()
        };
        let mut status = Self {
            result: "refused".to_owned(),
            pod: None,
            tied_pods: Vec::new(),
            primary_component_members: Vec::new(),
            message: messages::election_headline(report),
            reasons: Vec::new(),
        };

        match &report.election.outcome {
            ElectionOutcome::NotNeeded { primary_members } if messages::is_split(report) => {
                status.primary_component_members = pod_names(primary_members);
            }
            ElectionOutcome::NotNeeded { primary_members } => {
                "notNeeded".clone_into(&mut status.result);
                status.primary_component_members = pod_names(primary_members);
            }
            ElectionOutcome::Elected {
                ordinal,
                tied_members,
            } => {
                "elected".clone_into(&mut status.result);
                status.pod = Some(report.snapshot.pod_name(*ordinal));
                status.tied_pods = pod_names(tied_members);
            }
            ElectionOutcome::Refused(reasons) => {
                status.reasons = reasons
                    .iter()
                    .map(|reason| messages::no_election_reason_status(report, reason))
                    .collect();
            }
        }
        status
    }
}

impl OperatorChoiceStatus {
    fn new(report: &GrastateReport) -> Self {
        let ordinal = match report.election.operator_choice {
            OperatorBootstrapChoice::Forced(ordinal)
            | OperatorBootstrapChoice::BySafeToBootstrap(ordinal)
            | OperatorBootstrapChoice::BySeqno { ordinal, .. } => Some(ordinal),
            OperatorBootstrapChoice::AfterPositionRecovery(_) => None,
        };

        let differs_from_election = match &report.election.outcome {
            // Among equals, neither choice loses data.
            ElectionOutcome::Elected {
                ordinal: elected,
                tied_members,
            } => ordinal.is_some_and(|operators_choice| {
                operators_choice != *elected && !tied_members.contains(&operators_choice)
            }),
            ElectionOutcome::Refused(_) => ordinal.is_some(),
            ElectionOutcome::NotNeeded { .. } => false,
        };

        Self {
            pod: ordinal.map(|ordinal| report.snapshot.pod_name(ordinal)),
            differs_from_election,
            message: messages::describe_operator_choice(report),
        }
    }
}

impl HelperStatus {
    fn converter_from_planned_helper(report: &GrastateReport) -> impl Fn(&PlannedHelper) -> Self {
        |planned| {
            let PlannedHelper { helper, state } = planned;
            let (state, rejection_reason) = match state {
                HelperState::Planned => ("planned", None),
                HelperState::AcceptedInDryRun => ("accepted", None),
                HelperState::DeniedInDryRun(why) => ("denied", Some(why.into())),
                HelperState::Finished => ("used", None),
            };
            let claim = |(name, is_writable): &(String, bool)| MountedClaimStatus {
                name: name.clone(),
                is_writable: *is_writable,
            };

            Self {
                name: helper.name.clone(),
                pod: report.snapshot.pod_name(helper.ordinal),
                kind: helper.kind.name().to_owned(),
                claims: helper.pvc_names_and_writability.iter().map(claim).collect(),
                node: helper.required_node.clone(),
                image: helper.image.clone(),
                lifetime_seconds: helper.kind.max_lifetime().as_secs(),
                state: state.to_owned(),
                rejection_reason,
            }
        }
    }
}

impl CommandOutput for GrastateOutput {
    const KIND: &'static str = "Grastate";

    fn render(&self, wide: bool, out: &mut StyledText) {
        render_grastate(self, wide, out);
    }

    /// Returns the name of the pod that was elected for the bootstrap, if any, for `-o name`.
    fn name_lines(&self) -> Vec<String> {
        self.election
            .pod
            .iter()
            .map(|pod| format!("pod/{pod}"))
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

fn plugin_command(words: &[&str]) -> NextCommand {
    NextCommand::from_words(words.iter().map(|word| (*word).to_owned()))
}
