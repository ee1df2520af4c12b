//! Which pods have to be replaced, and why that may be refused.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnose::evidence::exit::database_container;
use diagnose::evidence::start_fault::upgrade_to_rejoin;
use diagnose::manager::rollout::RolloutSettings;
use diagnose::report::command::Verb;
use diagnose::report::finding::Severity;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::galera::BOOTSTRAP_SWITCH;
use diagnose::report::rules::kubernetes::SERVER_OLDER_THAN_DATA;
use diagnose::report::rules::managers::MAINTENANCE_BLOCKS_CLIENTS;
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::replication::INDEPENDENT;
use diagnose::report::rules::storage::VOLUME_REPLACED;
use diagnose::verdict::compute_verdict_ignoring_sessions;
use diagnose::volumes::data_volume::node_holding_data;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::replication_source::external_replica_count;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Pod;
use model::names::Ordinal;

use diagnose::manager;

use super::{Upgrade, stages, versions};
use crate::engine::checks::expected_topology::permanent_start_failure;
use crate::engine::decision::Note;
use crate::engine::decision::action_results::ImageTestResult;

/// How long a primary may keep listing a replica whose pod is gone.
const STALE_REPLICA_TIME: Duration = Duration::from_secs(120);

/// Why a pod's server does not start, if waiting will not help.
pub(super) fn why_not_starting(snapshot: &Snapshot, ordinal: Ordinal) -> Option<String> {
    permanent_start_failure(snapshot, ordinal).or_else(|| snapshot.describe_start_loop(ordinal))
}

/// Whether the pod of this ordinal was created from the newest template.
pub(crate) fn has_newest_pod_template(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    let pod = member_pod(snapshot, ordinal);
    pod.is_some_and(|pod| {
        pod.revision.as_ref() == Some(&snapshot.workload_of(ordinal).update_revision)
    })
}

pub(crate) fn runs_image(snapshot: &Snapshot, ordinal: Ordinal, image: &str) -> bool {
    let container = snapshot
        .members
        .get(&ordinal)
        .and_then(|member| database_container(snapshot, member));
    container.is_some_and(|container| container.image == image)
}

pub(crate) fn template_image(snapshot: &Snapshot) -> &str {
    &snapshot.target_workload().pod_layout.image
}

/// The pods at or above the partition of `target` that still have to be replaced, the highest
/// ordinal first.
pub(crate) fn outdated_pods(snapshot: &Snapshot, target: &RolloutSettings) -> Vec<Ordinal> {
    let set = snapshot.target_workload();
    let current_partition =
        RolloutSettings::from_snapshot(snapshot).map_or(0, |current| current.partition);
    let is_not_deleted = |pod: &&Pod| pod.deletion_timestamp.is_none();
    let matches_target =
        |ordinal: Ordinal| match member_pod(snapshot, ordinal).filter(is_not_deleted) {
            // The pod will be created again: from the new template, or from the old one if the
            // partition holds it back.
            None => {
                set.pod_layout.image == target.image
                    && ordinal.number() >= set.start_ordinal + current_partition
            }
            // The revision that the template gets with another image is not known yet.
            Some(_) if set.pod_layout.image == target.image => {
                has_newest_pod_template(snapshot, ordinal)
            }
            Some(_) => runs_image(snapshot, ordinal, &target.image),
        };

    let mut outdated: Vec<Ordinal> = set
        .desired_ordinals()
        .filter(|ordinal| {
            ordinal.number() >= set.start_ordinal + target.partition && !matches_target(*ordinal)
        })
        .collect();
    outdated.reverse();
    outdated
}

/// Returns the pods in `outdated` that cannot start after an earlier rollout gave them a newer pod
/// template, or that are too old to join. An upgrade to another image may fix them.
pub(crate) fn pods_failing_to_start(
    snapshot: &Snapshot,
    outdated: &[Ordinal],
) -> BTreeSet<Ordinal> {
    let has_newer_revision = |ordinal: &Ordinal| {
        let pod = member_pod(snapshot, *ordinal);
        pod.is_some_and(|pod| {
            // A Deployment does not record which revision has worked.
            let set = snapshot.target_workload();
            !set.is_stateful_set() || pod.revision.as_ref() != Some(&set.current_revision)
        })
    };

    outdated
        .iter()
        .copied()
        .filter(|ordinal| {
            has_newer_revision(ordinal) && why_not_starting(snapshot, *ordinal).is_some()
                || upgrade_to_rejoin(snapshot, *ordinal).is_some()
        })
        .collect()
}

/// Returns the path of the Galera library that the servers load, if the library comes from their
/// image and not from a mounted volume.
pub(crate) fn galera_provider_in_image(snapshot: &Snapshot) -> Option<String> {
    let mut galera = snapshot
        .expected_members_of_target()
        .filter_map(|(ordinal, _)| responding_server(snapshot, ordinal)?.galera.as_ref());
    let provider = galera.find_map(|galera| galera.provider_path.clone())?;

    let mounts = &snapshot.target_workload().pod_layout.mounts;
    let is_mounted = mounts
        .iter()
        .any(|mount| std::path::Path::new(&provider).starts_with(&mount.path));
    (!is_mounted).then_some(provider)
}

/// The pods that have the new image, the highest ordinal first: an abort has to replace them.
pub(crate) fn pods_with_new_image(snapshot: &Snapshot, upgrade: &Upgrade) -> Vec<Ordinal> {
    if upgrade.from.image == upgrade.to.image {
        return Vec::new();
    }

    let set = snapshot.target_workload();
    let mut replaced: Vec<Ordinal> = set
        .desired_ordinals()
        .filter(|ordinal| runs_image(snapshot, *ordinal, &upgrade.to.image))
        .collect();
    replaced.reverse();
    replaced
}

/// Returns the rollout partition with which an upgrade starts. Normally it is high enough that no
/// pod is replaced yet.
///
/// The exception is a pod that already has a newer template and cannot start. Below the partition,
/// that pod would be recreated with the old image, on data that a newer server may have opened.
pub(crate) fn initial_partition(
    snapshot: &Snapshot,
    broken: &BTreeSet<Ordinal>,
    target: &RolloutSettings,
) -> u32 {
    let set = snapshot.target_workload();
    let updated: Vec<Ordinal> = set
        .desired_ordinals()
        .filter(|ordinal| has_newest_pod_template(snapshot, *ordinal))
        .collect();
    let has_mixed_revisions = set.current_revision != set.update_revision;

    match (&updated[..], broken.first()) {
        ([only], Some(ordinal))
            if only == ordinal
                && has_mixed_revisions
                && !is_rollback_to_old_image(snapshot, target) =>
        {
            ordinal.number() - set.start_ordinal
        }
        _ => set.replicas,
    }
}

/// Whether rolling out `target` is a rollback: its image is the one that the pods from before the
/// last rollout still run.
fn is_rollback_to_old_image(snapshot: &Snapshot, target: &RolloutSettings) -> bool {
    snapshot.expected_members_of_target().any(|(ordinal, _)| {
        !has_newest_pod_template(snapshot, ordinal) && runs_image(snapshot, ordinal, &target.image)
    })
}

/// Refuses an upgrade if the `status` command would report an error (safety D4). This includes
/// errors that leave all members healthy, such as a full volume or a setting that forces a
/// bootstrap. Missing facts, independent servers, unused volumes and the operator's maintenance mode
/// do not count, nor does a downgrade, which the upgrade corrects.
pub(crate) fn status_error_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    let verdict = compute_verdict_ignoring_sessions(snapshot);
    // The upgrade removes the second pod of a stalled rollout.
    let set = snapshot.target_workload();
    let second_pod = set
        .has_stalled_rollout()
        .then(|| snapshot.pod_name(set.ordinal(1)));
    let mut errors = verdict.findings.iter().filter(|finding| {
        finding.rule.severity == Severity::Error
            && ![
                &INDEPENDENT,
                &SERVER_OLDER_THAN_DATA,
                &VOLUME_REPLACED,
                &MAINTENANCE_BLOCKS_CLIENTS,
            ]
            .contains(&finding.rule)
            && second_pod
                .as_ref()
                .is_none_or(|pod| !finding.pods.contains(pod))
            && !finding.rule.is_about_missing_fact()
    });
    let worst = errors.next()?;
    // Unlike other errors, this one does not pass by itself.
    if worst.rule == &BOOTSTRAP_SWITCH {
        return Some(Refusal::from_finding(worst));
    }

    let name = &snapshot.target.name;
    let summary = format!(
        "{name} has an error, so no pod of it is replaced: {}",
        worst.summary
    );
    let because = std::iter::once(worst)
        .chain(errors)
        .map(|finding| format!("{}: {}", finding.rule.code, finding.summary));
    Some(
        Refusal::new(&rules::UNHEALTHY_FOR_RESTART, summary)
            .mark_as_transient()
            .with_evidence(because)
            .suggest(Verb::Status, name),
    )
}

/// The switchover needed before the first pod is upgraded in a cluster without an operator, as
/// `(current primary, lowest ordinal)`. A primary must not be newer than its replicas, and
/// Kubernetes replaces the lowest ordinal last (safety D3).
pub(crate) fn required_switchover_from_and_to(
    snapshot: &Snapshot,
    primary: Ordinal,
    outdated: &[Ordinal],
    image: &str,
) -> Option<(Ordinal, Ordinal)> {
    let lowest = snapshot
        .workload_of(primary)
        .desired_ordinals()
        .next()
        .filter(|lowest| *lowest != primary)?;
    let stays_older = |ordinal: Ordinal| {
        let is_upgraded =
            has_newest_pod_template(snapshot, ordinal) && runs_image(snapshot, ordinal, image);
        ordinal < primary && (outdated.contains(&ordinal) || !is_upgraded)
    };
    let is_required = !manager::operator_manages_replication_roles(snapshot)
        && outdated.contains(&primary)
        && snapshot
            .workload_of(primary)
            .desired_ordinals()
            .any(stays_older);
    is_required.then_some((primary, lowest))
}

/// Refuses if the `outdated` pods must not be replaced, for example because they could not start
/// again.
pub(crate) fn unsafe_pod_replacement_refusal(
    snapshot: &Snapshot,
    outdated: &[Ordinal],
    broken: &BTreeSet<Ordinal>,
    target: &RolloutSettings,
) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;

    // The other new pods would be replaced again, and the partition could not release them one at a
    // time.
    let other_updated_count = snapshot
        .expected_members_of_target()
        .filter(|(ordinal, _)| {
            has_newest_pod_template(snapshot, *ordinal) && !broken.contains(ordinal)
        })
        .count();
    let changes_image_mid_rollout =
        set.pod_layout.image != target.image && set.current_revision != set.update_revision;
    if !broken.is_empty()
        && changes_image_mid_rollout
        && other_updated_count > 0
        && !is_rollback_to_old_image(snapshot, target)
    {
        let pods = snapshot.pod_names(broken.iter());
        let summary = format!(
            "{} does not start, and other pods run the same image",
            pods.join(", ")
        );
        let old_member = snapshot
            .expected_members_of_target()
            .find(|(ordinal, _)| !has_newest_pod_template(snapshot, *ordinal));
        let old_image = old_member
            .and_then(|(_, member)| database_container(snapshot, member))
            .map(|container| container.image.clone());
        let refusal = Refusal::new(&rules::DOES_NOT_COME_UP, summary).with_evidence(
            broken
                .iter()
                .filter_map(|ordinal| why_not_starting(snapshot, *ordinal)),
        );
        if let Some(upgrade) = broken
            .iter()
            .find_map(|it| upgrade_to_rejoin(snapshot, *it))
        {
            return Some(refusal.with_command(upgrade));
        }
        return Some(match old_image {
            Some(image) => refusal.suggest(Verb::Upgrade, &format!("{name} --image {image}")),
            None => refusal,
        });
    }

    let nodes = snapshot.objects.nodes.known();
    outdated
        .iter()
        .filter(|ordinal| !broken.contains(ordinal))
        .find_map(|ordinal| {
            let pod = member_pod(snapshot, *ordinal)?;
            let node = nodes?
                .iter()
                .find(|node| Some(&node.name) == pod.node.as_ref() && node.is_cordoned)?;
            let pinned_claim = snapshot.objects.claims.known()?.iter().find(|claim| {
                pod.claim_names.contains(&claim.name)
                    && node_holding_data(snapshot, claim).is_some()
            })?;
            let summary = format!(
                "{} could not start again: its node {} is cordoned, and its volume may be there",
                pod.name, node.name
            );
            Some(
                Refusal::new(&rules::UNHEALTHY_FOR_RESTART, summary)
                    .with_evidence([
                        format!("spec.unschedulable of node {}: true", node.name),
                        format!("node of PVC {}: {}", pinned_claim.name, node.name),
                    ])
                    .suggest_kubectl(&format!("uncordon {}", node.name)),
            )
        })
}

/// Refuses to continue if an upgraded pod cannot start, or runs a different version than the new
/// image reported in its test before the upgrade.
pub(crate) fn faulty_upgraded_pod_refusal(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;
    let replaced = || {
        set.desired_ordinals().filter(|ordinal| {
            has_newest_pod_template(snapshot, *ordinal) && set.pod_layout.image == upgrade.to.image
        })
    };

    if let Some((ordinal, why)) =
        replaced().find_map(|ordinal| Some((ordinal, why_not_starting(snapshot, ordinal)?)))
    {
        let pod = snapshot.pod_name(ordinal);
        let summary = format!(
            "{pod} does not start with {}; no other pod is replaced",
            upgrade.to.image
        );
        let mut refusal = Refusal::new(&rules::DOES_NOT_COME_UP, summary)
            .with_evidence([format!("{pod}: {why}")]);
        if let Some(command) = upgrade_to_rejoin(snapshot, ordinal) {
            refusal = refusal.with_command(command);
        } else if upgrade.is_undo {
            refusal = refusal.suggest(Verb::GiveUp, name);
        } else {
            refusal = refusal.suggest(Verb::Upgrade, &format!("{name} --undo"));
        }
        return Some(
            refusal.suggest_kubectl(&match snapshot.stuck_start(ordinal) {
                Some(start) => format!("logs {pod} -c {} --tail=50", start.container),
                None => format!("logs {pod} --previous"),
            }),
        );
    }

    let Some(ImageTestResult::ReportedVersion(version)) = &upgrade.image_test_result else {
        return None;
    };
    let with_other_version = |ordinal: Ordinal| {
        let running_version = &responding_server(snapshot, ordinal)?.version;
        (runs_image(snapshot, ordinal, &upgrade.to.image)
            && upgrade.from.image != upgrade.to.image
            && running_version != version)
            .then(|| (ordinal, running_version.clone()))
    };

    let (ordinal, running_version) = replaced().find_map(with_other_version)?;
    let pod = snapshot.pod_name(ordinal);
    let summary = format!(
        "{pod} runs {running_version}, but {} was {version} when it was tried: the name refers to several images",
        upgrade.to.image
    );
    Some(
        Refusal::new(&rules::DOES_NOT_COME_UP, summary)
            .with_evidence([format!("version of {pod}: {running_version}")]),
    )
}

/// Returns the notes that are shown to the user before they confirm an upgrade.
pub(crate) fn upgrade_notes(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
    outdated: &[Ordinal],
) -> Vec<Note> {
    let set = snapshot.target_workload();
    let mut notes = Vec::new();
    if outdated.is_empty() {
        return notes;
    }

    let is_too_old = |ordinal: &Ordinal| upgrade_to_rejoin(snapshot, *ordinal).is_some();
    let crosses_series = upgrade.changes_series() && !upgrade.is_undo;
    let later_stages = stages::later_stages_note(snapshot, upgrade);
    if upgrade.raises_galera_protocol(snapshot) || outdated.iter().any(is_too_old) {
        notes.push(Note::undo(
            "Only by a restore, once the old version cannot join any more.",
        ));
    } else if crosses_series {
        let condition = match upgrade.target_series() {
            Some(_) => "This is a new series.",
            None => "This may be a new series.",
        };
        notes.push(Note::undo(if upgrade.to.partition > 0 || later_stages.is_some() {
            format!("{condition} `upgrade --undo` then copies the data again from a pod that was held back.")
        } else {
            format!("{condition} Once it has opened the data of the last pod, only a restore brings the old one back.")
        }));
    }
    if crosses_series {
        let backup = manager::rollout::backup_status_note(snapshot);
        notes.push(Note::data(format!("No row is lost. {backup}")));
    }

    let mut warnings = Vec::from_iter(versions::other_containers_note(snapshot, upgrade));
    warnings.extend(versions::galera_protocol_note(snapshot, upgrade));
    if crosses_series && upgrade.is_galera() && upgrade.to.partition == 1 {
        warnings.push(format!(
            "Once {} stops, the old series may be unable to join again: the upgrade then has to be finished.",
            snapshot.pod_name(set.first_ordinal())
        ));
    } else if crosses_series && upgrade.is_galera() && upgrade.to.partition > 1 {
        warnings.push(
            "Older members must not copy a canary, so wsrep_sst_donor is set until the upgrade ends. After a crash, run `status`."
                .to_owned(),
        );
    }
    warnings.extend(versions::gtid_reset_note(snapshot, upgrade, outdated));
    if crosses_series && snapshot.desired_member_count() > 1 {
        warnings.push(
            "While versions are mixed, do not change tables: a statement that only the newer servers know fails unseen on the others."
                .to_owned(),
        );
    }
    warnings.extend(external_replicas_note(snapshot, upgrade, outdated));
    warnings.extend((upgrade.writable_replicas).plan_notes(snapshot, upgrade.topology));
    notes.extend(warnings.into_iter().map(Note::warning));

    notes.extend(upgrade.operator_recovery_note(snapshot));
    notes.extend(later_stages.map(Note::detail));
    notes.extend(ist_or_sst_note(snapshot, outdated, crosses_series));
    if let Some(probe) = &set.pod_layout.liveness_probe
        && set.pod_layout.startup_probe.is_none()
    {
        notes.push(Note::detail(format!(
            "The liveness probe ends a start after {} s: an SST that takes longer never completes.",
            probe.seconds_until_kill()
        )));
    }

    notes
}

/// A note that replicas outside this StatefulSet must not be older than their primary, and that the
/// plugin does not check them.
fn external_replicas_note(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
    outdated: &[Ordinal],
) -> Option<String> {
    let primary = upgrade
        .topology
        .primary()
        .filter(|primary| outdated.contains(primary))?;
    // With a new server id at each start, a restarted replica is listed twice for a while.
    let has_just_started = |ordinal: &Ordinal| {
        *ordinal != primary
            && responding_server(snapshot, *ordinal)
                .is_some_and(|it| it.uptime < STALE_REPLICA_TIME)
    };
    let restarted_count = snapshot.desired_ordinals().filter(has_just_started).count();
    let replicas = external_replica_count(snapshot, primary).saturating_sub(restarted_count);
    (replicas > 0).then(|| {
        let pod = snapshot.pod_name(primary);
        let image = &upgrade.to.image;
        format!(
            "Replicas outside of this StatefulSet replicate from {pod} ({replicas} connected). Upgrade them to {image} first: a replica \
             must not be older than its primary."
        )
    })
}

/// A note on whether Galera members rejoin by IST or SST, according to the write set cache of the
/// donors.
fn ist_or_sst_note(
    snapshot: &Snapshot,
    outdated: &[Ordinal],
    crosses_series: bool,
) -> Option<Note> {
    let groups = GaleraComponents::from_snapshot(snapshot);
    let component = groups.primary_components().next()?;
    let status = |ordinal: &Ordinal| {
        responding_server(snapshot, *ordinal)?
            .galera
            .as_ref()
            .map(|galera| &galera.status)
    };
    let cached_write_sets = |donor: &Ordinal| {
        let status = status(donor)?;
        Some(status.last_committed?.saturating_sub(status.cached_downto?))
    };

    let fewest_cached = outdated
        .iter()
        .map(|joiner| {
            component
                .ordinals
                .iter()
                .filter(|donor| *donor != joiner)
                .filter_map(cached_write_sets)
                .max()
        })
        .min()??;

    Some(if fewest_cached == 0 {
        let series_clause = if crosses_series {
            ", and between two series that is not supported"
        } else {
            ""
        };
        Note::warning_if(
            crosses_series,
            format!(
                "No donor has cached write sets, so each pod may need an SST after its restart{series_clause}."
            ),
        )
    } else {
        Note::detail(format!(
            "Each pod rejoins by IST, not SST, if the writes during its restart fit into a \
             donor's gcache. That has about {fewest_cached} write sets now, and room for more \
             unless it has reached gcache.size."
        ))
    })
}
