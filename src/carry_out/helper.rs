//! Helper pods: checked by a dry run, created, used, deleted. If this program dies, the Job controller ends and deletes them.

mod init_containers;
mod progress;
mod trial;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use crate::api::exec::{ExecEnd, exec_until};
use crate::api::objects::{Pods, Scope, list_pods};
use crate::api::pod_log::{LogPart, log_end};
use crate::api::script::LOADER;
use crate::api::writes::{Denied, Resource, create, delete, read};
use crate::api::{Api, PodRef};
use crate::decide::helper::{
    CONTAINER, HELPER_LABEL, Helper, HelperKind, SET_LABEL, StateChange, accepted, formed,
    missing_provider, selector, version, written,
};
use crate::decide::operation::learned::Tried;
use crate::failure::{Failure, Kind as Trouble};
use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::recovered::{Recovered, RecoveredBy, from_helper};
use crate::model::snapshot::Snapshot;
use crate::observe::probe;
use crate::process::Clock;

use progress::{HelperProgress, has_ended, is_nodeless, progress};

/// A pod starts within seconds; attaching a volume may take longer.
const START_LIMIT: Duration = Duration::from_secs(60);
/// The same if the node of its volume is missing: that node will not return within a minute.
const NODELESS_LIMIT: Duration = Duration::from_secs(15);
/// The same if a volume has to be created, and an image pulled.
const MAKING_LIMIT: Duration = Duration::from_secs(300);
/// The time limit for reading a few small files.
const READ_LIMIT: Duration = Duration::from_secs(15);
/// The time limit for the deletion of a Job and its pod.
const GONE_LIMIT: Duration = Duration::from_secs(30);
/// Position recovery prints some tens of lines.
const LOG_LINES: i64 = 2000;
const MAX_OUTPUT: usize = 1 << 20;

/// The helper pods of one run.
pub struct Helpers<'a> {
    api: &'a Api,
    namespace: &'a str,
    clock: Clock,
    /// The pause between two checks of a pod that starts or ends.
    check: Duration,
    /// Every Job that was requested and not yet deleted, by name: its uid, or `None` if there was no response.
    alive: RefCell<BTreeMap<String, Option<String>>>,
    /// The Jobs whose pod an init container has kept from starting.
    blocked_by_init: RefCell<BTreeSet<String>>,
    created: Cell<bool>,
    /// Whether one of them has run, or may have run.
    ran: Cell<bool>,
    /// Whether the next step may begin while a pod that writes no more is being removed: it does not need the volume for itself.
    overlap: bool,
}

/// A created Job.
struct CreatedJob {
    job: String,
    uid: String,
}

impl<'a> Helpers<'a> {
    #[must_use]
    pub fn new(api: &'a Api, namespace: &'a str, clock: Clock, check: Duration) -> Self {
        Self {
            api,
            namespace,
            clock,
            check,
            alive: RefCell::default(),
            blocked_by_init: RefCell::default(),
            created: Cell::new(false),
            ran: Cell::new(false),
            overlap: false,
        }
    }

    #[must_use]
    pub fn overlapping(self, overlap: bool) -> Self {
        Self { overlap, ..self }
    }

    /// Whether any was created at all, or may have been.
    #[must_use]
    pub const fn created_any(&self) -> bool {
        self.created.get()
    }

    /// The failure of a change by a single helper. If the helper never ran, it is certain that nothing was changed.
    #[must_use]
    pub fn denied(&self, words: String) -> Denied {
        if self.ran.get() {
            Denied::Refused(words)
        } else {
            Denied::Undone(words)
        }
    }

    /// Asks the API server whether it would accept each of them, before the first is created (safety C3).
    pub async fn prove(&self, helpers: &[Helper]) -> BTreeMap<Ordinal, Denied> {
        let proofs = helpers.iter().map(|helper| async {
            let proof = async {
                let pod = create(
                    self.api,
                    Resource::Pods,
                    self.namespace,
                    &helper.pod(),
                    true,
                )
                .await?;
                accepted(helper, &pod).map_err(Denied::Refused)?;
                match create(self.api, Resource::Jobs, self.namespace, &helper.job, true).await {
                    // A Job of an earlier or of a running command: that is handled when this one is created.
                    Ok(_) | Err(Denied::Exists) => Ok(()),
                    Err(denied) => Err(denied),
                }
            };
            Some((helper.ordinal, proof.await.err()?))
        });
        join_all(proofs).await.into_iter().flatten().collect()
    }

    /// Waits until no Job of an earlier command with one of these names is running: it is not watched any more, and ends at its own
    /// deadline.
    ///
    /// # Errors
    /// It does not end, or cannot be read.
    pub async fn outlast(&self, helpers: &[Helper]) -> Result<(), Denied> {
        let began = Instant::now();
        for helper in helpers {
            let limit = helper.kind.lifetime() + GONE_LIMIT;
            loop {
                match read(self.api, Resource::Jobs, self.namespace, &helper.name).await {
                    Err(Denied::Gone) => break,
                    Ok(job) if has_ended(&job) => break,
                    Ok(_) if began.elapsed() > limit => {
                        return Err(Denied::Refused(format!(
                            "the Job {} of an earlier command does not end",
                            helper.name
                        )));
                    }
                    Err(denied @ Denied::Lost(_)) if began.elapsed() > limit => return Err(denied),
                    Ok(_) | Err(Denied::Lost(_)) => sleep(self.check).await,
                    Err(denied) => return Err(denied),
                }
            }
        }
        Ok(())
    }

    /// Reads the files of every ordinal of `helpers`.
    pub async fn inspect(&self, helpers: &[Helper]) -> BTreeMap<Ordinal, Fact<Disk>> {
        let checks = helpers.iter().map(|helper| async move {
            let found = self.with_pod(helper, |pod| self.check(helper, pod)).await;
            (helper.ordinal, found.unwrap_or_else(Fact::Unknown))
        });
        join_all(checks).await.into_iter().collect()
    }

    /// Recovers the position of every ordinal of `helpers`.
    pub async fn recover(
        &self,
        helpers: &[Helper],
        seen: &Snapshot,
    ) -> BTreeMap<Ordinal, Recovered> {
        let recoveries = helpers.iter().map(|helper| async move {
            let log = Box::pin(self.log_under_any_host_name(helper, seen)).await;
            let recovered = match log {
                Ok(Fact::Known(log)) => from_helper(&log),
                Ok(Fact::Unknown(why)) | Err(why) => Recovered {
                    by: RecoveredBy::Helper,
                    position: Fact::Unknown(why),
                },
            };
            (helper.ordinal, recovered)
        });
        join_all(recoveries).await.into_iter().collect()
    }

    /// Changes `grastate.dat`, and reads it back.
    ///
    /// # Errors
    /// It was refused, or it is not known whether it was made.
    pub async fn write(&self, helper: &Helper, change: &StateChange) -> Result<(), Why> {
        let log = self.with_pod(helper, |pod| self.log(pod)).await?;
        match log {
            Fact::Known(log) => written(&log, change).map_err(Why::Failed),
            Fact::Unknown(why) => Err(why),
        }
    }

    /// Writes a `gvwstate.dat`.
    ///
    /// # Errors
    /// It was refused, or it is not known whether it was written.
    pub async fn form(&self, helper: &Helper) -> Result<(), Why> {
        match self.with_pod(helper, |pod| self.log(pod)).await? {
            Fact::Known(log) => formed(&log).map_err(Why::Failed),
            Fact::Unknown(why) => Err(why),
        }
    }

    /// Starts an image once, and asks its server for its version.
    ///
    /// # Errors
    /// The result is unknown.
    pub async fn try_image(&self, helper: &Helper) -> Result<Tried, Denied> {
        match self.with_pod(helper, |pod| self.log(pod)).await {
            Ok(Fact::Known(log)) => Ok(match missing_provider(&log) {
                Some(path) => Tried::NoProvider(path.to_owned()),
                None => version(&log).map_or_else(Tried::Unusable, Tried::Version),
            }),
            Err(Why::Failed(why)) => Ok(Tried::Unusable(why)),
            Ok(Fact::Unknown(why)) | Err(why) => Err(Denied::Lost(why.to_string())),
        }
    }

    /// Does `work` while the pod runs, waits for its end, and returns its log. A pod that had nothing to do may have ended before.
    ///
    /// # Errors
    /// The pod did not run, or the work failed.
    pub async fn beside<F: Future<Output = Result<(), Why>>>(
        &self,
        helper: &Helper,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<String, Why> {
        let made = self.make(helper).await?;
        let worked = async {
            let pod = self.wait(helper, &made).await?;
            if matches!(progress(&pod), HelperProgress::Runs) {
                work(pod).await?;
            }
            let ended = self.ended(helper, &made).await?;
            self.log(ended).await.known().cloned().map_err(Clone::clone)
        };
        let log = Box::pin(worked).await;
        self.remove(&made).await;
        log
    }

    /// Waits for the end of a pod that runs.
    async fn ended(&self, helper: &Helper, made: &CreatedJob) -> Result<Pod, Why> {
        let began = Instant::now();
        while began.elapsed() < helper.kind.lifetime() {
            match self.pod_of(made).await.map_err(unread)? {
                Some(pod) if matches!(progress(&pod), HelperProgress::Ended) => return Ok(pod),
                Some(_) => {}
                // Evicted, or its node was drained: a Job makes no second one.
                None => return Err(Why::Failed("its helper pod was deleted".to_owned())),
            }
            sleep(self.check).await;
        }
        Err(Why::Failed(format!(
            "its helper pod did not finish within {} s",
            helper.kind.lifetime().as_secs()
        )))
    }

    /// Deletes the remaining ones, and returns the names of those whose deletion is not confirmed: they end at their own deadline.
    pub async fn remove_all(&self) -> Vec<String> {
        let alive = self.alive.borrow().clone();
        let removed = join_all(alive.iter().map(|(job, uid)| async move {
            match uid {
                Some(uid) => {
                    self.remove(&CreatedJob {
                        job: job.clone(),
                        uid: uid.clone(),
                    })
                    .await
                }
                None => self.was_not_made(job).await,
            }
        }));
        removed
            .await
            .into_iter()
            .zip(alive)
            .filter(|(gone, _)| !gone)
            .map(|(_, (job, _))| job)
            .collect()
    }

    /// Waits until no helper pod of a StatefulSet exists any more: that of a step may outlast it by seconds.
    pub async fn outlive(&self, set: &str) {
        let selector = selector(set);
        let work = async {
            while list_pods(
                self.api,
                Scope::Namespace(self.namespace),
                &Pods::Selected(&selector),
            )
            .await
            .is_ok_and(|found| !found.is_empty())
            {
                sleep(self.check).await;
            }
        };
        // One whose node does not respond ends at its own deadline.
        let _ = timeout(GONE_LIMIT, work).await;
    }

    /// Whether an interrupted request has created no Job. An existing one is not deleted: it may belong to another command.
    async fn was_not_made(&self, job: &str) -> bool {
        sleep(self.check).await;
        matches!(
            read(self.api, Resource::Jobs, self.namespace, job).await,
            Err(Denied::Gone)
        )
    }

    /// Does `work` with the pod of `helper`, and removes it.
    ///
    /// # Errors
    /// The pod cannot be used.
    pub async fn with_pod<T, F: Future<Output = T>>(
        &self,
        helper: &Helper,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<T, Why> {
        let made = self.make(helper).await?;
        let result = match self.wait(helper, &made).await {
            Ok(pod) => Ok(work(pod).await),
            Err(why) => Err(why),
        };
        // What has ended, or only read, does no harm while its node removes it.
        let gone = if self.overlap && result.is_ok() {
            self.dismiss(&made).await
        } else {
            self.remove(&made).await
        };
        // If it is not gone, it stays on the list, and is deleted at the end of the command.
        self.ran.set(self.ran.get() || !gone);
        result
    }

    /// Deletes a Job whose pod writes no more, without waiting for the pod. It stays on the list of those to check at the end.
    async fn dismiss(&self, made: &CreatedJob) -> bool {
        let deleted = delete(
            self.api,
            Resource::Jobs,
            self.namespace,
            &made.job,
            &made.uid,
            false,
        )
        .await;
        matches!(deleted, Ok(()) | Err(Denied::Gone)) || self.remove(made).await
    }

    async fn make(&self, helper: &Helper) -> Result<CreatedJob, Why> {
        let created = match self.ask_for(helper).await {
            Err(Denied::Exists) => {
                self.clear(helper).await?;
                self.ask_for(helper).await
            }
            created => created,
        };
        let unsure = |words: &str| {
            Why::Failed(format!(
                "it is unknown whether its helper pod {} was created ({words}); it ends by itself within {} s",
                helper.name,
                helper.kind.lifetime().as_secs()
            ))
        };
        let job = created.map_err(|denied| match denied {
            Denied::Lost(words) => {
                self.ran.set(true);
                unsure(&words)
            }
            other => other.into(),
        })?;
        // A Job is never watched or deleted by its name alone.
        let uid = uid(&job)
            .ok_or_else(|| unsure("the response of the API server contains no uid"))?
            .to_owned();
        self.alive
            .borrow_mut()
            .insert(helper.name.clone(), Some(uid.clone()));
        Ok(CreatedJob {
            job: helper.name.clone(),
            uid,
        })
    }

    /// Creates the Job. It is added to the list before the request is sent, so that it is not forgotten after an interrupt.
    async fn ask_for(&self, helper: &Helper) -> Result<Value, Denied> {
        self.alive.borrow_mut().insert(helper.name.clone(), None);
        self.created.set(true);
        let created = create(self.api, Resource::Jobs, self.namespace, &helper.job, false).await;
        if !matches!(created, Ok(_) | Err(Denied::Lost(_))) {
            self.alive.borrow_mut().remove(&helper.name);
        }
        created
    }

    /// Deletes the Job of an earlier command, if it is a helper of this StatefulSet and has ended.
    async fn clear(&self, helper: &Helper) -> Result<(), Why> {
        let job = match read(self.api, Resource::Jobs, self.namespace, &helper.name).await {
            Ok(job) => job,
            Err(Denied::Gone) => return Ok(()),
            Err(denied) => return Err(denied.into()),
        };
        let labels = &job["metadata"]["labels"];
        let ours = labels[HELPER_LABEL] == helper.kind.name()
            && labels[SET_LABEL] == helper.job["metadata"]["labels"][SET_LABEL]
            && job["metadata"]["ownerReferences"][0]["uid"]
                == helper.job["metadata"]["ownerReferences"][0]["uid"];
        if !ours {
            return Err(Why::Failed(format!(
                "there is a Job {} that is not a helper of this StatefulSet",
                helper.name
            )));
        }
        if !has_ended(&job) {
            let since = job["metadata"]["creationTimestamp"]
                .as_str()
                .unwrap_or("an unknown time");
            let seconds = helper.kind.lifetime().as_secs();
            return Err(Why::Failed(format!(
                "a helper pod of another command is running (Job {}, since {since}); it ends by itself within {seconds} s",
                helper.name
            )));
        }
        let uid = uid(&job).ok_or_else(|| {
            Why::Failed(format!(
                "the response of the API server contains no uid of the ended Job {}",
                helper.name
            ))
        })?;
        let made = CreatedJob {
            job: helper.name.clone(),
            uid: uid.to_owned(),
        };
        if self.remove(&made).await {
            Ok(())
        } else {
            Err(Why::Failed(format!(
                "the ended Job {} could not be deleted",
                helper.name
            )))
        }
    }

    /// Waits until the pod can be used: one that reads files must run, one that recovers a position must have ended, one that takes a copy
    /// may do either.
    async fn wait(&self, helper: &Helper, made: &CreatedJob) -> Result<Pod, Why> {
        let began = Instant::now();
        let (running, ended) = match helper.kind {
            HelperKind::Inspect | HelperKind::Store | HelperKind::Drill => (true, false),
            HelperKind::Seed => (true, true),
            HelperKind::Recover
            | HelperKind::Write
            | HelperKind::Reset
            | HelperKind::Try
            | HelperKind::Trial
            | HelperKind::Place => (false, true),
        };
        let limit = if running {
            START_LIMIT
        } else {
            helper.kind.lifetime()
        };
        loop {
            let pod = self.pod_of(made).await.map_err(unread)?;
            let state = pod.as_ref().map_or(
                HelperProgress::Waits("its pod was not created yet".to_owned()),
                progress,
            );
            self.ran.set(
                self.ran.get() || matches!(state, HelperProgress::Runs | HelperProgress::Ended),
            );
            let waits = match (state, &pod) {
                (HelperProgress::Runs, Some(pod)) if running => return Ok(pod.clone()),
                (HelperProgress::Ended, Some(pod)) if ended => return Ok(pod.clone()),
                (HelperProgress::Ended, _) => {
                    return Err(Why::Failed(
                        "its helper pod ended before it could be used".to_owned(),
                    ));
                }
                (HelperProgress::Fails(why), _) => {
                    let log = self.note_blocked_start(helper, pod.as_ref()).await;
                    return Err(Why::Failed(format!(
                        "its helper pod does not start: {why}{log}"
                    )));
                }
                (HelperProgress::Waits(why), _) => why,
                (HelperProgress::Runs, _) => String::new(),
            };
            let started = waits.is_empty();
            let limit = match helper.kind {
                HelperKind::Try => limit,
                // A new volume has to be created first.
                HelperKind::Seed | HelperKind::Store | HelperKind::Drill => MAKING_LIMIT,
                _ if started => limit,
                HelperKind::Inspect if is_nodeless(&waits) => NODELESS_LIMIT,
                _ => START_LIMIT,
            };
            if began.elapsed() >= limit {
                let seconds = limit.as_secs();
                return Err(Why::Failed(if started {
                    format!("its helper pod did not finish within {seconds} s")
                } else {
                    let log = self.note_blocked_start(helper, pod.as_ref()).await;
                    format!("its helper pod did not start within {seconds} s: {waits}{log}")
                }));
            }
            sleep(self.check).await;
        }
    }

    /// The pod of a Job.
    async fn pod_of(&self, made: &CreatedJob) -> Result<Option<Pod>, Failure> {
        // By the label of this program: that of the Job controller has another name before Kubernetes 1.27.
        let found = list_pods(
            self.api,
            Scope::Namespace(self.namespace),
            &Pods::Selected(HELPER_LABEL),
        )
        .await?;
        let ours = found
            .into_values()
            .flatten()
            .find(|pod| pod.controller.as_ref() == Some(&made.uid));
        Ok(ours.map(|pod| pod.pod))
    }

    async fn check(&self, helper: &Helper, pod: Pod) -> Fact<Disk> {
        let mounts: Vec<&str> = helper.mounts.iter().map(String::as_str).collect();
        let script = probe::script_at_rest(&mounts);
        let asked: Timestamp = self.clock.now();
        let pod = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name,
            container: CONTAINER.to_owned(),
        };
        match exec_until(
            self.api,
            &pod,
            &LOADER,
            script.as_bytes(),
            probe::END,
            READ_LIMIT,
            MAX_OUTPUT,
        )
        .await
        {
            ExecEnd::Complete { stdout }
            | ExecEnd::Exited {
                code: 0, stdout, ..
            } => probe::read(&stdout, asked).files,
            ExecEnd::Exited { code, stderr, .. } => {
                let said = String::from_utf8_lossy(&stderr);
                Fact::Unknown(Why::Failed(format!(
                    "reading the files ended with exit code {code}: {}",
                    said.trim()
                )))
            }
            ExecEnd::Refused(why) | ExecEnd::Lost(why) => Fact::Unknown(why),
        }
    }

    async fn log(&self, pod: Pod) -> Fact<String> {
        let pod = PodRef {
            namespace: self.namespace.to_owned(),
            name: pod.name,
            container: CONTAINER.to_owned(),
        };
        log_end(self.api, &pod, LogPart::Latest, LOG_LINES).await
    }

    /// Deletes the Job with this uid, and waits until it and its pod are gone. `false`: that is not confirmed.
    async fn remove(&self, made: &CreatedJob) -> bool {
        let work = async {
            let mut deleted = false;
            loop {
                if !deleted {
                    match delete(
                        self.api,
                        Resource::Jobs,
                        self.namespace,
                        &made.job,
                        &made.uid,
                        false,
                    )
                    .await
                    {
                        Ok(()) | Err(Denied::Gone) => deleted = true,
                        // It ends only at its own deadline.
                        Err(Denied::Forbidden(_) | Denied::Refused(_)) => return false,
                        Err(_) => {}
                    }
                }
                if deleted {
                    match self.pod_of(made).await {
                        Ok(None) => return true,
                        // The user has no permission any more.
                        Err(failure)
                            if matches!(
                                failure.kind,
                                Trouble::Forbidden | Trouble::Unauthorized
                            ) =>
                        {
                            return false;
                        }
                        Ok(Some(_)) | Err(_) => {}
                    }
                }
                sleep(self.check).await;
            }
        };
        let gone = timeout(GONE_LIMIT, work).await.unwrap_or(false);
        if gone {
            self.alive.borrow_mut().remove(&made.job);
        }
        gone
    }
}

fn unread(failure: Failure) -> Why {
    Why::Failed(failure.message)
}

fn uid(object: &Value) -> Option<&str> {
    object["metadata"]["uid"].as_str()
}
