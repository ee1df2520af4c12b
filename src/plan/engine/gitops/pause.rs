//! What an operation pauses, and the commands for a user who has to do it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use diagnose::report::command::NextCommand;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::GITOPS;
use model::fact::Why;
use model::kubernetes::gitops::definition::{GitOpsDefinition, PAUSE_FIELD_MANAGER};
use model::kubernetes::gitops::record::{GitOpsRecord, Pause};
use model::kubernetes::gitops::{GitOpsKind, GitOpsOwner};

use crate::engine::decision::StepId;

/// More objects than this are counted by kind.
const MAX_NAMED_OBJECTS: usize = 12;

/// What happens around the steps of an operation.
#[derive(Clone, Debug, Default)]
pub struct PausePlan {
    /// The record once the operation has begun.
    pub record: GitOpsRecord,
    /// The objects that are not paused for this cluster yet, parents first.
    pub pending: Vec<PendingPause>,
    pub notes: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct PendingPause {
    pub pause: Pause,
    /// `None` if it cannot be read.
    pub definition: Option<GitOpsDefinition>,
    pub obstacle: Option<PauseObstacle>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PauseObstacle {
    NotInThisCluster,
    Denied(Why),
}

impl PausePlan {
    #[must_use]
    pub fn first_steps(&self) -> Vec<(StepId, String)> {
        let step = |pending: &PendingPause| {
            let owner = &pending.pause.owner;
            let description = match &pending.pause.application {
                Some(application) => {
                    format!("make {owner} leave the pause of {} alone", application.name)
                }
                None if self.record.is_direct(owner) => format!("pause {owner}"),
                None => format!("pause {owner}, which would end the next pause"),
            };
            (StepId::PauseGitOps(owner.to_string()), description)
        };
        self.pending.iter().map(step).collect()
    }

    #[must_use]
    pub fn last_step(&self) -> Option<(StepId, String)> {
        let description = format!(
            "resume {}, unless a sync would undo the result",
            paused_names(&self.record)
        );
        (!self.record.pauses.is_empty()).then_some((StepId::ResumeGitOps, description))
    }

    /// Its notes, and all that the pause affects.
    #[must_use]
    pub fn all_notes(&self) -> Vec<String> {
        let paused = self
            .pending
            .iter()
            .filter(|it| it.pause.application.is_none());
        let reach = paused.filter_map(|it| it.definition.as_ref()).map(|it| {
            format!(
                "While it is paused, {} deploys no commit for {}.",
                it.owner,
                describe_inventory(it)
            )
        });
        reach.chain(self.notes.iter().cloned()).collect()
    }

    /// The refusal if this program cannot make every pause.
    #[must_use]
    pub fn refusal(&self, command_line: &str) -> Option<Refusal> {
        let obstacles: Vec<String> = self
            .pending
            .iter()
            .flat_map(PendingPause::describe_obstacle)
            .collect();
        obstacles.first()?;

        let field = self.record.fields.first()?;
        let summary = format!(
            "{} would revert the change of {}, and has to be paused by hand",
            field.owner, field.object
        );
        Some(
            Refusal::new(&GITOPS, summary)
                .with_evidence(obstacles)
                .with_commands(self.pending.iter().flat_map(|it| it.commands().0).collect())
                .suggest_plugin_command(&format!("{command_line} --gitops-paused")),
        )
    }

    #[must_use]
    pub fn lacks_permission(&self) -> bool {
        self.pending
            .iter()
            .any(|it| matches!(it.obstacle, Some(PauseObstacle::Denied(Why::Forbidden(_)))))
    }

    /// The commands that undo those of [`Self::refusal`].
    #[must_use]
    pub fn resume_commands(&self) -> Vec<NextCommand> {
        self.pending
            .iter()
            .rev()
            .map(|it| it.commands().1)
            .collect()
    }

    /// Makes no further pause, and warns of the owners that may sync. It still joins the pause of
    /// another cluster, which would otherwise end too early.
    pub fn leave_to_user(&mut self, stored: &GitOpsRecord) {
        let mark_of = |it: &PendingPause| it.definition.as_ref()?.mark();
        let (joined, left): (Vec<_>, Vec<_>) = self
            .pending
            .drain(..)
            .partition(|it| it.obstacle.is_none() && mark_of(it).is_some());
        self.record.pauses.retain(|pause| {
            stored.pauses.contains(pause) || left.iter().all(|it| it.pause != *pause)
        });
        self.pending = joined;

        for pending in left
            .iter()
            .filter(|it| it.definition.is_some() && it.pause.application.is_none())
        {
            let owner = &pending.pause.owner;
            self.notes.push(match mark_of(pending) {
                Some(mark) => format!(
                    "{owner} is paused only as long as {} requires it.",
                    Vec::from_iter(mark.clusters).join(" or ")
                ),
                None => format!("{owner} is not paused, and may revert these steps."),
            });
        }
    }
}

#[must_use]
pub fn paused_names(record: &GitOpsRecord) -> String {
    record.paused_owners().join(" and ")
}

fn describe_inventory(definition: &GitOpsDefinition) -> String {
    let inventory = definition.inventory();
    let mut names_by_kind: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (kind, name) in &inventory {
        names_by_kind.entry(kind).or_default().push(name);
    }
    let groups = names_by_kind.iter().map(|(kind, names)| {
        let runs_pods = [
            "Application",
            "ApplicationSet",
            "Kustomization",
            "HelmRelease",
            "Deployment",
            "StatefulSet",
            "MariaDB",
        ]
        .contains(kind);
        if inventory.len() <= MAX_NAMED_OBJECTS || (runs_pods && names.len() <= MAX_NAMED_OBJECTS) {
            format!("{kind} {}", names.join(", "))
        } else {
            format!("{} × {kind}", names.len())
        }
    });
    if inventory.is_empty() {
        "any of its objects".to_owned()
    } else {
        groups.collect::<Vec<_>>().join("; ")
    }
}

impl PendingPause {
    fn describe_obstacle(&self) -> Vec<String> {
        let owner = &self.pause.owner;
        let cause = self.obstacle.as_ref().map(|obstacle| match obstacle {
            PauseObstacle::Denied(why) => format!("{owner}: {why}; ask a user who may"),
            PauseObstacle::NotInThisCluster => format!("{owner}: not in this cluster; replace GITOPS_CONTEXT by the context of its cluster, or run only the last command if it was deleted"),
        });
        let parents = self.definition.is_none().then(|| if owner.kind.is_flux() {
            "its parent: unknown; pause that first if the repository sets `suspend: false`"
        } else {
            "its parent: unknown; an ApplicationSet or another Application would end the pause, so pause that first"
        });
        cause
            .into_iter()
            .chain(parents.map(str::to_owned))
            .collect()
    }

    /// The commands that pause the owner, and the one that resumes it.
    fn commands(&self) -> (Vec<NextCommand>, NextCommand) {
        let owner = &self.pause.owner;
        let is_elsewhere = self.obstacle == Some(PauseObstacle::NotInThisCluster);
        let words = |verb: &str, rest: &[&str]| -> Vec<String> {
            let object = [
                verb,
                owner.kind.argument(),
                &owner.name,
                "-n",
                owner.namespace_or_usual(),
            ];
            let context = is_elsewhere.then_some("--context=GITOPS_CONTEXT");
            object
                .into_iter()
                .chain(context)
                .chain(rest.iter().copied())
                .map(str::to_owned)
                .collect()
        };
        let manager = format!("--field-manager={PAUSE_FIELD_MANAGER}");
        let patch = |flag: &str, value: &str| {
            NextCommand::Kubectl(words("patch", &[&manager, "--type=merge", flag, value]))
        };
        let set = |value: &Value| patch("-p", &owner.kind.switch_patch(value).to_string());

        match &self.definition {
            Some(definition) => (
                vec![set(&definition.paused_switch(&self.pause))],
                set(&definition.unpaused_switch()),
            ),
            None if owner.kind.is_flux() => (vec![set(&json!(true))], set(&Value::Null)),
            None if owner.kind == GitOpsKind::ApplicationSet => {
                let edit = NextCommand::Kubectl(words("edit", &[]));
                (vec![edit.clone()], edit)
            }
            None => {
                let file = format!("{}-sync-policy.yaml", owner.name);
                let format = r#"jsonpath=spec:{"\n"}  syncPolicy: {.spec.syncPolicy}"#;
                let resume = patch("--patch-file", &file);
                (
                    vec![
                        NextCommand::KubectlToFile {
                            args: words("get", &["-o", format]),
                            file,
                        },
                        set(&Value::Null),
                    ],
                    resume,
                )
            }
        }
    }
}

#[must_use]
pub fn inactive_owner_note(owner: &GitOpsOwner) -> String {
    format!("{owner} does not sync by itself now. Do not sync or resume it during this operation.")
}
