//! Copies data from one pod to another, directly or through exec.
//!
//! The script of the sender pipes the data into `send_to_peer`, and that of the receiver reads it
//! from `receive_from_peer`. Both functions fail if the copy does, on either route. Both scripts
//! call `beat` while they work, and end with `echo "$done"`.

use std::time::Duration;

use futures::future::{Either, select, try_join};
use tokio::time::timeout;

use crate::api::script::{append, assignments};
use crate::api::transfer::chunks::{self, ChunkWriter, Chunks};
use crate::api::transfer::value;
use crate::api::{Api, PodRef};
use crate::decide::helper::HelperKind;
use crate::decide::route::{
    MemberTraffic, PortProbe, Route, choose_route, connect_address, listen_address,
};
use crate::model::fact::Why;

use super::in_pod::{self, Broken, DONE};

const FUNCTIONS: &str = include_str!("relay.sh");

/// If one side of a direct copy fails, the other one ends within this time, and may know why.
const PEER_EXIT_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The sender or the receiver of a copy.
pub(super) struct Side<'a> {
    pub pod: &'a PodRef,
    /// The address of the pod.
    pub ip: &'a str,
    pub script: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RelayError {
    #[error("{0}")]
    Failed(Why),
    /// The connection of an exec broke during a direct copy, which may still continue.
    #[error("{0}")]
    Disconnected(Why),
}

impl From<RelayError> for Why {
    fn from(error: RelayError) -> Self {
        let (RelayError::Failed(why) | RelayError::Disconnected(why)) = error;
        why
    }
}

/// Runs both scripts, and returns what the sender and the receiver have printed. The receiver must
/// be a helper pod: it may listen on the port of Galera's state transfers.
///
/// # Errors
/// Why one of them did not finish.
pub(super) async fn relay(
    api: &Api,
    traffic: MemberTraffic,
    sender: &Side<'_>,
    receiver: &Side<'_>,
) -> Result<(String, String), RelayError> {
    let mut probe = None;
    let route = loop {
        match choose_route(traffic, probe) {
            Some(route) => break route,
            None => {
                let probed = Box::pin(probe_port(api, sender, receiver)).await;
                probe = Some(probed.map_err(RelayError::Failed)?);
            }
        }
    };

    match route {
        Route::Direct => Box::pin(relay_directly(api, sender, receiver)).await,
        Route::Exec(reason) => {
            api.notify(&format!(
                "copying from {} to {} through the API server and this machine, because {reason}",
                sender.pod.name, receiver.pod.name
            ));
            Box::pin(relay_through_exec(api, sender, receiver))
                .await
                .map_err(RelayError::Failed)
        }
    }
}

/// Runs a script that reads `chunks` from `receive_from_peer`, and returns what it has printed.
///
/// # Errors
/// Why it did not finish.
pub(super) async fn feed_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    chunks: Chunks,
) -> Result<String, Why> {
    let script = format!("{}begin_receiving\n{script}", preamble("exec", ""));
    chunks::write_to_script(api, pod, &script, chunks, DONE)
        .await
        .map_err(|why| in_pod_named(pod, why))
}

/// Runs a script that pipes data into `send_to_peer`, and returns what else it has printed.
///
/// # Errors
/// Why it did not finish.
pub(super) async fn drain_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    writer: ChunkWriter,
) -> Result<String, Why> {
    let script = format!("{}begin_sending\n{script}", preamble("exec", ""));
    chunks::read_from_script(api, pod, &script, writer, DONE)
        .await
        .map_err(|why| in_pod_named(pod, why))
}

fn preamble(route: &str, address: &str) -> String {
    let mut script = assignments(&[("relay_route", route), ("relay_address", address)]);
    append(&mut script, FUNCTIONS);
    script
}

fn in_pod_named(pod: &PodRef, why: Why) -> Why {
    match why {
        Why::Forbidden(_) => why,
        why => Why::Failed(format!("{}: {why}", pod.name)),
    }
}

async fn probe_port(api: &Api, sender: &Side<'_>, receiver: &Side<'_>) -> Result<PortProbe, Why> {
    let run = async |pod, address: String, call| {
        let script = preamble("direct", &address) + &in_pod::plain_script(&[], &[], call);
        in_pod::printed(api, pod, &script, PROBE_TIMEOUT).await
    };
    let (sent, accepted) = try_join(
        run(sender.pod, connect_address(receiver.ip), "send_probe"),
        run(receiver.pod, listen_address(sender.ip), "accept_probe"),
    )
    .await?;

    Ok(match value(&(sent + &accepted), "probe") {
        Some("connected") => PortProbe::Connected,
        Some("without socat") => PortProbe::NoSocat,
        _ => PortProbe::Blocked,
    })
}

async fn relay_through_exec(
    api: &Api,
    sender: &Side<'_>,
    receiver: &Side<'_>,
) -> Result<(String, String), Why> {
    let (writer, chunks) = chunks::channel();
    let sending = drain_script(api, sender.pod, &sender.script, writer);
    let receiving = feed_script(api, receiver.pod, &receiver.script, chunks);

    // The first failure closes the other exec, which ends its script.
    let limit = HelperKind::Store.lifetime();
    timeout(limit, try_join(sending, receiving))
        .await
        .map_err(|_| Why::TimedOut(limit))?
}

async fn relay_directly(
    api: &Api,
    sender: &Side<'_>,
    receiver: &Side<'_>,
) -> Result<(String, String), RelayError> {
    let run = async |side: &Side<'_>, address: String| {
        let script = preamble("direct", &address) + &side.script;
        let limit = HelperKind::Store.lifetime();
        let printed = in_pod::run(api, side.pod, script.as_bytes(), limit).await?;
        Ok(String::from_utf8_lossy(&printed).into_owned())
    };
    let sending = Box::pin(run(sender, connect_address(receiver.ip)));
    let receiving = Box::pin(run(receiver, listen_address(sender.ip)));

    let outcomes = match select(sending, receiving).await {
        Either::Left((sent @ Ok(_), receiving)) => (sent, receiving.await),
        Either::Right((received @ Ok(_), sending)) => (sending.await, received),
        Either::Left((sent, receiving)) => (sent, await_exit(receiving).await),
        Either::Right((received, sending)) => (await_exit(sending).await, received),
    };
    let (sender, receiver) = (&sender.pod.name, &receiver.pod.name);
    Err(match outcomes {
        (Ok(sent), Ok(received)) => return Ok((sent, received)),
        (Err(lost @ Broken::Lost(_)), Ok(_) | Err(Broken::Lost(_))) => {
            RelayError::Disconnected(lost.why(sender))
        }
        (Ok(_), Err(lost @ Broken::Lost(_))) => RelayError::Disconnected(lost.why(receiver)),
        (Err(broken), Ok(_) | Err(Broken::Lost(_))) => RelayError::Failed(broken.why(sender)),
        (Ok(_) | Err(Broken::Lost(_)), Err(broken)) => RelayError::Failed(broken.why(receiver)),
        (Err(sent), Err(received)) => RelayError::Failed(Why::Failed(format!(
            "{}; {}",
            sent.why(sender),
            received.why(receiver)
        ))),
    })
}

async fn await_exit(side: impl Future<Output = Result<String, Broken>>) -> Result<String, Broken> {
    timeout(PEER_EXIT_TIMEOUT, side)
        .await
        .unwrap_or(Err(Broken::Lost(Why::TimedOut(PEER_EXIT_TIMEOUT))))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Output, Stdio};

    use super::*;

    const ABC_SHA256: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    fn run_through_exec(calls: &str, stdin: &str) -> Output {
        let mut shell = Command::new("sh")
            .args(["-c", &(preamble("exec", "") + calls)])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut input = shell.stdin.take().unwrap();
        input.write_all(stdin.as_bytes()).unwrap();
        drop(input);
        shell.wait_with_output().unwrap()
    }

    #[test]
    fn a_sender_reports_size_and_checksum() {
        let calls = "begin_sending; echo other; printf abc | send_to_peer";
        let output = run_through_exec(calls, "received\n");

        assert!(output.status.success());
        assert_eq!(output.stdout, b"abc");
        assert_eq!(
            String::from_utf8_lossy(&output.stderr),
            format!("other\nkubectl-mariadb: relayed 3 {ABC_SHA256}\n")
        );
    }

    #[test]
    fn a_receiver_accepts_only_complete_and_unchanged_data() {
        let receive = |stdin: &str| run_through_exec("begin_receiving; receive_from_peer", stdin);

        let whole = receive(&format!("chunk 2\nabchunk 1\ncend 3 {ABC_SHA256}\n"));
        assert!(whole.status.success());
        assert_eq!(whole.stdout, b"abc");

        for damaged in [
            format!("chunk 3\nabdend 3 {ABC_SHA256}\n"),
            format!("chunk 3\nabcend 4 {ABC_SHA256}\n"),
            "chunk 3\nabc".to_owned(),
            "chunk 3\nab".to_owned(),
            String::new(),
        ] {
            assert!(!receive(&damaged).status.success(), "{damaged}");
        }
    }
}
