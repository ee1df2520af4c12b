//! Replication: each channel of each replica.

use model::cluster::replication_source::ReplicationSource;
use model::cluster::server::Server;
use model::names::Ordinal;
use model::replication::replica::{IoThreadState, ReplicationChannel, ServerError};

use crate::evidence::exit::ServerAvailability;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::replication as rule;
use crate::verdict::context::VerdictContext;

use super::ReplicationRoles;

/// The replication lag, in seconds, above which a replica is reported. A configured replication
/// delay is added to this limit.
const MAX_LAG_SECS: u64 = 30;

pub(super) fn channel_findings(context: &VerdictContext, roles: &ReplicationRoles) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (ordinal, server) in context.responding_servers() {
        let pod_name = context.pod_name(ordinal);
        if server.channels.len() > 1 {
            let mut finding = Finding::new(
                &rule::MULTI_SOURCE,
                format!(
                    "{pod_name} replicates from {} sources",
                    server.channels.len()
                ),
            );
            for channel in &server.channels {
                finding = finding.with_evidence(
                    format!("Master_Host of channel `{}` on {pod_name}", channel.name),
                    &channel.source_host,
                );
            }
            findings.push(finding.with_pods([&pod_name]));
        }

        for (channel, replication_source) in &roles.channels_with_sources[&ordinal] {
            let check = ChannelContext {
                context,
                roles,
                ordinal,
                pod_name: &pod_name,
                server,
                channel,
                replication_source,
            };
            let results = [
                check.check_threads(),
                check.check_lag(),
                check.check_replication_source(),
                check.check_server_id(),
                check.check_uses_gtid(),
            ];
            findings.extend(
                results
                    .into_iter()
                    .flatten()
                    .map(|finding| finding.with_pods([&pod_name])),
            );
        }
    }

    findings
}

/// One replication channel, together with the server and cluster data needed to diagnose it.
struct ChannelContext<'a> {
    context: &'a VerdictContext<'a>,
    roles: &'a ReplicationRoles<'a>,
    ordinal: Ordinal,
    pod_name: &'a str,
    server: &'a Server,
    channel: &'a ReplicationChannel,
    replication_source: &'a ReplicationSource,
}

impl ChannelContext<'_> {
    fn new_finding(&self, rule: &'static Rule, phrase: &str) -> Finding {
        let channel_suffix = if self.server.channels.len() > 1 {
            format!(" (channel `{}`)", self.channel.name)
        } else {
            String::new()
        };
        Finding::new(rule, format!("{}{channel_suffix} {phrase}", self.pod_name))
            .with_evidence(
                format!("Master_Host on {}", self.pod_name),
                &self.channel.source_host,
            )
            .with_evidence(
                format!("Slave_IO_Running, Slave_SQL_Running on {}", self.pod_name),
                self.describe_threads(),
            )
    }

    fn describe_threads(&self) -> String {
        let io = match self.channel.io_thread {
            IoThreadState::Yes => "Yes",
            IoThreadState::No => "No",
            IoThreadState::Connecting => "Connecting",
            IoThreadState::Preparing => "Preparing",
        };
        format!(
            "{io}, {}",
            if self.channel.is_sql_thread_running {
                "Yes"
            } else {
                "No"
            }
        )
    }

    /// The finding that says why this channel does not run.
    fn check_threads(&self) -> Option<Finding> {
        let channel = self.channel;
        if channel.is_running() {
            return None;
        }

        let sql_error = channel
            .sql_error
            .as_ref()
            .filter(|_| !channel.is_sql_thread_running);
        let io_error = channel
            .current_io_error()
            .filter(|_| channel.io_thread != IoThreadState::Yes);
        let is_connecting = matches!(
            channel.io_thread,
            IoThreadState::Connecting | IoThreadState::Preparing
        );

        let finding = match (sql_error, io_error) {
            (Some(error), _) => {
                self.error_finding(rule_for_sql_error(error), "no longer applies", error)
            }
            (None, Some(error)) if is_login_error(error) => {
                self.error_finding(&rule::CREDENTIALS, "cannot log in to its source", error)
            }
            (None, Some(error)) if !is_connecting => {
                self.error_finding(rule_for_io_error(error), "no longer receives", error)
            }
            (None, error) if is_connecting => {
                if self.is_source_down() {
                    return None;
                }
                let phrase = match channel.io_thread {
                    IoThreadState::Preparing => "has received nothing from its source",
                    _ => "cannot reach its source",
                };
                let finding = self.new_finding(&rule::CONNECTING, phrase);
                match error {
                    Some(error) => finding.with_evidence(
                        format!("Last_IO_Error on {}", self.pod_name),
                        format_error(error),
                    ),
                    None => finding,
                }
            }
            _ => self.new_finding(&rule::STOPPED, "has replication threads that were stopped"),
        };
        Some(finding.suggest_kubectl(&format!("logs {} --tail=50", self.pod_name)))
    }

    fn error_finding(&self, rule: &'static Rule, phrase: &str, error: &ServerError) -> Finding {
        self.new_finding(rule, &format!("{phrase}: error {}", error.code))
            .with_evidence(
                format!("last error on {}", self.pod_name),
                format_error(error),
            )
    }

    /// Whether the replication source of this channel is down. If so, the finding about the source
    /// already explains the replica's connection error.
    fn is_source_down(&self) -> bool {
        let ReplicationSource::Pod(source) = self.replication_source else {
            return false;
        };
        let availability = self.context.availability(*source);
        matches!(
            availability,
            ServerAvailability::Down
                | ServerAvailability::NotAcceptingSql
                | ServerAvailability::Hung
        ) || self.context.is_on_failed_node(*source)
    }

    fn check_lag(&self) -> Option<Finding> {
        let channel = self.channel;
        let delay = self.channel.delay_seconds;
        let lag = channel
            .lag_seconds
            .filter(|_| channel.is_sql_thread_running);
        match lag {
            Some(lag) if lag > MAX_LAG_SECS.saturating_add(delay) => Some(
                self.new_finding(&rule::LAG, &format!("is {lag} s behind"))
                    .with_evidence(format!("Seconds_Behind_Master on {}", self.pod_name), lag)
                    .with_evidence(
                        format!("Gtid_IO_Pos, gtid_slave_pos on {}", self.pod_name),
                        self.describe_positions(),
                    ),
            ),
            _ if delay > 0 => Some(
                self.new_finding(
                    &rule::DELAYED,
                    &format!("is delayed by {delay} s on purpose"),
                )
                .with_evidence(format!("SQL_Delay on {}", self.pod_name), delay),
            ),
            _ => None,
        }
    }

    fn describe_positions(&self) -> String {
        format!(
            "{}, {}",
            self.channel.gtid_io_pos, self.server.gtid_variables.slave_pos
        )
    }

    /// The finding for a channel whose source is not the primary.
    fn check_replication_source(&self) -> Option<Finding> {
        let source = match self.replication_source {
            ReplicationSource::Pod(source) => *source,
            ReplicationSource::OutsideStatefulSet { host, .. } => {
                return Some(self.new_finding(
                    &rule::EXTERNAL_SOURCE,
                    &format!("replicates from {host}, outside of this StatefulSet"),
                ));
            }
            ReplicationSource::Unidentified => return None,
        };

        let primary = self
            .roles
            .primary
            .filter(|primary| *primary != source && *primary != self.ordinal)?;
        let source_name = self.context.pod_name(source);
        let primary_name = self.context.pod_name(primary);

        let (rule, phrase) = if self.relays_primary_transactions(source, primary) {
            (
                &rule::CHAINED,
                format!("replicates from {source_name}, a replica of the primary {primary_name}"),
            )
        } else {
            (
                &rule::WRONG_SOURCE,
                format!("replicates from {source_name}, which is not the primary ({primary_name})"),
            )
        };
        Some(self.new_finding(rule, &phrase))
    }

    /// Whether `source` passes on the transactions of `primary`: it is a working replica of it, and
    /// writes what it replicates to its own binary log.
    fn relays_primary_transactions(&self, source: Ordinal, primary: Ordinal) -> bool {
        let Some((_, server)) = self
            .context
            .responding_servers()
            .find(|(ordinal, _)| *ordinal == source)
        else {
            return false;
        };
        let replicates_from_primary =
            self.roles
                .channels_with_sources
                .get(&source)
                .is_some_and(|channels| {
                    channels.iter().any(|(channel, channel_source)| {
                        *channel_source == ReplicationSource::Pod(primary) && channel.is_running()
                    })
                });
        replicates_from_primary && server.binlog.is_enabled && server.binlog.logs_replica_updates
    }

    /// Returns a finding if the replica is connected to a different server than the one that
    /// `Master_Host` names.
    fn check_server_id(&self) -> Option<Finding> {
        let named = self
            .context
            .snapshot
            .ordinal_for_host(&self.channel.source_host)?;
        let (_, server) = self
            .context
            .responding_servers()
            .find(|(ordinal, _)| *ordinal == named)?;
        let connected = self.channel.source_server_id;
        let expected = server.server_id;
        if connected == 0 || connected == expected || self.channel.io_thread != IoThreadState::Yes {
            return None;
        }

        let finding = self.new_finding(
            &rule::SERVER_ID_DIFFERS,
            "is connected to another server than Master_Host names",
        );
        Some(
            finding
                .with_evidence(format!("Master_Server_Id on {}", self.pod_name), connected)
                .with_evidence(
                    format!("server_id on {}", self.context.pod_name(named)),
                    expected,
                ),
        )
    }

    fn check_uses_gtid(&self) -> Option<Finding> {
        if self.channel.uses_gtid {
            return None;
        }

        let siblings = self
            .roles
            .channels_with_sources
            .iter()
            .filter(|(ordinal, _)| **ordinal != self.ordinal);
        let others_use_gtid = siblings
            .flat_map(|(_, channels)| channels)
            .any(|(channel, _)| channel.uses_gtid);

        let version = &self.server.version;
        let finding = if others_use_gtid || version.upgrade_resets_master_use_gtid() {
            self.new_finding(&rule::LOST_GTID, "no longer replicates by GTID")
                .with_evidence(format!("version of {}", self.pod_name), &version.text)
        } else {
            self.new_finding(&rule::NO_GTID, "replicates by file and offset, not by GTID")
        };
        Some(finding.with_evidence(format!("Using_Gtid on {}", self.pod_name), "No"))
    }
}

pub(super) fn format_error(error: &ServerError) -> String {
    format!("{}: {}", error.code, error.text)
}

/// Whether the error is a failed login: access denied, a problem with the plugin or account, or a
/// host that is not allowed.
pub(super) fn is_login_error(error: &ServerError) -> bool {
    [1044, 1045, 1129, 1130, 1227, 1524, 1698].contains(&error.code)
}

pub(super) fn rule_for_io_error(error: &ServerError) -> &'static Rule {
    let diverged = [
        "not in the master's binlog",
        "missing the gtid",
        "diverged",
        "not in the source's binlog",
    ];
    let purged = [
        "purged",
        "could not find next log",
        "could not find first log",
    ];
    let mentions_any = |words: &[&str]| {
        words
            .iter()
            .any(|word| error.text.to_lowercase().contains(word))
    };

    match error.code {
        1236 if mentions_any(&purged) => &rule::PURGED,
        1236 if mentions_any(&diverged) => &rule::DIVERGED,
        _ => &rule::IO_STOPPED,
    }
}

pub(super) fn rule_for_sql_error(error: &ServerError) -> &'static Rule {
    match error.code {
        1950 => &rule::OUT_OF_ORDER,
        1062 => &rule::DUPLICATE_KEY,
        1032 | 1146 => &rule::ROW_MISSING,
        _ => &rule::SQL_STOPPED,
    }
}
