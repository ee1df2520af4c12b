//! A temporary server on a backup, in a helper pod: proves that the backup can be restored, and prints parts of it as a dump. No client can
//! reach the server, and it belongs to no cluster.

use std::path::Path;

use jiff::{Span, Timestamp};

use crate::api::transfer::value;
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::carry_out::seed::COPY;
use crate::decide::dump::Awaited;
use crate::decide::helper::{BACKUPS, CONTAINER, DRILL, HelperKind, listens_to, way_to};
use crate::model::backup::{Backup, Contents, Method};
use crate::model::changes::Change;
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;

use super::relay::{Side, relay};
use super::{LOAD, SEND, contents, send_file};

const SERVER: &str = include_str!("drill.sh");

/// Every image has it, that of the cluster and that of the temporary server.
const PACKER: &str = "gzip";

/// The helper pod of a temporary server.
pub struct Drill {
    /// Its server has no password.
    api: Api,
    pub pod: PodRef,
    ip: String,
}

/// Where the backup is.
#[derive(Clone, Copy, Debug)]
pub enum From<'a> {
    Local(&'a Path),
    /// A file on the PVC that the pod mounts.
    Claim(&'a str),
}

/// A server whose binary logs continue a backup.
pub struct Logs<'a> {
    pub api: &'a Api,
    pub pod: PodRef,
    pub ip: String,
}

impl Drill {
    /// # Errors
    /// The pod has no address.
    pub fn new(api: &Api, pod: Pod) -> Result<Self, Why> {
        let ip = pod.ip.ok_or_else(|| Why::Failed(format!("{} has no IP address", pod.name)))?;
        let pod = PodRef { namespace: api.namespace().to_owned(), name: pod.name, container: CONTAINER.to_owned() };
        Ok(Self { api: api.without_password(), pod, ip })
    }

    #[must_use]
    pub const fn api(&self) -> &Api {
        &self.api
    }

    /// Restores the backup, and starts the server.
    ///
    /// # Errors
    /// Why the backup cannot be restored.
    pub async fn start(&self, backup: &Backup, from: From<'_>) -> Result<(), Why> {
        let (size, lower) = (backup.dump.size_bytes.to_string(), backup.contents.lower_case_table_names.to_string());
        let file = if let From::Claim(file) = from { format!("{BACKUPS}/{file}") } else { String::new() };
        let own =
            [("home", DRILL), ("lower", &lower), ("size", &size), ("packer", backup.dump.compression.program()), ("from", &file)];
        let call = match backup.method {
            Method::Logical => "start_dump",
            Method::Physical => "start_copy",
        };
        let script = in_pod::script(&self.api, &own, &[LOAD, SERVER], call);
        match from {
            From::Local(file) => send_file(&self.api, &self.pod, &script, file).await,
            From::Claim(_) => self.run(&script).await.map(drop),
        }
    }

    /// What the server contains.
    ///
    /// # Errors
    /// It does not respond.
    pub async fn contents(&self) -> Result<Contents, Why> {
        Ok(contents(&self.api, &self.pod, &Awaited::Nothing).await?)
    }

    /// Reads every table, and returns how many there are.
    ///
    /// # Errors
    /// One is damaged.
    pub async fn check(&self) -> Result<u64, Why> {
        let printed = self.run(&in_pod::script(&self.api, &[("home", DRILL)], &[SERVER], "check")).await?;
        let tables = value(&printed, "tables").and_then(|tables| tables.parse().ok());
        tables.ok_or_else(|| Why::Failed("how many tables were checked is unknown".to_owned()))
    }

    /// Applies the changes since the backup, up to and including the second `until`. Returns the last transaction, if there was any.
    ///
    /// # Errors
    /// The binary logs do not contain all of them, or one cannot be applied.
    pub async fn replay(&self, backup: &Backup, logs: &Logs<'_>, since: &str, until: Timestamp) -> Result<Option<Change>, Why> {
        // The program stops before the first event at this time.
        let end = until.checked_add(Span::new().seconds(1)).unwrap_or(until).strftime("%F %T").to_string();
        let to = way_to(&self.ip);
        let own = [("to", to.as_str()), ("since", since), ("until", &end), ("packer", PACKER)];
        let gives = Side { pod: &logs.pod, script: in_pod::script(logs.api, &own, &[COPY, SEND], "replay") };
        let listen = listens_to(&logs.ip);
        let script = in_pod::script(&self.api, &[("listen", &listen), ("packer", PACKER)], &[LOAD], "load");
        let takes = Side { pod: &self.pod, script };
        let (told, _) = relay(&self.api, &gives, &takes).await?;
        let last: Option<Change> = value(&told, "backup ends with").and_then(|line| line.parse().ok());
        if let Some(last) = last.filter(|last| last.at > backup.as_of()) {
            return Err(Why::Failed(format!(
                "the binary logs of {} belong to another cluster: there, {since} is from {}, after the backup was made",
                logs.pod.name, last.at
            )));
        }
        Ok(told.lines().rev().find_map(|line| line.parse().ok()))
    }

    async fn run(&self, script: &str) -> Result<String, Why> {
        in_pod::printed(&self.api, &self.pod, script, HelperKind::Drill.lifetime()).await
    }
}
