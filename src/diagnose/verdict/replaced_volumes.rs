//! Servers on new PVCs, while the volumes of the deleted ones are kept. Only the user knows which
//! data is wanted: a reservation of the earlier volumes says one thing, an annotation the other.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use model::cluster::folders::StorageMedium;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Claim, Workload, WorkloadKind};
use model::names::Ordinal;
use model::volumes::claims::ReservedVolume;
use sql::statement::session::end_sessions_sql;

use crate::copy::pause::set_read_only_transactions_sql;
use crate::galera::signs::has_signs_of_galera;
use crate::replication::errant::find_replication_primary;
use crate::report::age::{format_age, format_seconds, seconds_since};
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::Finding;
use crate::report::refusal::Refusal;
use crate::report::rules::storage::VOLUME_REPLACED;
use crate::volumes::missing_claims::{
    command_to_create_blank_claim, commands_to_recreate_claim, describe_kept_data,
};
use crate::volumes::pod_loss::{reserve_volume_command, retain_volume_command};

/// An owner who has worked with a volume for this long has accepted it.
const MAX_CLAIM_AGE_SECS: i64 = 30 * 86_400;

/// The PVCs with the servers' files, if all are new. A member with an older one has passed its data on.
#[must_use]
pub fn new_claims(snapshot: &Snapshot) -> Option<Vec<&Claim>> {
    let mut members = Vec::from_iter(snapshot.desired_ordinals());
    for set in snapshot.workloads().filter(|it| it.replicas == 0) {
        members.push(set.ordinal_range().first);
        members.extend(
            snapshot
                .known_claims()
                .filter_map(|it| set.ordinal_with_data_in(it)),
        );
    }
    let folders = Vec::from_iter(
        members
            .into_iter()
            .flat_map(|it| snapshot.server_folders(it)),
    );
    let claims = Vec::from_iter(snapshot.known_claims().filter(|claim| {
        folders
            .iter()
            .any(|it| matches!(&it.medium, StorageMedium::Claim(name) if *name == claim.name))
    }));
    let is_new = |claim: &&Claim| {
        claim.deletion_timestamp.is_none()
            && claim
                .unconfirmed_since
                .is_some_and(|it| seconds_since(snapshot.taken_at, it) < MAX_CLAIM_AGE_SECS)
    };
    (!claims.is_empty() && claims.iter().all(is_new)).then_some(claims)
}

fn earlier_volumes<'a>(snapshot: &'a Snapshot, claim: &Claim) -> Vec<&'a ReservedVolume> {
    let volumes = snapshot.storage.reserved_volumes.known_items();
    let mut volumes = Vec::from_iter(volumes.filter(|it| {
        it.claim == claim.name
            && claim.volume_name.as_ref() != Some(&it.name)
            && it.claim_uid.as_ref() != Some(&claim.uid)
    }));
    volumes.sort_by_key(|it| (it.is_released(), Reverse(it.released_at)));
    volumes
}

#[must_use]
pub fn check_replaced_volumes(snapshot: &Snapshot) -> Option<Finding> {
    let claims = new_claims(snapshot)?;
    let candidate = |claim: &&Claim| {
        let volume = *earlier_volumes(snapshot, claim).first()?;
        // A PVC without a volume gets the reserved one by itself.
        (volume.is_released() || claim.volume_name.is_some()).then_some(volume)
    };
    let volumes: Vec<_> = claims.iter().map(candidate).collect::<Option<_>>()?;
    let summary = format!(
        "the data may be missing: PVC {} was created again {} ago, without its earlier volume",
        claims[0].name,
        format_age(snapshot.taken_at, claims[0].unconfirmed_since?)
    );
    let mut finding = Finding::new(&VOLUME_REPLACED, summary);
    let mut staying = NextCommand::kubectl(&format!(
        "annotate pvc {} kubectl-mariadb/keep-volume=true",
        claims[0].name
    ));
    if volumes.iter().any(|it| it.is_released()) {
        finding = finding.with_evidence(
            "choose",
            "go back (patch, then run `status`), or keep the new volume (annotate)",
        );
        let mut choices = commands_to_choose(snapshot, &claims).into_iter();
        finding.next_commands = choices.next().map_or_else(
            || {
                vec![
                    NextCommand::kubectl("get pv"),
                    Verb::Explain.command(VOLUME_REPLACED.code),
                ]
            },
            |it| vec![it],
        );
        finding.alternatives.extend(choices);
    } else {
        finding = finding.with_evidence(
            "rows written since",
            "they stay on the new volume, which is kept",
        );
        finding.next_commands = commands_to_go_back(snapshot, &claims, &volumes);
        // Those commands may have been interrupted after they stopped the writes.
        if let Some((member, _)) = snapshot
            .servers_by_member()
            .find(|it| it.1.client_access.tx_read_only)
        {
            staying = NextCommand::sql_write(
                &snapshot.workload_of(member).name,
                &snapshot.pod_name(member),
                &set_read_only_transactions_sql(false),
            );
        }
    }
    finding.alternatives.push(staying);
    for volume in claims.iter().flat_map(|it| earlier_volumes(snapshot, it)) {
        finding = finding.with_evidence(
            format!("pv/{}", volume.name),
            seconds_in_use(volume).map_or_else(String::new, |it| {
                format!("used for {}; ", format_seconds(it))
            }) + &describe_kept_data(snapshot, volume),
        );
    }
    Some(finding.with_pods(snapshot.member_pods().map(|it| &it.name)))
}

/// The refusal of a `start`. Servers that may have run on the new volumes can do so again,
/// unless the user is on the way back.
#[must_use]
pub fn check_start_on_new_volumes(
    snapshot: &Snapshot,
    stopped_at: Option<jiff::Timestamp>,
) -> Option<Refusal> {
    let claim = new_claims(snapshot)?[0];
    let is_unused = claim.is_blank || stopped_at.is_some() && claim.unconfirmed_since >= stopped_at;
    let is_going_back = !earlier_volumes(snapshot, claim).first()?.is_released();
    let finding = check_replaced_volumes(snapshot).filter(|_| is_unused || is_going_back)?;
    Some(Refusal::new(finding.rule, finding.summary).with_evidence([
        "`status` prints how to go back to that volume, and how to keep the new one".to_owned(),
    ]))
}

fn seconds_in_use(volume: &ReservedVolume) -> Option<i64> {
    Some(seconds_since(volume.released_at?, volume.created_at?))
}

/// One command for each earlier installation, the longest used first. A short one is often an
/// attempt to get the data back.
fn commands_to_choose(snapshot: &Snapshot, claims: &[&Claim]) -> Vec<NextCommand> {
    let by_claim = Vec::from_iter(claims.iter().map(|it| earlier_volumes(snapshot, it)));
    let installation_of = |first| {
        let others = by_claim[1..].iter().map(|volumes| {
            released_with(first, volumes)
                .filter(|it| released_with(it, &by_claim[0]) == Some(first))
        });
        std::iter::once(Some(first))
            .chain(others)
            .collect::<Option<Vec<_>>>()
    };
    let mut installations = Vec::from_iter(by_claim[0].iter().copied().filter_map(installation_of));
    installations.sort_by_key(|it| Reverse(it.iter().copied().map(seconds_in_use).max()));
    installations
        .iter()
        .map(|it| reserve_volume_command(&join_volume_names(it)))
        .collect()
}

/// The one of `others` whose PVC was deleted closest in time to that of `volume`. A member that was
/// rebuilt has left a further one. `None` if there are several, and a time is unknown.
fn released_with<'a>(
    volume: &ReservedVolume,
    others: &[&'a ReservedVolume],
) -> Option<&'a ReservedVolume> {
    if let [only] = others {
        return Some(only);
    }
    let distances: Option<Vec<_>> = others
        .iter()
        .map(|it| {
            Some((
                volume.released_at?.duration_since(it.released_at?).abs(),
                *it,
            ))
        })
        .collect();
    Some(distances?.into_iter().min_by_key(|it| it.0)?.1)
}

fn join_volume_names(volumes: &[&ReservedVolume]) -> String {
    Vec::from_iter(volumes.iter().map(|it| it.name.as_str())).join(" ")
}

/// The members' other PVCs that came with `claims`, each with the commands that create it again. On a
/// node's disk or in a zone, such a PVC would keep its pod away from the earlier volume.
fn companion_claims<'a>(
    snapshot: &'a Snapshot,
    claims: &[&Claim],
    volumes: &[&ReservedVolume],
) -> Vec<(&'a Claim, Vec<NextCommand>)> {
    let member_of = |claim: &Claim| {
        snapshot
            .workloads()
            .find_map(|set| set.ordinal_with_data_in(claim))
    };
    let renew = |companion: &'a Claim| {
        let member = member_of(companion).filter(|_| !claims.contains(&companion))?;
        let (claim, volume) = claims
            .iter()
            .zip(volumes)
            .find(|it| member_of(it.0) == Some(member))?;
        let (then, now) = (volume.created_at?, claim.unconfirmed_since?);
        let created = companion.unconfirmed_since?;
        if created.duration_since(then).abs() < created.duration_since(now).abs() {
            return None;
        }
        let earlier = earlier_volumes(snapshot, companion)
            .into_iter()
            .min_by_key(|it| it.created_at.map(|it| it.duration_since(then).abs()));
        let commands = earlier
            .map(commands_to_recreate_claim)
            .or_else(|| Some(vec![command_to_create_blank_claim(companion)?]))?;
        Some((companion, commands))
    };
    snapshot.known_claims().filter_map(renew).collect()
}

/// The commands that exchange the volumes of `claims` for the reserved ones, and delete neither.
fn commands_to_go_back(
    snapshot: &Snapshot,
    claims: &[&Claim],
    volumes: &[&ReservedVolume],
) -> Vec<NextCommand> {
    let name = &snapshot.target.name;
    let (companions, renewals): (Vec<_>, Vec<_>) = companion_claims(snapshot, claims, volumes)
        .into_iter()
        .unzip();
    let claims = [claims, &companions].concat();
    let present =
        Vec::from_iter(claims.iter().filter_map(|it| it.volume_name.as_deref())).join(" ");
    let mut commands = vec![retain_volume_command(&format!(
        "{present} {}",
        join_volume_names(volumes)
    ))];
    if snapshot.servers().next().is_some()
        && snapshot.storage.has_user_database.known() != Some(&false)
    {
        let primary = find_replication_primary(snapshot);
        let writers = snapshot
            .members
            .keys()
            .filter(|it| primary.is_none_or(|primary| primary == **it));
        commands.extend(writers.filter_map(|it| stop_writes_command(snapshot, *it)));
        commands.push(Verb::CreateBackup.command(name));
    }
    // Only its manifest can create a single pod again.
    if snapshot.target_workload().kind == WorkloadKind::Pod {
        commands.push(Verb::Explain.command(VOLUME_REPLACED.code));
        return commands;
    }

    let is_galera = has_signs_of_galera(snapshot, None);
    // With Galera, `stop` acts on one StatefulSet, and `galera recover` may leave the others stopped.
    let is_split = is_galera && snapshot.workloads().count() > 1;
    let running = Vec::from_iter(snapshot.workloads().filter(|it| it.replicas > 0));
    if let [last, others @ ..] = &running[..] {
        commands.extend(
            others
                .iter()
                .filter(|_| is_split)
                .map(|it| Verb::Scale.command(&format!("{} --replicas 0", it.name))),
        );
        let name = if is_split { &last.name } else { name };
        commands.push(Verb::Stop.command(name));
    }
    let names = Vec::from_iter(claims.iter().map(|it| it.name.as_str())).join(" ");
    commands.push(NextCommand::kubectl(&format!("delete pvc {names}")));
    commands.extend(volumes.iter().flat_map(|it| commands_to_recreate_claim(it)));
    commands.extend(renewals.concat());
    let with_size = |set: &Workload| {
        let members =
            BTreeSet::from_iter(claims.iter().filter_map(|it| set.ordinal_with_data_in(it)));
        format!("{} --replicas {}", set.name, members.len().max(1))
    };
    // What `stop` has recorded of Galera does not hold for other volumes.
    commands.push(NextCommand::plugin(&if is_galera {
        format!("galera recover {}", with_size(snapshot.target_workload()))
    } else {
        format!("start {name}")
    }));
    let peers = snapshot.workloads().filter(|set| {
        is_split
            && set.name != *name
            && claims
                .iter()
                .any(|it| set.ordinal_with_data_in(it).is_some())
    });
    commands
        .extend(peers.map(|it| Verb::Scale.command(&format!("{} --reuse-pvcs", with_size(it)))));
    commands
}

/// Precedes the last backup of data that a server is about to leave, which would lack later writes.
#[must_use]
pub(crate) fn stop_writes_command(snapshot: &Snapshot, member: Ordinal) -> Option<NextCommand> {
    let read_only = format!("SET GLOBAL tx_read_only = 1; {}", end_sessions_sql("TRUE"));
    responding_server(snapshot, member)
        .filter(|it| it.limited_account.is_none() && !it.client_access.tx_read_only)
        .map(|_| {
            NextCommand::sql_write(
                &snapshot.workload_of(member).name,
                &snapshot.pod_name(member),
                &read_only,
            )
        })
}
