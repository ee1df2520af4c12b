//! Changes the source of replicas when another server becomes the primary of a StatefulSet without an operator.

use std::time::Duration;

use futures::future::try_join_all;

use crate::api::sql::connection::{PLAIN, literal};
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::decide::operation::action::SemiSyncWait;
use crate::decide::operation::primary_move::{host_of, moved_semi_sync};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::source::upstream;

use super::act::Hands;
use super::events::disable;
use super::in_pod::{self, DONE, run};
use super::server::{Connection, in_time, told};

/// `follows` prints what a server replicates from.
pub(super) const FOLLOW: &str = include_str!("follow.sh");
/// The time limit for reading a few lines of a file.
pub(super) const FOLLOWS: Duration = Duration::from_secs(20);
/// Sets the position from which a former primary replicates to the last transaction that it has written or applied.
const FROM_HERE: &str = "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos";
/// A former primary would otherwise wait for a replica of its own after each transaction that it applies.
const SEMI_SYNC_REPLICA: &str =
    "SET GLOBAL rpl_semi_sync_master_enabled = OFF, GLOBAL rpl_semi_sync_slave_enabled = ON";

/// The replication source of a server, with the password: never shown, never logged.
pub(super) struct Follows(Vec<u8>);

impl Follows {
    pub(super) fn file(&self) -> &[u8] {
        &self.0
    }

    fn line(&self, index: usize) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()?.lines().nth(index)
    }

    /// Host and port of the source.
    fn source(&self) -> Option<(&str, u16)> {
        Some((self.line(3)?, self.line(6)?.parse().ok()?))
    }

    /// The statement by which another server replicates with the same account from `host`.
    fn statement(&self, host: &str, port: u16) -> Option<String> {
        let line = |index: usize| self.line(index).filter(|line| !line.is_empty());
        let number =
            |index| line(index).filter(|value| value.bytes().all(|byte| byte.is_ascii_digit()));
        let mut options = vec![
            format!("MASTER_HOST={}", literal(host)),
            format!("MASTER_PORT={port}"),
            format!("MASTER_USER={}", literal(line(4)?)),
            format!("MASTER_PASSWORD={}", literal(self.line(5)?)),
        ];
        // The line numbers are those of `flush_master_info` in sql/rpl_mi.cc; seen on 10.11.
        let numbers = [
            ("MASTER_CONNECT_RETRY", 7),
            ("MASTER_SSL", 8),
            ("MASTER_SSL_VERIFY_SERVER_CERT", 14),
        ];
        options.extend(
            numbers
                .iter()
                .filter_map(|(name, index)| Some(format!("{name}={}", number(*index)?))),
        );
        let files = [
            ("CA", 9),
            ("CAPATH", 10),
            ("CERT", 11),
            ("CIPHER", 12),
            ("KEY", 13),
        ];
        options.extend(files.iter().filter_map(|(name, index)| {
            Some(format!("MASTER_SSL_{name}={}", literal(line(*index)?)))
        }));
        options.push("MASTER_USE_GTID=slave_pos".to_owned());
        Some(format!("CHANGE MASTER TO {}", options.join(", ")))
    }
}

/// Runs `script`, whose last function is `follows`, beside a server.
pub(super) async fn follows(api: &Api, pod: &PodRef, script: &str) -> Result<Follows, Denied> {
    let told = run(api, pod, script.as_bytes(), FOLLOWS).await;
    let stdout = told.map_err(|broken| Denied::Refused(broken.why(&pod.name).to_string()))?;
    let end = format!("\n{DONE}\n");
    let file = stdout
        .strip_suffix(end.as_bytes())
        .filter(|file| !file.is_empty());
    let file = file.ok_or_else(|| {
        Denied::Lost(format!(
            "{} did not report its replication source",
            pod.name
        ))
    })?;
    Ok(Follows(file.to_vec()))
}

/// The statements that make a server replicate from another one.
pub(super) struct FollowStatements {
    pod: String,
    statements: Vec<String>,
    /// One of them contains the password of the replication account.
    has_password: bool,
}

impl FollowStatements {
    pub(super) async fn tell(&self, connection: &mut Connection) -> Result<(), Denied> {
        for statement in &self.statements {
            connection
                .tell(statement)
                .await
                .map_err(|denied| self.without_password(denied))?;
        }
        Ok(())
    }

    /// Removes the text of an error, which may quote the statement.
    fn without_password(&self, denied: Denied) -> Denied {
        match denied {
            Denied::Refused(words) if self.has_password => {
                let code = words.split(' ').next().unwrap_or_default();
                Denied::Refused(format!(
                    "the server of {} rejected the change (error {code})",
                    self.pod
                ))
            }
            other => other,
        }
    }
}

impl Hands<'_> {
    /// Makes all `ordinals` replicate from `source`, at the same time.
    pub(super) async fn follow(
        &self,
        seen: &Snapshot,
        ordinals: &[Ordinal],
        source: Ordinal,
    ) -> Result<(), Denied> {
        let ways = ordinals
            .iter()
            .map(|ordinal| self.follow_one(seen, *ordinal, source));
        try_join_all(ways).await.map(drop)
    }

    async fn follow_one(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        source: Ordinal,
    ) -> Result<(), Denied> {
        let following = self.following(seen, ordinal, source).await?;
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        in_time(async {
            let mut connection = Connection::open(self.api, &pod).await?;
            // A former primary that comes back still runs its events.
            disable(&mut connection).await;
            following.tell(&mut connection).await?;
            connection.end();
            Ok(())
        })
        .await
    }

    /// The statements for the server of `ordinal`, so that it replicates from `source`.
    pub(super) async fn following(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        source: Ordinal,
    ) -> Result<FollowStatements, Denied> {
        let pod = seen.pod_name(ordinal);
        let plain = |text: &str| text.to_owned();
        if let Some(channel) = upstream(seen, ordinal) {
            let host = renamed(seen, &channel.source_host, source)?;
            let change = format!(
                "CHANGE MASTER TO MASTER_HOST={}, MASTER_USE_GTID=slave_pos",
                literal(&host)
            );
            let statements = [
                on_channel(seen, ordinal),
                vec![plain("STOP SLAVE"), change, plain("START SLAVE")],
            ]
            .concat();
            return Ok(FollowStatements {
                pod,
                statements,
                has_password: false,
            });
        }
        // From the source itself, or from another replica if the source was already promoted, or else from the file that it kept then.
        let others = seen
            .expected()
            .map(|(other, _)| other)
            .filter(|other| *other != source && *other != ordinal);
        let like = std::iter::once(source)
            .chain(others)
            .find(|other| upstream(seen, *other).is_some())
            .unwrap_or(source);
        let known = self
            .followed(seen, like)
            .await
            .map_err(|denied| unknown(&pod, &seen.pod_name(source), denied))?;
        let change = known.source().map(|(host, port)| {
            Ok::<_, Denied>(known.statement(&renamed(seen, host, source)?, port))
        });
        let change = change
            .transpose()?
            .flatten()
            .ok_or_else(|| unreadable(&seen.pod_name(like)))?;
        let mut statements = on_channel(seen, like);
        statements.extend(moved_semi_sync(seen, ordinal, source).map(|_| plain(SEMI_SYNC_REPLICA)));
        statements.extend([plain(FROM_HERE), change, plain("START SLAVE")]);
        Ok(FollowStatements {
            pod,
            statements,
            has_password: true,
        })
    }

    pub(super) async fn promote(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        semi_sync: Option<SemiSyncWait>,
    ) -> Result<(), Denied> {
        told(
            self.api,
            &PodRef::of(&seen.objects.stateful_set, ordinal),
            &[on_channel(seen, ordinal), promotion(semi_sync)].concat(),
        )
        .await
    }

    /// Makes a server that is about to be promoted keep its replication source in a file.
    pub(super) async fn keep_source(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), Denied> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        let kept = run(
            self.api,
            &pod,
            self.script(seen, ordinal, "keep")?.as_bytes(),
            FOLLOWS,
        )
        .await;
        kept.map(drop)
            .map_err(|broken| broken.denied(&format!("master.info of {}", pod.name)))
    }

    /// Whether the replication account of `ordinal` can be read: checked before any client has to wait.
    pub(super) async fn has_readable_account(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), Denied> {
        let known = self.followed(seen, ordinal).await?;
        known
            .statement("", 0)
            .map(drop)
            .ok_or_else(|| unreadable(&seen.pod_name(ordinal)))
    }

    async fn followed(&self, seen: &Snapshot, ordinal: Ordinal) -> Result<Follows, Denied> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        follows(self.api, &pod, &self.script(seen, ordinal, "follows")?).await
    }

    /// Of [`FOLLOW`], ending with one of its functions.
    fn script(&self, seen: &Snapshot, ordinal: Ordinal, function: &str) -> Result<String, Denied> {
        let files = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.files.known().ok());
        let datadir = files.map(|disk| disk.datadir.as_str());
        let datadir = datadir.ok_or_else(|| {
            Denied::Lost(format!(
                "the data directory of {} is unknown now",
                seen.pod_name(ordinal)
            ))
        })?;
        Ok(in_pod::script(
            self.api,
            &[
                ("home", datadir),
                ("source_file", &source_file(seen, ordinal)),
            ],
            &[FOLLOW],
            function,
        ))
    }
}

fn unreadable(pod: &str) -> Denied {
    Denied::Refused(format!("master.info of {pod} cannot be read"))
}

/// The statements after which those about replication apply to the channel that `replica` has to this cluster.
pub(super) fn on_channel(seen: &Snapshot, replica: Ordinal) -> Vec<String> {
    let named = upstream(seen, replica).filter(|channel| !channel.name.is_empty());
    let named = named.map(|channel| {
        format!(
            "SET SESSION default_master_connection = {}",
            literal(&channel.name)
        )
    });
    [PLAIN.to_owned()].into_iter().chain(named).collect()
}

/// After [`on_channel`]: ends the replication of a server that has every transaction, and makes it writable.
pub(super) fn promotion(semi_sync: Option<SemiSyncWait>) -> Vec<String> {
    let semi_sync = semi_sync.map(|SemiSyncWait { timeout_ms, after_sync }| {
        let point = if after_sync { "AFTER_SYNC" } else { "AFTER_COMMIT" };
        format!(
            "SET GLOBAL rpl_semi_sync_master_wait_point = {point}, GLOBAL rpl_semi_sync_master_timeout = {timeout_ms}, \
             GLOBAL rpl_semi_sync_master_enabled = ON"
        )
    });
    let statements = ["STOP SLAVE", "RESET SLAVE ALL"]
        .into_iter()
        .chain(semi_sync.as_deref());
    statements
        .chain(["SET GLOBAL read_only = OFF"])
        .map(str::to_owned)
        .collect()
}

/// The file in which a server keeps its source. It encodes the name of the channel as it does those of tables.
pub(super) fn source_file(seen: &Snapshot, ordinal: Ordinal) -> String {
    let channel = upstream(seen, ordinal).map_or("", |channel| &channel.name);
    let encoded = |letter: char| {
        if letter.is_ascii_alphanumeric() || letter == '_' {
            letter.to_string()
        } else {
            format!("@{:04x}", u32::from(letter))
        }
    };
    let name: String = channel.to_lowercase().chars().map(encoded).collect();
    if name.is_empty() {
        "master.info".to_owned()
    } else {
        format!("master-{name}.info")
    }
}

fn renamed(seen: &Snapshot, host: &str, source: Ordinal) -> Result<String, Denied> {
    host_of(seen, host, source).ok_or_else(|| {
        Denied::Refused(format!(
            "{host} is not the name of a pod of the StatefulSet"
        ))
    })
}

/// The failure if no server knows the replication account.
fn unknown(pod: &str, source: &str, denied: Denied) -> Denied {
    match denied {
        Denied::Refused(words) => Denied::Refused(format!(
            "the replication account is not known ({words}): run `CHANGE MASTER TO` on {pod} yourself, with {source} as MASTER_HOST"
        )),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "33\nmysql-bin.000002\n344\ndb-1.db\nrepl\nse'cr\\et\n3306\n2\n1\n/tls/ca.crt\n\n\n\n\n0\n30.000\n\n0\n\n0\n\n\n\n\
                        using_gtid=1\nEND_MARKER\n";

    #[test]
    fn another_server_replicates_with_the_same_account() {
        let known = Follows(FILE.as_bytes().to_vec());
        assert_eq!(
            known.statement("db-0.db", 3307).unwrap(),
            "CHANGE MASTER TO MASTER_HOST='db-0.db', MASTER_PORT=3307, MASTER_USER='repl', MASTER_PASSWORD='se''cr\\\\et', \
             MASTER_CONNECT_RETRY=2, MASTER_SSL=1, MASTER_SSL_VERIFY_SERVER_CERT=0, MASTER_SSL_CA='/tls/ca.crt', \
             MASTER_USE_GTID=slave_pos"
        );
        assert_eq!(
            Follows(b"33\nlog\n4\nhost\n".to_vec()).statement("db-0", 1),
            None
        );
        assert_eq!(Follows(vec![0xff; 9]).statement("db-0", 1), None);
    }
}
