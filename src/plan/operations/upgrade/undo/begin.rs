//! Which image an undo returns to, and which pods it has to hold.

use std::collections::BTreeSet;

use diagnose::manager::rollout::{RolloutSettings, ensure_partition_is_respected};
use diagnose::replication::errant::find_replication_primary;
use diagnose::report::age::seconds_since;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::{galera_state_of, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Container;
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;
use model::version::Series;

use super::{Canary, Obstacle, UndoUpgrade};
use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::waiting::CONVERGENCE_TIMEOUT;
use crate::operations::upgrade::pods::{outdated_pods, why_not_starting};
use crate::operations::upgrade::{ImageChange, Upgrade, UpgradeRequest};

/// A pod that replaces a failed one fails in the same way within this time. Before that, its volume
/// does not show what the pod before it has done.
const FIRST_ATTEMPT_SECONDS: i64 = 60;

/// Whether the request is an undo, or names the previous image after a newer series may have run.
pub(crate) fn is_undo_request(request: &UpgradeRequest, snapshot: &Snapshot) -> bool {
    let takes_series_back = |image: &str| {
        let set = snapshot.target_workload();
        let series = |image| known_series(snapshot, request, image);
        let has_failed_server = |member: Ordinal| {
            responding_server(snapshot, member).is_none()
                && snapshot
                    .server_container_of(member)
                    .is_some_and(|container| {
                        container.has_run() && series(&container.image) > series(image)
                    })
        };
        series(image).is_some()
            && previous_image(snapshot, request.last_change.as_ref()).as_deref() == Some(image)
            && set.desired_ordinals().any(has_failed_server)
    };
    request.is_undo || request.image.as_deref().is_some_and(takes_series_back)
}

pub(crate) fn begin_undo(
    request: &UpgradeRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<UndoUpgrade>, Why> {
    let name = &snapshot.target.name;
    let from = match ensure_partition_is_respected(snapshot) {
        Ok(from) => from,
        Err(refusal) => return Ok(BeginDecision::Refuse(refusal)),
    };
    let Some(image) = previous_image(snapshot, request.last_change.as_ref()) else {
        let summary = format!("no pod and no recorded upgrade of {name} tells its previous image");
        let refusal = Refusal::new(&rules::IMAGE_OR_PARTITION_INVALID, summary)
            .with_evidence([format!("image of every pod: {}", from.image)])
            .suggest(Verb::Upgrade, &format!("{name} --image IMAGE"));
        return Ok(BeginDecision::Refuse(refusal));
    };
    let to = RolloutSettings {
        image,
        partition: 0,
        ..from.clone()
    };
    let outdated = outdated_pods(snapshot, &to);
    if from == to && outdated.is_empty() {
        let why = format!("every pod of {name} runs {} again", to.image);
        return Ok(BeginDecision::NothingToDo(why));
    }

    let old_series = known_series(snapshot, request, &to.image);
    let may_be_newer = |member: &Ordinal| {
        snapshot
            .server_container_of(*member)
            .is_none_or(|container| {
                let series = known_series(snapshot, request, &container.image);
                container.image != to.image
                    && series.zip(old_series).is_none_or(|(new, old)| new > old)
            })
    };
    let changes_series = outdated.iter().any(may_be_newer);
    let is_to_be_held = |member: &Ordinal| {
        let has_pod = member_pod(snapshot, *member).is_some();
        may_be_newer(member) || (has_pod && !is_serving(snapshot, *member))
    };
    let held: BTreeSet<Ordinal> = outdated.iter().copied().filter(is_to_be_held).collect();
    if changes_series
        && let Some(member) = held.iter().find(|member| !has_tried(snapshot, **member))
    {
        return Ok(BeginDecision::Wait {
            why: format!("{} is still starting", snapshot.pod_name(*member)),
            limit: CONVERGENCE_TIMEOUT,
            operation_after_timeout: None,
        });
    }

    let topology = match find_topology(snapshot, &held) {
        Ok(topology) => topology,
        Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
    };
    let original_versions = (snapshot.servers_by_member())
        .filter(|(member, _)| member.belongs_to(name) && !held.contains(member))
        .map(|(member, server)| (member, server.version.clone()))
        .collect();

    // Below the partition, a pod returns with the revision from before the rollout.
    let set = snapshot.target_workload();
    let lowest = (held.first())
        .filter(|lowest| (outdated.iter()).all(|member| member < lowest || held.contains(member)));
    let partition = lowest.map_or(set.replicas, |member| member.number() - set.start_ordinal);
    // The primary comes first: the others may need its data.
    let mut canaries: Vec<Canary> = (held.iter())
        .map(|member| Canary::new(snapshot, *member, may_be_newer(member)))
        .collect();
    canaries.sort_by_key(|canary| Some(canary.ordinal) != topology.primary());

    let undo = UndoUpgrade {
        rollout_for_canaries: to.with_partition(partition),
        rollout: Upgrade {
            is_undo: true,
            expected_series: old_series,
            ..Upgrade::new(snapshot, (from, to), topology, original_versions)
        },
        canaries,
        is_restarting: false,
        obstacle: None,
    };
    // Once the template is back, a pod that is released gets the old image whatever its volume shows.
    let is_template_back = undo.rollout.from.image == undo.rollout.to.image;
    let lacks_older_copy = |canary: &&Canary| {
        (canary.has_newer_data || (is_template_back && canary.may_have_run))
            && !undo.has_older_copy(snapshot)
    };
    let obstacle = (undo.canaries.iter().find(lacks_older_copy))
        .map(|canary| Obstacle::NoOlderCopy(canary.ordinal))
        .or_else(|| undo.find_own_data(snapshot));
    Ok(match obstacle {
        Some(obstacle) => BeginDecision::Refuse(undo.refusal(snapshot, obstacle)),
        None => BeginDecision::begin_from_snapshot(snapshot, undo),
    })
}

/// The image of the pods that a rollout has not reached, or else the one that the journal knows.
fn previous_image(snapshot: &Snapshot, last_change: Option<&ImageChange>) -> Option<String> {
    let set = snapshot.target_workload();
    let template = &set.pod_layout.image;
    let last_change = last_change.filter(|change| change.to == *template);
    if last_change.is_some_and(|change| change.is_undo) {
        return Some(template.clone());
    }

    let members = snapshot.members.keys();
    let other_image = members
        .filter(|member| set.owns_member(**member))
        .filter_map(|member| Some(&snapshot.server_container_of(*member)?.image))
        .find(|image| *image != template);
    let has_template_of_old_pods =
        set.is_stateful_set() && set.current_revision == set.update_revision;
    match other_image {
        Some(_) if has_template_of_old_pods => Some(template.clone()),
        Some(image) => Some(image.clone()),
        None => Some(last_change?.from.clone()),
    }
}

fn known_series(snapshot: &Snapshot, request: &UpgradeRequest, image: &str) -> Option<Series> {
    let recorded = request.last_change.as_ref().and_then(|change| {
        if change.to == image {
            change.to_series
        } else {
            change.from_series.filter(|_| change.from == image)
        }
    });
    snapshot.series_of_image(image).or(recorded)
}

fn has_tried(snapshot: &Snapshot, member: Ordinal) -> bool {
    responding_server(snapshot, member).is_some()
        || why_not_starting(snapshot, member).is_some()
        || member_pod(snapshot, member).is_some_and(|pod| {
            seconds_since(snapshot.taken_at, pod.created_at) >= FIRST_ATTEMPT_SECONDS
        })
}

/// Whether an ordinary rollout can replace the pod, which requires it to be healthy.
fn is_serving(snapshot: &Snapshot, member: Ordinal) -> bool {
    member_pod(snapshot, member).is_some_and(|pod| pod.is_ready)
        && responding_server(snapshot, member).is_some_and(|server| {
            (server.galera.as_ref()).is_none_or(|galera| galera.status.is_primary())
                && server.channels.iter().all(ReplicationChannel::is_running)
        })
}

/// The topology, which the pods that are down may not reveal.
fn find_topology(
    snapshot: &Snapshot,
    held: &BTreeSet<Ordinal>,
) -> Result<ExpectedTopology, PreconditionFailure> {
    let is_down = |member: &Ordinal| responding_server(snapshot, *member).is_none();
    let down = held.iter().copied().filter(is_down).collect();
    match ExpectedTopology::from_snapshot(snapshot, "upgrade", &down) {
        Err(PreconditionFailure::MissingInformation(_)) if snapshot.desired_member_count() == 1 => {
            Ok(ExpectedTopology::SingleServer)
        }
        Err(PreconditionFailure::MissingInformation(why)) => find_replication_primary(snapshot)
            .filter(|primary| held.contains(primary) || !is_down(primary))
            .map(|primary| ExpectedTopology::Replication {
                primary,
                was_writable: responding_server(snapshot, primary)
                    .is_none_or(|server| !server.read_only),
            })
            .ok_or_else(|| why.into()),
        result => result,
    }
}

impl Canary {
    fn new(snapshot: &Snapshot, ordinal: Ordinal, may_be_newer: bool) -> Self {
        let options = galera_state_of(snapshot, ordinal).map(|galera| &galera.provider_options);
        Self {
            ordinal,
            newer_pod_since: member_pod(snapshot, ordinal)
                .filter(|_| may_be_newer)
                .map(|pod| pod.created_at),
            may_have_run: may_be_newer
                && snapshot
                    .server_container_of(ordinal)
                    .is_some_and(Container::has_run),
            has_newer_data: may_be_newer && responding_server(snapshot, ordinal).is_some(),
            quorum_weight: options.and_then(|options| options.get("pc.weight")?.parse().ok()),
            volume: None,
            rebuild: None,
            is_erased: false,
        }
    }
}
