//! The `port-forward` command.

pub mod args;
mod router;
pub mod screen;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use api::process::run_async;
use diagnose::servers::server_choice::ServerSelector;
use model::client_access::settings::DEFAULT_PORT;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use observe::passwords::read_declared_credentials;
use observe::{ObserveOptions, observe_named_cluster};

use self::args::PortForwardArgs;
use self::router::Router;
use self::screen::ForwardedPort;
use crate::common::cluster::connect_and_select;
use crate::common::context::CommandContext;
use crate::output::command_line::InheritedFlags;

/// Further clients wait until a connection ends.
const MAX_CONNECTIONS: usize = 256;
const FALLBACK_PORT_COUNT: u16 = 20;
/// Windows takes seconds to report that nothing listens.
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// Also takes `LOCAL:REMOTE`, as kubectl does. The remote port is always that of the server.
fn parse_port(word: &str) -> Option<u16> {
    match word.split_once(':') {
        Some((local, remote)) if remote.parse::<u16>().is_ok() => format!("0{local}").parse().ok(),
        _ => word.parse().ok(),
    }
}

fn parse_words(args: &PortForwardArgs) -> Result<(Option<TargetName>, Option<u16>), Failure> {
    let (target, port) = match (&args.target, &args.port) {
        (Some(word), None)
            if word
                .chars()
                .all(|letter| letter.is_ascii_digit() || letter == ':') =>
        {
            (None, Some(word))
        }
        (target, port) => (target.as_ref(), port.as_ref()),
    };
    let target = target.map(|word| {
        word.parse()
            .map_err(|error| Failure::usage(format!("{word} is no name of a cluster: {error}")))
    });
    let port = port.map(|word| {
        parse_port(word)
            .ok_or_else(|| Failure::usage(format!("{word} is no port: write a number up to 65535")))
    });
    Ok((target.transpose()?, port.transpose()?))
}

/// macOS lets a program bind 127.0.0.1 while another one listens on all addresses, and then gives
/// it that program's connections. So a port is free only if nothing answers there.
async fn bind_free_port(port: u16) -> io::Result<TcpListener> {
    for host in [
        IpAddr::from(Ipv4Addr::LOCALHOST),
        Ipv6Addr::LOCALHOST.into(),
    ] {
        let answer = timeout(LOCAL_CONNECT_TIMEOUT, TcpStream::connect((host, port))).await;
        if port != 0 && matches!(answer, Ok(Ok(_))) {
            return Err(io::Error::new(
                io::ErrorKind::AddrInUse,
                "another program listens on it",
            ));
        }
    }
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await
}

async fn listen(port: Option<u16>) -> Result<(TcpListener, u16), Failure> {
    let first = port.unwrap_or(DEFAULT_PORT);
    let mut bound = bind_free_port(first).await;
    for offset in 1..FALLBACK_PORT_COUNT {
        if bound.is_err() && port.is_none() {
            bound = bind_free_port(first + offset).await;
        }
    }
    let with_port = bound.and_then(|listener| {
        listener
            .local_addr()
            .map(|address| (listener, address.port()))
    });
    with_port.map_err(|error| {
        Failure::other(format!("port {first} cannot be opened: {error}"))
            .with_hint("name another port, or 0 for any free one")
    })
}

pub fn run_port_forward(
    args: &PortForwardArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let (target, port) = parse_words(args)?;
    let named_pod = || Some(ServerSelector::Pod(target.as_ref()?.pod()?.to_owned()));
    let on = args
        .on
        .clone()
        .or_else(named_pod)
        .unwrap_or(ServerSelector::Primary);
    if on == ServerSelector::All {
        return Err(Failure::usage(
            "a connection leads to one server: --on takes primary, replica or a pod",
        ));
    }

    let work = async {
        let (api, name) = connect_and_select(global, target.as_ref(), process).await?;
        let options = ObserveOptions::new(global.pod_timeout, process.clock);
        let snapshot = Box::pin(observe_named_cluster(&api, &name, options)).await?;
        let router = Router::new(&api, &snapshot.target, on, options);
        let member = Box::pin(router.check(&snapshot)).await?;
        let credentials = Box::pin(read_declared_credentials(
            &api,
            &snapshot,
            global.pod_timeout,
        ))
        .await;
        let (listener, port) = listen(port).await?;
        let forwarded = ForwardedPort::new(
            &snapshot,
            (member, port),
            &credentials,
            &InheritedFlags::of(global, false),
        );
        printer.print_result(&forwarded);

        let (mut last_pod, mut max_connections) = (forwarded.pod, MAX_CONNECTIONS);
        let (mut opening, mut open) = (FuturesUnordered::new(), FuturesUnordered::new());
        loop {
            tokio::select! {
                accepted = listener.accept(), if opening.len() + open.len() < max_connections => match accepted {
                    Ok((client, _)) => opening.push(router.connect(client)),
                    // The process may have no file descriptor left: further clients then wait.
                    Err(_) if open.len() > 1 => max_connections = open.len(),
                    Err(error) => return Err(Failure::other(format!("port {port} accepts no connection: {error}"))),
                },
                Some(connected) = opening.next() => match connected {
                    Ok((pod, tunnel, client)) => {
                        if pod != last_pod {
                            printer.print_progress(&format!("new connections lead to {pod}"));
                            last_pod = pod;
                        }
                        open.push(tunnel.relay(client));
                    }
                    Err(failure) => printer.print_progress(&format!("a client was turned away: {}", failure.message)),
                },
                Some(()) = open.next() => {}
            }
        }
    };
    match run_async(process.signals, work) {
        Err(failure) if failure.kind == FailureKind::Interrupted => Ok(Exit::Interrupted),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_on_which_another_program_answers_is_not_taken() {
        // Every system lets 127.0.0.1 be bound beside this one.
        let Ok(other) = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await else {
            return println!("SKIPPED: this machine has no IPv6");
        };
        let port = other.local_addr().unwrap().port();
        let failure = listen(Some(port)).await.unwrap_err();
        assert!(
            failure.message.contains("another program listens"),
            "{}",
            failure.message
        );
    }
}
