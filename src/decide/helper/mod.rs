//! Helper pods, for example to read a volume or to recover a position. No selector takes them for members, and they always end (safety C1,
//! C2, C4).

mod backups;
mod containers;
mod host_name;
mod manifest;
mod plan;
mod refusal;
mod seeder;
mod standalone;
pub mod switch;
#[cfg(test)]
mod tests;
mod trial;
pub mod variables;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::version::Version;

pub use backups::{BACKUPS, DRILL, DrillVolume, claim_like, claim_size};
pub use manifest::{CONTAINER, HELPER_LABEL, SET_LABEL, Template, selector, without_sidecars};
pub use plan::{HelperPlan, inspections, inspections_of, recoveries, taken, unread};
pub use seeder::{Renewal, finished};
pub use standalone::standalone_stores;
pub use trial::TrialResult;

use refusal::refusal_in;

/// Shell functions that tell databases from other folders, and find a chart's option file.
pub const FOLDER_FUNCTIONS: &str = include_str!("folders.sh");

/// What a helper pod is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HelperKind {
    /// Reads files; every volume is mounted read-only.
    Inspect,
    /// Runs `mariadbd --wsrep-recover`, which writes to the data directory.
    Recover,
    /// Writes `grastate.dat`, and nothing else.
    Write,
    /// Removes the position from a data directory, so that its server takes an SST.
    Reset,
    /// Starts an image and asks its server for its version; it mounts nothing.
    Try,
    /// Takes a copy of a server's data.
    Seed,
    /// Replaces older data by such a copy, or deletes the copy.
    Place,
    /// Runs the start program of the StatefulSet once, without its data.
    Trial,
    /// Mounts a PVC with backups.
    Store,
    /// Runs a temporary server on a backup.
    Drill,
}

impl HelperKind {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Inspect => "inspect",
            Self::Recover => "recover",
            Self::Write => "write",
            Self::Reset => "reset",
            Self::Try => "try",
            Self::Seed => "seed",
            Self::Place => "place",
            Self::Trial => "trial",
            Self::Store => "store",
            Self::Drill => "drill",
        }
    }

    /// The lifetime of a helper pod: after it, the Job controller ends the pod, even if this program has died.
    #[must_use]
    pub const fn lifetime(self) -> Duration {
        match self {
            Self::Inspect | Self::Write | Self::Reset | Self::Trial => Duration::from_secs(120),
            // Its image may have to be pulled first.
            Self::Try => Duration::from_secs(300),
            // Deleting a terabyte of files.
            Self::Place => Duration::from_secs(900),
            // InnoDB crash recovery of a gigabyte of redo takes seconds, but minutes on a slow disk. A lock is waited for 30 s.
            Self::Recover => Duration::from_secs(2 * 3600),
            // A terabyte at 50 MB a second. Without a connection from the donor, a copy ends within two minutes.
            Self::Seed => Duration::from_secs(6 * 3600),
            // Compression may allow less. Such a pod ends a minute after the last command in it.
            Self::Store | Self::Drill => Duration::from_secs(24 * 3600),
        }
    }
}

/// The state in `grastate.dat` as it was read, and as it is to be. `None`: no such file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StateChange {
    pub before: Option<Grastate>,
    pub after: Option<Grastate>,
}

impl StateChange {
    /// The change of a reset, which replaces any state.
    #[must_use]
    pub fn reset() -> Self {
        Self {
            before: None,
            after: Some(Grastate::distrusted()),
        }
    }

    /// The opposite change.
    #[must_use]
    pub fn reversed(&self) -> Self {
        Self {
            before: self.after.clone(),
            after: self.before.clone(),
        }
    }
}

/// One helper pod, ready to be created: a Job of one pod, so that Kubernetes itself ends and removes it.
#[derive(Clone, Debug, PartialEq)]
pub struct Helper {
    /// Of the Job; its pod has this name and five more characters.
    pub name: String,
    pub ordinal: Ordinal,
    pub kind: HelperKind,
    /// The PVCs that it mounts, and whether it may write to them.
    pub claims: Vec<(String, bool)>,
    /// The node it must run on, because the volume is in use there.
    pub node: Option<String>,
    /// Directories of the database container that are on those PVCs.
    pub mounts: Vec<String>,
    /// Images of its containers.
    pub image: String,
    /// Names of the requested containers: others were injected.
    pub containers: Vec<String>,
    /// The Job, without a namespace.
    pub job: Value,
}

impl Helper {
    /// The pod as the Job would create it, for a server-side dry run (safety C3).
    #[must_use]
    pub fn pod(&self) -> Value {
        let template = &self.job["spec"]["template"];
        let mut metadata = template["metadata"].clone();
        metadata["name"] = Value::String(self.name.clone());
        serde_json::json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]})
    }
}

/// Whether the API server would store the pod as requested: an injected container would keep it running, and a helper that only reads must
/// not get a writable volume (safety C3).
///
/// # Errors
/// What was changed, as one sentence.
pub fn accepted(helper: &Helper, stored: &Value) -> Result<(), String> {
    let list = |field: &str| stored["spec"][field].as_array().into_iter().flatten();
    // An init container ends before the helper begins, unless it is a native sidecar.
    let sidecars =
        list("initContainers").filter(|container| container["restartPolicy"] == "Always");
    let foreign = list("containers")
        .chain(sidecars)
        .filter_map(|container| container["name"].as_str())
        .find(|name| !helper.containers.iter().any(|own| own == name));
    if let Some(name) = foreign {
        return Err(format!(
            "an admission controller adds the container {name} to the helper pod, which would then never end"
        ));
    }
    let read_only = |volume: &Value| {
        let claim = &volume["persistentVolumeClaim"];
        claim.is_null() || claim["readOnly"] == true
    };
    if helper.kind == HelperKind::Inspect && !list("volumes").all(read_only) {
        return Err("an admission controller makes a volume of the helper pod writable".to_owned());
    }
    Ok(())
}

/// The version in the log of a pod that has tried an image.
///
/// # Errors
/// There is none, as one sentence.
pub fn version(log: &str) -> Result<Version, String> {
    let told = log
        .lines()
        .find_map(|line| line.split_once(" Ver ")?.1.split_whitespace().next());
    let told = told.ok_or_else(|| {
        let said = log
            .lines()
            .map(str::trim)
            .rfind(|line| !line.is_empty())
            .unwrap_or("nothing");
        format!("no MariaDB server in the image prints its version; last output: {said}")
    })?;
    told.parse()
}

/// Whether the log of a helper says that it wrote `gvwstate.dat`.
///
/// # Errors
/// It does not, as one sentence.
pub fn formed(log: &str) -> Result<(), String> {
    if log
        .lines()
        .any(|line| line.trim_end() == "kubectl-mariadb: gvwstate.dat: written")
    {
        return Ok(());
    }
    Err(refusal_in(log)
        .unwrap_or_else(|| "the log of the helper pod does not say that it was written".to_owned()))
}

/// The Galera library that a tried image does not have, by the log of its pod.
#[must_use]
pub fn missing_provider(log: &str) -> Option<&str> {
    log.lines()
        .find_map(|line| line.strip_prefix("kubectl-mariadb: missing: "))
}

/// Whether the log of a writer confirms its `change`.
///
/// # Errors
/// It was refused, or the file has other contents; as one sentence.
pub fn written(log: &str, change: &StateChange) -> Result<(), String> {
    const SAYS: &str = "kubectl-mariadb: grastate.dat: ";
    if let Some(why) = refusal_in(log) {
        return Err(format!("it was refused: {why}"));
    }
    let Some((_, says)) = log.lines().rev().find_map(|line| line.split_once(SAYS)) else {
        return Err("it is unknown whether grastate.dat was written: the log of the helper pod does not say so".to_owned());
    };
    let wanted = change.after.as_ref().map(|state| {
        let seqno = state
            .seqno
            .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
        let safe = state
            .safe_to_bootstrap
            .map(|safe| format!(" safe_to_bootstrap {}", u8::from(safe)))
            .unwrap_or_default();
        format!("uuid {} seqno {seqno}{safe}", state.uuid)
    });
    let says = says.trim_end();
    if says == wanted.unwrap_or_default() {
        Ok(())
    } else {
        Err(format!("grastate.dat now says `{says}`"))
    }
}
