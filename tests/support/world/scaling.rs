//! How mariadb-operator adds replicas to a cluster: a backup, its data in a new volume, one pod
//! more, and a replica that follows. One step per read, as 25.10.4 does it.

use serde_json::{Value, json};

use super::volumes::standalone_claim;
use super::{ClusterEngine, PodState, SimCluster};

/// The phase of the operator's scale-out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScaleOutPhase {
    #[default]
    Idle,
    BackingUp,
    /// The backup has ended, and is restored into the new volume next.
    Restoring,
    AddingPod,
    ConfiguringReplica,
}

impl SimCluster {
    /// Puts the cluster under an operator that can copy the data for new replicas.
    pub fn with_seeding_operator(self) -> Self {
        let mut cluster = self.with_active_operator();
        let operator = cluster.operator();
        operator.spec["replication"]["replica"] =
            json!({ "bootstrapFrom": { "physicalBackupTemplateRef": { "name": "db-model" } } });
        operator.set_condition(
            "ReplicationConfigured",
            "True",
            "ReplicationConfigured",
            "Replication configured",
        );
        cluster
    }

    fn scale_out_backup_name(&self) -> String {
        format!("{}-pb-scaleout", self.name)
    }

    /// Whether all pods of the set run and are Ready.
    pub(super) fn is_ready(&self) -> bool {
        (0..self.replicas).all(|ordinal| {
            self.members
                .get(&ordinal)
                .is_some_and(|item| item.pod == PodState::Running { ready: true })
        })
    }

    /// Advances the operator by one step for a replication cluster.
    pub(super) fn tick_replicas(&mut self) {
        let operator = self.operator();
        if operator.spec["suspend"] == true {
            operator.set_condition("Ready", "False", "Suspended", "Suspended");
            return;
        }

        let spec = operator.spec.clone();
        if self.apply_operator_spec(&spec) || !self.reconcile_roles() {
            return;
        }

        let replicas = u32::try_from(spec["replicas"].as_u64().unwrap()).unwrap();
        let ready = self.is_ready();
        let needs_more = replicas > self.replicas;
        let needs_fewer = replicas < self.replicas;

        match self.operator().scale_out_phase {
            ScaleOutPhase::ConfiguringReplica if needs_fewer => self.finish_scale_out(),
            ScaleOutPhase::ConfiguringReplica => self.configure_new_replica(),
            ScaleOutPhase::Idle if needs_more => self.begin_scale_out(replicas),
            ScaleOutPhase::Idle => {
                let ready_condition = if spec["maintenance"]["cordon"] == true {
                    ("False", "Cordoned", "Cordoned")
                } else if ready {
                    ("True", "StatefulSetReady", "Running")
                } else {
                    ("False", "StatefulSetNotReady", "Not ready")
                };
                let operator = self.operator();
                operator.set_condition(
                    "Ready",
                    ready_condition.0,
                    ready_condition.1,
                    ready_condition.2,
                );
                // The operator sets this even if nothing was scaled.
                if operator.is_condition_false("ScaledOut") {
                    operator.set_condition("ScaledOut", "True", "ScaledOut", "Scaled out");
                }
                if replicas < self.replicas {
                    self.scale_from_outside(replicas);
                }
            }
            _ if !needs_more => self.finish_scale_out(),
            ScaleOutPhase::BackingUp => self.finish_backup(),
            ScaleOutPhase::Restoring => self.restore_new_volume(),
            ScaleOutPhase::AddingPod => {
                self.operator().scale_out_phase = ScaleOutPhase::ConfiguringReplica;
                self.scale_from_outside(replicas);
            }
        }
    }

    fn begin_scale_out(&mut self, replicas: u32) {
        assert_eq!(
            replicas,
            self.replicas + 1,
            "under writes the first of several would stop with 1062"
        );

        let ready = self.is_ready();
        let next = self.replicas;
        let name = self.scale_out_backup_name();
        let has_stale_claim = self
            .members
            .get(&next)
            .is_some_and(|member| member.has_claim);
        let operator = self.operator();
        let gates = [
            "Updated",
            "ReplicationConfigured",
            "PrimarySwitched",
            "StorageResized",
        ];
        let failed_gate = gates
            .into_iter()
            .find(|name| operator.is_condition_false(name));
        assert!(
            ready && failed_gate.is_none(),
            "the set would grow without a copy: ready {ready}, {failed_gate:?}"
        );

        if has_stale_claim || operator.spec["replication"]["replica"]["bootstrapFrom"].is_null() {
            let message = "Scale out error: storage PVCs already exist";
            operator.set_condition("ScaledOut", "False", "ScaleOutError", message);
            operator.set_condition("Ready", "False", "ScaleOutError", message);
            return;
        }

        operator.set_condition("ScaledOut", "False", "ScalingOut", "Scaling out");
        operator.set_condition("Ready", "False", "ScalingOut", "Scaling out");
        operator.status["scaleOutInitialIndex"] = json!(next);
        operator.physical_backups.push(physical_backup_object(
            &name,
            "False",
            "JobRunning",
            "Running",
        ));
        operator.scale_out_phase = ScaleOutPhase::BackingUp;
    }

    fn finish_backup(&mut self) {
        let (name, has_leftover_claim) = (
            self.scale_out_backup_name(),
            self.volumes
                .other_claims
                .iter()
                .any(|item| item["metadata"]["name"] == self.scale_out_backup_name()),
        );
        assert!(
            !has_leftover_claim,
            "its node has no room for the backup's claim"
        );

        self.volumes
            .other_claims
            .push(standalone_claim(&name, &json!({})));
        let operator = self.operator();
        let fails = operator.backup_fails;
        // A failed backup has the condition Complete, too.
        let (reason, message) = if fails {
            ("JobFailed", "Failed")
        } else {
            ("JobComplete", "Success")
        };
        operator.physical_backups = vec![physical_backup_object(&name, "True", reason, message)];
        operator.scale_out_phase = ScaleOutPhase::Restoring;
    }

    fn restore_new_volume(&mut self) {
        if self.operator().backup_fails {
            return;
        }
        let next = self.replicas;
        if self.members.contains_key(&next) {
            let member = self.member(next);
            assert!(!member.has_claim, "it is asked before it begins");
            (member.has_claim, member.claim_recreations) = (true, member.claim_recreations + 1);
        } else {
            self.add_member(next);
        }
        self.as_replication().restore_from_donor(next, 1);
        self.operator().scale_out_phase = ScaleOutPhase::AddingPod;
    }

    fn configure_new_replica(&mut self) {
        let newest = self.replicas - 1;
        let primary = self.operator().status["currentPrimaryPodIndex"]
            .as_u64()
            .unwrap();
        let primary = u32::try_from(primary).unwrap();

        if !self.engine.is_running(newest) {
            return;
        }
        if let ClusterEngine::Gtid(replication) = &mut self.engine {
            replication.server(newest).read_only = true;
            replication.set_source(newest, primary);
            replication.start_sql_thread(newest);
        }
        self.finish_scale_out();
    }

    /// Ends the scale-out, whether it was completed or cancelled.
    fn finish_scale_out(&mut self) {
        let operator = self.operator();
        operator
            .status
            .as_object_mut()
            .unwrap()
            .remove("scaleOutInitialIndex");
        operator.physical_backups.clear();
        operator.set_condition("ScaledOut", "True", "ScaledOut", "Scaled out");
        operator.scale_out_phase = ScaleOutPhase::Idle;
    }
}

fn physical_backup_object(name: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({
        "metadata": { "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "creationTimestamp": "2026-01-02T03:05:00Z" },
        "spec": { "mariaDbRef": { "name": "db" } },
        "status": { "conditions": [
            { "type": "Complete", "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-01-02T03:05:00Z" },
        ] },
    })
}
