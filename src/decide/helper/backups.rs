//! Helpers that mount a PVC with backups, and helpers in which a temporary server runs on one.

use serde_json::{Value, json};

use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::quantity::Quantity;

use super::containers::small;
use super::manifest::without_token;
use super::variables::list;
use super::{Helper, HelperKind, Template};

/// Ends the pod some time after the last command in it: the program that needs it may have died.
const STAND: &str = include_str!("stand.sh");

/// Where the PVC with backups is mounted.
pub const BACKUPS: &str = "/kubectl-mariadb/backups";
/// Where a temporary server has its files.
pub const DRILL: &str = "/kubectl-mariadb/server";
/// The account of a temporary server, where the scripts look for it.
const ACCOUNT: &str = "kubectl-mariadb";

/// The beginnings of the options of a server that describe its data.
const FILE_OPTIONS: [&str; 9] = [
    "--relay",
    "--character",
    "--collation",
    "--innodb",
    "--aria",
    "--plugin",
    "--file",
    "--log",
    "--lower",
];

/// Where a temporary server has its files.
pub enum DrillVolume {
    /// On the disk of its node.
    Node,
    /// On a PVC with this spec, which is deleted with the pod.
    Ephemeral(Value),
    Claim(String),
}

/// The requested size in the spec of a PVC.
#[must_use]
pub fn claim_size(spec: &Value) -> Option<u64> {
    spec["resources"]["requests"]["storage"]
        .as_str()?
        .parse::<Quantity>()
        .ok()?
        .bytes
        .try_into()
        .ok()
}

/// The spec of a new PVC like one with `spec`. `snapshot`: the name and the size of a VolumeSnapshot for its contents.
#[must_use]
pub fn claim_like(spec: &Value, snapshot: Option<(&str, u64)>) -> Value {
    let fields = ["accessModes", "resources", "storageClassName", "volumeMode"]
        .into_iter()
        .filter(|field| !spec[field].is_null());
    let mut new: Value = fields.map(|field| (field, spec[field].clone())).collect();
    if let Some((name, size)) = snapshot {
        new["dataSource"] =
            json!({"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": name});
        if claim_size(spec) < Some(size) {
            new["resources"] = json!({"requests": {"storage": size.to_string()}});
        }
    }
    new
}

impl Template<'_> {
    /// A helper that mounts the PVC `claim`, to read backups or to write them. `mark`: so that several can run at once.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn store(&self, mark: &str, claim: &str, writes: bool) -> Result<Helper, String> {
        let (volume, mount) = mounted(claim, writes);
        let mut helper = self.standing(
            (HelperKind::Store, mark),
            None,
            &[mount],
            &[volume],
            !writes,
        )?;
        helper.claims = vec![(claim.to_owned(), writes)];
        self.with_room(helper)
    }

    /// A helper that mounts the data directory of an ordinal, and the PVC `claim` for an archive of it. `pod`: that of the ordinal.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn archiver(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
        claim: &str,
    ) -> Result<Helper, String> {
        let mut helper = self.changer(
            ordinal,
            HelperKind::Store,
            pod,
            datadir,
            &standing_command(),
        )?;
        let (volume, mount) = mounted(claim, true);
        for (path, more) in [("/volumes", volume), ("/containers/0/volumeMounts", mount)] {
            let list = helper.job["spec"]["template"]["spec"]
                .pointer_mut(path)
                .and_then(Value::as_array_mut);
            list.ok_or("its pod has no volumes")?.push(more);
        }
        helper.claims.push((claim.to_owned(), true));
        self.with_room(helper)
    }

    /// A helper for a temporary server. `claim`: the PVC with the backup. `image`: another one than that of the cluster.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn drill(
        &self,
        mark: &str,
        volume: &DrillVolume,
        claim: Option<&str>,
        image: Option<&str>,
    ) -> Result<Helper, String> {
        let volume = match volume {
            DrillVolume::Node => json!({"name": "server", "emptyDir": {}}),
            DrillVolume::Ephemeral(spec) => {
                json!({"name": "server", "ephemeral": {"volumeClaimTemplate": {"spec": spec}}})
            }
            DrillVolume::Claim(name) => {
                json!({"name": "server", "persistentVolumeClaim": {"claimName": name}})
            }
        };
        let (mut volumes, mut mounts) = (
            vec![volume],
            vec![json!({"name": "server", "mountPath": DRILL})],
        );
        // A server needs the keys of an encrypted database.
        for (mount, volume) in self.configuration() {
            let mut volume = volume.clone();
            without_token(&mut volume);
            mounts.push(mount.clone());
            if !volumes.contains(&volume) {
                volumes.push(volume);
            }
        }
        if let Some(claim) = claim {
            // Its source makes the volume read-only.
            let (volume, mount) = mounted(claim, false);
            volumes.push(volume);
            mounts.push(mount);
        }
        let mut helper =
            self.standing((HelperKind::Drill, mark), image, &mounts, &volumes, false)?;
        helper.claims = claim
            .map(|claim| (claim.to_owned(), false))
            .into_iter()
            .collect();
        let database = self.database()?;
        let words = list(&database["command"])
            .chain(list(&database["args"]))
            .filter_map(Value::as_str)
            .flat_map(str::split_whitespace);
        let options: Vec<&str> = words
            .filter(|word| FILE_OPTIONS.iter().any(|start| word.starts_with(start)))
            .collect();
        helper.job["spec"]["template"]["spec"]["containers"][0]["env"] = json!([{"name": "MARIADB_ROOT_USER", "value": ACCOUNT}, {"name": "SERVER_OPTIONS", "value": options.join("\n")}]);
        self.with_room(helper)
    }

    /// With the limits of a server in place of those of a small program. It must not displace other pods.
    fn with_room(&self, mut helper: Helper) -> Result<Helper, String> {
        let spec = &mut helper.job["spec"]["template"]["spec"];
        let limits = &self.database()?["resources"]["limits"];
        spec["containers"][0]["resources"] = json!({"requests": {"cpu": "10m", "memory": "32Mi"}});
        if !limits.is_null() {
            spec["containers"][0]["resources"]["limits"] = limits.clone();
        }
        if let Some(spec) = spec.as_object_mut() {
            spec.remove("priorityClassName");
        }
        Ok(helper)
    }

    /// A helper that waits for commands by exec.
    fn standing(
        &self,
        (kind, mark): (HelperKind, &str),
        image: Option<&str>,
        mounts: &[Value],
        volumes: &[Value],
        read_only: bool,
    ) -> Result<Helper, String> {
        let database = self.database()?;
        let image = image.map_or_else(|| self.image(database, None), str::to_owned);
        let command = standing_command();
        let container = small(
            database,
            &image,
            &command,
            mounts.iter().collect(),
            read_only,
        );
        let mut spec = self.pod_spec(None);
        spec["containers"] = json!([container]);
        spec["volumes"] = json!(volumes);
        let mut helper = self.unclaimed(Ordinal(self.set.start), kind, &image, &spec);
        helper.name = format!("{}-{mark}", helper.name);
        helper.job["metadata"]["name"] = json!(helper.name);
        Ok(helper)
    }
}

/// The command of a helper that waits for commands by exec.
pub(super) fn standing_command() -> Value {
    json!(["sh", "-c", STAND, "stand", BACKUPS])
}

/// The volume of a PVC with backups, and its mount.
pub(super) fn mounted(claim: &str, writes: bool) -> (Value, Value) {
    let volume = json!({"name": "kubectl-mariadb-backups", "persistentVolumeClaim": {"claimName": claim, "readOnly": !writes}});
    (
        volume,
        json!({"name": "kubectl-mariadb-backups", "mountPath": BACKUPS}),
    )
}
