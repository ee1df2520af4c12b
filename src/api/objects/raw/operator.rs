//! Objects of mariadb-operator. Their fields have moved between releases, so each is read by its
//! path. One that does not exist or has another type is absent, and does not affect the others.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use uuid::Uuid;

use crate::objects::BackupOwner;
use ::model::fact::{Fact, Why};
use ::model::galera::position::GaleraPosition;
use ::model::names::Ordinal;
use ::model::operator as model;

use super::{ObjectMetadata, RawCondition};

/// A `MariaDB` object of any API group of mariadb-operator.
#[derive(Deserialize)]
pub(crate) struct RawMariaDb {
    metadata: ObjectMetadata,
    #[serde(default)]
    spec: Value,
    #[serde(default)]
    status: Value,
}

impl RawMariaDb {
    pub(crate) fn into_model(self, api_group: model::OperatorApiGroup) -> model::MariaDbObject {
        let Self {
            metadata,
            spec,
            status,
        } = self;
        model::MariaDbObject {
            api_group,
            declared_image: metadata.declared_image(""),
            name: metadata.name.clone(),
            namespace: metadata.namespace,
            uid: metadata.uid,
            generation: metadata.generation,
            deletion_timestamp: metadata.deletion_timestamp,
            spec: parse_spec(&metadata.name, &spec),
            status: parse_status(&metadata.name, &status),
        }
    }
}

fn parse_spec(name: &str, spec: &Value) -> model::MariaDbSpec {
    let is_on = |mode: &str| bool_at(spec, &format!("/{mode}/enabled")) == Some(true);
    let (mode, block) = if is_on("galera") {
        (model::ClusterMode::Galera, "/galera")
    } else if is_on("replication") {
        (model::ClusterMode::Replication, "/replication")
    } else {
        (model::ClusterMode::Standalone, "/none")
    };
    let block = spec.pointer(block).unwrap_or(&Value::Null);

    // Up to v0.0.25, the image is an object with repository and tag.
    let image = string_at(spec, "/image").or_else(|| {
        Some(format!(
            "{}:{}",
            string_at(spec, "/image/repository")?,
            string_at(spec, "/image/tag")?
        ))
    });

    model::MariaDbSpec {
        image,
        // The API server adds the default to every object.
        replicas: u32_at(spec, "/replicas").unwrap_or(1),
        is_suspended: bool_at(spec, "/suspend").unwrap_or(false),
        update_strategy: string_at(spec, "/updateStrategy/type"),
        partition: u32_at(spec, "/updateStrategy/rollingUpdate/partition"),
        mode,
        primary_index: u32_at(block, "/primary/podIndex").map(|number| Ordinal::of(name, number)),
        auto_failover: bool_at(block, "/primary/autoFailover")
            .or_else(|| bool_at(block, "/primary/automaticFailover")),
        is_semi_sync: bool_at(block, "/semiSyncEnabled").unwrap_or(true),
        recovery_enabled: bool_at(block, "/recovery/enabled"),
        force_bootstrap_pod: string_at(block, "/recovery/forceClusterBootstrapInPod"),
        min_cluster_size: block
            .pointer("/recovery/minClusterSize")
            .and_then(scalar_to_string),
        max_scale_ref: string_at(spec, "/maxScaleRef/name"),
        data_plane_image: string_at(block, "/agent/image")
            .or_else(|| string_at(block, "/initContainer/image")),
        replica_bootstrap_backup: string_at(
            block,
            "/replica/bootstrapFrom/physicalBackupTemplateRef/name",
        ),
        is_replica_recovery_enabled: bool_at(block, "/replica/recovery/enabled").unwrap_or(false),
        maintenance: spec.pointer("/maintenance").and_then(parse_maintenance),
        primary_cluster: string_at(spec, "/multiCluster/primary").filter(|_| is_on("multiCluster")),
        point_in_time_recovery_ref: string_at(spec, "/pointInTimeRecoveryRef/name"),
    }
}

fn parse_maintenance(mode: &Value) -> Option<model::MaintenanceMode> {
    let is_on = |part: &str| bool_at(mode, part) == Some(true);
    is_on("/enabled").then(|| model::MaintenanceMode {
        is_cordoned: is_on("/cordon"),
        drains_connections: is_on("/drainConnections"),
        read_only: is_on("/readOnly"),
    })
}

fn parse_status(name: &str, status: &Value) -> model::MariaDbStatus {
    let roles = status
        .pointer("/replication/roles")
        .or_else(|| status.pointer("/replicationStatus"));
    model::MariaDbStatus {
        conditions: parse_conditions(status),
        current_primary: string_at(status, "/currentPrimary"),
        current_primary_index: u32_at(status, "/currentPrimaryPodIndex")
            .map(|number| Ordinal::of(name, number)),
        primary_failing_since: timestamp_at(status, "/currentPrimaryFailingSince"),
        roles: parse_map(roles, |role| role.as_str().map(str::to_owned)),
        recovery: status.pointer("/galeraRecovery").map(parse_recovery),
        scale_out_initial_index: u32_at(status, "/scaleOutInitialIndex")
            .map(|number| Ordinal::of(name, number)),
        server_certificate_not_after: timestamp_at(status, "/tls/serverCert/notAfter"),
        last_archived_gtid: string_at(status, "/pointInTimeRecovery/lastArchivedGtid")
            .and_then(|gtid| gtid.parse().ok()),
    }
}

fn parse_recovery(recovery: &Value) -> model::GaleraRecovery {
    let state = |entry: &Value| {
        let safe_to_bootstrap = bool_at(entry, "/safeToBootstrap")?;
        Some(model::RecordedGrastate {
            position: parse_galera_position(entry)?,
            safe_to_bootstrap,
        })
    };

    model::GaleraRecovery {
        grastates: parse_map(recovery.pointer("/state"), state),
        recovered_positions: parse_map(recovery.pointer("/recovered"), parse_galera_position),
        bootstrap_pod: string_at(recovery, "/bootstrap/pod"),
        bootstrap_at: timestamp_at(recovery, "/bootstrap/time"),
        has_restarted_pods: bool_at(recovery, "/podsRestarted").unwrap_or(false),
    }
}

fn parse_galera_position(entry: &Value) -> Option<GaleraPosition> {
    let uuid: Uuid = string_at(entry, "/uuid")?.parse().ok()?;
    let seqno = entry.pointer("/seqno")?.as_i64()?;
    Some(GaleraPosition {
        uuid,
        seqno: u64::try_from(seqno).ok(),
        gtid: None,
    })
}

fn parse_conditions(status: &Value) -> Vec<model::Condition> {
    let read = |condition: &Value| {
        RawCondition::deserialize(condition)
            .ok()
            .map(RawCondition::into_operator_condition)
    };
    status
        .pointer("/conditions")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(read)
        .collect()
}

impl RawCondition {
    fn into_operator_condition(self) -> model::Condition {
        let status = match self.status.as_str() {
            "True" => Some(true),
            "False" => Some(false),
            _ => None,
        };

        let Self {
            r#type: name,
            reason,
            message,
            last_transition_time: since,
            ..
        } = self;
        model::Condition {
            name,
            status,
            reason,
            message,
            since,
        }
    }
}

/// A `Backup` or `PhysicalBackup`.
#[derive(Deserialize)]
pub(crate) struct RawOperatorBackup {
    metadata: ObjectMetadata,
    #[serde(default)]
    spec: Value,
    #[serde(default)]
    status: Value,
}

impl RawOperatorBackup {
    /// Converts to `(namespace, (cluster name, backup))`. Returns `None` unless the backup refers
    /// to a `MariaDB` object in its own namespace.
    pub(crate) fn into_model(
        self,
        kind: model::BackupKind,
    ) -> Option<(String, (String, model::OperatorBackup))> {
        let Self {
            metadata,
            spec,
            status,
        } = self;
        let cluster = string_at(&spec, "/mariaDbRef/name")?;
        if string_at(&spec, "/mariaDbRef/namespace")
            .is_some_and(|namespace| namespace != metadata.namespace)
        {
            return None;
        }

        let backup = model::OperatorBackup {
            kind,
            storage_location: storage_address(&spec, &metadata.name),
            name: metadata.name,
            uid: metadata.uid,
            created_at: metadata.creation_timestamp,
            schedule: string_at(&spec, "/schedule/cron"),
            ignores_global_priv: bool_at(&spec, "/ignoreGlobalPriv"),
            own_retention: (metadata.labels.get(::model::schedules::SCHEDULE_LABEL))
                .and_then(|_| string_at(&spec, "/maxRetention")),
            time_zone: string_at(&spec, "/timeZone"),
            is_suspended: bool_at(&spec, "/schedule/suspend").unwrap_or(false),
            complete_condition: parse_conditions(&status)
                .into_iter()
                .find(|condition| condition.name == "Complete"),
            last_scheduled_at: timestamp_at(&status, "/lastScheduleTime"),
            last_one_off_success_at: metadata
                .annotations
                .backup_copy_succeeded_at
                .and_then(|at| at.parse().ok()),
            runs: Fact::Unknown(Why::NotRequested),
        };
        Some((metadata.namespace, (cluster, backup)))
    }
}

/// The address of a backup's storage, such as `s3://bucket/prefix` or `pvc/name`. A PVC that the
/// operator creates is named after the backup object.
fn storage_address(spec: &Value, name: &str) -> Option<String> {
    let bucket = string_at(spec, "/storage/s3/bucket").map(|bucket| {
        format!(
            "s3://{bucket}/{}",
            string_at(spec, "/storage/s3/prefix").unwrap_or_default()
        )
    });
    let claim_name = string_at(spec, "/storage/volume/persistentVolumeClaim/claimName");
    let claim = claim_name.or_else(|| {
        spec.pointer("/storage/persistentVolumeClaim")
            .map(|_| name.to_owned())
    });
    let snapshots = spec
        .pointer("/storage/volumeSnapshot")
        .map(|_| "volumesnapshot/".to_owned());

    bucket
        .or(claim.map(|claim| format!("pvc/{claim}")))
        .or(snapshots)
}

/// A Job that runs a backup.
#[derive(Deserialize)]
pub(crate) struct RawBackupJob {
    metadata: ObjectMetadata,
    #[serde(default)]
    status: RawJobStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RawJobStatus {
    start_time: Option<Timestamp>,
    completion_time: Option<Timestamp>,
    conditions: Vec<RawCondition>,
}

impl RawBackupJob {
    /// Converts to `(namespace, (owner, backup run))`. Returns `None` unless the Job is owned by a
    /// backup object or a CronJob.
    pub(crate) fn into_model(mut self) -> Option<(String, (BackupOwner, model::BackupRun))> {
        let owner = self.metadata.take_controller_reference()?;
        let owner = match owner.kind.as_str() {
            "Backup" | "PhysicalBackup" => BackupOwner::BackupObjectUid(owner.uid),
            "CronJob" => BackupOwner::CronJob(owner.name),
            _ => return None,
        };

        let condition = |name: &str| {
            self.status
                .conditions
                .iter()
                .find(|found| found.r#type == name && found.status == "True")
        };
        let state = match (condition("Failed"), condition("Complete")) {
            (Some(failed), _) => model::BackupRunState::Failed {
                at: failed.last_transition_time,
                reason: failed.description(),
            },
            (None, Some(_)) => model::BackupRunState::Succeeded {
                at: self.status.completion_time,
            },
            (None, None) => model::BackupRunState::Running,
        };

        let started_at = self.status.start_time.or(self.metadata.creation_timestamp);
        let run = model::BackupRun {
            job: self.metadata.name,
            started_at,
            state,
        };
        Some((self.metadata.namespace, (owner, run)))
    }
}

fn string_at(value: &Value, path: &str) -> Option<String> {
    value
        .pointer(path)?
        .as_str()
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

/// Formats a JSON number or string as a string.
fn scalar_to_string(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

fn bool_at(value: &Value, path: &str) -> Option<bool> {
    value.pointer(path)?.as_bool()
}

fn u32_at(value: &Value, path: &str) -> Option<u32> {
    value.pointer(path)?.as_u64()?.try_into().ok()
}

fn timestamp_at(value: &Value, path: &str) -> Option<Timestamp> {
    value.pointer(path)?.as_str()?.parse().ok()
}

fn parse_map<T>(
    map: Option<&Value>,
    read: impl Fn(&Value) -> Option<T>,
) -> std::collections::BTreeMap<String, T> {
    let entries = map.and_then(Value::as_object).into_iter().flatten();
    entries
        .filter_map(|(pod, entry)| Some((pod.clone(), read(entry)?)))
        .collect()
}
