//! How mariadb-operator 26.6.0 moves the primary, and keeps the roles of its servers.

use serde_json::{Value, json};

use super::{ClusterEngine, SimCluster};

impl SimCluster {
    /// Puts a replication cluster under that version, with or without an archive of binary logs.
    pub fn with_operator_26(self, has_archive: bool) -> Self {
        let mut cluster = self.with_seeding_operator();
        cluster.as_replication().log_only_own_transactions();
        let operator = cluster.operator();
        operator.resets_read_only = true;
        operator.spec["replication"]["agent"]["image"] = json!("mariadb-operator:26.6.0");
        if has_archive {
            operator.spec["pointInTimeRecoveryRef"] = json!({"name": "pitr"});
        }
        cluster
    }

    /// The primary in the status of the object, and the one in its spec.
    fn current_and_wanted_primary(&self) -> Option<(u32, u32)> {
        let operator = (self.operator.as_ref())
            .filter(|operator| operator.is_active && operator.spec["suspend"] != true)?;
        let index = |value: &Value| value.as_u64().map(|index| u32::try_from(index).unwrap());
        let mode = match self.engine {
            ClusterEngine::Galera(_) => "galera",
            ClusterEngine::Gtid(_) => "replication",
        };
        let wanted = index(&operator.spec[mode]["primary"]["podIndex"])?;
        Some((index(&operator.status["currentPrimaryPodIndex"])?, wanted))
    }

    /// Performs the operator's pending switchover. One that has failed hangs for good.
    pub fn move_primary(&mut self) {
        let Some((from, to)) = (self.current_and_wanted_primary()).filter(|(from, to)| from != to)
        else {
            return;
        };
        let pod = self.pod_name(to);
        if matches!(self.engine, ClusterEngine::Gtid(_)) {
            let operator = self.operator();
            if operator.is_condition_false("PrimarySwitched") {
                return;
            }
            operator.own_switchover_count += 1;
            let has_archive = operator.spec["pointInTimeRecoveryRef"].is_object();
            if let Err(error) = (self.as_replication()).switch_by_operator(from, to, has_archive) {
                let operator = self.operator();
                let switching = format!("Switching primary to '{pod}'");
                operator.set_condition("PrimarySwitched", "False", "SwitchPrimary", &switching);
                let error = format!("error in switchover reconcile phase: {error}");
                operator.set_condition("Ready", "False", "Failed", &error);
                return;
            }
            self.client_service_target = Some(to);
        }

        let operator = self.operator();
        operator.status["currentPrimaryPodIndex"] = json!(to);
        operator.status["currentPrimary"] = json!(pod);
    }

    /// Returns whether the operator goes on to its other work.
    pub(super) fn reconcile_roles(&mut self) -> bool {
        self.move_primary();
        let Some((primary, wanted)) = self.current_and_wanted_primary() else {
            return true;
        };
        if primary == wanted && self.operator().resets_read_only && self.is_ready() {
            self.client_service_target = Some(primary);
            for ordinal in 0..self.replicas {
                self.as_replication().server(ordinal).read_only = ordinal != primary;
            }
        }
        primary == wanted
    }

    /// Applies a merge patch to the status of the `MariaDB` object, and returns the object.
    pub(super) fn patch_operator_status(&mut self, status: &Value, is_dry_run: bool) -> Value {
        for (field, value) in status.as_object().unwrap().iter().filter(|_| !is_dry_run) {
            self.operator().status[field] = value.clone();
        }
        self.operator_objects("mariadbs").remove(0)
    }
}
