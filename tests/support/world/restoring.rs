//! VolumeSnapshots, and the volumes of a physical restore.

use serde_json::{Value, json};

use super::super::server::{FakeResponse, Request};
use super::backups::sha256_hex;
use super::{ApiCall, ClusterEngine, PodState, World};

/// Handles the requests for VolumeSnapshots and for the PVCs of a restore. Returns `None` for other
/// requests.
pub(super) fn handle_restore_request(
    world: &mut World,
    api_call: &ApiCall,
    request: &Request,
) -> Option<FakeResponse> {
    let mut body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    let name = api_call
        .name
        .as_deref()
        .or(body["metadata"]["name"].as_str())?
        .to_owned();
    let is_snapshot = api_call.resource == "volumesnapshots";
    let objects = match api_call.resource.as_str() {
        "volumesnapshots" => &mut world.backups.snapshots,
        "persistentvolumeclaims" if name.contains("-restore-") || name.contains("-before-") => {
            &mut world.backups.restore_claims
        }
        _ => return None,
    };

    Some(match (api_call.verb, objects.get_mut(&name)) {
        ("create", Some(_)) => FakeResponse::error(409, format!("\"{name}\" already exists")),
        ("create" | "delete", _) if request.query_param("dryRun").is_some() => {
            FakeResponse::Json(body)
        }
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
            FakeResponse::Json(body)
        }
        (_, None) => FakeResponse::error(404, format!("\"{name}\" not found")),
        ("delete", _) => FakeResponse::Json(objects.remove(&name)?),
        ("patch", Some(object)) => {
            json_patch::merge(object, &body);
            FakeResponse::Json(object.clone())
        }
        (_, Some(object)) => FakeResponse::Json(object.clone()),
    })
}

impl World {
    /// The ordinal in a Job's name, such as `db-1-store`. Asserts that the cluster has no pod.
    fn stopped_member_ordinal(&mut self, set: &str, job: &str) -> u32 {
        assert!(
            self.cluster(set)
                .members
                .values()
                .all(|member| member.pod == PodState::Absent),
            "a server may run"
        );
        job.rsplit('-').nth(1).unwrap().parse().unwrap()
    }

    pub(super) fn archive_datadir(&mut self, set: &str, job: &str, file: &str) -> String {
        let ordinal = self.stopped_member_ordinal(set, job);
        let text = self.cluster(set).databases.content.clone();
        let sum = sha256_hex(&text);
        let size = text.len();
        self.backups
            .archives
            .insert((ordinal, file.to_owned()), text);
        format!(
            "kubectl-mariadb: sha256 {sum}\nkubectl-mariadb: size {size}\nmariadbd  Ver 11.8.6-MariaDB for Linux\n"
        )
    }

    pub(super) fn replace_datadir(&mut self, set: &str, job: &str, file: &str, script: &str) {
        let ordinal = self.stopped_member_ordinal(set, job);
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

        self.backups.replaced_ordinals.insert(ordinal);
        self.cluster(set).databases.content = self
            .backups
            .temporary_server_data
            .clone()
            .expect("a staged backup");
        if let ClusterEngine::Galera(galera) = &mut self.cluster(set).engine {
            galera.replace_datadir(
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
