//! An operation that is given up: what it has changed, and the commands that finish the work by hand.

use std::collections::BTreeSet;

use serde_json::json;

use crate::decide::finding::NextCommand;
use crate::decide::helper::{StateChange, TrialResult};
use crate::model::fact::Fact;
use crate::model::galera::Groups;
use crate::model::grastate::Grastate;
use crate::model::kubernetes::{Container, ContainerState, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::topology::Topology;

use super::action::{Action, Range};
use super::bootstrap::bootstrap_name;
use super::bootstrapping::{beside, others};
use super::goal::Goal;
use super::init_containers::requires_template_change;
use super::journal::{Journal, Operation};
use super::manager;
use super::rebuild::replica::{Renewed, is_held};
use super::task::Task;

/// The state of the cluster, and how to finish by hand.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ByHand {
    /// What has changed, and every pod.
    pub state: Vec<String>,
    /// In this order.
    pub commands: Vec<NextCommand>,
}

/// `journal`: `None` if it cannot be read; then the state before is unknown.
#[must_use]
pub fn by_hand(seen: &Snapshot, journal: Option<&Journal>) -> ByHand {
    let operation = journal.and_then(|journal| journal.current.as_ref());
    let mut state: Vec<String> =
        operation.map_or_else(|| now(seen), |operation| changed(seen, operation));
    state.extend(
        seen.members
            .iter()
            .map(|(ordinal, member)| pod(seen, *ordinal, member)),
    );
    // That of a restore names the commands that this one replaces.
    let is_other = |operation: &&Operation| !matches!(operation.task, Task::Restoring(_));
    state.extend(
        operation
            .filter(is_other)
            .and_then(|operation| operation.left_closed(seen)),
    );
    let mut guide = Guide {
        seen,
        commands: Vec::new(),
    };
    let stopped = journal.is_some_and(|journal| journal.valid_stop().is_some());
    match operation.map(|operation| (&operation.task, operation.memo.range.replicas.to_string())) {
        Some((Task::Replacing(replacing), members)) if replacing.is_incomplete() => {
            guide.plugin(&[
                "restore",
                &seen.target.name,
                "--method",
                "physical",
                "--from",
                &replacing.point.place,
                "--replicas",
                &members,
            ]);
        }
        _ => guide.range(operation, stopped),
    }
    if let Some(operation) = operation {
        guide.rest(operation);
    }
    guide.plugin(&["status", &seen.target.name]);
    ByHand {
        state,
        commands: guide.commands,
    }
}

fn now(seen: &Snapshot) -> Vec<String> {
    let set = &seen.objects.stateful_set;
    vec![format!(
        "replicas {}, ordinals.start {}, whenScaled {}",
        set.replicas,
        set.start,
        when_scaled(set.deletes_claims_when_scaled)
    )]
}

const fn when_scaled(deletes: bool) -> &'static str {
    if deletes { "Delete" } else { "Retain" }
}

/// Each field that the operation may have changed, with the value before.
fn changed(seen: &Snapshot, operation: &Operation) -> Vec<String> {
    let (set, before) = (&seen.objects.stateful_set, operation.memo.range);
    let field = |name: &str, now: String, before: String| {
        if now == before {
            format!("{name}: {now}, as before")
        } else {
            format!("{name}: {now}; before: {before}")
        }
    };
    let mut lines = vec![
        field(
            "replicas",
            set.replicas.to_string(),
            before.replicas.to_string(),
        ),
        field(
            "ordinals.start",
            set.start.to_string(),
            before.start.to_string(),
        ),
        field(
            "whenScaled",
            when_scaled(set.deletes_claims_when_scaled).to_owned(),
            when_scaled(operation.memo.deleted_claims).to_owned(),
        ),
    ];
    if let Some((from, to)) = operation.begun.iter().find_map(|step| step.act.rollout()) {
        let partition = super::action::Rollout::of(seen)
            .map_or_else(|| "none".to_owned(), |now| now.partition.to_string());
        lines.push(field("image", set.layout.image.clone(), from.image.clone()));
        lines.push(field("partition", partition, from.partition.to_string()));
        lines.push(format!("image that was to be rolled out: {}", to.image));
    }
    if let Task::Restoring(restoring) = &operation.task
        && restoring.is_incomplete()
    {
        lines.push(format!(
            "databases {}: may be incomplete; before: as in {}",
            restoring.names(),
            restoring.save_to
        ));
    }
    if let Task::Staging(restore) = &operation.task {
        lines.extend(restore.leftovers());
    }
    if let Task::Replacing(replacing) = &operation.task {
        let partial =
            "data directories: may be partly replaced, so that no server must start on them";
        lines.extend(
            replacing
                .is_incomplete()
                .then(|| partial.to_owned())
                .into_iter()
                .chain(operation.task.remarks(seen)),
        );
    }
    let text = |state: &Option<Grastate>| {
        state.as_ref().map_or_else(
            || "none".to_owned(),
            |state| {
                let seqno = state
                    .seqno
                    .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
                format!(
                    "{}:{seqno}, safe_to_bootstrap {}",
                    state.uuid,
                    u8::from(state.safe_to_bootstrap == Some(true))
                )
            },
        )
    };
    lines.extend(operation.begun.iter().filter(|step| !step.back).filter_map(|step| match &step.act {
        Action::Write { ordinal, change: StateChange { before, after }, .. } => {
            Some(format!("grastate.dat of {}: written as {}; before: {}", seen.pod_name(*ordinal), text(after), text(before)))
        }
        Action::Place { ordinal, .. } if matches!(&operation.task, Task::Renewed(renewed) if !renewed.placed) => Some(format!(
            "data of {}: being replaced by a copy; no server can start on it until it is rebuilt",
            seen.pod_name(*ordinal)
        )),
        Action::Reset { ordinal, .. } => {
            Some(format!("data of {}: marked as not to be trusted, so that its next start takes an SST", seen.pod_name(*ordinal)))
        }
        _ => None,
    }));
    lines
}

fn pod(seen: &Snapshot, ordinal: Ordinal, member: &Member) -> String {
    let Some(pod) = &member.pod else {
        return format!("{}: no pod", seen.pod_name(ordinal));
    };
    let container = pod
        .containers
        .iter()
        .find(|container| container.name == seen.objects.stateful_set.layout.container);
    let runs = match container.map(|container| &container.state) {
        Some(ContainerState::Running { .. }) => "running".to_owned(),
        Some(ContainerState::Terminated(end)) => format!("ended with exit code {}", end.exit_code),
        Some(ContainerState::Waiting { reason, .. }) => reason.clone(),
        Some(ContainerState::Unreported) | None => pod.phase.clone(),
    };
    let init = pod.blocking_init_container(&seen.objects.stateful_set.layout.container);
    let runs = init.map_or(runs, Container::describe_as_init);
    let galera = match &member.server {
        Fact::Known(server) => server
            .galera
            .as_ref()
            .map(|galera| format!(", {}", galera.status.state_comment)),
        Fact::Unknown(_) => None,
    };
    format!("{}: {runs}{}", pod.name, galera.unwrap_or_default())
}

struct Guide<'a> {
    seen: &'a Snapshot,
    commands: Vec<NextCommand>,
}

impl Guide<'_> {
    fn plugin(&mut self, words: &[&str]) {
        self.commands.push(NextCommand::Plugin(
            words.iter().map(|word| (*word).to_owned()).collect(),
        ));
    }

    fn kubectl(&mut self, words: &[&str]) {
        self.commands.push(NextCommand::Kubectl(
            words.iter().map(|word| (*word).to_owned()).collect(),
        ));
    }

    fn patch(&mut self, spec: &serde_json::Value) {
        let spec = json!({"spec": spec}).to_string();
        self.kubectl(&[
            "patch",
            "statefulset",
            &self.seen.target.name,
            "--type=merge",
            "-p",
            &spec,
        ]);
    }

    fn set_range(&mut self, to: Range) {
        let ordinals = if to.start == 0 {
            json!(null)
        } else {
            json!({"start": to.start})
        };
        self.patch(&json!({"replicas": to.replicas, "ordinals": ordinals}));
    }

    /// From the members that run to all of them.
    fn range(&mut self, operation: Option<&Operation>, stopped: bool) {
        let (seen, set) = (self.seen, &self.seen.objects.stateful_set);
        let (name, mut now) = (seen.target.name.as_str(), Range::of(set));
        let before =
            operation.map_or_else(|| known_range(set, seen), |operation| operation.memo.range);
        let is_galera = match Topology::of(seen) {
            Topology::Galera => true,
            Topology::Unknown { .. } => operation.is_none_or(|operation| match &operation.task {
                Task::Replacing(replacing) => replacing.is_galera(),
                _ => operation.goal.is_of_galera(),
            }),
            _ => false,
        };
        let has_primary = Groups::of(seen).primaries().next().is_some();
        let bootstrap_node = operation.and_then(|operation| operation.memo.bootstrap_node);
        if let Some((operation, bootstrap_node)) = operation.zip(bootstrap_node)
            && let Some(pod) = seen
                .members
                .get(&bootstrap_node.ordinal)
                .and_then(|member| member.pod.as_ref())
            && pod.name == bootstrap_name(name, bootstrap_node.ordinal)
        {
            let whole = beside(
                &operation.memo,
                bootstrap_node,
                others(&operation.memo, bootstrap_node),
            );
            if has_primary {
                // The others must have the data before the bootstrap pod is deleted.
                if now != whole {
                    self.set_range(whole);
                }
                self.plugin(&["wait", name, "--for=synced"]);
            }
            self.kubectl(&["delete", "pod", &pod.name]);
        }
        // Such a start program waits until all members run, and then bootstraps one of them by itself.
        if !has_primary
            && operation.is_some_and(|operation| {
                matches!(operation.memo.trial, Some(TrialResult::Unclear(_)))
            })
        {
            return self.set_range(before);
        }
        if is_galera && !has_primary {
            if operation.is_some_and(|operation| requires_template_change(seen, &operation.memo)) {
                self.kubectl(&["edit", "statefulset", name]);
            }
            if now.replicas == 0 && now.start != before.start {
                now.start = before.start;
                self.set_range(now);
            }
            let members = before.replicas.to_string();
            let is_operated = manager::bootstraps(seen);
            return match now.replicas {
                0 if stopped => self.plugin(&["start", name]),
                0 if !is_operated => {
                    self.plugin(&["galera", "recover", name, "--replicas", &members]);
                }
                _ => {
                    if now != before && !is_operated {
                        self.set_range(before);
                    }
                    self.plugin(&["galera", "recover", name]);
                }
            };
        }
        if now != before && !operation.is_some_and(|operation| operation.goal == Goal::Scale) {
            self.set_range(before);
        }
    }

    /// Everything else that is not as before.
    fn rest(&mut self, operation: &Operation) {
        let (seen, set) = (self.seen, &self.seen.objects.stateful_set);
        let name = seen.target.name.as_str();
        if let Some(primary_move) = operation.task.primary_move()
            && operation.left_closed(seen).is_some()
        {
            let open = if primary_move.promoting {
                primary_move.to
            } else {
                primary_move.from
            };
            self.plugin(&[
                "sql",
                name,
                "--on",
                &seen.pod_name(open),
                "--write",
                "-e",
                "SET GLOBAL read_only=OFF",
            ]);
        }
        if let Some((_, to)) = operation.begun.iter().find_map(|step| step.act.rollout()) {
            self.plugin(&["upgrade", name, "--image", &to.image]);
        }
        match &operation.task {
            Task::Rebuild(rebuild) => self.plugin(&["rebuild", &seen.pod_name(rebuild.ordinal)]),
            Task::Renewed(renewed) => self.renewed(renewed, operation),
            Task::Restoring(restoring) => {
                for ordinal in restoring.closed(seen) {
                    self.plugin(&[
                        "sql",
                        name,
                        "--on",
                        &seen.pod_name(ordinal),
                        "--write",
                        "-e",
                        "SET GLOBAL read_only=OFF",
                    ]);
                }
                if restoring
                    .saved
                    .as_ref()
                    .is_some_and(|saved| saved.dump.is_some())
                {
                    self.plugin(&["restore", name, "--from", &restoring.save_to]);
                }
            }
            Task::Staging(restore) => {
                let query = format!("SHOW DATABASES LIKE '{}%'", restore.job.scope.control);
                self.plugin(&["sql", name, "-e", &query]);
            }
            Task::Scale(scale) => {
                self.plugin(&["scale", name, "--replicas", &scale.replicas.to_string()]);
            }
            _ => {}
        }
        if operation.memo.deleted_claims && !set.deletes_claims_when_scaled {
            self.patch(&json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}));
        }
        if operation
            .memo
            .steering
            .as_ref()
            .is_some_and(|before| !before.suspended)
            && manager::settings(seen).is_some_and(|now| now.suspended)
        {
            self.plugin(&["unsuspend", name]);
        }
    }
}

impl Guide<'_> {
    /// The server must not start on data that is being replaced. Otherwise its pod must not stay held, because then it would never start.
    fn renewed(&mut self, renewed: &Renewed, operation: &Operation) {
        let pod = self.seen.pod_name(renewed.ordinal);
        let replaces = !renewed.lost.is_empty()
            || operation
                .begun
                .iter()
                .any(|step| matches!(step.act, Action::Place { .. }));
        if is_held(self.seen, renewed.ordinal) && (renewed.placed || !replaces) {
            self.kubectl(&[
                "patch",
                "pod",
                &pod,
                "--type=merge",
                "-p",
                r#"{"metadata":{"finalizers":null}}"#,
            ]);
        }
        if !renewed.placed {
            self.plugin(&["rebuild", &pod]);
        }
    }
}

/// As many members as run, or have volumes.
fn known_range(set: &StatefulSet, seen: &Snapshot) -> Range {
    let claims = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter_map(|claim| set.ordinal_of_claim(&claim.name));
    let ordinals: BTreeSet<Ordinal> = claims.chain(set.wanted()).collect();
    let start = ordinals
        .first()
        .map_or(set.start, |first| first.0.min(set.start));
    Range {
        start,
        replicas: ordinals
            .last()
            .map_or(set.replicas, |last| last.0 + 1 - start),
    }
}
