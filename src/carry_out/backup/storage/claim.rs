//! Backups on a PVC, which a helper pod mounts.

use std::io::Write;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{LocalBoxFuture, join};
use jiff::Timestamp;

use crate::api::transfer::chunks::{self, ChunkWriter};
use crate::api::transfer::{Cut, receive, value};
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::carry_out::relay::feed_script;
use crate::decide::helper::{BACKUPS, CONTAINER, HelperKind};
use crate::model::backup::{Backup, Stored, readable};
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;

use super::{Checksum, FileWriter, Storage, StorageError, description_text, parse_description};

const SCRIPT: &str = include_str!("claim.sh");
/// How many entries of a folder one exec lists: its output is limited.
const PAGE_SIZE: &str = "500";
/// The size of the descriptions on one page. An exec returns at most 1 MiB.
const PAGE_BYTES: &str = "500000";
/// The time limit for everything except reading or writing a whole backup.
const BRIEF_LIMIT: Duration = Duration::from_secs(60);

/// A helper pod that mounts the PVC.
pub struct Store<'a> {
    api: &'a Api,
    pub(in crate::carry_out) pod: PodRef,
    pub(in crate::carry_out) ip: String,
    /// `pvc/NAME/` for messages, if the name is known.
    prefix: String,
}

impl<'a> Store<'a> {
    /// # Errors
    /// The pod has no address.
    pub fn new(api: &'a Api, pod: Pod) -> Result<Self, Why> {
        let ip = pod
            .ip
            .ok_or_else(|| Why::Failed(format!("{} has no IP address", pod.name)))?;
        let pod = PodRef {
            namespace: api.namespace().to_owned(),
            name: pod.name,
            container: CONTAINER.to_owned(),
        };
        Ok(Self {
            ip,
            ..Self::at(api, pod)
        })
    }

    /// A pod from which backups are only read.
    #[must_use]
    pub const fn at(api: &'a Api, pod: PodRef) -> Self {
        Self {
            api,
            pod,
            ip: String::new(),
            prefix: String::new(),
        }
    }

    /// Names the PVC in messages.
    #[must_use]
    pub fn of_claim(self, claim: &str) -> Self {
        Self {
            prefix: format!("pvc/{claim}/"),
            ..self
        }
    }

    /// A backup and its description, after a comparison of its checksum.
    ///
    /// # Errors
    /// There is no such backup, or it is damaged.
    pub async fn intact(&self, path: &str) -> Result<Backup, Why> {
        Ok(self.verify(path, &mut |_| {}).await?)
    }

    /// The script that receives `path` in a relay. The file is a part until [`Self::keep`].
    pub(in crate::carry_out) fn receiving_script(path: &str) -> String {
        script(&[("file", path)], "take")
    }

    /// How much of an unfinished file has arrived.
    pub(in crate::carry_out) async fn part_size(&self, path: &str) -> Option<u64> {
        let printed = self.run(&[("file", path)], "grown").await.ok()?;
        value(&printed, "size")?.parse().ok()
    }

    /// If this fails, the helper pod deletes the part when it ends.
    pub(in crate::carry_out) async fn discard_part(&self, path: &str) {
        let _ = self.run(&[("file", path)], "discard").await;
    }

    /// Completes a backup, with its description.
    pub(in crate::carry_out) async fn keep(&self, path: &str, backup: &Backup) -> Result<(), Why> {
        let text = description_text(backup);
        let script = script(&[("file", path), ("size", &text.len().to_string())], "keep") + &text;
        in_pod::printed(self.api, &self.pod, &script, HelperKind::Store.lifetime()).await?;
        Ok(())
    }

    async fn run(&self, settings: &[(&str, &str)], call: &str) -> Result<String, Why> {
        in_pod::printed(self.api, &self.pod, &script(settings, call), BRIEF_LIMIT).await
    }

    /// For a call whose duration depends on the size of the file.
    async fn run_long(&self, path: &str, call: &str) -> Result<String, Why> {
        let script = script(&[("file", path)], call);
        in_pod::printed(self.api, &self.pod, &script, HelperKind::Store.lifetime()).await
    }
}

#[async_trait(?Send)]
impl Storage for Store<'_> {
    fn display(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }

    async fn list(&self, folder: &str) -> Result<Vec<Stored>, StorageError> {
        let (mut files, mut skip) = (Vec::new(), "0".to_owned());
        loop {
            let settings = [
                ("file", ""),
                ("under", folder),
                ("skip", &skip),
                ("page", PAGE_SIZE),
                ("page_bytes", PAGE_BYTES),
            ];
            let printed = self.run(&settings, "list").await?;
            files.extend(
                parse_entries(&printed)
                    .into_iter()
                    .map(|(file, text)| Stored {
                        backup: readable(&text).ok(),
                        ..file
                    }),
            );
            match value(&printed, "more") {
                Some(listed) => listed.clone_into(&mut skip),
                None => return Ok(files),
            }
        }
    }

    /// A path that names a file lists that file.
    async fn list_backups(&self, path: &str) -> Result<Vec<Stored>, StorageError> {
        let files = self.list(path).await?;
        if files.is_empty() && !path.is_empty() && self.find(path).await?.is_some() {
            return Err(StorageError::settings(
                format!("{} is a file", self.display(path)),
                "list its folder, or check it with `backup verify`",
            ));
        }
        Ok(files)
    }

    async fn find(&self, path: &str) -> Result<Option<Stored>, StorageError> {
        let printed = self.run(&[("file", path)], "list").await?;
        let Some((file, text)) = parse_entries(&printed).pop() else {
            return Ok(None);
        };
        let backup = (!text.is_empty())
            .then(|| parse_description(&self.display(path), &text))
            .transpose()?;
        Ok(Some(Stored { backup, ..file }))
    }

    async fn read(&self, path: &str, sink: &mut dyn Write) -> Result<Checksum, StorageError> {
        let script = script(&[("file", path)], "print");
        let received = receive(self.api, &self.pod, &script, async |bytes: &[u8]| {
            sink.write_all(bytes)
        });
        match received.await {
            Ok(received) => Ok(Checksum {
                size: received.size,
                sha256: received.sha256,
            }),
            Err(Cut::Local(error)) => Err(StorageError::Sink(error)),
            Err(Cut::Remote(why)) => Err(why.into()),
        }
    }

    /// It is computed in the pod.
    async fn checksum(
        &self,
        path: &str,
        _progress: &mut dyn FnMut(u64),
    ) -> Result<Checksum, StorageError> {
        let printed = self.run_long(path, "sum").await?;
        let (size, sha256) = measured(&printed)
            .ok_or_else(|| Why::Failed(format!("the checksum of {path} is unknown")))?;
        Ok(Checksum { size, sha256 })
    }

    async fn create<'s>(
        &'s self,
        path: &str,
        _expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        let script = Self::receiving_script(path);
        let (chunks, stream) = chunks::channel();
        let receiver = async move { feed_script(self.api, &self.pod, &script, stream).await };
        Ok(Box::new(ClaimWriter {
            store: self,
            path: path.to_owned(),
            chunks,
            receiver: Box::pin(receiver),
        }))
    }

    async fn delete_file(&self, path: &str) -> Result<(), StorageError> {
        self.run_long(path, "delete_file").await?;
        Ok(())
    }

    async fn delete_folder(&self, folder: &str) -> Result<(), StorageError> {
        self.run_long(folder, "delete_folder").await?;
        Ok(())
    }

    fn as_claim(&self) -> Option<&Store<'_>> {
        Some(self)
    }
}

/// A file that is sent to the helper pod by exec.
struct ClaimWriter<'a> {
    store: &'a Store<'a>,
    path: String,
    chunks: ChunkWriter,
    /// The script in the pod. It advances only while a method of this writer runs.
    receiver: LocalBoxFuture<'a, Result<String, Why>>,
}

#[async_trait(?Send)]
impl FileWriter for ClaimWriter<'_> {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        let why = tokio::select! {
            biased;
            ended = &mut self.receiver => ended.err(),
            written = self.chunks.write(bytes) => return written.map_err(StorageError::Sink),
        };
        let ended_early = || Why::Failed(format!("{} has ended early", self.store.pod.name));
        Err(why.unwrap_or_else(ended_early).into())
    }

    /// The script compares size and checksum with those that were sent.
    async fn finish(self: Box<Self>) -> Result<(), StorageError> {
        let (received, sent) = join(self.receiver, self.chunks.finish()).await;
        received?;
        sent.map_err(StorageError::Sink)?;
        self.store.run_long(&self.path, "publish").await?;
        Ok(())
    }
}

fn script(settings: &[(&str, &str)], call: &str) -> String {
    in_pod::plain_script(
        &[&[("folder", BACKUPS)], settings].concat(),
        &[SCRIPT],
        call,
    )
}

/// The size and the checksum of a file in the output of a script.
pub(in crate::carry_out) fn measured(printed: &str) -> Option<(u64, String)> {
    Some((
        value(printed, "size")?.parse().ok()?,
        value(printed, "sha256")?.to_owned(),
    ))
}

/// The files in the output of the script `list`, each with the text of its description.
fn parse_entries(printed: &str) -> Vec<(Stored, String)> {
    let mut files: Vec<(Stored, String)> = Vec::new();
    for line in printed.lines() {
        let file = value(line, "file").and_then(|fields| {
            let mut fields = fields.splitn(3, ' ');
            let size = fields.next()?.parse().ok()?;
            let modified = Timestamp::from_second(fields.next()?.parse().ok()?).ok()?;
            Some(Stored::new(fields.next()?.to_owned(), size, modified))
        });
        match (file, files.last_mut()) {
            (Some(file), _) => files.push((file, String::new())),
            (None, Some((file, _))) if line == "kubectl-mariadb: cut" => file.is_cut = true,
            (None, Some((_, text))) if !line.starts_with("kubectl-mariadb: ") => {
                text.push_str(line);
            }
            (None, _) => {}
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn large_descriptions_are_listed_on_several_pages() {
        let folder = tempfile::tempdir().unwrap();
        for (name, description_bytes) in [("a", 60), ("b", 30), ("c", 200), ("d", 10)] {
            std::fs::write(folder.path().join(name), "").unwrap();
            let description = folder.path().join(format!("{name}.json"));
            std::fs::write(description, "x".repeat(description_bytes)).unwrap();
        }

        let mut pages = Vec::new();
        let mut next_page = Some("0".to_owned());
        while let Some(skip) = next_page {
            let listed = std::process::Command::new("sh")
                .args(["-c", concat!(include_str!("claim.sh"), "list")])
                .env("folder", folder.path())
                .envs([("skip", &*skip), ("page", "500"), ("page_bytes", "100")])
                .output()
                .unwrap();
            let printed = String::from_utf8(listed.stdout).unwrap();
            let entries = parse_entries(&printed).into_iter();
            pages.push(entries.map(|(file, _)| file.name).collect::<String>());
            next_page = value(&printed, "more").map(str::to_owned);
        }
        assert_eq!(pages, ["ab", "c", "d"]);
    }

    #[test]
    fn every_file_of_a_volume_is_listed() {
        let printed = format!(
            "kubectl-mariadb: file 12 1797995572 backup 1.sql\n\n\
             kubectl-mariadb: file 7 1797995500 db\n{{\n}}\nkubectl-mariadb: more 500\n{}\n",
            in_pod::DONE
        );
        let files = parse_entries(&printed);
        let listed: Vec<_> = files
            .iter()
            .map(|(file, text)| (file.name.as_str(), file.size_bytes, text.as_str()))
            .collect();
        assert_eq!(listed, [("backup 1.sql", 12, ""), ("db", 7, "{}")]);
    }
}
