//! Volumes of earlier Galera members at new ordinals. They are read and judged first, then reused, deleted, or left as they are (safety
//! D5).
//!
//! A server that starts on such a volume joins by IST or by an SST, and an SST erases what was there without a warning.
//! So a volume that may have data that the cluster lacks is neither reused nor deleted.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::election::{Bar, Candidate, ReportedPosition, Trust};
use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::gates::{AGREE, galera, wait};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Decision, Loss, Refusal, Step};
use crate::decide::recover::elect_at_rest;
use crate::decide::rules::volumes as rules;
use crate::model::disk::Disk;
use crate::model::fact::Why;
use crate::model::galera::ist_possible;
use crate::model::kubernetes::Claim;
use crate::model::names::Ordinal;
use crate::model::position::Position;
use crate::model::snapshot::Snapshot;
use crate::model::wsrep::WsrepStatus;

use super::memo::{Scale, ScaleRequest, Volumes};
use super::steps::names;

/// What is done with them before the first new member starts.
#[derive(Debug, Default)]
pub struct Lying {
    pub steps: Vec<Step>,
    pub losses: Vec<Loss>,
    pub notes: Vec<String>,
}

/// What a volume has, compared with the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeComparison {
    /// No acknowledged data of its own, and why.
    Nothing(&'static str),
    /// The history of the cluster, up to this seqno. `missing_only`: its server can join by IST.
    Known { seqno: u64, missing_only: bool },
    /// The members have passed this position, but with other rows perhaps: the server on the volume of `from`, this one or another one,
    /// was alone in a primary component when it ended, and no file shows which servers were in that component before.
    Apart {
        uuid: Uuid,
        seqno: u64,
        from: Ordinal,
    },
    /// Write sets that the cluster lacks.
    Ahead { seqno: u64, group: u64 },
    /// Another history.
    Foreign { uuid: Uuid, seqno: Option<u64> },
    /// Unknown, and why.
    Untold(String),
}

/// The state of the members, with which a volume is compared.
pub struct MemberStates<'a> {
    pub history: Uuid,
    /// The highest seqno that a member has committed.
    pub at: u64,
    pub donors: Vec<&'a WsrepStatus>,
}

impl<'a> MemberStates<'a> {
    fn of(seen: &'a Snapshot, history: Uuid, now: Range) -> Result<Self, Why> {
        let donors: Vec<&WsrepStatus> = now
            .ordinals()
            .filter_map(|ordinal| galera(seen, ordinal))
            .map(|galera| &galera.status)
            .collect();
        let at = donors.iter().filter_map(|donor| donor.last_committed).max();
        let at =
            at.ok_or_else(|| Why::Failed("no member reports its last committed seqno".to_owned()))?;
        Ok(Self {
            history,
            at,
            donors,
        })
    }
}

/// Judges one data directory. `apart`: the ordinal whose server [was alone](Disk::was_alone), this one or another one with the same
/// history.
pub fn judge(
    candidate: &Candidate,
    apart: Option<Ordinal>,
    group: &MemberStates<'_>,
) -> VolumeComparison {
    let bars: &[Bar] = if let Trust::Never(bars) = &candidate.trust {
        bars
    } else {
        &[]
    };
    if let Trust::Unread(why) = &candidate.trust {
        return VolumeComparison::Untold(why.to_string());
    }
    if !candidate.counts() {
        let half = bars
            .iter()
            .any(|bar| matches!(bar, Bar::HalfCopy(_) | Bar::EmptyGrastate));
        return VolumeComparison::Nothing(if half {
            "an incomplete SST"
        } else {
            "no database"
        });
    }
    let at = candidate.at();
    if let Some(uuid) = candidate
        .histories
        .iter()
        .find(|uuid| **uuid != group.history)
    {
        return VolumeComparison::Foreign {
            uuid: *uuid,
            seqno: at.filter(|at| at.uuid == *uuid).map(|at| at.seqno),
        };
    }
    match (&candidate.position, at, apart) {
        (_, Some(at), _) if at.seqno > group.at => VolumeComparison::Ahead {
            seqno: at.seqno,
            group: group.at,
        },
        (_, Some(at), Some(from)) => VolumeComparison::Apart {
            uuid: at.uuid,
            seqno: at.seqno,
            from,
        },
        (_, Some(at), None) => {
            let position = Position {
                uuid: at.uuid,
                seqno: Some(at.seqno),
                gtid: None,
            };
            let reached = group
                .donors
                .iter()
                .any(|donor| ist_possible(&position, donor) == Some(true));
            VolumeComparison::Known {
                seqno: at.seqno,
                missing_only: reached && bars.is_empty(),
            }
        }
        (ReportedPosition::Unknown(why), None, _) => VolumeComparison::Untold(why.clone()),
        (_, None, _) => {
            VolumeComparison::Untold("its database was never part of a Galera cluster".to_owned())
        }
    }
}

/// PVCs with a volume at the new ordinals that this operation has not created.
fn lying<'a>(
    seen: &'a Snapshot,
    scale: &Scale,
    now: Range,
) -> Result<BTreeMap<Ordinal, Vec<&'a Claim>>, Why> {
    let set = &seen.objects.stateful_set;
    let new = now.end().max(scale.reached)..now.with(scale.replicas).end();
    let mut lying: BTreeMap<Ordinal, Vec<&Claim>> = BTreeMap::new();
    for claim in seen.objects.claims.known().map_err(Clone::clone)? {
        if let Some(ordinal) = set
            .ordinal_of_claim(&claim.name)
            .filter(|ordinal| new.contains(&ordinal.0))
            && claim.volume.is_some()
            && set.server_claims_of(ordinal).any(|name| name == claim.name)
        {
            lying.entry(ordinal).or_default().push(claim);
        }
    }
    Ok(lying)
}

/// Records the volumes that exist when the operation begins. Refuses if no flag says what becomes of them.
pub fn begin(
    seen: &Snapshot,
    asked: &ScaleRequest,
    scale: &mut Scale,
    now: Range,
) -> Result<Option<Refusal>, Why> {
    let lying = lying(seen, scale, now)?;
    if lying.is_empty() {
        return Ok(None);
    }
    if scale.volumes == Volumes::Refuse {
        return Ok(Some(in_the_way(seen, asked, &lying)));
    }
    let all = |ordinal: &Ordinal| seen.objects.stateful_set.server_claims_of(*ordinal).count();
    if let Some((ordinal, some)) = lying
        .iter()
        .find(|(ordinal, claims)| claims.len() < all(ordinal))
    {
        // A helper pod that reads them would wait for the missing ones.
        let pod = seen.pod_name(*ordinal);
        let summary = format!("only some of the PVCs of {pod} exist, so its data cannot be read");
        let because = some
            .iter()
            .map(|claim| format!("PVC of {pod}: {}", claim.name));
        return Ok(Some(
            Refusal::new(&rules::STALE_VOLUME, summary)
                .because(because)
                .kubectl("get pvc"),
        ));
    }
    scale.stale = lying
        .values()
        .flatten()
        .map(|claim| (claim.name.clone(), claim.uid.clone()))
        .collect();
    Ok(None)
}

impl Scale {
    /// When the operation is resumed, volumes that are new since then have to be read as well: other clients may have let servers run on
    /// them. Those of `seeded` are left out, because this operation creates them itself. Returns whether there are new ones.
    pub fn adopt(&mut self, seen: &Snapshot, seeded: &BTreeSet<Ordinal>) -> bool {
        // Without a flag, such volumes are refused.
        if self.volumes == Volumes::Refuse {
            return false;
        }
        let Ok(lying) = lying(seen, self, Range::of(&seen.objects.stateful_set)) else {
            return false;
        };
        let others = lying
            .iter()
            .filter(|(ordinal, _)| !seeded.contains(ordinal))
            .flat_map(|(_, claims)| claims);
        let unknown = others.filter(|claim| self.stale.get(&claim.name) != Some(&claim.uid));
        let unknown: BTreeMap<String, String> = unknown
            .map(|claim| (claim.name.clone(), claim.uid.clone()))
            .collect();
        let adopted = !unknown.is_empty();
        self.stale.extend(unknown);
        adopted
    }
}

fn in_the_way(
    seen: &Snapshot,
    asked: &ScaleRequest,
    lying: &BTreeMap<Ordinal, Vec<&Claim>>,
) -> Refusal {
    let (name, pods) = (&seen.target.name, names(seen, lying.keys().copied()));
    let summary = format!(
        "volumes of the earlier members {pods} still exist, and new members would start on their data"
    );
    let because = lying.values().flatten().map(|claim| {
        let size = claim
            .capacity
            .as_ref()
            .map_or_else(String::new, |capacity| format!(", {capacity}"));
        format!("PVC {}: {}{size}", claim.name, claim.phase)
    });
    let refusal = Refusal::new(&rules::STALE_VOLUME, summary).because(because);
    let line = |volumes| {
        format!(
            "scale {name}{}",
            ScaleRequest {
                volumes,
                ..asked.clone()
            }
            .flags()
        )
    };
    refusal
        .plugin(&line(Volumes::Reuse))
        .plugin(&line(Volumes::Prune))
}

/// What is to be done with them before the next member starts. `Err`: why nothing is done now.
pub fn next(
    seen: &Snapshot,
    memo: &Memo,
    scale: &Scale,
    now: Range,
) -> Result<Result<Lying, Decision>, Why> {
    let (claims, Some(history)) = (lying(seen, scale, now)?, scale.history) else {
        return Ok(Ok(Lying::default()));
    };
    let another = claims
        .values()
        .flatten()
        .find(|claim| scale.stale.get(&claim.name) != Some(&claim.uid));
    if let Some(claim) = another {
        let summary = format!("PVC {} did not exist when this operation began", claim.name);
        let name = &seen.target.name;
        let refusal = Refusal::new(&rules::STALE_VOLUME, summary)
            .because([format!("metadata.uid: {}", claim.uid)]);
        let resume = scale.volumes != Volumes::Refuse;
        // A resumed operation reads it.
        let refusal = if resume {
            refusal.plugin(&format!("operation resume {name}"))
        } else {
            refusal
        };
        return Ok(Err(Decision::Refuse(
            refusal.plugin(&format!("operation abort {name}")),
        )));
    }
    if let Some(claim) = claims
        .values()
        .flatten()
        .find(|claim| claim.deletion.is_some())
    {
        return Ok(Err(wait(
            format!("PVC {} is being deleted", claim.name),
            AGREE,
        )));
    }
    if claims.is_empty() {
        return Ok(Ok(Lying::default()));
    }
    let deleted = || {
        claims
            .values()
            .flatten()
            .filter(|_| scale.volumes == Volumes::Prune)
            .map(|claim| delete(claim))
    };
    let steps: Vec<Step> = reading(seen, memo, &claims)
        .into_iter()
        .chain(deleted())
        .collect();
    if steps.len() > deleted().count() {
        let losses = scale
            .accepts()
            .map(|words| Loss(words.to_owned()))
            .collect();
        return Ok(Ok(Lying {
            steps,
            losses,
            notes: vec![unread(seen, scale, &claims)],
        }));
    }
    let group = MemberStates::of(seen, history, now)?;
    let files = of_claims(memo, &claims);
    let election = elect_at_rest(seen, &files, &memo.recovery.positions);
    let alone = |ordinal: &Ordinal| {
        let candidate = &election.candidates[ordinal];
        files[ordinal].was_alone() && candidate.counts() && candidate.histories.contains(&history)
    };
    let another = files.keys().copied().find(alone);
    let judged = |(ordinal, candidate): (&Ordinal, &Candidate)| {
        let apart = if alone(ordinal) {
            Some(*ordinal)
        } else {
            another
        };
        (*ordinal, judge(candidate, apart, &group))
    };
    let held: BTreeMap<Ordinal, VolumeComparison> =
        election.candidates.iter().map(judged).collect();
    let losses: Vec<Loss> = held
        .iter()
        .filter_map(|(ordinal, holds)| loss(seen, *ordinal, holds))
        .collect();
    if let Some(refusal) =
        ahead(seen, &held, history).or_else(|| foreign(seen, scale, &held, &losses))
    {
        return Ok(Err(Decision::Refuse(refusal)));
    }
    let notes = held
        .iter()
        .map(|(ordinal, holds)| told(&seen.pod_name(*ordinal), holds, scale.volumes))
        .collect();
    Ok(Ok(Lying {
        steps,
        losses,
        notes,
    }))
}

fn of_claims(memo: &Memo, claims: &BTreeMap<Ordinal, Vec<&Claim>>) -> BTreeMap<Ordinal, Disk> {
    let files = memo
        .recovery
        .files
        .iter()
        .filter(|(ordinal, _)| claims.contains_key(ordinal));
    files
        .map(|(ordinal, disk)| (*ordinal, disk.clone()))
        .collect()
}

/// Steps that read what was not read yet, and then recover positions that the files do not contain (safety A4: all are read first).
fn reading(seen: &Snapshot, memo: &Memo, claims: &BTreeMap<Ordinal, Vec<&Claim>>) -> Vec<Step> {
    let recover = "recover positions that the files do not contain, with `mariadbd --wsrep-recover` in helper pods";
    let recovery = |datadirs| Step::new("recover positions", recover, Action::Recover { datadirs });
    let unread: Vec<Ordinal> = claims
        .keys()
        .copied()
        .filter(|ordinal| !memo.recovery.files.contains_key(ordinal))
        .collect();
    if !unread.is_empty() {
        let pods = names(seen, unread.iter().copied());
        let say = format!(
            "read the state files on the volumes of {pods} with helper pods that mount them read-only"
        );
        let read = Step::new(
            "read the state files",
            say,
            Action::Read { ordinals: unread },
        );
        return vec![read, recovery(BTreeMap::new())];
    }
    let election = elect_at_rest(seen, &of_claims(memo, claims), &memo.recovery.positions);
    let hidden = election.candidates.iter().filter(|(_, candidate)| {
        candidate.hides()
            && !candidate.recovery_tried
            && !matches!(candidate.trust, Trust::Unread(_))
    });
    let datadirs: BTreeMap<Ordinal, String> = hidden
        .filter_map(|(ordinal, _)| {
            Some((*ordinal, memo.recovery.files.get(ordinal)?.datadir.clone()))
        })
        .collect();
    if datadirs.is_empty() {
        Vec::new()
    } else {
        vec![recovery(datadirs)]
    }
}

pub(super) fn delete(claim: &Claim) -> Step {
    let say = format!(
        "delete PVC {}: its data is lost unless the reclaim policy of its volume is Retain",
        claim.name
    );
    let act = Action::DeleteClaim {
        name: claim.name.clone(),
        uid: claim.uid.clone(),
    };
    Step::new(format!("delete {}", claim.name), say, act).without_return()
}

/// The data that the others may lack, in the words that accept its loss.
fn loss(seen: &Snapshot, ordinal: Ordinal, holds: &VolumeComparison) -> Option<Loss> {
    let name = seen.pod_name(ordinal);
    match holds {
        VolumeComparison::Foreign { uuid, seqno } => {
            let seqno = seqno.map_or_else(|| "unknown".to_owned(), |seqno| seqno.to_string());
            Some(Loss(format!("{name}:{uuid}:{seqno}")))
        }
        VolumeComparison::Apart { uuid, seqno, .. } => Some(Loss(format!("{name}:{uuid}:{seqno}"))),
        VolumeComparison::Untold(_) => Some(Loss(format!("{name}:unknown:unknown"))),
        VolumeComparison::Nothing(_)
        | VolumeComparison::Known { .. }
        | VolumeComparison::Ahead { .. } => None,
    }
}

/// The refusal for rows of the cluster's own history that no member has: no flag accepts their loss.
fn ahead(
    seen: &Snapshot,
    held: &BTreeMap<Ordinal, VolumeComparison>,
    history: Uuid,
) -> Option<Refusal> {
    let because: Vec<String> = held
        .iter()
        .filter_map(|(ordinal, holds)| match holds {
            VolumeComparison::Ahead { seqno, group } => Some(format!(
                "write sets {} to {seqno} of {history}: only on the volume of {}",
                group + 1,
                seen.pod_name(*ordinal)
            )),
            _ => None,
        })
        .collect();
    let pods = names(
        seen,
        held.iter()
            .filter(|(_, holds)| matches!(holds, VolumeComparison::Ahead { .. }))
            .map(|(ordinal, _)| *ordinal),
    );
    (!because.is_empty()).then(|| {
        let name = &seen.target.name;
        let summary =
            format!("the volume of {pods} is ahead of {name}: it has rows that no member has");
        Refusal::new(&rules::VOLUME_AHEAD, summary)
            .because(because)
            .plugin(&format!("operation abort {name}"))
    })
}

/// The refusal for data that an SST or the deletion would erase for good, or that a server would keep beside other rows of the cluster
/// (IST).
fn foreign(
    seen: &Snapshot,
    scale: &Scale,
    held: &BTreeMap<Ordinal, VolumeComparison>,
    losses: &[Loss],
) -> Option<Refusal> {
    let known: BTreeSet<&str> = scale.accepts().collect();
    if losses.is_empty()
        || scale.volumes == Volumes::Prune
            && losses.iter().all(|loss| known.contains(loss.0.as_str()))
    {
        return None;
    }
    let is_loss = |holds: &&VolumeComparison| {
        matches!(
            holds,
            VolumeComparison::Foreign { .. }
                | VolumeComparison::Apart { .. }
                | VolumeComparison::Untold(_)
        )
    };
    let because = held.iter().filter(|(_, holds)| is_loss(holds)).map(|(ordinal, holds)| {
        let pod = seen.pod_name(*ordinal);
        match holds {
            VolumeComparison::Untold(why) => format!("the contents of the volume of {pod} are unknown: {why}"),
            VolumeComparison::Apart { uuid, seqno, from } if from != ordinal => format!(
                "the server on the volume of {} was alone in a primary component when it ended, and that of {pod}, at {uuid}:{seqno}, may \
                 have been with it before: the same positions may have other rows",
                seen.pod_name(*from)
            ),
            VolumeComparison::Apart { uuid, seqno, .. } => format!(
                "the server on the volume of {pod} was alone in a primary component when it ended, at {uuid}:{seqno}, and the others \
                 continued without it: the same positions may have other rows"
            ),
            _ => format!(
                "another state UUID on the volume of {pod}: {}",
                loss(seen, *ordinal, holds).unwrap_or(Loss(String::new())).0
            ),
        }
    });
    let pods = names(
        seen,
        held.iter()
            .filter(|(_, holds)| is_loss(holds))
            .map(|(ordinal, _)| *ordinal),
    );
    let name = &seen.target.name;
    let end = match scale.volumes {
        Volumes::Prune => "it would be deleted",
        Volumes::Reuse | Volumes::Refuse => {
            "a new member would erase it, or keep rows that no other member has"
        }
    };
    let summary = format!("the volume of {pods} may have data that {name} never had, and {end}");
    Some(
        Refusal::new(&rules::VOLUME_FOREIGN, summary)
            .because(because)
            .plugin(&format!("operation abort {name}"))
            .plugin(&accepting(name, scale, losses)),
    )
}

/// The arguments that accept them.
pub(super) fn accepting(name: &str, scale: &Scale, losses: &[Loss]) -> String {
    format!(
        "scale {name} --replicas {} --prune-pvcs --accept-data-loss={}",
        scale.replicas,
        Loss::all(losses).0
    )
}

fn unread(seen: &Snapshot, scale: &Scale, claims: &BTreeMap<Ordinal, Vec<&Claim>>) -> String {
    let pods = names(seen, claims.keys().copied());
    let name = &seen.target.name;
    let then = match scale.volumes {
        Volumes::Prune => format!(
            "deleted only if they have nothing that {name} lacks, or if their loss was accepted"
        ),
        Volumes::Reuse | Volumes::Refuse => {
            format!("reused only if they have nothing that {name} lacks")
        }
    };
    format!("The volumes of {pods} are read first, and {then}.")
}

fn told(pod: &str, holds: &VolumeComparison, volumes: Volumes) -> String {
    let what = match holds {
        VolumeComparison::Nothing(what) => (*what).to_owned(),
        VolumeComparison::Known { seqno, .. } => {
            format!("the same history up to {seqno}, and nothing that the others lack")
        }
        VolumeComparison::Ahead { .. }
        | VolumeComparison::Apart { .. }
        | VolumeComparison::Foreign { .. }
        | VolumeComparison::Untold(_) => "data whose loss was accepted".to_owned(),
    };
    match (volumes, holds) {
        (Volumes::Prune, _) => format!("The volume of {pod} has {what}."),
        (
            _,
            VolumeComparison::Known {
                missing_only: true, ..
            },
        ) => {
            format!(
                "The volume of {pod} has {what}: {pod} joins by IST, as long as a donor has the missing write sets."
            )
        }
        _ => format!("The volume of {pod} has {what}: {pod} receives an SST, which replaces it."),
    }
}
