//! Copies data from one pod to another, directly with TLS, or through exec.
//!
//! The script of the sender pipes the data into `send_to_peer`, and that of the receiver reads it
//! from `receive_from_peer`. Both functions fail if the copy does, on either route. Both scripts
//! call `beat` while they work, and end with `echo "$done"`.

mod error;

use std::time::Duration;

use futures::future::{Either, select, try_join};
use tokio::time::timeout;

use api::exec::script::{append_minified, shell_assignments};
use api::exec::transfer::chunks::{self, ChunkReader, ChunkWriter};
use api::exec::transfer::find_reported_value;
use api::{Api, PodRef};
use diagnose::backup::route::{
    CERTIFICATE_NAME, IndirectCopyReason, socat_connect_address, socat_listen_address,
};
use diagnose::manifests::helper::HelperKind;
use model::fact::Why;
use observe::progress::while_progressing;

use api::exec::in_pod::{self, DONE_LINE, PodScriptError};

pub use error::{MissingPodIp, RelayError};

const RELAY_SHELL_FUNCTIONS: &str = include_str!("relay/relay.sh");

/// After one pod of a direct pod-to-pod copy has failed, how long to wait for the other pod to
/// exit. Its error message may explain the failure.
const PEER_EXIT_TIMEOUT: Duration = Duration::from_secs(5);
const PORT_PROBE_TIMEOUT: Duration = Duration::from_secs(60);

const THROUGH_EXEC: [(&str, &str); 1] = [("relay_route", "exec")];

/// The certificate and its private key, as PEM, with which both pods of one copy use TLS.
struct CopyKey {
    certificate: String,
    key: String,
}

impl CopyKey {
    fn generate() -> Result<Self, rcgen::Error> {
        let made = rcgen::generate_simple_self_signed([CERTIFICATE_NAME.to_owned()])?;
        Ok(Self {
            certificate: made.cert.pem(),
            key: made.signing_key.serialize_pem(),
        })
    }

    fn preamble(&self, address: &str) -> String {
        relay_preamble(&[
            ("relay_route", "direct"),
            ("relay_address", address),
            ("relay_certificate", &self.certificate),
            ("relay_key", &self.key),
        ])
    }
}

/// The sending or the receiving side of a pod-to-pod copy.
pub(super) struct RelayEndpoint<'a> {
    pub pod: &'a PodRef,
    /// The address of the pod.
    pub ip: &'a str,
    pub script: String,
}

/// Copies data from one pod to another by running a script in each. Returns the sender's output and
/// the receiver's output. The receiver must be a helper pod, because it may listen on Galera's SST
/// port.
pub(super) async fn relay_between_pods(
    api: &Api,
    sender: &RelayEndpoint<'_>,
    receiver: &RelayEndpoint<'_>,
) -> Result<(String, String), RelayError> {
    let key = CopyKey::generate()?;
    match Box::pin(find_obstacle(api, &key, sender, receiver)).await? {
        None => {
            let copying = Box::pin(relay_directly(api, &key, sender, receiver));
            while_progressing(api, receiver.pod, copying).await?
        }
        Some(reason) => {
            api.log_notice(&format!(
                "copying from {} to {} through the API server and this machine, because {reason}",
                sender.pod.name, receiver.pod.name
            ));
            Box::pin(relay_through_exec(api, sender, receiver)).await
        }
    }
}

/// Runs a script in a pod and returns its output. The script receives `chunks` by calling the shell
/// function `receive_from_peer`.
pub(super) async fn run_receiving_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    chunks: ChunkReader,
) -> Result<String, RelayError> {
    let script = format!("{}begin_receiving\n{script}", relay_preamble(&THROUGH_EXEC));
    chunks::write_to_script(api, pod, &script, chunks, DONE_LINE)
        .await
        .map_err(|error| RelayError::from_transfer(pod, error))
}

/// Runs a script in a pod. The data that it pipes into the shell function `send_to_peer` goes to
/// `writer`, and its other output is returned.
pub(super) async fn run_sending_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    writer: ChunkWriter,
) -> Result<String, RelayError> {
    let script = format!("{}begin_sending\n{script}", relay_preamble(&THROUGH_EXEC));
    chunks::read_from_script(api, pod, &script, writer, DONE_LINE)
        .await
        .map_err(|error| RelayError::from_transfer(pod, error))
}

fn relay_preamble(variables: &[(&str, &str)]) -> String {
    let mut script = shell_assignments(variables);
    append_minified(&mut script, RELAY_SHELL_FUNCTIONS);
    script
}

/// Tries a direct connection, and returns why there is none.
async fn find_obstacle(
    api: &Api,
    key: &CopyKey,
    sender: &RelayEndpoint<'_>,
    receiver: &RelayEndpoint<'_>,
) -> Result<Option<IndirectCopyReason>, PodScriptError> {
    let run = async |pod, address: String, call| {
        let script = key.preamble(&address) + &in_pod::build_plain_script(&[], &[], call);
        in_pod::run_script_for_text(api, pod, &script, PORT_PROBE_TIMEOUT).await
    };
    let (sent, accepted) = try_join(
        run(sender.pod, socat_connect_address(receiver.ip), "send_probe"),
        run(
            receiver.pod,
            socat_listen_address(sender.ip),
            "accept_probe",
        ),
    )
    .await?;

    Ok(match find_reported_value(&(sent + &accepted), "probe") {
        Some("connected") => None,
        Some("without socat") => Some(IndirectCopyReason::NoSocat),
        _ => Some(IndirectCopyReason::PortBlocked),
    })
}

async fn relay_through_exec(
    api: &Api,
    sender: &RelayEndpoint<'_>,
    receiver: &RelayEndpoint<'_>,
) -> Result<(String, String), RelayError> {
    let (writer, chunks) = chunks::chunk_channel();
    let sending = run_sending_script(api, sender.pod, &sender.script, writer);
    let receiving = run_receiving_script(api, receiver.pod, &receiver.script, chunks);

    // The first failure closes the other exec, which ends its script.
    while_progressing(api, receiver.pod, Box::pin(try_join(sending, receiving))).await?
}

async fn relay_directly(
    api: &Api,
    key: &CopyKey,
    sender: &RelayEndpoint<'_>,
    receiver: &RelayEndpoint<'_>,
) -> Result<(String, String), RelayError> {
    use PodScriptError::MayHaveRun;

    let run = async |side: &RelayEndpoint<'_>, address: String| {
        let script = key.preamble(&address) + &side.script;
        let limit = HelperKind::BackupStorage.max_lifetime();
        in_pod::run_script_for_text(api, side.pod, &script, limit).await
    };
    let sending = Box::pin(run(sender, socat_connect_address(receiver.ip)));
    let receiving = Box::pin(run(receiver, socat_listen_address(sender.ip)));

    let outcomes = match select(sending, receiving).await {
        Either::Left((sent @ Ok(_), receiving)) => (sent, receiving.await),
        Either::Right((received @ Ok(_), sending)) => (sending.await, received),
        Either::Left((sent, receiving)) => {
            (sent, wait_for_peer_exit(receiver.pod, receiving).await)
        }
        Either::Right((received, sending)) => {
            (wait_for_peer_exit(sender.pod, sending).await, received)
        }
    };

    // A side whose script has ended says more than one whose connection was lost.
    Err(match outcomes {
        (Ok(sent), Ok(received)) => return Ok((sent, received)),
        (Err(lost @ MayHaveRun { .. }), Ok(_) | Err(MayHaveRun { .. }))
        | (Ok(_), Err(lost @ MayHaveRun { .. })) => RelayError::Disconnected(lost),
        (Err(error), Ok(_) | Err(MayHaveRun { .. }))
        | (Ok(_) | Err(MayHaveRun { .. }), Err(error)) => RelayError::ScriptFailed(error),
        (Err(sender), Err(receiver)) => RelayError::BothSidesFailed {
            sender: Box::new(sender),
            receiver: Box::new(receiver),
        },
    })
}

async fn wait_for_peer_exit(
    pod: &PodRef,
    script: impl Future<Output = Result<String, PodScriptError>>,
) -> Result<String, PodScriptError> {
    timeout(PEER_EXIT_TIMEOUT, script)
        .await
        .unwrap_or_else(|_| {
            Err(PodScriptError::MayHaveRun {
                pod: pod.name.clone(),
                why: Why::TimedOut(PEER_EXIT_TIMEOUT),
            })
        })
}

#[cfg(all(test, target_os = "linux"))]
mod tests;
