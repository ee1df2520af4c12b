//! Arguments and examples of `kill`.

use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{ArgGroup, Args};

use diagnose::servers::sessions::kill::{KillRequest, SessionSelector};
use model::cluster::sessions::clients::short_kind;
use model::failure::Exit;
use model::kubernetes::target_name::TargetName;

use crate::flags::duration;
use crate::flags::manual::ManualPage;
use crate::flags::write::ChangeFlags;

/// End sessions that block others, and wait for their rollback
///
/// Shows the sessions and asks before it ends them. Their open transactions are rolled back; no
/// committed row is lost. Replication, Galera appliers, an SST, a backup, a DDL statement in Galera
/// and a session that has changed since the plan are never killed.
///
/// --blockers ends only proven holders. For a table lock, it loads the plugin metadata_lock_info
/// for one query. Without proof, it lists the candidates and exits with 5.
///
/// Exit code 3: the blockers were killed, and sessions still wait.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("sessions").required(true).multiple(false))]
pub struct KillArgs {
    /// NAME, or KIND/NAME with sts, deploy, mariadb or pod [default: the only cluster of the namespace]
    pub target: Option<TargetName>,
    /// The sessions that others wait for, and that do not wait themselves
    #[arg(long, group = "sessions")]
    pub blockers: bool,
    /// This session, as `top` names it; may be repeated
    #[arg(long = "id", value_name = "POD:N", value_parser = parse_session, group = "sessions")]
    pub session_ids: Vec<(String, u64)>,
    /// All sessions of this client, as `top` names it: deploy/NAME, pod/NAME, an address, …
    #[arg(long = "client", value_name = "CLIENT", value_parser = parse_client, group = "sessions")]
    pub client_name: Option<String>,
    /// The sessions that have been idle in an open transaction for this long
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, group = "sessions")]
    pub idle_in_transaction: Option<Duration>,
    /// End only the running statement; the session and its transaction continue
    #[arg(long, conflicts_with = "idle_in_transaction")]
    pub query: bool,
    #[command(flatten)]
    pub write: ChangeFlags,
}

impl From<&KillArgs> for KillRequest {
    fn from(args: &KillArgs) -> Self {
        let selector = match (&args.client_name, args.idle_in_transaction) {
            _ if args.blockers => SessionSelector::Blockers,
            (Some(client), _) => SessionSelector::Client(client.clone()),
            (None, Some(time)) => SessionSelector::IdleInTransaction(time),
            (None, None) => SessionSelector::Ids(args.session_ids.clone()),
        };
        Self {
            selector,
            is_query_only: args.query,
            is_confirmed_in_advance: args.write.yes,
        }
    }
}

fn parse_session(text: &str) -> anyhow::Result<(String, u64)> {
    let parts = text.trim_start_matches("pod/").split_once(':');
    parts
        .filter(|(pod, _)| !pod.is_empty())
        .and_then(|(pod, id)| Some((pod.to_owned(), id.parse().ok()?)))
        .context("write a session as POD:N, such as db-0:42")
}

fn parse_client(text: &str) -> anyhow::Result<String> {
    const USAGE: &str =
        "write a client as KIND/NAME, NAMESPACE/KIND/NAME or an address, such as deploy/web";
    let parts: Vec<&str> = text.split('/').collect();
    match parts[..] {
        _ if parts.contains(&"") => bail!(USAGE),
        [address] => Ok(address.to_owned()),
        [kind, name] => Ok(format!("{}/{name}", short_kind(kind))),
        [namespace, kind, name] => Ok(format!("{namespace}/{}/{name}", short_kind(kind))),
        _ => bail!(USAGE),
    }
}

pub const MANUAL: &[ManualPage] = &[ManualPage {
    command: "kill",
    examples: &[
        (
            "End the sessions that others wait for",
            "kill db --blockers",
        ),
        (
            "Only show the transactions that their clients have left open",
            "kill db --idle-in-transaction 5m --dry-run",
        ),
    ],
    exit_codes: &[
        Exit::Unhealthy,
        Exit::Unobserved,
        Exit::Refused,
        Exit::TimedOut,
        Exit::Declined,
        Exit::Forbidden,
    ],
}];
