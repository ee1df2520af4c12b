//! Carries out the work on a member whose server is held.

mod edits;
mod files;
mod pod;
mod relocate;
mod salvage;
mod tables;

use api::objects::get_nodes;
use api::writes::ChangeFailure;
use diagnose::evidence::start_fault::StartFault;
use diagnose::manifests::helper::MaintenancePurpose as Purpose;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::parse_start_failure;
use model::kubernetes::Node;
use model::kubernetes::VolumeSource;
use model::names::Ordinal;
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::maintenance::{Diagnosis, Maintenance, Remedy, Treatment};
use plan::lifecycle::task::Task;
use plan::operations::repair::diagnosis::Diagnoser;
use plan::operations::repair::sources::PodSources;
use sql::quote::shell_quote;

use crate::executor::StepExecutor;
use crate::passwords::{DeclaredPasswords, read_accounts_of_pods};

pub use edits::read_pod_sources;
use pod::MaintenancePod;
pub use relocate::read_move_facts;

struct HeldMember<'a> {
    executor: &'a StepExecutor<'a>,
    snapshot: &'a Snapshot,
    ordinal: Ordinal,
    node: Option<&'a str>,
    sources: PodSources<'a>,
    run_id: &'a str,
}

impl StepExecutor<'_> {
    pub(super) async fn maintain(
        &self,
        snapshot: &Snapshot,
        (ordinal, node): (Ordinal, Option<&str>),
        work: &Maintenance,
    ) -> Result<ActionResults, ChangeFailure> {
        let repair = match &self.operation_details {
            Some(Task::RepairStart(repair)) => Some(repair),
            _ => None,
        };
        // An autoscaler removes the node of a stopped server. Its PVC can follow the helper to another one.
        let has_host_path = snapshot
            .layout_of(ordinal)
            .mounts
            .iter()
            .any(|it| matches!(it.source, VolumeSource::HostPath { .. }));
        let may_move = !has_host_path && member_pod(snapshot, ordinal).is_none();
        let is_leaving = |it: &Node| {
            it.is_cordoned
                || it.taints.iter().any(|it| {
                    it.contains("karpenter.sh/disrupt")
                        || it.contains("ToBeDeletedByClusterAutoscaler")
                })
        };
        let has_left = may_move
            && get_nodes(self.api, node)
                .await
                .known()
                .is_some_and(|it| it.iter().all(is_leaving));
        let node = node.filter(|_| !has_left);
        let member = HeldMember {
            executor: self,
            snapshot,
            ordinal,
            node,
            sources: read_pod_sources(self.api, snapshot, ordinal).await?,
            run_id: repair.map_or("none", |it| &it.run_id),
        };
        if !self.api.is_dry_run() && !matches!(work, Maintenance::Move(..)) {
            member
                .runner()
                .remove_abandoned_job(&member.helper(Purpose::Server)?)
                .await?;
        }

        let diagnoser = Diagnoser {
            snapshot,
            ordinal,
            sources: &member.sources,
            given_image: repair.and_then(|it| it.given_image.as_deref()),
            salvage_file: repair.map_or("", |it| &it.salvage_file),
            survey: None,
        };
        let (result, failure_prefix, treatment) = match work {
            Maintenance::Move(plan, step) => {
                return relocate::Mover {
                    member: &member,
                    plan,
                }
                .run(step)
                .await;
            }
            Maintenance::RemoveHelper => return Ok(ActionResults::default()),
            Maintenance::Revert(remedy) => return Box::pin(member.revert(remedy)).await,
            Maintenance::SetPasswords(_) | Maintenance::AddPasswordsOfPods => {
                let api = &self.api.for_reading_pods();
                let change = match work {
                    Maintenance::SetPasswords(change) => change.clone(),
                    _ => Box::pin(read_accounts_of_pods(api, snapshot)).await?,
                };
                let declared = Box::pin(DeclaredPasswords::read(api, snapshot, &change)).await?;
                let setting = member.set_passwords(&declared, &diagnoser);
                (
                    Box::pin(setting).await,
                    "could not set the passwords".to_owned(),
                    Treatment::Unknown,
                )
            }
            Maintenance::TestStart => {
                let testing = member.in_pod(Purpose::Server, async |pod| {
                    member
                        .test_start(pod, diagnoser)
                        .await
                        .map(results_with_diagnosis)
                });
                (
                    Box::pin(testing).await,
                    "its start could not be tested".to_owned(),
                    Treatment::Unknown,
                )
            }
            Maintenance::Apply(remedy) => {
                let other_image =
                    Verb::Repair.command(&format!("{} --image IMAGE", ordinal.workload_name()));
                let treatment = match remedy {
                    Remedy::RecoverWith(_) => Treatment::Refer(vec![other_image]),
                    Remedy::Salvage(_) => Treatment::Refer(member.commands_without_salvage()),
                    _ => Treatment::Refer(vec![member.shell_command()]),
                };
                (
                    Box::pin(member.apply(remedy)).await,
                    format!("the step \"{}\" failed", remedy.describe()),
                    treatment,
                )
            }
        };
        // Another attempt would fail too, so the operation undoes its changes and ends.
        match result {
            Err(error @ (ChangeFailure::Rejected(_) | ChangeFailure::SqlError { .. }))
                if !self.api.is_dry_run() =>
            {
                Ok(results_with_diagnosis(Diagnosis {
                    cause: format!("{failure_prefix}: {error}"),
                    treatment,
                }))
            }
            result => result,
        }
    }
}

impl HeldMember<'_> {
    fn is_dry_run(&self) -> bool {
        self.executor.api.is_dry_run()
    }

    /// If the image is older than the data, a server of the data's own series sets them (safety D4).
    async fn set_passwords(
        &self,
        declared: &DeclaredPasswords<'_>,
        diagnoser: &Diagnoser<'_>,
    ) -> Result<ActionResults, ChangeFailure> {
        let set = async |pod: &MaintenancePod<'_>| {
            pod.set_passwords(declared).await.map(results_with_remarks)
        };
        let mut newer_image = None;
        let attempt = self.in_pod(Purpose::Server, async |pod| {
            newer_image = pod
                .survey()
                .await?
                .newer_data_version()
                .map(|version| diagnoser.image_of(version).ok_or_else(|| ChangeFailure::Rejected(format!("the data needs an image of MariaDB {}: run `repair --image IMAGE` first", version.series()))))
.transpose()?;
            if newer_image.is_some() {
                Ok(ActionResults::default())
            } else {
                set(pod).await
            }
        });
        let results = Box::pin(attempt).await?;
        let Some(image) = newer_image else {
            return Ok(results);
        };

        let mut results = Box::pin(self.in_pod(Purpose::ServerOfImage(&image), set)).await?;
        let name = self.ordinal.workload_name();
        results
            .remarks
            .push(format!("Warning: the image is older than the data, which needs {image}. `kubectl mariadb status {name}` prints the upgrade."));
        Ok(results)
    }

    async fn test_start(
        &self,
        pod: &MaintenancePod<'_>,
        diagnoser: Diagnoser<'_>,
    ) -> Result<Diagnosis, ChangeFailure> {
        let mut survey = pod.survey().await?;
        let as_root = [self.helper(Purpose::ChangeOwner)?];
        survey.can_change_owner = self
            .runner()
            .find_rejected_helpers(&as_root)
            .await
            .is_empty();
        let diagnoser = Diagnoser {
            survey: Some(&survey),
            ..diagnoser
        };
        if let Some(diagnosis) = diagnoser.diagnose_volume() {
            return Ok(diagnosis);
        }

        let output = pod.run("test_start").await?;
        let (cause, treatment) = match (output.value("started"), output.value("password")) {
            (None, _) => {
                return Ok(diagnoser.diagnose(
                    &parse_start_failure(&output.0).map_or(StartFault::Hidden, StartFault::Logged),
                ));
            }
            (_, None) => ("it starts in a helper pod", Treatment::NotNeeded),
            (_, Some(_)) => (
                "it starts, but rejects the root password of its pod",
                Treatment::ResetPassword,
            ),
        };
        Ok(Diagnosis {
            cause: cause.to_owned(),
            treatment,
        })
    }

    async fn apply(&self, remedy: &Remedy) -> Result<ActionResults, ChangeFailure> {
        match remedy {
            Remedy::Edit(edit) => self.edit(edit).await?,
            Remedy::RollBack { to, .. } => self.set_template(to).await?,
            Remedy::Shell if self.is_dry_run() => {}
            Remedy::Shell => {
                self.runner()
                    .start_lasting_pod(&self.helper(Purpose::Shell)?)
                    .await?;
            }
            Remedy::ChangeOwner(owner) => {
                return self
                    .run_in_pod(
                        Purpose::ChangeOwner,
                        &format!("use_folder owner; change_owner {}", shell_quote(owner)),
                    )
                    .await;
            }
            Remedy::Files(repair) => {
                return self
                    .in_pod(Purpose::Server, async |pod| {
                        pod.repair_files(*repair).await.map(results_with_remarks)
                    })
                    .await;
            }
            Remedy::RecoverWith(image) => {
                return self
                    .in_pod(Purpose::ServerOfImage(image), async |pod| {
                        pod.recover_from_crash().await.map(results_with_remarks)
                    })
                    .await;
            }
            Remedy::Salvage(file) => {
                return Box::pin(
                    self.in_pod(Purpose::ReadCopy, async |pod| self.salvage(pod, file).await),
                )
                .await;
            }
            Remedy::ReplaceData(file) => {
                return Box::pin(self.in_pod(Purpose::ReplaceData, async |pod| {
                    pod.replace_data(file).await.map(results_with_remarks)
                }))
                .await;
            }
        }
        Ok(ActionResults::default())
    }

    async fn revert(&self, remedy: &Remedy) -> Result<ActionResults, ChangeFailure> {
        match remedy {
            _ if self.sources.is_undone_by_downgrade(remedy) => {
                return Ok(results_with_remarks(vec![
                    "The newer image stays, because its server may have changed the files."
                        .to_owned(),
                ]));
            }
            Remedy::Edit(edit) if self.can_edit(&edit.reversed()).await? => {
                self.edit(&edit.reversed()).await?;
            }
            Remedy::RollBack { from, to, .. }
                if self
                    .sources
                    .revision(to)
                    .is_some_and(|it| it["spec"] == self.sources.template()["spec"]) =>
            {
                self.set_template(from).await?;
            }
            Remedy::ChangeOwner(_) => {
                return self
                    .run_in_pod(Purpose::ChangeOwner, "use_folder owner; restore_owner")
                    .await;
            }
            Remedy::Files(repair) => {
                return self
                    .run_in_pod(
                        Purpose::Server,
                        &files::call_with_files("put_back", *repair),
                    )
                    .await;
            }
            Remedy::ReplaceData(_) => {
                return self
                    .run_in_pod(
                        Purpose::Server,
                        "use_folder databases; put_back database_files :",
                    )
                    .await;
            }
            // A field that another client has changed since stays as it is.
            Remedy::Edit(_)
            | Remedy::RollBack { .. }
            | Remedy::RecoverWith(_)
            | Remedy::Salvage(_)
            | Remedy::Shell => {}
        }
        Ok(ActionResults::default())
    }

    fn shell_command(&self) -> NextCommand {
        Verb::Repair.command(&format!("{} --shell", self.ordinal.workload_name()))
    }
}

fn results_with_diagnosis(diagnosis: Diagnosis) -> ActionResults {
    ActionResults {
        diagnosis: Some(diagnosis),
        ..ActionResults::default()
    }
}

fn results_with_remarks(remarks: Vec<String>) -> ActionResults {
    ActionResults {
        remarks,
        ..ActionResults::default()
    }
}
