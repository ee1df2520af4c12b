//! The fields that a plan writes, and which of them a repository sets.

use std::collections::BTreeSet;

use serde_json::Value;

use diagnose::manager::chart::InstalledChart;
use diagnose::manager::mariadb_object;
use diagnose::manifests::helper::variables::array_items;
use diagnose::operation::goal::Goal;
use diagnose::passwords::user_objects::PASSWORD_POINTER;
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{has_contradictory_selector, pod_named_by_selector};
use model::declared::last_applied_manifest;
use model::kubernetes::Workload;
use model::kubernetes::gitops::record::{
    AppliedKind, AppliedObject, FieldRole, GitOpsRecord, TrackedField,
};
use model::kubernetes::gitops::{GitOpsKind, GitOpsOwner};
use model::operator::ClusterMode;

use crate::engine::decision::action::Action;
use crate::engine::decision::maintenance::{EditedObject, Maintenance, ObjectEdit, Remedy};
use crate::engine::decision::volume_move::{MoveStep, VolumeMove, VolumeSwitch};

const RETENTION: &str = "/spec/persistentVolumeClaimRetentionPolicy/whenScaled";
const PARTITION: &str = "/spec/updateStrategy/rollingUpdate/partition";
pub(super) const UPDATE_STRATEGY: &str = "/spec/updateStrategy/type";
const REQUESTED_SIZE: &str = "resources/requests/storage";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenField {
    pub object: AppliedObject,
    /// A JSON pointer, which may name the item of a list instead of counting it.
    pub path: String,
    pub role: FieldRole,
    /// The former value names a primary that has failed.
    pub leaves_failed_primary: bool,
}

#[must_use]
pub fn written_fields<'a>(
    goal: Goal,
    snapshot: &Snapshot,
    actions: impl IntoIterator<Item = &'a Action>,
) -> Vec<WrittenField> {
    let mut collector = FieldCollector {
        snapshot,
        fields: Vec::new(),
    };
    for action in actions {
        collector.add_action(action);
    }
    for field in &mut collector.fields {
        field.leaves_failed_primary =
            goal.kind().replaces_failed_primary && field.role == FieldRole::Primary;
    }
    collector.fields
}

/// The fields that name the server's image.
pub(super) fn image_fields(snapshot: &Snapshot) -> Vec<WrittenField> {
    let mut collector = FieldCollector {
        snapshot,
        fields: Vec::new(),
    };
    collector.add_image();
    collector.fields
}

struct FieldCollector<'a> {
    snapshot: &'a Snapshot,
    fields: Vec<WrittenField>,
}

impl FieldCollector<'_> {
    fn add(&mut self, kind: AppliedKind, name: &str, path: &str, role: FieldRole) {
        let field = WrittenField {
            object: AppliedObject {
                kind,
                name: name.to_owned(),
            },
            path: path.to_owned(),
            role,
            leaves_failed_primary: false,
        };
        if !self.fields.contains(&field) {
            self.fields.push(field);
        }
    }

    fn add_to_workload(&mut self, set: &Workload, path: &str, role: FieldRole) {
        let kind = if set.is_stateful_set() {
            AppliedKind::StatefulSet
        } else {
            AppliedKind::Deployment
        };
        self.add(kind, &set.object_name, path, role);
    }

    fn add_to_mariadb(&mut self, path: &str, role: FieldRole) {
        if let Some(object) = mariadb_object(self.snapshot) {
            self.add(
                AppliedKind::MariaDb(object.api_group),
                &object.name,
                path,
                role,
            );
        }
    }

    fn add_image(&mut self) {
        if mariadb_object(self.snapshot).is_some() {
            return self.add_to_mariadb("/spec/image", FieldRole::Image);
        }
        let set = self.snapshot.target_workload();
        let layout = &set.pod_layout;
        let containers = [&*layout.server_container]
            .into_iter()
            .chain(layout.containers_with_server_image());
        for name in containers {
            for list in ["containers", "initContainers"] {
                let path = format!("/spec/template/spec/{list}/{name}/image");
                self.add_to_workload(set, &path, FieldRole::Image);
            }
        }
    }

    fn add_strategy(&mut self, set: &Workload) {
        if set.overlapping_strategy.is_some() {
            self.add_to_workload(set, "/spec/strategy", FieldRole::Setting);
        }
    }

    fn add_action(&mut self, action: &Action) {
        use FieldRole::{
            OperatorSuspension, Partition, Primary, Replicas, Selector, Setting, Size,
        };
        let snapshot = self.snapshot;
        let set = snapshot.target_workload();
        match action {
            Action::SetOrdinalRange { to, .. } => {
                self.add_to_workload(snapshot.workload_of(to.first), "/spec/replicas", Replicas);
            }
            Action::SetPvcRetentionWhenScaled { .. } => {
                self.add_to_workload(set, RETENTION, Setting);
            }
            Action::SetPeerPvcRetention { stateful_set, .. } => {
                self.add(AppliedKind::StatefulSet, stateful_set, RETENTION, Setting);
            }
            Action::RecreatePod | Action::SetDeploymentStrategy { .. } => self.add_strategy(set),
            Action::SetImageAndPartition { from, to, .. }
                if to.operator_update_strategy.is_some() =>
            {
                if from.image != to.image {
                    self.add_image();
                }
                if from.operator_update_strategy != to.operator_update_strategy {
                    self.add_to_mariadb(UPDATE_STRATEGY, Setting);
                }
                self.add_to_mariadb(PARTITION, Partition);
            }
            Action::SetImageAndPartition { from, to, .. } => {
                if from.image != to.image {
                    self.add_image();
                }
                self.add_to_workload(set, PARTITION, Partition);
                self.add_strategy(set);
            }
            Action::SetOperatorSettings { from, to } => {
                if from.is_suspended != to.is_suspended {
                    self.add_to_mariadb("/spec/suspend", OperatorSuspension);
                }
                if from.recovery_enabled != to.recovery_enabled {
                    self.add_to_mariadb("/spec/galera/recovery/enabled", Setting);
                }
                if from.force_bootstrap_pod != to.force_bootstrap_pod {
                    self.add_to_mariadb(
                        "/spec/galera/recovery/forceClusterBootstrapInPod",
                        Setting,
                    );
                }
            }
            Action::SetOperatorReplicaCount { .. } => {
                self.add_to_mariadb("/spec/replicas", Replicas);
            }
            Action::RequestOperatorSwitchover { .. } | Action::RecordOperatorPrimary { .. } => {
                let is_galera =
                    mariadb_object(snapshot).is_some_and(|it| it.spec.mode == ClusterMode::Galera);
                let mode = if is_galera { "galera" } else { "replication" };
                self.add_to_mariadb(&format!("/spec/{mode}/primary/podIndex"), Primary);
            }
            Action::RepointServices { services, .. } => {
                let all = snapshot.objects.services.known_items();
                // The selector of a Service that selects a role stays as it is.
                for service in all.filter(|it| services.contains(&it.name)) {
                    if pod_named_by_selector(snapshot, service).is_some()
                        || has_contradictory_selector(snapshot, service)
                    {
                        self.add(
                            AppliedKind::Service,
                            &service.name,
                            "/spec/selector",
                            Selector,
                        );
                    }
                }
            }
            Action::ChangePasswords { accounts, .. } => {
                self.add_user_objects(&accounts.paused_objects);
            }
            Action::SetOperatorStorageSize { size } => self.add_operator_size(&size.to_string()),
            Action::ExpandPvc { name, to, .. } => {
                let size = format!("/spec/{REQUESTED_SIZE}");
                self.add(
                    AppliedKind::PersistentVolumeClaim,
                    name,
                    &size,
                    Size(to.clone()),
                );
                for template in &set.claim_template_names {
                    if name.starts_with(&format!("{template}-{}-", set.name)) {
                        self.add_to_workload(
                            set,
                            &format!("/spec/volumeClaimTemplates/{template}{size}"),
                            Size(to.clone()),
                        );
                    }
                }
            }
            Action::EditObject {
                ordinal,
                edit,
                is_hold,
            } => {
                self.add_edit(snapshot.workload_of(*ordinal), edit, *is_hold);
            }
            Action::Maintain { ordinal, work, .. } => match &**work {
                Maintenance::Apply(remedy) => {
                    self.add_remedy(snapshot.workload_of(*ordinal), remedy);
                }
                Maintenance::Move(plan, MoveStep::Switch(_)) => {
                    self.add_move(snapshot.workload_of(*ordinal), plan);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn add_user_objects(&mut self, names: &BTreeSet<String>) {
        if let Some(object) = mariadb_object(self.snapshot) {
            for name in names {
                self.add(
                    AppliedKind::User(object.api_group),
                    name,
                    PASSWORD_POINTER,
                    FieldRole::Setting,
                );
            }
        }
    }

    fn add_operator_size(&mut self, size: &str) {
        for path in [
            "size".to_owned(),
            format!("volumeClaimTemplate/{REQUESTED_SIZE}"),
        ] {
            self.add_to_mariadb(
                &format!("/spec/storage/{path}"),
                FieldRole::Size(size.to_owned()),
            );
        }
    }

    fn add_move(&mut self, set: &Workload, plan: &VolumeMove) {
        match &plan.switch {
            VolumeSwitch::Edit(edit) => {
                let role = FieldRole::DataMount {
                    claim: plan.claim.clone(),
                    path: plan.mount_path().to_owned(),
                };
                // Even if the move leaves them alone, a commit could lead them to another folder.
                let mounts = format!(
                    "/spec/template/spec/containers/{}/volumeMounts",
                    set.pod_layout.server_container
                );
                for path in edit.changes.iter().map(|it| &it.0).chain([&mounts]) {
                    self.add_to_workload(set, path, role.clone());
                }
            }
            VolumeSwitch::Rebind { old, .. } if set.ordinal_of_claim(&old.name).is_none() => {
                for field in ["storageClassName", REQUESTED_SIZE] {
                    let role = FieldRole::Repair(
                        "set the new class and size, and update any volumeName".to_owned(),
                    );
                    self.add(
                        AppliedKind::PersistentVolumeClaim,
                        &old.name,
                        &format!("/spec/{field}"),
                        role,
                    );
                }
            }
            VolumeSwitch::Rebind { .. } => {}
        }
    }

    fn add_edit(&mut self, set: &Workload, edit: &ObjectEdit, is_temporary: bool) {
        for (path, _) in &edit.changes {
            let role = if is_temporary {
                FieldRole::Setting
            } else if path.ends_with("/image") {
                FieldRole::Image
            } else if path.ends_with("/resources") {
                FieldRole::Resources
            } else {
                FieldRole::Repair(edit.description.clone())
            };
            match &edit.object {
                EditedObject::Workload => self.add_to_workload(set, path, role),
                EditedObject::MariaDb => self.add_to_mariadb(path, role),
                EditedObject::ConfigMap(name) => self.add(AppliedKind::ConfigMap, name, path, role),
            }
        }
    }

    fn add_remedy(&mut self, set: &Workload, remedy: &Remedy) {
        match remedy {
            Remedy::Edit(edit) => self.add_edit(set, edit, false),
            Remedy::RollBack { to, .. } => {
                let role =
                    FieldRole::Repair(format!("go back to the pod template of revision {to}"));
                self.add_to_workload(set, "/spec/template", role);
            }
            _ => {}
        }
    }
}

impl WrittenField {
    /// The name of the value with which a known chart sets it.
    pub(super) fn chart_value(&self, snapshot: &Snapshot, live: &Value) -> Option<String> {
        let chart = live["metadata"]["labels"]["helm.sh/chart"].as_str();
        if self.role == FieldRole::Resources
            && chart.is_some_and(|chart| chart.starts_with("mariadb-cluster-"))
        {
            return Some("mariadb.resources".to_owned());
        }
        let workload = snapshot
            .workloads()
            .find(|it| it.object_name == self.object.name)?;
        InstalledChart::detect(&workload.pod_layout)?.value_name(&self.role)
    }

    /// The note for a primary that is not tracked, because the evidence for that can be outdated.
    #[must_use]
    pub fn untracked_note(&self, live: &Value) -> Option<String> {
        let owner = GitOpsOwner::of_object(live).filter(|_| self.role == FieldRole::Primary)?;
        Some(format!(
            "{owner} does not manage the podIndex of {}. If the repository sets it all the same, remove it there first.",
            self.object
        ))
    }

    /// The field with its value in `live`, if a repository may set it.
    #[must_use]
    pub fn track(
        &self,
        snapshot: &Snapshot,
        live: &Value,
        record: &GitOpsRecord,
    ) -> Option<TrackedField> {
        let mut field = TrackedField {
            owner: GitOpsOwner::of_object(live).filter(|_| !is_generated(live))?,
            object: self.object.clone(),
            pointer: resolve_names(&self.path, live)?,
            role: self.role.clone(),
            chart_value: self.chart_value(snapshot, live),
            before: Value::Null,
            may_be_committed: false,
            was_out_of_sync: false,
            is_precaution: false,
        };
        field.before = field.stored_value_in(live);
        // Neither tool applies a commit that adds a field with the value that it has anyway.
        field.is_precaution = !may_come_from_repository(&field, live, record);
        (!field.is_precaution || self.leaves_failed_primary).then_some(field)
    }
}

/// Whether a controller has created the object. mariadb-operator copies labels to such objects.
pub(crate) fn is_generated(live: &Value) -> bool {
    array_items(&live["metadata"]["ownerReferences"]).any(|it| it["controller"] == true)
}

/// Replaces the names of list items by their numbers. `None` if there is no such item.
pub(crate) fn resolve_names(path: &str, object: &Value) -> Option<String> {
    let mut pointer = String::new();
    for part in path.split('/').skip(1) {
        let part = match object.pointer(&pointer).and_then(Value::as_array) {
            Some(list) if part.parse::<usize>().is_err() => list
                .iter()
                .position(|it| it["name"] == part || it["metadata"]["name"] == part)?
                .to_string(),
            _ => part.to_owned(),
        };
        pointer = format!("{pointer}/{part}");
    }
    Some(pointer)
}

/// True unless there is evidence that the manifest omits the field.
fn may_come_from_repository(field: &TrackedField, live: &Value, record: &GitOpsRecord) -> bool {
    let metadata = &live["metadata"];
    let is_optional = match field.role {
        FieldRole::Repair(_) | FieldRole::Resources | FieldRole::DataMount { .. } => return true,
        _ if field.value_in(live).is_null() => return false,
        FieldRole::Image | FieldRole::Selector => return true,
        FieldRole::Replicas => false,
        // Helm does not take the field back after a failover by mariadb-operator.
        FieldRole::Primary if field.owner.kind == GitOpsKind::HelmRelease => false,
        FieldRole::Size(_) => matches!(field.object.kind, AppliedKind::MariaDb(_)),
        FieldRole::Partition
        | FieldRole::Primary
        | FieldRole::OperatorSuspension
        | FieldRole::Setting => true,
    };

    let managers = || array_items(&metadata["managedFields"]);
    let is_named = |entry: &Value, prefixes: &[&str]| {
        entry["manager"]
            .as_str()
            .is_some_and(|name| prefixes.iter().any(|it| name.starts_with(it)))
    };
    let is_tool = |entry: &Value| is_named(entry, &["argocd-", "kustomize-controller", "helm"]);
    let last_applied = last_applied_manifest(live);
    // A client-side apply stores the manifest itself. A server-side one leaves it outdated.
    let is_server_side = managers().any(|it| is_tool(it) && it["operation"] == "Apply");
    if let Some(manifest) = last_applied.filter(|_| !is_server_side && !field.owner.kind.is_flux())
    {
        return !field.value_in(&manifest).is_null();
    }

    // An edit with kubectl takes the field from its former manager.
    let owned_path = field.pointer.replace('/', "/f:");
    !is_optional
        || !managers().any(is_tool)
        || record
            .known_fields
            .contains(&(field.object.clone(), field.pointer.clone()))
        || managers().any(|it| {
            (is_tool(it) || is_named(it, &["kubectl"]))
                && it["fieldsV1"].pointer(&owned_path).is_some()
        })
}
