//! Chooses the server for each connection.

use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use api::exec::Tunnel;
use api::{Api, PodRef};
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server, synced_members};
use model::client_access::settings::DEFAULT_PORT;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{selected_pod, writer_services};
use model::fact::Why;
use model::failure::{Failure, FailureKind};
use model::names::{Ordinal, Target};
use observe::{ObserveOptions, observe_cluster};

/// How long a client waits for a server.
const PATIENCE: Duration = Duration::from_secs(30);
/// After this time, it gets a primary that is still read-only.
const WRITABLE_PATIENCE: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);
/// The connections that a pool opens at once share one check of the cluster.
const CHOICE_LIFETIME: Duration = Duration::from_millis(300);
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// "Server shutdown in progress". Clients reject the codes from 2000 on in a packet.
const ER_SERVER_SHUTDOWN: u16 = 1053;

type Address = (PodRef, u16);

pub(super) struct Router<'a> {
    api: &'a Api,
    target: &'a Target,
    on: ServerSelector,
    options: ObserveOptions,
    last_choice: Mutex<Option<(Instant, Result<Address, Failure>)>>,
}

fn choose_member(
    snapshot: &Snapshot,
    on: &ServerSelector,
    effect: SqlEffect,
) -> Result<Ordinal, Failure> {
    // The only server is reached even if the plugin cannot log in.
    if let ([only], ServerSelector::Primary) = (&Vec::from_iter(snapshot.members.keys())[..], on)
        && member_pod(snapshot, **only).is_some()
    {
        return Ok(**only);
    }
    let chosen = choose_server(snapshot, on, effect)?.ordinal;
    // Writes on another Galera member could conflict with those of the application.
    let mut of_writers = writer_services(snapshot)
        .into_iter()
        .filter_map(|service| selected_pod(snapshot, service));
    let shared = of_writers
        .find(|member| *on == ServerSelector::Primary && synced_members(snapshot).contains(member));
    Ok(shared.unwrap_or(chosen))
}

fn address_of(snapshot: &Snapshot, member: Ordinal) -> Address {
    let port = responding_server(snapshot, member).and_then(|server| server.port);
    (
        PodRef::for_member(snapshot, member),
        port.unwrap_or(DEFAULT_PORT),
    )
}

/// What a server sends instead of its greeting, so that the client shows the reason.
fn error_packet(message: &str) -> Vec<u8> {
    let payload = [
        &[0xff][..],
        &ER_SERVER_SHUTDOWN.to_le_bytes(),
        message.as_bytes(),
    ]
    .concat();
    [&payload.len().to_le_bytes()[..3], &[0], &payload].concat()
}

impl<'a> Router<'a> {
    pub fn new(
        api: &'a Api,
        target: &'a Target,
        on: ServerSelector,
        options: ObserveOptions,
    ) -> Self {
        Self {
            api,
            target,
            on,
            options,
            last_choice: Mutex::default(),
        }
    }

    /// Connects once, so that a missing permission shows before any client does.
    pub async fn check(&self, snapshot: &Snapshot) -> Result<Ordinal, Failure> {
        let member = choose_member(snapshot, &self.on, SqlEffect::ReadsOnly)?;
        self.open(&address_of(snapshot, member)).await?;
        Ok(member)
    }

    async fn open(&self, (pod, port): &Address) -> Result<Tunnel, Failure> {
        let opening = timeout(OPEN_TIMEOUT, Box::pin(Tunnel::open(self.api, pod, *port))).await;
        opening
            .unwrap_or(Err(Why::TimedOut(OPEN_TIMEOUT)))
            .map_err(|why| {
                let message = format!("{} cannot be reached: {why}", pod.name);
                match why {
                    Why::Forbidden(_) => Failure::new(FailureKind::Forbidden, message),
                    _ => Failure::unobserved(message).with_hint(format!(
                        "see why with `kubectl mariadb status {}`",
                        self.target.name
                    )),
                }
            })
    }

    async fn choose(&self, effect: SqlEffect) -> Result<Address, Failure> {
        let mut last = self.last_choice.lock().await;
        if let Some((_, choice)) = last
            .as_ref()
            .filter(|(at, _)| at.elapsed() < CHOICE_LIFETIME)
        {
            return choice.clone();
        }
        let snapshot = Box::pin(observe_cluster(self.api, self.target, self.options)).await;
        let choice = snapshot.and_then(|snapshot| {
            Ok(address_of(
                &snapshot,
                choose_member(&snapshot, &self.on, effect)?,
            ))
        });
        *last = Some((Instant::now(), choice.clone()));
        choice
    }

    /// Opens a tunnel for a client, and returns the name of its pod.
    pub async fn connect(
        &self,
        mut client: TcpStream,
    ) -> Result<(String, Tunnel, TcpStream), Failure> {
        let began = Instant::now();
        client.set_nodelay(true).ok();
        loop {
            let needs_writable =
                self.on == ServerSelector::Primary && began.elapsed() < WRITABLE_PATIENCE;
            let effect = if needs_writable {
                SqlEffect::ChangesData
            } else {
                SqlEffect::ReadsOnly
            };
            let attempt = async {
                let address = self.choose(effect).await?;
                Ok::<_, Failure>((self.open(&address).await?, address.0.name))
            };
            match attempt.await {
                Ok((tunnel, pod)) => return Ok((pod, tunnel, client)),
                Err(failure)
                    if began.elapsed() >= PATIENCE || failure.kind == FailureKind::Forbidden =>
                {
                    client.write_all(&error_packet(&failure.message)).await.ok();
                    return Err(failure);
                }
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    }
}
