//! Checks whether the files of a backup can replace those of a cluster.

use uuid::Uuid;

use diagnose::backup::logs::ReplayStartPoint;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::restore as rules;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use model::backup::{BackupCreationMethod, BackupDescription};
use model::cluster::folders::is_same_path;
use model::cluster::galera::{GaleraComponents, UnconfirmedMemberKind};
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::{SqlObstacle, Why};
use model::kubernetes::NodeReady;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::operator::ClusterMode;
use model::version::Version;

use crate::engine::checks::standby::refuse_restore_into_standby;

use super::obstacle::PhysicalRestoreObstacle;
use super::starting::RolesBeforeRestore;
use crate::engine::decision::physical_restore::{RestorePoint, RestoreVolumes};

/// What the user requests with `restore --method physical`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PhysicalRestoreRequest {
    pub restore_point: RestorePoint,
    /// The backup, as the user has named it.
    pub backup_argument: String,
    /// The number of members to restore (`--replicas`). Needed if the StatefulSet is scaled to 0.
    pub member_count: Option<u32>,
    /// A random state UUID, which a Galera cluster gets after the restore.
    pub new_state_uuid: Uuid,
    pub sub_path_digest: Option<String>,
    /// Another StatefulSet that has members of this cluster.
    pub peer_stateful_set: Option<String>,
}

impl PhysicalRestoreRequest {
    pub(crate) fn command_line_flags(&self) -> String {
        let until = self
            .restore_point
            .replay_binlogs_until
            .map_or_else(String::new, |until| format!(" --to-time {until}"));
        let members = self
            .member_count
            .map_or_else(String::new, |members| format!(" --replicas {members}"));
        format!(
            " --method physical --from {}{until}{members}",
            self.backup_argument
        )
    }
}

pub(super) struct PhysicalRestoreTarget {
    pub range: OrdinalRange,
    pub volumes: RestoreVolumes,
    pub roles: RolesBeforeRestore,
    pub server_to_copy_accounts_from: Option<Ordinal>,
}

pub(super) fn examine_restore_target(
    request: &PhysicalRestoreRequest,
    snapshot: &Snapshot,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<PhysicalRestoreTarget, PreconditionFailure> {
    let name = &snapshot.target.name;
    let claims: Vec<&str> = snapshot
        .objects
        .claims
        .required()?
        .iter()
        .map(|claim| claim.name.as_str())
        .collect();

    let mut unknown_reasons = snapshot
        .members
        .values()
        .filter_map(|member| member.server.as_result().err());
    if let Some(why) = unknown_reasons.find(|why| matches!(why, Why::Forbidden(_))) {
        return Err(why.clone().into());
    }
    if request.peer_stateful_set.is_none()
        && let Some(refusal) = refuse_restore_into_standby(snapshot)
    {
        return Err(refusal.into());
    }

    let summary = format!("the files of {name} cannot be replaced by those of this backup");
    collect_restore_target(request, snapshot, stop_record, &claims).map_err(|why| {
        Refusal::new(&rules::NOT_REPLACEABLE, summary)
            .with_evidence([why.to_string()])
            .into()
    })
}

/// Collects the members, volumes and roles that the restore replaces. `claims` are the names of the
/// existing PVCs.
fn collect_restore_target(
    request: &PhysicalRestoreRequest,
    snapshot: &Snapshot,
    stopped: Option<&ClusterStopRecord>,
    claims: &[&str],
) -> Result<PhysicalRestoreTarget, PhysicalRestoreObstacle> {
    if let Some(peer) = &request.peer_stateful_set {
        return Err(PhysicalRestoreObstacle::PeerStatefulSet(peer.clone()));
    }

    let current = snapshot.ordinal_range();
    // mariadb-operator scales the StatefulSet to 0 for a recovery of its own.
    let known_sizes = [
        Some(current.replicas),
        stopped.map(|stopped| stopped.original_ordinals.replicas),
        manager::declared_member_count(snapshot),
    ];
    let range = match (
        known_sizes
            .into_iter()
            .flatten()
            .find(|members| *members > 0),
        request.member_count,
    ) {
        (Some(actual_count), Some(given)) if actual_count != given => {
            return Err(PhysicalRestoreObstacle::MemberCountMismatch { actual_count });
        }
        (known, given) => current.with_replicas(
            known
                .or(given)
                .ok_or(PhysicalRestoreObstacle::UnknownMemberCount)?,
        ),
    };

    ensure_reachable_or_down(snapshot)?;
    let RestorePoint {
        backup,
        replay_binlogs_until,
        ..
    } = &request.restore_point;
    replay_binlogs_until
        .map(|until| ReplayStartPoint::for_target_time(backup, until, snapshot.taken_at))
        .transpose()?;

    let data_pvc_names = range
        .ordinals()
        .map(|ordinal| Ok((ordinal, replaceable_data_claim(snapshot, ordinal, claims)?)))
        .collect::<Result<_, PhysicalRestoreObstacle>>()?;
    let servers = || {
        range
            .ordinals()
            .filter_map(|ordinal| Some((ordinal, responding_server(snapshot, ordinal)?)))
    };
    servers().try_for_each(|(ordinal, server)| {
        ensure_backup_fits_server(backup, snapshot.pod_name(ordinal), server)
    })?;

    let (is_galera, primary) = match stopped.map(|it| &it.servers) {
        Some(None) => (true, None),
        _ => detect_is_galera_and_primary(snapshot, range)?,
    };
    let writable_servers = servers()
        .filter(|(_, server)| !server.read_only)
        .map(|(ordinal, _)| ordinal)
        .collect();
    let serving_primary = choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)
        .ok()
        .map(|choice| choice.ordinal);
    let datadir = snapshot.server_folders(range.first).swap_remove(0).path;

    Ok(PhysicalRestoreTarget {
        range,
        volumes: RestoreVolumes {
            stateful_set: snapshot.target.name.clone(),
            restore_id: snapshot.taken_at.strftime("%Y%m%dt%H%M%S").to_string(),
            datadir,
            data_pvc_names,
            sub_path_digest: request.sub_path_digest.clone(),
        },
        roles: RolesBeforeRestore {
            is_galera,
            new_state_uuid: request.new_state_uuid,
            primary,
            writable_servers,
        },
        server_to_copy_accounts_from: serving_primary.or_else(|| {
            servers()
                .find(|(_, server)| server.galera.is_none())
                .map(|(ordinal, _)| ordinal)
        }),
    })
}

/// Fails if no server responds but at least one may be running. If that cluster were treated as
/// down, the restore would ignore the running server's accounts and role.
fn ensure_reachable_or_down(snapshot: &Snapshot) -> Result<(), PhysicalRestoreObstacle> {
    let may_be_running = |why: &&Why| match why {
        Why::SqlUnavailable { obstacle, .. } => {
            !matches!(obstacle, SqlObstacle::NoSocket | SqlObstacle::Starting)
        }
        why => matches!(
            why,
            Why::TimedOut(_) | Why::KubeletUnreachable(_) | Why::Failed(_)
        ),
    };
    let unreachable = snapshot.members.iter().find_map(|(ordinal, member)| {
        Some((
            *ordinal,
            member.server.as_result().err().filter(may_be_running)?,
        ))
    });

    match unreachable.filter(|_| {
        snapshot
            .members
            .values()
            .all(|member| member.server.as_result().is_err())
    }) {
        Some((ordinal, why)) => Err(PhysicalRestoreObstacle::UnreachableServer {
            pod: snapshot.pod_name(ordinal),
            why: why.clone(),
        }),
        None => Ok(()),
    }
}

/// Refuses if the restarted servers use a different data directory than the one that the backup was
/// restored to. This can happen because the path has to be guessed when no server is running.
pub(super) fn wrong_datadir_refusal(
    snapshot: &Snapshot,
    replaced_datadir: &str,
) -> Option<Refusal> {
    let ordinal = snapshot
        .members
        .keys()
        .find(|ordinal| responding_server(snapshot, **ordinal).is_some())?;
    let used_datadir = snapshot.server_folders(*ordinal).swap_remove(0).path;
    (!is_same_path(&used_datadir, replaced_datadir)).then(|| {
        let summary = format!("the servers use {used_datadir}, but the backup was restored to {replaced_datadir}: give up, and restore it again");
        Refusal::new(&rules::NOT_REPLACEABLE, summary).suggest(Verb::GiveUp, &snapshot.target.name)
    })
}

/// Returns the name of the PVC that holds all of a server's files, or the reason why a physical
/// restore cannot replace them.
fn replaceable_data_claim(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    claims: &[&str],
) -> Result<String, PhysicalRestoreObstacle> {
    let claim = snapshot.data_pvc_name(ordinal)?;
    let pod = snapshot.pod_name(ordinal);
    if !claims.contains(&claim.as_str()) {
        return Err(PhysicalRestoreObstacle::MissingPvc { pod, claim });
    }

    let datadir = snapshot.server_folders(ordinal).swap_remove(0).path;
    let mut folders = responding_server(snapshot, ordinal)
        .into_iter()
        .flat_map(|server| &server.folders);
    if let Some((contents, path)) =
        folders.find(|(_, path)| !is_same_path(path, &datadir) && !is_same_path(path, "."))
    {
        return Err(PhysicalRestoreObstacle::FilesOutsideDatadir {
            pod,
            contents: *contents,
            path: path.clone(),
        });
    }

    let pod_node = snapshot
        .members
        .get(&ordinal)
        .and_then(|member| member.pod.as_ref()?.node.as_ref());
    let mut nodes = snapshot.objects.nodes.known_items();
    match nodes.find(|node| Some(&node.name) == pod_node && node.readiness != NodeReady::Yes) {
        Some(node) => Err(PhysicalRestoreObstacle::NodeNotReady {
            pod,
            node: node.name.clone(),
        }),
        None => Ok(claim),
    }
}

fn ensure_backup_fits_server(
    backup: &BackupDescription,
    pod: String,
    server: &Server,
) -> Result<(), PhysicalRestoreObstacle> {
    if server.is_delayed() || server.channels.len() > 1 {
        return Err(PhysicalRestoreObstacle::UnsupportedReplication { pod });
    }
    if server.binlog.is_in_innodb {
        return Err(PhysicalRestoreObstacle::BinlogInInnodb { pod });
    }

    let Some(origin) = &backup.origin else {
        return Ok(());
    };
    if let Some(backup_version) = origin
        .server_version
        .parse::<Version>()
        .ok()
        .filter(|backup_version| backup_version.series() != server.version.series())
    {
        return Err(PhysicalRestoreObstacle::ReleaseSeriesMismatch {
            pod,
            backup_version,
            server_version: server.version.clone(),
        });
    }
    if backup.method != BackupCreationMethod::Offline
        && server.has_case_insensitive_names != (backup.contents.lower_case_table_names != 0)
    {
        return Err(PhysicalRestoreObstacle::LowerCaseTableNamesMismatch { pod });
    }

    Ok(())
}

/// Detects the kind of cluster. Returns whether it is a Galera cluster, and the ordinal of its
/// primary if it has a known one.
fn detect_is_galera_and_primary(
    snapshot: &Snapshot,
    range: OrdinalRange,
) -> Result<(bool, Option<Ordinal>), PhysicalRestoreObstacle> {
    let only_member = (range.replicas == 1).then_some(range.first);
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => {
            let groups = GaleraComponents::from_snapshot(snapshot);
            let mut others = groups
                .primary_components()
                .flat_map(|group| &group.unconfirmed_members);
            match others.find(|other| {
                matches!(
                    other.kind,
                    UnconfirmedMemberKind::External | UnconfirmedMemberKind::Arbitrator
                )
            }) {
                Some(other) => Err(PhysicalRestoreObstacle::MemberOutsideStatefulSet {
                    name: other.name.clone(),
                }),
                None => Ok((true, None)),
            }
        }
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => Ok((false, Some(primary))),
        Topology::SingleServer => Ok((false, only_member)),
        Topology::Unknown { .. }
        | Topology::Replication {
            primary: ReplicationPrimary::Unidentified,
        } => {
            let has_galera_signs = snapshot.members.is_empty()
                && !snapshot
                    .target_workload()
                    .pod_layout
                    .galera_indicators
                    .is_empty();
            Ok((
                manager::declared_cluster_mode(snapshot)
                    .map_or(has_galera_signs, |mode| mode == ClusterMode::Galera),
                only_member,
            ))
        }
        Topology::Replication { .. } | Topology::IndependentServers => {
            Err(PhysicalRestoreObstacle::NoSinglePrimary)
        }
    }
}
