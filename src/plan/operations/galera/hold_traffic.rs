//! `--hold-traffic`: clients cannot reach the bootstrap pod until the user has checked its data
//! (safety A10). The pod is never Ready, and the other members find it through the Service in
//! `spec.serviceName`, which publishes unready addresses.

use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Service;
use model::names::Ordinal;

use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;

use super::progress::RecoveryProgress;
use crate::engine::decision::action::Action;
use crate::engine::decision::{Step, StepId};

/// Refuses `--hold-traffic` if it cannot work with the cluster's Services. The option keeps the
/// bootstrap pod NotReady. The Services must therefore hide a NotReady pod from clients, but let
/// the other members find it.
///
/// # Errors
/// If the Services could not be read.
pub(crate) fn refuse_if_traffic_cannot_be_held(
    snapshot: &Snapshot,
) -> Result<Option<Refusal>, Why> {
    let set = snapshot.target_workload();
    let services = snapshot.objects.services.required()?;
    let refusal = |summary: String, evidence: String| {
        Some(Refusal::new(&rules::CANNOT_HOLD_TRAFFIC, summary).with_evidence([evidence]))
    };

    let governing_service = services
        .iter()
        .find(|service| service.name == set.service_name);
    if !governing_service.is_some_and(|service| service.publishes_not_ready_addresses) {
        let summary = format!(
            "the other members of {} would not find a bootstrap pod that is not Ready",
            set.name
        );
        return Ok(refusal(
            summary,
            format!(
                "service/{}: publishNotReadyAddresses is not true",
                set.service_name
            ),
        ));
    }

    let routes_to_unready_pods = |service: &&Service| {
        service.name != set.service_name && service.publishes_not_ready_addresses
    };
    Ok(services
        .iter()
        .find(routes_to_unready_pods)
        .and_then(|service| {
            let summary = format!(
                "service/{} also sends clients to pods of {} that are not Ready",
                service.name, set.name
            );
            refusal(
                summary,
                format!("service/{}: publishNotReadyAddresses is true", service.name),
            )
        }))
}

/// The step that pauses a `--hold-traffic` recovery so that the user can check the data. Returns
/// `None` without that option, or if the pause has already happened.
pub(crate) fn pause_for_data_check_step(
    snapshot: &Snapshot,
    recovery: &RecoveryProgress,
    bootstrap_node: Ordinal,
) -> Option<Step> {
    if !recovery.holds_traffic || recovery.has_paused_for_data_check {
        return None;
    }

    let name = &snapshot.target.name;
    let pod = bootstrap_pod_name(bootstrap_node);
    let description = (
        "stop here",
        format!(
            ", with {pod} alone, until you run `kubectl mariadb operation resume {name}`; then \
             the others join. Only the Service {} leads to this pod: the members find each \
             other by it",
            snapshot.workload_of(bootstrap_node).service_name
        ),
    );
    Some(Step::new(
        StepId::HoldTraffic,
        description,
        Action::PauseForDataCheck {
            ordinal: bootstrap_node,
        },
    ))
}

#[cfg(test)]
mod tests;
