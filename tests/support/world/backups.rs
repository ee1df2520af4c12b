//! A volume with backups, and temporary servers on them, in helper pods.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::super::streams::FakeExec;
use super::tables::{inserted_text, next_statement, render_dump};
use super::{SharedWorld, client, relay};

/// The PVC `backups`, which exists in every namespace.
#[derive(Default)]
pub struct BackupVolume {
    /// The contents of each file, and its description.
    pub files: BTreeMap<String, (String, Option<String>)>,
    /// The volume is full, so every write fails.
    pub is_full: bool,
    /// Data that a server has sent and no pod has received yet.
    pub in_flight: Vec<String>,
    /// Pods cannot connect to helper pods.
    pub is_port_blocked: bool,
    /// The data that the temporary server holds.
    pub temporary_server_data: Option<String>,
    pub logs: super::binary_logs::BinaryLogs,
    /// The PVCs of physical restores.
    pub restore_claims: BTreeMap<String, Value>,
    /// The archived data, by ordinal and file name.
    pub archives: BTreeMap<(u32, String), String>,
    /// The ordinals whose data was replaced.
    pub replaced_ordinals: BTreeSet<u32>,
    pub snapshots: BTreeMap<String, Value>,
    /// If set, every VolumeSnapshot fails with this message.
    pub snapshot_error: Option<&'static str>,
    pub cron_jobs: Vec<Value>,
}

pub fn sha256_hex(text: &str) -> String {
    Sha256::digest(text.as_bytes())
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

pub(super) fn script_variable(script: &[String], name: &str) -> String {
    let prefix = format!("{name}='");
    script
        .iter()
        .rev()
        .find_map(|line| line.strip_prefix(&prefix)?.strip_suffix('\''))
        .unwrap_or_default()
        .to_owned()
}

impl SharedWorld {
    /// Simulates a script in a helper pod that mounts the backups or runs a temporary server.
    pub(super) async fn run_backup_script(self, mut exec: FakeExec, set: String, job: String) {
        let mut script = Vec::new();
        while let Some(line) = exec.read_line().await {
            if line == "--go" {
                break;
            }
            script.push(line);
        }

        if relay::is_probe_script(&script) {
            return self.answer_probe(exec).await;
        }

        let file = script_variable(&script, "file");
        let result = match script.last().map(String::as_str).unwrap_or_default() {
            "take" => match self.receive_from_peer(&mut exec, &script).await {
                Some(text) => self.store_partial_backup(&file, text),
                None => Err("the backup did not arrive"),
            },
            "publish" => {
                let files = &mut self.lock().backups.files;
                let (text, _) = files.remove(&format!("{file}.part")).expect("a part");
                match file.strip_suffix(".json").and_then(|name| files.get_mut(name)) {
                    Some((_, description)) => *description = Some(text),
                    None => drop(files.insert(file, (text, None))),
                }
                Ok(String::new())
            }
            "delete_file" | "delete_folder" => {
                let folder = format!("{file}/");
                self.lock().backups.files.retain(|name, _| *name != file && !name.starts_with(&folder));
                Ok(String::new())
            }
            "keep" if job.ends_with("-store") => Ok(String::new()),
            "keep" => {
                let size: usize = script_variable(&script, "size").parse().unwrap();
                let mut text = Vec::new();
                while text.len() < size {
                    text.extend(exec.read_available().await.expect("the whole description"));
                }
                let text = String::from_utf8(text).unwrap();
                let mut world = self.lock();
                let part = world.backups.files.remove(&format!("{file}.part")).expect("a part");
                world.backups.files.insert(file, (part.0, Some(text)));
                Ok(String::new())
            }
            "try_volumes" | "allow_start" | "finish" => Ok(String::new()),
            "give_files" => return self.send_to_peer(exec, &script, "files", "").await,
            "archive" => Ok(self.lock().archive_datadir(&set, &job, &file)),
            "replace" => {
                if self.receive_from_peer(&mut exec, &script).await.is_none() {
                    return;
                }
                self.lock().replace_datadir(&set, &job, &file, &script.join("\n"));
                Ok(String::new())
            }
            "start_snapshot" => {
                self.lock().backups.temporary_server_data = Some("all rows".to_owned());
                Ok(String::new())
            }
            "discard" => {
                self.lock().backups.files.remove(&format!("{file}.part"));
                Ok(String::new())
            }
            "list" => {
                let under = script_variable(&script, "under");
                let list_entry = |(path, (text, description)): (&String, &(String, Option<String>))| {
                    let name = match path.rsplit_once('/').unwrap_or(("", path)) {
                        _ if *path == file => path.as_str(),
                        (folder, name) if file.is_empty() && folder == under.trim_end_matches('/') => name,
                        _ => return None,
                    };
                    let description = description.as_deref().unwrap_or_default();
                    Some(format!("kubectl-mariadb: file {} 1767326400 {name}\n{description}\n", text.len()))
                };
                Ok(self.lock_quietly().backups.files.iter().filter_map(list_entry).collect())
            }
            "sum" => {
                let text = self.lock_quietly().backups.files[&file].0.clone();
                Ok(format!("kubectl-mariadb: sha256 {}\nkubectl-mariadb: size {}\n", sha256_hex(&text), text.len()))
            }
            "print" => {
                let text = self.lock_quietly().backups.files[&file].0.clone();
                exec.write_stdout(&text).await;
                exec.write_stderr(format!("kubectl-mariadb: sent {}\n", text.len())).await;
                assert_eq!(exec.read_line().await.as_deref(), Some("received"), "the end could be lost");
                return exec.exit(0).await;
            }
            "start_empty" => Ok(String::new()),
            "find_unpacker" => Ok("kubectl-mariadb: unpacker zstd\n".to_owned()),
            "send_file" => {
                let text = self.mounted_file(&script).expect("a file of the volume");
                return self.send_to_peer(exec, &script, &text, "").await;
            }
            call @ ("prepare_copy" | "start_copy" | "load_statements") => {
                let text = match self.mounted_file(&script) {
                    Some(text) => Some(text),
                    None if call == "load_statements" => read_dump(&mut exec).await,
                    None => self.receive_from_peer(&mut exec, &script).await,
                };
                let Some(text) = text else { return };
                let damaged = text.contains("damaged");
                self.lock().backups.temporary_server_data = Some(text);
                if damaged { Err("no server starts on the backup: [ERROR] InnoDB: corrupted page") } else { Ok(String::new()) }
            }
            "replay" => {
                self.replay_log(&mut exec, &script).await;
                Ok(String::new())
            }
            "check" => {
                Ok("kubectl-mariadb: tables 34\nkubectl-mariadb: rows 1200\nkubectl-mariadb: position 0-100-7\n".to_owned())
            }
            "load" => {
                let Some(text) = self.receive_from_peer(&mut exec, &script).await else { return };
                self.lock().backups.temporary_server_data.as_mut().expect("a temporary server").push_str(&text);
                Ok(String::new())
            }
            "dump" => {
                let text = render_dump("shop", self.lock_quietly().backups.temporary_server_data.as_ref().expect("a temporary server"));
                exec.write_stdout(&text).await;
                exec.write_stderr(format!("kubectl-mariadb: compression zstd\nkubectl-mariadb: sent {}\n", text.len())).await;
                assert_eq!(exec.read_line().await.as_deref(), Some("received"), "the end could be lost");
                return exec.exit(0).await;
            }
            _ if client::is_client_script(&script) => return client::run_client(self, exec, set, 0, script).await,
            call => panic!("{call}"),
        };

        match result {
            Ok(output) => {
                exec.write_stdout(format!("{output}kubectl-mariadb: done\n"))
                    .await;
                exec.exit(0).await;
            }
            Err(why) => {
                exec.write_stderr(format!("{why}\n")).await;
                exec.exit(1).await;
            }
        }
    }

    fn mounted_file(&self, script: &[String]) -> Option<String> {
        let from = script_variable(script, "from");
        let file = from.rsplit('/').next().filter(|file| !file.is_empty())?;
        Some(self.lock_quietly().backups.files[file].0.clone())
    }

    fn store_partial_backup(&self, file: &str, text: String) -> Result<String, &'static str> {
        let mut world = self.lock();
        if world.backups.is_full {
            return Err(
                "tee: db.part: No space left on device\nthe volume cannot store the backup",
            );
        }

        let output = format!(
            "kubectl-mariadb: sha256 {}\nkubectl-mariadb: size {}\n",
            sha256_hex(&text),
            text.len()
        );
        world
            .backups
            .files
            .insert(format!("{file}.part"), (text, None));
        Ok(output)
    }
}

/// Reads the statements of a dump and returns the text that they insert.
async fn read_dump(exec: &mut FakeExec) -> Option<String> {
    let mut text = None;
    while let Some(statement) = next_statement(exec).await {
        text = inserted_text(&statement).map(str::to_owned).or(text);
    }
    text
}

/// The PVC `backups`, which belongs to no cluster.
pub fn backups_claim(namespace: &str) -> Value {
    serde_json::json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups", "namespace": namespace, "uid": "b"}})
}
