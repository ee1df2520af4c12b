//! The data that is deleted together with a pod (safety B2, B3, B11). Steps and advice are both
//! judged by this.

use serde_json::json;

use super::series::withdraw_series_changes;
use model::cluster::folders::{ServerFolder, StorageMedium};
use model::cluster::member_lookup::member_pod;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::kubernetes::ProbeHandler;
use model::kubernetes::UpdateStrategy;
use model::kubernetes::{Claim, WorkloadKind};
use model::names::Ordinal;
use model::passwords::probe_test::only_reads;
use model::volumes::quantity::Quantity;

use crate::evidence::exit::{ServerAvailability, server_availability};
use crate::manager::has_operator;
use crate::report::advice::{ManualChange, SpecChange};
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::refusal::Refusal;
use crate::report::rules::operations as rules;
use crate::report::rules::volumes::NOT_MOVABLE;

#[must_use]
pub fn ephemeral_data_refusal(snapshot: &Snapshot, member: Ordinal) -> Option<Refusal> {
    let folder = snapshot.folder_lost_with_pod(member)?;
    let (name, pod, path) = (
        member.workload_name(),
        snapshot.pod_name(member),
        &folder.path,
    );
    let summary = format!(
        "the {} of {name} is deleted together with its pod",
        folder.contents
    );
    let refusal = Refusal::new(&rules::NO_CLAIM, summary)
        .with_evidence([format!("{path} in {pod} is on: {}", folder.medium)]);

    if let Some(command) = rescuing_move(snapshot) {
        return Some(refusal.with_command(command));
    }
    let commands = commands_to_save_files(snapshot, member, &folder);
    let advice = if commands.is_empty() {
        format!(
            "to keep the data: stop the clients, make a backup, mount a PVC at {path}, and restore the backup"
        )
    } else {
        format!(
            "to keep the data: stop the clients, and save and test the files as below; only then mount a PVC at {path}, and run `kubectl mariadb restore {name} --from {pod}.tar`"
        )
    };
    Some(refusal.with_evidence([advice]).with_commands(commands))
}

/// The commands that save the data of a server which allows no backup: it lets no one in, or is down.
pub(crate) fn commands_to_save_files(
    snapshot: &Snapshot,
    member: Ordinal,
    folder: &ServerFolder,
) -> Vec<NextCommand> {
    let archive = &format!("{}.tar", snapshot.pod_name(member));
    let (pod, layout) = (snapshot.pod_name(member), snapshot.layout_of(member));
    let mut commands = Vec::new();
    let in_container = (layout.server_container.as_str(), folder.path.as_str());
    // A container that keeps restarting would end the copy.
    let has_restarted = folder.medium != StorageMedium::ContainerLayer
        && member_pod(snapshot, member)
            .and_then(|it| snapshot.server_container_in(it))
            .is_some_and(|it| it.restart_count > 0);
    let (container, path) = match (server_availability(snapshot, member), &folder.medium) {
        (ServerAvailability::Unknown(why), _) if why.is_wrong_password() => in_container,
        (ServerAvailability::NotAcceptingSql | ServerAvailability::Hung, _) if !has_restarted => {
            in_container
        }
        // Only a further container of the same pod reaches the volume. Adding one restarts nothing.
        (
            ServerAvailability::Down
            | ServerAvailability::NotAcceptingSql
            | ServerAvailability::Hung,
            StorageMedium::EphemeralVolume(volume),
        ) => {
            let mount = json!({"name": volume, "mountPath": "/rescue"});
            let container = json!({"name": "rescue", "image": layout.image, "command": ["sleep", "infinity"], "volumeMounts": [mount]});
            let patch = json!({"spec": {"ephemeralContainers": [container]}}).to_string();
            commands.push(NextCommand::Kubectl(
                [
                    "patch",
                    "pod",
                    &pod,
                    "--subresource=ephemeralcontainers",
                    "-p",
                    &patch,
                ]
                .map(str::to_owned)
                .into(),
            ));
            commands.push(NextCommand::kubectl(&format!(r#"wait pod/{pod} --for=jsonpath={{.status.ephemeralContainerStatuses[?(@.name=="rescue")].state.running}}"#)));
            ("rescue", "/rescue")
        }
        _ => return commands,
    };
    commands.push(NextCommand::kubectl_to_file(
        &format!("exec {pod} -c {container} -- tar -c -f - -C {path} ."),
        archive,
    ));
    commands.push(Verb::VerifyBackup.command(&format!(
        "{archive} --level start --like {}",
        member.workload_name()
    )));
    commands
}

/// The PVCs of `members` that Kubernetes deletes as soon as their pod is gone.
///
/// # Errors
/// The PVCs are not known.
pub fn doomed_claims<'a>(
    snapshot: &'a Snapshot,
    members: &[Ordinal],
) -> Result<Vec<&'a Claim>, Why> {
    if members.is_empty() {
        return Ok(Vec::new());
    }
    let is_of = |claim: &Claim, member: Ordinal| {
        let set = snapshot.workload_of(member);
        let mut shared = set.pod_layout.shared_pvcs_by_volume.values();
        shared.any(|name| *name == claim.name) || set.ordinal_with_data_in(claim) == Some(member)
    };
    let claims = snapshot.objects.claims.required()?.iter();
    Ok(claims
        .filter(|claim| claim.deletion_timestamp.is_some() || claim.owner_pod.is_some())
        .filter(|claim| members.iter().any(|it| is_of(claim, *it)))
        .collect())
}

/// What happens to the data of a PVC that is being deleted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeFate {
    MayBeDeleted,
    /// The volume stays, but the next pod gets an empty one.
    Retained,
    /// The volume stays, and the next PVC of the same name gets it.
    Reserved,
}

impl VolumeFate {
    #[must_use]
    pub fn of(snapshot: &Snapshot, claim: &Claim) -> Self {
        let retained = &snapshot.storage.retained_volumes;
        match claim.volume_name.as_ref().and_then(|it| retained.get(it)) {
            None => Self::MayBeDeleted,
            Some(Some(name)) if *name == claim.name => Self::Reserved,
            Some(_) => Self::Retained,
        }
    }

    #[must_use]
    pub const fn describe(self) -> &'static str {
        match self {
            Self::MayBeDeleted => "its data is deleted when the pod stops",
            Self::Retained => "its volume is retained, but the next pod does not get it",
            Self::Reserved => "its volume is kept for a new PVC, which requires a new pod",
        }
    }
}

/// Whether a StatefulSet would create a PVC of this name that the volume can serve. A larger one would
/// get a new, empty volume.
fn is_from_claim_template(snapshot: &Snapshot, claim: &Claim) -> bool {
    let capacity = claim
        .capacity
        .as_ref()
        .and_then(|it| it.parse::<Quantity>().ok());
    snapshot.workloads().any(|set| {
        set.ordinal_of_claim(&claim.name).is_some_and(|member| {
            let template = claim.name.strip_suffix(&format!("-{}", member.name()));
            let wanted = template.and_then(|it| set.claim_template_sizes.get(it));
            wanted.map(|it| it.bytes) <= capacity.as_ref().map(|it| it.bytes)
        })
    })
}

/// Whether the next pod gets the data, although this PVC is deleted.
#[must_use]
pub fn returns_with_next_pod(snapshot: &Snapshot, claim: &Claim) -> bool {
    VolumeFate::of(snapshot, claim) == VolumeFate::Reserved
        && is_from_claim_template(snapshot, claim)
}

#[must_use]
pub fn doomed_claims_refusal(snapshot: &Snapshot, claims: &[&Claim]) -> Option<Refusal> {
    let fate = claims.iter().map(|it| VolumeFate::of(snapshot, it)).min()?;
    let names = Vec::from_iter(claims.iter().map(|it| it.name.as_str())).join(", ");
    let summary = format!("Kubernetes deletes the PVC {names}: {}", fate.describe());
    let evidence = claims.iter().map(|claim| match &claim.owner_pod {
        Some(pod) => format!("metadata.ownerReferences of PVC {}: Pod {pod}", claim.name),
        None => format!("metadata.deletionTimestamp of PVC {}: set", claim.name),
    });
    Some(
        Refusal::new(&rules::CLAIM_BEING_DELETED, summary)
            .with_evidence(evidence)
            .with_commands(commands_to_keep_volumes(snapshot, claims))
            .suggest(Verb::Status, &snapshot.target.name),
    )
}

/// The command that saves a PVC from its owner's deletion, or else its volume.
#[must_use]
pub(crate) fn retain_data_command(snapshot: &Snapshot, claim: &Claim) -> Option<NextCommand> {
    let command = if claim.deletion_timestamp.is_none() {
        let patch = json!({"metadata": {"ownerReferences": null}});
        NextCommand::kubectl(&format!("patch pvc {} --type=merge -p {patch}", claim.name))
    } else {
        retain_volume_command(claim.volume_name.as_ref()?)
    };
    (VolumeFate::of(snapshot, claim) == VolumeFate::MayBeDeleted).then_some(command)
}

#[must_use]
pub(crate) fn retain_volume_command(volume: &str) -> NextCommand {
    let patch = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    NextCommand::kubectl(&format!("patch pv {volume} -p {patch}"))
}

/// The commands after which each volume is [`VolumeFate::Reserved`], or its PVC stays.
#[must_use]
pub fn commands_to_keep_volumes(snapshot: &Snapshot, claims: &[&Claim]) -> Vec<NextCommand> {
    let reserve = |claim: &&Claim| {
        let volume = claim.deletion_timestamp.and(claim.volume_name.as_ref())?;
        (VolumeFate::of(snapshot, claim) != VolumeFate::Reserved)
            .then(|| reserve_volume_command(volume))
    };
    let retaining = claims
        .iter()
        .filter_map(|it| retain_data_command(snapshot, it));
    retaining.chain(claims.iter().filter_map(reserve)).collect()
}

/// A reference without a uid matches any PVC of that name.
#[must_use]
pub(crate) fn reserve_volume_command(volume: &str) -> NextCommand {
    let patch = json!({"spec": {"claimRef": {"uid": null}}});
    NextCommand::kubectl(&format!("patch pv {volume} -p {patch}"))
}

/// The commands that give a member new PVCs on its reserved volumes.
#[must_use]
pub(crate) fn commands_to_renew_claims(
    snapshot: &Snapshot,
    member: Ordinal,
    claims: &[&Claim],
) -> Vec<NextCommand> {
    let (set, pod) = (snapshot.workload_of(member), snapshot.pod_name(member));
    let is_held =
        member_pod(snapshot, member).is_some_and(|it| it.has_replacement_blocking_finalizer);
    let release = is_held.then(|| NextCommand::Change(ManualChange::ReleasePod(pod.clone())));
    let handmade = Vec::from_iter(
        claims
            .iter()
            .filter(|it| !is_from_claim_template(snapshot, it)),
    );
    if handmade.is_empty() {
        let restart = || Verb::Restart.command(&format!("{} --pod {pod}", set.name));
        return vec![release.unwrap_or_else(restart)];
    }
    if set.kind == WorkloadKind::Pod || set.replicas > 1 {
        return vec![Verb::CreateBackup.command(&set.name)];
    }

    let unbound = json!({"metadata": {"annotations": {"pv.kubernetes.io/bind-completed": null}}});
    let (mut saving, mut creating) = (Vec::new(), Vec::new());
    for Claim { name, .. } in handmade {
        let file = format!("pvc-{name}-renewed.yaml");
        let copy = format!("patch pvc {name} --dry-run=client -o yaml -p {unbound}");
        saving.push(NextCommand::kubectl_to_file(&copy, &file));
        creating.push(NextCommand::kubectl(&format!(
            "wait --for=delete pvc/{name} --timeout=1h"
        )));
        creating.push(NextCommand::kubectl(&format!("create -f {file}")));
    }
    let scale = |replicas| vec![SpecChange::Scale(replicas).of(set.reference())];
    let wait = vec![Verb::Wait.command(&format!("{} --for healthy", set.name))];
    [
        saving,
        scale(0),
        Vec::from_iter(release),
        creating,
        scale(1),
        wait,
    ]
    .concat()
}

/// The refusal to delete this member's pod, if its data is known to go with it.
#[must_use]
pub fn loss_with_pod(snapshot: &Snapshot, member: Ordinal) -> Option<Refusal> {
    ephemeral_data_refusal(snapshot, member).or_else(|| {
        let mut claims = doomed_claims(snapshot, &[member]).ok()?;
        claims.retain(|it| {
            VolumeFate::of(snapshot, it) != VolumeFate::Reserved && !snapshot.is_node_down(it)
        });
        doomed_claims_refusal(snapshot, &claims)
    })
}

impl NextCommand {
    /// The data that this command would delete. Our own commands pass the guards when they run.
    #[must_use]
    pub fn data_loss(&self, snapshot: &Snapshot) -> Option<Refusal> {
        let Self::Change(change) = self else {
            return None;
        };
        // A server that is down and has no volume has nothing that a backup could save.
        let members = snapshot.members.keys().copied().filter(|it| {
            server_availability(snapshot, *it) != ServerAvailability::Down
                || snapshot.folder_lost_with_pod(*it).is_none()
        });
        members
            .filter(|it| change.ends_pod(snapshot, *it))
            .find_map(|it| loss_with_pod(snapshot, it))
    }
}

impl Refusal {
    /// Withdraws the advice if following it would delete data, or change its series.
    #[must_use]
    pub fn with_safe_advice(mut self, snapshot: &Snapshot) -> Self {
        if let Some(loss) = withdraw_harmful_commands(snapshot, &mut self.suggested_commands) {
            self.summary = format!(
                "{}; but first save the data: {}",
                self.summary, loss.summary
            );
            self.evidence.splice(0..0, loss.evidence);
        }
        withdraw_series_changes(snapshot, &mut self.suggested_commands);
        let files = unsaved_files(snapshot, &self.suggested_commands);
        self.evidence
            .splice(0..0, files.map(|it| format!("{LOST_BY_CURE}: {it}")));
        self
    }
}

impl Finding {
    /// Withdraws the advice if following it would delete data, or change its series.
    #[must_use]
    pub fn with_safe_advice(mut self, snapshot: &Snapshot) -> Self {
        withdraw_series_changes(snapshot, &mut self.next_commands);
        match withdraw_harmful_commands(snapshot, &mut self.next_commands) {
            Some(loss) => self.with_evidence(
                "the cure needs a new pod, so first save the data",
                loss.summary,
            ),
            None => match unsaved_files(snapshot, &self.next_commands) {
                Some(files) => self.with_evidence(LOST_BY_CURE, files),
                None => self,
            },
        }
    }
}

const LOST_BY_CURE: &str = "a new pod starts EMPTY; the cure deletes";

/// The files that `commands` delete, of a server that is down and so allows no backup.
fn unsaved_files(snapshot: &Snapshot, commands: &[NextCommand]) -> Option<String> {
    snapshot.members.keys().find_map(|&member| {
        let (folder, pod) = (
            snapshot.folder_lost_with_pod(member)?,
            member_pod(snapshot, member)?,
        );
        let ends_pod = |command: &NextCommand| match command {
            NextCommand::Change(change) => change.ends_pod(snapshot, member),
            _ => false,
        };
        let is_down = server_availability(snapshot, member) == ServerAvailability::Down;
        (is_down && commands.iter().any(ends_pod))
            .then(|| format!("{} in {}", folder.path, pod.name))
    })
}

/// Replaces the first command that would delete data, and those after it, by the ones that save the
/// data. A command that follows a backup is meant to give up the pod.
fn withdraw_harmful_commands(
    snapshot: &Snapshot,
    commands: &mut Vec<NextCommand>,
) -> Option<Refusal> {
    let before_backup = commands
        .iter()
        .take_while(|it| it.verb() != Some(Verb::CreateBackup));
    let (index, loss) = before_backup
        .enumerate()
        .find_map(|(index, it)| Some((index, it.data_loss(snapshot)?)))?;
    commands.splice(index.., loss.next_commands(&snapshot.target.name));
    Some(loss)
}

/// The refusal that needs no further facts.
#[must_use]
pub fn unmovable_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    let member = snapshot.ordinal_range().first;
    let (set, name) = (snapshot.workload_of(member), &snapshot.target.name);
    let folder = snapshot.server_folders(member).swap_remove(0);

    let obstacle = if has_operator(snapshot) {
        "mariadb-operator defines its volumes"
    } else if snapshot.desired_member_count() > 1 || snapshot.member_pods().count() > 1 {
        "it has several servers"
    } else if set.kind == WorkloadKind::Pod {
        "nothing would create its pod again"
    } else if set.is_paused
        || matches!(
            set.update_strategy,
            UpdateStrategy::RollingUpdate { partition: 1.. }
        )
    {
        "its rollout is paused"
    } else if set.replicas == 0 {
        return Some(
            Refusal::new(
                &NOT_MOVABLE,
                format!("{name} is stopped, so it is unknown where its data is"),
            )
            .suggest(Verb::Start, name),
        );
    } else if may_lose_data_to_probe(snapshot, member) {
        "its liveness probe may write, and a restart would delete the data"
    } else if folder.medium.is_deleted_with_pod() && !copies_running_server(snapshot, member) {
        return unreadable_source_refusal(snapshot, member);
    } else {
        return None;
    };
    Some(by_backup_refusal(name, obstacle))
}

/// Data that goes with its pod is copied only from a server that responds.
fn unreadable_source_refusal(snapshot: &Snapshot, member: Ordinal) -> Option<Refusal> {
    let mut refusal = ephemeral_data_refusal(snapshot, member)?;
    if let Some(Fact::Unknown(why)) = snapshot.members.get(&member).map(|it| &it.server) {
        let may_be_slow = matches!(why, Why::TimedOut(_))
            || server_availability(snapshot, member) == ServerAvailability::Hung;
        let retry = may_be_slow
            .then(|| "if it is only slow, repeat the move with --pod-timeout 30s".to_owned());
        let reason = format!("a move has to query the server, and cannot: {why}");
        refusal
            .evidence
            .splice(0..0, [reason].into_iter().chain(retry));
    }
    Some(refusal)
}

#[must_use]
pub fn by_backup_refusal(name: &str, obstacle: &str) -> Refusal {
    Refusal::new(
        &NOT_MOVABLE,
        format!("the data of {name} cannot be moved in place: {obstacle}"),
    )
    .with_evidence([format!(
        "install a new server on the new storage, and move there with `copy {name} NEW --final`"
    )])
    .suggest(Verb::CreateBackup, name)
}

/// A stopped pod loses an `emptyDir`, and may return on another node than its `hostPath`.
#[must_use]
pub fn copies_running_server(snapshot: &Snapshot, member: Ordinal) -> bool {
    !matches!(
        snapshot.server_folders(member)[0].medium,
        StorageMedium::Claim(_) | StorageMedium::Remote(_)
    ) && responding_server(snapshot, member)
        .is_some_and(|it| it.galera.is_none() && it.limited_account.is_none())
}

/// `pvc move`, if it ends the loss of the data with the pod.
#[must_use]
pub fn rescuing_move(snapshot: &Snapshot) -> Option<NextCommand> {
    (copies_running_server(snapshot, snapshot.ordinal_range().first)
        && unmovable_refusal(snapshot).is_none())
    .then(|| Verb::MovePvc.command(&snapshot.target.name))
}

/// Whether a stop of writes could make the liveness probe restart a container that has the only data.
#[must_use]
pub(crate) fn may_lose_data_to_probe(snapshot: &Snapshot, member: Ordinal) -> bool {
    snapshot.server_folders(member)[0].medium == StorageMedium::ContainerLayer
        && may_have_writing_probe(snapshot, member)
}

/// Whether the liveness probe runs a command that is not known to only read.
#[must_use]
pub fn may_have_writing_probe(snapshot: &Snapshot, member: Ordinal) -> bool {
    snapshot
        .layout_of(member)
        .liveness_probe
        .as_ref()
        .is_some_and(
            |it| matches!(&it.handler, ProbeHandler::Exec(command) if !only_reads(command)),
        )
}
