//! The plan and the result of `pvc prune` and `pvc expand`.

use serde::Serialize;

use crate::decide::volumes::report::{Did, Item, VolumeOutcome, VolumeReport};
use crate::failure::Exit;
use crate::model::fact::Fact;
use crate::model::names::Target;
use crate::output::Screen;
use crate::output::command_line::OwnFlags;
use crate::output::status::Unknown;
use crate::output::style::Label;
use crate::output::styled::{Span, Styled};

/// A change of volumes: its plan or its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VolumeChange {
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    /// The command: `pvc prune`, `pvc expand`.
    pub command: String,
    /// `planned`, `nothingToDo`, `done`, `declined`, `notConfirmed`, `denied`, `stopped`, `timedOut` or `failed`.
    pub outcome: String,
    pub message: String,
    /// Why it ended early, as a code that `explain` explains.
    pub code: Option<String>,
    pub volumes: Vec<ChangedVolume>,
    pub notes: Vec<String>,
    /// What to run next.
    pub next: Vec<String>,
    /// Jobs of the plugin whose deletion is not confirmed. They end at their deadline.
    pub left: Vec<String>,
    pub exit_code: u8,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
}

/// A PVC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChangedVolume {
    pub name: String,
    pub uid: String,
    /// The pod that uses it, or has used it.
    pub pod: String,
    /// `deleted`, `goes`, `kept`, `wouldDelete`, `wouldRead`, `expanded`, `pending`, `wouldExpand`, `failed` or `notReached`.
    pub result: String,
    /// For people. The text may change.
    pub because: String,
    /// What would be lost with it, in the words that `--accept-data-loss` takes.
    pub loss: Option<String>,
    /// The reclaim policy of its `PersistentVolume`: `Delete` or `Retain`.
    pub reclaim_policy: Option<String>,
    pub reclaim_policy_unknown: Option<Unknown>,
    /// With `--dry-run=server`: `accepted`, or why not. `null`: the API server was not asked.
    pub server: Option<String>,
    #[serde(skip)]
    consequence: Option<String>,
}

impl ChangedVolume {
    fn new(target: &Target, item: &Item) -> Self {
        let (reclaim_policy, reclaim_policy_unknown) = match &item.reclaim {
            Fact::Known(policy) => (Some(policy.clone()), None),
            Fact::Unknown(why) => (None, super::unknown(why)),
        };
        Self {
            name: item.name.clone(),
            uid: item.uid.clone(),
            pod: item.ordinal.pod(&target.name),
            result: result(item.did).to_owned(),
            because: item.because.clone(),
            loss: item.loss.as_ref().map(|loss| loss.0.clone()),
            reclaim_policy,
            reclaim_policy_unknown,
            server: None,
            consequence: item.consequence(),
        }
    }

    fn line(&self, out: &mut Styled) {
        let (word, label) = match self.result.as_str() {
            "deleted" | "expanded" => (self.result.as_str(), Label::Good),
            "kept" => ("kept", Label::Plain),
            "wouldDelete" => ("delete", Label::Warning),
            "wouldRead" => ("read", Label::Plain),
            "wouldExpand" => ("expand", Label::Plain),
            "pending" => ("pending", Label::Warning),
            "goes" => ("deleting", Label::Warning),
            "failed" => ("failed", Label::Error),
            _ => ("not changed", Label::Warning),
        };
        let first = vec![
            Span::plain("  "),
            Span::new(label, word),
            Span::plain(format!("  {}: ", self.name)),
        ];
        out.hanging(first, Label::Plain, &self.because);
        let indent = || vec![Span::plain("      ")];
        if let Some(consequence) = &self.consequence {
            out.hanging(indent(), Label::Faint, consequence);
        }
        if let (true, Some(loss)) = (self.consequence.is_some(), &self.loss) {
            out.hanging(
                vec![Span::new(Label::Error, "      lost: ")],
                Label::Error,
                loss,
            );
        }
        if let Some(server) = &self.server {
            out.hanging(indent(), Label::Faint, &format!("API server: {server}"));
        }
    }
}

const fn result(did: Did) -> &'static str {
    match did {
        Did::Deleted => "deleted",
        Did::Going => "goes",
        Did::Kept => "kept",
        Did::WouldDelete => "wouldDelete",
        Did::WouldRead => "wouldRead",
        Did::Expanded => "expanded",
        Did::Pending => "pending",
        Did::WouldExpand | Did::Growing => "wouldExpand",
        Did::Failed => "failed",
        Did::NotReached => "notReached",
    }
}

const fn outcome(outcome: VolumeOutcome) -> (&'static str, Exit) {
    match outcome {
        VolumeOutcome::Done => ("done", Exit::Ok),
        VolumeOutcome::NothingToDo => ("nothingToDo", Exit::Ok),
        VolumeOutcome::Planned => ("planned", Exit::Ok),
        VolumeOutcome::Denied => ("denied", Exit::Failed),
        VolumeOutcome::Declined => ("declined", Exit::Declined),
        VolumeOutcome::NoTerminal => ("notConfirmed", Exit::Refused),
        VolumeOutcome::Stopped => ("stopped", Exit::Refused),
        VolumeOutcome::TimedOut => ("timedOut", Exit::TimedOut),
        VolumeOutcome::Failed => ("failed", Exit::Failed),
    }
}

impl VolumeChange {
    #[must_use]
    pub fn new(target: &Target, command: &str, report: &VolumeReport, flags: &OwnFlags) -> Self {
        let (outcome, exit) = outcome(report.outcome);
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            command: command.to_owned(),
            outcome: outcome.to_owned(),
            message: report.message.clone(),
            code: report.rule.map(|rule| rule.code.to_owned()),
            volumes: report
                .items
                .iter()
                .map(|item| ChangedVolume::new(target, item))
                .collect(),
            notes: report.notes.clone(),
            next: report
                .next
                .iter()
                .map(|command| flags.line(command, &target.namespace))
                .collect(),
            left: report.left.clone(),
            exit_code: exit.code(),
            exit,
        }
    }

    #[must_use]
    pub fn exiting(self, exit: Exit) -> Self {
        Self {
            exit,
            exit_code: exit.code(),
            ..self
        }
    }
}

impl Screen for VolumeChange {
    const KIND: &'static str = "VolumeChange";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let told = matches!(
            self.outcome.as_str(),
            "declined" | "notConfirmed" | "nothingToDo"
        );
        if !told {
            self.volumes.iter().for_each(|volume| volume.line(out));
        }
        let label = match self.exit {
            Exit::Ok => Label::Plain,
            Exit::Declined => Label::Warning,
            _ => Label::Error,
        };
        let first = self
            .code
            .as_ref()
            .map(|code| Span::new(Label::Error, format!("{code} ")));
        out.hanging(first.into_iter().collect(), label, &self.message);
        for note in &self.notes {
            out.hanging(Vec::new(), Label::Plain, note);
        }
        for next in &self.next {
            out.plain("  → ").line(Label::Command, next.as_str());
        }
        if let Some(code) = &self.code {
            out.plain("Why: ")
                .line(Label::Command, format!("kubectl mariadb explain {code}"));
        }
        if self.outcome == "planned" {
            out.line(Label::Faint, "Nothing was changed.");
        }
        if !self.left.is_empty() {
            let text = format!(
                "not removed yet: {}; Kubernetes ends and removes them",
                self.left.join(", ")
            );
            out.hanging(vec![Span::new(Label::Warning, "! ")], Label::Plain, &text);
        }
    }

    /// PVCs that were changed, or would be.
    fn names(&self) -> Vec<String> {
        let changed = |volume: &&ChangedVolume| {
            !matches!(volume.result.as_str(), "kept" | "notReached" | "failed")
        };
        self.volumes
            .iter()
            .filter(changed)
            .map(|volume| format!("persistentvolumeclaim/{}", volume.name))
            .collect()
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}
