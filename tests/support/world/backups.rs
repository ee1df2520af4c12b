//! A volume with backups, and temporary servers on them, in helper pods.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::super::streams::Exec;
use super::tables::{dump_of, inserted_text, next_statement};
use super::{Shared, client, relay};

/// The PVC `backups`, which exists in every namespace.
#[derive(Default)]
pub struct Backups {
    /// The contents of each file, and its description.
    pub files: BTreeMap<String, (String, Option<String>)>,
    /// Nothing more can be written.
    pub is_full: bool,
    /// What a server has sent, and no pod has taken yet.
    pub sent: Vec<String>,
    /// Pods cannot connect to helper pods.
    pub is_port_blocked: bool,
    /// What the temporary server holds.
    pub drill: Option<String>,
    pub logs: super::binary_logs::BinaryLogs,
    /// The PVCs of physical restores.
    pub claims: BTreeMap<String, Value>,
    /// What was archived, by ordinal and file.
    pub archives: BTreeMap<(u32, String), String>,
    /// The ordinals whose data was replaced.
    pub replaced: BTreeSet<u32>,
    pub snapshots: BTreeMap<String, Value>,
    /// The storage fails with this message.
    pub snapshot_error: Option<&'static str>,
    pub cron_jobs: Vec<Value>,
}

pub fn sum(text: &str) -> String {
    Sha256::digest(text.as_bytes())
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

pub(super) fn setting(script: &[String], name: &str) -> String {
    let start = format!("{name}='");
    script
        .iter()
        .rev()
        .find_map(|line| line.strip_prefix(&start)?.strip_suffix('\''))
        .unwrap_or_default()
        .to_owned()
}

impl Shared {
    /// A script in a pod that mounts backups, or runs a temporary server.
    pub(super) async fn stand(self, mut exec: Exec, set: String, job: String) {
        let mut script = Vec::new();
        while let Some(line) = exec.line().await {
            if line == "--go" {
                break;
            }
            script.push(line);
        }
        if relay::is_probe(&script) {
            return self.answer_probe(exec).await;
        }
        let file = setting(&script, "file");
        let said = match script.last().map(String::as_str).unwrap_or_default() {
            "take" => match self.receive_from_peer(&mut exec, &script).await {
                Some(text) => self.take_backup(&file, text),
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
                let size: usize = setting(&script, "size").parse().unwrap();
                let mut text = Vec::new();
                while text.len() < size {
                    text.extend(exec.rest().await.expect("the whole description"));
                }
                let text = String::from_utf8(text).unwrap();
                let mut world = self.lock();
                let part = world.backups.files.remove(&format!("{file}.part")).expect("a part");
                world.backups.files.insert(file, (part.0, Some(text)));
                Ok(String::new())
            }
            "try_volumes" | "finish" => Ok(String::new()),
            "give_files" => return self.send_to_peer(exec, &script, "files", "").await,
            "archive" => Ok(self.lock().archive(&set, &job, &file)),
            "replace" => {
                if self.receive_from_peer(&mut exec, &script).await.is_none() {
                    return;
                }
                self.lock().replace(&set, &job, &file, &script.join("\n"));
                Ok(String::new())
            }
            "start_snapshot" => {
                self.lock().backups.drill = Some("all rows".to_owned());
                Ok(String::new())
            }
            "discard" => {
                self.lock().backups.files.remove(&format!("{file}.part"));
                Ok(String::new())
            }
            "list" => {
                let under = setting(&script, "under");
                let listed = |(path, (text, description)): (&String, &(String, Option<String>))| {
                    let name = match path.rsplit_once('/').unwrap_or(("", path)) {
                        _ if *path == file => path.as_str(),
                        (folder, name) if file.is_empty() && folder == under.trim_end_matches('/') => name,
                        _ => return None,
                    };
                    let description = description.as_deref().unwrap_or_default();
                    Some(format!("kubectl-mariadb: file {} 1767326400 {name}\n{description}\n", text.len()))
                };
                Ok(self.peek().backups.files.iter().filter_map(listed).collect())
            }
            "sum" => {
                let text = self.peek().backups.files[&file].0.clone();
                Ok(format!("kubectl-mariadb: sha256 {}\nkubectl-mariadb: size {}\n", sum(&text), text.len()))
            }
            "print" => {
                let text = self.peek().backups.files[&file].0.clone();
                exec.stdout(&text).await;
                exec.stderr(format!("kubectl-mariadb: sent {}\n", text.len())).await;
                assert_eq!(exec.line().await.as_deref(), Some("received"), "the end could be lost");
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
                self.lock().backups.drill = Some(text);
                if damaged { Err("no server starts on the backup: [ERROR] InnoDB: corrupted page") } else { Ok(String::new()) }
            }
            "replay" => {
                self.replay(&mut exec, &script).await;
                Ok(String::new())
            }
            "check" => {
                Ok("kubectl-mariadb: tables 34\nkubectl-mariadb: rows 1200\nkubectl-mariadb: position 0-100-7\n".to_owned())
            }
            "load" => {
                let Some(text) = self.receive_from_peer(&mut exec, &script).await else { return };
                self.lock().backups.drill.as_mut().expect("a temporary server").push_str(&text);
                Ok(String::new())
            }
            call if call.starts_with("dump ") => {
                let text = dump_of("shop", self.peek().backups.drill.as_ref().expect("a temporary server"));
                exec.stdout(&text).await;
                exec.stderr(format!("kubectl-mariadb: compression zstd\nkubectl-mariadb: sent {}\n", text.len())).await;
                assert_eq!(exec.line().await.as_deref(), Some("received"), "the end could be lost");
                return exec.exit(0).await;
            }
            _ if client::is_started_by(&script) => return client::run(self, exec, set, 0, script).await,
            call => panic!("{call}"),
        };
        match said {
            Ok(said) => {
                exec.stdout(format!("{said}kubectl-mariadb: done\n")).await;
                exec.exit(0).await;
            }
            Err(why) => {
                exec.stderr(format!("{why}\n")).await;
                exec.exit(1).await;
            }
        }
    }

    fn mounted_file(&self, script: &[String]) -> Option<String> {
        let from = setting(script, "from");
        let file = from.rsplit('/').next().filter(|file| !file.is_empty())?;
        Some(self.peek().backups.files[file].0.clone())
    }

    fn take_backup(&self, file: &str, text: String) -> Result<String, &'static str> {
        let mut world = self.lock();
        if world.backups.is_full {
            return Err(
                "tee: db.part: No space left on device\nthe volume cannot store the backup",
            );
        }
        let said = format!(
            "kubectl-mariadb: sha256 {}\nkubectl-mariadb: size {}\n",
            sum(&text),
            text.len()
        );
        world
            .backups
            .files
            .insert(format!("{file}.part"), (text, None));
        Ok(said)
    }
}

/// The text that the statements of a dump insert.
async fn read_dump(exec: &mut Exec) -> Option<String> {
    let mut text = None;
    while let Some(statement) = next_statement(exec).await {
        text = inserted_text(&statement).map(str::to_owned).or(text);
    }
    text
}

/// The only PVC that belongs to no cluster.
pub fn claim(namespace: &str) -> Value {
    serde_json::json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups", "namespace": namespace, "uid": "b"}})
}
