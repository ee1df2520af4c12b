//! Whether the data can be moved, and to which PVC.

use serde_json::{Value, json};

use diagnose::evidence::exit::ServerAvailability;
use diagnose::evidence::exit::server_availability;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::volumes::NOT_MOVABLE;
use diagnose::volumes::pod_loss::by_backup_refusal;
use model::cluster::applications::pods::{claim_names, is_live, name_of};
use model::cluster::folders::{FolderContents, ServerFolder, StorageMedium, is_within_folder};
use model::cluster::member_lookup::member_datadir_state;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Claim;
use model::kubernetes::json::items;
use model::names::Ordinal;
use model::volumes::quantity::Quantity;

use super::template::{free_volume_name, has_sub_path, mount_claim};
use super::{MoveProcedure, Stage};
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::maintenance::ObjectEdit;
use crate::engine::decision::volume_move::{
    Binding, FORMER_ANNOTATION, LeftClaim, REPLACED_ANNOTATION, RunningSource, VolumeMove,
    VolumeSwitch,
};
use crate::operations::hold::ServerHold;

/// The least size for data that had no PVC.
const MIN_DEFAULT_GIB: u64 = 8;

/// The flags of the command.
#[derive(Clone, Debug, Default)]
pub struct MoveTarget {
    pub storage_class: Option<String>,
    pub size: Option<Quantity>,
    pub claim: Option<String>,
}

impl MoveTarget {
    #[must_use]
    pub fn flags(&self) -> String {
        let class = self
            .storage_class
            .iter()
            .map(|it| format!(" --storage-class={it}"));
        class
            .chain(self.size.iter().map(|it| format!(" --size {it}")))
            .chain(self.claim.iter().map(|it| format!(" --to pvc/{it}")))
            .collect()
    }
}

/// The command, with what has been read for it.
#[derive(Clone, Debug, Default)]
pub struct MoveRequest {
    pub target: MoveTarget,
    /// If set, the other facts may not have been read.
    pub refusal: Option<Refusal>,
    pub workload: Value,
    /// All pods of the namespace.
    pub pods: Vec<Value>,
    /// The names of all its PVCs.
    pub taken_names: Vec<String>,
    /// The PVC of `--to`.
    pub given_claim: Value,
    /// The spec for a PVC like the present one, if there is one.
    pub present_spec: Value,
    /// Whether a sync may delete the present PVC, with its volume, if it differs from its manifest.
    pub has_forced_sync: bool,
    /// Set if the server's PVC keeps its name.
    pub binding: Option<Box<Binding>>,
    /// Set if the files are copied from the running server.
    pub data_bytes: Option<u64>,
}

/// Whether a pod or a pod template has the PVC among its volumes.
#[must_use]
pub fn names_claim(pod: &Value, claim: &str) -> bool {
    claim_names(pod).any(|it| it == claim)
}

/// A line for each place that the data has had: an old manifest may name any of them.
fn places_before(
    snapshot: &Snapshot,
    member: Ordinal,
    present: &StorageMedium,
    new_claim: &str,
) -> String {
    let claims = snapshot
        .objects
        .claims
        .known_items()
        .filter(|it| *present == StorageMedium::Claim(it.name.clone()));
    let earlier = claims
        .flat_map(|it| &it.moved_from)
        .flat_map(|it| it.lines());
    earlier
        .filter(|it| it.split_once(':').is_none_or(|it| it.1 != new_claim))
        .fold(snapshot.data_place(member), |all, it| all + "\n" + it)
}

fn refuse(summary: String) -> Refusal {
    Refusal::new(&NOT_MOVABLE, summary)
}

impl MoveRequest {
    fn other_pods_of<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        claim: &'a str,
    ) -> impl Iterator<Item = &'a Value> {
        self.pods.iter().filter(move |pod| {
            snapshot.ordinal_of_pod(name_of(pod)).is_none() && names_claim(pod, claim)
        })
    }

    fn is_former_volume_of(&self, claim: &str) -> bool {
        self.given_claim["metadata"]["annotations"][FORMER_ANNOTATION] == claim
    }

    fn is_only_user_of_folder(&self, snapshot: &Snapshot, claim: &str, mount: &Value) -> bool {
        has_sub_path(mount) || self.other_pods_of(snapshot, claim).next().is_none()
    }

    fn left_claim(
        &self,
        snapshot: &Snapshot,
        name: &str,
        mount: &Value,
        edit: &ObjectEdit,
    ) -> LeftClaim {
        let is_still_mounted = edit
            .applied_to(&self.workload)
            .is_none_or(|it| names_claim(&it["spec"]["template"], name));
        let has_other_pods = self.other_pods_of(snapshot, name).next().is_some();

        LeftClaim {
            name: name.to_owned(),
            is_shared: is_still_mounted || has_other_pods,
            allows_return: !is_still_mounted && self.is_only_user_of_folder(snapshot, name, mount),
        }
    }

    /// Whether the server's PVC `claim` gets the new volume, instead of the pod template a new PVC.
    #[must_use]
    pub fn keeps_name(&self, snapshot: &Snapshot, claim: &str) -> bool {
        snapshot
            .workloads()
            .any(|it| it.ordinal_of_claim(claim).is_some())
            || !self.has_forced_sync
                && (self.is_former_volume_of(claim)
                    || self.target.claim.is_none()
                        && !self.other_pods_of(snapshot, claim).any(is_live))
    }

    /// The server's `volumeMount` that has the data, or the one that it lacks.
    #[must_use]
    pub fn data_mount(&self, snapshot: &Snapshot, member: Ordinal) -> Value {
        let (set, spec) = (
            snapshot.workload_of(member),
            &self.workload["spec"]["template"]["spec"],
        );
        let datadir = snapshot.server_folders(member).swap_remove(0).path;
        let observed =
            member_datadir_state(snapshot, member).and_then(|it| it.mount_path.as_deref());
        let path = snapshot
            .mount_containing(member, &datadir, observed)
            .map(|it| it.path.as_str());
        let server = items(&spec["containers"])
            .iter()
            .filter(|it| it["name"] == set.pod_layout.server_container);
        let mount = server
            .flat_map(|it| items(&it["volumeMounts"]))
            .find(|it| it["mountPath"].as_str() == path);
        mount
            .cloned()
            .unwrap_or_else(|| json!({"name": free_volume_name(set, spec), "mountPath": datadir}))
    }

    /// `None` if the user has given a PVC.
    #[must_use]
    pub fn claim_spec(&self) -> Option<Value> {
        let mut spec = self.present_spec.clone();
        if spec.is_null() {
            let gib = (2 * self.data_bytes.unwrap_or(0))
                .div_ceil(1 << 30)
                .max(MIN_DEFAULT_GIB);
            spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": format!("{gib}Gi")}}});
        }
        if let Some(class) = self
            .target
            .storage_class
            .as_ref()
            .filter(|it| spec["storageClassName"] != **it)
        {
            (spec["storageClassName"], spec["accessModes"]) =
                (json!(class), json!(["ReadWriteOnce"]));
        }
        if let Some(size) = &self.target.size {
            spec["resources"] = json!({"requests": {"storage": size}});
        }
        self.target.claim.is_none().then_some(spec)
    }

    fn other_user_refusal(&self, snapshot: &Snapshot, member: Ordinal) -> Option<Refusal> {
        let set = snapshot.workload_of(member);
        if let Some(claim) = self.target.claim.as_ref().filter(|claim| {
            set.server_claim_names(member)
                .chain(set.pod_layout.shared_pvcs_by_volume.values().cloned())
                .any(|it| it == **claim)
        }) {
            return Some(
                refuse(format!(
                    "{} mounts the PVC {claim} for other files",
                    set.name
                ))
                .suggest(Verb::MovePvc, &set.name),
            );
        }
        // Even a pod that has ended keeps a PVC from being deleted.
        for claim in self
            .binding
            .iter()
            .map(|it| &it.name)
            .chain(&self.target.claim)
        {
            let pods = Vec::from_iter(
                self.other_pods_of(snapshot, claim)
                    .filter(|it| self.binding.is_some() || is_live(it)),
            );
            if !pods.is_empty() {
                let names = Vec::from_iter(pods.iter().map(|it| name_of(it))).join(" ");
                let verb = if pods.into_iter().any(is_live) {
                    "describe"
                } else {
                    "delete"
                };
                return Some(
                    refuse(format!("other pods mount the PVC {claim}: {names}"))
                        .suggest_kubectl(&format!("{verb} pod {names}"))
                        .suggest(
                            Verb::MovePvc,
                            &format!("{}{}", set.name, self.target.flags()),
                        ),
                );
            }
        }
        ServerHold::new(snapshot, member).refusal(snapshot)
    }

    /// Whether the server has the requested volume already.
    #[must_use]
    pub(crate) fn is_fulfilled_by(&self, claim: &Claim) -> bool {
        let MoveTarget {
            storage_class,
            size,
            claim: name,
        } = &self.target;
        let capacity = claim
            .capacity
            .as_ref()
            .and_then(|it| it.parse::<Quantity>().ok());
        name.as_ref().is_none_or(|it| *it == claim.name)
            && (storage_class.is_none() || *storage_class == claim.storage_class)
            && size
                .as_ref()
                .is_none_or(|it| Some(it.bytes) == capacity.map(|it| it.bytes))
    }

    #[must_use]
    pub fn begin(&self, snapshot: &Snapshot) -> BeginDecision<MoveProcedure> {
        let member = snapshot.ordinal_range().first;
        let set = snapshot.workload_of(member);
        let mut folders = snapshot.server_folders(member);
        let data = folders.remove(0);
        let mut claims = snapshot.objects.claims.known_items();
        if let Some(claim) = claims.find(|it| {
            data.medium == StorageMedium::Claim(it.name.clone()) && self.is_fulfilled_by(it)
        }) {
            return BeginDecision::NothingToDo(format!(
                "the data of {} is on the PVC {} already; a move needs another --size, --storage-class or --to",
                set.name, claim.name
            ));
        }
        let mount = self.data_mount(snapshot, member);
        let is_moved = |it: &ServerFolder| {
            it.medium == data.medium
                && (self.binding.is_some()
                    || is_within_folder(
                        &it.path,
                        mount["mountPath"].as_str().unwrap_or(&data.path),
                    ))
        };
        folders.retain(|it| !is_moved(it));
        let apart = folders
            .iter()
            .find(|it| it.contents != FolderContents::BinaryLogs);
        let refusal = apart.map(|it| {
            by_backup_refusal(
                &set.name,
                &format!("it keeps its {} apart, in {}", it.contents, it.path),
            )
        });
        if let Some(refusal) = refusal.or_else(|| self.other_user_refusal(snapshot, member)) {
            return BeginDecision::Refuse(refusal);
        }

        let id = snapshot.taken_at.strftime("%Y%m%dt%H%M%S");
        let plain_name = format!("{}-data", set.object_name);
        let is_free = self.binding.is_none() && !self.taken_names.contains(&plain_name);
        let claim = self.target.claim.clone().unwrap_or(if is_free {
            plain_name
        } else {
            format!("{plain_name}-{id}")
        });
        let pod = member_pod(snapshot, member);
        let was_ready = pod.is_some_and(|it| it.is_ready);
        let server = responding_server(snapshot, member);
        let running_source = || {
            Some(RunningSource {
                pod_uid: pod?.uid.clone(),
                restart_count: snapshot.server_container_in(pod?)?.restart_count,
                was_read_only: server?.client_access.tx_read_only,
                data_bytes: self.data_bytes?,
            })
        };
        let switch = match self.binding.clone() {
            Some(old) => VolumeSwitch::Rebind {
                former_claim: format!("{}-before-{id}", old.name),
                old,
                new: None,
            },
            None => VolumeSwitch::Edit(mount_claim(set, &self.workload, &mount, &claim)),
        };
        let (left_claim, replaces_files) = match (&switch, &data.medium) {
            (VolumeSwitch::Rebind { old, .. }, _) => (None, self.is_former_volume_of(&old.name)),
            (VolumeSwitch::Edit(edit), StorageMedium::Claim(name)) => (
                Some(self.left_claim(snapshot, name, &mount, edit)),
                self.is_former_volume_of(name)
                    || self.given_claim["metadata"]["annotations"][REPLACED_ANNOTATION] == *name
                        && self.is_only_user_of_folder(snapshot, &claim, &mount),
            ),
            _ => (None, false),
        };
        let plan = VolumeMove {
            id: id.to_string(),
            old_place: places_before(snapshot, member, &data.medium, &claim),
            switch,
            left_claim,
            mount,
            claim,
            datadir: data.path,
            includes_binlog: folders.is_empty(),
            claim_spec: self.claim_spec(),
            replaces_files,
            running_source: running_source(),
            was_running: server.is_some()
                || was_ready
                    && matches!(
                        server_availability(snapshot, member),
                        ServerAvailability::Unknown(_)
                    ),
        };
        BeginDecision::begin_from_snapshot(
            snapshot,
            MoveProcedure {
                member,
                node: pod.and_then(|it| it.node.clone()),
                plan,
                source: data.medium.to_string(),
                stage: Stage::Planned,
                was_ready,
                has_begun_copy: false,
                has_tested_copy: false,
                failure: None,
                kept_reason: None,
            },
        )
    }
}
