//! The helper that copies the data of another server to the volume of a replica.

use serde_json::json;

use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;

use super::refusal::refusal_in;
use super::{Helper, HelperKind, Template};

/// Takes the copy, prepares it, and moves it into place when it is complete.
const SEED: &str = concat!(include_str!("folders.sh"), include_str!("seed.sh"));

/// The tasks of a helper when a replica gets a new copy. `mark`: identifies the operation.
#[derive(Clone, Copy, Debug)]
pub enum Renewal<'a> {
    /// Takes a copy from another pod, and stores it beside the old data.
    Copy { mark: &'a str, is_primary: bool },
    /// Replaces the old data by the copy.
    Place { mark: &'a str },
    /// Deletes the copy.
    Discard,
}

impl Template<'_> {
    /// A helper that takes a copy to the data directory of a new ordinal.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn seeder(&self, ordinal: Ordinal, datadir: &str) -> Result<Helper, String> {
        let mut helper = self.taker(ordinal, None, datadir, &["new"])?;
        // The new volume is created where this pod runs, and the member must be able to run there, too: usually on another node than the
        // others.
        let members = json!({"matchLabels": self.template["metadata"]["labels"]});
        let apart = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": members});
        helper.job["spec"]["template"]["spec"]["affinity"]["podAntiAffinity"] = json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": apart}]});
        Ok(helper)
    }

    /// A helper for a replica whose data is replaced by a copy. `pod`: the one of the replica.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn renewer(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        task: Renewal<'_>,
    ) -> Result<Helper, String> {
        match task {
            Renewal::Copy { mark, is_primary } => {
                let donor = if is_primary { "primary" } else { "replica" };
                self.taker(ordinal, pod, datadir, &["copy", mark, donor])
            }
            Renewal::Place { mark } => self.changer(
                ordinal,
                HelperKind::Place,
                pod,
                datadir,
                &json!(["sh", "-c", SEED, "seed", datadir, "place", mark]),
            ),
            Renewal::Discard => self.changer(
                ordinal,
                HelperKind::Place,
                pod,
                datadir,
                &json!(["sh", "-c", SEED, "seed", datadir, "discard"]),
            ),
        }
    }

    fn taker(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        task: &[&str],
    ) -> Result<Helper, String> {
        let command = [&["sh", "-c", SEED, "seed", datadir], task].concat();
        let mut helper = self.changer(ordinal, HelperKind::Seed, pod, datadir, &json!(command))?;
        let database = self.database()?;
        // Preparing a copy is the crash recovery of the server.
        helper.job["spec"]["template"]["spec"]["containers"][0]["resources"] =
            if database["resources"].is_null() {
                json!({})
            } else {
                database["resources"].clone()
            };
        Ok(helper)
    }
}

/// Whether the log of such a helper confirms that it is done.
///
/// # Errors
/// It is not, or that is unknown; as one sentence.
pub fn finished(log: &str) -> Result<(), String> {
    if let Some(why) = refusal_in(log) {
        return Err(why);
    }
    if log
        .lines()
        .any(|line| line.trim_end() == "kubectl-mariadb: finished")
    {
        return Ok(());
    }
    let said = log
        .lines()
        .map(str::trim)
        .rfind(|line| !line.is_empty())
        .unwrap_or("nothing");
    Err(format!(
        "its helper pod did not finish; last output: {said}"
    ))
}
