use super::*;
use crate::lifecycle::intent::Intent;
use crate::testing::{NewOperation, begin_test_operation, try_begin_operation};
use model::testing::{
    operator_condition, operator_managed_galera, operator_managed_replication, operator_view_mut,
    set_operator_suspension,
};

fn scale_to(replicas: u32) -> Intent {
    Intent::Scale(ScaleRequest {
        replicas,
        expected_current_replicas: None,
        existing_volume_policy: ExistingVolumePolicy::Refuse,
        accepted_loss: None,
    })
}

fn next_plan(snapshot: &Snapshot, scale: &NewOperation) -> Plan {
    match scale.decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => plan,
        other => panic!("{other:?}"),
    }
}

fn first_plan(snapshot: &Snapshot, replicas: u32) -> Plan {
    next_plan(
        snapshot,
        &begin_test_operation(&scale_to(replicas), snapshot),
    )
}

fn position_of(plan: &Plan, id: &str) -> usize {
    let position = plan
        .steps
        .iter()
        .position(|step| step.id.to_string().contains(id));
    position.unwrap_or_else(|| panic!("{id}: {plan:?}"))
}

#[test]
fn the_object_never_requests_more_members_than_exist() {
    let snapshot = operator_managed_galera();
    let out = first_plan(&snapshot, 5);
    assert!(position_of(&out, "suspend") < position_of(&out, "db-3"));
    assert!(position_of(&out, "db-4") < position_of(&out, "spec.replicas"));

    let back = first_plan(&snapshot, 2);
    assert!(position_of(&back, "suspend") < position_of(&back, "spec.replicas"));
    assert!(position_of(&back, "spec.replicas") < position_of(&back, "db-2"));
}

#[test]
fn the_plan_names_the_restarts_that_the_operator_will_do() {
    let mut snapshot = operator_managed_galera();
    let resume = first_plan(&snapshot, 5).steps.pop().unwrap();
    assert!(resume.is_irreversible && resume.id == StepId::ResumeOperator);
    assert!(
        resume
            .description
            .full
            .contains("restarts db-0, db-1, db-2, db-3, db-4")
    );

    operator_view_mut(&mut snapshot).spec.update_strategy = Some("OnDelete".to_owned());
    let resume = first_plan(&snapshot, 5).steps.pop().unwrap();
    assert!(!resume.description.full.contains("restarts"), "{resume:?}");
}

#[test]
fn nothing_is_scaled_before_the_operator_confirms_its_suspension() {
    let mut snapshot = operator_managed_galera();
    let scale = begin_test_operation(&scale_to(5), &snapshot);
    set_operator_suspension(&mut snapshot, true, false);
    assert!(matches!(
        scale.decide_next(&snapshot),
        Ok(Decision::Wait { .. })
    ));
}

#[test]
fn writers_leave_a_member_before_it_is_removed() {
    let mut snapshot = operator_managed_galera();
    let view = operator_view_mut(&mut snapshot);
    view.spec.primary_index = Some(Ordinal::new(2));
    view.status.current_primary_index = Some(Ordinal::new(2));
    let scale = begin_test_operation(&scale_to(2), &snapshot);
    let to = Ordinal::new(0);
    assert_eq!(
        next_plan(&snapshot, &scale).steps[0].action,
        Action::RequestOperatorSwitchover { to }
    );

    operator_view_mut(&mut snapshot).spec.primary_index = Some(to);
    assert!(matches!(
        scale.decide_next(&snapshot),
        Ok(Decision::Wait { .. })
    ));
}

#[test]
fn a_busy_operator_is_not_interrupted() {
    let mut snapshot = operator_managed_galera();
    let conditions = &mut operator_view_mut(&mut snapshot).status.conditions;
    conditions.retain(|condition| condition.name != "Updated");
    conditions.push(operator_condition("Updated", false, "Updating"));
    let refusal = try_begin_operation(&scale_to(5), &snapshot).unwrap_err();
    assert_eq!(refusal.unwrap().rule.code, "MDB774");
}

#[test]
fn the_operator_adds_replicas_only_from_a_template_and_on_new_volumes() {
    let mut snapshot = operator_managed_replication();
    let view = operator_view_mut(&mut snapshot);
    let with = |existing_volume_policy| ScaleRequest {
        replicas: 4,
        expected_current_replicas: None,
        existing_volume_policy,
        accepted_loss: None,
    };
    assert!(can_operator_scale(
        view,
        &with(ExistingVolumePolicy::Refuse)
    ));
    assert!(!can_operator_scale(
        view,
        &with(ExistingVolumePolicy::Reuse)
    ));

    view.spec.replica_bootstrap_backup = None;
    assert!(!can_operator_scale(
        view,
        &with(ExistingVolumePolicy::Refuse)
    ));
}
