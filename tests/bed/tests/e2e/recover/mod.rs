//! `galera recover` with writers: from a total outage to every member Synced, and every
//! acknowledged row there.

pub mod disturbed;
pub mod held;
pub mod lost;
pub mod outside;
pub mod rows;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::faults::ActiveFault;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::ProcessOutput;
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::Value;

use crate::grastate::{nothing_left, outage};
use crate::stage::{Expected, SOON, Stage};

/// A recovery of three small members on a busy machine, and five attempts of 70 s each at a helper
/// pod that cannot be scheduled.
const LIMIT: Duration = Duration::from_secs(720);

struct Recover {
    ended: ProcessOutput,
    document: Value,
    took: Duration,
}

fn run(stage: &Stage, args: &[&str]) -> Result<Recover> {
    let began = Instant::now();
    let target: &[&str] = if args.contains(&"bootstrap") {
        &[]
    } else {
        &["db"]
    };
    let args = [
        args,
        target,
        &[
            "-n",
            &stage.cluster.namespace,
            "--pod-timeout=15s",
            "-o",
            "json",
        ],
    ]
    .concat();
    let ended = stage.plugin.run_within(&args, LIMIT)?;
    let document = serde_json::from_str(&ended.stdout).with_context(|| {
        format!(
            "exit {:?} and no document: {}{}",
            ended.code, ended.stdout, ended.stderr
        )
    })?;
    Ok(Recover {
        document,
        took: began.elapsed(),
        ended,
    })
}

impl Recover {
    fn told(&self) -> String {
        format!(
            "exit {:?} after {:?}\n{:#}\n{}",
            self.ended.code, self.took, self.document, self.ended.stderr
        )
    }

    fn said(&self) -> String {
        format!(
            "exit {}: {}",
            self.ended.code.unwrap_or(-1),
            self.document["message"].as_str().unwrap_or_default()
        )
    }

    fn ended_with(&self, exit: i32) -> Result<()> {
        ensure!(
            self.ended.code == Some(exit),
            "exit {exit} was expected:\n{}",
            self.told()
        );
        Ok(())
    }

    fn refused(&self, code: &str) -> Result<()> {
        let right = self.ended.code == Some(5) && self.document["code"] == code;
        ensure!(right, "exit 5 and {code} were expected:\n{}", self.told());
        Ok(())
    }

    /// The bootstrap node that the plan named: the document of a completed operation lists no
    /// steps.
    fn bootstrapped_from(&self, may: &[&str]) -> Result<()> {
        let told = self
            .ended
            .stderr
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        let bootstraps = |pod: &&str| told.contains(&format!("use {pod} as the bootstrap node"));
        let right = may.iter().any(bootstraps)
            && !["db-0", "db-1", "db-2"]
                .iter()
                .any(|pod| bootstraps(pod) && !may.contains(pod));
        ensure!(
            right,
            "one of {may:?} was to be the bootstrap node:\n{}",
            self.told()
        );
        Ok(())
    }

    fn ended(&self, exit: i32, outcome: &str) -> Result<()> {
        let right = self.ended.code == Some(exit) && self.document["outcome"] == outcome;
        ensure!(
            right,
            "exit {exit} and {outcome} were expected:\n{}",
            self.told()
        );
        Ok(())
    }
}

/// Every member has the rows that db-2 did not have when all died.
fn holds_what_the_majority_wrote(stage: &Stage, recovered: &Recover) -> Result<()> {
    for ordinal in 0..3 {
        let rows = stage
            .cluster
            .sql(ordinal, "SELECT COUNT(*) FROM trial.ahead")?;
        ensure!(
            rows.trim() == "20",
            "db-{ordinal} holds {rows} of 20 rows\n{}",
            recovered.told()
        );
    }
    Ok(())
}

/// The cluster is healthy, with the same state UUID as before, and no object of the plugin is left.
fn is_whole(stage: &Stage, history: &str) -> Result<()> {
    stage.cluster.wait_healthy(SOON)?;
    nothing_left(stage)?;
    let bare = stage.cluster.kubectl(&[
        "get",
        "pods",
        "-l",
        "kubectl-mariadb/bootstrap",
        "-o",
        "name",
    ])?;
    ensure!(bare.trim().is_empty(), "left: {bare}");
    let set = stage.cluster.get_object("statefulset/db")?;
    ensure!(
        set["spec"]["replicas"] == 3 && set["spec"]["ordinals"].is_null(),
        "{:#}",
        set["spec"]
    );
    let now = stage.wsrep(0)?.state_uuid;
    ensure!(now == history, "the history was {history} and is {now}");
    stage.status(&Expected::default()).map(drop)
}

/// Row 2: all servers are killed under load, and no saved view is left: without a primary
/// component, each start fails.
pub fn all_killed(stage: &Stage) -> Result<()> {
    let history = stage.wsrep(0)?.state_uuid;
    let whole = run(stage, &["galera", "recover", "-y"])?;
    whole.ended(0, "nothingToDo")?;
    // They never rest: the members have to join a cluster that is as busy as it can be.
    let writers = Writers::start_steady(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        Duration::ZERO,
        &stage.folder.join("acknowledged"),
    )?;
    std::thread::sleep(Duration::from_secs(3));
    let datadir = stage.cluster.shape.layout().datadir;
    for ordinal in 0..3 {
        stage
            .cluster
            .exec(ordinal, &format!("rm {datadir}/gvwstate.dat"), "")?;
    }
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    std::thread::sleep(Duration::from_secs(5));
    let recovered = run(stage, &["galera", "recover", "-y"])?;
    recovered.ended(0, "done")?;
    let written = writers.stop()?;
    is_whole(stage, &history)?;
    eprintln!(
        "all_killed: whole after {:.1} s; {} rows acknowledged, longest gap {:.1} s",
        recovered.took.as_secs_f32(),
        written.acknowledged.row_count(),
        written.longest_gap.as_secs_f32()
    );
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record(TrialRecord {
        fault: "all servers killed while writers write, no saved view left".to_owned(),
        plugin_actions: format!(
            "stopped what crashed, read and recovered all positions, elected; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Rows 2 and 6: one member was behind when all died. It is not the bootstrap node.
pub fn one_behind(stage: &Stage) -> Result<()> {
    let history = stage.wsrep(0)?.state_uuid;
    let seqnos = outage::die(stage)?;
    ensure!(seqnos[2] < seqnos[0], "{seqnos:?}");
    let recovered = run(stage, &["galera", "recover", "-y"])?;
    recovered.ended(0, "done")?;
    recovered.bootstrapped_from(&["db-0", "db-1"])?;
    is_whole(stage, &history)?;
    holds_what_the_majority_wrote(stage, &recovered)?;
    stage.record(TrialRecord {
        fault: "one member cut off and behind, then all killed".to_owned(),
        plugin_actions: format!(
            "did not elect the one behind; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.took),
        acknowledged_rows: None,
    })
}

/// Row 12, and then the majority dies: the surviving member has fewer transactions than the dead
/// ones.
pub fn who_lives_knows_less(stage: &Stage) -> Result<()> {
    let history = stage.wsrep(0)?.state_uuid;
    let (seqnos, cut) = outage::leave_behind(stage)?;
    outage::kill(stage, &[0, 1])?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    ensure!(seqnos[2] < seqnos[0], "{seqnos:?}");
    let recovered = run(stage, &["galera", "recover", "-y"])?;
    recovered.ended(0, "done")?;
    is_whole(stage, &history)?;
    holds_what_the_majority_wrote(stage, &recovered)?;
    stage.record(TrialRecord {
        fault: "one member cut off; the majority writes on, then dies; the cut heals".to_owned(),
        plugin_actions: format!(
            "did not run pc.bootstrap on the one that lived; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.took),
        acknowledged_rows: Some(20),
    })
}

/// Row 6 by the user's choice: the member behind is bootstrapped, after the user has accepted the
/// named data loss.
pub fn chosen_behind(stage: &Stage) -> Result<()> {
    let history = stage.wsrep(0)?.state_uuid;
    let seqnos = outage::die(stage)?;
    let refused = run(stage, &["galera", "bootstrap", "db-2", "-y"])?;
    let what = format!("db-0,db-1:{}-{}", seqnos[2] + 1, seqnos[0]);
    let right = refused.ended.code == Some(5)
        && refused.document["code"] == "MDB732"
        && refused.told().contains(&what);
    ensure!(
        right,
        "a refusal that names {what} was expected:\n{}",
        refused.told()
    );
    run(stage, &["operation", "abort", "-y"])?.ended(0, "aborted")?;
    let accepted = run(
        stage,
        &[
            "galera",
            "bootstrap",
            "db-2",
            "-y",
            &format!("--accept-data-loss={what}"),
        ],
    )?;
    accepted.ended(0, "done")?;
    is_whole(stage, &history)?;
    for ordinal in 0..3 {
        let tables = stage.cluster.sql(
            ordinal,
            "SELECT COUNT(*) FROM information_schema.tables WHERE table_name = 'ahead'",
        )?;
        ensure!(
            tables.trim() == "0",
            "db-{ordinal} still holds what was erased\n{}",
            accepted.told()
        );
    }
    stage.record(TrialRecord {
        fault: "one member cut off and behind, then all killed; the user chooses that one".to_owned(),
        plugin_actions: "named what the others hold more and refused; done with exactly these words; all hold the same afterwards"
            .to_owned(),
        duration: Some(accepted.took),
        acknowledged_rows: None,
    })
}

/// The first ordinal misses rows, and only its pod can start while no member is Ready.
pub fn init_needs_member(stage: &Stage) -> Result<()> {
    let cluster = &stage.cluster;
    let history = stage.wsrep(0)?.state_uuid;
    let start_at = |start: u32, replicas: u32| {
        let patch =
            serde_json::json!({"spec": {"ordinals": {"start": start}, "replicas": replicas}});
        cluster.kubectl(&[
            "patch",
            "statefulset/db",
            "--type=merge",
            "-p",
            &patch.to_string(),
        ])
    };
    let wait_for_deletion = |pod| cluster.kubectl(&["wait", "--for=delete", pod, "--timeout=60s"]);

    start_at(1, 2)?;
    wait_for_deletion("pod/db-0")?;
    outage::write_rows(stage, &cluster.pod(1)?)?;
    start_at(1, 0)?;
    wait_for_deletion("pod/db-1")?;
    cluster.kubectl(&[
        "patch",
        "statefulset/db",
        "--type=merge",
        "-p",
        r#"{"spec":{"ordinals":null}}"#,
    ])?;

    let recovered = run(stage, &["galera", "recover", "-y", "--replicas", "3"])?;
    recovered.ended(0, "done")?;
    recovered.bootstrapped_from(&["db-1"])?;
    ensure!(
        recovered.told().contains("no member is Ready"),
        "{}",
        recovered.told()
    );

    is_whole(stage, &history)?;
    holds_what_the_majority_wrote(stage, &recovered)?;
    stage.said(
        "only the first ordinal can start alone, and it is behind",
        &recovered.said(),
    )
}
