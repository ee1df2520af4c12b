//! Creates new replicas: first the PVCs, then a copy of a healthy replica on them, and only then
//! the pod. A server that started without data would stop with error 1236, or lack rows without an
//! error (safety D2, D5).

use std::collections::{BTreeMap, BTreeSet};

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::volumes::STALE_VOLUME;
use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::checks::donor::{Recipient, choose_donor};
use crate::engine::checks::expected_topology::{
    ExpectedTopology, MAX_LAG_SECONDS, replica_lag_seconds, verify_lag_within,
};
use crate::engine::checks::writable_replicas::demotion_step;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, Plan, Step, StepId};

use super::memo::{ExistingVolumePolicy, ReplicaSeeding, ScaleProcedure, ScaleRequest};
use super::replica_volumes::{self, ReplicaVolumePlan};
use super::scale_out;
use super::steps::{unhealthy_cluster_refusal, with_pvc_retention_steps};

/// Checks whether new replicas can be seeded, and returns the initial state of the seeding.
pub(crate) fn prepare_seeding(
    snapshot: &Snapshot,
    request: &ScaleRequest,
    current: OrdinalRange,
) -> Result<ReplicaSeeding, PreconditionFailure> {
    let topology = match ExpectedTopology::from_snapshot(snapshot, "scale-out", &BTreeSet::new())? {
        // The replicas of this server were removed earlier, and are added again.
        ExpectedTopology::SingleServer => {
            let primary = snapshot.desired_ordinals().next().unwrap_or(current.first);
            let server = responding_server(snapshot, primary)
                .ok_or_else(|| Why::Failed("the only server does not respond".to_owned()))?;
            ExpectedTopology::Replication {
                primary,
                was_writable: !server.read_only,
            }
        }
        formation => formation,
    };

    if let Err(why) = topology.verify_healthy_with_lag(snapshot, &BTreeSet::new(), u64::MAX) {
        return Err(unhealthy_cluster_refusal(snapshot, [why.into()]).into());
    }
    if let Some(refusal) =
        replica_volumes::incomparable_volumes_refusal(snapshot, current, request)?
    {
        return Err(refusal.into());
    }

    let volumes_exist =
        replica_volumes::all_new_ordinals_have_pvcs(snapshot, current, request.replicas)?;
    if !(volumes_exist && request.existing_volume_policy == ExistingVolumePolicy::Reuse)
        && let Err(reasons) = choose_donor(
            snapshot,
            topology.primary(),
            Recipient::New(current.next_above()),
        )
    {
        let name = &snapshot.target.name;
        let summary = format!("no server of {name} can be copied for a new replica");
        let refusal = Refusal::new(&rules::NO_SEED, summary).with_evidence(reasons);
        let arguments = format!("{name} --replicas {} --reuse-pvcs", request.replicas);
        let refusal = if volumes_exist {
            refusal.suggest(Verb::Scale, &arguments)
        } else if snapshot
            .target_workload()
            .pod_layout
            .declared_source_host
            .is_some()
        {
            let caveat = "the pods set up replication themselves, which is complete only if the primary has never purged a binary log";
            refusal
                .with_evidence([caveat.to_owned()])
                .with_command(SpecChange::Scale(request.replicas).of_stateful_set(name))
        } else {
            refusal.suggest(Verb::Status, name)
        };
        return Err(refusal.into());
    }

    if let Some(refusal) = unbound_claims_refusal(snapshot, request.replicas, current)? {
        return Err(refusal.into());
    }

    let operation_id = snapshot.taken_at.to_string();
    Ok(ReplicaSeeding {
        topology,
        first_new_ordinal: current.end(),
        operation_id,
        created_pvc_uids_by_name: BTreeMap::new(),
        seeded_ordinals: BTreeSet::new(),
    })
}

/// Checks that all replicas are replicating, and that the new ones lag no more than the existing
/// ones. The existing replicas may lag by any amount, because under load they may never catch up.
///
/// # Errors
/// A message for the user that says which condition is not met yet.
pub(crate) fn ensure_new_replicas_caught_up(
    snapshot: &Snapshot,
    seeding: &ReplicaSeeding,
) -> Result<(), WaitReason> {
    seeding
        .topology
        .verify_healthy_with_lag(snapshot, &BTreeSet::new(), u64::MAX)?;

    let (old, new): (Vec<Ordinal>, Vec<Ordinal>) =
        snapshot.desired_ordinals().partition(|ordinal| {
            !ordinal.belongs_to(&snapshot.target.name)
                || ordinal.number() < seeding.first_new_ordinal
        });
    let allowed_lag = old
        .into_iter()
        .filter_map(|ordinal| replica_lag_seconds(snapshot, ordinal))
        .max()
        .unwrap_or(0)
        .max(MAX_LAG_SECONDS);

    new.into_iter()
        .try_for_each(|ordinal| verify_lag_within(snapshot, ordinal, allowed_lag))
}

/// The refusal if PVCs at the new ordinals have no volume, so that they cannot be read.
fn unbound_claims_refusal(
    snapshot: &Snapshot,
    replicas: u32,
    current: OrdinalRange,
) -> Result<Option<Refusal>, Why> {
    let set = snapshot.target_workload();
    let name = &snapshot.target.name;
    let new_ordinals = current.end()..current.with_replicas(replicas).end();
    let claims = snapshot.objects.claims.required()?;
    let unbound_claims = claims.iter().filter(|claim| claim.volume_name.is_none());
    let unbound_claims = unbound_claims.filter(|claim| {
        set.ordinal_of_claim(&claim.name)
            .is_some_and(|ordinal| new_ordinals.contains(&ordinal.number()))
    });
    let because: Vec<String> = unbound_claims
        .map(|claim| format!("PVC {}: {}", claim.name, claim.phase))
        .collect();

    Ok((!because.is_empty()).then(|| {
        let summary = format!("PVCs without a volume exist at the ordinals of new replicas of {name}: delete them first");
        let refusal = Refusal::new(&STALE_VOLUME, summary).with_evidence(because);
        refusal.suggest(Verb::ListPvcs, name).suggest(Verb::PrunePvcs, name)
    }))
}

pub(crate) fn decide_replica_scale_out(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    seeding: &ReplicaSeeding,
    current: OrdinalRange,
) -> Result<Decision, Why> {
    if let Err(why) = ensure_new_replicas_caught_up(snapshot, seeding) {
        return Ok(scale_out::wait_for_new_member(
            snapshot, memo, scale, current, why,
        ));
    }

    let ReplicaVolumePlan {
        mut steps,
        reused_ordinals,
        losses: possible_data_losses,
        mut notes,
    } = match replica_volumes::plan_replica_volumes(snapshot, memo, scale, current) {
        Ok(volume_plan) => volume_plan,
        Err(halt) => return halt.into_decision(),
    };

    let mut used_donor = None;
    for replicas in current.replicas..scale.desired_replicas {
        let range = current.with_replicas(replicas);
        if reused_ordinals.contains(&range.next_above()) {
            steps.push(start_new_replica_step(
                snapshot,
                seeding,
                range,
                " on its old volume",
            ));
            continue;
        }

        let recipient = Recipient::New(range.first.with_number(seeding.first_new_ordinal));
        let donor = choose_donor(snapshot, seeding.topology.primary(), recipient)
            .map_err(|reasons| Why::Failed(reasons.join("; ")))?;
        used_donor = Some(donor.0);
        steps.extend(add_replica_steps(snapshot, seeding, donor, range)?);
    }

    notes.extend(seeding_notes(snapshot, memo, seeding, used_donor));
    Ok(Decision::Proceed(Plan {
        steps: with_pvc_retention_steps(snapshot, memo, steps),
        possible_data_losses,
        notes,
        ..Plan::default()
    }))
}

/// The remaining steps that add the next ordinal: create its PVCs, copy the data, and start it.
fn add_replica_steps(
    snapshot: &Snapshot,
    seeding: &ReplicaSeeding,
    (donor, datadir): (Ordinal, &str),
    current: OrdinalRange,
) -> Result<Vec<Step>, Why> {
    let ordinal = current.next_above();
    let pod = snapshot.pod_name(ordinal);
    let source = snapshot.pod_name(donor);

    let claims = snapshot.objects.claims.required()?;
    let is_created = |name: &String| {
        let claim = claims.iter().find(|claim| claim.name == *name);
        claim.is_some_and(|claim| {
            seeding.created_pvc_uids_by_name.get(name) == Some(&claim.uid)
                && claim.deletion_timestamp.is_none()
        })
    };
    let are_claims_created = snapshot
        .server_claim_names(ordinal)
        .all(|name| is_created(&name));

    let mut steps = Vec::new();
    if !are_claims_created {
        let description = format!("create the PVCs of {pod}, as large as those of {source}");
        steps.push(Step::new(
            StepId::CreatePvcs(ordinal),
            description,
            Action::CreatePvcs {
                ordinal,
                size_source_ordinal: donor,
                operation_id: seeding.operation_id.clone(),
            },
        ));
    }
    if !are_claims_created || !seeding.seeded_ordinals.contains(&ordinal) {
        let settings = if seeding.topology.primary() == Some(donor) {
            ""
        } else {
            " and the replication settings"
        };
        let description = (
            format!("copy the data{settings} of {source} to {pod}"),
            " with mariadb-backup, from pod to pod",
        );
        let action = Action::SeedVolume {
            ordinal,
            donor,
            datadir: datadir.to_owned(),
        };
        steps.push(Step::new(StepId::Seed(ordinal), description, action));
    }

    steps.push(start_new_replica_step(snapshot, seeding, current, ""));
    Ok(steps)
}

fn start_new_replica_step(
    snapshot: &Snapshot,
    seeding: &ReplicaSeeding,
    current: OrdinalRange,
    detail: &str,
) -> Step {
    let pod = snapshot.pod_name(current.next_above());
    let primary = seeding.topology.primary().map_or_else(
        || "the primary".to_owned(),
        |primary| snapshot.pod_name(primary),
    );
    let description = (
        format!("start {pod}{detail}"),
        format!(", and wait until it replicates from {primary} and has caught up"),
    );
    Step::change_ordinal_range(
        StepId::Start(vec![current.next_above()]),
        description,
        current,
        current.with_replicas(current.replicas + 1),
    )
}

/// Checks the replica that was added last. Refuses if it cannot replicate, and makes it read-only
/// if necessary.
pub(crate) fn decide_if_new_replica_misconfigured(
    snapshot: &Snapshot,
    memo: &Memo,
    seeding: &ReplicaSeeding,
    current: OrdinalRange,
) -> Option<Decision> {
    let newest = scale_out::newest_added_ordinal(memo, current)?;
    let name = snapshot.pod_name(newest);
    let replica = responding_server(snapshot, newest)?;

    let other_ordinals = snapshot
        .expected_ordinals()
        .filter(|other| *other != newest);
    let same_server_id = other_ordinals
        .filter_map(|other| Some((other, responding_server(snapshot, other)?)))
        .find(|(_, other)| other.server_id == replica.server_id);
    if let Some((duplicate, other)) = same_server_id {
        let summary = format!(
            "{name} has the same server_id as {}: the primary sends data to only one of them",
            snapshot.pod_name(duplicate)
        );
        return Some(Decision::Refuse(broken_replica_refusal(
            snapshot,
            summary,
            format!("server_id of both: {}", other.server_id),
        )));
    }

    // Only errors that do not go away by themselves count.
    let error = replica.channels.iter().find_map(|channel| {
        channel
            .sql_error
            .as_ref()
            .or_else(|| channel.io_error.as_ref().filter(|error| error.code == 1236))
    });
    if let Some(error) = error {
        let summary = format!("{name} cannot replicate from the primary");
        return Some(Decision::Refuse(broken_replica_refusal(
            snapshot,
            summary,
            format!("replication of {name}: {} {}", error.code, error.text),
        )));
    }

    let is_writable_replica = !replica.read_only
        && !replica.channels.is_empty()
        && seeding.topology.primary() != Some(newest);
    is_writable_replica
        .then(|| Decision::Done.with_steps_appended([demotion_step(snapshot, newest)]))
}

fn broken_replica_refusal(snapshot: &Snapshot, summary: String, because: String) -> Refusal {
    let refusal = Refusal::new(&rules::NO_SEED, summary).with_evidence([because]);
    refusal.suggest(Verb::Abort, &snapshot.target.name)
}

/// Returns the notes that are shown with the plan for adding replicas. `used_donor` is the replica
/// whose data is copied.
fn seeding_notes(
    snapshot: &Snapshot,
    memo: &Memo,
    seeding: &ReplicaSeeding,
    used_donor: Option<Ordinal>,
) -> Vec<Note> {
    let mut notes = Vec::new();
    if let Some(donor) = used_donor {
        let data_bytes = member_datadir_state(snapshot, donor).and_then(|disk| disk.data_bytes);
        let size = data_bytes.map_or_else(String::new, |data_bytes| {
            format!(", up to {} MiB", data_bytes >> 20)
        });
        notes.push(Note::detail(format!(
            "The data is copied from {}{size}. That server stays in service. The password of the \
             replication account goes through the API server.",
            snapshot.pod_name(donor),
        )));
    }

    if seeding
        .topology
        .primary()
        .and_then(|primary| responding_server(snapshot, primary))
        .is_some_and(|primary| primary.read_only)
    {
        notes.push(Note::detail("The primary is read-only, and stays so."));
    }
    if memo.was_pvc_retention_delete {
        notes.push(
            Note::detail("whenScaled is Delete. During this operation it is Retain, so that `operation abort` deletes no volume."),
        );
    }

    notes
}

/// The steps that delete the PVCs created for new replicas that never started. No data is lost,
/// because these PVCs hold only a full or partial copy of another replica.
pub(crate) fn delete_unused_claims_steps(snapshot: &Snapshot, scale: &ScaleProcedure) -> Vec<Step> {
    let Some(seeding) = &scale.seeding else {
        return Vec::new();
    };

    let set = snapshot.target_workload();
    let never_started = |name: &str| {
        set.ordinal_of_claim(name).is_some_and(|ordinal| {
            ordinal.number() >= scale.first_unreached_ordinal && !set.includes_ordinal(ordinal)
        })
    };
    let claims = snapshot
        .known_claims()
        .filter(|claim| claim.deletion_timestamp.is_none());

    claims
        .filter(|claim| {
            seeding.created_pvc_uids_by_name.get(&claim.name) == Some(&claim.uid)
                && never_started(&claim.name)
        })
        .map(|claim| {
            let description = (
                format!("delete PVC {}", claim.name),
                ", which was created for a replica that never started",
            );
            let action = Action::DeletePvc {
                name: claim.name.clone(),
                uid: claim.uid.clone(),
            };
            Step::new(StepId::Delete(claim.name.clone()), description, action)
        })
        .collect()
}
