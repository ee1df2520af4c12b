//! The steps of a physical restore.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::api::PodRef;
use crate::api::sql::connection::Connection;
use crate::api::transfer::value;
use crate::api::writes::{Denied, Resource, create, delete, read, read_all};
use crate::carry_out::act::{Hands, placed};
use crate::carry_out::events::enable_restored;
use crate::carry_out::in_pod;
use crate::carry_out::relay::{Side, relay};
use crate::decide::helper::{
    BACKUPS, DrillVolume, HELPER_LABEL, Helper, HelperKind, claim_like, claim_size, taken, version,
};
use crate::decide::operation::replace::files::{
    FileAction, RESTORE_LABEL, RestorePoint, RestoreVolumes,
};
use crate::model::backup::place::{OnClaim, Place};
use crate::model::backup::{Backup, Compression, Dump, Method, Origin};
use crate::model::fact::Why;
use crate::model::grastate::Grastate;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::sql::literal;
use crate::model::undertaking::JOURNAL_LABEL;

use super::drill::Drill;
use super::storage::claim::{Store, measured};
use super::{FILES, events, second};

const REPLACE: &str = include_str!("replace.sh");
/// The end of the name of the Job on the staging PVC: the same in every run, so that a second run waits for the Job of the first.
const JOB: &str = "stage";
/// The time limit for the deletion of a PVC. The pod of an ended Job holds it for a minute.
const GONE: Duration = Duration::from_secs(180);

impl Hands<'_> {
    pub(in crate::carry_out) async fn files(
        &self,
        seen: &Snapshot,
        volumes: &RestoreVolumes,
        action: &FileAction,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let step = FileStep {
            hands: self,
            seen,
            volumes,
            dry_run,
        };
        match action {
            FileAction::Stage { point, accounts } => Box::pin(step.stage(point, *accounts)).await,
            FileAction::Reserve { is_kind_known } => Box::pin(step.reserve(*is_kind_known)).await,
            FileAction::Archive { file } => {
                Box::pin(
                    step.on_each(async |ordinal, store| step.archive(ordinal, store, file).await),
                )
                .await
            }
            FileAction::Replace { file, state_uuid } => {
                Box::pin(step.replace(file, *state_uuid)).await
            }
            FileAction::EnableEvents { ordinal } => {
                let mut connection =
                    Connection::open(self.api, &PodRef::of(&seen.objects.stateful_set, *ordinal))
                        .await?;
                enable_restored(&mut connection).await?;
                connection.end();
                Ok(())
            }
            FileAction::Release { archives } => {
                for claim in volumes
                    .data
                    .keys()
                    .filter(|_| *archives)
                    .map(|ordinal| volumes.archive(*ordinal))
                {
                    step.delete_claim(&claim).await?;
                }
                step.delete_claim(&volumes.staging()).await.map(drop)
            }
        }
    }
}

struct FileStep<'a> {
    hands: &'a Hands<'a>,
    seen: &'a Snapshot,
    volumes: &'a RestoreVolumes,
    dry_run: bool,
}

impl FileStep<'_> {
    /// Each attempt begins with a new PVC: binary logs must not be applied twice.
    async fn stage(&self, point: &RestorePoint, accounts: Option<Ordinal>) -> Result<(), Denied> {
        self.has_no_other_pod().await?;
        let (name, place) = (
            self.volumes.staging(),
            Place::parse(point.place.clone().into())
                .map_err(|error| Denied::Refused(error.to_string()))?,
        );
        let helper = self.staging_helper(if let Place::Claim(on) = &place {
            Some(&on.claim)
        } else {
            None
        })?;
        self.hands
            .helpers(
                &self.seen.objects.stateful_set,
                std::slice::from_ref(&helper),
                self.dry_run,
            )
            .await?;
        let gone = async {
            while !self.dry_run && self.delete_claim(&name).await? {
                sleep(self.hands.check).await;
            }
            Ok::<_, Denied>(())
        };
        timeout(GONE, gone).await.map_err(|_| {
            Denied::Refused(format!(
                "the PVC {name} of an earlier attempt is still in use"
            ))
        })??;
        // What fits on the smallest volume fits on all.
        let specs = join_all(self.volumes.data.values().map(|claim| self.spec(claim)))
            .await
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?;
        let smallest = specs
            .into_iter()
            .min_by_key(claim_size)
            .ok_or(Denied::Gone)?;
        let snapshot = if let Place::Snapshot(name) = &place {
            Some((name.as_str(), point.backup.dump.size_bytes))
        } else {
            None
        };
        if snapshot.is_some_and(|(_, size)| claim_size(&smallest) < Some(size)) {
            return Err(Denied::Undone(
                "the snapshot is larger than a PVC of the cluster: run `pvc expand` first"
                    .to_owned(),
            ));
        }
        self.create_claim(&name, claim_like(&smallest, snapshot))
            .await?;
        match self
            .with_pod(&helper, async |pod| {
                self.restore(pod, point, &place, accounts).await
            })
            .await
        {
            Err(Denied::Refused(why)) if self.delete_claim(&name).await.is_ok() => {
                Err(Denied::Undone(why))
            }
            staged => staged,
        }
    }

    async fn restore(
        &self,
        pod: Pod,
        point: &RestorePoint,
        place: &Place,
        accounts: Option<Ordinal>,
    ) -> Result<(), Why> {
        let (api, backup) = (self.hands.api, &point.backup);
        let mut drill = Drill::new(api, pod)?;
        drill.datadir = Some(self.volumes.datadir.clone());
        if let Place::Claim(OnClaim {
            file: Some(file), ..
        }) = place
            && Store::at(api, drill.pod.clone()).intact(file).await?.dump != backup.dump
        {
            return Err(Why::Failed(format!(
                "{place} was replaced since the restore began"
            )));
        }
        drill.start(backup, place).await?;
        if let Some(until) = point.until {
            Box::pin(drill.advance(api, self.seen, backup, place, until)).await?;
        }
        if let Some(ordinal) = accounts {
            drill
                .load_from(api, self.seen, ordinal, &[], "accounts")
                .await?;
        }
        // The files of a replica do not show which events ran, and only `backup create` records that.
        let is_recorded = backup.origin.is_some() && backup.method != Method::Offline;
        let ran = if is_recorded {
            backup.contents.events.clone()
        } else {
            events(api, self.seen).await
        };
        let ran: Vec<String> = [literal("")]
            .into_iter()
            .chain(ran.iter().map(|name| literal(name)))
            .collect();
        let made = backup
            .origin
            .as_ref()
            .map_or("", |origin| &origin.server_version);
        drill
            .run(&drill.script(&[("events", &ran.join(", ")), ("made", made)], "finish"))
            .await
            .map(drop)
    }

    /// A volume that cannot be mounted beside the data is found before the cluster stops.
    async fn reserve(&self, is_kind_known: bool) -> Result<(), Denied> {
        for (ordinal, claim) in &self.volumes.data {
            self.create_claim(
                &self.volumes.archive(*ordinal),
                claim_like(&self.spec(claim).await?, None),
            )
            .await?;
        }
        let script = self.script(&[], "try_volumes");
        let free = self
            .volumes
            .data
            .keys()
            .filter(|ordinal| taken(self.seen, **ordinal).is_none());
        let lone = Cell::new(0);
        self.on_some(free, async |_, store| {
            let is_lone = value(&self.run(store, &script).await?, "joins") == Some("none");
            lone.set(lone.get() + usize::from(is_lone));
            Ok(())
        })
        .await?;
        if !is_kind_known && lone.get() == self.volumes.data.len() {
            return Err(Denied::Refused(
                "no data directory is that of a replica or a Galera member: the servers would not form a cluster".to_owned(),
            ));
        }
        Ok(())
    }

    async fn archive(&self, ordinal: Ordinal, store: &Store<'_>, file: &str) -> Result<(), Why> {
        let began = second(self.hands.clock);
        let printed = self
            .run(store, &self.script(&[("file", file)], "archive"))
            .await?;
        let (size_bytes, sha256) = measured(&printed)
            .ok_or_else(|| Why::Failed("the checksum of the archive is unknown".to_owned()))?;
        let dump = Dump {
            compression: value(&printed, "compression").and_then(Compression::of),
            size_bytes,
            sha256: Some(sha256),
        };
        let origin = Origin {
            namespace: self.seen.target.namespace.clone(),
            name: self.seen.target.name.clone(),
            pod: self.seen.pod_name(ordinal),
            server_version: version(&printed).map_err(Why::Failed)?.to_string(),
        };
        store
            .keep(
                file,
                &Backup {
                    origin: Some(origin),
                    ..Backup::new(Method::Offline, began, dump)
                },
            )
            .await
    }

    async fn replace(&self, file: &str, state_uuid: Option<Uuid>) -> Result<(), Denied> {
        let (api, first) = (self.hands.api, self.volumes.data.keys().next());
        let grastate = |ordinal: Ordinal| match state_uuid {
            Some(uuid) if Some(&ordinal) == first => Grastate {
                uuid,
                seqno: Some(0),
                safe_to_bootstrap: Some(true),
                ..Grastate::distrusted()
            }
            .to_string(),
            Some(_) => Grastate::distrusted().to_string(),
            None => String::new(),
        };
        let send = async |drill: &Drill, ordinal, store: &Store<'_>| {
            self.is_still_stopped().await?;
            let sender = Side {
                pod: &drill.pod,
                ip: &drill.ip,
                script: drill.script(&[], "give_files"),
            };
            let receiver = Side {
                pod: &store.pod,
                ip: &store.ip,
                script: self.script(
                    &[("file", file), ("grastate", &grastate(ordinal))],
                    "replace",
                ),
            };
            relay(api, self.volumes.member_traffic, &sender, &receiver).await?;
            Ok(())
        };
        self.with_pod(&self.staging_helper(None)?, async |pod| {
            let drill = Drill::new(api, pod)?;
            // An idle helper pod ends, and the receivers may need minutes to start.
            let keep_alive = async {
                loop {
                    sleep(Duration::from_secs(15)).await;
                    let _ = drill.run(&in_pod::plain_script(&[], &[], "sleep 10; echo \"$done\"")).await;
                }
            };
            tokio::select! {
                sent = Box::pin(self.on_each(async |ordinal, store| send(&drill, ordinal, store).await)) => Ok(sent?),
                never = keep_alive => never,
            }
        })
        .await
    }

    /// Minutes may have passed since the check.
    async fn is_still_stopped(&self) -> Result<(), Why> {
        self.has_no_other_pod().await?;
        let set = &self.seen.objects.stateful_set;
        let now = read(
            self.hands.api,
            Resource::StatefulSets,
            &set.namespace,
            &set.name,
        )
        .await?;
        if now["metadata"]["generation"] == set.generation {
            Ok(())
        } else {
            Err(Why::Failed(
                "another client changed the StatefulSet".to_owned(),
            ))
        }
    }

    /// A pod outside of the StatefulSet, such as the bootstrap pod of an abandoned recovery, may run a server on the data.
    async fn has_no_other_pod(&self) -> Result<(), Denied> {
        let set = &self.seen.objects.stateful_set;
        let is_data = |volume: &Value| {
            self.volumes
                .data
                .values()
                .any(|claim| volume["persistentVolumeClaim"]["claimName"] == *claim)
        };
        let is_other = |pod: &Value| {
            let is_ours = pod["metadata"]["name"]
                .as_str()
                .and_then(|name| Ordinal::of_pod(&set.name, name))
                .is_some()
                || !pod["metadata"]["labels"][HELPER_LABEL].is_null();
            let has_ended = matches!(
                pod["status"]["phase"].as_str(),
                Some("Succeeded" | "Failed")
            );
            !is_ours
                && !has_ended
                && pod["spec"]["volumes"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(is_data)
        };
        let other = read_all(self.hands.api, Resource::Pods, &set.namespace)
            .await?
            .into_iter()
            .find(is_other);
        other.map_or(Ok(()), |pod| {
            Err(Denied::Undone(format!(
                "the pod {} mounts a PVC of {}: end it first",
                pod["metadata"]["name"], set.name
            )))
        })
    }

    async fn on_each(
        &self,
        work: impl AsyncFn(Ordinal, &Store<'_>) -> Result<(), Why>,
    ) -> Result<(), Denied> {
        self.on_some(self.volumes.data.keys(), work).await
    }

    /// Does `work` on the volumes of all `ordinals` at the same time.
    async fn on_some(
        &self,
        ordinals: impl Iterator<Item = &Ordinal>,
        work: impl AsyncFn(Ordinal, &Store<'_>) -> Result<(), Why>,
    ) -> Result<(), Denied> {
        let each = ordinals.map(async |ordinal| {
            self.with_pod(&self.archiver(*ordinal)?, async |pod| {
                work(*ordinal, &Store::new(self.hands.api, pod)?).await
            })
            .await
        });
        join_all(each).await.into_iter().collect()
    }

    async fn with_pod(
        &self,
        helper: &Helper,
        work: impl AsyncFnOnce(Pod) -> Result<(), Why>,
    ) -> Result<(), Denied> {
        let pods = self
            .hands
            .helpers(
                &self.seen.objects.stateful_set,
                std::slice::from_ref(helper),
                self.dry_run,
            )
            .await?;
        let Some(pods) = pods.map(|pods| pods.overlapping(false)) else {
            return Ok(());
        };
        Box::pin(pods.with_pod(helper, |pod| work(pod)))
            .await
            .flatten()
            .map_err(|why| match why {
                Why::Forbidden(permission) => Denied::Forbidden(permission),
                why => Denied::Refused(why.to_string()),
            })
    }

    fn archiver(&self, ordinal: Ordinal) -> Result<Helper, Denied> {
        let (template, claim) = (
            self.hands.template(&self.seen.objects.stateful_set),
            self.volumes.archive(ordinal),
        );
        template
            .archiver(
                ordinal,
                placed(self.seen, ordinal),
                &self.volumes.datadir,
                &claim,
            )
            .map_err(Denied::Refused)
    }

    fn staging_helper(&self, backups: Option<&str>) -> Result<Helper, Denied> {
        let volume = DrillVolume::Claim(self.volumes.staging());
        self.hands
            .template(&self.seen.objects.stateful_set)
            .drill(JOB, &volume, backups, None)
            .map_err(Denied::Refused)
    }

    fn script(&self, own: &[(&str, &str)], call: &str) -> String {
        in_pod::plain_script(
            &[
                &[("folder", BACKUPS), ("datadir", &self.volumes.datadir)],
                own,
            ]
            .concat(),
            &[FILES, REPLACE],
            call,
        )
    }

    async fn run(&self, store: &Store<'_>, script: &str) -> Result<String, Why> {
        in_pod::printed(
            self.hands.api,
            &store.pod,
            script,
            HelperKind::Store.lifetime(),
        )
        .await
    }

    /// With the size that its volume has, which may be more than was requested.
    async fn spec(&self, claim: &str) -> Result<Value, Denied> {
        let mut object = read(
            self.hands.api,
            Resource::Claims,
            &self.seen.target.namespace,
            claim,
        )
        .await?;
        if let Some(size) = object.pointer("/status/capacity/storage").cloned() {
            object["spec"]["resources"] = json!({"requests": {"storage": size}});
        }
        Ok(object["spec"].take())
    }

    /// It has no owner: the old data must outlive the StatefulSet. One with this name is from an earlier attempt.
    async fn create_claim(&self, name: &str, spec: Value) -> Result<(), Denied> {
        let labels = json!({JOURNAL_LABEL.0: JOURNAL_LABEL.1, RESTORE_LABEL: self.volumes.mark});
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "labels": labels}, "spec": spec});
        match create(
            self.hands.api,
            Resource::Claims,
            &self.seen.target.namespace,
            &claim,
            self.dry_run,
        )
        .await
        {
            Ok(_) | Err(Denied::Exists) => Ok(()),
            Err(denied) => Err(denied),
        }
    }

    /// Returns whether it existed.
    async fn delete_claim(&self, name: &str) -> Result<bool, Denied> {
        let (api, namespace) = (self.hands.api, &self.seen.target.namespace);
        let deleted = async {
            let claim = read(api, Resource::Claims, namespace, name).await?;
            let uid = claim["metadata"]["uid"]
                .as_str()
                .filter(|_| claim["metadata"]["labels"][RESTORE_LABEL] == self.volumes.mark);
            let uid = uid.ok_or_else(|| {
                Denied::Refused(format!(
                    "there is a PVC {name} that this restore did not create"
                ))
            })?;
            delete(api, Resource::Claims, namespace, name, uid, self.dry_run).await
        };
        match deleted.await {
            Err(Denied::Gone) => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }
}
