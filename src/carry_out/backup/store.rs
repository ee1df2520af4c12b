//! Backups on a PVC, which a helper pod mounts.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::sleep;

use crate::api::transfer::{receive, value};
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::carry_out::relay::{Side, relay};
use crate::decide::helper::{BACKUPS, CONTAINER, HelperKind};
use crate::model::backup::{Backup, Stored, readable};
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;

use super::{Order, Part, Sent, describe};

const STORE: &str = include_str!("store.sh");
/// How many files of a volume are listed.
pub const MOST: usize = 500;
/// Between two checks of the size of a file that is being written.
const OFTEN: Duration = Duration::from_secs(5);
/// The time limit for everything except reading or writing a whole backup.
const BRIEF: Duration = Duration::from_secs(60);

/// A helper pod that mounts the PVC.
pub struct Store<'a> {
    api: &'a Api,
    pub(super) pod: PodRef,
    pub(super) ip: String,
}

impl<'a> Store<'a> {
    /// # Errors
    /// The pod has no address.
    pub fn new(api: &'a Api, pod: Pod) -> Result<Self, Why> {
        let ip = pod
            .ip
            .ok_or_else(|| Why::Failed(format!("{} has no IP address", pod.name)))?;
        let namespace = api.namespace().to_owned();
        Ok(Self {
            ip,
            ..Self::at(
                api,
                PodRef {
                    namespace,
                    name: pod.name,
                    container: CONTAINER.to_owned(),
                },
            )
        })
    }

    /// A pod from which backups are only read.
    #[must_use]
    pub const fn at(api: &'a Api, pod: PodRef) -> Self {
        Self {
            api,
            pod,
            ip: String::new(),
        }
    }

    /// The newest files.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn files(&self) -> Result<Vec<Stored>, Why> {
        let printed = self
            .run(&[("file", ""), ("most", &MOST.to_string())], "list", BRIEF)
            .await?;
        Ok(stored(&printed))
    }

    /// A backup and its description, after a comparison of its checksum.
    ///
    /// # Errors
    /// There is no such backup, or it is damaged.
    pub async fn intact(&self, file: &str) -> Result<Backup, Why> {
        let backup = self.backup(file).await?;
        if backup.dump.sha256.is_some() {
            let printed = self
                .run(&[("file", file)], "sum", HelperKind::Store.lifetime())
                .await?;
            let (size, sha256) = measured(&printed)
                .ok_or_else(|| Why::Failed(format!("the checksum of {file} is unknown")))?;
            backup
                .dump
                .compare(file, size, &sha256)
                .map_err(Why::Failed)?;
        }
        Ok(backup)
    }

    /// The description of a backup.
    ///
    /// # Errors
    /// There is none.
    pub async fn backup(&self, file: &str) -> Result<Backup, Why> {
        let found = stored(&self.run(&[("file", file)], "list", BRIEF).await?).pop();
        let found =
            found.ok_or_else(|| Why::Failed(format!("there is no file {file} on this volume")))?;
        found.described().map_err(Why::Failed)
    }

    /// Copies a backup to a local file.
    ///
    /// # Errors
    /// It did not arrive whole, or the local file cannot be written.
    pub async fn fetch(
        &self,
        file: &str,
        to: &Path,
        mut told: impl FnMut(u64),
    ) -> Result<Backup, Why> {
        let backup = self.backup(file).await?;
        let local = |problem| Why::Failed(format!("{} cannot be written: {problem}", to.display()));
        let mut part = Part::create(to).map_err(local)?;
        let (script, mut size) = (self.script(&[("file", file)], "print"), 0);
        let received = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            size += bytes.len() as u64;
            told(size);
            std::io::Write::write_all(&mut part.file, bytes)
        });
        let received = received.await.map_err(|cut| cut.why(local))?;
        backup
            .dump
            .compare(file, received.size, &received.sha256)
            .map_err(Why::Failed)?;
        part.keep().map_err(local)?;
        describe(to, &backup).map_err(local)?;
        Ok(backup)
    }

    /// Takes the backup that `order` sends. It is a part until [`Self::keep`].
    pub(super) async fn take(
        &self,
        order: &Order<'_>,
        file: &str,
        mut told: impl FnMut(u64),
    ) -> Result<Sent, Why> {
        let sender = Side {
            pod: &order.pod,
            ip: order
                .ip
                .as_deref()
                .ok_or_else(|| Why::Failed(format!("{} has no IP address", order.pod.name)))?,
            script: order.script(),
        };
        let receiver = Side {
            pod: &self.pod,
            ip: &self.ip,
            script: self.script(&[("file", file)], "take"),
        };
        let watch = async {
            loop {
                sleep(OFTEN).await;
                let grown = self.run(&[("file", file)], "grown", BRIEF).await;
                if let Some(size) = grown
                    .ok()
                    .and_then(|said| value(&said, "size")?.parse().ok())
                {
                    told(size);
                }
            }
        };
        let relayed = tokio::select! {
            relayed = relay(order.api, order.member_traffic, &sender, &receiver) => relayed.map_err(Why::from),
            never = watch => never,
        };
        let sent = relayed.and_then(|(given, taken)| {
            let arrived = measured(&taken)
                .filter(|(size, _)| value(&given, "sent") == Some(&size.to_string()));
            let (size, sha256) = arrived.ok_or_else(|| {
                Why::Failed("not everything has arrived on the volume".to_owned())
            })?;
            Sent::new(&given, size, sha256)
        });
        if sent.is_err() {
            // Parts are listed as such, and the next attempt replaces them.
            let _ = self.run(&[("file", file)], "discard", BRIEF).await;
        }
        sent
    }

    /// Completes a backup, with its description.
    pub(super) async fn keep(&self, file: &str, backup: &Backup) -> Result<(), Why> {
        let text = serde_json::to_string_pretty(backup)
            .map_err(|problem| Why::Failed(problem.to_string()))?
            + "\n";
        let mut script = self.script(&[("file", file), ("size", &text.len().to_string())], "keep");
        script.push_str(&text);
        self.ran(&script, BRIEF).await.map(drop)
    }

    fn script(&self, own: &[(&str, &str)], call: &str) -> String {
        in_pod::plain_script(&[&[("folder", BACKUPS)], own].concat(), &[STORE], call)
    }

    async fn run(&self, own: &[(&str, &str)], call: &str, limit: Duration) -> Result<String, Why> {
        self.ran(&self.script(own, call), limit).await
    }

    async fn ran(&self, script: &str, limit: Duration) -> Result<String, Why> {
        in_pod::printed(self.api, &self.pod, script, limit).await
    }
}

/// The size and the checksum of a file in the output of a script.
pub(super) fn measured(printed: &str) -> Option<(u64, String)> {
    Some((
        value(printed, "size")?.parse().ok()?,
        value(printed, "sha256")?.to_owned(),
    ))
}

/// The files in the output of the script `list`.
fn stored(printed: &str) -> Vec<Stored> {
    const FILE: &str = "kubectl-mariadb: file ";
    let mut files: Vec<(Stored, String)> = Vec::new();
    for line in printed.lines() {
        let named = line.strip_prefix(FILE).and_then(|line| {
            let mut words = line.splitn(3, ' ');
            let (size_bytes, modified) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            let modified = Timestamp::from_second(modified).ok()?;
            Some(Stored::new(words.next()?.to_owned(), size_bytes, modified))
        });
        match (named, files.last_mut()) {
            (Some(stored), _) => files.push((stored, String::new())),
            (None, Some((stored, _))) if line == "kubectl-mariadb: cut" => stored.is_cut = true,
            (None, Some((_, text))) if line != in_pod::DONE => text.push_str(line),
            (None, _) => {}
        }
    }
    let described = |(stored, text): (Stored, String)| Stored {
        backup: readable(&text).ok(),
        ..stored
    };
    files.into_iter().map(described).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_of_a_volume_is_listed() {
        let backup = r#"{"format":1,"namespace":"shop","name":"db","pod":"db-1","serverVersion":"11.8.9","began":"2026-12-21T20:00:00Z",
            "ended":"2026-12-21T20:00:05Z","gtid":null,"databases":[],"compression":"zstd","sizeBytes":7,"sha256":"ab"}"#;
        let printed = format!(
            "kubectl-mariadb: file 12 1797995572 backup 1.sql\n\nkubectl-mariadb: file 7 1797995500 db\n{backup}\n{}\n",
            in_pod::DONE
        );
        let files = stored(&printed);
        let listed: Vec<_> = files
            .iter()
            .map(|file| (file.name.as_str(), file.size_bytes, file.backup.is_some()))
            .collect();
        assert_eq!(listed, [("backup 1.sql", 12, false), ("db", 7, true)]);
    }
}
