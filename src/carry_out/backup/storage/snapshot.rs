//! Backups as VolumeSnapshots. The description is an annotation, which only a complete snapshot gets.

use std::cell::RefCell;
use std::io::Write;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::api::Api;
use crate::api::sql::connection::Connection;
use crate::api::writes::{Denied, Resource, create, delete, merge, read, read_all};
use crate::carry_out::backup::{Order, Sent, second};
use crate::carry_out::in_pod;
use crate::model::backup::{Backup, Dump, Method, Stored, readable};
use crate::model::fact::Why;
use crate::model::position::Position;
use crate::model::quantity::Quantity;
use crate::model::undertaking::JOURNAL_LABEL;

use super::{Checksum, FileWriter, Storage, StorageError};

const DESCRIPTION: &str = "kubectl-mariadb/backup";
/// Annotations are limited to 256 KiB in all.
const LONGEST: usize = 200_000;
/// How long commits may be blocked until the storage has taken the snapshot.
const BLOCKS: Duration = Duration::from_secs(60);
/// The snapshot controller retries after an error, and then clears it. While commits are blocked,
/// an error ends the backup after this time.
const ERROR_LIMIT_WHILE_LOCKED: Duration = Duration::from_secs(10);
/// The same once the snapshot is taken. The controller pauses up to 5 minutes between attempts.
const ERROR_LIMIT: Duration = Duration::from_secs(15 * 60);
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
        let left_out = order.unreplicated_rows().await;
        let script = in_pod::plain_script(&[("datadir", datadir)], &[], SYNC);
        let sync = || in_pod::printed(self.api, &order.pod, &script, BLOCKS);
        // So that little remains to be written under the lock.
        sync().await?;
        let mut connection = Connection::open(self.api, &order.pod).await?;
        let locked = async {
            let backup = lock(order, &mut connection).await?;
            sync().await?;
            self.open.replace(self.create(claim, false).await?);
            let mut errors = ErrorWatch::new(ERROR_LIMIT_WHILE_LOCKED);
            loop {
                let object = self.read().await?;
                if !object["status"]["creationTime"].is_null() {
                    break;
                }
                errors.observe(reported_error(&object))?;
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
        self.complete(Backup { left_out, ..backup }, told).await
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

    async fn read(&self) -> Result<Value, Denied> {
        let namespace = self.api.namespace();
        read(self.api, Resource::VolumeSnapshots, namespace, self.name).await
    }

    async fn wait_until_ready(&self, mut report: impl FnMut(&str)) -> Result<Value, Why> {
        let mut errors = ErrorWatch::new(ERROR_LIMIT);
        loop {
            let error = match self.read().await {
                Ok(object) if object["status"]["readyToUse"] == true => return Ok(object),
                Ok(object) => reported_error(&object),
                Err(Denied::Lost(error) | Denied::Busy(error)) => Some(error),
                Err(denied) => return Err(denied.into()),
            };
            if let Some(error) = error.as_ref().filter(|_| errors.since.is_none()) {
                report(&format!(
                    "still waiting, because this error may pass: {error}"
                ));
            }
            errors.observe(error)?;
            sleep(self.check).await;
        }
    }

    async fn complete(&self, mut backup: Backup, report: impl FnMut(&str)) -> Result<Backup, Why> {
        let object = self.wait_until_ready(report).await?;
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

/// Tells an error that passes from one that stays.
struct ErrorWatch {
    limit: Duration,
    since: Option<Instant>,
}

impl ErrorWatch {
    const fn new(limit: Duration) -> Self {
        Self { limit, since: None }
    }

    /// Fails once there has been an error at every check for longer than the limit.
    fn observe(&mut self, error: Option<String>) -> Result<(), Why> {
        let Some(error) = error else {
            self.since = None;
            return Ok(());
        };
        let since = self.since.get_or_insert_with(Instant::now);
        // No retry brings a missing class.
        let lacks_class = ["snapshot class", "snapshotclass"]
            .iter()
            .any(|words| error.to_lowercase().contains(words));
        if lacks_class || since.elapsed() > self.limit {
            return Err(Why::Failed(error));
        }
        Ok(())
    }
}

/// The snapshot controller also reports its own conflicts, which are no errors of the storage.
fn reported_error(object: &Value) -> Option<String> {
    let message = object["status"]["error"]["message"].as_str()?;
    (!message.contains("the object has been modified")).then(|| message.to_owned())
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
        accounts: Vec::new(),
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

/// The VolumeSnapshots of a namespace. They have no folders, and cannot be read as files.
pub struct SnapshotStorage<'a> {
    api: &'a Api,
}

impl<'a> SnapshotStorage<'a> {
    #[must_use]
    pub const fn new(api: &'a Api) -> Self {
        Self { api }
    }

    async fn object(&self, name: &str) -> Result<Option<Value>, Why> {
        match read(
            self.api,
            Resource::VolumeSnapshots,
            self.api.namespace(),
            name,
        )
        .await
        {
            Err(Denied::Gone) => Ok(None),
            object => Ok(Some(object?)),
        }
    }
}

#[async_trait(?Send)]
impl Storage for SnapshotStorage<'_> {
    fn display(&self, name: &str) -> String {
        format!("volumesnapshot/{name}")
    }

    /// Those whose names begin with `prefix`.
    async fn list(&self, prefix: &str) -> Result<Vec<Stored>, StorageError> {
        let objects = read_all(self.api, Resource::VolumeSnapshots, self.api.namespace());
        let objects = objects.await.map_err(unserved)?;
        let snapshots = objects.iter().filter_map(stored);
        Ok(snapshots.filter(|it| it.name.starts_with(prefix)).collect())
    }

    async fn find(&self, name: &str) -> Result<Option<Stored>, StorageError> {
        Ok(self.object(name).await?.as_ref().and_then(stored))
    }

    /// Also of a snapshot that another program has made.
    async fn describe(&self, name: &str) -> Result<Backup, StorageError> {
        let snapshot = self.get(name).await?;
        if snapshot.is_cut {
            return Err(StorageError::Unusable(format!(
                "the VolumeSnapshot {name} is incomplete, or not ready to use"
            )));
        }
        let foreign = || Backup::foreign(Method::Snapshot, snapshot.modified, snapshot.size_bytes);
        Ok(snapshot.backup.unwrap_or_else(foreign))
    }

    async fn read(&self, name: &str, _sink: &mut dyn Write) -> Result<Checksum, StorageError> {
        Err(StorageError::NotAFile(self.display(name)))
    }

    async fn create<'s>(
        &'s self,
        name: &str,
        _expected_size: u64,
    ) -> Result<Box<dyn FileWriter + 's>, StorageError> {
        Err(StorageError::NotAFile(self.display(name)))
    }

    async fn delete_file(&self, name: &str) -> Result<(), StorageError> {
        let object = self.object(name).await?;
        let Some(uid) = object
            .as_ref()
            .and_then(|it| it["metadata"]["uid"].as_str())
        else {
            return Ok(());
        };
        let namespace = self.api.namespace();
        match delete(
            self.api,
            Resource::VolumeSnapshots,
            namespace,
            name,
            uid,
            false,
        )
        .await
        {
            Ok(()) | Err(Denied::Gone) => Ok(()),
            Err(denied) => Err(Why::from(denied).into()),
        }
    }

    async fn delete_folder(&self, name: &str) -> Result<(), StorageError> {
        Err(StorageError::NotAFile(self.display(name)))
    }

    async fn delete_backup(&self, name: &str) -> Result<(), StorageError> {
        self.delete_file(name).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_error_that_stays_ends_the_wait() {
        let throttled = || Some("rpc error: request limit exceeded".to_owned());
        let mut errors = ErrorWatch::new(ERROR_LIMIT);
        for error in [throttled(), None, throttled(), throttled()] {
            assert_eq!(errors.observe(error), Ok(()));
            sleep(ERROR_LIMIT * 2 / 3).await;
        }
        assert!(errors.observe(throttled()).is_err());
    }
}
