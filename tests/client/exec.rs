//! One command in one container: every way it can end.

use std::time::Duration;

use api::PodRef;
use api::exec::{ExecOutcome, ScriptRun, exec_command};
use model::fact::Why;
use tokio::time::Instant;

use crate::support::server::BEARER_TOKEN;
use crate::support::time::{HANG_TIMEOUT, use_stepped_clock};
use crate::support::{ExecProtocol, FakeApiServer, FakeExec, FakeResponse};

const MAX: usize = 1 << 20;

fn pod() -> PodRef {
    PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: "mariadb".into(),
    }
}

/// Runs `sh -s` with `stdin` against a container that behaves as `container` says.
async fn run<F>(
    protocol: ExecProtocol,
    stdin: &[u8],
    container: impl Fn(FakeExec) -> F + Clone + Send + Sync + 'static,
) -> ExecOutcome
where
    F: Future<Output = ()> + Send + 'static,
{
    run_limited(protocol, stdin, HANG_TIMEOUT, MAX, container).await
}

async fn run_limited<F>(
    protocol: ExecProtocol,
    stdin: &[u8],
    limit: Duration,
    max: usize,
    container: impl Fn(FakeExec) -> F + Clone + Send + Sync + 'static,
) -> ExecOutcome
where
    F: Future<Output = ()> + Send + 'static,
{
    let server = FakeApiServer::builder()
        .protocol(protocol)
        .start(move |_| FakeResponse::exec(container.clone()))
        .await;
    exec_command(
        &server.connect().await,
        &pod(),
        &["sh", "-s"],
        stdin,
        limit,
        max,
    )
    .await
}

fn script() -> ScriptRun {
    ScriptRun {
        script: "work\n".to_owned(),
        last_line: "the end",
        limit: HANG_TIMEOUT,
        max_output: MAX,
    }
}

/// Runs against a server that refuses.
async fn refused(answer: impl Fn() -> FakeResponse + Send + Sync + 'static) -> ExecOutcome {
    let server = FakeApiServer::start(move |_| answer()).await;
    exec_command(
        &server.connect().await,
        &pod(),
        &["true"],
        b"",
        HANG_TIMEOUT,
        MAX,
    )
    .await
}

fn exited(code: i32, stdout: &str, stderr: &str) -> ExecOutcome {
    ExecOutcome::Exited {
        code,
        stdout: stdout.into(),
        stderr: stderr.into(),
    }
}

#[tokio::test]
async fn exit_code_and_both_streams_arrive_on_both_protocols() {
    for protocol in [ExecProtocol::V4, ExecProtocol::V5] {
        for code in [0, 2, 137] {
            let end = run(protocol, b"", move |mut exec| async move {
                exec.write_stdout("out").await;
                exec.write_stderr("err").await;
                exec.ping().await;
                exec.write_stdout("put").await;
                exec.exit(code).await;
            });
            assert_eq!(end.await, exited(code, "output", "err"), "{protocol:?}");
        }
    }
}

#[tokio::test]
async fn stdin_arrives_whole_and_ends_where_the_protocol_can_say_so() {
    let script = "select 1;\n".repeat(30_000);
    let end = run(ExecProtocol::V5, script.as_bytes(), |mut exec| async move {
        assert_eq!(exec.argv, ["sh", "-s"]);
        let length = exec.read_stdin_to_end().await.len();
        exec.write_stdout(length.to_string()).await;
        exec.exit(0).await;
    });
    assert_eq!(end.await, exited(0, "300000", ""));
}

#[tokio::test]
async fn without_half_close_a_script_that_knows_its_end_still_runs() {
    let end = run(
        ExecProtocol::V4,
        b"echo hello\n--go\n",
        |mut exec| async move {
            let mut lines = Vec::new();
            while let Some(line) = exec.read_line().await {
                if line == "--go" {
                    break;
                }
                lines.push(line);
            }
            exec.write_stdout(lines.join(";")).await;
            exec.exit(0).await;
        },
    );
    assert_eq!(end.await, exited(0, "echo hello", ""));
}

#[tokio::test]
async fn stdin_that_is_not_read_does_not_stop_the_output() {
    let script = vec![b'x'; 8 << 20];
    let end = run(ExecProtocol::V5, &script, |mut exec| async move {
        exec.write_stdout("not interested").await;
        exec.send_exit_status(1).await;
        exec.hang().await;
    });
    assert_eq!(end.await, exited(1, "not interested", ""));
}

#[tokio::test]
async fn much_output_arrives_whole() {
    let end = run_limited(
        ExecProtocol::V5,
        b"",
        HANG_TIMEOUT,
        32 << 20,
        |mut exec| async move {
            for _ in 0..20 {
                exec.write_stdout(vec![b'x'; 1 << 20]).await;
            }
            exec.exit(0).await;
        },
    );
    match end.await {
        ExecOutcome::Exited {
            code: 0, stdout, ..
        } => assert_eq!(stdout.len(), 20 << 20),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn more_output_than_allowed_is_cut_off_and_said() {
    let end = run(ExecProtocol::V5, b"", |mut exec| async move {
        for _ in 0..20 {
            exec.write_stdout(vec![b'x'; 1 << 20]).await;
        }
        exec.exit(0).await;
    });
    assert_eq!(
        end.await,
        ExecOutcome::MayHaveRun(Why::Failed(
            "it wrote more than 1048576 bytes and was stopped".into()
        ))
    );
}

#[tokio::test]
async fn output_that_arrives_after_the_exit_code_is_kept() {
    use_stepped_clock();
    let end = run(ExecProtocol::V5, b"", |mut exec| async move {
        exec.write_stdout("first, ").await;
        exec.send_exit_status(0).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        exec.write_stdout("last").await;
        exec.close().await;
    });
    assert_eq!(end.await, exited(0, "first, last", ""));
}

#[tokio::test]
async fn an_exit_code_without_a_close_is_enough() {
    let end = run(ExecProtocol::V5, b"", |mut exec| async move {
        exec.write_stdout("done").await;
        exec.send_exit_status(0).await;
        exec.hang().await;
    });
    assert_eq!(end.await, exited(0, "done", ""));
}

#[tokio::test]
async fn the_last_line_is_the_end_whenever_the_exit_code_comes() {
    use_stepped_clock();
    let server = FakeApiServer::start(|_| {
        FakeResponse::exec(|mut exec: FakeExec| async move {
            for piece in ["not the end\nthe ", "end", " yet\nthe end", "\n"] {
                exec.write_stdout(piece).await;
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            exec.hang().await;
        })
    });
    let server = server.await;
    let started = Instant::now();
    let end = script().run(&server.connect().await, &pod()).await;
    assert_eq!(
        end,
        ExecOutcome::OutputComplete {
            stdout: b"not the end\nthe end yet\nthe end\n".to_vec()
        }
    );
    assert!(
        started.elapsed() < Duration::from_secs(1),
        "{:?}",
        started.elapsed()
    );
}

#[tokio::test]
async fn without_its_last_line_a_script_ends_as_any_command() {
    let server = FakeApiServer::start(|_| {
        FakeResponse::exec(|mut exec: FakeExec| async move {
            exec.write_stdout("half of the end").await;
            exec.exit(3).await;
        })
    });
    let end = script().run(&server.await.connect().await, &pod()).await;
    assert_eq!(end, exited(3, "half of the end", ""));
}

#[tokio::test]
async fn an_end_without_exit_code_is_lost_whatever_was_written() {
    use_stepped_clock();
    let close = run(ExecProtocol::V5, b"", |mut exec| async move {
        exec.write_stdout("half").await;
        exec.close().await;
    });
    assert_eq!(
        close.await,
        ExecOutcome::MayHaveRun(Why::Failed(
            "no exit code arrived: the connection was closed".into()
        ))
    );
    let reset = run(ExecProtocol::V5, b"", |mut exec| async move {
        exec.write_stdout(vec![b'x'; 20_000]).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        exec.reset();
    });
    match reset.await {
        ExecOutcome::MayHaveRun(Why::Failed(message)) => {
            assert!(
                message.starts_with("no exit code arrived: the connection broke"),
                "{message}"
            );
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_message_of_another_kind_is_not_passed_over() {
    let end = run(ExecProtocol::V5, b"", |mut exec| async move {
        exec.send_text("hello").await;
        exec.exit(0).await;
    });
    let message = "no exit code arrived: a text message came where only binary ones are allowed";
    assert_eq!(
        end.await,
        ExecOutcome::MayHaveRun(Why::Failed(message.into()))
    );
}

#[tokio::test]
async fn no_response_costs_the_deadline_and_no_more() {
    use_stepped_clock();
    let limit = Duration::from_millis(300);
    let started = Instant::now();
    let after_upgrade = run_limited(ExecProtocol::V5, b"", limit, MAX, FakeExec::hang);
    assert_eq!(
        after_upgrade.await,
        ExecOutcome::MayHaveRun(Why::TimedOut(limit))
    );
    let server = FakeApiServer::start(|_| FakeResponse::Hang).await;
    let before_upgrade =
        exec_command(&server.connect().await, &pod(), &["true"], b"", limit, MAX).await;
    assert_eq!(
        before_upgrade,
        ExecOutcome::MayHaveRun(Why::TimedOut(limit))
    );
    assert!(
        started.elapsed() < Duration::from_secs(2),
        "{:?}",
        started.elapsed()
    );
}

#[tokio::test]
async fn a_refusal_names_the_permission_or_the_servers_reason() {
    let forbidden = refused(|| {
        FakeResponse::error(
            403,
            "pods \"db-0\" is forbidden: User \"eve\" cannot get resource \"pods/exec\"",
        )
    });
    assert_eq!(
        forbidden.await,
        ExecOutcome::NotRun(Why::Forbidden("get pods/exec in namespace shop".into()))
    );
    for (code, words) in [
        (404, "pods \"db-0\" not found"),
        (400, "container mariadb is not valid for pod db-0"),
        (400, "pod db-0 does not have a host assigned"),
        (
            500,
            "unable to upgrade connection: container not found (\"mariadb\")",
        ),
    ] {
        let end = refused(move || FakeResponse::error(code, words)).await;
        assert_eq!(
            end,
            ExecOutcome::NotRun(Why::NotRunning(words.into())),
            "{code}"
        );
    }
    for code in [401, 409, 429, 500, 503] {
        match refused(move || FakeResponse::error(code, "no")).await {
            ExecOutcome::NotRun(Why::Failed(message)) => {
                assert!(message.ends_with(": no"), "{code}: {message}");
            }
            other => panic!("{code}: {other:?}"),
        }
    }
    // A gateway may have passed the request on before it gave up.
    assert!(matches!(
        refused(|| FakeResponse::Text(504, "<html>gateway</html>")).await,
        ExecOutcome::MayHaveRun(Why::Failed(_))
    ));
}

#[tokio::test]
async fn an_error_of_the_runtime_after_the_upgrade_shows_whether_it_ran() {
    let missing = "unable to upgrade connection: container not found (\"mariadb\")";
    let end = run(ExecProtocol::V5, b"", move |exec| exec.fail(missing)).await;
    assert_eq!(end, ExecOutcome::NotRun(Why::NotRunning(missing.into())));
    let no_binary = "Internal error occurred: failed to start exec: exec: \"sh\": executable file not found in $PATH";
    let end = run(ExecProtocol::V5, b"", move |exec| exec.fail(no_binary)).await;
    assert_eq!(end, ExecOutcome::NotRun(Why::Failed(no_binary.into())));
    let broken = "Internal error occurred: unexpected EOF";
    let end = run(ExecProtocol::V5, b"", move |exec| exec.fail(broken)).await;
    assert_eq!(end, ExecOutcome::MayHaveRun(Why::Failed(broken.into())));
}

#[tokio::test]
async fn a_refused_connection_means_that_nothing_ran() {
    let server = FakeApiServer::start(|_| FakeResponse::Hang).await;
    let gone = server
        .connect_with(|flags| flags.server = Some("http://127.0.0.1:1".into()))
        .await;
    match exec_command(&gone, &pod(), &["true"], b"", HANG_TIMEOUT, MAX).await {
        ExecOutcome::NotRun(Why::Failed(message)) => {
            assert!(
                message.starts_with("no connection to the API server http://127.0.0.1:1: "),
                "{message}"
            );
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn the_container_is_named_and_the_users_identity_is_sent() {
    let server = FakeApiServer::start(|request| {
        assert_eq!(request.path, "/api/v1/namespaces/shop/pods/db-0/exec");
        assert_eq!(request.query_param("container"), Some("mariadb"));
        assert_eq!(request.argv(), ["sh", "-c", "cat; exit 3"]);
        assert_eq!(
            request.header_values("authorization"),
            [format!("Bearer {BEARER_TOKEN}")]
        );
        assert_eq!(request.header_values("impersonate-user"), ["eve"]);
        assert_eq!(request.header_values("impersonate-group"), ["a", "b"]);
        assert_eq!(request.header_values("impersonate-uid"), ["7"]);
        FakeResponse::exec(|exec| exec.exit(3))
    })
    .await;
    let api = server.connect_with(|flags| {
        flags.as_user = Some("eve".into());
        flags.as_groups = vec!["a".into(), "b".into()];
        flags.as_uid = Some("7".into());
    });
    let end = exec_command(
        &api.await,
        &pod(),
        &["sh", "-c", "cat; exit 3"],
        b"",
        HANG_TIMEOUT,
        MAX,
    )
    .await;
    assert_eq!(end, exited(3, "", ""));
}

#[tokio::test]
async fn a_name_that_would_change_the_path_is_not_sent() {
    let server = FakeApiServer::start(|_| FakeResponse::Hang).await;
    let odd = PodRef {
        name: "db-0/../../secrets".into(),
        ..pod()
    };
    let end = exec_command(
        &server.connect().await,
        &odd,
        &["true"],
        b"",
        HANG_TIMEOUT,
        MAX,
    )
    .await;
    assert!(
        matches!(end, ExecOutcome::NotRun(Why::Failed(_))),
        "{end:?}"
    );
    assert_eq!(server.log().len(), 0);
}
