//! Pods and their containers.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use crate::objects::OwnedPod;
use crate::objects::layout::{TemplateVolume, VolumeMount};
use ::model::kubernetes as model;
use ::model::volumes::quantity::{Quantity, parse_thousandths};

use super::{ObjectMetadata, RawCondition};

const REVISION_LABEL: &str = "controller-revision-hash";
pub(super) const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";
const LABELS_ADDED_BY_KUBERNETES: [&str; 4] = [
    TEMPLATE_HASH_LABEL,
    REVISION_LABEL,
    model::POD_NAME_LABEL,
    model::POD_INDEX_LABEL,
];

#[derive(Deserialize)]
pub(crate) struct RawPod {
    metadata: ObjectMetadata,
    #[serde(default)]
    spec: RawPodSpec,
    #[serde(default)]
    status: RawPodStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RawPodSpec {
    node_name: Option<String>,
    termination_grace_period_seconds: Option<i64>,
    containers: Vec<ContainerSpec>,
    init_containers: Vec<ContainerSpec>,
    volumes: Vec<TemplateVolume>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ContainerSpec {
    name: String,
    image: String,
    resources: Value,
    volume_mounts: Vec<VolumeMount>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RawPodStatus {
    phase: String,
    reason: String,
    message: String,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    conditions: Vec<RawCondition>,
    container_statuses: Vec<ContainerStatus>,
    init_container_statuses: Vec<ContainerStatus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ContainerStatus {
    name: String,
    #[serde(default, rename = "imageID")]
    image_id: String,
    #[serde(default)]
    ready: bool,
    started: Option<bool>,
    #[serde(default)]
    restart_count: u32,
    #[serde(default)]
    state: RawContainerState,
    #[serde(default)]
    last_state: RawContainerState,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawContainerState {
    waiting: Option<WaitingState>,
    running: Option<RunningState>,
    terminated: Option<TerminatedState>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct WaitingState {
    reason: String,
    message: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RunningState {
    started_at: Option<Timestamp>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TerminatedState {
    #[serde(default)]
    exit_code: i32,
    signal: Option<i32>,
    #[serde(default)]
    reason: String,
    started_at: Option<Timestamp>,
    finished_at: Option<Timestamp>,
}

impl TerminatedState {
    fn into_model(self) -> model::ContainerTermination {
        let Self {
            exit_code,
            signal,
            reason,
            started_at,
            finished_at,
        } = self;
        let signal = signal.filter(|signal| *signal != 0);
        model::ContainerTermination {
            exit_code,
            signal,
            reason,
            started_at,
            finished_at,
        }
    }
}

impl RawContainerState {
    fn into_model(self) -> model::ContainerState {
        match self {
            Self {
                running: Some(running),
                ..
            } => model::ContainerState::Running {
                since: running.started_at,
            },
            Self {
                terminated: Some(end),
                ..
            } => model::ContainerState::Terminated(end.into_model()),
            Self {
                waiting: Some(WaitingState { reason, message }),
                ..
            } => model::ContainerState::Waiting { reason, message },
            Self { .. } => model::ContainerState::Unreported,
        }
    }
}

/// Converts a pod's grace period in seconds to `u32`. A negative value becomes 1, as it does in the
/// API server.
fn grace_period_seconds(given: i64) -> Option<u32> {
    if given < 0 {
        Some(1)
    } else {
        u32::try_from(given).ok()
    }
}

impl RawPod {
    /// Converts to the model type, with its namespace. `None` if the pod has no creation time,
    /// which every real object has.
    pub(crate) fn into_model(self) -> Option<(String, OwnedPod)> {
        let Self {
            mut metadata,
            spec,
            status,
        } = self;

        let condition = |kind: &str| {
            status
                .conditions
                .iter()
                .find(|condition| condition.r#type == kind)
        };
        let is_ready = condition("Ready").is_some_and(|ready| ready.status == "True");
        let unscheduled_reason = condition("PodScheduled")
            .filter(|scheduled| scheduled.status == "False")
            .map(RawCondition::description);
        let claims = spec.volumes.iter().filter_map(TemplateVolume::claim_name);
        let mounts = spec.containers.iter().map(|container| {
            let mounts = container
                .volume_mounts
                .iter()
                .map(|it| it.to_model(&spec.volumes, &[]));
            (container.name.clone(), mounts.collect())
        });
        let memory_limit = |it: &ContainerSpec| {
            let limit: Quantity = it.resources["limits"]["memory"].as_str()?.parse().ok()?;
            Some((it.name.clone(), limit.bytes.try_into().ok()?))
        };
        let memory_limits = spec.containers.iter().filter_map(memory_limit).collect();
        let cpu_limit = |container: &ContainerSpec| {
            let limit = parse_thousandths(container.resources["limits"]["cpu"].as_str()?)?;
            let limit = u32::try_from(limit).ok().filter(|limit| *limit > 0)?;
            Some((
                container.name.clone(),
                ::model::containers::usage::Millicores(limit.into()),
            ))
        };
        let cpu_limits = spec.containers.iter().filter_map(cpu_limit).collect();
        let controller = metadata.take_controller_reference();
        let replica_set = controller.as_ref().filter(|it| it.kind == "ReplicaSet");
        let deployment = replica_set.and_then(|it| {
            let hash = metadata.label(TEMPLATE_HASH_LABEL)?;
            Some(it.name.strip_suffix(hash)?.strip_suffix('-')?.to_owned())
        });
        let controller_uid = controller.map(|owner| owner.uid);
        let reason_parts = [status.reason.as_str(), status.message.as_str()];
        let reason = reason_parts
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect::<Vec<_>>()
            .join(": ");

        let pod = model::Pod {
            memory_limits,
            cpu_limits,
            selinux_level: None,
            mounts: mounts.collect(),
            name: metadata.name,
            uid: metadata.uid,
            created_at: metadata.creation_timestamp?,
            deletion_timestamp: metadata.deletion_timestamp,
            is_orphan: controller_uid.is_none(),
            has_replacement_blocking_finalizer: metadata
                .finalizers
                .iter()
                .any(|name| name == model::BLOCK_REPLACEMENT_FINALIZER),
            deletion_grace_seconds: metadata
                .deletion_grace_period_seconds
                .and_then(grace_period_seconds),
            termination_grace_seconds: spec
                .termination_grace_period_seconds
                .and_then(grace_period_seconds),
            node: spec.node_name.filter(|name| !name.is_empty()),
            ip: status.pod_ip.filter(|ip| !ip.is_empty()),
            phase: status.phase,
            is_ready,
            unscheduled_reason,
            status_reason: Some(reason).filter(|reason| !reason.is_empty()),
            role_label: metadata
                .labels
                .iter()
                .find_map(|(key, value)| model::RoleLabel::from_label(key, value)),
            revision: metadata.labels.get(REVISION_LABEL).cloned(),
            labels: metadata
                .labels
                .iter()
                .filter(|(key, _)| !LABELS_ADDED_BY_KUBERNETES.contains(&key.as_str()))
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
            containers: join_container_statuses(spec.containers, status.container_statuses),
            init_containers: join_container_statuses(
                spec.init_containers,
                status.init_container_statuses,
            ),
            claim_names: claims.collect(),
        };
        Some((
            metadata.namespace,
            OwnedPod {
                deployment,
                controller_uid,
                pod,
            },
        ))
    }
}

/// Joins container specs with their statuses, in the order of the spec. A container has no status
/// until its node has reported it.
fn join_container_statuses(
    specs: Vec<ContainerSpec>,
    mut statuses: Vec<ContainerStatus>,
) -> Vec<model::Container> {
    let join = |spec: ContainerSpec| {
        let status = statuses
            .iter()
            .position(|status| status.name == spec.name)
            .map(|at| statuses.swap_remove(at));
        let ContainerSpec { name, image, .. } = spec;
        match status {
            Some(status) => model::Container {
                name,
                image,
                image_id: status.image_id,
                is_ready: status.ready,
                has_started: status.started,
                restart_count: status.restart_count,
                state: status.state.into_model(),
                last_termination: status
                    .last_state
                    .terminated
                    .map(TerminatedState::into_model),
            },
            None => model::Container {
                name,
                image,
                image_id: String::new(),
                is_ready: false,
                has_started: None,
                restart_count: 0,
                state: model::ContainerState::Unreported,
                last_termination: None,
            },
        }
    };
    specs.into_iter().map(join).collect()
}
