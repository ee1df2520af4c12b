//! Observes the data directories of a whole StatefulSet, including ordinals without a pod and
//! crash-looping containers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};

use api::exec::pod_log::{LogPart, read_log_tail};
use api::lookup::disruption::get_local_volumes;
use api::objects::{NamespaceScope, PodFilter, get_nodes, list_claims, list_pods};
use api::{Api, Password, PodRef};
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, Why};
use model::failure::Failure;
use model::galera::recovered::{RecoveredBy, RecoveredPosition, recovered_position_if_still_valid};
use model::kubernetes::{ContainerState, Node, Pod};
use model::names::{Ordinal, Target};

use super::members::{owned_pods, sample_pod};
use crate::objects::assemble;
use crate::options::ObserveOptions;
use crate::probe::{ProbeMode, probe_script_with_password};

/// The pause between two polls of crash-looping containers.
const CRASH_LOOP_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The limit on the number of members when gaps between PVC ordinals are counted as members. A
/// PVC's name may contain an arbitrarily high ordinal, but no real Galera cluster is larger than
/// this.
const MAX_INFERRED_MEMBERS: usize = 64;
/// How many lines at the end of a log are searched for the recovered position.
const LOG_LINES: i64 = 2000;

/// Like [`crate::observe_cluster`], but includes a member for every ordinal that has a PVC, even if
/// the StatefulSet is scaled down below that ordinal.
pub async fn observe_datadirs(
    api: &Api,
    target: &Target,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    let claims = list_claims(api, NamespaceScope::Namespace(&target.namespace));
    let (snapshot, claims) = join(
        crate::observe_stateful_set(api, target, observe_options),
        claims,
    )
    .await;
    let mut snapshot = snapshot?;

    let set = snapshot.target_workload();
    let claims = claims.map(|mut found| {
        let mut claims = found.remove(&target.namespace).unwrap_or_default();
        claims.retain(|claim| set.ordinal_of_claim(&claim.name).is_some());
        claims
    });

    let claimed = claims
        .known_items()
        .filter_map(|claim| set.ordinal_with_data_in(claim));
    let ordinals: BTreeSet<Ordinal> = claimed.chain(snapshot.members.keys().copied()).collect();

    for ordinal in fill_ordinal_gaps(&ordinals, set.start_ordinal) {
        let why = Why::NotRunning(format!("there is no pod {}", ordinal.name()));
        let without_pod = Member {
            pod: None,
            server: Fact::Unknown(why.clone()),
            data_dir: Fact::Unknown(why),
        };
        snapshot.members.entry(ordinal).or_insert(without_pod);
    }

    snapshot.objects.claims = claims;
    Ok(snapshot)
}

/// Returns `ordinals` plus the missing ones between `start` and the highest. A missing ordinal is a
/// member whose volume is gone, which would otherwise be invisible in a StatefulSet scaled to 0.
fn fill_ordinal_gaps(ordinals: &BTreeSet<Ordinal>, start: u32) -> BTreeSet<Ordinal> {
    let Some(last) = ordinals.last() else {
        return BTreeSet::new();
    };
    let gaps = (start..last.number())
        .take(MAX_INFERRED_MEMBERS)
        .map(|number| last.with_number(number));
    gaps.chain(ordinals.iter().copied()).collect()
}

/// Finds the node of each local volume of these members, as a map by PVC name. This is needed when
/// a member has no pod that shows its node. PVCs that cannot be read are omitted.
pub async fn find_volume_nodes(
    api: &Api,
    snapshot: &Snapshot,
    ordinals: impl Iterator<Item = Ordinal>,
    limit: Duration,
) -> BTreeMap<String, Node> {
    let set = snapshot.target_workload();
    let wanted: BTreeSet<String> = ordinals
        .flat_map(|ordinal| set.claim_names(ordinal))
        .collect();
    let claims = snapshot
        .known_claims()
        .filter(|claim| wanted.contains(&claim.name));
    let volumes: BTreeMap<&str, &str> = claims
        .filter_map(|claim| Some((claim.volume_name.as_deref()?, claim.name.as_str())))
        .collect();

    let found = async {
        let local = get_local_volumes(api, volumes.keys().copied())
            .await
            .known()
            .cloned()
            .unwrap_or_default();
        let on_single_node = local
            .iter()
            .filter_map(|volume| match volume.nodes.as_slice() {
                [node] => Some((volumes[volume.name.as_str()].to_owned(), node.as_str())),
                _ => None,
            });
        let by_claim: BTreeMap<String, &str> = on_single_node.collect();
        let names: BTreeSet<&str> = by_claim.values().copied().collect();

        let nodes = get_nodes(api, names)
            .await
            .known()
            .cloned()
            .unwrap_or_default();
        let with_node = |(claim, name): (String, &str)| {
            Some((claim, nodes.iter().find(|node| node.name == name)?.clone()))
        };
        by_claim.into_iter().filter_map(with_node).collect()
    };

    timeout(limit, found).await.unwrap_or_default()
}

/// Polls crash-looping containers for up to `window`, to sample each one during the few seconds in
/// which it runs.
pub async fn sample_crash_looping_members(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
    window: Duration,
) {
    let deadline = Instant::now() + window;
    let layout = &snapshot.target_workload().pod_layout;
    let script = probe_script_with_password(
        layout,
        ProbeMode::Once,
        observe_options.sessions,
        api.db_user(),
        api.password().map(Password::reveal),
    );

    loop {
        let crash_looping: Vec<Ordinal> = snapshot
            .members
            .iter()
            .filter(|(_, member)| is_crash_looping(snapshot, member))
            .map(|(ordinal, _)| *ordinal)
            .collect();
        let (Some(first), Some(last)) = (crash_looping.first(), crash_looping.last()) else {
            return;
        };
        if Instant::now() >= deadline {
            return;
        }

        sleep(CRASH_LOOP_POLL_INTERVAL).await;
        let filter = PodFilter::Ordinals {
            set: &snapshot.target.name,
            ordinals: first.number()..last.number().saturating_add(1),
        };
        // If they cannot be listed now, the next attempt may succeed.
        let Ok(listed) = list_pods(
            api,
            NamespaceScope::Namespace(&snapshot.target.namespace),
            &filter,
        )
        .await
        else {
            continue;
        };
        let pods = owned_pods(snapshot.target_workload(), listed.into_values().flatten());
        let fresh_snapshot = assemble::initial_snapshot(
            snapshot.target_workload().clone(),
            pods,
            observe_options.clock.now(),
        );

        let running = crash_looping.iter().filter(|ordinal| {
            fresh_snapshot
                .members
                .get(ordinal)
                .is_some_and(|member| member.data_dir == Fact::Unknown(Why::NotRequested))
        });
        let checks = running.map(|ordinal| {
            let pod = database_container(snapshot, *ordinal);
            let script = script.as_str();
            async move {
                (
                    *ordinal,
                    sample_pod(api, &pod, script, observe_options).await,
                )
            }
        });
        for (ordinal, sample) in join_all(checks).await {
            // If the container ended during the check, it is checked again.
            if let (Fact::Known(_), Some(member)) =
                (&sample.files, snapshot.members.get_mut(&ordinal))
            {
                member.pod = fresh_snapshot
                    .members
                    .get(&ordinal)
                    .and_then(|member| member.pod.clone());
                (member.server, member.data_dir) = (sample.server, sample.files);
            }
        }
    }
}

/// Whether the member's database container has run before, but is stopped now.
fn is_crash_looping(snapshot: &Snapshot, member: &Member) -> bool {
    let has_run = |pod: &Pod| {
        let name = &snapshot.target_workload().pod_layout.server_container;
        let database = pod
            .containers
            .iter()
            .find(|container| container.name == *name);
        database.is_some_and(|database| {
            let is_stopped = matches!(
                database.state,
                ContainerState::Waiting { .. } | ContainerState::Terminated(_)
            );
            is_stopped && (database.restart_count > 0 || database.last_termination.is_some())
        })
    };
    matches!(member.data_dir, Fact::Unknown(Why::NotRunning(_)))
        && member.pod.as_ref().is_some_and(has_run)
}

fn database_container(snapshot: &Snapshot, ordinal: Ordinal) -> PodRef {
    PodRef {
        namespace: snapshot.target.namespace.clone(),
        name: snapshot.pod_name(ordinal),
        container: snapshot.layout_of(ordinal).server_container.clone(),
    }
}

/// Reads from each member's container log the Galera position that it recovered at its latest
/// start. Members whose log cannot be read are omitted.
pub async fn recovered_positions_in_logs(
    api: &Api,
    snapshot: &Snapshot,
    ordinals: impl IntoIterator<Item = Ordinal>,
) -> BTreeMap<Ordinal, RecoveredPosition> {
    let has_pod =
        |ordinal: &Ordinal| member_pod(snapshot, *ordinal).is_some_and(|pod| pod.node.is_some());
    let reads = ordinals
        .into_iter()
        .filter(has_pod)
        .map(|ordinal| async move {
            let log = read_log_tail(
                api,
                &database_container(snapshot, ordinal),
                LogPart::Latest,
                LOG_LINES,
            )
            .await;
            let position = recovered_position_if_still_valid(log.known()?)?;
            Some((
                ordinal,
                RecoveredPosition {
                    recovered_by: RecoveredBy::PodStartScript,
                    position: Fact::Known(position),
                },
            ))
        });
    join_all(reads).await.into_iter().flatten().collect()
}
