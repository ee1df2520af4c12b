//! The common checks before an operation begins.

use crate::decide::rules::{galera, operations as rules};
use crate::decide::verdict::verdict;
use crate::model::custody::{Autoscaler, Custody};
use crate::model::fact::Why;
use crate::model::folders::{FolderContents, Medium};
use crate::model::gitops::GitOps;
use crate::model::kubernetes::{Claim, Pod, UpdateStrategy};
use crate::model::kubernetes::{POD_INDEX, POD_NAME};
use crate::model::names::Ordinal;
use crate::model::operator::ClusterMode;
use crate::model::snapshot::{Member, Snapshot};
use crate::model::topology::{Primary, Topology};

use super::goal::{Effect, Goal};
use super::manager;
use super::manager::refusals::owned;
use super::manager::rollout::rolling_out;
use super::plan::Refusal;
use super::primary_move;

/// A check lists the pods of the ordinals below this, in the range of the StatefulSet or not: a pod above it that is still stopping would
/// not be seen.
pub const MOST_ORDINALS: u32 = 9;

/// What the checks have to know about a request.
pub struct PreflightRequest {
    pub goal: Goal,
    pub pod: Option<Ordinal>,
    pub members: Option<u32>,
    /// The number of members of a StatefulSet that is scaled to 0, as the user has given it.
    pub of_zero: Option<u32>,
    /// Whether Services are pointed to another pod.
    pub moves_clients: bool,
    /// The command as it is typed.
    pub words: String,
}

/// The refusals that operations share.
pub fn anyone(request: &PreflightRequest, seen: &Snapshot, custody: &Custody) -> Option<Refusal> {
    match request.goal.effect() {
        // They change no object that another controller writes.
        Effect::Loads | Effect::ChangesClaims => return None,
        // Of the fields that other controllers write, it changes only selectors of Services.
        Effect::MovesPrimary => {
            return owned(request.goal, seen).or_else(|| pointed_back(request, seen, custody));
        }
        Effect::Stops | Effect::Bootstraps | Effect::MovesPods | Effect::Steers => {}
    }
    let moved = || {
        if request.goal.moves_pods() {
            shape(request, seen)
        } else {
            None
        }
    };
    managed(request, seen, custody)
        .or_else(moved)
        .or_else(|| bootstraps_again(request, seen))
        .or_else(|| killed_at_stop(request, seen))
}

/// Another controller writes the same fields (safety F3, D6).
fn managed(request: &PreflightRequest, seen: &Snapshot, custody: &Custody) -> Option<Refusal> {
    let (name, verb) = (&seen.target.name, request.goal.verb());
    if let Some(refusal) = owned(request.goal, seen) {
        return Some(refusal);
    }
    if let Some(gitops) = custody.gitops.as_ref().filter(|_| !custody.gitops_paused) {
        return Some(reverted(
            request,
            gitops,
            &format!("changes of {name}"),
            "the StatefulSet",
        ));
    }
    // If they could not be listed, a note in the plan says so.
    let known = [&custody.horizontal, &custody.vertical]
        .into_iter()
        .filter_map(|found| found.known().ok());
    let autoscalers: Vec<&Autoscaler> = known.flatten().collect();
    if autoscalers.is_empty() {
        return None;
    }
    let all: Vec<String> = autoscalers.iter().map(|scaler| scaler.told()).collect();
    let summary = format!(
        "{} could change the pods of {name} during `{verb}`",
        all.join(", ")
    );
    let refusal = Refusal::new(&rules::AUTOSCALED, summary).because(
        all.iter()
            .map(|scaler| format!("target of {scaler}: StatefulSet {name}")),
    );
    Some(
        autoscalers
            .iter()
            .fold(refusal, |refusal, scaler| refusal.kubectl(&scaler.pause())),
    )
}

/// Clients would reach the old primary again, which is read-only then.
fn pointed_back(request: &PreflightRequest, seen: &Snapshot, custody: &Custody) -> Option<Refusal> {
    if !request.moves_clients || custody.gitops_paused || manager::sets_roles(seen) {
        return None;
    }
    let mut selecting = primary_move::services(seen).ok()?;
    if let Topology::Replication {
        primary: Primary::Pod(primary),
    } = Topology::of(seen)
    {
        selecting.retain(|ordinal, _| *ordinal == primary);
    }
    let selecting: Vec<String> = selecting.into_values().flatten().collect();
    let mut services = seen
        .objects
        .services
        .known()
        .ok()?
        .iter()
        .filter(|service| {
            // The selector of a Service that selects a role stays as it is.
            selecting.contains(&service.name)
                && [POD_NAME, POD_INDEX]
                    .iter()
                    .any(|key| service.selector.contains_key(*key))
        });
    let (name, gitops) =
        services.find_map(|service| Some((&service.name, service.gitops.as_ref()?)))?;
    Some(reverted(
        request,
        gitops,
        &format!("the new selector of Service {name}"),
        &format!("Service {name}"),
    ))
}

/// `what`: the change that is reverted. `object`: the one that the tool applies.
fn reverted(request: &PreflightRequest, by: &GitOps, what: &str, object: &str) -> Refusal {
    let verb = request.goal.verb();
    let (tool, because, pause) = match by {
        GitOps::Argo(application) => (
            format!("the Argo CD application {application}"),
            format!("tracking of {object}: {application}"),
            format!(
                "patch application {application} -n argocd --type merge -p {{\"spec\":{{\"syncPolicy\":null}}}}"
            ),
        ),
        GitOps::Flux {
            kind,
            name,
            namespace,
        } => (
            format!("Flux ({kind} {name})"),
            format!("labels of {object}: {kind} {name} in namespace {namespace}"),
            format!(
                "patch {kind} {name} -n {namespace} --type merge -p {{\"spec\":{{\"suspend\":true}}}}"
            ),
        ),
    };
    Refusal::new(
        &rules::GITOPS,
        format!("{tool} would revert {what} during `{verb}`"),
    )
    .because([because])
    .kubectl(&pause)
    .plugin(&format!("{} --gitops-paused", request.words))
}

/// Every new pod gets the newest revision, as the user has set it.
const ALL_GET_IT: UpdateStrategy = UpdateStrategy::RollingUpdate { partition: 0 };

fn unfinished(request: &PreflightRequest, seen: &Snapshot) -> Refusal {
    let set = &seen.objects.stateful_set;
    let (name, verb) = (&set.name, request.goal.verb());
    let summary = format!(
        "a rollout of {name} is unfinished: pods could return with another revision after `{verb}`"
    );
    let refusal = Refusal::new(&rules::ROLLOUT, summary).because([
        format!("status.currentRevision: {}", set.current_revision),
        format!("status.updateRevision: {}", set.update_revision),
    ]);
    if !request.goal.elects() {
        // `rollout status` fails with OnDelete, and reports a partitioned rollout as complete.
        return match set.update_strategy {
            ALL_GET_IT => refusal.kubectl(&format!("rollout status sts {name}")),
            UpdateStrategy::OnDelete if manager::declared_mode(seen).is_some() => {
                refusal.plugin(&format!("wait {name} --for=healthy"))
            }
            _ => refusal.plugin(&format!("upgrade {name}")),
        };
    }
    // It cannot finish while no server runs. So all members have to get the newest revision.
    let pods: Vec<&Pod> = seen
        .members
        .values()
        .filter_map(|member| member.pod.as_ref())
        .collect();
    let of = |pod: &&Pod| pod.revision.clone().unwrap_or_else(|| "unknown".to_owned());
    let refusal = refusal.because(
        pods.iter()
            .map(|pod| format!("revision of {}: {}", pod.name, of(pod))),
    );
    let refusal = match set.update_strategy {
        UpdateStrategy::RollingUpdate { .. } => {
            // A merge patch works with and without an existing `rollingUpdate`.
            let change = r#"{"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}"#;
            refusal.kubectl(&format!(
                "patch statefulset {name} --type=merge -p {change}"
            ))
        }
        UpdateStrategy::OnDelete => {
            let old = pods
                .iter()
                .filter(|pod| pod.revision.as_ref() != Some(&set.update_revision));
            let old: Vec<&str> = old.map(|pod| pod.name.as_str()).collect();
            refusal.kubectl(&format!("delete pod {}", old.join(" ")))
        }
    };
    refusal.plugin(&request.words)
}

/// What the StatefulSet itself shows.
fn shape(request: &PreflightRequest, seen: &Snapshot) -> Option<Refusal> {
    let goal = request.goal;
    let set = &seen.objects.stateful_set;
    let (name, verb) = (&set.name, goal.verb());
    if set.deletion.is_some() {
        return Some(Refusal::new(
            &rules::GOING,
            format!("the StatefulSet {name} is being deleted"),
        ));
    }
    if !set.layout.bootstrap_switches.is_empty() {
        return Some(
            Refusal::new(
                &rules::BOOTSTRAPS,
                format!("the pod template of {name} bootstraps a new cluster at every start"),
            )
            .because(
                set.layout
                    .bootstrap_switches
                    .iter()
                    .map(|switch| format!("pod template: {switch}")),
            ),
        );
    }
    let members = request.of_zero.unwrap_or(set.replicas);
    if set.start.saturating_add(members) > MOST_ORDINALS {
        let summary = format!(
            "{name} has an ordinal above {}, which `{verb}` does not support",
            MOST_ORDINALS - 1
        );
        return Some(
            Refusal::new(&rules::NOT_THIS_KIND, summary).because([format!("replicas: {members}")]),
        );
    }
    // A replica can prevent mariadb-operator from finishing a rollout. It has to be rebuilt then, and gets the newest revision.
    let held_up =
        goal == Goal::Rebuild && manager::declared_mode(seen) == Some(ClusterMode::Replication);
    let ends_itself = (goal.elects() || goal == Goal::Replace) && set.update_strategy == ALL_GET_IT;
    if goal != Goal::Upgrade && rolling_out(seen) && !ends_itself && !held_up {
        return Some(unfinished(request, seen));
    }
    storage(request, seen)
}

/// Data that is deleted together with its pod, that the next pod may not find, or that no helper pod can read.
fn storage(request: &PreflightRequest, seen: &Snapshot) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    let (name, verb) = (&set.name, request.goal.verb());
    let ordinals = || seen.members.keys().copied().chain([Ordinal(set.start)]);
    if let Some((pod, folder)) =
        ordinals().find_map(|ordinal| Some((seen.pod_name(ordinal), seen.lost_with_pod(ordinal)?)))
    {
        let summary = format!(
            "the {} of {name} is deleted together with its pod",
            folder.contents
        );
        let because = format!("{} in {pod} is on: {}", folder.path, folder.medium);
        let cure = format!(
            "to keep the data: take a backup, and mount a PersistentVolumeClaim at {}",
            folder.path
        );
        return Some(Refusal::new(&rules::NO_CLAIM, summary).because([because, cure]));
    }
    let needs_claims = !matches!(request.goal, Goal::Restart | Goal::Upgrade);
    let folder =
        ordinals()
            .flat_map(|ordinal| seen.folders(ordinal))
            .find(|folder| match folder.medium {
                Medium::Node { bound, .. } => needs_claims || !bound,
                Medium::Remote(_) => needs_claims && folder.contents == FolderContents::Data,
                Medium::Claim(_) | Medium::Pod(_) | Medium::Container => false,
            })?;
    let because = format!("{} is on: {}", folder.path, folder.medium);
    if needs_claims {
        let summary = format!(
            "{verb} reads data directories on PersistentVolumeClaims, and {name} has its data elsewhere"
        );
        let refusal = Refusal::new(&rules::NO_CLAIM, summary).because([because]);
        let is_alone = request.goal == Goal::Stop && set.replicas == 1;
        // There is no other member to compare it with before it starts again.
        return Some(if is_alone {
            refusal.kubectl(&format!("scale statefulset {name} --replicas=0"))
        } else {
            refusal
        });
    }
    let summary = format!("a pod of {name} may start on another node, without its data");
    let refusal = Refusal::new(&rules::NO_CLAIM, summary).because([because]);
    let node = seen
        .members
        .values()
        .find_map(|member| member.pod.as_ref()?.node.as_ref())
        .filter(|_| set.replicas == 1);
    Some(match node {
        Some(node) => refusal.kubectl(&format!(
            "patch statefulset {name} --type=merge -p \
             {{\"spec\":{{\"template\":{{\"spec\":{{\"nodeSelector\":{{\"kubernetes.io/hostname\":\"{node}\"}}}}}}}}}}"
        )),
        None => refusal,
    })
}

/// A pod that would bootstrap a cluster of its own at its next start, perhaps by a file that an init container writes. The files of a
/// member that does not run cannot be read.
fn bootstraps_again(request: &PreflightRequest, seen: &Snapshot) -> Option<Refusal> {
    if !matches!(request.goal, Goal::Restart | Goal::Upgrade | Goal::Rebuild)
        || seen.objects.stateful_set.replicas < 2
    {
        return None;
    }
    let switch = &galera::BOOTSTRAP_SWITCH;
    let finding = verdict(seen)
        .findings
        .into_iter()
        .find(|finding| finding.rule.code == switch.code)?;
    if request
        .pod
        .is_some_and(|ordinal| !finding.pods.contains(&seen.pod_name(ordinal)))
    {
        return None;
    }
    let pods = finding.pods.join(", ");
    let summary = format!(
        "at the next start {pods} would bootstrap a new cluster instead of joining the others"
    );
    Some(Refusal {
        summary,
        ..Refusal::of(&finding)
    })
}

/// For the others, a killed Galera member has failed. Of two members, the other one then loses quorum and is not Ready any more, and with
/// `OrderedReady` the StatefulSet does not create the pod of the first one again. After a stop of all members it is unknown which one has
/// all data.
fn killed_at_stop(request: &PreflightRequest, seen: &Snapshot) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    let leaves_one = match request.goal {
        Goal::Stop => true,
        Goal::Restart | Goal::Upgrade | Goal::Rebuild => set.replicas == 2,
        Goal::Scale => set.replicas > 1 && request.members.is_some_and(|members| members < 2),
        _ => false,
    };
    if !leaves_one || set.layout.pre_stop || Topology::of(seen) != Topology::Galera {
        return None;
    }
    let is_killed = |member: &Member| member.files.known().is_ok_and(|disk| disk.killed_at_stop);
    let (first, _) = seen.members.iter().find(|(_, member)| is_killed(member))?;
    let summary = format!(
        "the servers of {} would be killed instead of being shut down",
        set.name
    );
    let because = format!(
        "process 1 of {}: it is not the server, and does not react to SIGTERM",
        seen.pod_name(*first)
    );
    Some(Refusal::new(&rules::KILLED_AT_STOP, summary).because([because]))
}

/// A PVC that is deleted as soon as its pod stops (safety B2, B11).
///
/// # Errors
/// The PVCs are not known.
pub fn claim_going(seen: &Snapshot) -> Result<Option<Refusal>, Why> {
    going(seen, |_| true)
}

/// The same, of these ordinals.
///
/// # Errors
/// The PVCs are not known.
pub fn going(seen: &Snapshot, of: impl Fn(Ordinal) -> bool) -> Result<Option<Refusal>, Why> {
    let claims = seen.objects.claims.known().map_err(Clone::clone)?;
    let of_set = claims.iter().filter(|claim| {
        seen.objects
            .stateful_set
            .ordinal_of_claim(&claim.name)
            .is_some_and(&of)
    });
    let going: Vec<&Claim> = of_set
        .filter(|claim| claim.deletion.is_some() || claim.deleted_with.is_some())
        .collect();
    if going.is_empty() {
        return Ok(None);
    }
    let names: Vec<&str> = going.iter().map(|claim| claim.name.as_str()).collect();
    let because = going.iter().map(|claim| match &claim.deleted_with {
        Some(pod) => format!("metadata.ownerReferences of PVC {}: Pod {pod}", claim.name),
        None => format!("metadata.deletionTimestamp of PVC {}: set", claim.name),
    });
    let summary = format!(
        "Kubernetes deletes the PVC {} and its data when the pod stops",
        names.join(", ")
    );
    Ok(Some(
        Refusal::new(&rules::CLAIM_GOING, summary).because(because),
    ))
}
