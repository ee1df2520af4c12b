use super::*;
use crate::model::fact::Fact;
use crate::model::folders::FolderContents;
use crate::model::testing::{
    backup, fixture, galera, healthy_galera, healthy_replication, noon, operated_replication,
    server_of, silence, single, view_of,
};

fn begun(seen: &Snapshot) -> Result<(Memo, Replacing), String> {
    let point = RestorePoint {
        place: "pvc/backups/monday".to_owned(),
        backup: backup(),
        until: None,
    };
    let asked = ReplaceRequest {
        from: point.place.clone(),
        point,
        members: None,
        state_uuid: Uuid::from_u128(99),
    };
    match Replacing::begin(&asked, seen, None).unwrap() {
        Beginning::Begin(memo, own) => Ok((*memo, own)),
        other => Err(format!("{other:?}")),
    }
}

fn steps(own: &Replacing, seen: &Snapshot, memo: &Memo) -> Vec<Step> {
    match own.decide(seen, memo).unwrap() {
        Decision::Go(plan) => plan.steps,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_backup_is_proven_before_the_stop_and_the_old_data_is_archived_before_it_is_replaced() {
    for seen in [healthy_galera(), healthy_replication()] {
        let (memo, own) = begun(&seen).unwrap();
        let steps = steps(&own, &seen, &memo);
        let order = [
            "stage the backup",
            "create PVCs",
            "stop every pod",
            "archive the data",
            "replace the data",
            "start on the new data",
        ];
        let places = order.map(|id| steps.iter().position(|step| step.id == id).unwrap());
        assert!(places.is_sorted(), "{places:?}");
        assert_eq!(
            steps.iter().position(|step| step.no_return),
            Some(places[if own.is_galera() { 2 } else { 4 }])
        );
        assert!(
            Plan {
                steps,
                ..Plan::default()
            }
            .discards_data()
        );
    }
}

#[test]
fn without_a_server_the_confirmed_plan_covers_the_kind_that_the_files_show() {
    let lone_galera = galera(&[fixture!("galera-10.11/healthy-n1-status.tsv")]);
    for (mut seen, is_galera) in [
        (healthy_galera(), true),
        (lone_galera, true),
        (healthy_replication(), false),
        (single(), false),
    ] {
        let files = seen
            .members
            .iter()
            .map(|(ordinal, member)| (*ordinal, member.files.known().unwrap().clone()))
            .collect();
        let down = Why::NotRunning("CrashLoopBackOff".to_owned());
        for member in seen.members.values_mut() {
            (member.server, member.files) =
                (Fact::Unknown(down.clone()), Fact::Unknown(down.clone()));
        }
        seen.objects.stateful_set.layout.galera_signs.clear();
        let (mut memo, mut own) = begun(&seen).unwrap();
        assert!(!own.is_galera());
        let confirmed = Plan {
            steps: steps(&own, &seen, &memo),
            ..Plan::default()
        };

        seen.members.clear();
        seen.objects.stateful_set.replicas = 0;
        (memo.ranges, memo.recovery.generation) = (
            vec![memo.range.with(0)],
            Some(seen.objects.stateful_set.generation),
        );
        own.learns_files(&files);
        assert_eq!(own.is_galera(), is_galera);
        let known = Plan {
            steps: steps(&own, &seen, &memo),
            ..Plan::default()
        };
        assert_eq!(known.steps[0].id, "archive the data");
        assert!(known.is_within(&confirmed), "{known:#?}");
        assert!(
            known.steps.iter().all(|step| !step.say.contains("Galera")),
            "{known:#?}"
        );
    }
}

#[test]
fn data_on_which_servers_may_have_run_since_is_archived_again_under_another_name() {
    let mut seen = healthy_replication();
    let (mut memo, mut own) = begun(&seen).unwrap();
    seen.objects.stateful_set.replicas = 0;
    memo.ranges = vec![memo.range.with(0)];
    (own.reached, own.archives, memo.recovery.generation) = (
        Reached::Archived,
        1,
        Some(seen.objects.stateful_set.generation),
    );
    seen.members
        .values_mut()
        .for_each(|member| member.pod.as_mut().unwrap().deletion = Some(noon()));
    assert!(
        matches!(own.decide(&seen, &memo), Ok(Decision::Wait { .. })),
        "a pod is still stopping"
    );
    seen.members.clear();
    assert_eq!(steps(&own, &seen, &memo)[0].id, "replace the data");
    seen.objects.stateful_set.generation += 2;
    seen.objects.stateful_set.observed_generation += 2;
    let archive = FileAction::Archive {
        file: "data-2".to_owned(),
    };
    assert!(
        matches!(&steps(&own, &seen, &memo)[1].act, Action::Files { action, .. } if *action == archive)
    );
}

#[test]
fn servers_that_would_not_work_with_the_files_are_refused() {
    let why = |change: fn(&mut Snapshot)| {
        let mut seen = healthy_replication();
        change(&mut seen);
        begun(&seen).unwrap_err()
    };
    assert!(
        why(|seen| server_of(seen, 1).version = "12.3.1".parse().unwrap())
            .contains("db-1 runs 12.3.1")
    );
    assert!(
        why(|seen| (0..3).for_each(|ordinal| silence(seen, ordinal))).contains("may serve clients")
    );
    assert!(why(|seen| seen.objects.stateful_set.replicas = 0).contains("--replicas"));
    assert!(why(|seen| server_of(seen, 0).folds_names = true).contains("lower_case_table_names"));
    assert!(why(|seen| server_of(seen, 2).channels[0].delay_seconds = 60).contains("delayed"));
    assert!(
        why(|seen| drop(
            server_of(seen, 0)
                .folders
                .insert(FolderContents::BinaryLogs, "/var/lib/mysql/logs".to_owned())
        ))
        .contains("/logs")
    );
    assert!(
        why(|seen| (1..3).for_each(|ordinal| server_of(seen, ordinal).channels.clear()))
            .contains("one primary")
    );
}

#[test]
fn a_binary_log_in_innodb_and_a_standby_are_refused() {
    let mut in_innodb = healthy_replication();
    server_of(&mut in_innodb, 0).binlog.in_innodb = true;
    assert!(
        begun(&in_innodb)
            .unwrap_err()
            .contains("use --method logical")
    );

    let mut standby = healthy_galera();
    server_of(&mut standby, 0).channels = server_of(&mut healthy_replication(), 1).channels.clone();
    assert!(begun(&standby).unwrap_err().contains("MDB806"));
}

#[test]
fn the_plan_warns_that_the_operator_stops_archiving_binary_logs() {
    let mut seen = operated_replication();
    let warns = |seen: &Snapshot| {
        begun(seen)
            .unwrap()
            .1
            .notes(seen)
            .iter()
            .any(|note| note.contains("PointInTimeRecovery pitr"))
    };
    assert!(!warns(&seen));

    view_of(&mut seen).spec.binary_log_archive = Some("pitr".to_owned());
    assert!(warns(&seen));
}
