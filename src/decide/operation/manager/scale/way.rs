//! Whether mariadb-operator would scale safely now. If not, it does not wait: it lets the StatefulSet grow at once, and the new replica
//! starts on an empty data directory, or on the data of an earlier one.

use crate::decide::can_stop::{Leave, Load, StopScope};
use crate::decide::operation::action::Range;
use crate::decide::operation::formation::Formation;
use crate::decide::operation::gates::against;
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::scale::steps::names;
use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::kubernetes::Claim;
use crate::model::names::Ordinal;
use crate::model::operator::{BackupKind, Condition, OperatorBackup, OperatorView};
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::Operated;

/// Conditions that are False while something is in progress or has failed. One that does not exist was never needed.
const QUIET: [&str; 6] = [
    "Initialized",
    "BackupRestored",
    "BinlogsReplayed",
    "StorageResized",
    "PrimarySwitched",
    "ReplicaRecovered",
];

/// The formation of a replicating cluster, as the servers report it now: the operator may have moved the primary meanwhile.
///
/// # Errors
/// There is no primary from which all others replicate.
pub fn formation(seen: &Snapshot) -> Result<Formation, String> {
    match Topology::of(seen) {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Ok(Formation::Replication {
            primary,
            writable: true,
        }),
        _ => Err(
            "the replicas do not all replicate from one primary of this StatefulSet now".to_owned(),
        ),
    }
}

/// What makes scaling unsafe while the operator creates a replica, in words that follow "waiting: ". Whether the pods are Ready counts only
/// before that.
pub fn closes(seen: &Snapshot, view: &OperatorView) -> Vec<String> {
    let mut closes = Vec::new();
    let status = &view.status;
    match (view.spec.primary_index, status.current_primary_index) {
        (Some(wanted), Some(current)) if wanted != current => {
            closes.push(format!(
                "the primary is to move from {} to {}",
                seen.pod_name(current),
                seen.pod_name(wanted)
            ));
        }
        (_, None) => closes.push(format!(
            "MariaDB {} does not say which pod is the primary",
            view.name
        )),
        _ => {}
    }
    closes.extend(denied(view, &QUIET));
    closes.extend(
        ["Updated", "ReplicationConfigured"]
            .into_iter()
            .filter_map(|name| unsaid(view, name)),
    );
    closes
}

/// The same, before it begins.
pub fn busy(seen: &Snapshot, view: &OperatorView) -> Vec<String> {
    let mut busy = closes(seen, view);
    busy.extend(denied(view, &["ScaledOut"]));
    busy.extend(unsaid(view, "Ready"));
    if let Some(from) = view.status.scale_out_from {
        busy.push(format!(
            "status.scaleOutInitialIndex of MariaDB {}: {}",
            view.name, from.0
        ));
    }
    busy
}

/// Those of the named conditions that are not True, in words that follow "waiting: ".
pub fn denied(view: &OperatorView, names: &[&str]) -> impl Iterator<Item = String> {
    let found = names
        .iter()
        .filter_map(|name| view.status.condition(name))
        .filter(|condition| condition.holds != Some(true));
    found.map(|condition| told(view, condition))
}

fn told(view: &OperatorView, condition: &Condition) -> String {
    format!(
        "condition {} of MariaDB {}: {condition}",
        condition.name, view.name
    )
}

fn unsaid(view: &OperatorView, name: &str) -> Option<String> {
    match view.status.condition(name) {
        Some(condition) if condition.holds == Some(true) => None,
        Some(condition) => Some(told(view, condition)),
        None => Some(format!(
            "condition {name} of MariaDB {}: missing",
            view.name
        )),
    }
}

/// The name of the backup that the operator takes for new replicas, and of the PVC that it leaves.
pub fn temporary(view: &OperatorView) -> String {
    format!("{}-pb-scaleout", view.name)
}

/// That backup, as long as it exists.
///
/// # Errors
/// The backups are not known.
pub fn backup<'a>(
    seen: &'a Snapshot,
    view: &OperatorView,
) -> Result<Option<&'a OperatorBackup>, Why> {
    let Some(operator) = seen.objects.manager.operator() else {
        return Ok(None);
    };
    let name = temporary(view);
    let own = |backup: &&OperatorBackup| backup.kind == BackupKind::Physical && backup.name == name;
    Ok(operator
        .backups
        .known()
        .map_err(Clone::clone)?
        .iter()
        .find(own))
}

/// The PVC of that backup. On a local disk, it ties the next backup to the same node forever (operator-run 3.4).
///
/// # Errors
/// The PVCs are not known.
pub fn leaked<'a>(seen: &'a Snapshot, view: &OperatorView) -> Result<Option<&'a Claim>, Why> {
    let name = temporary(view);
    Ok(seen
        .objects
        .claims
        .known()
        .map_err(Clone::clone)?
        .iter()
        .find(|claim| claim.name == name))
}

/// The refusal if the operator cannot add a replica. Checked again before each one.
///
/// # Errors
/// The PVCs are not known.
pub fn out(
    seen: &Snapshot,
    view: &OperatorView,
    now: Range,
    replicas: u32,
) -> Result<Option<Refusal>, Why> {
    no_template(seen, view).map_or_else(|| stale(seen, now, replicas), |refusal| Ok(Some(refusal)))
}

/// The refusal if the operator has no backup from which it could create the data of a replica.
#[must_use]
pub fn no_template(seen: &Snapshot, view: &OperatorView) -> Option<Refusal> {
    view.spec.seeds_from.is_none().then(|| {
        let summary = format!(
            "mariadb-operator has no backup template for a new replica of {}",
            seen.target.name
        );
        let because = format!(
            "spec.replication.replica.bootstrapFrom of MariaDB {}: not set",
            view.name
        );
        Refusal::new(&rules::NO_TEMPLATE, summary)
            .because([because])
            .plugin("explain MDB776")
    })
}

/// The refusal if the backup of an earlier scale-out has left something behind.
///
/// # Errors
/// The PVCs or the backups are not known.
pub fn left(seen: &Snapshot, view: &OperatorView) -> Result<Option<Refusal>, Why> {
    let name = &seen.target.name;
    let (temporary, backup, claim) = (
        temporary(view),
        backup(seen, view)?.is_some(),
        leaked(seen, view)?.is_some(),
    );
    if !backup && !claim {
        return Ok(None);
    }
    let summary = format!(
        "left-over objects of an earlier scale-out of {name} would disturb the next backup"
    );
    let mut refusal = Refusal::new(&rules::LEFT_OF_OPERATOR, summary);
    if backup {
        refusal = refusal.because([format!(
            "PhysicalBackup {temporary}: exists, and would be restored instead of a new backup"
        )]);
        refusal = refusal.kubectl(&format!(
            "delete physicalbackups.{} {temporary}",
            view.group.name()
        ));
    }
    if claim {
        refusal = refusal.because([format!(
            "PVC {temporary}: exists, and may be on a node where the next backup cannot run"
        )]);
        refusal = refusal.kubectl(&format!("delete pvc {temporary}"));
    }
    Ok(Some(refusal))
}

fn stale(seen: &Snapshot, now: Range, replicas: u32) -> Result<Option<Refusal>, Why> {
    let (set, new) = (
        &seen.objects.stateful_set,
        now.end()..now.with(replicas).end(),
    );
    let claims = seen.objects.claims.known().map_err(Clone::clone)?.iter();
    let stale = claims.filter(|claim| {
        set.ordinal_of_claim(&claim.name)
            .is_some_and(|ordinal| new.contains(&ordinal.0))
    });
    let stale: Vec<String> = stale
        .map(|claim| format!("PVC {}: {}", claim.name, claim.phase))
        .collect();
    if stale.is_empty() {
        return Ok(None);
    }
    let name = &seen.target.name;
    let summary = format!(
        "PVCs exist at the ordinals of new replicas of {name}, and mariadb-operator adds no replica there"
    );
    Ok(Some(
        Refusal::new(&rules::LEFT_OF_OPERATOR, summary)
            .because(stale)
            .plugin(&format!("pvc prune {name}")),
    ))
}

/// The refusal if a server that must stay would be removed, or if the operator would not remove any.
pub fn inwards(seen: &Snapshot, view: &OperatorView, now: Range, replicas: u32) -> Option<Refusal> {
    let name = &seen.target.name;
    let leaves = |ordinal: &Ordinal| {
        now.ordinals()
            .skip(replicas as usize)
            .any(|leaves| leaves == *ordinal)
    };
    let primary = match Topology::of(seen) {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Some(primary),
        _ => None,
    };
    let told = [view.spec.primary_index, view.status.current_primary_index];
    if let Some(primary) = [primary].into_iter().chain(told).flatten().find(leaves) {
        let pod = seen.pod_name(primary);
        let summary = format!(
            "{pod} is the primary of {name}, and would be removed: make another server the primary first"
        );
        let to = format!(
            r#"{{"spec":{{"replication":{{"primary":{{"podIndex":{}}}}}}}}}"#,
            now.start
        );
        let refusal = Refusal::new(&rules::SERVER_NEEDED, summary).because([format!(
            "spec.replication.primary.podIndex of MariaDB {} must name another server",
            view.name
        )]);
        return Some(refusal.kubectl(&format!(
            "patch mariadbs.{} {} --type=merge -p {to}",
            view.group.name(),
            view.name
        )));
    }
    (view.spec.update_strategy.as_deref() == Some("Never")).then(|| {
        let summary =
            format!("mariadb-operator is configured never to change the StatefulSet {name}, so it would remove no replica");
        Refusal::new(&rules::SAFE_WAY_CLOSED, summary)
            .because([format!("spec.updateStrategy.type of MariaDB {}: Never", view.name)])
            .plugin(&format!("status {name}"))
    })
}

/// Why `can-stop` would not let all these replicas stop together, although they leave one after the other: the rest must be sufficient.
///
/// # Errors
/// A fact that is needed is not known.
pub fn spared(seen: &Snapshot, now: Range, replicas: u32) -> Result<Vec<String>, Why> {
    let ordinals = now.ordinals().skip(replicas as usize).collect();
    against(
        seen,
        &StopScope {
            ordinals,
            nodes: false,
            load: Load::Any,
            leave: Leave::EitherWay,
        },
    )
}

/// Why the operator's scale-out has failed, in its own words. The backup may have failed although its condition is Complete.
pub fn failure(seen: &Snapshot, view: &OperatorView) -> Option<String> {
    if let Some(condition) = view
        .status
        .condition("ScaledOut")
        .filter(|condition| condition.reason.ends_with("Error"))
    {
        return Some(told(view, condition));
    }
    let backup = backup(seen, view).ok().flatten()?;
    let (_, why) = backup.last_failure()?;
    Some(format!("PhysicalBackup {}: {why}", backup.name))
}

/// What the operator does for the next replica, in its own words.
pub fn doing(seen: &Snapshot, view: &OperatorView, operated: &Operated, now: Range) -> String {
    let next = names(
        seen,
        now.with(now.replicas + 1)
            .ordinals()
            .skip(now.replicas as usize),
    );
    let scaled = view
        .status
        .condition("ScaledOut")
        .filter(|condition| condition.holds == Some(false));
    let Some(scaled) = scaled else {
        return format!(
            "mariadb-operator has not started to add {next} yet: {}",
            view.says()
        );
    };
    let backup = backup(seen, view)
        .ok()
        .flatten()
        .map(|backup| match &backup.complete {
            Some(complete) => format!("; PhysicalBackup {}: Complete is {complete}", backup.name),
            None => format!("; PhysicalBackup {}: no status yet", backup.name),
        });
    let of = if operated.replicas > now.replicas + 1 {
        format!(" (of {} in all)", operated.replicas)
    } else {
        String::new()
    };
    format!(
        "mariadb-operator copies the data for {next}{of}: ScaledOut is {scaled}{}",
        backup.unwrap_or_default()
    )
}
