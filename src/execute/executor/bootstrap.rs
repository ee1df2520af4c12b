//! The steps that create and delete the pod that bootstraps a Galera cluster.

use api::PodRef;
use api::writes::{ChangeFailure, ResourceKind, create_object, delete_object, read_object};
use diagnose::manifests::helper::bootstrap_pod;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use diagnose::manifests::helper::server_option::ServerOption;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::executor::server::execute_idempotent;

use super::StepExecutor;

/// The settings for creating the temporary pod that bootstraps a Galera cluster.
#[derive(Clone, Copy)]
pub(super) struct BootstrapPodRequest {
    /// The member whose volumes the pod mounts.
    pub ordinal: Ordinal,
    /// The member whose host name the pod has.
    pub host_name_ordinal: Ordinal,
    /// Whether clients are kept away from the pod.
    pub should_keep_clients_away: bool,
}

impl StepExecutor<'_> {
    pub(super) async fn create_bootstrap_pod(
        &self,
        snapshot: &Snapshot,
        request: BootstrapPodRequest,
    ) -> Result<(), ChangeFailure> {
        let BootstrapPodRequest {
            ordinal,
            host_name_ordinal,
            should_keep_clients_away,
        } = request;
        let set = snapshot.target_workload();
        let pod = match bootstrap_pod::build_bootstrap_pod_with_host_name(
            set,
            &self.template_of(snapshot, ordinal),
            (ordinal, host_name_ordinal),
            should_keep_clients_away,
            ServerOption::Bootstrap,
        ) {
            Ok(pod) => pod,
            // The trial start comes first, and refuses for the same reason.
            Err(_) if self.api.is_dry_run() => return Ok(()),
            Err(why) => return Err(ChangeFailure::Rejected(why.to_string())),
        };

        match create_object(self.api, ResourceKind::Pods, &set.namespace, &pod).await {
            Err(ChangeFailure::AlreadyExists) => {
                let name = bootstrap_pod_name(ordinal);
                let found =
                    read_object(self.api, ResourceKind::Pods, &set.namespace, &name).await?;
                let is_ours = found["metadata"]["labels"][bootstrap_pod::BOOTSTRAP_POD_LABEL]
                    == set.name.as_str();
                if is_ours {
                    Ok(())
                } else {
                    Err(ChangeFailure::Rejected(format!(
                        "there is a pod {name} that this plugin did not create"
                    )))
                }
            }
            // The server ends when this pod is deleted, so a container that a service mesh adds
            // does no harm.
            created => created.map(drop),
        }
    }

    pub(super) async fn stop_bootstrap_node(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let name = bootstrap_pod_name(ordinal);
        let member = snapshot.members.get(&ordinal);
        let pod = member
            .and_then(|member| member.pod.as_ref())
            .filter(|pod| pod.name == name);
        let uid = pod
            .map(|pod| pod.uid.as_str())
            .ok_or(ChangeFailure::NotFound)?;

        if member.is_some_and(|member| member.server.as_result().is_ok()) {
            // Process 1 may not pass SIGTERM on, and of two members the other one stays Primary
            // only after a graceful shutdown. If this fails, the deletion of the pod shuts the
            // server down, or kills it.
            let container = PodRef {
                name: name.clone(),
                ..PodRef::for_member(snapshot, ordinal)
            };
            execute_idempotent(self.api, &container, &["SHUTDOWN"])
                .await
                .ok();
        }

        delete_object(
            self.api,
            ResourceKind::Pods,
            &snapshot.target.namespace,
            &name,
            uid,
        )
        .await
    }
}
