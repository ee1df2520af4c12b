//! Backups as VolumeSnapshots. The description is an annotation, which only a complete snapshot gets.

use std::cell::RefCell;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::api::Api;
use crate::api::sql::connection::Connection;
use crate::api::writes::{Denied, Resource, create, delete, merge, read, read_all};
use crate::carry_out::in_pod;
use crate::model::backup::{Backup, Dump, Method, Stored, readable};
use crate::model::fact::Why;
use crate::model::position::Position;
use crate::model::quantity::Quantity;
use crate::model::undertaking::JOURNAL_LABEL;

use super::{Order, Sent, second};

const DESCRIPTION: &str = "kubectl-mariadb/backup";
/// Annotations are limited to 256 KiB in all.
const LONGEST: usize = 200_000;
/// How long commits may be blocked until the storage has taken the snapshot.
const BLOCKS: Duration = Duration::from_secs(60);
/// The lock ends with the session, and the server ends the session of a client that has vanished.
const SESSION: &str = "SET SESSION lock_wait_timeout = 10, wait_timeout = 20";
/// Without the flush, only the binary log would show that the last transactions were committed.
const LOCK: [&str; 3] = [
    "BACKUP STAGE START",
    "BACKUP STAGE BLOCK_COMMIT",
    "FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS",
];
/// Times in binary logs are those of the server.
const POSITION: &str = "SELECT UNIX_TIMESTAMP(), @@GLOBAL.gtid_current_pos, @@GLOBAL.gtid_binlog_pos, (SELECT VARIABLE_VALUE FROM \
                        information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'WSREP_LAST_COMMITTED')";
/// A snapshot does not contain what is only in the memory of the node.
const SYNC: &str = "sync -f \"$datadir\" && echo \"$done\"";

/// A snapshot that is being made.
pub struct NewSnapshot<'a> {
    api: &'a Api,
    name: &'a str,
    class: Option<&'a str>,
    check: Duration,
    /// Its uid, while it is not complete.
    open: RefCell<Option<String>>,
}

impl<'a> NewSnapshot<'a> {
    /// `class`: the VolumeSnapshotClass, if not the default one. `check`: the pause between two checks.
    #[must_use]
    pub const fn new(api: &'a Api, name: &'a str, class: Option<&'a str>, check: Duration) -> Self {
        Self {
            api,
            name,
            class,
            check,
            open: RefCell::new(None),
        }
    }

    /// Takes it of the PVC `claim`, which contains `datadir`.
    ///
    /// # Errors
    /// Why there is no such backup.
    pub async fn take(
        &self,
        order: &Order<'_>,
        claim: &str,
        datadir: &str,
        mut told: impl FnMut(&str),
    ) -> Result<Backup, Why> {
        self.create(claim, true).await?;
        let script = in_pod::plain_script(&[("datadir", datadir)], &[], SYNC);
        let sync = || in_pod::printed(self.api, &order.pod, &script, BLOCKS);
        // So that little remains to be written under the lock.
        sync().await?;
        let mut connection = Connection::open(self.api, &order.pod).await?;
        let locked = async {
            let backup = lock(order, &mut connection).await?;
            sync().await?;
            self.open.replace(self.create(claim, false).await?);
            while self.read().await?["status"]["creationTime"].is_null() {
                connection.tell(SESSION).await?;
                sleep(self.check.min(Duration::from_millis(100))).await;
            }
            // It fails unless this session has held the lock all the time.
            connection.tell("BACKUP STAGE END").await?;
            Ok::<_, Why>(backup)
        };
        let backup = timeout(BLOCKS, locked).await;
        connection.end();
        let late = |_| {
            Why::Failed(format!(
                "the storage has not taken the snapshot within {} s",
                BLOCKS.as_secs()
            ))
        };
        let backup = backup.map_err(late)??;
        told(&format!(
            "the snapshot is taken, and {} commits again; waiting until it is ready to use",
            order.pod.name
        ));
        self.complete(backup).await
    }

    /// Returns its uid.
    async fn create(&self, claim: &str, dry_run: bool) -> Result<Option<String>, Why> {
        let mut object = json!({
            "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
            "metadata": {"name": self.name, "labels": {JOURNAL_LABEL.0: JOURNAL_LABEL.1}, "annotations": {DESCRIPTION: "incomplete"}},
            "spec": {"source": {"persistentVolumeClaimName": claim}},
        });
        if let Some(class) = self.class {
            object["spec"]["volumeSnapshotClassName"] = json!(class);
        }
        let made = create(
            self.api,
            Resource::VolumeSnapshots,
            self.api.namespace(),
            &object,
            dry_run,
        )
        .await
        .map_err(unserved)?;
        Ok(made["metadata"]["uid"].as_str().map(str::to_owned))
    }

    async fn read(&self) -> Result<Value, Why> {
        let object = read(
            self.api,
            Resource::VolumeSnapshots,
            self.api.namespace(),
            self.name,
        )
        .await?;
        match object["status"]["error"]["message"].as_str() {
            // The snapshot controller also reports its own conflicts, after which it tries again.
            Some(why) if !why.contains("the object has been modified") => {
                Err(Why::Failed(why.to_owned()))
            }
            _ => Ok(object),
        }
    }

    async fn complete(&self, mut backup: Backup) -> Result<Backup, Why> {
        let mut object = self.read().await?;
        while object["status"]["readyToUse"] != true {
            sleep(self.check).await;
            object = self.read().await?;
        }
        backup.dump.size_bytes = size(&object);
        let text = Some(json!(backup).to_string()).filter(|text| text.len() <= LONGEST);
        let text = text.unwrap_or_else(|| json!(backup.without_databases()).to_string());
        let patch = json!({"metadata": {"uid": self.open.borrow().clone(), "annotations": {DESCRIPTION: text}}});
        merge(
            self.api,
            Resource::VolumeSnapshots,
            self.api.namespace(),
            self.name,
            &patch,
        )
        .await?;
        self.open.take();
        Ok(backup)
    }

    /// Deletes it unless it is complete. If that fails, it is listed as incomplete.
    pub async fn abandon(&self) {
        if let Some(uid) = self.open.take() {
            let _ = delete(
                self.api,
                Resource::VolumeSnapshots,
                self.api.namespace(),
                self.name,
                &uid,
                false,
            )
            .await;
        }
    }
}

/// Blocks commits, and describes the state at that moment. A Galera member desyncs itself meanwhile, so that the others continue.
async fn lock(order: &Order<'_>, connection: &mut Connection) -> Result<Backup, Why> {
    let began = second(order.clock);
    for statement in [SESSION].into_iter().chain(LOCK) {
        let unlocked = |denied| {
            Why::Failed(format!(
                "commits on {} could not be blocked: {}",
                order.pod.name,
                Why::from(denied)
            ))
        };
        connection.tell(statement).await.map_err(unlocked)?;
    }
    let rows = connection.tell(POSITION).await?;
    let Some([Some(clock), current, logged, seqno]) = rows.first().map(Vec::as_slice) else {
        return Err(Why::Failed(format!(
            "{} did not report its position",
            order.pod.name
        )));
    };
    let gtid = if order.galera_position.is_some() {
        logged
    } else {
        current
    }
    .clone()
    .filter(|gtid| !gtid.is_empty());
    let ended = clock
        .parse()
        .ok()
        .and_then(|clock| jiff::Timestamp::from_second(clock).ok());
    let sent = Sent {
        dump: Dump {
            compression: None,
            size_bytes: 0,
            sha256: None,
        },
        left_out: Vec::new(),
        gtid,
        ended,
    };
    let seqno = seqno.as_deref().and_then(|seqno| seqno.parse().ok());
    Ok(Backup {
        galera_position: order.galera_position.map(|at| Position { seqno, ..at }),
        ..order.described(began, sent)
    })
}

fn unserved(denied: Denied) -> Why {
    match denied {
        Denied::Gone => Why::Failed(
            "this Kubernetes has no VolumeSnapshots: they require a CSI driver and the snapshot controller".to_owned(),
        ),
        denied => denied.into(),
    }
}

/// The least size of a volume for it; 0: the storage does not report one.
fn size(object: &Value) -> u64 {
    object["status"]["restoreSize"]
        .as_str()
        .and_then(|size| size.parse::<Quantity>().ok())
        .and_then(|size| size.bytes.try_into().ok())
        .unwrap_or(0)
}

fn stored(object: &Value) -> Option<Stored> {
    let (metadata, is_ready) = (&object["metadata"], object["status"]["readyToUse"] == true);
    let modified = object["status"]["creationTime"]
        .as_str()
        .or(metadata["creationTimestamp"].as_str())?
        .parse()
        .ok()?;
    let backup = metadata["annotations"][DESCRIPTION]
        .as_str()
        .and_then(|text| readable(text).ok())
        .filter(|_| is_ready);
    // Without a description, the lock may have ended before the snapshot was taken.
    let is_cut = !is_ready || backup.is_none() && !metadata["annotations"][DESCRIPTION].is_null();
    Some(Stored {
        name: metadata["name"].as_str()?.to_owned(),
        size_bytes: size(object),
        modified,
        backup,
        is_cut,
    })
}

/// The VolumeSnapshots of the namespace.
///
/// # Errors
/// They cannot be listed.
pub async fn list(api: &Api) -> Result<Vec<Stored>, Why> {
    Ok(read_all(api, Resource::VolumeSnapshots, api.namespace())
        .await
        .map_err(unserved)?
        .iter()
        .filter_map(stored)
        .collect())
}

/// The description of one, also of another program.
///
/// # Errors
/// There is none, or it is incomplete.
pub async fn described(api: &Api, name: &str) -> Result<Backup, Why> {
    let missing = || {
        Why::Failed(format!(
            "there is no VolumeSnapshot {name} in namespace {}",
            api.namespace()
        ))
    };
    let object = read(api, Resource::VolumeSnapshots, api.namespace(), name).await;
    let object = object.map_err(|denied| {
        if denied == Denied::Gone {
            missing()
        } else {
            denied.into()
        }
    })?;
    match stored(&object).ok_or_else(missing)? {
        Stored {
            backup: Some(backup),
            ..
        } => Ok(backup),
        Stored { is_cut: true, .. } => Err(Why::Failed(format!(
            "the VolumeSnapshot {name} is incomplete, or not ready to use"
        ))),
        Stored {
            modified,
            size_bytes,
            ..
        } => Ok(Backup::new(
            Method::Snapshot,
            modified,
            Dump {
                compression: None,
                size_bytes,
                sha256: None,
            },
        )),
    }
}
