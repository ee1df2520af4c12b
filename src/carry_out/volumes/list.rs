//! `pvc list`: every PVC of a namespace or of all, and with `--inspect` the contents of volumes that no pod mounts.

use std::collections::BTreeMap;

use crate::api::Api;
use crate::api::deployments::{Deployment, deployments};
use crate::api::objects::{ByNamespace, Scope, get_whole_stateful_set};
use crate::api::volumes::{
    get_reclaim_policies, list_reclaim_policies, mounts, set_names, volumes,
};
use crate::api::writes::Denied;
use crate::carry_out::helper::Helpers;
use crate::carry_out::prepare::unseen;
use crate::carry_out::{Consent, Mode};
use crate::decide::helper::{Helper, Template};
use crate::decide::unobserved;
use crate::decide::volumes::list::{Entry, NamespaceVolumes, entries};
use crate::decide::volumes::prune::leftovers;
use crate::failure::{Exit, Failure, Kind};
use crate::model::fact::{Fact, Why};
use crate::model::names::Target;
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::model::volumes::Volume;
use crate::observe::{self, Depth, within};

use super::{read, readers};

pub struct Listing<'a> {
    pub api: &'a Api,
    pub scope: Scope<'a>,
    pub only: Option<&'a TargetName>,
    pub inspect: bool,
    pub depth: Depth,
    pub mode: Mode,
    pub helpers: &'a Helpers<'a>,
}

/// What was found.
pub struct VolumeInventory {
    pub taken: jiff::Timestamp,
    /// `None`: all.
    pub namespace: Option<String>,
    /// By namespace, cluster and ordinal.
    pub entries: Vec<Entry>,
    /// Why volumes were not read, although that was requested.
    pub unread: Vec<String>,
    /// Optional facts that are unknown, and why.
    pub unseen: Vec<(&'static str, Why)>,
    pub exit: Exit,
}

impl Listing<'_> {
    /// One run. `agree` is called before helper pods are created.
    ///
    /// # Errors
    /// The StatefulSets, their pods or the PVCs could not be listed.
    pub async fn run(
        &self,
        agree: &mut impl AsyncFnMut(&Target, &[Helper]) -> Consent,
    ) -> Result<VolumeInventory, Failure> {
        let limit = self.depth.pod_timeout;
        let volumes = volumes(self.api, self.scope)
            .await
            .known()
            .cloned()
            .map_err(unlisted)?;
        let mounts = within(limit, mounts(self.api, self.scope)).await;
        let sets = within(limit, set_names(self.api, self.scope)).await;
        let clusters = self.clusters(&volumes).await?;
        let (mut inspected, mut unread, mut exits) = (BTreeMap::new(), Vec::new(), Vec::new());
        if self.inspect {
            for cluster in &clusters {
                let volumes = volumes
                    .get(&cluster.target.namespace)
                    .map_or(&[][..], Vec::as_slice);
                let mounts = here(&mounts, &cluster.target.namespace);
                let unused = leftovers(cluster, volumes, &mounts)
                    .into_iter()
                    .filter(|left| left.is_unused());
                let ordinals: Vec<_> = unused.map(|left| left.ordinal).collect();
                if ordinals.is_empty() {
                    continue;
                }
                let set = get_whole_stateful_set(
                    self.api,
                    &cluster.target.namespace,
                    &cluster.target.name,
                )
                .await?;
                let template = Template {
                    set: &cluster.objects.stateful_set,
                    template: &set["spec"]["template"],
                };
                let plan = readers(self.api, cluster, template, &ordinals).await;
                if let Some((why, exit)) =
                    Box::pin(self.hindrance(&cluster.target, &plan.helpers, agree)).await
                {
                    unread.push(format!("{}: {why}", cluster.target.name));
                    exits.push(exit);
                } else {
                    inspected.extend(
                        read(self.helpers, plan)
                            .await
                            .into_iter()
                            .map(|(ordinal, files)| (cluster.pod_name(ordinal), files)),
                    );
                }
            }
        }
        let reclaim = within(limit, self.reclaim_policies(&volumes)).await;
        let only = self.only.map(TargetName::name);
        let entries: Vec<Entry> = volumes
            .iter()
            .flat_map(|(namespace, volumes)| {
                let (mounts, sets) = (here(&mounts, namespace), here(&sets, namespace));
                let mut each = clusters.chunk_by(|a, b| a.target.namespace == b.target.namespace);
                let clusters = each
                    .find(|some| some[0].target.namespace == *namespace)
                    .unwrap_or_default();
                entries(
                    &NamespaceVolumes {
                        namespace,
                        clusters,
                        inspected: &inspected,
                        volumes,
                        mounts: &mounts,
                        sets: &sets,
                        reclaim: &reclaim,
                    },
                    only,
                )
            })
            .collect();
        if let (Some(only), true, true) = (only, entries.is_empty(), clusters.is_empty()) {
            let text = format!(
                "there is no StatefulSet {only} in namespace {}, and no PVC of one",
                self.api.namespace()
            );
            return Err(Failure::new(Kind::NotFound, text)
                .hint("`kubectl mariadb pvc list` shows those of every cluster"));
        }
        if entries.is_empty() {
            unread.extend(
                deployments(self.api, self.scope)
                    .await
                    .iter()
                    .map(Deployment::told),
            );
        }
        let extras = [
            ("pods", mounts.known().err()),
            ("statefulsets", sets.known().err()),
            ("persistentvolumes", reclaim.known().err()),
        ];
        let unseen = extras
            .into_iter()
            .filter_map(|(what, why)| Some((what, why?.clone())))
            .collect();
        let taken = self.depth.clock.now();
        let namespace = self.scope.namespace().map(str::to_owned);
        Ok(VolumeInventory {
            taken,
            namespace,
            entries,
            unread,
            unseen,
            exit: worst(exits.into_iter().chain(clusters.iter().map(exit))),
        })
    }

    /// The selected clusters. The name may be that of a deleted StatefulSet whose volumes still exist.
    async fn clusters(&self, volumes: &ByNamespace<Volume>) -> Result<Vec<Snapshot>, Failure> {
        let Some(name) = self.only else {
            return Box::pin(observe::clusters(self.api, self.scope, self.depth, |_| {
                true
            }))
            .await;
        };
        match Box::pin(observe::named(self.api, name, self.depth)).await {
            Ok(seen) => Ok(vec![seen]),
            Err(failure) if failure.kind == Kind::NotFound => {
                let left = format!("-{}-", name.name());
                if volumes
                    .values()
                    .flatten()
                    .any(|volume| volume.name.contains(&left))
                {
                    Ok(Vec::new())
                } else {
                    Err(failure)
                }
            }
            Err(failure) => Err(failure),
        }
    }

    /// For all namespaces in one request: there may be thousands.
    async fn reclaim_policies(
        &self,
        volumes: &ByNamespace<Volume>,
    ) -> Fact<BTreeMap<String, String>> {
        if matches!(self.scope, Scope::AllNamespaces) {
            return list_reclaim_policies(self.api).await;
        }
        let names = volumes
            .values()
            .flatten()
            .filter_map(|volume| volume.volume.as_deref())
            .collect();
        get_reclaim_policies(self.api, names).await
    }

    /// Why these helper pods are not created, and the exit code for that. All are checked by a dry run before `agree` is called.
    async fn hindrance(
        &self,
        target: &Target,
        helpers: &[Helper],
        agree: &mut impl AsyncFnMut(&Target, &[Helper]) -> Consent,
    ) -> Option<(String, Exit)> {
        helpers.first()?;
        let denied = if self.mode == Mode::Plan {
            BTreeMap::new()
        } else {
            self.helpers.prove(helpers).await
        };
        if !denied.is_empty() {
            let exit = if denied
                .values()
                .any(|why| matches!(why, Denied::Forbidden(_)))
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
        if self.mode != Mode::Do {
            let names: Vec<&str> = helpers.iter().map(|helper| helper.name.as_str()).collect();
            return Some((format!("would be read by {}", names.join(", ")), Exit::Ok));
        }
        match agree(target, helpers).await {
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

/// What was found in one namespace.
fn here<T: Clone + Default>(found: &Fact<BTreeMap<String, T>>, namespace: &str) -> Fact<T> {
    found
        .clone()
        .map(|mut found| found.remove(namespace).unwrap_or_default())
}

/// The exit code if a required fact about the members is unknown.
fn exit(seen: &Snapshot) -> Exit {
    let needed = unobserved(seen).needed;
    match needed
        .iter()
        .any(|gap| matches!(gap.why, Why::Forbidden(_)))
    {
        true => Exit::Forbidden,
        false if needed.is_empty() => Exit::Ok,
        false => Exit::Unobserved,
    }
}

fn worst(exits: impl Iterator<Item = Exit>) -> Exit {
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

fn unlisted(why: &Why) -> Failure {
    match why {
        Why::Forbidden(permission) => Failure::new(Kind::Forbidden, "listing PVCs is forbidden")
            .hint(format!("you need the permission to {permission}")),
        why => unseen(why.clone()),
    }
}
