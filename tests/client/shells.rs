//! The shells that are kept in containers: which program gets one, and what a broken one leads to.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use api::exec::{ContainerRun, ExecOutcome, ScriptRun};
use api::process::Clock;
use api::{Api, CheckKind, PodRef};
use model::names::Target;

use crate::support::time::{HANG_TIMEOUT, wait_until};
use crate::support::{FakeApiServer, FakeExec, FakeResponse};

fn pod() -> PodRef {
    PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: "mariadb".into(),
    }
}

fn script() -> ScriptRun {
    ScriptRun {
        script: "work\n".to_owned(),
        last_line: "done",
        limit: HANG_TIMEOUT,
        max_output: 1000,
    }
}

fn record_run(api: &Api, pod_uid: &str, restart_count: u32) {
    let run = ContainerRun {
        pod_uid: pod_uid.to_owned(),
        restart_count,
    };
    api.shells().record_run(&pod(), Some(run));
}

fn output_of_run(number: usize) -> ExecOutcome {
    ExecOutcome::OutputComplete {
        stdout: format!("{number}\ndone\n").into_bytes(),
    }
}

/// Each script prints its number, except that the connection breaks during `broken`. Also returns
/// the number of scripts so far.
async fn serve_numbered_scripts(broken: usize) -> (FakeApiServer, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    let server = FakeApiServer::start(move |_| {
        let number = counter.fetch_add(1, Ordering::SeqCst) + 1;
        FakeResponse::exec(move |mut exec: FakeExec| async move {
            if number == broken {
                return exec.reset();
            }
            exec.write_stdout(format!("{number}\ndone\n")).await;
            exec.exit(0).await;
        })
    });
    (server.await, count)
}

#[tokio::test]
async fn scripts_share_an_exec_until_the_container_is_another_one() {
    let (server, _) = serve_numbered_scripts(0).await;
    let api = server.connect().await;
    let runs = [
        ("a", 0, 1),
        ("a", 0, 1),
        ("a", 1, 2),
        ("b", 1, 3),
        ("b", 1, 3),
    ];
    for (index, (pod_uid, restart_count, exec_count)) in runs.into_iter().enumerate() {
        record_run(&api, pod_uid, restart_count);
        assert_eq!(script().run(&api, &pod()).await, output_of_run(index + 1));
        assert_eq!(server.log().len(), exec_count);
    }
}

#[tokio::test]
async fn no_shell_is_kept_in_a_container_that_is_not_known_to_run() {
    let (server, _) = serve_numbered_scripts(0).await;
    let api = server.connect().await;
    record_run(&api, "a", 0);
    script().run(&api, &pod()).await;
    api.shells().record_run(&pod(), None);
    script().run(&api, &pod()).await;
    script().run(&api, &pod()).await;
    assert_eq!(server.log().len(), 3);
}

#[tokio::test]
async fn only_a_read_is_sent_again_if_a_kept_shell_breaks() {
    let (server, count) = serve_numbered_scripts(2).await;
    let api = server.connect().await;
    record_run(&api, "a", 0);
    script().run(&api, &pod()).await;
    let outcome = script().run(&api, &pod()).await;
    assert!(matches!(outcome, ExecOutcome::MayHaveRun(_)), "{outcome:?}");
    assert_eq!(count.load(Ordering::SeqCst), 2);

    let (server, _) = serve_numbered_scripts(2).await;
    let api = server.connect().await;
    record_run(&api, "a", 0);
    script().run(&api, &pod()).await;
    assert_eq!(script().read(&api, &pod()).await, output_of_run(3));
}

#[tokio::test]
async fn the_exit_code_of_the_shell_is_not_that_of_its_script() {
    let server = FakeApiServer::start(|_| {
        FakeResponse::exec(|mut exec: FakeExec| async move {
            exec.send_exit_status(0).await;
            exec.close().await;
        })
    });
    let outcome = script().run(&server.await.connect().await, &pod()).await;
    assert!(matches!(outcome, ExecOutcome::MayHaveRun(_)), "{outcome:?}");
}

#[tokio::test]
async fn a_dry_run_gets_no_kept_shell() {
    let (server, count) = serve_numbered_scripts(0).await;
    let api = server.connect().await;
    record_run(&api, "a", 0);
    script().run(&api, &pod()).await;
    let outcome = script().run(&api.dry_run(), &pod()).await;
    assert!(matches!(outcome, ExecOutcome::NotRun(_)), "{outcome:?}");
    assert_eq!(count.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_check_takes_no_result_of_an_earlier_check_or_container() {
    let (server, count) = serve_numbered_scripts(0).await;
    let api = server.connect().await;
    let target = Target {
        namespace: "shop".into(),
        name: "db".into(),
    };
    let begin = async |script_count| {
        let check = api.begin_check(CheckKind::Snapshot, &target);
        wait_until(|| count.load(Ordering::SeqCst) == script_count).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
        check
    };
    let read = async |check: &Api| {
        check
            .read_in_each_check(&pod(), script(), Clock::System)
            .await
    };

    record_run(&api, "a", 0);
    assert_eq!(read(&begin(0).await).await.1, output_of_run(1));
    let second = begin(2).await;
    let asked_at = Clock::System.now();
    let (started_at, outcome) = read(&second).await;
    assert_eq!((started_at < asked_at, outcome), (true, output_of_run(2)));
    assert_eq!(read(&second).await.1, output_of_run(3));

    let after_replacement = begin(4).await;
    record_run(&api, "b", 0);
    assert_eq!(read(&after_replacement).await.1, output_of_run(5));
}
