//! The steps of `pvc move`.

mod claims;
mod frozen;
mod switch;
mod target;
mod visitors;

use serde_json::{Value, json};

use api::exec::in_pod::build_plain_script;
use api::writes::gitops::find_definition;
use api::writes::{ChangeFailure, ResourceKind, read_all_objects, read_object};
use api::{Api, PodRef};
use diagnose::manifests::helper::HelperBuilder;
use diagnose::manifests::helper::HelperKind;
use diagnose::manifests::helper::MaintenancePurpose;
use diagnose::manifests::helper::clone_claim_spec;
use diagnose::manifests::helper::exclusive_mount_conflict;
use diagnose::volumes::pod_loss::by_backup_refusal;
use diagnose::volumes::pod_loss::copies_running_server;
use model::cluster::applications::pods::name_of;
use model::cluster::folders::StorageMedium;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::gitops::{GitOpsKind, GitOpsOwner};
use observe::progress::run_long_script;
use observe::volumes::new_volume::provisioned_spec;
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::volume_move::{
    CREATED_ANNOTATION, CopyWitness, MoveResult, MoveStep, VolumeMove, VolumeSwitch,
};
use plan::operations::pvc::relocate::begin::{MoveRequest, names_claim};
use plan::operations::pvc::relocate::template::{NEW_PATH, OLD_PATH, moved_workload};
use plan::operations::repair::sources::PodSources;

use self::claims::ClaimBinder;
use self::frozen::FrozenServer;
use self::visitors::VisitorWatch;
use super::HeldMember;
use super::pod::{MaintenancePod, ScriptOutput};
use crate::relay::{RelayEndpoint, relay_between_pods};

const SCRIPT: &str = concat!(
    include_str!("relocate/target.sh"),
    include_str!("relocate/move.sh")
);
/// InnoDB stores the statistics of a table up to ten seconds after its last change.
const MAX_COPY_ATTEMPTS: u32 = 4;
/// What a server needs beside its files to start.
const SPARE_KIB: u64 = 32 << 10;

/// Adds the facts to a request that has only its target.
pub async fn read_move_facts(
    api: &Api,
    snapshot: &Snapshot,
    request: &mut MoveRequest,
) -> Result<(), ChangeFailure> {
    let member = snapshot.ordinal_range().first;
    let set = snapshot.workload_of(member);
    let namespace = &set.namespace;
    request.workload = read_object(api, set.kind.into(), namespace, &set.object_name).await?;
    request.pods = read_all_objects(api, ResourceKind::Pods, namespace).await?;
    let claims = read_all_objects(api, ResourceKind::Claims, namespace).await?;
    let find = |name: &str| claims.iter().find(|it| name_of(it) == name).cloned();
    request.taken_names = claims.iter().map(|it| name_of(it).to_owned()).collect();
    request.given_claim = request
        .target
        .claim
        .as_deref()
        .and_then(find)
        .unwrap_or_default();

    if let StorageMedium::Claim(name) = &snapshot.server_folders(member)[0].medium {
        let claim = find(name)
            .filter(|it| it["status"]["phase"] == "Bound")
            .ok_or_else(|| ChangeFailure::Rejected(format!("the PVC {name} has no volume")))?;
        request.present_spec = clone_claim_spec(
            provisioned_spec(api, &claim)
                .await
                .as_ref()
                .unwrap_or(&claim["spec"]),
            None,
        );
        request.present_spec["resources"] = json!({"requests": claim["status"]["capacity"]});
        if let Some(owner) =
            GitOpsOwner::of_object(&claim).filter(|it| it.kind != GitOpsKind::HelmRelease)
        {
            let definition = Box::pin(find_definition(api, &owner, name)).await;
            request.has_forced_sync = definition.ok().is_none_or(|it| it.would_recreate(&claim));
        }
        if request.keeps_name(snapshot, name) {
            request.binding = Some(
                ClaimBinder {
                    api: &api.dry_run(),
                    namespace,
                }
                .read_binding(name)
                .await?,
            );
        }
    } else if copies_running_server(snapshot, member) {
        let mount = request.data_mount(snapshot, member);
        let script = build_plain_script(
            &[("path", mount["mountPath"].as_str().unwrap_or(""))],
            &[SCRIPT],
            "inspect_source",
        );
        let output = run_long_script(api, &PodRef::for_member(snapshot, member), &script)
            .await
            .map_err(|it| it.into_change_failure("measuring the data"))?;
        let output = ScriptOutput(output);
        request.refusal = output
            .value("lacks")
            .map(|it| by_backup_refusal(&set.name, &format!("its image has no {it}")));
        request.data_bytes = Some(
            reported_kib(&output, "size")
                .ok_or_else(|| rejected("the size of the data is unknown"))?
                << 10,
        );
    }
    Ok(())
}

fn reported_kib(output: &ScriptOutput, key: &str) -> Option<u64> {
    output.value(key)?.parse().ok()
}

fn rejected(why: &str) -> ChangeFailure {
    ChangeFailure::Rejected(why.to_owned())
}

fn results_with_move(result: MoveResult) -> ActionResults {
    ActionResults {
        move_result: Some(result),
        ..ActionResults::default()
    }
}

pub(super) struct Mover<'a> {
    pub member: &'a HeldMember<'a>,
    pub plan: &'a VolumeMove,
}

impl Mover<'_> {
    pub async fn run(&self, step: &MoveStep) -> Result<ActionResults, ChangeFailure> {
        let result = match step {
            MoveStep::Prepare => Box::pin(self.prepare()).await,
            MoveStep::Copy => Box::pin(self.copy()).await,
            MoveStep::Switch(witness) => return Box::pin(self.switch(witness)).await,
            MoveStep::Release | MoveStep::Discard { .. } if self.member.is_dry_run() => {
                Ok(ActionResults::default())
            }
            MoveStep::Release => {
                Box::pin(self.release()).await?;
                let is_taken = self.plan.left_claim.is_some()
                    && self.names_new_claim(&self.member.sources.workload);
                let why = || {
                    format!(
                        "another client has put the PVC {} into the pod template meanwhile",
                        self.plan.claim
                    )
                };
                Ok(ActionResults {
                    move_result: is_taken.then(|| MoveResult::TakenOver(why())),
                    ..ActionResults::default()
                })
            }
            MoveStep::Discard { has_files } => {
                let failure = Box::pin(self.discard(*has_files)).await.err();
                Ok(ActionResults {
                    move_result: failure.map(|it| MoveResult::Kept(it.to_string())),
                    ..ActionResults::default()
                })
            }
        };
        result.or_else(|it| self.give_up(it))
    }

    /// Makes the operation return to the old files.
    fn give_up(&self, error: ChangeFailure) -> Result<ActionResults, ChangeFailure> {
        match error {
            error if self.member.is_dry_run() => Err(error),
            ChangeFailure::OutcomeUnknown(why) => Ok(results_with_move(MoveResult::Failed(why))),
            error => Ok(results_with_move(MoveResult::Failed(error.to_string()))),
        }
    }

    const fn api(&self) -> &Api {
        self.member.executor.api
    }

    fn binder(&self) -> ClaimBinder<'_> {
        ClaimBinder {
            api: self.api(),
            namespace: &self.member.sources.set.namespace,
        }
    }

    fn source_pod(&self) -> PodRef {
        PodRef::for_member(self.member.snapshot, self.member.ordinal)
    }

    /// Once that container is gone, the copy may be all that is left.
    fn ensure_source_is_intact(&self) -> Result<(), ChangeFailure> {
        let is_intact = self
            .plan
            .running_source
            .as_ref()
            .is_none_or(|it| it.is_intact(self.member.snapshot, self.member.ordinal));
        is_intact.then_some(()).ok_or_else(|| {
            rejected(
                "the server's container has ended since the move began, and may have lost its data",
            )
        })
    }

    fn names_new_claim(&self, workload: &Value) -> bool {
        names_claim(&workload["spec"]["template"], &self.plan.claim)
    }

    /// The user may have finished an interrupted move by hand, so that the copy is the database now.
    fn ensure_new_claim_is_unused(&self) -> Result<(), ChangeFailure> {
        if self.names_new_claim(&self.member.sources.workload) {
            return Err(rejected(&format!(
                "the pod template uses the PVC {} already",
                self.plan.claim
            )));
        }
        Ok(())
    }

    fn variables(&self) -> [(&str, &str); 6] {
        [
            ("old", OLD_PATH),
            ("new", NEW_PATH),
            ("move_id", &self.plan.id),
            ("mount_path", self.plan.mount_path()),
            ("moved_datadir", &self.plan.datadir),
            (
                "includes_binlog",
                if self.plan.includes_binlog { "yes" } else { "" },
            ),
        ]
    }

    async fn run_in(
        &self,
        pod: &MaintenancePod<'_>,
        call: &str,
    ) -> Result<ScriptOutput, ChangeFailure> {
        pod.run_with(&self.variables(), &[SCRIPT], call).await
    }

    /// Runs `work` in a helper pod that has the new volume where the server has the old one.
    async fn in_pod(
        &self,
        mounts_old: bool,
        work: impl AsyncFnOnce(&MaintenancePod<'_>) -> Result<ActionResults, ChangeFailure>,
    ) -> Result<ActionResults, ChangeFailure> {
        let HeldMember {
            sources, ordinal, ..
        } = self.member;
        self.ensure_new_claim_is_unused()?;
        let (set, workload) = moved_workload(
            self.plan,
            (sources.set, &sources.workload),
            *ordinal,
            mounts_old,
        )
        .ok_or_else(|| rejected("another client has changed the volumes of the pod template"))?;
        let sources = PodSources {
            set: &set,
            workload,
            mariadb: None,
            config_maps: sources.config_maps.clone(),
            revisions: Vec::new(),
        };
        self.remove_helper().await?;
        if !self.member.is_dry_run() {
            self.ensure_no_pod_mounts_new_claim().await?;
        }
        Box::pin(
            HeldMember {
                sources,
                ..*self.member
            }
            .in_pod(MaintenancePurpose::Server, work),
        )
        .await
    }

    async fn remove_helper(&self) -> Result<(), ChangeFailure> {
        let HeldMember {
            sources, ordinal, ..
        } = self.member;
        if !self.member.is_dry_run() {
            let builder = HelperBuilder {
                set: sources.set,
                pod_template: sources.template(),
            };
            self.member
                .runner()
                .remove_abandoned_job(&builder.helper_from_spec(
                    *ordinal,
                    HelperKind::Maintenance,
                    &sources.set.pod_layout.image,
                    &sources.template()["spec"],
                ))
                .await?;
        }
        Ok(())
    }

    async fn prepare(&self) -> Result<ActionResults, ChangeFailure> {
        let VolumeMove {
            claim,
            claim_spec,
            running_source,
            switch,
            ..
        } = self.plan;
        // Without the permission, the move must end before the pause.
        self.watch_visitors().await?;
        if let Some(spec) = claim_spec {
            self.binder()
                .create(
                    &json!({"name": claim, "annotations": {CREATED_ANNOTATION: claim}}),
                    spec,
                )
                .await?;
        }
        let mounts_old = running_source.is_none()
            && exclusive_mount_conflict(self.member.snapshot, self.member.ordinal).is_none();
        self.in_pod(mounts_old, async |pod| {
            let outdated = self
                .read_disposable_digest()
                .await?
                .filter(|_| self.plan.replaces_files);
            let output = self
                .run_if_disposable(pod, outdated, "inspect_volumes")
                .await?;
            let size = running_source
                .as_ref()
                .map(|it| it.data_bytes >> 10)
                .or(reported_kib(&output, "size"));
            if let Some((size, room)) = size.zip(reported_kib(&output, "room"))
                && size + SPARE_KIB > room
            {
                return Err(rejected(&format!(
                    "it needs {} MiB, and the new volume has {} MiB",
                    (size + SPARE_KIB) >> 10,
                    room >> 10
                )));
            }
            Ok(results_with_move(MoveResult::Prepared(match switch {
                VolumeSwitch::Edit(_) => None,
                VolumeSwitch::Rebind { .. } => Some(self.binder().read_binding(claim).await?),
            })))
        })
        .await
    }

    async fn watch_visitors(&self) -> Result<VisitorWatch, ChangeFailure> {
        let (clock, namespace) = (
            self.member.executor.clock,
            &self.member.sources.set.namespace,
        );
        VisitorWatch::start(self.api(), clock, namespace, &self.plan.claim).await
    }

    async fn copy(&self) -> Result<ActionResults, ChangeFailure> {
        self.ensure_source_is_intact()?;
        let shared_with = |pod: &str| MoveResult::Shared(self.describe_visitor(pod));
        let mut watched = None;
        let work = async |pod: &MaintenancePod<'_>| {
            let (watch, helper) =
                watched.insert((self.watch_visitors().await?, pod.server.pod.name.clone()));
            Ok(results_with_move(tokio::select! {
                biased;
                name = watch.await_visitor(helper) => shared_with(&name?),
                witness = Box::pin(self.copy_and_test(pod)) => MoveResult::Copied(witness?),
            }))
        };
        let is_stopped = self.plan.running_source.is_none();
        let mut results = self.in_pod(is_stopped, work).await?;
        if let (Some(MoveResult::Copied(witness)), Some((watch, helper))) =
            (&mut results.move_result, watched)
        {
            match watch.finish(&helper).await {
                Ok(None) => witness.unshared_until = Some(self.member.executor.clock.now()),
                Ok(Some(name)) => results.move_result = Some(shared_with(&name)),
                Err(error) if witness.has_foreign_files => {
                    results.move_result = Some(MoveResult::Shared(error.to_string()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(results)
    }

    async fn copy_and_test(&self, pod: &MaintenancePod<'_>) -> Result<CopyWitness, ChangeFailure> {
        let mut witness = CopyWitness {
            generation: self.member.sources.set.generation,
            ..CopyWitness::default()
        };
        if self.plan.running_source.is_none() {
            let output = self.run_clearing(pod, "copy_files").await?;
            witness.old_digest = output.value("digest").map(str::to_owned);
            match self.run_in(pod, "start_on_copy; shut_down").await {
                Err(ChangeFailure::Rejected(_)) if !self.plan.was_running => {}
                result => {
                    result?;
                }
            }
        } else {
            witness.lock_session = Box::pin(self.copy_running_server(pod)).await?;
        }
        let output = self.run_in(pod, "inspect_copy").await?;
        witness.new_digest = output.value("digest").map(str::to_owned);
        witness.has_foreign_files = output.value("foreign").is_some();
        self.mark_as_disposable(witness.disposable_digest()).await;
        self.run_in(pod, "finish_copy").await?;
        Ok(witness)
    }

    /// Returns the session that keeps clients from writing.
    async fn copy_running_server(
        &self,
        helper: &MaintenancePod<'_>,
    ) -> Result<Option<String>, ChangeFailure> {
        let (api, snapshot, pod) = (self.api(), self.member.snapshot, self.source_pod());
        let ip = member_pod(snapshot, self.member.ordinal)
            .and_then(|it| it.ip.as_deref())
            .ok_or(ChangeFailure::NotFound)?;
        let script = |call| build_plain_script(&self.variables(), &[SCRIPT], call);
        let sender = RelayEndpoint {
            pod: &pod,
            ip,
            script: script("send_files"),
        };
        let receiver = RelayEndpoint {
            pod: &helper.server.pod,
            ip: &helper.server.ip,
            script: script("receive_files"),
        };

        self.run_clearing(helper, "begin_copy").await?;
        let mut server = FrozenServer::connect(api, &pod).await?;
        let session = server.stop_writes(api, &pod).await?;
        for _ in 0..MAX_COPY_ATTEMPTS {
            // An idle helper pod ends.
            let keep_alive = async {
                loop {
                    tokio::time::sleep(std::time::Duration::from_secs(20)).await;
                    let _ = self.run_in(helper, "sleep 10").await;
                }
            };
            let counters = tokio::select! { counters = server.await_quiet() => counters?, never = keep_alive => never };
            relay_between_pods(api, &sender, &receiver)
                .await
                .map_err(|it| rejected(&it.to_string()))?;
            if server.write_counters().await? == counters {
                self.run_in(helper, "start_on_copy").await?;
                let mut copy = helper.connect().await?;
                let session = match server.compare_with(&mut copy).await {
                    // Without a session, the copy is used only if the old files are gone.
                    Err(ChangeFailure::OutcomeUnknown(_)) => None,
                    result => result.map(|()| Some(session))?,
                };
                copy.close();
                self.run_in(helper, "shut_down").await?;
                return Ok(session);
            }
            self.run_clearing(helper, "begin_copy").await?;
        }
        Err(rejected("InnoDB kept writing to its files during the copy"))
    }

    async fn read_workload(&self) -> Result<Value, ChangeFailure> {
        let set = self.member.sources.set;
        read_object(
            self.api(),
            set.kind.into(),
            &set.namespace,
            &set.object_name,
        )
        .await
    }

    async fn release(&self) -> Result<(), ChangeFailure> {
        // A helper pod that stays only reads the old files.
        let _ = self.remove_helper().await;
        if let Some(source) = &self.plan.running_source
            && self.ensure_source_is_intact().is_ok()
        {
            FrozenServer::connect(self.api(), &self.source_pod())
                .await?
                .allow_writes(source.was_read_only)
                .await?;
        }
        Ok(())
    }
}
