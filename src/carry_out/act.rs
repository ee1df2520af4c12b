//! Carries out one step. Every write tests that the object is still the one that was seen (safety E4).

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::api::writes::{Denied, Known, Resource, create, delete, edit, read};
use crate::api::{Api, PodRef};
use crate::decide::helper::switch::ServerOption;
use crate::decide::helper::{Helper, HelperKind, StateChange, Template, TrialResult};
use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::bootstrap;
use crate::decide::operation::bootstrap::bootstrap_name;
use crate::decide::operation::learned::{Learned, Tried};
use crate::decide::operation::memo::Written;
use crate::decide::operation::stopped::{BootstrapNode, Closed};
use crate::decide::operation::task::Task;
use crate::model::disk::{Disk, StateFile};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::{NodeReady, Pod, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::operator::Steering;
use crate::model::recovered::Recovered;
use crate::model::snapshot::Snapshot;
use crate::process::Clock;

use super::drain::drain;
use super::helper::Helpers;
use super::server::{acknowledge, convert, demote, open, set_weight, told};
use super::spec::{self, Changed};
use super::unflag::unflag;

/// Everything that carrying out a step requires.
pub struct Hands<'a> {
    pub api: &'a Api,
    pub clock: Clock,
    /// The pause between two checks of a helper pod.
    pub check: Duration,
    /// The StatefulSet as the API server returned it: pods are created from its template.
    pub set: &'a Value,
    /// How its spec was written before the first step.
    pub written: Written,
    /// Whether helper pods may overlap.
    pub overlap: bool,
    /// Of the operation, if it has begun.
    pub task: Option<Task>,
}

/// Files that were read, and those that could not be, as in [`Learned`].
type Files = (BTreeMap<Ordinal, Disk>, BTreeMap<Ordinal, (String, Why)>);

impl Hands<'_> {
    /// Carries out `action`, based on what was seen. Actions that only change the journal do nothing here.
    ///
    /// # Errors
    /// [`Denied`].
    pub async fn act(
        &self,
        action: &Action,
        seen: &Snapshot,
        dry_run: bool,
    ) -> Result<Learned, Denied> {
        let set = &seen.objects.stateful_set;
        match action {
            Action::Range { to, .. } => self.range(set, *to, dry_run).await?,
            Action::WhenScaled { delete } => {
                let value = json!(if *delete { "Delete" } else { "Retain" });
                self.set(
                    set,
                    |spec| {
                        spec::put(
                            spec,
                            "persistentVolumeClaimRetentionPolicy/whenScaled",
                            value,
                        )
                    },
                    dry_run,
                )
                .await?;
            }
            Action::Inspect { ordinals } => {
                let (files, unread) = self.read_files(seen, ordinals, dry_run).await?;
                if let Some((pod, why)) = unread.into_values().next() {
                    return Err(Denied::Refused(format!(
                        "the files of {pod} could not be read: {why}"
                    )));
                }
                return Ok(Learned {
                    closed: closed(set, &files)?,
                    ..Learned::default()
                });
            }
            Action::Read { ordinals } => {
                let (files, unread) = self.read_files(seen, ordinals, dry_run).await?;
                return Ok(Learned {
                    files,
                    unread,
                    ..Learned::default()
                });
            }
            Action::ReadOutside { sets } => {
                return Ok(Learned {
                    outside: Box::pin(self.read_outside_volumes(seen, sets)).await,
                    ..Learned::default()
                });
            }
            Action::Recover { datadirs } => {
                let positions = self.recover(seen, datadirs, dry_run).await?;
                return Ok(Learned {
                    positions,
                    ..Learned::default()
                });
            }
            Action::DeletePods { ordinals } => self.delete_pods(seen, ordinals, dry_run).await?,
            Action::Write {
                ordinal,
                datadir,
                change,
            } => self.write(set, *ordinal, datadir, change, dry_run).await?,
            Action::Form {
                bootstrap_node,
                datadir,
            } => self.form(set, *bootstrap_node, datadir, dry_run).await?,
            Action::Reset {
                ordinal, datadir, ..
            } => self.reset(seen, *ordinal, datadir, dry_run).await?,
            Action::DeleteClaim { name, uid } => {
                match delete(
                    self.api,
                    Resource::Claims,
                    &set.namespace,
                    name,
                    uid,
                    dry_run,
                )
                .await
                {
                    Ok(()) | Err(Denied::Gone) => {}
                    Err(denied) => return Err(denied),
                }
            }
            Action::ExpandClaim {
                name,
                uid,
                from,
                to,
            } => {
                self.expand(&set.namespace, (name, uid), (from, to), dry_run)
                    .await?;
            }
            Action::ReadVolumes { ordinals } => {
                return Box::pin(self.read_volumes(seen, ordinals, dry_run)).await;
            }
            Action::Claim {
                ordinal,
                like,
                mark,
            } => {
                let claims = self
                    .make_claims(set, *ordinal, *like, mark, dry_run)
                    .await?;
                return Ok(Learned {
                    claims,
                    ..Learned::default()
                });
            }
            Action::Seed {
                ordinal,
                donor,
                datadir,
            } => {
                Box::pin(self.seed(seen, *ordinal, *donor, datadir, dry_run)).await?;
            }
            Action::Copy {
                ordinal,
                donor,
                datadir,
                mark,
            } => {
                Box::pin(self.copy(seen, *ordinal, *donor, (datadir, mark), dry_run)).await?;
            }
            Action::Place {
                ordinal,
                datadir,
                mark,
            } => {
                Box::pin(self.place(seen, *ordinal, datadir, Some(mark), dry_run)).await?;
            }
            Action::Discard { ordinal, datadir } => {
                Box::pin(self.place(seen, *ordinal, datadir, None, dry_run)).await?;
            }
            Action::Files { volumes, action } => {
                Box::pin(self.files(seen, volumes, action, dry_run)).await?;
            }
            Action::Park { ordinal } => Box::pin(self.park(seen, *ordinal, dry_run)).await?,
            Action::Unpark { ordinal } => self.unpark(seen, *ordinal, dry_run).await?,
            Action::Steer { to, .. } => self.steer(seen, to, dry_run).await?,
            Action::Unflag { ordinal, datadir } if !dry_run => {
                unflag(self.api, &PodRef::of(set, *ordinal), datadir).await?;
            }
            Action::TryStart {
                ordinal,
                datadir,
                reads,
            } => {
                let trial =
                    Box::pin(self.try_start(seen, *ordinal, datadir, reads, dry_run)).await?;
                return Ok(Learned {
                    trial,
                    ..Learned::default()
                });
            }
            Action::Try { image, provider } => {
                let tried = self
                    .try_image(set, image, provider.as_deref(), dry_run)
                    .await?;
                return Ok(Learned {
                    tried,
                    ..Learned::default()
                });
            }
            Action::Rollout { from, to, .. } if to.strategy.is_some() => {
                self.tell(seen, |spec| spec::told(spec, from, to), dry_run)
                    .await?;
            }
            Action::Rollout { from, to, .. } => {
                self.set(
                    set,
                    |spec| spec::rollout(spec, &set.layout.container, &self.written, from, to),
                    dry_run,
                )
                .await?;
            }
            Action::MovePrimary { to } => Box::pin(self.move_primary(seen, *to, dry_run)).await?,
            Action::Acknowledge {
                ordinal,
                milliseconds,
            } if !dry_run => {
                Box::pin(acknowledge(
                    self.api,
                    &PodRef::of(set, *ordinal),
                    *milliseconds,
                ))
                .await?;
            }
            Action::SetWeight { ordinal, weight } if !dry_run => {
                Box::pin(set_weight(self.api, &PodRef::of(set, *ordinal), *weight)).await?;
            }
            Action::Drain { ordinal, seconds } if !dry_run => {
                Box::pin(drain(
                    self.api,
                    &PodRef::of(set, *ordinal),
                    Duration::from_secs(*seconds),
                ))
                .await?;
            }
            // Never the scale subresource: it skips the operator's webhook (safety F4a).
            Action::Replicas { to, .. } => {
                self.tell(seen, |spec| spec::put(spec, "replicas", json!(to)), dry_run)
                    .await?;
            }
            Action::Fence { ordinal } => Box::pin(self.fence(seen, *ordinal, dry_run)).await?,
            Action::Evict { ordinal } => self.evict(seen, *ordinal, dry_run).await?,
            Action::Convert { ordinal } if !dry_run => self.convert(seen, *ordinal).await?,
            Action::MakeWritable { ordinal } if !dry_run => {
                Box::pin(open(self.api, &PodRef::of(set, *ordinal))).await?;
            }
            Action::MakeReadOnly { ordinal } if !dry_run => {
                Box::pin(demote(self.api, &PodRef::of(set, *ordinal))).await?;
            }
            Action::BeginPrimaryMove { primary_move } if !dry_run => {
                Box::pin(self.has_readable_account(seen, primary_move.to)).await?;
            }
            Action::Follow { ordinals, source } if !dry_run => {
                Box::pin(self.follow(seen, ordinals, *source)).await?;
            }
            Action::FinishPrimaryMove { ordinal, from } if !dry_run => {
                Box::pin(self.move_events(seen, *from, *ordinal)).await?;
            }
            Action::Promote { ordinal, semi_sync } if !dry_run => {
                Box::pin(self.promote(seen, *ordinal, *semi_sync)).await?;
            }
            Action::Apply { ordinal } if !dry_run => Box::pin(self.apply(seen, *ordinal)).await?,
            Action::Seal {
                ordinals,
                read_only,
            } if !dry_run => Box::pin(self.seal(seen, ordinals, *read_only)).await?,
            Action::Save {
                ordinal,
                databases,
                file,
            } if !dry_run => {
                let saved = Some(Box::pin(self.save(seen, *ordinal, databases, file)).await?);
                return Ok(Learned {
                    saved,
                    ..Learned::default()
                });
            }
            Action::Load {
                ordinal,
                file,
                dump,
                databases,
                drops,
            } if !dry_run => {
                let loading = self.load(seen, *ordinal, (file, dump.as_ref()), databases, drops);
                return Box::pin(loading).await.map(Learned::of_restore);
            }
            Action::Restore { ordinal, step } if !dry_run => {
                let running = self.restore_step(seen, *ordinal, *step);
                return Box::pin(running).await.map(Learned::of_restore);
            }
            Action::Lead {
                services,
                from,
                to,
                label,
            } => {
                self.lead(seen, services, label.as_ref(), (*from, *to), dry_run)
                    .await?;
                if !dry_run {
                    Box::pin(self.dismiss(seen, *from)).await;
                }
            }
            Action::Label { ordinal, labels } => {
                self.add_labels(seen, *ordinal, labels, dry_run).await?;
            }
            Action::Bootstrap {
                ordinal,
                holds,
                host,
            } => {
                self.bootstrap(set, (*ordinal, *host), *holds, dry_run)
                    .await?;
            }
            Action::BorrowHost { ordinal, .. } if !dry_run => {
                match self.end_bootstrap_node(seen, *ordinal).await {
                    Ok(()) | Err(Denied::Gone) => {}
                    Err(denied) => return Err(denied),
                }
            }
            Action::EndBootstrap { ordinal } if !dry_run => {
                self.end_bootstrap_node(seen, *ordinal).await?;
            }
            Action::BeginAgain {
                ended: Some(ordinal),
            } if !dry_run => self.end_bootstrap_node(seen, *ordinal).await?,
            // Only the journal changes, or a dry run cannot test it.
            Action::EndBootstrap { .. }
            | Action::BorrowHost { .. }
            | Action::Hold { .. }
            | Action::Unflag { .. }
            | Action::Record { .. }
            | Action::Forget
            | Action::Elect { .. }
            | Action::Convert { .. }
            | Action::MakeWritable { .. }
            | Action::MakeReadOnly { .. }
            | Action::BeginPrimaryMove { .. }
            | Action::FinishPrimaryMove { .. }
            | Action::Acknowledge { .. }
            | Action::SetWeight { .. }
            | Action::Drain { .. }
            | Action::Seal { .. }
            | Action::Save { .. }
            | Action::Load { .. }
            | Action::Restore { .. }
            | Action::Follow { .. }
            | Action::Apply { .. }
            | Action::Promote { .. }
            | Action::BeginAgain { .. } => {}
        }
        Ok(Learned::default())
    }

    async fn range(&self, set: &StatefulSet, to: Range, dry_run: bool) -> Result<(), Denied> {
        let stored = self
            .set(
                set,
                |spec| spec::range(spec, &self.written, Range::of(set), to),
                dry_run,
            )
            .await?;
        // API servers before 1.27 ignore the field without an error (safety B6). No pod exists yet when `ordinals.start` changes.
        let start = stored["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        if start == u64::from(to.start) {
            Ok(())
        } else {
            Err(Denied::Refused(
                "this API server does not support ordinals.start; Kubernetes 1.27 or newer is required".to_owned(),
            ))
        }
    }

    /// Changes the StatefulSet, if its spec is still the one that was seen.
    async fn set(
        &self,
        set: &StatefulSet,
        change: impl FnOnce(&mut Value) -> Changed,
        dry_run: bool,
    ) -> Result<Value, Denied> {
        let known = Known {
            namespace: &set.namespace,
            name: &set.name,
            uid: &set.uid,
            generation: set.generation,
        };
        edit(self.api, Resource::StatefulSets, known, change, dry_run).await
    }

    async fn steer(&self, seen: &Snapshot, to: &Steering, dry_run: bool) -> Result<(), Denied> {
        let view = seen.objects.manager.view().ok_or(Denied::Gone)?;
        if Steering::of(view) == *to {
            return Ok(());
        }
        self.tell(seen, |spec| spec::steering(spec, &view.spec, to), dry_run)
            .await
    }

    /// Changes the `MariaDB` object, if its spec is still the one that was seen.
    pub(super) async fn tell(
        &self,
        seen: &Snapshot,
        change: impl FnOnce(&mut Value) -> Changed,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let view = seen.objects.manager.view().ok_or(Denied::Gone)?;
        let known = Known {
            namespace: &view.namespace,
            name: &view.name,
            uid: &view.uid,
            generation: view.generation,
        };
        edit(
            self.api,
            Resource::MariaDbs(view.group),
            known,
            change,
            dry_run,
        )
        .await
        .map(drop)
    }

    async fn convert(&self, seen: &Snapshot, ordinal: Ordinal) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let files = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.files.known().ok());
        let datadir = files.map(|disk| disk.datadir.as_str());
        let datadir = datadir.ok_or_else(|| {
            Denied::Lost(format!(
                "the data directory of {} is unknown now",
                ordinal.pod(&set.name)
            ))
        })?;
        convert(self.api, &PodRef::of(set, ordinal), datadir).await
    }

    /// `None`: a dry run, which only asks the API server whether it would accept the pods.
    async fn try_start(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        reads: &[Ordinal],
        dry_run: bool,
    ) -> Result<Option<TrialResult>, Denied> {
        let set = &seen.objects.stateful_set;
        // It mounts no data, so it may run elsewhere.
        let pod = placed(seen, ordinal).filter(|pod| is_on_ready_node(seen, pod));
        let start = match self.template(set).trial(ordinal, pod, datadir) {
            Ok(start) => start,
            Err(why) => return Ok(Some(TrialResult::Missed(why))),
        };
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(&start), dry_run)
            .await?
        else {
            return Box::pin(self.read_files(seen, reads, true))
                .await
                .map(|_| None);
        };
        let (trial, read) = tokio::join!(
            pods.try_start(&start),
            Box::pin(self.read_files(seen, reads, false))
        );
        let trial = trial.map_err(|why| match why {
            Why::Forbidden(permission) => Denied::Forbidden(permission),
            why => Denied::Refused(format!("the trial start: {why}")),
        })?;
        Ok(Some(match read?.1.into_values().next() {
            Some((pod, why)) if trial == TrialResult::Reached => {
                TrialResult::Missed(format!("the files of {pod} could not be read: {why}"))
            }
            _ => trial,
        }))
    }

    /// `None`: a dry run, which only asks the API server whether it would accept the pod.
    async fn try_image(
        &self,
        set: &StatefulSet,
        image: &str,
        provider: Option<&str>,
        dry_run: bool,
    ) -> Result<Option<Tried>, Denied> {
        let helper = self
            .template(set)
            .trier(image, provider)
            .map_err(Denied::Refused)?;
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(None);
        };
        pods.try_image(&helper).await.map(Some)
    }

    async fn end_bootstrap_node(&self, seen: &Snapshot, ordinal: Ordinal) -> Result<(), Denied> {
        let name = bootstrap_name(&seen.target.name, ordinal);
        let member = seen.members.get(&ordinal);
        let pod = member
            .and_then(|member| member.pod.as_ref())
            .filter(|pod| pod.name == name);
        let uid = pod.map(|pod| pod.uid.as_str()).ok_or(Denied::Gone)?;
        if member.is_some_and(|member| member.server.known().is_ok()) {
            // Process 1 may not pass SIGTERM on, and of two members the other one stays Primary only after a graceful shutdown. If this
            // fails, the deletion of the pod shuts the server down, or kills it.
            let container = PodRef {
                name: name.clone(),
                ..PodRef::of(&seen.objects.stateful_set, ordinal)
            };
            told(self.api, &container, &["SHUTDOWN"]).await.ok();
        }
        delete(
            self.api,
            Resource::Pods,
            &seen.target.namespace,
            &name,
            uid,
            false,
        )
        .await
    }

    async fn read_files(
        &self,
        seen: &Snapshot,
        ordinals: &[Ordinal],
        dry_run: bool,
    ) -> Result<Files, Denied> {
        let set = &seen.objects.stateful_set;
        let template = self.template(set);
        let helpers: Result<Vec<Helper>, String> = ordinals
            .iter()
            .map(|ordinal| {
                template.helper(*ordinal, HelperKind::Inspect, placed(seen, *ordinal), None)
            })
            .collect();
        let helpers = helpers.map_err(Denied::Refused)?;
        let Some(pods) = self.helpers(set, &helpers, dry_run).await? else {
            return Ok(Files::default());
        };
        let (mut files, mut unread) = Files::default();
        for (ordinal, found) in pods.inspect(&helpers).await {
            match found {
                Fact::Known(disk) => drop(files.insert(ordinal, disk)),
                // The volume itself may be readable.
                Fact::Unknown(Why::Forbidden(permission)) => {
                    return Err(Denied::Forbidden(permission));
                }
                Fact::Unknown(why) => drop(unread.insert(ordinal, (ordinal.pod(&set.name), why))),
            }
        }
        Ok((files, unread))
    }

    async fn recover(
        &self,
        seen: &Snapshot,
        datadirs: &BTreeMap<Ordinal, String>,
        dry_run: bool,
    ) -> Result<BTreeMap<Ordinal, Recovered>, Denied> {
        let set = &seen.objects.stateful_set;
        let template = self.template(set);
        let helper = |(ordinal, datadir): (&Ordinal, &String)| {
            template.helper(*ordinal, HelperKind::Recover, None, Some(datadir))
        };
        let helpers = datadirs
            .iter()
            .map(helper)
            .collect::<Result<Vec<Helper>, String>>()
            .map_err(Denied::Refused)?;
        match self.helpers(set, &helpers, dry_run).await? {
            Some(pods) => Ok(pods.recover(&helpers, seen).await),
            None => Ok(BTreeMap::new()),
        }
    }

    async fn write(
        &self,
        set: &StatefulSet,
        ordinal: Ordinal,
        datadir: &str,
        change: &StateChange,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let helper = self
            .template(set)
            .writer(ordinal, None, datadir, change)
            .map_err(Denied::Refused)?;
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };
        let written = pods.write(&helper, change).await;
        written.map_err(|why| {
            pods.denied(format!("grastate.dat of {}: {why}", ordinal.pod(&set.name)))
        })
    }

    async fn form(
        &self,
        set: &StatefulSet,
        bootstrap_node: BootstrapNode,
        datadir: &str,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let BootstrapNode {
            ordinal,
            state_uuid,
        } = bootstrap_node;
        let helper = self
            .template(set)
            .former(ordinal, datadir, state_uuid)
            .map_err(Denied::Refused)?;
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };
        let formed = pods.form(&helper).await;
        formed.map_err(|why| {
            pods.denied(format!("gvwstate.dat of {}: {why}", ordinal.pod(&set.name)))
        })
    }

    async fn reset(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let helper = self
            .template(set)
            .resetter(ordinal, placed(seen, ordinal), datadir)
            .map_err(Denied::Refused)?;
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };
        let written = pods.write(&helper, &StateChange::reset()).await;
        written.map_err(|why| {
            pods.denied(format!("grastate.dat of {}: {why}", ordinal.pod(&set.name)))
        })
    }

    pub(super) fn template<'a>(&'a self, set: &'a StatefulSet) -> Template<'a> {
        Template {
            set,
            template: &self.set["spec"]["template"],
        }
    }

    /// Helpers that can be used now. `None`: a dry run.
    pub(super) async fn helpers<'a>(
        &'a self,
        set: &'a StatefulSet,
        helpers: &[Helper],
        dry_run: bool,
    ) -> Result<Option<Helpers<'a>>, Denied> {
        let pods = Helpers::new(self.api, &set.namespace, self.clock, self.check)
            .overlapping(self.overlap);
        if dry_run {
            return pods
                .prove(helpers)
                .await
                .into_values()
                .next()
                .map_or(Ok(None), Err);
        }
        pods.outlast(helpers).await?;
        Ok(Some(pods))
    }

    async fn bootstrap(
        &self,
        set: &StatefulSet,
        (ordinal, host): (Ordinal, Option<Ordinal>),
        holds: bool,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let pod = match bootstrap::pod_with_host(
            set,
            &self.set["spec"]["template"],
            (ordinal, host.unwrap_or(ordinal)),
            holds,
            ServerOption::Bootstrap,
        ) {
            Ok(pod) => pod,
            // The trial start comes first, and refuses for the same reason.
            Err(_) if dry_run => return Ok(()),
            Err(why) => return Err(Denied::Refused(why)),
        };
        match create(self.api, Resource::Pods, &set.namespace, &pod, dry_run).await {
            Err(Denied::Exists) => {
                let name = bootstrap_name(&set.name, ordinal);
                let found = read(self.api, Resource::Pods, &set.namespace, &name).await?;
                let ours = found["metadata"]["labels"][bootstrap::LABEL] == set.name.as_str();
                if ours {
                    Ok(())
                } else {
                    Err(Denied::Refused(format!(
                        "there is a pod {name} that this plugin did not create"
                    )))
                }
            }
            // The server ends when this pod is deleted, so a container that a service mesh adds does no harm.
            created => created.map(drop),
        }
    }
}

/// The pod of an ordinal, if it is on a node: perhaps its volume can be mounted only there.
pub(super) fn placed(seen: &Snapshot, ordinal: Ordinal) -> Option<&Pod> {
    seen.members
        .get(&ordinal)?
        .pod
        .as_ref()
        .filter(|pod| pod.node.is_some())
}

/// `true` also if the nodes are unknown.
fn is_on_ready_node(seen: &Snapshot, pod: &Pod) -> bool {
    let Ok(nodes) = seen.objects.nodes.known() else {
        return true;
    };
    nodes
        .iter()
        .any(|node| Some(&node.name) == pod.node.as_ref() && node.ready == NodeReady::Yes)
}

/// How each server was stopped, by its state files.
fn closed(
    set: &StatefulSet,
    files: &BTreeMap<Ordinal, Disk>,
) -> Result<BTreeMap<Ordinal, Closed>, Denied> {
    let read = |(ordinal, disk): (&Ordinal, &Disk)| match &disk.grastate {
        StateFile::Parsed(grastate) => Ok((
            *ordinal,
            Closed::new(grastate, disk.gvwstate != StateFile::Absent, &disk.datadir),
        )),
        _ => Err(Denied::Refused(format!(
            "{} has no readable grastate.dat in {}",
            ordinal.pod(&set.name),
            disk.datadir
        ))),
    };
    files.iter().map(read).collect()
}
