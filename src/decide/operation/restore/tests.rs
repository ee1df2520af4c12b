use crate::decide::operation::action::Action;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::learned::{Learned, Saved};
use crate::decide::operation::plan::{Decision, Refusal};
use crate::decide::operation::testing::{self, New};
use crate::decide::restore::scope::Selection;
use crate::decide::restore::tests::{ONE_TABLE, situation};
use crate::model::backup::{Backup, Database, Method};
use crate::model::disk::Space;
use crate::model::fact::Fact;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::testing::{backup, healthy_galera, healthy_replication, server_of, silence};

use super::RestoreRequest;
use super::staged::{RestoreStep, StepResult};

/// It replaces its database, and cannot be staged.
const SCRIPT: &str = "DROP DATABASE shop; CREATE DATABASE shop; USE shop; CALL other.fill();";
const STAGED: [&str; 4] = [
    "stage the backup",
    "swap the tables",
    "save what was replaced",
    "finish",
];
const IN_PLACE: [&str; 4] = [
    "close for writes",
    "save the databases",
    "load the backup",
    "open for writes",
];

fn begin(seen: &Snapshot, file: &str, version: &str) -> Result<New, String> {
    let mut backup = Backup {
        method: Method::Logical,
        ..backup()
    };
    version.clone_into(&mut backup.origin.as_mut().unwrap().server_version);
    backup.contents.databases = vec![Database {
        name: "shop".to_owned(),
        tables: 3,
        data_bytes: Some(1 << 20),
    }];
    let request = RestoreRequest {
        flags: String::new(),
        source: "dump.sql".to_owned(),
        as_of: String::new(),
        description: Some(backup),
        save_to: "/before".to_owned(),
        situation: Ok(situation(file, Selection::default()).unwrap()),
    };

    let describe =
        |refusal: Refusal| format!("{} {}", refusal.rule.code, refusal.because.join("; "));
    testing::begun(&Intent::Restore(Box::new(request)), seen)
        .map_err(|why| why.map_or_else(|why| why, describe))
}

fn steps(restore: &New, seen: &Snapshot) -> Vec<String> {
    match restore.next(seen).unwrap() {
        Decision::Go(plan) => plan.steps.into_iter().map(|step| step.id).collect(),
        _ => Vec::new(),
    }
}

/// Carries out the first step.
fn advance(restore: &mut New, seen: &Snapshot, result: StepResult) {
    let Ok(Decision::Go(plan)) = restore.next(seen) else {
        panic!("no step is left");
    };
    restore.task.begins(&plan.steps[0], seen.taken);
    restore
        .task
        .learns(&plan.steps[0].act, &Learned::of_restore(result), false);
}

#[test]
fn a_dump_is_staged_also_while_a_member_is_down() {
    let mut seen = healthy_galera();
    silence(&mut seen, 2);
    let mut restore = begin(&seen, ONE_TABLE, "10.11.6").unwrap();

    for done in 0..=STAGED.len() {
        assert_eq!(steps(&restore, &seen), STAGED[done..]);
        if done < STAGED.len() {
            advance(&mut restore, &seen, StepResult::Done(Vec::new()));
        }
    }
    assert_eq!(restore.task.failure(), None);
}

#[test]
fn a_rejected_dump_is_reverted_as_far_as_it_came() {
    let seen = healthy_replication();
    for (accepted, reverting, state) in [
        (0, &["discard"][..], "nothing was changed"),
        (
            1,
            &["swap back", "save what was restored", "discard"],
            "the swap was reverted",
        ),
    ] {
        let mut restore = begin(&seen, ONE_TABLE, "10.11.6").unwrap();
        for _ in 0..accepted {
            advance(&mut restore, &seen, StepResult::Done(Vec::new()));
        }
        advance(
            &mut restore,
            &seen,
            StepResult::Rejected("error 1064".to_owned()),
        );

        assert_eq!(steps(&restore, &seen), reverting);
        assert!(restore.task.failure().unwrap().ends_with(state));
    }
}

#[test]
fn a_new_primary_without_the_staged_tables_gets_them_again() {
    let seen = healthy_replication();
    let mut restore = begin(&seen, ONE_TABLE, "10.11.6").unwrap();
    advance(&mut restore, &seen, StepResult::Done(Vec::new()));
    advance(
        &mut restore,
        &seen,
        StepResult::ContinueAt(Some(RestoreStep::Stage), Vec::new()),
    );

    assert_eq!(steps(&restore, &seen), STAGED);
}

#[test]
fn in_place_nothing_is_written_between_the_saved_copy_and_the_backup() {
    for (mut seen, writable) in [(healthy_replication(), 0..1), (healthy_galera(), 0..3)] {
        let close_all = |seen: &mut Snapshot| {
            for ordinal in writable.clone() {
                server_of(seen, ordinal).read_only = true;
            }
        };
        let nothing = Saved {
            dump: None,
            databases: Vec::new(),
        };
        let mut restore = begin(&seen, SCRIPT, "10.11.6").unwrap();
        assert_eq!(
            restore.restoring().writable,
            writable.clone().map(Ordinal).collect()
        );
        assert_eq!(steps(&restore, &seen), IN_PLACE);

        close_all(&mut seen);
        assert_eq!(steps(&restore, &seen), IN_PLACE[1..]);
        restore.restoring().saved = Some(nothing.clone());
        assert_eq!(steps(&restore, &seen), IN_PLACE[2..]);

        // A server has restarted, and clients have written.
        server_of(&mut seen, 0).read_only = false;
        assert_eq!(steps(&restore, &seen), IN_PLACE);

        // Now the databases may be incomplete: the saved copy must not be replaced.
        restore.restoring().loading = true;
        let later = [IN_PLACE[0], "save later writes", IN_PLACE[2], IN_PLACE[3]];
        assert_eq!(steps(&restore, &seen), later);
        close_all(&mut seen);
        let seal = Action::Seal {
            ordinals: Vec::new(),
            read_only: true,
        };
        restore.task.learns(&seal, &Learned::default(), false);
        assert_eq!(steps(&restore, &seen), later[1..]);

        let save = Action::Save {
            ordinal: Ordinal(0),
            databases: Vec::new(),
            file: "/before.2".to_owned(),
        };
        let saved = Learned {
            saved: Some(nothing),
            ..Learned::default()
        };
        restore.task.learns(&save, &saved, false);
        assert_eq!(steps(&restore, &seen), later[2..]);
        restore.restoring().loaded = true;
        assert_eq!(steps(&restore, &seen), IN_PLACE[3..]);
    }
}

#[test]
fn a_script_that_has_stopped_halfway_runs_again_on_what_was_saved() {
    let mut seen = healthy_replication();
    let mut restore = begin(&seen, "USE shop; UPDATE orders SET id = id + 1;", "10.11.6").unwrap();
    server_of(&mut seen, 0).read_only = true;
    restore.restoring().loading = true;
    restore.restoring().saved = Some(Saved {
        dump: None,
        databases: Vec::new(),
    });

    assert_eq!(steps(&restore, &seen)[0], "load what was saved");
    advance(&mut restore, &seen, StepResult::Done(Vec::new()));
    assert_eq!(steps(&restore, &seen), IN_PLACE[2..]);
}

#[test]
fn what_cannot_be_loaded_is_refused() {
    let refusal = |seen: &Snapshot, version| begin(seen, SCRIPT, version).err().unwrap();
    assert!(refusal(&healthy_replication(), "12.3.1").starts_with("MDB803"));

    let mut unresponsive = healthy_galera();
    silence(&mut unresponsive, 2);
    assert!(refusal(&unresponsive, "10.11.6").contains("db-2 cannot be made read-only"));

    let mut folds = healthy_replication();
    server_of(&mut folds, 0).folds_names = true;
    assert!(refusal(&folds, "10.11.6").contains("lower_case_table_names"));

    let mut small = healthy_replication();
    let Fact::Known(disk) = &mut small.members.get_mut(&Ordinal(2)).unwrap().files else {
        panic!("files")
    };
    disk.space = Space {
        total: 1 << 19,
        used: 1 << 18,
        available: 1 << 18,
    };
    assert!(
        refusal(&small, "10.11.6")
            .contains("the volume of db-2 has 512 KiB, and the databases need more than 1.0 MiB")
    );
}

/// A server that restarts under the load must not keep the others read-only.
#[test]
fn the_servers_that_respond_are_made_writable_without_the_others() {
    let mut seen = healthy_galera();
    let mut restore = begin(&seen, SCRIPT, "10.11.6").unwrap();
    restore.restoring().loading = true;
    restore.restoring().loaded = true;
    for ordinal in [0, 1] {
        server_of(&mut seen, ordinal).read_only = true;
    }
    silence(&mut seen, 2);

    assert_eq!(steps(&restore, &seen), IN_PLACE[3..]);
    assert_eq!(
        restore
            .task
            .left_closed(&seen, &[])
            .unwrap()
            .matches("db-")
            .count(),
        2
    );
}
