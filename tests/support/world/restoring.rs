//! VolumeSnapshots, and the volumes of a physical restore.

use serde_json::{Value, json};

use super::super::server::{Answer, Request};
use super::backups::sum;
use super::{Asked, Engine, Pod, World};

/// `None`: something else is asked.
pub(super) fn answer(world: &mut World, asked: &Asked, request: &Request) -> Option<Answer> {
    let mut body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    let name = asked
        .name
        .as_deref()
        .or(body["metadata"]["name"].as_str())?
        .to_owned();
    let is_snapshot = asked.resource == "volumesnapshots";
    let objects = match asked.resource.as_str() {
        "volumesnapshots" => &mut world.backups.snapshots,
        "persistentvolumeclaims" if name.contains("-restore-") || name.contains("-before-") => {
            &mut world.backups.claims
        }
        _ => return None,
    };
    Some(match (asked.verb, objects.get_mut(&name)) {
        ("create", Some(_)) => Answer::error(409, format!("\"{name}\" already exists")),
        ("create" | "delete", _) if request.query("dryRun").is_some() => Answer::Json(body),
        ("create", None) => {
            body["metadata"]["uid"] = json!(format!("uid-{name}"));
            if is_snapshot {
                let stage = world
                    .statements
                    .iter()
                    .rev()
                    .find(|(_, statement)| statement.starts_with("BACKUP STAGE"));
                assert_eq!(
                    stage.unwrap().1,
                    "BACKUP STAGE BLOCK_COMMIT",
                    "clients could commit"
                );
                let ready = json!({"creationTime": "2026-01-02T04:00:00Z", "readyToUse": true, "restoreSize": "1Gi"});
                body["status"] = world
                    .backups
                    .snapshot_error
                    .map_or(ready, |message| json!({"error": {"message": message}}));
            }
            objects.insert(name, body.clone());
            Answer::Json(body)
        }
        (_, None) => Answer::error(404, format!("\"{name}\" not found")),
        ("delete", _) => Answer::Json(objects.remove(&name)?),
        ("patch", Some(object)) => {
            json_patch::merge(object, &body);
            Answer::Json(object.clone())
        }
        (_, Some(object)) => Answer::Json(object.clone()),
    })
}

impl World {
    /// The ordinal of the Job `db-1-store`. No server may run.
    fn stopped(&mut self, set: &str, job: &str) -> u32 {
        assert!(
            self.cluster(set)
                .members
                .values()
                .all(|member| member.pod == Pod::Absent),
            "a server may run"
        );
        job.rsplit('-').nth(1).unwrap().parse().unwrap()
    }

    pub(super) fn archive(&mut self, set: &str, job: &str, file: &str) -> String {
        let (ordinal, text) = (
            self.stopped(set, job),
            self.cluster(set).databases.hold.clone(),
        );
        let (sum, size) = (sum(&text), text.len());
        self.backups
            .archives
            .insert((ordinal, file.to_owned()), text);
        format!(
            "kubectl-mariadb: sha256 {sum}\nkubectl-mariadb: size {size}\nmariadbd  Ver 11.8.6-MariaDB for Linux\n"
        )
    }

    pub(super) fn replace(&mut self, set: &str, job: &str, file: &str, script: &str) {
        let ordinal = self.stopped(set, job);
        let archived = self
            .backups
            .archives
            .keys()
            .filter(|(_, name)| name == file)
            .count();
        assert_eq!(
            archived,
            self.cluster(set).members.len(),
            "not all data is archived"
        );
        self.backups.replaced.insert(ordinal);
        self.cluster(set).databases.hold = self.backups.drill.clone().expect("a staged backup");
        if let Engine::Galera(galera) = &mut self.cluster(set).engine {
            galera.replace(
                ordinal,
                script
                    .split_once("grastate='")
                    .unwrap()
                    .1
                    .split_once('\'')
                    .unwrap()
                    .0,
            );
        }
    }
}
