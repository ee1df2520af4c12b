//! Backups: made from a server, stored in a local file or on a PVC, tried on a temporary server, and loaded.

pub mod bucket;
pub mod drill;
pub mod errant;
mod file;
pub mod operated;
mod relay;
mod replace;
mod replay;
mod restore;
mod schemas;
pub mod snapshot;
pub mod store;

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use futures::future::join_all;
use jiff::Timestamp;

use crate::api::script::quoted;
use crate::api::transfer::{Received, receive, send, value};
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::decide::dump::Awaited;
use crate::model::backup::{Backup, Compression, Contents, Dump, Method, Origin};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::position::Position;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::process::Clock;

use super::in_pod;
use super::seed::COPY;
use super::server::Connection;

use bucket::ObjectStore;
use file::{Part, describe};
pub use file::{all, described, intact, remove};
use schemas::{Schemas, foreign_folder_filter};
use store::Store;

const SEND: &str = include_str!("send.sh");
const FILES: &str = concat!(
    include_str!("../../decide/helper/folders.sh"),
    include_str!("files.sh")
);
const LOAD: &str = include_str!("load.sh");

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
        events: Vec::new(),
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

/// A `sed` program that enables these events in a dump of a server that has them disabled.
fn enabling(events: &[String]) -> String {
    let escaped = |letter: char| {
        "/\\.*[]^$"
            .contains(letter)
            .then_some('\\')
            .into_iter()
            .chain([letter])
    };
    let one = |name: &String| {
        let name: String = name.chars().flat_map(escaped).collect();
        format!(
            "/^\\/\\*!50106 CREATE\\*\\/ .* EVENT `{name}` ON SCHEDULE /s/ PRESERVE DISABLE ON SLAVE / PRESERVE ENABLE /\n"
        )
    };
    events
        .iter()
        .filter(|name| !name.contains('\n'))
        .map(one)
        .collect()
}

/// A server that is backed up.
pub struct Order<'a> {
    pub api: &'a Api,
    pub pod: PodRef,
    /// Its address, for a backup to a PVC.
    pub ip: Option<String>,
    pub method: Method,
    /// Whether a dump can contain a GTID position: that of the server's binary log.
    pub has_binlog: bool,
    pub contents: Contents,
    pub origin: Option<Origin>,
    pub galera_position: Option<Position>,
    /// Of a temporary server: since when its contents do not change any more, and their GTID position.
    pub as_of: Option<(Timestamp, Option<String>)>,
    pub clock: Clock,
}

/// Where a backup is stored.
#[derive(Clone, Copy)]
pub enum To<'a> {
    Local(&'a Path),
    Claim(&'a Store<'a>, &'a str),
    Bucket(&'a ObjectStore, &'a str),
}

/// A backup that has arrived.
struct Sent {
    dump: Dump,
    left_out: Vec<String>,
    gtid: Option<String>,
    /// When a physical copy ended, by the clock of the server: binary logs have the same times.
    ended: Option<Timestamp>,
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
        let (method, has_binlog) = (Method::Logical, server.binlog.enabled);
        Ok(Self {
            api,
            pod,
            ip,
            method,
            has_binlog,
            contents: Contents::default(),
            origin: Some(origin),
            galera_position: server.galera_position(),
            as_of: None,
            clock,
        })
    }

    /// Makes the backup, and describes it. `told`: the number of bytes so far.
    ///
    /// # Errors
    /// Why there is no such backup.
    pub async fn make(&self, to: To<'_>, told: impl FnMut(u64)) -> Result<Backup, Why> {
        let began = second(self.clock);
        let sent = match to {
            To::Local(file) => self.receive(file, told).await?,
            To::Claim(store, file) => store.take(self, file, told).await?,
            To::Bucket(objects, key) => self.upload(objects, key, told).await?,
        };
        let backup = self.described(began, sent);
        match to {
            To::Local(file) => describe(file, &backup).map_err(|problem| {
                Why::Failed(format!(
                    "{} is complete, but its description cannot be written: {problem}",
                    file.display()
                ))
            })?,
            To::Claim(store, file) => store.keep(file, &backup).await?,
            To::Bucket(objects, key) => objects.describe(key, &backup).await?,
        }
        Ok(backup)
    }

    fn described(&self, began: Timestamp, sent: Sent) -> Backup {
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
        }
    }

    /// The script that sends the backup. `to`: the address for `socat`; empty: it is printed.
    fn script(&self, to: &str) -> String {
        let position = if self.has_binlog {
            "--master-data=2 --gtid"
        } else {
            ""
        };
        let call = match self.method {
            Method::Logical => {
                let names: Vec<String> = self
                    .contents
                    .databases
                    .iter()
                    .map(|database| quoted(&database.name))
                    .collect();
                format!("dump {}", names.join(" "))
            }
            Method::Physical | Method::Snapshot | Method::Offline => "copy".to_owned(),
        };
        let enabling = enabling(&self.contents.events);
        in_pod::script(
            self.api,
            &[
                ("position", position),
                ("to", to),
                ("packer", ""),
                ("enabling", &enabling),
            ],
            &[COPY, SEND],
            &call,
        )
    }

    /// The file appears when it is complete.
    async fn receive(&self, file: &Path, mut told: impl FnMut(u64)) -> Result<Sent, Why> {
        let local =
            |problem| Why::Failed(format!("{} cannot be written: {problem}", file.display()));
        let mut part = Part::create(file).map_err(local)?;
        let (script, mut size) = (self.script(""), 0);
        let taken = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            size += bytes.len() as u64;
            told(size);
            part.file.write_all(bytes)
        });
        let Received { size, sha256, said } = taken.await.map_err(|cut| cut.why(local))?;
        let sent = Sent::new(&said, size, sha256)?;
        part.keep().map_err(local)?;
        Ok(sent)
    }
}

impl Order<'_> {
    /// The object appears when it is complete.
    async fn upload(
        &self,
        objects: &ObjectStore,
        key: &str,
        mut told: impl FnMut(u64),
    ) -> Result<Sent, Why> {
        let mut upload = objects.upload(key).await?;
        let (script, mut size) = (self.script(""), 0);
        let taken = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            size += bytes.len() as u64;
            told(size);
            upload
                .write(bytes)
                .await
                .map_err(|why| io::Error::other(why.to_string()))
        });
        let Received { size, sha256, said } = taken
            .await
            .map_err(|cut| cut.why(|problem| Why::Failed(problem.to_string())))?;
        upload.complete().await?;
        Sent::new(&said, size, sha256)
    }
}

impl Sent {
    /// `said`: the values that the sending script printed.
    fn new(said: &str, size_bytes: u64, sha256: String) -> Result<Self, Why> {
        let compression = value(said, "compression").and_then(Compression::of);
        let compression = compression
            .ok_or_else(|| Why::Failed("the compression of the backup is unknown".to_owned()))?;
        let ended =
            value(said, "clock").and_then(|clock| Timestamp::from_second(clock.parse().ok()?).ok());
        let left_out = said
            .lines()
            .filter_map(|line| line.strip_prefix("kubectl-mariadb: left out "))
            .map(str::to_owned)
            .collect();
        Ok(Self {
            dump: Dump {
                compression: Some(compression),
                size_bytes,
                sha256: Some(sha256),
            },
            left_out,
            gtid: gtid(said),
            ended,
        })
    }
}

/// Now, without its fraction of a second.
fn second(clock: Clock) -> Timestamp {
    let now = clock.now();
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

/// Runs the dump in `file` on a server that has these `foreign_folders` in its data directory.
///
/// # Errors
/// Why it was not run to its end.
async fn load(
    api: &Api,
    pod: &PodRef,
    dump: &Dump,
    file: &Path,
    foreign_folders: &[String],
) -> Result<(), Why> {
    let size = dump.size_bytes.to_string();
    let script = in_pod::script(
        api,
        &[
            ("size", &size),
            ("packer", dump.packer()),
            ("filter", &foreign_folder_filter(foreign_folders)),
        ],
        &[LOAD],
        "load",
    );
    send_file(api, pod, &script, file).await
}

/// Runs a script that reads `file`.
async fn send_file(api: &Api, pod: &PodRef, script: &str, file: &Path) -> Result<(), Why> {
    let local = |problem| Why::Failed(format!("{} cannot be read: {problem}", file.display()));
    let mut read = File::open(file).map_err(local)?;
    send(api, pod, script, &mut read, in_pod::DONE)
        .await
        .map_err(|cut| cut.why(local))
}

/// In a comment of a dump: `-- SET GLOBAL gtid_slave_pos='0-100-7';`.
fn gtid(said: &str) -> Option<String> {
    let (_, after) = said.split_once("gtid_slave_pos='")?;
    after
        .split_once('\'')
        .map(|(position, _)| position.to_owned())
        .filter(|position| !position.is_empty())
}
