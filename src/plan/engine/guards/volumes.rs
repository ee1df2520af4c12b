//! The guards of data: it outlives its pod, and a copy of it is sound and fits.

use diagnose::replication::copy_source::ensure_replica_is_sound;
use diagnose::replication::errant::find_replication_primary;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::NO_CLAIM;
use diagnose::report::rules::primary::{CANNOT_REBUILD_REPLICA, KEYS_IN_DATADIR};
use diagnose::volumes::pod_loss::{
    doomed_claims, doomed_claims_refusal, ephemeral_data_refusal, returns_with_next_pod,
};
use model::cluster::folders::{FolderContents, StorageMedium, find_mount, is_within_folder};
use model::cluster::member_lookup::{member_datadir_state, member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::VolumeSource;
use model::names::Ordinal;

use crate::engine::checks::donor::bytes_needed_for_copy;
use crate::engine::decision::action::Action;
use crate::engine::decision::effect::Effect;

use super::{Impact, Objection};

/// Safety B2, B3 and B11.
pub(super) fn keep_data(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let off_pvc =
        |it| ephemeral_data_refusal(snapshot, it).or_else(|| other_node_refusal(snapshot, it));
    if let Some(refusal) = impact
        .stopped()
        .into_iter()
        .filter(|it| !impact.has(Effect::Relocates(*it)))
        .find_map(off_pvc)
    {
        return Ok(Some(Objection::Refusal(refusal)));
    }

    let (mut members, mut mounted) = (Vec::new(), Vec::new());
    for effect in &impact.effects {
        match *effect {
            // The remaining members then have the only current copies.
            Effect::Removes(it) if impact.may_serve(it) => {
                members.extend(snapshot.desired_ordinals());
            }
            Effect::Replaces(it) | Effect::Holds(it) | Effect::Starts(it) | Effect::Removes(it) => {
                members.push(it);
            }
            Effect::Mounts(it) => mounted.push(it),
            Effect::Copies { .. }
            | Effect::Opens(_)
            | Effect::BlocksWrites(_)
            | Effect::Relocates(_)
            | Effect::ResumesOperator => {}
        }
    }

    // No further pod can mount a PVC that is being deleted.
    let mut claims = doomed_claims(snapshot, &mounted)?;
    members.retain(|it| !mounted.contains(it));
    let others = doomed_claims(snapshot, &members)?.into_iter();
    claims.extend(others.filter(|it| !returns_with_next_pod(snapshot, it)));
    claims.retain(|it| !impact.deletes_pvc(&it.uid));
    Ok(doomed_claims_refusal(snapshot, &claims).map(Objection::Refusal))
}

pub(super) fn keep_data_from_operator(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    // A user who may not list PVCs must still be able to resume the operator.
    if !impact.has(Effect::ResumesOperator)
        || matches!(
            snapshot.objects.claims.required(),
            Err(Why::Forbidden { .. })
        )
    {
        return Ok(None);
    }
    let mut claims = doomed_claims(snapshot, &Vec::from_iter(snapshot.desired_ordinals()))?;
    claims.retain(|it| {
        !returns_with_next_pod(snapshot, it)
            && !snapshot.is_node_down(it)
            && !impact.deletes_pvc(&it.uid)
    });
    let reason = "mariadb-operator may replace the pod as soon as it is resumed".to_owned();
    Ok(doomed_claims_refusal(snapshot, &claims)
        .map(|it| Objection::Refusal(it.with_evidence([reason]))))
}

fn other_node_refusal(snapshot: &Snapshot, member: Ordinal) -> Option<Refusal> {
    let folder = snapshot.server_folders(member).into_iter().find(|it| {
        matches!(
            it.medium,
            StorageMedium::HostPath {
                is_pod_pinned_to_node: false,
                ..
            }
        )
    })?;
    let set = snapshot.workload_of(member);
    let summary = format!(
        "a pod of {} may start on another node, without its data",
        set.name
    );
    let refusal = Refusal::new(&NO_CLAIM, summary)
        .with_evidence([format!("{} is on: {}", folder.path, folder.medium)]);

    Some(match &member_pod(snapshot, member)?.node {
        Some(node) if set.replicas == 1 => refusal.with_command(NextCommand::merge_into_spec(
            set,
            serde_json::json!(
                {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": node}}}}
            ),
        )),
        _ => refusal,
    })
}

pub(super) fn require_sound_donor(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    Ok(impact.copies().find_map(|(donor, _)| {
        let primary = find_replication_primary(snapshot);
        responding_server(snapshot, donor)
            .filter(|it| !it.channels.is_empty() && primary != Some(donor))?;
        let flaw = ensure_replica_is_sound(snapshot, donor, primary).err()?;
        Some(Objection::Wait(format!(
            "{} cannot be copied: {flaw}",
            snapshot.pod_name(donor)
        )))
    }))
}

pub(super) fn keep_encryption_keys(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let Some((file, is_in_datadir)) = snapshot.servers_by_member().find_map(|(member, server)| {
        let file = server.key_file.as_ref()?;
        let mount = find_mount(&snapshot.layout_of(member).mounts, file, None)?;
        let is_own_volume = mount.source == VolumeSource::Claim && mount.shared_pvc_name.is_none();
        let datadir = server.folders.get(&FolderContents::Data);
        is_own_volume.then(|| {
            (
                file,
                datadir.is_some_and(|datadir| is_within_folder(file, datadir)),
            )
        })
    }) else {
        return Ok(None);
    };

    let added = impact.effects.iter().find_map(|effect| match *effect {
        Effect::Starts(member) if !snapshot.is_desired(member) => Some(member),
        _ => None,
    });
    let emptied = snapshot.desired_ordinals().find(|member| {
        let set = snapshot.workload_of(*member);
        let is_marked = |action: &Action| {
            matches!(action, Action::InvalidateGaleraPosition { ordinal, .. } if ordinal == member)
        };
        let loses_volume = snapshot.known_claims().any(|claim| {
            set.ordinal_with_data_in(claim) == Some(*member) && impact.deletes_pvc(&claim.uid)
        });
        loses_volume || (is_in_datadir && impact.actions().any(is_marked))
    });
    Ok(added.or(emptied).map(|member| {
        let summary = format!(
            "{} would be left without the encryption keys, which are on the volumes of the servers",
            snapshot.pod_name(member)
        );
        Objection::Refusal(Refusal::new(&KEYS_IN_DATADIR, summary).with_evidence([
            format!("file_key_management_filename: {file}"),
            "mount that file from a Secret, let the option name it there, and repeat this command"
                .to_owned(),
        ]))
    }))
}

pub(super) fn require_room(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    Ok(impact.copies().find_map(|(donor, member)| {
        let needed_bytes = bytes_needed_for_copy(snapshot, donor)?;
        let space = &member_datadir_state(snapshot, member)?.disk_space;
        let missing_bytes = needed_bytes
            .checked_sub(space.available_bytes)
            .filter(|it| *it > 0)?;

        let pod = snapshot.pod_name(member);
        let summary = format!("the volume of {pod} has no room for a copy beside the old data");
        let size_gib = (space.total_bytes + missing_bytes).div_ceil(1 << 30);
        let refusal = Refusal::new(&CANNOT_REBUILD_REPLICA, summary)
            .with_evidence([
                format!("space for the copy: {} MiB", needed_bytes >> 20),
                format!("free: {} MiB", space.available_bytes >> 20),
            ])
            .suggest(
                Verb::ExpandPvcs,
                &format!("{} --size {size_gib}Gi", member.workload_name()),
            );
        Some(Objection::Refusal(refusal))
    }))
}
