//! Whether the files of a backup can replace those of a cluster.

use uuid::Uuid;

use crate::decide::backup::logs::Base;
use crate::decide::operation::action::Range;
use crate::decide::operation::formation::server;
use crate::decide::operation::manager;
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::standby::standby_refusal;
use crate::decide::operation::stopped::Stopped;
use crate::decide::route::MemberTraffic;
use crate::decide::rules::restore as rules;
use crate::decide::sql::{On, SqlEffect, choose};
use crate::model::backup::{Backup, Method};
use crate::model::fact::{Obstacle, Why};
use crate::model::folders::is_same;
use crate::model::galera::{Groups, OtherMemberKind};
use crate::model::kubernetes::NodeReady;
use crate::model::names::Ordinal;
use crate::model::operator::ClusterMode;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};
use crate::model::version::Version;

use super::files::{RestorePoint, RestoreVolumes};
use super::starting::FormerRoles;

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceRequest {
    pub point: RestorePoint,
    /// The backup, as the user has named it.
    pub from: String,
    /// The number of members of a StatefulSet that is scaled to 0.
    pub members: Option<u32>,
    /// A random one, for a Galera cluster.
    pub state_uuid: Uuid,
}

impl ReplaceRequest {
    pub(in crate::decide::operation) fn flags(&self) -> String {
        let until = self
            .point
            .until
            .map_or_else(String::new, |until| format!(" --to-time {until}"));
        let members = self
            .members
            .map_or_else(String::new, |members| format!(" --replicas {members}"));
        format!(" --method physical --from {}{until}{members}", self.from)
    }
}

pub(super) struct Examined {
    pub range: Range,
    pub volumes: RestoreVolumes,
    pub roles: FormerRoles,
    pub accounts: Option<Ordinal>,
}

pub(super) fn examine(
    asked: &ReplaceRequest,
    seen: &Snapshot,
    stopped: Option<&Stopped>,
) -> Result<Result<Examined, Refusal>, Why> {
    let (name, now) = (&seen.target.name, Range::of(&seen.objects.stateful_set));
    let claims: Vec<&str> = seen
        .objects
        .claims
        .known()
        .map_err(Clone::clone)?
        .iter()
        .map(|claim| claim.name.as_str())
        .collect();
    let mut unknown = seen
        .members
        .values()
        .filter_map(|member| member.server.known().err());
    if let Some(why) = unknown.find(|why| matches!(why, Why::Forbidden(_))) {
        return Err(why.clone());
    }
    if let Some(refusal) = standby_refusal(seen) {
        return Ok(Err(refusal));
    }
    let examined = || {
        // mariadb-operator scales the StatefulSet to 0 for a recovery of its own.
        let known = [
            Some(now.replicas),
            stopped.map(|stopped| stopped.range.replicas),
            manager::declared_members(seen),
        ];
        let range = match (
            known.into_iter().flatten().find(|members| *members > 0),
            asked.members,
        ) {
            (Some(known), Some(given)) if known != given => {
                return Err(format!("it has {known} members: leave out --replicas"));
            }
            (known, given) => now.with(
                known
                    .or(given)
                    .ok_or("it is scaled to 0: give its number of members with --replicas")?,
            ),
        };
        is_asked_or_down(seen)?;
        let RestorePoint { backup, until, .. } = &asked.point;
        until
            .map(|until| Base::for_time(backup, until, seen.taken))
            .transpose()
            .map_err(|error| error.to_string())?;
        let data = range
            .ordinals()
            .map(|ordinal| Ok((ordinal, volume(seen, ordinal, &claims)?)))
            .collect::<Result<_, String>>()?;
        let servers = || {
            range
                .ordinals()
                .filter_map(|ordinal| Some((ordinal, server(seen, ordinal)?)))
        };
        servers()
            .try_for_each(|(ordinal, server)| fits(backup, &seen.pod_name(ordinal), server))?;
        let (is_galera, primary) = if stopped.is_some() {
            (true, None)
        } else {
            kind(seen, range)?
        };
        let writable = servers()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| ordinal)
            .collect();
        let serving = choose(seen, &On::Primary, SqlEffect::Reads)
            .ok()
            .map(|choice| choice.ordinal);
        let datadir = seen.folders(Ordinal(range.start)).swap_remove(0).path;
        Ok(Examined {
            range,
            volumes: RestoreVolumes {
                set: name.clone(),
                mark: seen.taken.strftime("%Y%m%dt%H%M%S").to_string(),
                datadir,
                data,
                member_traffic: MemberTraffic::of(seen),
            },
            roles: FormerRoles {
                is_galera,
                state_uuid: asked.state_uuid,
                primary,
                writable,
            },
            accounts: serving.or_else(|| {
                servers()
                    .find(|(_, server)| server.galera.is_none())
                    .map(|(ordinal, _)| ordinal)
            }),
        })
    };
    let summary = format!("the files of {name} cannot be replaced by those of this backup");
    Ok(examined().map_err(|why| Refusal::new(&rules::NOT_REPLACEABLE, summary).because([why])))
}

/// A server that runs but cannot be asked is not down: its accounts and its role would be ignored.
fn is_asked_or_down(seen: &Snapshot) -> Result<(), String> {
    let runs = |why: &&Why| match why {
        Why::NoSql { obstacle, .. } => !matches!(obstacle, Obstacle::NoSocket | Obstacle::Starting),
        why => matches!(why, Why::TimedOut(_)),
    };
    let unasked = seen
        .members
        .iter()
        .find_map(|(ordinal, member)| Some((*ordinal, member.server.known().err().filter(runs)?)));
    match unasked.filter(|_| {
        seen.members
            .values()
            .all(|member| member.server.known().is_err())
    }) {
        Some((ordinal, why)) => Err(format!(
            "{} may serve clients, but cannot be asked ({why}): correct that, or scale the StatefulSet to 0",
            seen.pod_name(ordinal)
        )),
        None => Ok(()),
    }
}

/// The refusal if a server has started on another directory than the replaced one, which was a guess if no server ran.
pub(super) fn other_datadir(seen: &Snapshot, replaced: &str) -> Option<Refusal> {
    let ordinal = seen
        .members
        .keys()
        .find(|ordinal| server(seen, **ordinal).is_some())?;
    let used = seen.folders(*ordinal).swap_remove(0).path;
    (!is_same(&used, replaced)).then(|| {
        let summary = format!("the servers use {used}, but the backup was restored to {replaced}: give up, and restore it again");
        Refusal::new(&rules::NOT_REPLACEABLE, summary).plugin(&format!("operation abort {} --give-up", seen.target.name))
    })
}

/// The PVC with all files of an ordinal.
fn volume(seen: &Snapshot, ordinal: Ordinal, claims: &[&str]) -> Result<String, String> {
    let (claim, pod) = (seen.data_claim(ordinal)?, seen.pod_name(ordinal));
    if !claims.contains(&claim.as_str()) {
        return Err(format!("{pod} has no PVC {claim} yet"));
    }
    let datadir = seen.folders(ordinal).swap_remove(0).path;
    let mut folders = server(seen, ordinal)
        .into_iter()
        .flat_map(|server| &server.folders);
    if let Some((contents, path)) =
        folders.find(|(_, path)| !is_same(path, &datadir) && !is_same(path, "."))
    {
        return Err(format!(
            "{pod} keeps its {contents} in {path}, and not in its data directory"
        ));
    }
    let home = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.pod.as_ref()?.node.as_ref());
    let mut nodes = seen.objects.nodes.known().into_iter().flatten();
    match nodes.find(|node| Some(&node.name) == home && node.ready != NodeReady::Yes) {
        Some(node) => Err(format!(
            "{pod} is on the node {}, which is NotReady",
            node.name
        )),
        None => Ok(claim),
    }
}

fn fits(backup: &Backup, pod: &str, server: &Server) -> Result<(), String> {
    if server.is_delayed() || server.channels.len() > 1 {
        return Err(format!(
            "{pod} is a delayed replica or has several sources: that would not be restored"
        ));
    }
    if server.binlog.in_innodb {
        return Err(format!(
            "the binary log of {pod} is in InnoDB (binlog_storage_engine), and cannot be replaced: use --method logical"
        ));
    }
    let Some(origin) = &backup.origin else {
        return Ok(());
    };
    if let Some(made) = origin
        .server_version
        .parse::<Version>()
        .ok()
        .filter(|made| made.series() != server.version.series())
    {
        return Err(format!(
            "the backup was made by MariaDB {made}, and {pod} runs {}",
            server.version
        ));
    }
    if backup.method != Method::Offline
        && server.folds_names != (backup.contents.lower_case_table_names != 0)
    {
        return Err(format!(
            "lower_case_table_names differs between the backup and {pod}"
        ));
    }
    Ok(())
}

/// Whether it is a Galera cluster, and else its primary, if that is known.
fn kind(seen: &Snapshot, range: Range) -> Result<(bool, Option<Ordinal>), String> {
    let only = (range.replicas == 1).then_some(Ordinal(range.start));
    match Topology::of(seen) {
        Topology::Galera => {
            let groups = Groups::of(seen);
            let mut others = groups.primaries().flat_map(|group| &group.others);
            match others.find(|other| {
                matches!(
                    other.who,
                    OtherMemberKind::Stranger | OtherMemberKind::Arbitrator
                )
            }) {
                Some(other) => Err(format!(
                    "the member {} is outside of the StatefulSet, and would keep the old cluster alive",
                    other.name
                )),
                None => Ok((true, None)),
            }
        }
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Ok((false, Some(primary))),
        Topology::Single => Ok((false, only)),
        Topology::Unknown { .. }
        | Topology::Replication {
            primary: Primary::Unclear,
        } => {
            let has_signs = seen.members.is_empty()
                && !seen.objects.stateful_set.layout.galera_signs.is_empty();
            Ok((
                manager::declared_mode(seen).map_or(has_signs, |mode| mode == ClusterMode::Galera),
                only,
            ))
        }
        Topology::Replication { .. } | Topology::Independent => {
            Err("its servers do not all replicate from one primary in the StatefulSet".to_owned())
        }
    }
}
