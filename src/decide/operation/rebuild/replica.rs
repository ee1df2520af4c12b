//! Rebuilds a replica. A complete and prepared copy is written beside the old data, while the old server may still run. Then the server
//! stops, a finalizer keeps its Pod object so that the StatefulSet starts no other pod, and the copy replaces the old data (safety D5).

use serde::{Deserialize, Serialize};

use crate::decide::disputed_primary::{dispute_refusal, read_only_command};
use crate::decide::errant::primary_of_set;
use crate::decide::helper::taken;
use crate::decide::operation::action::{Action, PrimaryMove};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::formation::{BACK, LAG, keeps_up, server};
use crate::decide::operation::gates::wait;
use crate::decide::operation::learned::Learned;
use crate::decide::operation::manager;
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Begun, Decision, Loss, Plan, Refusal, Step};
use crate::decide::operation::pod_labels::PodLabels;
use crate::decide::operation::primary_move::{Following, following, incomplete};
use crate::decide::operation::procedure::{Completion, Procedure};
use crate::decide::operation::scale::gives;
use crate::decide::operation::stopped::Stopped;
use crate::decide::rules::operations::CHANGED_OUTSIDE;
use crate::decide::rules::primary::{REPLICA_STAYS, STRAYED, TARGET_WRITABLE};
use crate::decide::rules::volumes as rules;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, source_of, upstream};
use crate::model::topology::{Primary, Topology};

use super::volume::Claims;
use super::{RebuildRequest, disk, held_back, modes, pod, volume};

/// What the journal stores about the replica that is rebuilt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Renewed {
    pub ordinal: Ordinal,
    pub primary: Ordinal,
    pub datadir: String,
    /// Distinguishes the copy of this operation from that of another one.
    pub mark: String,
    /// PVCs that are lost with their node, by uid: they are replaced first.
    #[serde(default, skip_serializing_if = "Claims::is_empty")]
    pub lost: Claims,
    /// A complete copy exists beside the old data.
    #[serde(default)]
    pub copied: bool,
    /// The copy has replaced the old data.
    #[serde(default)]
    pub placed: bool,
    #[serde(default, skip_serializing_if = "PodLabels::is_empty")]
    pub labels: PodLabels,
}

/// `None`: this is no replicating set.
pub fn begin(asked: &RebuildRequest, seen: &Snapshot) -> Result<Option<Beginning<Renewed>>, Why> {
    let ordinal = asked.ordinal;
    let renewed = match primary(seen, ordinal) {
        Ok(None) => return Ok(None),
        Ok(Some(primary)) => renewed(asked, seen, ordinal, primary)?,
        Err(refusal) => Err(refusal),
    };
    Ok(Some(match renewed {
        Ok(renewed) => Beginning::of(seen, renewed),
        Err(refusal) => Beginning::Refuse(refusal),
    }))
}

/// What the journal stores, or why the rebuild cannot begin.
fn renewed(
    asked: &RebuildRequest,
    seen: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Result<Result<Renewed, Refusal>, Why> {
    if let Some(refusal) =
        manager::rebuild::left_to_operator(seen, asked.ordinal, asked.new_volume, primary)
    {
        return Ok(Err(refusal));
    }
    let lost = if asked.new_volume {
        volume::lost(seen, ordinal)?
    } else {
        volume::in_reach(seen, ordinal)?
    };
    Ok(lost.and_then(|lost| {
        if server(seen, primary).is_none() {
            let (name, source) = (&seen.target.name, seen.pod_name(primary));
            let summary = format!("{source}, the primary of {name}, does not respond");
            return Err(Refusal::new(&REPLICA_STAYS, summary).plugin(&format!("status {name}")));
        }
        if let Some(refusal) = writable_refusal(seen, ordinal, primary) {
            return Err(refusal.plugin(&format!("rebuild {}", seen.pod_name(ordinal))));
        }
        if let Some(why) = held_back(seen, ordinal) {
            let summary = format!(
                "{} would not start again after its rebuild",
                seen.pod_name(ordinal)
            );
            let refusal = Refusal::new(&REPLICA_STAYS, summary)
                .may_pass()
                .because([why]);
            return Err(refusal.plugin(&format!("status {}", seen.target.name)));
        }
        let (donor, datadir) = donor(seen, ordinal, primary)?;
        if !asked.new_volume {
            in_the_way(asked, seen, (ordinal, primary), donor).map_or(Ok(()), Err)?;
        } else if donor == primary {
            return Err(no_account(seen, ordinal));
        }
        let datadir = disk(seen, ordinal)
            .map_or(datadir, |disk| &disk.datadir)
            .to_owned();
        Ok(Renewed {
            ordinal,
            primary,
            datadir,
            mark: seen.taken.to_string(),
            lost,
            copied: false,
            placed: false,
            labels: PodLabels::of(seen),
        })
    }))
}

/// The primary whose data the replica is to have. `None`: this is a Galera cluster, or no server responds.
fn primary(seen: &Snapshot, ordinal: Ordinal) -> Result<Option<Ordinal>, Refusal> {
    let (name, pod) = (&seen.target.name, seen.pod_name(ordinal));
    if let Some(refusal) = dispute_refusal(seen) {
        return Err(refusal);
    }

    let found = match Topology::of(seen) {
        Topology::Galera => None,
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => Some(primary),
        Topology::Replication {
            primary: Primary::Outside { host, port },
        } => {
            let summary = format!(
                "{pod} replicates from {host}:{port}, and `rebuild` copies only within a StatefulSet"
            );
            let because =
                ["take a backup of that server, and set up the replica from it again".to_owned()];
            return Err(Refusal::new(&REPLICA_STAYS, summary)
                .because(because)
                .plugin(&format!("status {name}")));
        }
        _ if seen
            .expected()
            .all(|(other, _)| server(seen, other).is_none()) =>
        {
            None
        }
        _ => Some(primary_of_set(seen).ok_or_else(|| {
            let summary =
                format!("{name} has no single primary from which {pod} could get its data");
            Refusal::new(&REPLICA_STAYS, summary).plugin(&format!("status {name}"))
        })?),
    };
    match found {
        Some(primary) if primary == ordinal => {
            let summary =
                format!("{pod} is the primary of {name}: make another server the primary first");
            Err(Refusal::new(&REPLICA_STAYS, summary).plugin(&format!("switchover {name}")))
        }
        found => Ok(found),
    }
}

/// The refusal if clients can commit on the server. Every pod is selected at least by the governing
/// Service of its StatefulSet, so this does not depend on which Services can be read.
fn writable_refusal(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Option<Refusal> {
    server(seen, ordinal).filter(|server| !server.read_only)?;
    let pod = seen.pod_name(ordinal);
    let slices = seen.objects.endpoint_slices.known().into_iter().flatten();
    let services = slices
        .filter(|slice| slice.endpoints.contains_key(&pod))
        .map(|slice| format!("endpoint of service/{}: {pod}", slice.service));

    let summary = format!(
        "{pod} accepts writes, which a rebuild would delete; the primary is {}",
        seen.pod_name(primary)
    );
    let refusal = Refusal::new(&TARGET_WRITABLE, summary)
        .because([format!("read_only on {pod}: OFF")])
        .because(services);
    Some(refusal.commands(vec![read_only_command(seen, ordinal)]))
}

/// The refusal if the roles have changed since the rebuild began, while the old data still exists.
fn changed_roles_refusal(seen: &Snapshot, renewed: &Renewed) -> Option<Refusal> {
    let name = &seen.target.name;
    let abort = format!("operation abort {name}");
    if let Some(refusal) = dispute_refusal(seen) {
        return Some(
            Refusal {
                by_hand: Vec::new(),
                ..refusal
            }
            .plugin(&abort),
        );
    }
    if let Some(primary) = primary_of_set(seen).filter(|primary| *primary != renewed.primary) {
        let (now, before) = (seen.pod_name(primary), seen.pod_name(renewed.primary));
        let summary =
            format!("the primary of {name} is {now}, not {before} as this rebuild assumed");
        return Some(Refusal::new(&CHANGED_OUTSIDE, summary).plugin(&abort));
    }

    let refusal = writable_refusal(seen, renewed.ordinal, renewed.primary)?;
    Some(refusal.plugin(&format!("operation resume {name}")))
}

/// A copy of the primary starts with the `master.info` of the replica. If that names a former
/// primary, the copy would receive the transactions that only the former primary has.
fn repoint_step(seen: &Snapshot, renewed: &Renewed) -> Option<Step> {
    let (ordinal, primary) = (renewed.ordinal, renewed.primary);
    let channel = upstream(seen, ordinal).filter(|channel| channel.uses_gtid)?;
    let has_other_source =
        matches!(source_of(seen, ordinal, channel), Source::Pod(source) if source != primary);

    has_other_source.then(|| Step {
        unasked: true,
        ..PrimaryMove::new(ordinal, primary).follow(seen, vec![ordinal])
    })
}

/// A primary replicates from no server, and the account that the replica had is lost with its volume.
fn no_account(seen: &Snapshot, ordinal: Ordinal) -> Refusal {
    let (name, pod) = (&seen.target.name, seen.pod_name(ordinal));
    let claims: Vec<String> = seen.objects.stateful_set.claims_of(ordinal).collect();
    Refusal::new(&REPLICA_STAYS, format!("the replication account is lost with the volume of {pod}, and no other replica has it"))
        .because(["the StatefulSet creates a new volume: set up replication there, then rebuild the replica on it".to_owned()])
        .kubectl(&format!("delete pvc {} --wait=false", claims.join(" ")))
        .kubectl(&format!("delete pod {pod}"))
        .plugin(&format!("status {name}"))
        .plugin(&format!("rebuild {pod}"))
}

/// Why no copy can be written beside the data of the replica, or replace it.
fn in_the_way(
    asked: &RebuildRequest,
    seen: &Snapshot,
    (ordinal, primary): (Ordinal, Ordinal),
    donor: Ordinal,
) -> Option<Refusal> {
    let (name, pod_name) = (&seen.target.name, seen.pod_name(ordinal));
    if let Some(why) = taken(seen, ordinal) {
        let summary = format!("the copy cannot be written beside the data of {pod_name}: {why}");
        return Some(Refusal::new(&rules::ONE_POD_ONLY, summary).because(modes(seen, ordinal)));
    }
    if pod(seen, ordinal).is_none() {
        let summary = format!(
            "{pod_name} has no pod now, so it is unknown on which node its volume can be mounted"
        );
        return Some(Refusal::new(&REPLICA_STAYS, summary).plugin(&format!("status {name}")));
    }
    if let Some(refusal) = no_room(seen, ordinal, donor).or_else(|| files_elsewhere(seen, ordinal))
    {
        return Some(refusal);
    }
    let loss = loss(seen, ordinal, primary)?;
    (!asked.accepted.as_ref().is_some_and(|accepted| accepted.is(&loss))).then(|| {
        let summary = match server(seen, ordinal) {
            Some(_) => format!("{pod_name} has transactions that the primary does not have, and they would be deleted"),
            None => format!("{pod_name} does not respond, so it is unknown whether it has transactions of its own"),
        };
        let refusal = Refusal::new(&STRAYED, summary).because([format!("deleted by a rebuild: {}", loss.0)]);
        let refusal = match server(seen, ordinal) {
            Some(_) => refusal.plugin(&format!("backup errant {pod_name} --to {pod_name}-errant.sql")),
            None => refusal,
        };
        refusal.plugin(&format!("rebuild {pod_name} --accept-data-loss={}", loss.0))
    })
}

/// The refusal if files of the old data would stay beside the new one: binary logs with other transactions, or a redo log.
fn files_elsewhere(seen: &Snapshot, ordinal: Ordinal) -> Option<Refusal> {
    let stays = seen
        .folders(ordinal)
        .into_iter()
        .skip(1)
        .find(|folder| !folder.medium.ends_with_pod())?;
    let pod = seen.pod_name(ordinal);
    let summary = format!(
        "{pod} has files outside of its data directory, and `rebuild` replaces only that directory"
    );
    let refusal = Refusal::new(&REPLICA_STAYS, summary)
        .because([format!("{}: {}", stays.contents, stays.path)]);
    Some(refusal.plugin(&format!("status {}", seen.target.name)))
}

/// The refusal if the volume is too small for the copy and the old data.
fn no_room(seen: &Snapshot, ordinal: Ordinal, donor: Ordinal) -> Option<Refusal> {
    let (needed, space) = (needed(seen, donor)?, &disk(seen, ordinal)?.space);
    (space.available < needed).then(|| {
        let (name, pod) = (&seen.target.name, seen.pod_name(ordinal));
        let summary = format!("the volume of {pod} has no room for a copy beside the old data");
        let because = [
            format!("space for the copy: {} MiB", needed >> 20),
            format!("free: {} MiB", space.available >> 20),
        ];
        let size = (space.total + needed - space.available).div_ceil(1 << 30);
        Refusal::new(&REPLICA_STAYS, summary)
            .because(because)
            .plugin(&format!("pvc expand {name} --size {size}Gi"))
    })
}

/// The space that a copy of this server needs, a tenth more than its data. `None`: it is not known.
fn needed(seen: &Snapshot, donor: Ordinal) -> Option<u64> {
    disk(seen, donor)?
        .data_bytes
        .map(|bytes| bytes + bytes / 10)
}

/// The transactions that only this replica has, up to the last one, in the words that accept their loss.
fn loss(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Option<Loss> {
    let pod = seen.pod_name(ordinal);
    let Some(own) = server(seen, ordinal) else {
        return Some(Loss(format!("{pod}:unread")));
    };
    let primary = server(seen, primary)?;
    let errant = own.errant(primary).into_iter();
    let errant: Vec<String> = errant
        .map(|own| format!("{pod}:{}-{}-{}", own.domain, own.server, own.to))
        .collect();
    (!errant.is_empty()).then(|| Loss(errant.join("+")))
}

/// The server that is copied, and its data directory: another replica if possible, so that the primary has no additional load.
fn donor(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Result<(Ordinal, &str), Refusal> {
    let others = seen
        .expected()
        .map(|(other, _)| other)
        .filter(|other| ![ordinal, primary].contains(other));
    let mut reasons = Vec::new();
    for other in others {
        match gives(seen, other) {
            Ok(_) if !server(seen, other).is_some_and(|replica| replica.is_full_replica()) => {
                reasons.push(format!(
                    "{} has a replication filter, so it may lack rows",
                    seen.pod_name(other)
                ));
            }
            // A copy starts a new binary log, so its errant rows could no longer be detected.
            Ok(_) if loss(seen, other, primary).is_some() => reasons.push(format!(
                "{} has transactions that the primary lacks",
                seen.pod_name(other)
            )),
            Ok(datadir) if following(seen, other, primary) == Following::Yes => {
                return Ok((other, datadir));
            }
            Ok(_) => reasons.push(format!(
                "{} does not replicate from the primary",
                seen.pod_name(other)
            )),
            Err(why) => reasons.push(format!("{}: {why}", seen.pod_name(other))),
        }
    }
    let logs = server(seen, primary).is_some_and(|server| server.binlog.enabled);
    match disk(seen, primary).filter(|_| logs) {
        Some(disk) => Ok((primary, &disk.datadir)),
        None => {
            reasons.push(format!(
                "{} does not respond, or has no binary log",
                seen.pod_name(primary)
            ));
            let summary = format!("no server of {} can be copied", seen.target.name);
            Err(Refusal::new(&REPLICA_STAYS, summary)
                .because(reasons)
                .plugin(&format!("status {}", seen.target.name)))
        }
    }
}

impl Procedure for Renewed {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        decide(seen, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let (pod, primary) = (seen.pod_name(self.ordinal), seen.pod_name(self.primary));
        Completion::new(format!(
            "{pod} has a new copy of the data, and replicates from {primary}."
        ))
    }

    fn back(&self, seen: &Snapshot, _memo: &Memo, begun: &[Begun]) -> Decision {
        back(seen, self, begun)
    }

    fn notices(&mut self, seen: &Snapshot) {
        self.labels.update(seen);
    }

    fn pod(&self) -> Option<Ordinal> {
        Some(self.ordinal)
    }

    fn learns(&mut self, act: &Action, _learned: &Learned, _aborting: bool) {
        if matches!(
            act,
            Action::Copy { .. } | Action::Place { .. } | Action::Discard { .. }
        ) {
            self.copied = matches!(act, Action::Copy { .. });
            self.placed = matches!(act, Action::Place { .. });
        }
    }
}

fn decide(seen: &Snapshot, renewed: &Renewed) -> Result<Decision, Why> {
    let ordinal = renewed.ordinal;
    if renewed.placed && !is_held(seen, ordinal) {
        return Ok(started(seen, renewed));
    }
    // On a new volume there is no old data, and once the pod is parked no client reaches it.
    if renewed.lost.is_empty()
        && !is_parked(seen, ordinal)
        && !renewed.placed
        && let Some(refusal) = changed_roles_refusal(seen, renewed)
    {
        return Ok(Decision::Refuse(refusal));
    }
    let mut steps = match new_volume(seen, renewed)? {
        Ok(steps) => steps,
        Err(decision) => return Ok(decision),
    };
    let mut notes: Vec<String> = volume::notes(seen, &renewed.lost).into_iter().collect();
    let mut losses = Vec::new();
    if !renewed.placed {
        let mut left = Vec::new();
        if !renewed.copied {
            let donor = match donor(seen, ordinal, renewed.primary) {
                Ok((donor, _)) => donor,
                Err(refusal) => return Ok(wait(refusal.summary, BACK)),
            };
            left.extend(repoint_step(seen, renewed).filter(|_| donor == renewed.primary));
            left.push(copy(seen, renewed, donor));
            notes.splice(0..0, self::notes(seen, renewed, donor));
        }
        if !is_parked(seen, ordinal) {
            // What the StatefulSet starts on an empty volume is no replica, and clients must not use it: it stops before the copy begins.
            let at = if renewed.lost.is_empty() {
                left.len()
            } else {
                0
            };
            // No finalizer can be added to a pod that is being deleted: the next pod gets it.
            let stopping =
                pod(seen, ordinal).is_some_and(|pod| pod.deletion.is_some() && !pod.parked);
            if steps.is_empty() && at == 0 && stopping {
                return Ok(wait(
                    format!("{} is stopping", seen.pod_name(ordinal)),
                    BACK,
                ));
            }
            left.insert(at, park(seen, ordinal));
            if renewed.lost.is_empty() && server(seen, renewed.primary).is_none() {
                return Ok(wait(
                    format!("{} does not respond", seen.pod_name(renewed.primary)),
                    BACK,
                ));
            }
            // Until it stops, the replica may get transactions that were not accepted as a loss.
            losses.extend(loss(seen, ordinal, renewed.primary).filter(|_| renewed.lost.is_empty()));
        }
        steps.extend(left);
        steps.push(place(seen, renewed));
    }
    steps.push(start(
        seen,
        renewed,
        "on the copy, and wait until it has caught up",
    ));
    steps.extend(renewed.labels.forecast(seen, ordinal));
    Ok(Decision::Go(Plan {
        steps,
        losses,
        notes,
        ..Plan::default()
    }))
}

/// The steps that replace a lost volume. An error: what has to be done or waited for first.
fn new_volume(seen: &Snapshot, renewed: &Renewed) -> Result<Result<Vec<Step>, Decision>, Why> {
    let (ordinal, lost) = (renewed.ordinal, &renewed.lost);
    let name = seen.pod_name(ordinal);
    if lost.is_empty() || renewed.placed {
        return Ok(Ok(Vec::new()));
    }
    if let Some(refusal) = volume::came_back(seen, ordinal, lost)? {
        return Ok(Err(Decision::Refuse(refusal)));
    }
    let mut steps = volume::replace(seen, ordinal, lost)?;
    let old = pod(seen, ordinal)
        .filter(|pod| pod.deletion.is_none() && volume::is_new(seen, ordinal, lost).is_err());
    if old.is_some() {
        let act = Action::DeletePods {
            ordinals: vec![ordinal],
        };
        steps.push(
            Step::new(
                format!("restart {name}"),
                format!("delete the pod {name} of the lost node"),
                act,
            )
            .without_return(),
        );
    }
    if !steps.is_empty() {
        return Ok(Ok(steps));
    }
    if let Err(why) = volume::is_new(seen, ordinal, lost) {
        return Ok(Err(wait(why, BACK)));
    }
    Ok(match pod(seen, ordinal) {
        None => Err(wait(format!("{name} has no pod yet"), BACK)),
        Some(pod) => match &pod.unscheduled {
            Some(why) => Err(wait(format!("{name} cannot be scheduled: {why}"), BACK)),
            None => Ok(steps),
        },
    })
}

fn park(seen: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = seen.pod_name(ordinal);
    let say = format!(
        "stop the server of {pod}, and keep the StatefulSet from starting it again meanwhile"
    );
    Step::new(format!("stop {pod}"), say, Action::Park { ordinal })
}

/// Whether a finalizer keeps its Pod object.
pub fn is_held(seen: &Snapshot, ordinal: Ordinal) -> bool {
    pod(seen, ordinal).is_some_and(|pod| pod.parked)
}

/// The same, and its server has ended.
fn is_parked(seen: &Snapshot, ordinal: Ordinal) -> bool {
    pod(seen, ordinal).is_some_and(|pod| pod.is_parked(&seen.objects.stateful_set.layout.container))
}

fn copy(seen: &Snapshot, renewed: &Renewed, donor: Ordinal) -> Step {
    let (pod, source) = (seen.pod_name(renewed.ordinal), seen.pod_name(donor));
    let place = if renewed.lost.is_empty() {
        "volume"
    } else {
        "new volume"
    };
    let say = format!(
        "copy the data of {source} with mariadb-backup to the {place} of {pod}, beside the existing data"
    );
    let (datadir, mark) = (renewed.datadir.clone(), renewed.mark.clone());
    Step::new(
        format!("copy to {pod}"),
        say,
        Action::Copy {
            ordinal: renewed.ordinal,
            donor,
            datadir,
            mark,
        },
    )
}

fn place(seen: &Snapshot, renewed: &Renewed) -> Step {
    let pod = seen.pod_name(renewed.ordinal);
    let old = if renewed.lost.is_empty() {
        "old data"
    } else {
        "empty database"
    };
    let say = format!("replace the {old} of {pod} by the copy");
    let (datadir, mark) = (renewed.datadir.clone(), renewed.mark.clone());
    let act = Action::Place {
        ordinal: renewed.ordinal,
        datadir,
        mark,
    };
    Step::new(format!("replace the data of {pod}"), say, act).without_return()
}

fn start(seen: &Snapshot, renewed: &Renewed, how: &str) -> Step {
    let pod = seen.pod_name(renewed.ordinal);
    Step::new(
        format!("start {pod}"),
        format!("let the StatefulSet start {pod} {how}"),
        Action::Unpark {
            ordinal: renewed.ordinal,
        },
    )
}

/// Makes the new server a replica, whatever the copy and its configuration say.
fn started(seen: &Snapshot, renewed: &Renewed) -> Decision {
    let (ordinal, primary) = (renewed.ordinal, renewed.primary);
    let pod = seen.pod_name(ordinal);
    let Some(replica) = server(seen, ordinal) else {
        return wait(format!("{pod} is starting"), BACK);
    };
    let unasked = |step: Step| {
        Decision::Go(Plan {
            steps: vec![Step {
                unasked: true,
                ..step
            }],
            ..Plan::default()
        })
    };
    if !replica.read_only {
        let say = format!(
            "make {pod} read-only: it is a replica, but its configuration does not set read_only"
        );
        return unasked(Step::new(
            format!("close {pod}"),
            say,
            Action::MakeReadOnly { ordinal },
        ));
    }
    match following(seen, ordinal, primary) {
        Following::No => {
            let primary_move = PrimaryMove {
                promoting: true,
                ..PrimaryMove::new(ordinal, primary)
            };
            unasked(primary_move.follow(seen, vec![ordinal]))
        }
        Following::Waits(why) => wait(why, BACK),
        Following::Yes => match keeps_up(seen, ordinal, LAG) {
            Err(why) => wait(why, BACK),
            // Only now may Services send clients to it.
            Ok(()) => Decision::Done.then(renewed.labels.corrections(seen)),
        },
    }
}

/// The abort. As long as the old data exists, the copy is deleted and the old server starts again.
fn back(seen: &Snapshot, renewed: &Renewed, steps: &[Begun]) -> Decision {
    let begun = |is: fn(&Action) -> bool| steps.iter().any(|step| is(&step.act));
    if renewed.placed || begun(|act| matches!(act, Action::Place { .. })) {
        return decide(seen, renewed).unwrap_or_else(|why| wait(why.to_string(), BACK));
    }
    let mut steps = Vec::new();
    if begun(|act| matches!(act, Action::Copy { .. }))
        && !begun(|act| matches!(act, Action::Discard { .. }))
        || renewed.copied
    {
        let (pod, datadir) = (seen.pod_name(renewed.ordinal), renewed.datadir.clone());
        let act = Action::Discard {
            ordinal: renewed.ordinal,
            datadir,
        };
        steps.push(Step::new(
            format!("delete the copy of {pod}"),
            format!("delete the copy beside the data of {pod}"),
            act,
        ));
    }
    if is_held(seen, renewed.ordinal) {
        steps.push(start(seen, renewed, "again, on its old data"));
    }
    if steps.is_empty() {
        renewed.labels.plan_abort(seen).unwrap_or(Decision::Done)
    } else {
        Decision::Go(Plan {
            steps,
            ..Plan::default()
        })
    }
}

fn notes(seen: &Snapshot, renewed: &Renewed, donor: Ordinal) -> Vec<String> {
    let (pod, source) = (seen.pod_name(renewed.ordinal), seen.pod_name(donor));
    let needed = needed(seen, donor);
    let size = needed.map_or_else(String::new, |bytes| {
        format!(" (at most {} MiB)", bytes >> 20)
    });
    let from = format!(
        "The data is copied from {source}{size}, which stays in service. The copy goes from pod to pod unencrypted."
    );
    if !renewed.lost.is_empty() {
        return vec![from];
    }
    let is_known = needed.is_some() && disk(seen, renewed.ordinal).is_some();
    let room = format!(
        "It is unknown whether the volume of {pod} has room for the copy beside the old data."
    );
    let special = server(seen, renewed.ordinal)
        .filter(|own| !own.channels.is_empty())
        .and_then(incomplete);
    let special = special.map(|what| {
        format!(
            "{pod} {what}. Unless its configuration sets that, set it up again after the rebuild."
        )
    });
    let archive = manager::binary_log_archive(seen).map(|archive| {
        format!(
            "The binary logs of {pod} begin at 1 again. If it was the primary before and becomes it again, mariadb-operator skips \
             the numbers that are in PointInTimeRecovery {archive} already: begin a new archive then (`kubectl mariadb explain MDB606`)."
        )
    });
    [format!("{from} {pod} stops when the copy is complete.")]
        .into_iter()
        .chain((!is_known).then_some(room))
        .chain(special)
        .chain(archive)
        .collect()
}
