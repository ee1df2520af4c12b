//! Changes the source of replicas when another server becomes the primary of a StatefulSet without an operator.

use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};

use crate::api::sql::connection::PLAIN;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::decide::operation::action::{PrimaryMove, SemiSyncWait};
use crate::decide::operation::formation::server;
use crate::decide::operation::primary_move::logins::FailedLogin;
use crate::decide::operation::primary_move::{host_of, moved_semi_sync, services};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::replica::IoThread;
use crate::model::replica_login::LoginError;
use crate::model::snapshot::Snapshot;
use crate::model::source::upstream;
use crate::model::sql::literal;

use super::act::Hands;
use super::events::disable;
use super::in_pod::{self, DONE, run};
use super::relay_log;
use super::server::{Connection, in_time, told};
use super::source_host::{PlannedLogin, SourceHost};

/// `follows` prints what a server replicates from.
pub(super) const FOLLOW: &str = include_str!("follow.sh");
/// The time limit for reading a few lines of a file.
pub(super) const FOLLOWS: Duration = Duration::from_secs(20);
/// Sets the position from which a former primary replicates to the last transaction that it has written or applied.
const FROM_HERE: &str = "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos";
/// A former primary would otherwise wait for a replica of its own after each transaction that it applies.
const SEMI_SYNC_REPLICA: &str =
    "SET GLOBAL rpl_semi_sync_master_enabled = OFF, GLOBAL rpl_semi_sync_slave_enabled = ON";

/// The TLS options of the client, with their lines in `master.info`.
const OWN_FILES: [(&str, usize); 3] = [("cert", 11), ("cipher", 12), ("key", 13)];
const AUTHORITIES: [(&str, usize); 2] = [("ca", 9), ("capath", 10)];
/// How long a node may take to route a Service to its new endpoint, and the pause between attempts.
const SERVICE_DELAY: Duration = Duration::from_secs(3);
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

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
    pub(super) fn source(&self) -> Option<(&str, u16)> {
        Some((self.line(3)?, self.line(6)?.parse().ok()?))
    }

    fn verifies_certificate(&self) -> bool {
        self.line(8) == Some("1") && self.line(14) == Some("1")
    }

    /// The options and the password with which the client logs in to `host` as the replica would.
    /// Without `verify`, it accepts any certificate.
    pub(super) fn client_options(&self, host: &str, verify: bool) -> Option<(Vec<String>, &str)> {
        let (_, port) = self.source()?;
        let mut options: Vec<String> = [
            "--protocol=tcp",
            "--connect-timeout=3",
            "--batch",
            "--skip-column-names",
        ]
        .map(str::to_owned)
        .into();
        options.extend([
            format!("--host={host}"),
            format!("--port={port}"),
            format!("--user={}", self.line(4)?),
        ]);

        // With a CA, some clients verify the certificate whatever the other options say.
        let (switches, files) = if self.line(8) != Some("1") {
            (["--skip-ssl", "--skip-ssl-verify-server-cert"], Vec::new())
        } else if verify && self.verifies_certificate() {
            (
                ["--ssl", "--ssl-verify-server-cert"],
                [&OWN_FILES[..], &AUTHORITIES].concat(),
            )
        } else {
            (
                ["--ssl", "--skip-ssl-verify-server-cert"],
                OWN_FILES.to_vec(),
            )
        };
        options.extend(files.into_iter().filter_map(|(name, index)| {
            let value = self.line(index).filter(|value| !value.is_empty())?;
            Some(format!("--ssl-{name}={value}"))
        }));
        options.extend(switches.map(str::to_owned));
        Some((options, self.line(5)?))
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
    /// The server id of the source, if the host is a Service that does not lead to it yet.
    awaited_server_id: Option<u32>,
}

/// How the host name of the new source is chosen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoginCheck {
    /// Clients can still write, so a login that fails ends the switchover.
    Required,
    /// There is no primary to return to: if no name works, the usual one is set, and `status`
    /// shows the error. Only a certificate can make one name work and another fail.
    BestEffort,
}

impl FollowStatements {
    pub(super) async fn tell(&self, connection: &mut Connection) -> Result<(), Denied> {
        for statement in &self.statements {
            connection
                .tell(statement)
                .await
                .map_err(|denied| self.without_password(denied))?;
        }
        match self.awaited_server_id {
            Some(server_id) => self.reconnect_until(connection, server_id).await,
            None => Ok(()),
        }
    }

    /// Whether the Services have to be moved before these statements run.
    pub(super) const fn awaits_service(&self) -> bool {
        self.awaited_server_id.is_some()
    }

    /// Restarts the IO thread until the Service leads it to the server with this id.
    async fn reconnect_until(
        &self,
        connection: &mut Connection,
        server_id: u32,
    ) -> Result<(), Denied> {
        let deadline = Instant::now() + SERVICE_DELAY;
        while Instant::now() < deadline {
            tokio::time::sleep(RECONNECT_PAUSE).await;
            let channel = relay_log::channel(connection).await?;
            let is_connected = channel.io == IoThread::Yes;
            if is_connected && channel.source_server_id == server_id {
                return Ok(());
            }
            if is_connected || channel.io_error.is_some() {
                connection.tell("STOP SLAVE IO_THREAD").await?;
                connection.tell("START SLAVE IO_THREAD").await?;
            }
        }
        Err(Denied::Lost(format!(
            "the Service does not lead {} to its new source yet",
            self.pod
        )))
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
        let services = services(seen)
            .unwrap_or_default()
            .remove(&source)
            .unwrap_or_default();
        let following = self
            .following(seen, (ordinal, source), &services, LoginCheck::BestEffort)
            .await?;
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

    /// The statements for the server of `ordinal`, so that it replicates from `source`. `services`
    /// select the source, or will do so before the statements run.
    pub(super) async fn following(
        &self,
        seen: &Snapshot,
        (ordinal, source): (Ordinal, Ordinal),
        services: &[String],
        check: LoginCheck,
    ) -> Result<FollowStatements, Denied> {
        let pod = seen.pod_name(ordinal);
        let owner = account_owner(seen, ordinal, source);
        let account = read_account(self.api, seen, owner).await;

        let found = match &account {
            Ok(account) if check == LoginCheck::Required || account.verifies_certificate() => {
                let login = PlannedLogin {
                    api: self.api,
                    seen,
                    replica: ordinal,
                    source,
                    account,
                };
                match login.find_host(services).await {
                    Err(failed) if check == LoginCheck::Required => {
                        return Err(Denied::Undone(failed.describe(seen)));
                    }
                    found => found.ok(),
                }
            }
            Err(denied) if check == LoginCheck::Required => return Err(denied.clone()),
            _ => None,
        };
        let awaited_server_id = server(seen, source)
            .map(|server| server.server_id)
            .filter(|_| found.as_ref().is_some_and(|host| host.awaits_service));
        let host = |like: &str| match &found {
            Some(SourceHost { name, .. }) => Ok(name.clone()),
            None => renamed(seen, like, source),
        };

        let mut statements = on_channel(seen, owner);
        if let Some(channel) = upstream(seen, ordinal) {
            let host = literal(&host(&channel.source_host)?);
            statements.push("STOP SLAVE".to_owned());
            statements.push(format!(
                "CHANGE MASTER TO MASTER_HOST={host}, MASTER_USE_GTID=slave_pos"
            ));
        } else {
            let account =
                account.map_err(|denied| unknown(&pod, &seen.pod_name(source), denied))?;
            let unreadable = || unreadable(&seen.pod_name(owner));
            let (like, port) = account.source().ok_or_else(unreadable)?;
            statements.extend(
                moved_semi_sync(seen, ordinal, source).map(|_| SEMI_SYNC_REPLICA.to_owned()),
            );
            statements.push(FROM_HERE.to_owned());
            statements.push(
                account
                    .statement(&host(like)?, port)
                    .ok_or_else(unreadable)?,
            );
        }
        statements.push("START SLAVE".to_owned());

        Ok(FollowStatements {
            pod,
            statements,
            has_password: upstream(seen, ordinal).is_none(),
            awaited_server_id,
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
            source_script(self.api, seen, ordinal, "keep")?.as_bytes(),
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
        let known = read_account(self.api, seen, ordinal).await?;
        known
            .statement("", 0)
            .map(drop)
            .ok_or_else(|| unreadable(&seen.pod_name(ordinal)))
    }
}

/// Tries the login of every future replica to the new primary, and returns those that fail.
pub(super) async fn failed_logins(
    api: &Api,
    seen: &Snapshot,
    primary_move: &PrimaryMove,
) -> Vec<FailedLogin> {
    let source = primary_move.to;
    let try_login = async |replica: Ordinal| {
        let account = read_account(api, seen, account_owner(seen, replica, source)).await;
        let account = &account.map_err(|denied| FailedLogin {
            replica,
            host: seen.pod_name(source),
            error: LoginError::Unknown(Why::from(denied).to_string()),
        })?;
        let login = PlannedLogin {
            api,
            seen,
            replica,
            source,
            account,
        };
        login.find_host(&primary_move.services).await
    };

    let logins = join_all(
        primary_move
            .future_replicas(seen)
            .into_iter()
            .map(try_login),
    )
    .await;
    logins.into_iter().filter_map(Result::err).collect()
}

/// The server whose replication account `replica` will use: its own, else that of the source, else
/// that of another replica. A source that was promoted may have kept it in a file.
fn account_owner(seen: &Snapshot, replica: Ordinal, source: Ordinal) -> Ordinal {
    let others = seen.expected().map(|(other, _)| other);
    [replica, source]
        .into_iter()
        .chain(others)
        .find(|other| upstream(seen, *other).is_some())
        .unwrap_or(source)
}

async fn read_account(api: &Api, seen: &Snapshot, ordinal: Ordinal) -> Result<Follows, Denied> {
    let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
    follows(api, &pod, &source_script(api, seen, ordinal, "follows")?).await
}

/// Of [`FOLLOW`], ending with one of its functions.
fn source_script(
    api: &Api,
    seen: &Snapshot,
    ordinal: Ordinal,
    function: &str,
) -> Result<String, Denied> {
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
        api,
        &[
            ("home", datadir),
            ("source_file", &source_file(seen, ordinal)),
        ],
        &[FOLLOW],
        function,
    ))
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
    fn the_client_logs_in_with_the_tls_options_of_the_replica() {
        let verifying = FILE.replace("ca.crt\n\n\n\n\n0", "ca.crt\n\n/tls/tls.crt\n\n\n1");
        let plain = FILE.replace("\n2\n1\n", "\n2\n0\n");
        for (file, verify, expected) in [
            (
                FILE,
                true,
                "--user=repl --ssl --skip-ssl-verify-server-cert",
            ),
            (
                &plain,
                true,
                "--user=repl --skip-ssl --skip-ssl-verify-server-cert",
            ),
            (
                &verifying,
                true,
                "--ssl-cert=/tls/tls.crt --ssl-ca=/tls/ca.crt --ssl --ssl-verify-server-cert",
            ),
            (
                &verifying,
                false,
                "--ssl-cert=/tls/tls.crt --ssl --skip-ssl-verify-server-cert",
            ),
        ] {
            let account = Follows(file.as_bytes().to_vec());
            let (options, password) = account.client_options("db-0.db", verify).unwrap();
            assert!(options.join(" ").ends_with(expected), "{options:?}");
            assert_eq!(password, "se'cr\\et");
        }
    }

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
