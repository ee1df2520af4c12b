//! Helpers that mount a PVC with backups, and helpers in which a temporary server runs on one.

use serde_json::{Value, json};

use crate::model::names::Ordinal;

use super::containers::small;
use super::manifest::without_token;
use super::{Helper, HelperKind, Template};

/// Ends the pod some time after the last command in it: the program that needs it may have died.
const STAND: &str = include_str!("stand.sh");

/// Where the PVC with backups is mounted.
pub const BACKUPS: &str = "/kubectl-mariadb/backups";
/// Where a temporary server has its files.
pub const DRILL: &str = "/kubectl-mariadb/server";
/// The account of a temporary server, where the scripts look for it.
const ACCOUNT: &str = "kubectl-mariadb";

impl Template<'_> {
    /// A helper that mounts the PVC `claim`, to read backups or to write them. `mark`: so that several can run at once.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn store(&self, mark: &str, claim: &str, writes: bool) -> Result<Helper, String> {
        let (volume, mount) = mounted(claim, writes);
        let mut helper = self.standing((HelperKind::Store, mark), None, &[mount], &[volume], !writes)?;
        helper.claims = vec![(claim.to_owned(), writes)];
        Ok(helper)
    }

    /// A helper with an empty volume for a temporary server. `volume`: the spec of its PVC, which is deleted with the pod; `None`: on the
    /// disk of the node. `claim`: the PVC with the backup. `image`: another one than that of the cluster.
    ///
    /// # Errors
    /// Why it cannot be made, as one sentence.
    pub fn drill(&self, mark: &str, volume: Option<&Value>, claim: Option<&str>, image: Option<&str>) -> Result<Helper, String> {
        let kept = |spec: &Value| {
            let fields = ["accessModes", "resources", "storageClassName", "volumeMode"].into_iter();
            fields
                .filter(|field| !spec[field].is_null())
                .map(|field| (field.to_owned(), spec[field].clone()))
                .collect::<serde_json::Map<_, _>>()
        };
        let volume = volume.map_or_else(
            || json!({"name": "server", "emptyDir": {}}),
            |spec| json!({"name": "server", "ephemeral": {"volumeClaimTemplate": {"spec": kept(spec)}}}),
        );
        let (mut volumes, mut mounts) = (vec![volume], vec![json!({"name": "server", "mountPath": DRILL})]);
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
        let mut helper = self.standing((HelperKind::Drill, mark), image, &mounts, &volumes, false)?;
        helper.claims = claim.map(|claim| (claim.to_owned(), false)).into_iter().collect();
        // A server in place of a small program. It must not displace other pods.
        let spec = &mut helper.job["spec"]["template"]["spec"];
        let limits = &self.database()?["resources"]["limits"];
        spec["containers"][0]["env"] = json!([{"name": "MARIADB_ROOT_USER", "value": ACCOUNT}]);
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
        let command = json!(["sh", "-c", STAND, "stand", BACKUPS]);
        let container = small(database, &image, &command, mounts.iter().collect(), read_only);
        let mut spec = self.pod_spec(None);
        spec["containers"] = json!([container]);
        spec["volumes"] = json!(volumes);
        let mut helper = self.unclaimed(Ordinal(self.set.start), kind, &image, &spec);
        helper.name = format!("{}-{mark}", helper.name);
        helper.job["metadata"]["name"] = json!(helper.name);
        Ok(helper)
    }
}

/// The volume of a PVC with backups, and its mount.
fn mounted(claim: &str, writes: bool) -> (Value, Value) {
    let volume = json!({"name": "backups", "persistentVolumeClaim": {"claimName": claim, "readOnly": !writes}});
    (volume, json!({"name": "backups", "mountPath": BACKUPS}))
}
