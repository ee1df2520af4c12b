//! With default settings, no restart brings a second writable server, and no member goes unnoticed.

use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::oracle;
use bed::testing::run::wait_until;
use bed::testing::shape::PRIMARY_SET;
use bed::testing::writers::{WriteTarget, Writers};

use crate::copies::run_command_line;
use crate::operations::describe_output;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

/// The primary of Bitnami's chart restarts in the role that it has at that time.
pub fn restart_of_former_primary(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let options = || Ok::<_, anyhow::Error>(cluster.get_object("configmap/db")?["data"].take());
    let is_read_only_after_restart = |keeps_pod: bool| {
        if keeps_pod {
            cluster.sql(0, "SHUTDOWN")?;
        } else {
            cluster.kubectl(&["delete", "pod", "db-primary-0"])?;
        }
        let mut answer = String::new();
        wait_until("db-primary-0 is back", 3 * DEFAULT_WAIT_TIMEOUT, || {
            answer = cluster.sql(0, IS_READ_ONLY_SQL)?;
            Ok(())
        })?;
        cluster.wait_healthy(3 * DEFAULT_WAIT_TIMEOUT)?;
        Ok::<_, anyhow::Error>(answer == "1")
    };

    let owners_options = options()?;
    let service = WriteTarget::ServiceWithRoot(PRIMARY_SET.to_owned());
    let log = stage.artifacts_folder.join("acknowledged");
    let writers = Writers::start_steady(cluster, &service, 2, Duration::from_millis(50), &log)?;
    for keeps_pod in [false, true] {
        run_command_line(stage, "switchover db-primary --to db-secondary-0 --yes")?;
        ensure!(
            is_read_only_after_restart(keeps_pod)?,
            "two servers are writable"
        );
        let status = describe_output(&run_command_line(stage, "status")?);
        ensure!(!status.contains("MDB343"), "{status}");
        run_command_line(stage, "switchover db-primary --to db-primary-0 --yes")?;
        ensure!(options()? == owners_options, "{}", options()?);
    }
    ensure!(!is_read_only_after_restart(true)?, "no server is writable");

    oracle::check_final_state(cluster, &writers.stop()?.acknowledged)?;
    stage.record_message(
        "the first primary of Bitnami's chart restarts after a switchover, and after the way back",
        "had made it restart read-only, and then writable again",
    )
}

/// The StatefulSet is scaled to 0, and the PVC of its last member is gone.
pub fn last_pvc_is_gone(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    for replicas in ["2", "1", "0"] {
        cluster.kubectl(&["scale", "statefulset/db", "--replicas", replicas])?;
        let pod = format!("pod/db-{replicas}");
        cluster.kubectl(&["wait", "--for=delete", "--timeout=50s", &pod])?;
    }
    cluster.kubectl(&["delete", "pvc", &cluster.shape.pvc_name(2)])?;

    let recovered = run_command_line(stage, "galera recover db --replicas 2 --yes")?;
    let screen = describe_output(&recovered);
    ensure!(screen.contains("and not started: db-2"), "{screen}");
    Ok(())
}
