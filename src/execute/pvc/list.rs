//! `pvc list`: every PVC of a namespace or of all, and with `--inspect` the contents of volumes
//! that no pod mounts.

use std::collections::BTreeMap;

use api::Api;
use api::lookup::volumes::{
    get_reclaim_policies, list_pvc_details_by_namespace, list_pvc_mounts_by_namespace,
    list_reclaim_policies, list_stateful_set_names,
};
use api::lookup::workloads::get_workload_json;
use api::objects::{ByNamespace, NamespaceScope};
use api::writes::ChangeFailure;
use diagnose::manifests::helper::{Helper, HelperBuilder};
use diagnose::missing_facts;
use diagnose::pvc::list::{ClaimEntry, NamespaceVolumes, VolumeInventory, list_claims};
use diagnose::pvc::prune::find_leftovers;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use model::names::Target;
use model::volumes::claims::PvcDetails;
use observe::{ObserveOptions, unknown_on_timeout};

use crate::helper::HelperRunner;
use crate::operation::prepare::missing_information_failure;
use crate::{Consent, RunMode};

use super::{plan_volume_inspections, run_inspections};

pub struct VolumeLister<'a> {
    pub api: &'a Api,
    pub scope: NamespaceScope<'a>,
    pub cluster_filter: Option<&'a TargetName>,
    pub should_inspect_unused_volumes: bool,
    pub observe_options: ObserveOptions,
    pub mode: RunMode,
    pub helpers: &'a HelperRunner<'a>,
}

impl VolumeLister<'_> {
    /// Lists the PVCs, and inspects unused volumes if requested. `confirm` is called before helper
    /// pods are created.
    ///
    /// # Errors
    /// The StatefulSets, their pods or the PVCs could not be listed.
    pub async fn list(
        &self,
        confirm: &mut impl AsyncFnMut(&Target, &[Helper]) -> Consent,
    ) -> Result<VolumeInventory, Failure> {
        let limit = self.observe_options.pod_timeout;
        let volumes = async {
            let listed = list_pvc_details_by_namespace(self.api, self.scope).await;
            let volumes = listed.as_result().cloned().map_err(pvc_list_failure)?;
            let reclaim = unknown_on_timeout(limit, self.read_reclaim_policies(&volumes)).await;
            Ok::<_, Failure>((volumes, reclaim))
        };
        let (volumes, mounts, sets, clusters) = tokio::join!(
            Box::pin(volumes),
            unknown_on_timeout(limit, list_pvc_mounts_by_namespace(self.api, self.scope)),
            unknown_on_timeout(limit, list_stateful_set_names(self.api, self.scope)),
            Box::pin(self.observe_clusters())
        );
        let (volumes, reclaim) = volumes?;
        let mut clusters = match clusters {
            Err(failure)
                if failure.kind == FailureKind::NotFound && self.has_leftovers(&volumes) =>
            {
                Vec::new()
            }
            clusters => clusters?,
        };
        let peers: Vec<_> = clusters
            .iter()
            .flat_map(Snapshot::with_each_peer_as_target)
            .collect();
        clusters.extend(peers);
        clusters.sort_by(|a, b| a.target.cmp(&b.target));

        let mut inspected = BTreeMap::new();
        let mut skip_reasons = Vec::new();
        let mut exits = Vec::new();
        if self.should_inspect_unused_volumes {
            for cluster in &clusters {
                let volumes = volumes
                    .get(&cluster.target.namespace)
                    .map_or(&[][..], Vec::as_slice);
                let mounts = value_for_namespace(&mounts, &cluster.target.namespace);
                let unused = find_leftovers(cluster, volumes, &mounts)
                    .into_iter()
                    .filter(|leftover| leftover.is_unused());
                let ordinals: Vec<_> = unused.map(|leftover| leftover.ordinal).collect();
                if ordinals.is_empty() {
                    continue;
                }

                let set =
                    get_workload_json(self.api, &cluster.target.namespace, &cluster.target.name)
                        .await?;
                let template = HelperBuilder {
                    set: cluster.target_workload(),
                    pod_template: &set["spec"]["template"],
                };
                let plan = plan_volume_inspections(self.api, cluster, template, &ordinals).await;
                if let Some((why, exit)) =
                    Box::pin(self.reason_to_skip_helpers(&cluster.target, &plan.helpers, confirm))
                        .await
                {
                    skip_reasons.push(format!("{}: {why}", cluster.target.name));
                    exits.push(exit);
                } else {
                    inspected.extend(
                        run_inspections(self.helpers, plan)
                            .await
                            .into_iter()
                            .map(|(ordinal, files)| (cluster.pod_name(ordinal), files)),
                    );
                }
            }
        }

        let cluster_name = self.cluster_filter.map(TargetName::name);
        let entries: Vec<ClaimEntry> = volumes
            .iter()
            .flat_map(|(namespace, volumes)| {
                let mounts = value_for_namespace(&mounts, namespace);
                let sets = value_for_namespace(&sets, namespace);
                let mut by_namespace =
                    clusters.chunk_by(|a, b| a.target.namespace == b.target.namespace);
                let cluster_snapshots = by_namespace
                    .find(|group| group[0].target.namespace == *namespace)
                    .unwrap_or_default();
                list_claims(
                    &NamespaceVolumes {
                        namespace,
                        cluster_snapshots,
                        leftover_data_dirs_by_pod: &inspected,
                        volumes,
                        pods_by_pvc: &mounts,
                        stateful_set_names: &sets,
                        reclaim_policies: &reclaim,
                    },
                    cluster_name,
                )
            })
            .collect();

        if let (Some(cluster_name), true, true) =
            (cluster_name, entries.is_empty(), clusters.is_empty())
        {
            let text = format!(
                "there is no StatefulSet {cluster_name} in namespace {}, and no PVC of one",
                self.api.namespace()
            );
            return Err(Failure::not_found(text)
                .with_hint("`kubectl mariadb pvc list` shows those of every cluster"));
        }

        let optional_facts = [
            ("pods", mounts.as_result().err()),
            ("statefulsets", sets.as_result().err()),
            ("persistentvolumes", reclaim.as_result().err()),
        ];
        let read_failures = optional_facts
            .into_iter()
            .filter_map(|(resource, why)| Some((resource, why?.clone())))
            .collect();

        let taken_at = self.observe_options.clock.now();
        let namespace = self.scope.namespace().map(str::to_owned);
        Ok(VolumeInventory {
            taken_at,
            namespace,
            entries,
            skip_reasons,
            read_failures,
            exit: worst_exit(
                exits
                    .into_iter()
                    .chain(clusters.iter().map(exit_code_for_missing_information)),
            ),
        })
    }

    /// Whether the name may be that of a deleted StatefulSet whose volumes still exist.
    fn has_leftovers(&self, volumes: &ByNamespace<PvcDetails>) -> bool {
        self.cluster_filter.is_some_and(|name| {
            let infix = format!("-{}-", name.name());
            (volumes.values().flatten()).any(|volume| volume.name.contains(&infix))
        })
    }

    async fn observe_clusters(&self) -> Result<Vec<Snapshot>, Failure> {
        let Some(name) = self.cluster_filter else {
            return Box::pin(observe::observe_clusters(
                self.api,
                self.scope,
                self.observe_options,
                |_| true,
            ))
            .await
            .map(|fleet| fleet.clusters);
        };
        let observing = observe::observe_named_cluster(self.api, name, self.observe_options);
        Ok(vec![Box::pin(observing).await?])
    }

    /// Reads the reclaim policies of the volumes. For all namespaces it lists them in one request,
    /// because there may be thousands.
    async fn read_reclaim_policies(
        &self,
        volumes: &ByNamespace<PvcDetails>,
    ) -> Fact<BTreeMap<String, String>> {
        if matches!(self.scope, NamespaceScope::AllNamespaces) {
            return list_reclaim_policies(self.api).await;
        }
        let names = volumes
            .values()
            .flatten()
            .filter_map(|volume| volume.volume_name.as_deref())
            .collect();
        get_reclaim_policies(self.api, names).await
    }

    /// Validates the helper pods by a dry run, and then asks the user through `confirm`. Returns
    /// `None` if they may be created, and otherwise the reason and the exit code.
    async fn reason_to_skip_helpers(
        &self,
        target: &Target,
        helpers: &[Helper],
        confirm: &mut impl AsyncFnMut(&Target, &[Helper]) -> Consent,
    ) -> Option<(String, Exit)> {
        helpers.first()?;
        let denied = if self.mode == RunMode::ClientDryRun {
            BTreeMap::new()
        } else {
            self.helpers.find_rejected_helpers(helpers).await
        };

        if !denied.is_empty() {
            let exit = if denied
                .values()
                .any(|why| matches!(why, ChangeFailure::Forbidden(_)))
            {
                Exit::Forbidden
            } else {
                Exit::Unobserved
            };
            let reason = |helper: &Helper| {
                Some(format!(
                    "{}: {}",
                    helper.name,
                    Why::from(denied.get(&helper.ordinal)?.clone())
                ))
            };
            let reasons: Vec<String> = helpers.iter().filter_map(reason).collect();
            return Some((
                format!(
                    "the API server would reject a helper pod: {}",
                    reasons.join("; ")
                ),
                exit,
            ));
        }

        if self.mode != RunMode::Execute {
            let names: Vec<&str> = helpers.iter().map(|helper| helper.name.as_str()).collect();
            return Some((format!("would be read by {}", names.join(", ")), Exit::Ok));
        }

        match confirm(target, helpers).await {
            Consent::Given => None,
            Consent::Declined => {
                Some(("left-over volumes were not read".to_owned(), Exit::Declined))
            }
            Consent::NoTerminal => Some((
                "left-over volumes were not read, because there is no terminal to ask at; add -y"
                    .to_owned(),
                Exit::Refused,
            )),
        }
    }
}

/// Selects the value for one namespace.
fn value_for_namespace<T: Clone + Default>(
    found: &Fact<BTreeMap<String, T>>,
    namespace: &str,
) -> Fact<T> {
    found
        .clone()
        .map(|mut found| found.remove(namespace).unwrap_or_default())
}

/// Returns the exit code to use if required information about the members could not be read.
/// Returns `Exit::Ok` if nothing is missing.
fn exit_code_for_missing_information(snapshot: &Snapshot) -> Exit {
    let needed = missing_facts(snapshot).required;
    match needed
        .iter()
        .any(|gap| matches!(gap.why, Why::Forbidden(_)))
    {
        true => Exit::Forbidden,
        false if needed.is_empty() => Exit::Ok,
        false => Exit::Unobserved,
    }
}

fn worst_exit(exits: impl Iterator<Item = Exit>) -> Exit {
    const WORST_FIRST: [Exit; 4] = [
        Exit::Forbidden,
        Exit::Unobserved,
        Exit::Refused,
        Exit::Declined,
    ];
    let exits: Vec<Exit> = exits.collect();
    WORST_FIRST
        .into_iter()
        .find(|exit| exits.contains(exit))
        .unwrap_or(Exit::Ok)
}

fn pvc_list_failure(why: &Why) -> Failure {
    match why {
        Why::Forbidden(permission) => {
            Failure::new(FailureKind::Forbidden, "listing PVCs is forbidden")
                .with_hint(format!("you need the permission to {permission}"))
        }
        why => missing_information_failure(why.clone()),
    }
}
