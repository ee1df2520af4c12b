use serde_json::{Value, json};

use model::containers::start_failure::parse_start_failure;
use model::fact::Fact;
use model::testing::{healthy_galera, healthy_replication, single_server_snapshot};

use super::begin::{RepairChoices, RepairRequest};
use super::diagnosis::{Diagnoser, VolumeSurvey};
use super::sources::PodSources;
use super::*;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::maintenance::{EditedObject, ObjectEdit};

const OPTIONS: &str = "[client]\nmax_conections=1\n[mariadb]\n  max-conections = 3 # more\nssl_kye=/k\nbinlog_format=ROW\ninnodb_buffer_pool_size=1G\n";

fn sources(snapshot: &Snapshot) -> PodSources<'_> {
    let set = snapshot.target_workload();
    let template = |image: &str| {
        json!({"spec": {"containers": [{
            "name": set.pod_layout.server_container, "image": image,
            "args": ["--query-cash=hunter2"],
            "resources": {"limits": {"memory": "256Mi"}},
            "livenessProbe": {"exec": {"command": ["sh", "-c", "mysqladmin -u mysql -phunter2 -S /run/mysqld/mysqld.sock ping && mysql mysql"]}},
        }]}})
    };
    let images = [
        set.pod_layout.image.as_str(),
        "mariadb:11.80",
        "mariadb:11.8-noble",
    ];
    PodSources {
        set,
        workload: json!({"spec": {"template": template(images[0])}}),
        mariadb: None,
        config_maps: [(
            "config".to_owned(),
            json!({"data": {"my.cnf": OPTIONS, "bare.cnf": "port=1\n"}}),
        )]
        .into(),
        revisions: images.map(|it| (it.to_owned(), template(it))).to_vec(),
    }
}

fn survey() -> VolumeSurvey {
    VolumeSurvey {
        server_version: "10.11.19".parse().unwrap(),
        redo_version: None,
        tables_version: None,
        user: (1001, 0),
        owner: (1001, 0),
        unwritable_path: None,
        nested_datadir: None,
        has_files: true,
        has_system_folder: true,
        has_user_tables: true,
        can_change_owner: true,
    }
}

fn treatment(snapshot: &Snapshot, number: u32, survey: &VolumeSurvey, error: &str) -> Treatment {
    let diagnoser = Diagnoser {
        snapshot,
        ordinal: Ordinal::new(number),
        sources: &sources(snapshot),
        given_image: None,
        salvage_file: "saved.sql",
        survey: Some(survey),
    };
    let fault = StartFault::Logged(parse_start_failure(&format!("[ERROR] {error}")).unwrap());
    diagnoser
        .diagnose_volume()
        .unwrap_or_else(|| diagnoser.diagnose(&fault))
        .treatment
}

fn edit_for(survey: &VolumeSurvey, error: &str) -> ObjectEdit {
    match treatment(&single_server_snapshot(), 0, survey, error) {
        Treatment::Apply(Remedy::Edit(edit)) => edit,
        other => panic!("{error}: {other:?}"),
    }
}

#[test]
fn an_edit_changes_one_place_can_be_repeated_and_undone_and_stores_no_value() {
    let snapshot = single_server_snapshot();
    let sources = sources(&snapshot);
    for (error, place, result) in [
        (
            "unknown variable 'max_conections=3'",
            "configmap/config, my.cnf, line 4",
            r"\nmax_conections=1\n[mariadb]\n  # max-conections = 3",
        ),
        (
            "unknown variable 'query-cash=hunter2'",
            "containers.0.args.0",
            "--loose-disabled-query-cash=hunter2",
        ),
        (
            "Found option without preceding group in config file: /etc/bare.cnf at line: 1",
            "bare.cnf",
            r"[mysqld]\nport=1",
        ),
        (
            "sh: mysqladmin: not found",
            "statefulset/db",
            "mariadb-admin -u mysql -phunter2 -S /run/mysqld/mysqld.sock ping && mariadb mysql",
        ),
    ] {
        let edit = edit_for(&survey(), error);
        let before: Value = match &edit.object {
            EditedObject::ConfigMap(name) => sources.config_maps[name].clone(),
            _ => sources.workload.clone(),
        };
        let after = edit.applied_to(&before).unwrap();
        assert!(
            edit.description.contains(place) && after.to_string().contains(result),
            "{edit:?}\n{after}"
        );
        assert_eq!(edit.applied_to(&after).as_ref(), Some(&after));
        assert_eq!(edit.reversed().applied_to(&after), Some(before));
        assert_eq!(edit.applied_to(&json!({})), None);
        assert!(!json!(edit).to_string().contains("hunter2"));
    }
}

#[test]
fn neither_a_protective_option_nor_a_corrected_one_is_disabled() {
    let treat = |error| treatment(&single_server_snapshot(), 0, &survey(), error);
    assert!(matches!(
        treat("unknown variable 'ssl_kye=/k'"),
        Treatment::Refer(_)
    ));
    assert_eq!(
        treat("Error while setting value 'FAST' to 'binlog_format'"),
        Treatment::Unknown
    );
}

#[test]
fn the_new_memory_limit_has_room_beside_the_buffer_pool() {
    let remedy = sources(&single_server_snapshot())
        .raise_memory_limit()
        .unwrap();
    assert!(
        remedy.describe().contains("from 256Mi to 1536Mi"),
        "{remedy:?}"
    );
}

#[test]
fn newer_data_gets_an_image_of_its_series_whatever_the_log_says() {
    let survey = VolumeSurvey {
        redo_version: "11.8.9".parse().ok(),
        ..survey()
    };
    assert!(
        edit_for(&survey, "Aria recovery failed")
            .description
            .contains("to mariadb:11.8-noble in")
    );
}

#[test]
fn the_owner_is_changed_by_fs_group_where_root_is_not_admitted() {
    let mut survey = VolumeSurvey {
        unwritable_path: Some("/data".to_owned()),
        ..survey()
    };
    assert_eq!(
        treatment(&single_server_snapshot(), 0, &survey, "x"),
        Treatment::Apply(Remedy::ChangeOwner("1001:0".to_owned()))
    );
    survey.can_change_owner = false;
    assert!(
        edit_for(&survey, "x")
            .description
            .contains("fsGroup to 1001")
    );
}

#[test]
fn damaged_files_are_salvaged_only_without_another_copy() {
    let error = "Database page corruption";
    let single = single_server_snapshot();
    assert_eq!(
        treatment(&single, 0, &survey(), error),
        Treatment::Apply(Remedy::Salvage("saved.sql".to_owned()))
    );
    for (snapshot, number, first) in [
        (healthy_galera(), 2, "rebuild db-2"),
        (healthy_replication(), 1, "rebuild db-1"),
        (healthy_replication(), 0, "failover db"),
    ] {
        let found = treatment(&snapshot, number, &survey(), error);
        assert!(
            matches!(&found, Treatment::Refer(commands) if commands[0] == NextCommand::plugin(first)),
            "{found:?}"
        );
    }
}

#[test]
fn the_image_begins_again_only_if_no_user_has_a_table() {
    for (has_user_tables, repair) in [
        (true, FileRepair::MissingSystemTables),
        (false, FileRepair::FirstStart),
    ] {
        let survey = VolumeSurvey {
            has_system_folder: false,
            has_user_tables,
            ..survey()
        };
        assert_eq!(
            treatment(&single_server_snapshot(), 0, &survey, "x"),
            Treatment::Apply(Remedy::Files(repair))
        );
    }
}

const ARIA: Remedy = Remedy::Files(FileRepair::AriaLog);

/// A repair whose server is held, and which has repaired the Aria log.
fn repair_before_second_test() -> (Snapshot, StartRepair) {
    let mut snapshot = single_server_snapshot();
    let member = snapshot.members.get_mut(&Ordinal::new(0)).unwrap();
    member.server = Fact::Unknown(Why::NotRunning(String::new()));
    let pod = member.pod.as_mut().unwrap();
    (
        pod.has_replacement_blocking_finalizer,
        pod.deletion_timestamp,
        pod.phase,
    ) = (true, Some(snapshot.taken_at), "Failed".to_owned());

    let request = RepairRequest::new(
        &snapshot,
        Ordinal::new(0),
        &sources(&snapshot),
        RepairChoices::default(),
        String::new(),
    );
    let BeginDecision::Begin(_, mut repair) = request.begin(&snapshot) else {
        panic!("{request:?}")
    };
    assert_eq!(
        take_step(&snapshot, &mut repair, Some(Treatment::Apply(ARIA))),
        Some(Maintenance::TestStart)
    );
    assert_eq!(
        take_step(&snapshot, &mut repair, None),
        Some(Maintenance::Apply(ARIA))
    );
    (snapshot, repair)
}

/// Takes the next step. `None`: it releases the pod.
fn take_step(
    snapshot: &Snapshot,
    repair: &mut StartRepair,
    found: Option<Treatment>,
) -> Option<Maintenance> {
    repair.record_observations(snapshot);
    let Ok(Decision::Proceed(plan)) = repair.decide(snapshot, &Memo::new(snapshot)) else {
        panic!("{repair:?}")
    };
    let step = &plan.steps[0];
    repair.record_step_start(step, snapshot.taken_at);
    let diagnosis = found.map(|treatment| Diagnosis {
        cause: "a cause".to_owned(),
        treatment,
    });
    repair.record_result(
        &step.action,
        &ActionResults {
            diagnosis,
            ..ActionResults::default()
        },
        false,
    );
    match &step.action {
        Action::Maintain { work, .. } => Some((**work).clone()),
        Action::ReleaseHeldPod { .. } => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_remedy_that_does_not_help_is_undone_before_the_server_starts() {
    for (result, is_undone) in [
        (Treatment::Unknown, true),
        (Treatment::Apply(ARIA), true),
        (Treatment::NotNeeded, false),
    ] {
        let (snapshot, mut repair) = repair_before_second_test();
        take_step(&snapshot, &mut repair, Some(result));
        if is_undone {
            assert_eq!(
                take_step(&snapshot, &mut repair, None),
                Some(Maintenance::Revert(ARIA))
            );
        }
        assert_eq!(take_step(&snapshot, &mut repair, None), None);
        assert_eq!(repair.has_missed_goal(&snapshot), is_undone);
    }
}

#[test]
fn an_abort_puts_files_back_only_while_the_server_is_held() {
    let (held, mut repair) = repair_before_second_test();
    assert!(
        matches!(repair.plan_abort(&held, &Memo::new(&held), &[]), Decision::Proceed(plan) if plan.steps.len() == 2)
    );

    let started = single_server_snapshot();
    repair.record_observations(&started);
    assert!(matches!(
        repair.plan_abort(&started, &Memo::new(&held), &[]),
        Decision::Refuse(_)
    ));
}

#[test]
fn a_database_below_the_data_directory_is_no_first_start() {
    let survey = VolumeSurvey {
        has_user_tables: false,
        has_files: false,
        nested_datadir: Some("/var/lib/mysql/mysql".to_owned()),
        ..survey()
    };
    let treatment = treatment(
        &single_server_snapshot(),
        0,
        &survey,
        "Table 'mysql.db' doesn't exist",
    );
    assert!(matches!(treatment, Treatment::Refer(_)), "{treatment:?}");
}

#[test]
fn a_server_that_cannot_be_queried_may_be_running() {
    let (mut snapshot, ordinal) = (single_server_snapshot(), Ordinal::new(0));
    snapshot.members.get_mut(&ordinal).unwrap().server = Fact::Unknown(Why::NotRequested);
    assert!(!begin::is_known_not_to_start(&snapshot, ordinal));
}

#[test]
fn a_change_to_a_later_series_is_not_undone() {
    let snapshot = single_server_snapshot();
    let mut sources = sources(&snapshot);
    let old = "registry:5000/mariadb:10.6.4-focal";
    sources.workload["spec"]["template"]["spec"]["containers"][0]["image"] = json!(old);
    for (new, stays) in [
        ("mariadb:10.11", true),
        ("mariadb:10.6.9", false),
        ("mariadb:10.5", false),
    ] {
        let remedy = sources.replace_image(old, new).unwrap();
        assert_eq!(sources.is_undone_by_downgrade(&remedy), stays, "{new}");
    }
}

#[test]
fn an_interrupted_remedy_is_not_reported_as_done() {
    let (snapshot, mut repair) = repair_before_second_test();
    assert!(repair.final_remarks(&snapshot)[0].starts_with("Done"));
    repair.stage = Stage::Apply(ARIA);
    assert!(repair.final_remarks(&snapshot)[0].starts_with("Not finished"));
}
