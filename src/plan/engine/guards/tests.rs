use proptest::prelude::*;
use serde_json::json;

use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::rules::operations as rules;
use diagnose::volumes::pod_loss::loss_with_pod;
use model::cluster::snapshot::Snapshot;
use model::containers::image_profile::ImageProfile;
use model::fact::Fact;
use model::kubernetes::{Claim, Service, VolumeSource};
use model::names::Ordinal;
use model::passwords::account::LoginOutcome::{Accepted, WrongPassword};
use model::passwords::{CheckedCredentials, CredentialRole};
use model::testing::{
    bound_claim, galera_state_mut, gtid_variables, healthy_galera, healthy_replication,
    member_files_mut, noon, probed, replication_in_two_sets, server_report_mut,
    single_server_snapshot,
};

use crate::engine::checks::donor::{Recipient, choose_donor};
use crate::engine::decision::Decision;
use crate::engine::decision::effect::Effect::{self, Copies, Holds, Removes, Replaces, Starts};
use crate::lifecycle::intent::Intent;
use crate::operations::hold::release_command;
use crate::testing::{begin_test_operation, try_begin_operation};

use super::*;

fn db(number: u32) -> Ordinal {
    Ordinal::new(number)
}

fn impact<'a>(snapshot: &'a Snapshot, effects: &[Effect]) -> Impact<'a> {
    Impact {
        effects: effects.to_vec(),
        ..Impact::of_steps(snapshot, &[], &[])
    }
}

/// The first objection to a step of a restart: a code, or its text.
fn objection(snapshot: &Snapshot, effects: &[Effect]) -> Option<String> {
    let objections = find_objections(Goal::Restart, &impact(snapshot, effects), Scope::NextStep);
    objections.unwrap().into_iter().next().map(|it| match it {
        Objection::Refusal(refusal) => refusal.rule.code.to_owned(),
        Objection::Wait(text) => text,
        Objection::Warning(note) => note.to_string(),
    })
}

fn delete_pvc(snapshot: &mut Snapshot, member: Ordinal) {
    let name = snapshot.claim_names(member).next().unwrap();
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("no PVCs")
    };
    claims.retain(|it| it.name != name);
    claims.push(Claim {
        name,
        deletion_timestamp: Some(noon()),
        ..bound_claim(0)
    });
}

fn end_server(snapshot: &mut Snapshot, member: Ordinal) {
    snapshot.members.get_mut(&member).unwrap().server =
        Fact::Unknown(Why::NotRunning("ended".to_owned()));
}

#[test]
fn a_deleted_pvc_keeps_its_pod_and_the_other_copies() {
    let mut snapshot = healthy_replication();
    delete_pvc(&mut snapshot, db(0));
    for effect in [Replaces(db(0)), Holds(db(0)), Removes(db(2))] {
        assert_eq!(
            objection(&snapshot, &[effect]).unwrap(),
            "MDB709",
            "{effect:?}"
        );
    }
    assert_eq!(
        objection(&snapshot, &[Starts(db(3))]),
        None,
        "a further copy helps"
    );
}

#[test]
fn a_pvc_that_is_deleted_during_an_operation_stops_its_next_step() {
    let mut snapshot = single_server_snapshot();
    let restart = begin_test_operation(&Intent::Restart(None), &snapshot).into_operation();
    assert!(matches!(
        restart.decide_next(&snapshot),
        Ok(Decision::Proceed(_))
    ));

    delete_pvc(&mut snapshot, db(0));
    assert!(
        matches!(restart.decide_next(&snapshot), Ok(Decision::Refuse(it)) if it.rule == &rules::CLAIM_BEING_DELETED)
    );
}

#[test]
fn one_of_two_members_is_not_killed_unless_it_is_down() {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().replicas = 2;
    member_files_mut(&mut snapshot, 1).is_killed_on_pod_stop = true;
    assert_eq!(objection(&snapshot, &[Holds(db(1))]).unwrap(), "MDB765");

    // The hook may shut the server down.
    let mut with_hook = snapshot.clone();
    with_hook.target_workload_mut().pod_layout.has_pre_stop_hook = true;
    assert_eq!(objection(&with_hook, &[Holds(db(1))]), None);

    end_server(&mut snapshot, db(1));
    assert_eq!(objection(&snapshot, &[Holds(db(1))]), None);
    assert_eq!(impact(&snapshot, &[Holds(db(1))]).interrupted().count(), 0);
}

#[test]
fn only_a_server_that_comes_back_is_rehearsed() {
    let snapshot = single_server_snapshot();
    let count = |effects: &[Effect]| impact(&snapshot, effects).interrupted().count();
    assert_eq!(count(&[Holds(db(0))]), 1);
    assert_eq!(count(&[Removes(db(0)), Starts(db(0))]), 1);
    assert_eq!(count(&[Removes(db(0)), Replaces(db(0))]), 0);
}

#[test]
fn a_restart_waits_while_the_others_cannot_do_without_the_member() {
    let mut snapshot = healthy_galera();
    assert_eq!(objection(&snapshot, &[Replaces(db(2))]), None);
    assert_eq!(objection(&snapshot, &[Removes(db(2))]), None);
    galera_state_mut(&mut snapshot, 0).status.evs_state = Some("GATHER".to_owned());
    assert!(objection(&snapshot, &[Removes(db(2))]).is_some());
    assert!(
        objection(&snapshot, &[Replaces(db(2))])
            .unwrap()
            .starts_with("db-2: ")
    );
}

#[test]
fn a_replica_with_errant_transactions_is_no_donor() {
    let mut snapshot = healthy_replication();
    let donor = |snapshot: &Snapshot| {
        choose_donor(snapshot, Some(db(0)), Recipient::New(db(3)))
            .unwrap()
            .0
    };
    assert_eq!(donor(&snapshot), db(2));

    server_report_mut(&mut snapshot, 2).gtid_variables = gtid_variables("7-77-1", "");
    assert_eq!(donor(&snapshot), db(1));
    assert_eq!(
        objection(
            &snapshot,
            &[Copies {
                from: db(2),
                to: db(3)
            }]
        )
        .unwrap(),
        "db-2 cannot be copied: it has transactions that the primary lacks"
    );
}

#[test]
fn advice_that_would_delete_the_data_is_withdrawn() {
    let safe = single_server_snapshot();
    let mut ephemeral = safe.clone();
    ephemeral.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
    let advising = |command: &NextCommand| {
        Refusal::new(&rules::ROLLOUT, "a fault")
            .with_command(command.clone())
            .suggest(Verb::Resume, "db")
    };

    for harmful in &[
        SpecChange::Edit.of("statefulset/db"),
        NextCommand::delete_pods(["web-0", "db-0"]),
        SpecChange::Scale(0).of_stateful_set("db"),
        SpecChange::Merge(json!({"template": {}})).of_stateful_set("db"),
        SpecChange::Merge(json!({"myCnf": ""})).of("mariadb db"),
    ] {
        assert_eq!(advising(harmful).with_safe_advice(&safe), advising(harmful));
        let commands = advising(harmful)
            .with_safe_advice(&ephemeral)
            .suggested_commands;
        assert_eq!(commands, [Verb::MovePvc.command("db")], "{harmful:?}");
    }
    for harmless in &[
        SpecChange::Edit.of("configmap/db"),
        SpecChange::Restart.of("deployment/web"),
        SpecChange::Scale(1).of_stateful_set("db"),
        SpecChange::retain_pvcs("whenScaled").of_stateful_set("db"),
    ] {
        assert_eq!(
            advising(harmless).with_safe_advice(&ephemeral),
            advising(harmless)
        );
    }
}

#[test]
fn a_reserved_volume_allows_a_new_pod_but_no_helper() {
    let mut snapshot = single_server_snapshot();
    delete_pvc(&mut snapshot, db(0));
    let release = release_command(&snapshot, db(0));
    snapshot.storage.retained_volumes = [("pv-0".to_owned(), None)].into();
    assert_eq!(objection(&snapshot, &[Starts(db(0))]).unwrap(), "MDB709");
    assert!(release.data_loss(&snapshot).is_some());

    snapshot.storage.retained_volumes = [("pv-0".to_owned(), Some("data-db-0".to_owned()))].into();
    assert_eq!(objection(&snapshot, &[Starts(db(0))]), None);
    assert_eq!(release.data_loss(&snapshot), None);
    assert_eq!(
        objection(&snapshot, &[Effect::Mounts(db(0))]).unwrap(),
        "MDB709"
    );

    // The next PVC would be too large for the volume.
    snapshot.target_workload_mut().claim_template_sizes =
        [("data".to_owned(), "9Ti".parse().unwrap())].into();
    assert_eq!(objection(&snapshot, &[Replaces(db(0))]).unwrap(), "MDB709");
}

#[test]
fn no_member_is_added_whose_keys_would_be_missing() {
    let mut snapshot = healthy_galera();
    let objections = |snapshot: &Snapshot, effect| {
        volumes::keep_encryption_keys(&impact(snapshot, &[effect])).unwrap()
    };
    assert_eq!(objections(&snapshot, Starts(db(3))), None);

    server_report_mut(&mut snapshot, 0).key_file = Some("/var/lib/mysql/keys.txt".to_owned());
    assert!(objections(&snapshot, Starts(db(3))).is_some());
    assert_eq!(objections(&snapshot, Replaces(db(2))), None);
}

#[test]
fn a_replica_does_not_start_writable_behind_the_only_service() {
    let mut snapshot = healthy_replication();
    member_files_mut(&mut snapshot, 2).starts_read_only = Some(false);
    let selector = snapshot.target_workload().selector.clone();
    snapshot.target_workload_mut().pod_layout.pod_labels = selector.clone();
    let headless = snapshot.objects.services.as_result().unwrap()[0].clone();
    let mut objection_with = |name: &str, effect| {
        let service = Service {
            name: name.to_owned(),
            is_headless: false,
            selector: selector.clone(),
            ..headless.clone()
        };
        snapshot.objects.services = Fact::Known(vec![service]);
        objection(&snapshot, &[effect])
    };

    for effect in [Replaces(db(2)), Holds(db(2)), Starts(db(3))] {
        assert_eq!(objection_with("sql", effect).unwrap(), "MDB813");
        assert!(
            objection_with("sql-read", effect)
                .unwrap()
                .contains("lacks read_only")
        );
    }
    assert_eq!(objection_with("sql", Removes(db(2))), None);
}

#[test]
fn the_files_of_a_crashed_server_are_lost_with_its_empty_dir() {
    let mut snapshot = healthy_replication();
    snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
    end_server(&mut snapshot, db(0));
    snapshot.members.get_mut(&db(0)).unwrap().data_dir = Fact::Unknown(Why::NotRequested);
    let commands = loss_with_pod(&snapshot, db(0)).unwrap().suggested_commands;
    assert_eq!(
        commands.last().unwrap().words()[..3],
        ["backup", "verify", "db-0.tar"]
    );
    let advice =
        Refusal::new(&rules::ROLLOUT, "a fault").with_command(NextCommand::delete_pods(["db-0"]));
    assert!(advice.with_safe_advice(&snapshot).evidence[0].contains("starts EMPTY"));
}

#[test]
fn a_restart_is_refused_only_if_it_would_lock_a_probe_or_root_out() {
    let judge = |snapshot, effect: fn(Ordinal) -> Effect, checked: &CheckedCredentials| {
        let mut impact = Impact::of_steps(snapshot, &[], &[]);
        impact.effects.push(effect(Ordinal::new(0)));
        judge_pod_passwords(&impact, checked)
    };
    let snapshot = healthy_replication();
    let mut changed = probed(&[(WrongPassword, Accepted)]);
    let Some(Objection::Refusal(refusal)) = judge(&snapshot, Effect::Replaces, &changed) else {
        panic!("no refusal")
    };
    assert_eq!(
        refusal.suggested_commands,
        [Verb::ResetPassword.command("db")]
    );
    assert!(matches!(
        judge(&snapshot, Effect::Removes, &changed),
        Some(Objection::Warning(_))
    ));

    let mut sclorg = snapshot.clone();
    sclorg.target_workload_mut().pod_layout.profile =
        ImageProfile::detect("sclorg/mariadb", &[], &[]);
    assert_eq!(judge(&sclorg, Effect::Replaces, &changed), None);

    changed.credentials[0].credential.uses[0].probes.clear();
    assert!(matches!(
        judge(&snapshot, Effect::Replaces, &changed),
        Some(Objection::Refusal(_))
    ));
    assert_eq!(judge(&sclorg, Effect::Replaces, &changed), None);
    let lost_already = probed(&[(WrongPassword, WrongPassword)]);
    assert_eq!(judge(&snapshot, Effect::Replaces, &lost_already), None);
    changed.credentials[0].credential.role = CredentialRole::Replication;
    assert_eq!(judge(&snapshot, Effect::Replaces, &changed), None);
}

#[test]
fn a_restart_warns_if_the_declared_password_of_root_is_unknown() {
    let snapshot = healthy_replication();
    let mut impact = Impact::of_steps(&snapshot, &[], &[]);
    impact.effects.push(Effect::Replaces(Ordinal::new(0)));
    let mut checked = probed(&[(Accepted, Accepted)]);
    checked.credentials[0].credential.uses[0].probes.clear();
    assert_eq!(judge_pod_passwords(&impact, &checked), None);

    for login in checked.credentials[0].members.values_mut() {
        login.declared = Fact::Unknown(Why::Forbidden("get secrets".to_owned()));
    }
    let objection = judge_pod_passwords(&impact, &checked);
    assert!(matches!(objection, Some(Objection::Warning(it)) if it.contains("of root")));
}

proptest! {
    #[test]
    fn a_command_on_the_cluster_plans_the_same_under_each_name(faults in prop::collection::vec((0..3_usize, 0..3), 0..3)) {
        let mut snapshot = replication_in_two_sets();
        for (index, fault) in faults {
            let member = snapshot.desired_ordinals().nth(index).unwrap();
            snapshot = snapshot.targeting(member.workload_name()).unwrap();
            match fault {
                0 => delete_pvc(&mut snapshot, member),
                1 => end_server(&mut snapshot, member),
                _ => snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir,
            }
        }
        for intent in [Intent::Restart(None), Intent::Stop] {
            let outcome = |snapshot: &Snapshot| {
                let begun = try_begin_operation(&intent, snapshot).map_err(|it| it.map(|it| it.rule.code));
                begun.map(|it| match it.decide_next(snapshot) {
                    Ok(Decision::Proceed(plan)) => Some(Impact::of_steps(snapshot, &plan.steps, &[]).effects),
                    _ => None,
                })
            };
            let renamed = snapshot.with_each_peer_as_target().next().unwrap();
            prop_assert_eq!(outcome(&snapshot), outcome(&renamed));
        }
    }
}
