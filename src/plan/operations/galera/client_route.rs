//! Keeps clients connected while the bootstrap pod hands over to the members of the StatefulSet.
//!
//! A Service for writers often selects one pod, which may be the last to start. Until that pod
//! serves, the Service follows one that does. In Galera, every member accepts writes.

use diagnose::manager::is_operator_active;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use diagnose::replication::primary_services::{ordinal_selected_by_service, select_pod_command};
use diagnose::report::command::NextCommand;
use model::cluster::member_lookup::{galera_state_of, member_pod};
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::writer_services;
use model::kubernetes::Service;
use model::names::Ordinal;

use super::progress::BootstrapProgress;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step, StepId};

/// Puts a change of a Service, or a wait for a Ready member, before `decision` if clients need it.
pub(super) fn keep_clients_connected(
    snapshot: &Snapshot,
    progress: &BootstrapProgress,
    bootstrap_node: Ordinal,
    decision: Decision,
) -> Decision {
    let next_step = match &decision {
        Decision::Proceed(plan) => plan.steps.first(),
        Decision::Refuse(_) => return decision,
        Decision::Done | Decision::Wait { .. } => None,
    };
    if next_step.is_some_and(|step| step.is_emergency) {
        return decision;
    }

    let is_bootstrap_pod = |member: &Ordinal| {
        member_pod(snapshot, *member).is_some_and(|pod| pod.name == bootstrap_pod_name(*member))
    };
    let (temporary, mut serving): (Vec<Ordinal>, Vec<Ordinal>) = (snapshot.members.keys())
        .filter(|member| is_serving(snapshot, **member))
        .partition(|member| is_bootstrap_pod(member));
    let is_handing_over =
        next_step.is_some_and(|step| step.id == StepId::EndBootstrapPod(bootstrap_node));
    if !temporary.is_empty() {
        if !is_handing_over {
            // The pod has the labels of the member whose host name it uses.
            serving.push((progress.recovery.borrowed_host_name_ordinal).unwrap_or(bootstrap_node));
        } else if serving.is_empty() {
            let why = "no other member is Ready yet to take over the clients";
            return wait_decision(why.to_owned(), MEMBER_JOIN_TIMEOUT);
        }
    }

    if is_operator_active(snapshot) {
        return decision;
    }

    for (service, selected) in movable_services(snapshot) {
        let moves = progress.service_moves.get(&service.name);
        let usual = moves
            .and_then(|moves| moves.first())
            .map_or(selected, |first| first.0);
        let choices = [usual, selected].into_iter().chain(serving.iter().copied());
        let wanted = choices.into_iter().find(|member| serving.contains(member));
        // Each move is tried once: the user may lack the permission, or a controller may revert it.
        if let Some(wanted) = wanted.filter(|wanted| *wanted != selected)
            && moves.and_then(|moves| moves.last()) != Some(&(selected, wanted))
        {
            return Decision::take(vec![move_step(service, selected, wanted)]);
        }
        if decision == Decision::Done
            && selected != usual
            && snapshot.is_desired(usual)
            && !serving.contains(&usual)
        {
            let why = format!(
                "{} is not Ready yet for Service {}",
                usual.name(),
                service.name
            );
            return wait_decision(why, MEMBER_JOIN_TIMEOUT);
        }
    }
    decision
}

/// The commands that give the moved Services their usual pods back.
pub(crate) fn commands_to_move_services_back(
    snapshot: &Snapshot,
    progress: &BootstrapProgress,
) -> Vec<NextCommand> {
    let command = |(service, selected): (&Service, Ordinal)| {
        let (usual, _) = *progress.service_moves.get(&service.name)?.first()?;
        (usual != selected).then(|| select_pod_command(snapshot, service, usual))
    };
    movable_services(snapshot).filter_map(command).collect()
}

/// The Services for writers that name one pod of this StatefulSet, unless Git would revert a change.
fn movable_services(snapshot: &Snapshot) -> impl Iterator<Item = (&Service, Ordinal)> {
    let services = writer_services(snapshot).into_iter();
    services
        .filter(|service| service.gitops.is_none())
        .filter_map(|service| Some((service, ordinal_selected_by_service(snapshot, service)?)))
        .filter(|(_, member)| member.belongs_to(&snapshot.target.name))
}

fn is_serving(snapshot: &Snapshot, member: Ordinal) -> bool {
    member_pod(snapshot, member).is_some_and(|pod| pod.is_ready && pod.deletion_timestamp.is_none())
        && galera_state_of(snapshot, member).is_some_and(|galera| galera.status.is_primary())
}

fn move_step(service: &Service, from: Ordinal, to: Ordinal) -> Step {
    let description = format!("point Service {} to {}", service.name, to.name());
    let action = Action::RouteClients {
        service: service.name.clone(),
        from,
        to,
    };
    Step::new(
        StepId::RouteClients(service.name.clone(), to),
        description,
        action,
    )
    .into_unconfirmed()
}

#[cfg(test)]
mod tests {
    use model::fact::Fact;
    use model::kubernetes::POD_NAME_LABEL;
    use model::testing::healthy_galera;

    use super::*;

    fn cluster_selecting(pod: &str, unready: &[u32]) -> Snapshot {
        let mut snapshot = healthy_galera();
        snapshot.objects.services = Fact::Known(vec![Service {
            name: "db-primary".to_owned(),
            is_headless: false,
            selector: [(POD_NAME_LABEL.to_owned(), pod.to_owned())].into(),
            publishes_not_ready_addresses: false,
            unchanged_ports: vec![3306],
            addresses: Vec::new(),
            external_name: None,
            gitops: None,
        }]);
        for ordinal in unready {
            pod_mut(&mut snapshot, *ordinal).is_ready = false;
        }
        snapshot
    }

    fn pod_mut(snapshot: &mut Snapshot, ordinal: u32) -> &mut model::kubernetes::Pod {
        let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
        member.pod.as_mut().unwrap()
    }

    /// Takes the next step, and returns its id.
    fn next(snapshot: &Snapshot, progress: &mut BootstrapProgress, decision: Decision) -> String {
        match keep_clients_connected(snapshot, progress, Ordinal::new(0), decision) {
            Decision::Proceed(plan) => {
                progress.record_step_start(&plan.steps[0]);
                plan.steps[0].id.to_string()
            }
            Decision::Wait { .. } => "wait".to_owned(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn the_service_moves_to_a_ready_member_before_the_bootstrap_pod_ends_and_returns_afterwards() {
        let first = Ordinal::new(0);
        let action = Action::DeleteBootstrapPod { ordinal: first };
        let end = Step::new(StepId::EndBootstrapPod(first), "end", action);
        let progress = &mut BootstrapProgress::default();
        let mut hand_over = |selected: &str, unready: &[u32]| {
            let mut snapshot = cluster_selecting(selected, unready);
            pod_mut(&mut snapshot, 0).name = bootstrap_pod_name(first);
            next(&snapshot, progress, Decision::take(vec![end.clone()]))
        };
        assert_eq!(hand_over("db-0", &[1, 2]), "wait");
        assert_eq!(hand_over("db-0", &[1]), "route db-primary to db-2");
        assert_eq!(
            hand_over("db-0", &[1]),
            end.id.to_string(),
            "a move is tried once"
        );
        assert_eq!(hand_over("db-2", &[]), end.id.to_string());

        let mut finish = |selected: &str, unready: &[u32]| {
            next(
                &cluster_selecting(selected, unready),
                progress,
                Decision::Done,
            )
        };
        assert_eq!(finish("db-2", &[0]), "wait");
        assert_eq!(finish("db-2", &[]), "route db-primary to db-0");
        assert_eq!(finish("db-0", &[]), "Done");
    }
}
