//! One exec kept open.

use std::time::Duration;

use api::PodRef;
use api::exec::session::ExecSession;
use model::fact::Why;
use tokio::time::Instant;

use crate::support::time::{HANG_TIMEOUT, use_stepped_clock};
use crate::support::{ExecProtocol, FakeApiServer, FakeExec, FakeResponse};

fn pod() -> PodRef {
    PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: "mariadb".into(),
    }
}

async fn serving<F>(
    protocol: ExecProtocol,
    container: impl Fn(FakeExec) -> F + Clone + Send + Sync + 'static,
) -> (FakeApiServer, ExecSession)
where
    F: Future<Output = ()> + Send + 'static,
{
    let server = FakeApiServer::builder()
        .protocol(protocol)
        .start(move |_| FakeResponse::exec(container.clone()))
        .await;
    let session = ExecSession::open(
        &server.connect().await,
        &pod(),
        &["sh"],
        b"script\n--go\n",
        "--end",
        HANG_TIMEOUT,
    )
    .await
    .unwrap();
    (server, session)
}

async fn loaded(exec: &mut FakeExec) {
    assert_eq!(exec.read_line().await.as_deref(), Some("script"));
    assert_eq!(exec.read_line().await.as_deref(), Some("--go"));
}

#[tokio::test]
async fn a_newline_in_a_sample_out() {
    for protocol in [ExecProtocol::V4, ExecProtocol::V5] {
        let (_server, mut session) = serving(protocol, |mut exec| async move {
            loaded(&mut exec).await;
            for number in 0.. {
                let Some(line) = exec.read_line().await else {
                    return;
                };
                assert_eq!(line, "");
                // In pieces that do not respect lines.
                exec.write_stdout(format!("sample {number}\nan --end inside\n--e"))
                    .await;
                exec.write_stderr("a warning\n").await;
                exec.write_stdout("nd\n").await;
            }
        })
        .await;
        for number in 0..3 {
            let sample =
                String::from_utf8(session.request_sample(HANG_TIMEOUT).await.unwrap()).unwrap();
            assert_eq!(
                sample,
                format!("sample {number}\nan --end inside\n"),
                "{protocol:?}"
            );
            assert_eq!(session.take_stderr(), b"a warning\n");
        }
    }
}

#[tokio::test]
async fn what_comes_unasked_is_part_of_the_next_sample() {
    let (_server, mut session) = serving(ExecProtocol::V5, |mut exec| async move {
        loaded(&mut exec).await;
        exec.read_line().await;
        exec.write_stdout("one\n--end\nnoise\n").await;
        exec.read_line().await;
        exec.write_stdout("two\n--end\n").await;
        exec.hang().await;
    })
    .await;
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await.unwrap(),
        b"one\n"
    );
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await.unwrap(),
        b"noise\ntwo\n"
    );
}

#[tokio::test]
async fn a_late_sample_is_never_taken_for_the_next() {
    use_stepped_clock();
    let (_server, mut session) = serving(ExecProtocol::V5, |mut exec| async move {
        loaded(&mut exec).await;
        exec.read_line().await;
        tokio::time::sleep(Duration::from_millis(300)).await;
        exec.write_stdout("late\n--end\n").await;
        exec.hang().await;
    })
    .await;
    let limit = Duration::from_millis(100);
    let started = Instant::now();
    assert_eq!(
        session.request_sample(limit).await,
        Err(Why::TimedOut(limit))
    );
    assert!(started.elapsed() < Duration::from_millis(280));
    tokio::time::sleep(Duration::from_millis(400)).await;
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await,
        Err(Why::Failed("the session has ended".into()))
    );
}

#[tokio::test]
async fn a_sample_given_up_half_way_ends_the_session() {
    let (_server, mut session) = serving(ExecProtocol::V5, FakeExec::hang).await;
    assert!(
        tokio::time::timeout(
            Duration::from_millis(50),
            session.request_sample(HANG_TIMEOUT)
        )
        .await
        .is_err()
    );
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await,
        Err(Why::Failed("the session has ended".into()))
    );
}

#[tokio::test]
async fn an_end_says_how() {
    let (_server, mut session) = serving(ExecProtocol::V5, |mut exec| async move {
        loaded(&mut exec).await;
        exec.write_stderr("sh: mariadb: not found\n\n").await;
        exec.exit(127).await;
    })
    .await;
    let expected = "the command ended with exit code 127: sh: mariadb: not found";
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await,
        Err(Why::Failed(expected.into()))
    );
    let (_server, mut session) = serving(ExecProtocol::V5, |mut exec| async move {
        loaded(&mut exec).await;
        exec.read_line().await;
        exec.write_stdout("half a sample").await;
        exec.close().await;
    })
    .await;
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await,
        Err(Why::Failed("the connection was closed".into()))
    );
}

#[tokio::test]
async fn a_command_that_cannot_stop_writing_is_cut_off() {
    let (_server, mut session) = serving(ExecProtocol::V5, |mut exec| async move {
        loaded(&mut exec).await;
        for _ in 0..20 {
            exec.write_stdout(vec![b'x'; 1 << 20]).await;
        }
    })
    .await;
    assert_eq!(
        session.request_sample(HANG_TIMEOUT).await,
        Err(Why::Failed(
            "it wrote more than 8388608 bytes and was stopped".into()
        ))
    );
}

#[tokio::test]
async fn dropping_it_ends_the_connection() {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let sender = std::sync::Arc::new(std::sync::Mutex::new(Some(sender)));
    let (_server, session) = serving(ExecProtocol::V4, move |mut exec| {
        let sender = sender.lock().unwrap().take().unwrap();
        async move {
            while exec.read_stdin_frame().await.is_some() {}
            sender.send(()).unwrap();
        }
    })
    .await;
    drop(session);
    tokio::time::timeout(HANG_TIMEOUT, receiver)
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn a_refused_exec_opens_no_session() {
    let server = FakeApiServer::start(|_| FakeResponse::error(403, "forbidden")).await;
    let opened = ExecSession::open(
        &server.connect().await,
        &pod(),
        &["sh"],
        b"",
        "--end",
        HANG_TIMEOUT,
    )
    .await;
    assert_eq!(
        opened.err(),
        Some(Why::Forbidden("get pods/exec in namespace shop".into()))
    );
}
