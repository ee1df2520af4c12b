//! What a backup contains, and the script that makes it on a server.

use futures::future::join_all;
use jiff::Timestamp;

use crate::api::transfer::value;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::carry_out::seed::COPY;
use crate::carry_out::server::Connection;
use crate::decide::backup::source::Awaited;
use crate::decide::route::MemberTraffic;
use crate::model::backup::{Backup, Compression, Contents, Dump, Method, Origin};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::position::Position;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::process::Clock;

use super::dump_script::{DUMP, DumpOptions, PreparedDump, compare_local_tables};
use super::schemas::Schemas;
use super::{SEND, second};

/// How long a server may take to apply what the others had committed. In seconds.
const CATCHES_UP: u32 = 60;

/// What a server contains, with its own databases, once it has what is awaited.
///
/// # Errors
/// [`Denied`].
pub async fn contents(api: &Api, pod: &PodRef, awaited: &Awaited) -> Result<Contents, Denied> {
    let mut connection = Connection::open(api, pod).await?;
    match awaited {
        Awaited::Nothing => {}
        // The next query waits.
        Awaited::Members => drop(connection.tell("SET SESSION wsrep_sync_wait = 1").await?),
        Awaited::Position(position) => {
            let rows = connection
                .tell(&format!(
                    "SELECT MASTER_GTID_WAIT('{position}', {CATCHES_UP})"
                ))
                .await?;
            if rows.first().and_then(|row| row.first()?.as_deref()) != Some("0") {
                let why = format!(
                    "{} has not applied {position} of its primary within {CATCHES_UP} s",
                    pod.name
                );
                return Err(Denied::Refused(why));
            }
        }
    }
    let databases = Schemas::read(api, pod, &mut connection).await?.databases;
    let lower = connection.tell("SELECT @@lower_case_table_names").await?;
    connection.end();

    let lower_case_table_names = lower
        .concat()
        .pop()
        .flatten()
        .and_then(|setting| setting.parse().ok())
        .ok_or_else(|| Denied::Lost("lower_case_table_names is not readable".to_owned()))?;
    Ok(Contents {
        databases,
        lower_case_table_names,
        ..Contents::default()
    })
}

/// The names of the scheduled events that run, on whichever server. Those of a server that cannot be asked are missing.
pub async fn events(api: &Api, seen: &Snapshot) -> Vec<String> {
    let is_source = |server: &Server| server.channels.is_empty();
    let sources = seen
        .members
        .iter()
        .filter(|(_, member)| member.server.known().is_ok_and(is_source));
    let running = sources.map(async |(ordinal, _)| {
        let mut connection =
            Connection::open(api, &PodRef::of(&seen.objects.stateful_set, *ordinal))
                .await
                .ok()?;
        let rows = connection
            .tell("SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'")
            .await
            .ok()?;
        connection.end();
        Some(
            rows.into_iter()
                .flatten()
                .flatten()
                .collect::<Vec<String>>(),
        )
    });
    join_all(running)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

/// A server that is backed up.
pub struct Order<'a> {
    pub api: &'a Api,
    pub pod: PodRef,
    /// Its address, for a backup to a PVC.
    pub ip: Option<String>,
    pub member_traffic: MemberTraffic,
    pub method: Method,
    /// Whether a dump can contain a GTID position: that of the server's binary log.
    pub has_binlog: bool,
    pub contents: Contents,
    pub options: DumpOptions,
    pub origin: Option<Origin>,
    pub galera_position: Option<Position>,
    /// Of a temporary server: since when its contents do not change any more, and their GTID position.
    pub as_of: Option<(Timestamp, Option<String>)>,
    pub clock: Clock,
}

/// A backup that has arrived.
pub(super) struct Sent {
    pub dump: Dump,
    pub left_out: Vec<String>,
    pub accounts: Vec<String>,
    pub gtid: Option<String>,
    /// When a physical copy ended, by the clock of the server: binary logs have the same times.
    pub ended: Option<Timestamp>,
}

impl<'a> Order<'a> {
    /// A member of a cluster.
    ///
    /// # Errors
    /// Its server is not known.
    pub fn of(api: &'a Api, seen: &Snapshot, ordinal: Ordinal, clock: Clock) -> Result<Self, Why> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        let ip = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref()?.ip.clone());
        let server = seen
            .members
            .get(&ordinal)
            .map(|member| member.server.known())
            .transpose()
            .map_err(Clone::clone)?;
        let server =
            server.ok_or_else(|| Why::NotRunning(format!("there is no pod {}", pod.name)))?;
        let origin = Origin {
            namespace: seen.target.namespace.clone(),
            name: seen.target.name.clone(),
            pod: pod.name.clone(),
            server_version: server.version.to_string(),
        };
        let (method, has_binlog) = (Method::Logical, server.logs_all_changes());
        Ok(Self {
            api,
            pod,
            ip,
            member_traffic: MemberTraffic::of(seen),
            method,
            has_binlog,
            contents: Contents::default(),
            options: DumpOptions::of_member(seen, ordinal),
            origin: Some(origin),
            galera_position: server.galera_position(),
            as_of: None,
            clock,
        })
    }

    pub(super) fn described(&self, began: Timestamp, sent: Sent) -> Backup {
        let (as_of, gtid) = self.as_of.clone().unwrap_or((began, sent.gtid));
        Backup {
            format: self.method.format(),
            method: self.method,
            origin: self.origin.clone(),
            galera_position: self.galera_position,
            began: as_of,
            ended: sent.ended.unwrap_or_else(|| second(self.clock)),
            gtid,
            contents: self.contents.clone(),
            dump: sent.dump,
            left_out: sent.left_out,
            accounts: sent.accounts,
        }
    }

    fn database_names(&self) -> Vec<String> {
        let databases = self.contents.databases.iter();
        databases.map(|database| database.name.clone()).collect()
    }

    /// What the backup lacks of the tables that differ between Galera members.
    pub(super) async fn unreplicated_rows(&self) -> Vec<String> {
        let (others, databases) = (&self.options.other_members, self.database_names());
        Box::pin(compare_local_tables(
            self.api, &self.pod, others, &databases,
        ))
        .await
    }

    /// The script that sends the backup: to the other pod of a relay, or else to stdout.
    pub(super) async fn script(&self, packer: &str) -> Result<String, Why> {
        let (api, pod, options) = (self.api, &self.pod, &self.options);
        let databases = self.database_names();

        let mut notes = note_lines("left out", &self.unreplicated_rows().await);
        notes += &note_lines("left out", &options.left_out);
        let call = if self.method == Method::Logical {
            let dump = Box::pin(PreparedDump::read(api, pod, &databases, options)).await?;
            notes += &note_lines("left out", dump.left_out());
            notes += &note_lines("account", &dump.accounts);
            dump.call(&databases, &self.contents.events, options)
        } else {
            "copy".to_owned()
        };

        let position = if self.has_binlog {
            "--master-data=2 --gtid"
        } else {
            ""
        };
        let settings = [
            ("position", position),
            ("packer", packer),
            ("notes", &notes),
        ];
        Ok(in_pod::script(api, &settings, &[COPY, SEND, DUMP], &call))
    }
}

/// Lines that the script prints among its own findings, for [`Sent::new`].
fn note_lines(kind: &str, texts: &[String]) -> String {
    texts
        .iter()
        .map(|text| {
            format!(
                "kubectl-mariadb: {kind} {}\n",
                text.replace(char::is_control, " ")
            )
        })
        .collect()
}

impl Sent {
    /// `said`: the values that the sending script printed.
    pub(super) fn new(said: &str, size_bytes: u64, sha256: String) -> Result<Self, Why> {
        let packer = value(said, "compression")
            .ok_or_else(|| Why::Failed("the compression of the backup is unknown".to_owned()))?;
        let ended =
            value(said, "clock").and_then(|clock| Timestamp::from_second(clock.parse().ok()?).ok());
        let noted = |prefix: &str| {
            let texts = said.lines().filter_map(|line| line.strip_prefix(prefix));
            texts.map(str::to_owned).collect()
        };
        Ok(Self {
            dump: Dump {
                compression: Compression::of(packer),
                size_bytes,
                sha256: Some(sha256),
            },
            left_out: noted("kubectl-mariadb: left out "),
            accounts: noted("kubectl-mariadb: account "),
            gtid: gtid(said),
            ended,
        })
    }
}

/// In a comment of a dump: `-- SET GLOBAL gtid_slave_pos='0-100-7';`.
fn gtid(said: &str) -> Option<String> {
    let (_, after) = said.split_once("gtid_slave_pos='")?;
    after
        .split_once('\'')
        .map(|(position, _)| position.to_owned())
        .filter(|position| !position.is_empty())
}
