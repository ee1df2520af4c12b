//! Why another server cannot be promoted in place of the primary, and what the user can do about it.

use std::collections::BTreeSet;

use crate::decide::finding::NextCommand;
use crate::model::fact::Fact;
use crate::model::gtid::Gtid;
use crate::model::kubernetes::POD_NAME;
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, source_of, upstream};

use super::{server, written_alone};

/// Why another server cannot be promoted in place of the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PromotionObstacle {
    /// No Service selects only the old primary, so clients would not reach the new one.
    Clients(String),
    /// This server cannot become the primary; another one may.
    Candidate(String),
    /// The old primary, or another replica.
    Others(String),
    /// The old primary would accept writes after its next restart.
    StartsWritable(String),
}

impl PromotionObstacle {
    #[must_use]
    pub fn because(&self) -> &str {
        match self {
            Self::Clients(why)
            | Self::Candidate(why)
            | Self::Others(why)
            | Self::StartsWritable(why) => why,
        }
    }
}

pub(super) fn no_service(pod: &str) -> PromotionObstacle {
    PromotionObstacle::Clients(format!(
        "no Service selects {pod} by {POD_NAME}, its ordinal or its role: it is unknown how clients reach it"
    ))
}

/// The name by which a replica reaches `source`, if it reaches another pod of the set as `like`.
#[must_use]
pub fn host_of(seen: &Snapshot, like: &str, source: Ordinal) -> Option<String> {
    let pod = seen.pod_name(source);
    let after = like
        .strip_prefix(&seen.target.name)
        .and_then(|rest| rest.strip_prefix('-'));
    let domain = after.map(|rest| rest.trim_start_matches(|digit: char| digit.is_ascii_digit()));
    if let Some(domain) = domain.filter(|domain| domain.is_empty() || domain.starts_with('.')) {
        return Some(pod + domain);
    }
    // A Service or an address: every pod has a name in the set's own Service.
    let service = &seen.objects.stateful_set.service_name;
    let names_pods = seen
        .objects
        .services
        .known()
        .is_ok_and(|all| all.iter().any(|one| one.headless && one.name == *service));
    names_pods.then(|| format!("{pod}.{service}"))
}

/// Replicas that run no server now. A switchover leaves them out: they continue from the old primary when they are back.
#[must_use]
pub fn away(seen: &Snapshot, from: Ordinal, to: Option<Ordinal>) -> BTreeSet<Ordinal> {
    let is_away = |ordinal: &Ordinal| {
        let pod = seen
            .members
            .get(ordinal)
            .and_then(|member| member.pod.as_ref());
        server(seen, *ordinal).is_none() && pod.is_none_or(|pod| !pod.ready)
    };
    seen.expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != from && Some(*ordinal) != to)
        .filter(is_away)
        .collect()
}

/// What keeps a server from becoming the primary, or the old one from becoming a replica.
pub(super) fn obstacle(
    seen: &Snapshot,
    from: Ordinal,
    to: Ordinal,
    away: &BTreeSet<Ordinal>,
) -> Option<PromotionObstacle> {
    let (old, new) = (seen.pod_name(from), seen.pod_name(to));
    for (ordinal, _) in seen
        .expected()
        .filter(|(ordinal, _)| *ordinal != from && !away.contains(ordinal))
    {
        let pod = seen.pod_name(ordinal);
        let Some(replica) = server(seen, ordinal) else {
            let why = format!("{pod} does not respond");
            return Some(if ordinal == to {
                PromotionObstacle::Candidate(why)
            } else {
                PromotionObstacle::Others(why)
            });
        };
        if ordinal == to {
            if let Some(why) = cannot_lead(seen, ordinal, from) {
                return Some(PromotionObstacle::Candidate(format!("{pod} {why}")));
            }
        } else if let Some(why) = unlike(seen, ordinal, replica, from) {
            return Some(PromotionObstacle::Others(format!("{pod} {why}")));
        } else if let Some(why) = beyond_log(seen, ordinal, to).filter(|_| replica.is_delayed()) {
            return Some(PromotionObstacle::Candidate(format!(
                "the delayed replica {pod} {why}"
            )));
        }
    }
    let both = server(seen, to).zip(server(seen, from));
    if let Some(errant) = both.and_then(|(new, old)| written_alone(new, old)) {
        let why = format!(
            "{new} has transactions that {old} lacks ({errant}): the others would never get them"
        );
        return Some(PromotionObstacle::Candidate(why));
    }
    if !server(seen, from).is_some_and(continues) {
        let why = format!(
            "gtid_current_pos of {old} is not the last position in its binary log, so it could not continue from there as a replica"
        );
        return Some(PromotionObstacle::Others(why));
    }
    let files = seen
        .members
        .get(&from)
        .and_then(|member| member.files.known().ok());
    match files.and_then(|disk| disk.starts_read_only) {
        Some(true) => None,
        Some(false) => Some(PromotionObstacle::StartsWritable(format!(
            "read_only at the next start of {old}, by its configuration: OFF"
        ))),
        None => Some(PromotionObstacle::Others(format!(
            "it is unknown whether the configuration of {old} starts it read-only"
        ))),
    }
}

/// Why this replica of `primary` cannot take its place, whatever it has applied. In words that follow the name of its pod.
pub fn cannot_lead(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Option<String> {
    let replica = server(seen, ordinal)?;
    let logs = replica.binlog.enabled && replica.binlog.logs_replicated;
    let unlogged = || {
        "does not log what it replicates (log_slave_updates), so no server could replicate from it"
            .to_owned()
    };
    unlike(seen, ordinal, replica, primary)
        .or_else(|| incomplete(replica))
        .or_else(|| (!logs).then(unlogged))
}

/// Why the data of a replica may differ from that of its primary, whatever its position is. Such a server can stay a replica.
#[must_use]
pub fn incomplete(replica: &Server) -> Option<String> {
    let [channel] = &replica.channels[..] else {
        return Some(format!(
            "has {} replication sources instead of one",
            replica.channels.len()
        ));
    };
    if let Some(filter) = channel.filters.first() {
        return Some(format!(
            "has a replication filter ({filter}), so its position does not show which data it has"
        ));
    }
    if replica.is_delayed() {
        return Some(format!(
            "has a replication delay of {} s",
            channel.delay_seconds
        ));
    }
    replica
        .skips_errors
        .first()
        .map(|setting| format!("skips replication errors ({setting}): its rows may differ"))
}

/// Why a server cannot continue from `source` at the position that it has now.
#[must_use]
pub fn cannot_attach(seen: &Snapshot, ordinal: Ordinal, source: Ordinal) -> Option<String> {
    let is_replica = !server(seen, ordinal)?.channels.is_empty();
    is_replica
        .then(|| unsupported(seen, ordinal))
        .flatten()
        .or_else(|| beyond_log(seen, ordinal, source))
}

/// Whether it matters where the binary logs begin: a server may change its source while it is behind, or may have errant transactions.
#[must_use]
pub fn needs_logs(seen: &Snapshot) -> bool {
    let servers = || {
        seen.members
            .values()
            .filter_map(|member| member.server.known().ok())
    };
    let is_behind =
        |own: &Server| servers().any(|other| !own.gtid.applied().covers(&other.gtid.applied()));
    let is_in_doubt = |own: &Server| servers().any(|other| own.needs_log_start(other));
    // In the middle of a switchover, the old primary has a source, too.
    let is_moving = servers().all(|own| !own.channels.is_empty());
    servers().any(|own| {
        own.is_delayed()
            || (is_moving && is_in_doubt(own))
            || (own.channels.iter().any(|channel| !channel.runs()) && is_behind(own))
    })
}

/// Why the binary log of `source` may lack transactions that a server needs.
fn beyond_log(seen: &Snapshot, ordinal: Ordinal, source: Ordinal) -> Option<String> {
    let (applied, pod, source) = (
        server(seen, ordinal)?.gtid.applied(),
        seen.pod_name(source),
        server(seen, source)?,
    );
    match source
        .binlog
        .start
        .as_ref()
        .filter(|_| !applied.covers(&source.gtid.applied()))?
    {
        Fact::Known(start) if start.reaches(&applied) => None,
        Fact::Known(start) => Some(format!(
            "is at {applied}, but the binary log of {pod} {start}"
        )),
        Fact::Unknown(why) => Some(format!(
            "is at {applied}, and it is unknown where the binary log of {pod} begins: {why}"
        )),
    }
}

/// The statements that correct the settings of the replicas of `primary`, where that cannot lose or repeat a transaction.
#[must_use]
pub fn remedies(seen: &Snapshot, primary: Ordinal) -> Vec<NextCommand> {
    let mut commands = Vec::new();
    for (ordinal, _) in seen.expected().filter(|(ordinal, _)| *ordinal != primary) {
        let Some((replica, channel)) = server(seen, ordinal).zip(upstream(seen, ordinal)) else {
            continue;
        };
        let sql = |statement: &str| {
            NextCommand::write(&seen.target.name, &seen.pod_name(ordinal), statement)
        };
        if !replica.read_only {
            commands.push(sql("SET GLOBAL read_only = ON"));
        }
        // The change deletes the relay log, and an empty position would start with the first transaction again.
        let is_safe =
            (channel.runs() && server(seen, primary).is_some()) || channel.relay_log_applied;
        if !channel.uses_gtid
            && channel.name.is_empty()
            && is_safe
            && !replica.gtid.slave_pos.is_empty()
        {
            commands.push(sql(
                "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = slave_pos; START SLAVE",
            ));
        }
    }
    commands
}

/// Whether `gtid_current_pos`, from which a primary is to continue as a replica, is what it has logged last. While clients write, the
/// server reads the two at different moments, and its own last write is known to be in both.
fn continues(primary: &Server) -> bool {
    let is = |last: &Gtid, current: &Gtid| {
        current == last || (last.server == primary.server_id && current.server == primary.server_id)
    };
    let current = &primary.gtid.current_pos.0;
    primary
        .gtid
        .binlog_pos
        .0
        .iter()
        .all(|(domain, last)| current.get(domain).is_some_and(|current| is(last, current)))
}

/// The part of the replication setup of a replica that is not supported here.
fn unlike(seen: &Snapshot, ordinal: Ordinal, replica: &Server, primary: Ordinal) -> Option<String> {
    if !replica.read_only {
        return Some("is not read-only".to_owned());
    }
    if let Some(why) = unsupported(seen, ordinal) {
        return Some(why);
    }
    let channel = upstream(seen, ordinal)?;
    let host = &channel.source_host;
    if source_of(seen, ordinal, channel) != Source::Pod(primary) {
        return Some(format!(
            "replicates from {host}, which is not known to be {}",
            seen.pod_name(primary)
        ));
    }
    let service = &seen.objects.stateful_set.service_name;
    host_of(seen, host, primary)
        .is_none()
        .then(|| format!("replicates from {host}, and no headless Service {service} provides names of other servers for it"))
}

/// Why the source of a replica cannot be changed.
fn unsupported(seen: &Snapshot, ordinal: Ordinal) -> Option<String> {
    match upstream(seen, ordinal) {
        None => Some("does not replicate from exactly one server of the cluster".to_owned()),
        Some(channel) => (!channel.uses_gtid)
            .then(|| "does not replicate by GTID, but by file and position".to_owned()),
    }
}
