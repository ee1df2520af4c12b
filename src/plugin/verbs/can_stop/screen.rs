//! The output of `can-stop`.

use jiff::Timestamp;
use serde::Serialize;

use model::cluster::snapshot::Snapshot;
use model::failure::Exit;
use model::names::Ordinal;
use plan::engine::can_stop::{CanStopAnswer, StopDecision, StopReason, StopReasonSeverity};

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::verbs::status::screen::{ClusterStatusReport, Role};

/// The result of `can-stop`: whether a pod, node or zone can be stopped now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "CanStop"))]
pub struct CanStopReport {
    /// What is to be stopped, such as `pod shop/db-2`, `node n1` or `zone eu-1a`.
    #[serde(rename = "question")]
    pub stop_target: String,
    /// Whether the stop is safe overall. This is the least favourable of the answers for the
    /// individual clusters.
    pub answer: CanStopAnswer,
    /// The exit code: 0 yes, 5 no, 4 unknown, 8 unknown because a permission is missing.
    pub exit_code: u8,
    /// The clusters that have a pod to be stopped. Empty if no MariaDB pod is affected.
    pub clusters: Vec<CanStopCluster>,
    /// Notes about the safety checks that were skipped or could not be made.
    pub notes: Vec<String>,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
}

/// Whether one cluster can tolerate the stop, with the reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CanStopCluster {
    pub namespace: String,
    pub name: String,
    pub answer: CanStopAnswer,
    /// The start time of each observation of the cluster. One observation is enough to answer no,
    /// so the list may have a single entry.
    #[serde(rename = "looks")]
    pub observation_times: Vec<Timestamp>,
    pub reasons: Vec<CanStopReason>,
    pub pods: Vec<CanStopPod>,
}

/// A pod that would be stopped, and whether that is safe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CanStopPod {
    pub name: String,
    pub node: Option<String>,
    pub role: Option<Role>,
    /// The state of the pod in one or two words, for display. The text may change between releases.
    pub state: String,
    pub answer: CanStopAnswer,
    pub reasons: Vec<CanStopReason>,
}

/// A reason why stopping a pod, node or zone is safe or unsafe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CanStopReason {
    #[serde(rename = "weight")]
    pub kind: StopReasonSeverity,
    /// The reason as a sentence, for display. The text may change between releases.
    pub text: String,
}

impl From<&StopReason> for CanStopReason {
    fn from(reason: &StopReason) -> Self {
        Self {
            kind: reason.severity,
            text: reason.text.clone(),
        }
    }
}

impl CanStopCluster {
    /// Builds the `can-stop` answer for one cluster. `status` is the status report of the cluster's
    /// latest observation.
    #[must_use]
    pub fn new(
        checks: &[&Snapshot],
        status: &ClusterStatusReport,
        decision: &StopDecision,
    ) -> Self {
        let pod = |(ordinal, reasons): (&Ordinal, &Vec<StopReason>)| {
            let pod_status = status.pods.iter().find(|pod| {
                if status.stateful_sets.is_empty() {
                    pod.ordinal == ordinal.number()
                } else {
                    pod.name == ordinal.name()
                }
            });
            CanStopPod {
                name: pod_status.map_or_else(|| ordinal.name(), |pod| pod.name.clone()),
                node: pod_status.and_then(|pod| pod.node.clone()),
                role: pod_status.and_then(|pod| pod.role),
                state: pod_status.map_or_else(|| "no pod".to_owned(), |pod| pod.state.clone()),
                answer: decision.answer_for_pod(*ordinal),
                reasons: reasons.iter().map(Into::into).collect(),
            }
        };

        Self {
            namespace: status.namespace.clone(),
            name: status.name.clone(),
            answer: decision.answer(),
            observation_times: checks.iter().map(|check| check.taken_at).collect(),
            reasons: decision.cluster_reasons.iter().map(Into::into).collect(),
            pods: decision.pod_reasons.iter().map(pod).collect(),
        }
    }
}

impl CanStopReport {
    /// Combines the answers of all clusters into one report. Set `is_forbidden` if the answer is
    /// unknown because a permission is missing; the exit code is then 8 instead of 4.
    #[must_use]
    pub fn new(
        stop_target: String,
        clusters: Vec<CanStopCluster>,
        notes: Vec<String>,
        is_forbidden: bool,
    ) -> Self {
        let answer = clusters
            .iter()
            .map(|cluster| cluster.answer)
            .max()
            .unwrap_or(CanStopAnswer::Yes);
        let exit = match answer {
            CanStopAnswer::Yes => Exit::Ok,
            CanStopAnswer::No => Exit::Refused,
            CanStopAnswer::Unknown if is_forbidden => Exit::Forbidden,
            CanStopAnswer::Unknown => Exit::Unobserved,
        };

        Self {
            stop_target,
            answer,
            exit_code: exit.code(),
            clusters,
            notes,
            exit,
        }
    }
}

const fn answer_word_and_style(answer: CanStopAnswer) -> (&'static str, TextStyle) {
    match answer {
        CanStopAnswer::Yes => ("yes", TextStyle::Good),
        CanStopAnswer::Unknown => ("unknown", TextStyle::Warning),
        CanStopAnswer::No => ("no", TextStyle::Error),
    }
}

impl CommandOutput for CanStopReport {
    const KIND: &'static str = "CanStop";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let (text, label) = answer_word_and_style(self.answer);
        let pod_count: usize = self.clusters.iter().map(|cluster| cluster.pods.len()).sum();
        let explanation = match (self.answer, pod_count) {
            (_, 0) => format!(": no MariaDB server runs on {}", self.stop_target),
            (CanStopAnswer::Yes, _) => format!(": {} can be stopped now", self.stop_target),
            (CanStopAnswer::Unknown, _) => {
                format!(": whether {} can be stopped is not known", self.stop_target)
            }
            (CanStopAnswer::No, _) => format!(": {} must not be stopped now", self.stop_target),
        };
        out.push_wrapped(vec![Span::new(label, text)], TextStyle::Plain, &explanation);

        let has_several_clusters = self.clusters.len() > 1;
        for cluster in &self.clusters {
            render_reasons(
                &cluster.reasons,
                has_several_clusters
                    .then(|| format!("{}/{}", cluster.namespace, cluster.name))
                    .as_deref(),
                out,
            );
        }

        if pod_count > 0 {
            out.end_line();
            let columns = [
                Column {
                    header: "POD",
                    drop_priority: 0,
                },
                Column {
                    header: "CLUSTER",
                    drop_priority: 2,
                },
                Column {
                    header: "ROLE",
                    drop_priority: 0,
                },
                Column {
                    header: "STATE",
                    drop_priority: 0,
                },
                Column {
                    header: "NODE",
                    drop_priority: 1,
                },
                Column {
                    header: "STOP",
                    drop_priority: 0,
                },
            ];
            out.push_table(&columns, &self.table_rows());
            if self
                .clusters
                .iter()
                .flat_map(|cluster| &cluster.pods)
                .any(|pod| !pod.reasons.is_empty())
            {
                out.end_line();
            }
        }

        for pod in self.clusters.iter().flat_map(|cluster| &cluster.pods) {
            render_reasons(&pod.reasons, Some(&pod.name), out);
        }
        for note in &self.notes {
            out.push_wrapped(
                vec![Span::new(TextStyle::Faint, "note ")],
                TextStyle::Faint,
                note,
            );
        }
    }

    /// Returns the names of the pods that can be stopped, for `-o name`. Empty unless the overall
    /// answer is yes.
    fn name_lines(&self) -> Vec<String> {
        let pods = self.clusters.iter().flat_map(|cluster| &cluster.pods);
        pods.filter(|_| self.answer == CanStopAnswer::Yes)
            .map(|pod| format!("pod/{}", pod.name))
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

impl CanStopReport {
    fn table_rows(&self) -> Vec<Vec<Span>> {
        let row = |cluster: &CanStopCluster, pod: &CanStopPod| {
            let (text, label) = answer_word_and_style(pod.answer);
            vec![
                Span::plain(&pod.name),
                Span::plain(format!("{}/{}", cluster.namespace, cluster.name)),
                Span::plain(pod.role.map_or("-", |role| role.name())),
                Span::plain(&pod.state),
                Span::plain(pod.node.as_deref().unwrap_or("-")),
                Span::new(label, text),
            ]
        };
        self.clusters
            .iter()
            .flat_map(|cluster| cluster.pods.iter().map(move |pod| row(cluster, pod)))
            .collect()
    }
}

/// Writes the reasons for or against a stop, the most severe first. If `about` is given, each is
/// prefixed with it to name what it concerns.
fn render_reasons(reasons: &[CanStopReason], about: Option<&str>, out: &mut StyledText) {
    let mut sorted: Vec<&CanStopReason> = reasons.iter().collect();
    sorted.sort_by_key(|reason| std::cmp::Reverse(reason.kind));

    for reason in sorted {
        let (mark, label) = match reason.kind {
            StopReasonSeverity::Blocker => ("against ", TextStyle::Error),
            StopReasonSeverity::MissingInformation => ("unknown ", TextStyle::Warning),
            StopReasonSeverity::Note => ("note    ", TextStyle::Faint),
        };
        let about = about.map(|about| format!("{about}: ")).unwrap_or_default();
        out.push_wrapped(
            vec![Span::new(label, mark)],
            TextStyle::Plain,
            &format!("{about}{}", reason.text),
        );
    }
}
