//! Servers on new PVCs, while the volumes of the deleted ones are kept. Only the user knows which
//! data is wanted: a reservation of the earlier volumes says one thing, an annotation the other.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::decide::age::{format_age, format_seconds, seconds_since};
use crate::decide::copy::pause::set_read_only_transactions_sql;
use crate::decide::finding::{Finding, NextCommand, Verb};
use crate::decide::galera::signs::has_signs_of_galera;
use crate::decide::missing_claims::{commands_to_recreate_claim, describe_kept_data};
use crate::decide::pod_loss::{reserve_volume_command, retain_volume_command};
use crate::decide::rules::storage::VOLUME_REPLACED;
use crate::model::cluster::folders::StorageMedium;
use crate::model::cluster::member_lookup::responding_server;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::kubernetes::{Claim, WorkloadKind};
use crate::model::names::Ordinal;
use crate::model::sql::session::end_sessions_sql;
use crate::model::storage::volumes::ReservedVolume;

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
                .has_arbitrary_volume_since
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
        format_age(snapshot.taken_at, claims[0].has_arbitrary_volume_since?)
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
        finding.next_commands = commands_to_choose(snapshot, &claims);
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
                &snapshot.target.name,
                &snapshot.pod_name(member),
                &set_read_only_transactions_sql(false),
            );
        }
    }
    finding = finding.with_command(staying);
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

/// The finding that stops a `start`. Servers that may have run on the new volumes can do so again,
/// unless the user is on the way back.
#[must_use]
pub fn check_start_on_new_volumes(
    snapshot: &Snapshot,
    stopped_at: Option<jiff::Timestamp>,
) -> Option<Finding> {
    let claim = new_claims(snapshot)?[0];
    let is_unused =
        claim.is_blank || stopped_at.is_some() && claim.has_arbitrary_volume_since >= stopped_at;
    let is_going_back = !earlier_volumes(snapshot, claim).first()?.is_released();
    check_replaced_volumes(snapshot).filter(|_| is_unused || is_going_back)
}

fn seconds_in_use(volume: &ReservedVolume) -> Option<i64> {
    Some(seconds_since(volume.released_at?, volume.created_at?))
}

/// One command for each earlier installation, the longest used first. A short one is often an
/// attempt to get the data back.
fn commands_to_choose(snapshot: &Snapshot, claims: &[&Claim]) -> Vec<NextCommand> {
    let by_claim = Vec::from_iter(claims.iter().map(|it| earlier_volumes(snapshot, it)));
    let mut installations: Vec<Vec<_>> = (0..by_claim[0].len())
        .map_while(|index| by_claim.iter().map(|it| it.get(index).copied()).collect())
        .collect();
    installations.sort_by_key(|it| Reverse(seconds_in_use(it[0])));
    installations
        .iter()
        .map(|it| reserve_volume_command(&join_volume_names(it)))
        .collect()
}

fn join_volume_names(volumes: &[&ReservedVolume]) -> String {
    Vec::from_iter(volumes.iter().map(|it| it.name.as_str())).join(" ")
}

/// The commands that exchange the volumes of `claims` for the reserved ones, and delete neither.
fn commands_to_go_back(
    snapshot: &Snapshot,
    claims: &[&Claim],
    volumes: &[&ReservedVolume],
) -> Vec<NextCommand> {
    let name = &snapshot.target.name;
    let present =
        Vec::from_iter(claims.iter().filter_map(|it| it.volume_name.as_deref())).join(" ");
    let mut commands = vec![retain_volume_command(&format!(
        "{present} {}",
        join_volume_names(volumes)
    ))];
    if snapshot.servers().next().is_some()
        && snapshot.storage.has_user_database.known() != Some(&false)
    {
        let single = snapshot
            .members
            .keys()
            .filter(|_| snapshot.members.len() == 1);
        commands.extend(single.filter_map(|it| stop_writes_command(snapshot, *it)));
        commands.push(Verb::CreateBackup.command(name));
    }
    // Only its manifest can create a single pod again.
    if snapshot.target_workload().kind == WorkloadKind::Pod {
        commands.push(Verb::Explain.command(VOLUME_REPLACED.code));
        return commands;
    }

    commands.extend(
        (!snapshot.is_scaled_to_zero()).then(|| NextCommand::plugin(&format!("stop {name}"))),
    );
    let names = Vec::from_iter(claims.iter().map(|it| it.name.as_str())).join(" ");
    commands.push(NextCommand::kubectl(&format!("delete pvc {names}")));
    commands.extend(volumes.iter().flat_map(|it| commands_to_recreate_claim(it)));
    // What `stop` has recorded of Galera does not hold for other volumes.
    commands.push(NextCommand::plugin(
        &if has_signs_of_galera(snapshot, None) {
            let set = snapshot.target_workload();
            let members =
                BTreeSet::from_iter(claims.iter().filter_map(|it| set.ordinal_with_data_in(it)));
            format!("galera recover {name} --replicas {}", members.len().max(1))
        } else {
            format!("start {name}")
        },
    ));
    commands
}

/// Precedes the last backup of data that a server is about to leave, which would lack later writes.
#[must_use]
pub fn stop_writes_command(snapshot: &Snapshot, member: Ordinal) -> Option<NextCommand> {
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
