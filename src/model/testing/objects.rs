//! The Kubernetes objects of test snapshots.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::{TEST_SET_NAME, noon};
use crate::declared::DeclaredImage;
use crate::fact::{Fact, Why};
use crate::galera::bootstrap_switch::StartScripts;
use crate::kubernetes::other_controllers::OtherControllers;
use crate::kubernetes::{
    Claim, Container, ContainerState, Mount, Node, NodeReady, OmittedSpecFields, Pod, PodLayout,
    PodManagement, UpdateStrategy, VolumeSource, Workload, WorkloadKind,
};
use crate::names::Ordinal;
use crate::operator::{
    ClusterMode, Condition, MariaDbObject, MariaDbSpec, MariaDbStatus, OperatorApiGroup,
};

pub fn running_pod(ordinal: u32) -> Pod {
    Pod {
        memory_limits: BTreeMap::new(),
        cpu_limits: BTreeMap::new(),
        selinux_level: None,
        mounts: BTreeMap::new(),
        name: Ordinal::new(ordinal).name(),
        uid: Uuid::from_u128(u128::from(ordinal) + 1).to_string(),
        created_at: noon(),
        deletion_timestamp: None,
        has_replacement_blocking_finalizer: false,
        is_orphan: false,
        deletion_grace_seconds: None,
        termination_grace_seconds: Some(30),
        node: Some(format!("node-{ordinal}")),
        ip: Some(pod_ip(ordinal)),
        phase: "Running".to_owned(),
        is_ready: true,
        unscheduled_reason: None,
        status_reason: None,
        revision: Some("db-6b7f".to_owned()),
        role_label: None,
        labels: BTreeMap::new(),
        containers: vec![Container {
            name: "mariadb".to_owned(),
            image: "mariadb:10.11".to_owned(),
            image_id: "docker.io/library/mariadb@sha256:0123".to_owned(),
            is_ready: true,
            has_started: Some(true),
            restart_count: 0,
            state: ContainerState::Running {
                since: Some(noon()),
            },
            last_termination: None,
        }],
        init_containers: Vec::new(),
        claim_names: vec![format!("data-{TEST_SET_NAME}-{ordinal}")],
    }
}

pub fn test_stateful_set(replicas: u32) -> Workload {
    Workload {
        declared_image: DeclaredImage::NoOther,
        next_applied_image: None,
        kind: WorkloadKind::StatefulSet,
        name: TEST_SET_NAME.to_owned(),
        object_name: TEST_SET_NAME.to_owned(),
        overlapping_strategy: None,
        is_paused: false,
        helper_labels: String::new(),
        helper_annotations: String::new(),
        namespace: "shop".to_owned(),
        uid: Uuid::from_u128(1000).to_string(),
        resource_version: "4711".to_owned(),
        created_at: Some(noon()),
        deletion_timestamp: None,
        generation: 1,
        observed_generation: 1,
        replicas,
        start_ordinal: 0,
        current_revision: "db-6b7f".to_owned(),
        update_revision: "db-6b7f".to_owned(),
        update_strategy: UpdateStrategy::RollingUpdate { partition: 0 },
        max_unavailable: None,
        revision_templates: Vec::new(),
        recorded_rollout: None,
        omitted_fields: OmittedSpecFields::default(),
        pod_management: PodManagement::OrderedReady,
        deletes_claims_when_scaled: false,
        deletes_claims_when_deleted: false,
        service_name: TEST_SET_NAME.to_owned(),
        selector: app_labels(),
        claim_template_names: vec!["data".to_owned()],
        claim_template_sizes: BTreeMap::new(),
        owner: None,
        pod_layout: PodLayout {
            profile: &crate::containers::image_profile::OFFICIAL,
            upgrades_system_tables: false,
            shared_pvcs_by_volume: BTreeMap::new(),
            has_subpath_per_pod: false,
            pod_name_variables: Vec::new(),
            has_pre_stop_hook: false,
            idle_command: None,
            promotion_sql_at_startup: None,
            server_arguments: None,
            logged_sql_at_startup: None,
            server_container: "mariadb".to_owned(),
            image: "mariadb:10.11".to_owned(),
            mounts: vec![Mount {
                path: "/var/lib/mysql".to_owned(),
                volume: "data".to_owned(),
                source: VolumeSource::Claim,
                shared_pvc_name: None,
                sub_path: None,
            }],
            bootstrap_settings: Vec::new(),
            start_scripts: StartScripts::default(),
            readiness_probe: None,
            chart: None,
            galera_indicators: Vec::new(),
            other_images: BTreeMap::new(),
            startup_probe: None,
            liveness_probe: None,
            has_sql_proxy: false,
            declared_source_host: None,
            root_password_secrets: Vec::new(),
            secret_mounts: Vec::new(),
            option_files: Vec::new(),
            config_maps: BTreeSet::new(),
            pod_labels: BTreeMap::new(),
            pinned_node: None,
        },
    }
}

/// The `MariaDB` object of a healthy replication cluster named [`TEST_SET_NAME`].
pub fn healthy_operator_view() -> MariaDbObject {
    let condition = |name: &str, reason: &str, message: &str| Condition {
        name: name.to_owned(),
        status: Some(true),
        reason: reason.to_owned(),
        message: message.to_owned(),
        since: Some(noon()),
    };

    MariaDbObject {
        declared_image: DeclaredImage::NoOther,
        api_group: OperatorApiGroup::MariaDb,
        name: TEST_SET_NAME.to_owned(),
        namespace: "shop".to_owned(),
        uid: Uuid::from_u128(2000).to_string(),
        generation: 1,
        deletion_timestamp: None,
        spec: MariaDbSpec {
            image: Some("mariadb:10.11".to_owned()),
            replicas: 3,
            is_suspended: false,
            update_strategy: Some("ReplicasFirstPrimaryLast".to_owned()),
            partition: None,
            mode: ClusterMode::Replication,
            primary_index: Some(Ordinal::new(0)),
            auto_failover: Some(true),
            is_semi_sync: true,
            recovery_enabled: None,
            force_bootstrap_pod: None,
            min_cluster_size: None,
            max_scale_ref: None,
            data_plane_image: Some("ghcr.io/mariadb-operator/mariadb-operator:26.10.1".to_owned()),
            replica_bootstrap_backup: None,
            is_replica_recovery_enabled: false,
            maintenance: None,
            primary_cluster: None,
            point_in_time_recovery_ref: None,
        },
        status: MariaDbStatus {
            conditions: vec![
                condition("Ready", "StatefulSetReady", "Running"),
                condition("Updated", "Updated", "Updated"),
            ],
            current_primary: Some(Ordinal::new(0).name()),
            current_primary_index: Some(Ordinal::new(0)),
            roles: (0..3)
                .map(|ordinal| {
                    (
                        Ordinal::new(ordinal).name(),
                        if ordinal == 0 { "Primary" } else { "Replica" }.to_owned(),
                    )
                })
                .collect(),
            ..MariaDbStatus::default()
        },
    }
}

pub fn bound_claim(ordinal: u32) -> Claim {
    Claim {
        name: format!("data-{TEST_SET_NAME}-{ordinal}"),
        uid: Uuid::from_u128(u128::from(ordinal) + 100).to_string(),
        phase: "Bound".to_owned(),
        deletion_timestamp: None,
        owner_pod: None,
        capacity: Some("10Gi".to_owned()),
        storage_class: Some("standard".to_owned()),
        access_modes: vec!["ReadWriteOnce".to_owned()],
        volume_name: Some(format!("pv-{ordinal}")),
        is_blank: false,
        moved_from: None,
        unconfirmed_since: None,
        status_changed_at: None,
        selected_node: None,
        is_node_local: None,
        is_mounted_once: false,
        provisioner: None,
    }
}

pub fn ready_node(ordinal: u32) -> Node {
    Node {
        name: format!("node-{ordinal}"),
        readiness: NodeReady::Yes,
        is_cordoned: false,
        taints: Vec::new(),
        zone: None,
    }
}

pub fn app_labels() -> BTreeMap<String, String> {
    BTreeMap::from([("app".to_owned(), TEST_SET_NAME.to_owned())])
}

/// The IP address of a pod. These are the addresses of the recorded nodes n1, n2 and n3.
pub fn pod_ip(ordinal: u32) -> String {
    format!("127.0.0.{}", 11 + ordinal)
}

/// A StatefulSet that no other controller changes.
pub const NO_OTHER_CONTROLLERS: OtherControllers = OtherControllers {
    gitops_owner: None,
    helm_release: None,
    horizontal_autoscalers: Fact::Known(Vec::new()),
    vertical_autoscalers: Fact::Unknown(Why::NotRequested),
};
