//! Creates the volume of a new replica, and fills it with a copy of another server's data.

use std::collections::BTreeMap;

use api::writes::{ChangeFailure, ResourceKind, create_object, read_object};
use api::{Api, PodRef};
use diagnose::manifests::helper::SHARED_SHELL_FUNCTIONS;
use diagnose::manifests::helper::memory::ClientProgram;
use diagnose::manifests::helper::{
    DonorRole, HELPER_CONTAINER_NAME, Helper, ReseedTask, confirm_copy_task_finished,
};
use diagnose::replication::binary_log_setup::lacks_binary_log;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Pod;
use model::names::Ordinal;
use observe::progress::report_copy_progress;
use plan::operations::scale::{CREATED_BY_ANNOTATION, build_claim_manifest};

use api::exec::in_pod::{self, PodScriptError, run_script};

use super::replication_source::{
    MASTER_INFO_SCRIPT, MASTER_INFO_TIMEOUT, MasterInfo, master_info_file_name, read_master_info,
    read_replication_account, server_with_replication_account,
};
use crate::client_site::{ClientSite, ClientTarget};
use crate::executor::{StepExecutor, scheduled_pod};
use crate::relay::{MissingPodIp, RelayEndpoint, RelayError, relay_between_pods};

const DONOR_SCRIPT: &str = include_str!("donor.sh");
const RECEIVE_SEED_SCRIPT: &str = include_str!("receive_seed.sh");
/// Shell functions that take a physical copy of a running server. They follow [`SHARED_SHELL_FUNCTIONS`].
pub(crate) const PHYSICAL_COPY_SCRIPT: &str = include_str!("copy.sh");

impl StepExecutor<'_> {
    /// Creates the PVCs for the new member `ordinal`, with the same sizes as the PVCs of the member
    /// `like`. PVCs that an earlier attempt has created are reused.
    pub(crate) async fn create_claims(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        like: Ordinal,
        mark: &str,
    ) -> Result<BTreeMap<String, String>, ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let namespace = &set.namespace;
        let model_templates = || snapshot.workload_of(like).server_claim_templates();
        let pod = ordinal.name();
        let mut created_uids = BTreeMap::new();
        for template in set.server_claim_templates() {
            // A peer StatefulSet may have other names for its templates.
            let same_name = model_templates().find(|name| *name == template);
            let model_template = same_name.or(model_templates().next()).unwrap_or(template);
            let model_claim = read_object(
                self.api,
                ResourceKind::Claims,
                namespace,
                &format!("{model_template}-{}", like.name()),
            )
            .await?;
            let new_claim =
                build_claim_manifest(self.workload_json, template, &pod, &model_claim, mark)
                    .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
            let name = format!("{template}-{pod}");
            let stored =
                match create_object(self.api, ResourceKind::Claims, namespace, &new_claim).await {
                    // A PVC that existed before is deleted first.
                    Err(ChangeFailure::AlreadyExists) if self.api.is_dry_run() => continue,
                    Err(ChangeFailure::AlreadyExists) => {
                        let found =
                            read_object(self.api, ResourceKind::Claims, namespace, &name).await?;
                        if found["metadata"]["annotations"][CREATED_BY_ANNOTATION] != mark {
                            let message = format!(
                                "there is a PVC {name} that did not exist when this operation began"
                            );
                            return Err(ChangeFailure::Rejected(message));
                        }
                        found
                    }
                    stored => stored?,
                };

            if self.api.is_dry_run() {
                continue;
            }
            let uid = stored["metadata"]["uid"].as_str();
            let uid = uid.ok_or_else(|| {
                ChangeFailure::OutcomeUnknown(format!(
                    "the response of the API server contains no uid of the PVC {name}"
                ))
            })?;
            created_uids.insert(name, uid.to_owned());
        }

        Ok(created_uids)
    }

    /// Copies the data of `donor` to the empty volume of `ordinal`.
    pub(crate) async fn seed_volume(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: &str,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let seed_donor = self.seed_donor(snapshot, donor, datadir)?;
        let helper = self
            .helper_builder(set)
            .new_member_seeding_helper(ordinal, datadir, seed_donor.role)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        self.copy_to_helper(snapshot, &seed_donor, &helper).await
    }

    /// Copies the data of `donor` into a staging directory on the volume of the replica `ordinal`.
    /// If the donor is the primary, the replica keeps its own replication account, because a
    /// primary has none to copy.
    pub(crate) async fn copy_data_to_staging(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        donor: Ordinal,
        (datadir, operation_id): (&str, &str),
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let seed_donor = self.seed_donor(snapshot, donor, datadir)?;
        let task = ReseedTask::Copy {
            operation_id,
            donor: seed_donor.role,
        };
        let mut helper = self
            .helper_builder(set)
            .reseed_helper(ordinal, scheduled_pod(snapshot, ordinal), datadir, task)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;
        // Only the donor's series can prepare its copy.
        let own_image = (snapshot.server_container_of(ordinal)).map(|own| &own.image);
        if let Some(source) = snapshot.server_container_of(donor)
            && (Some(&source.image) != own_image || source.image != set.pod_layout.image)
        {
            helper.set_image(source.image_by_digest().unwrap_or(&source.image));
        }

        self.copy_to_helper(snapshot, &seed_donor, &helper).await
    }

    fn seed_donor<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        donor: Ordinal,
        datadir: &'a str,
    ) -> Result<SeedDonor<'a>, ChangeFailure> {
        let server = responding_server(snapshot, donor).ok_or_else(|| {
            let pod = snapshot.pod_name(donor);
            ChangeFailure::OutcomeUnknown(format!("{pod} does not respond now"))
        })?;
        let role = if !server.channels.is_empty() {
            DonorRole::Replica
        } else if lacks_binary_log(snapshot, donor) {
            DonorRole::PrimaryWithoutBinaryLog
        } else {
            DonorRole::Primary
        };

        Ok(SeedDonor {
            api: self.api,
            ordinal: donor,
            pod: PodRef::for_member(snapshot, donor),
            server: ClientTarget {
                api: self.api,
                snapshot,
                member: donor,
                clock: self.clock,
                databases: &[],
            },
            datadir,
            role,
            master_info_file: master_info_file_name(snapshot, donor),
        })
    }

    /// Makes a server send its data to a helper pod.
    async fn copy_to_helper(
        &self,
        snapshot: &Snapshot,
        seed_donor: &SeedDonor<'_>,
        helper: &Helper,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.target_workload();
        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(helper))
            .await?
        else {
            return Ok(());
        };

        // The account for a copy of the primary is that of any replica, or the one that the primary
        // had as a replica. Without either, the receiver may still have its own.
        let master_info = if seed_donor.role == DonorRole::Replica {
            Some(seed_donor.read_master_info().await?)
        } else {
            let holder =
                server_with_replication_account(snapshot, seed_donor.ordinal, seed_donor.ordinal);
            read_replication_account(self.api, snapshot, holder)
                .await
                .ok()
        };
        ensure_log_confirms_copy(
            runner
                .run_to_completion(helper, |receiver_pod| async {
                    let send = async |site: &ClientSite| {
                        seed_donor
                            .send_data(site, receiver_pod, &set.namespace, master_info.as_ref())
                            .await
                    };
                    Box::pin(
                        seed_donor
                            .server
                            .with_room_for(ClientProgram::PhysicalCopy, send),
                    )
                    .await?
                })
                .await,
            &helper.ordinal.name(),
        )
    }

    /// Installs or discards the copy in a member's staging directory, or erases its data.
    pub(crate) async fn change_data(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        task: ReseedTask<'_>,
    ) -> Result<(), ChangeFailure> {
        let set = snapshot.workload_of(ordinal);
        let helper = self
            .helper_builder(set)
            .reseed_helper(ordinal, scheduled_pod(snapshot, ordinal), datadir, task)
            .map_err(|error| ChangeFailure::Rejected(error.to_string()))?;

        if !matches!(task, ReseedTask::Discard) && !self.api.is_dry_run() {
            self.ensure_held_pod_stopped(snapshot, ordinal).await?;
        }

        let Some(runner) = self
            .prepare_helpers(set, std::slice::from_ref(&helper))
            .await?
        else {
            return Ok(());
        };
        let log = runner
            .run_to_completion(&helper, |_| std::future::ready(Ok(())))
            .await;
        ensure_log_confirms_copy(log, &ordinal.name())
    }
}

/// Fails unless a helper pod's log confirms that it has received, installed or deleted a copy of a
/// donor's data.
fn ensure_log_confirms_copy(log: anyhow::Result<String>, pod: &str) -> Result<(), ChangeFailure> {
    let failed = |why: String| ChangeFailure::Rejected(format!("the copy for {pod} failed: {why}"));
    confirm_copy_task_finished(&log.map_err(|why| failed(why.to_string()))?)
        .map_err(|error| failed(error.to_string()))
}

/// The server whose data is copied to another member's volume.
struct SeedDonor<'a> {
    api: &'a Api,
    ordinal: Ordinal,
    pod: PodRef,
    server: ClientTarget<'a>,
    datadir: &'a str,
    role: DonorRole,
    master_info_file: String,
}

impl SeedDonor<'_> {
    fn build_script(&self, site: &ClientSite, call: &str) -> String {
        site.build_script(
            self.api,
            &[
                ("home", self.datadir),
                ("source_file", &self.master_info_file),
            ],
            &[
                MASTER_INFO_SCRIPT,
                SHARED_SHELL_FUNCTIONS,
                PHYSICAL_COPY_SCRIPT,
                DONOR_SCRIPT,
            ],
            call,
        )
    }

    async fn read_master_info(&self) -> Result<MasterInfo, ChangeFailure> {
        read_master_info(
            self.api,
            &self.pod,
            &self.build_script(
                &ClientSite::beside(&self.pod, None),
                "is_in_one_place\nfollows",
            ),
        )
        .await
    }

    /// Sends the donor's `master.info`, if given, and then its data to a helper pod. The caller
    /// must check the helper's log to know whether everything has arrived.
    async fn send_data(
        &self,
        site: &ClientSite,
        receiver_pod: Pod,
        namespace: &str,
        master_info: Option<&MasterInfo>,
    ) -> anyhow::Result<()> {
        let to = PodRef {
            namespace: namespace.to_owned(),
            name: receiver_pod.name.clone(),
            container: HELPER_CONTAINER_NAME.to_owned(),
        };
        let ip = receiver_pod.ip.ok_or(MissingPodIp {
            pod: receiver_pod.name,
        })?;
        if let Some(master_info) = master_info {
            write_master_info(self.api, &to, self.datadir, master_info).await?;
        }

        let sender = RelayEndpoint {
            pod: &site.pod,
            ip: site.ip.as_deref().ok_or_else(|| MissingPodIp {
                pod: site.pod.name.clone(),
            })?,
            script: self.build_script(site, "give"),
        };
        let receiver = RelayEndpoint {
            pod: &to,
            ip: &ip,
            script: in_pod::build_plain_script(
                &[("datadir", self.datadir)],
                &[RECEIVE_SEED_SCRIPT],
                "unpack_copy",
            ),
        };
        let copying = relay_between_pods(self.api, &sender, &receiver);
        let staging = format!("{}/.kubectl-mariadb-seed", self.datadir);
        let reporting = report_copy_progress(self.api, (&self.pod, self.datadir), (&to, &staging));
        let copied = tokio::select! {
            copied = Box::pin(copying) => copied,
            never = Box::pin(reporting) => match never {},
        };
        match copied {
            Ok(_) | Err(RelayError::Disconnected(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Writes `master.info` to the directory of the copy, before the copy arrives.
async fn write_master_info(
    api: &Api,
    to: &PodRef,
    datadir: &str,
    master_info: &MasterInfo,
) -> Result<(), PodScriptError> {
    let bytes = master_info.as_bytes().iter();
    let in_octal = String::from_iter(bytes.map(|byte| format!("\\0{byte:03o}")));
    let settings = [("datadir", datadir), ("in_octal", &in_octal)];
    let script = in_pod::build_plain_script(&settings, &[RECEIVE_SEED_SCRIPT], "write_source_file");

    run_script(api, to, &script, MASTER_INFO_TIMEOUT)
        .await
        .map(drop)
}
