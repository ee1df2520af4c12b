//! `galera bootstrap`: the user chooses the bootstrap node. The state files still show what is lost by that, and which data cannot be used.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::decide::election::{Bar, Candidate, CandidateLoss, Election, Trust, elect};
use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Range;
use super::memo::Choice;
use super::plan::{Loss, Refusal};
use super::stopped::BootstrapNode;

/// What the user requests of a recovery.
#[derive(Clone, Debug, Default)]
pub struct RecoveryRequest {
    /// The bootstrap node that the user has chosen. `None`: one is elected.
    pub choice: Option<Choice>,
    /// The number of members of a StatefulSet that is scaled to 0.
    pub members: Option<u32>,
    /// It stops before clients can reach the cluster (`--hold-traffic`).
    pub holds: bool,
}

impl RecoveryRequest {
    pub(super) fn flags(&self) -> String {
        let holds = if self.holds { " --hold-traffic" } else { "" };
        let members = self
            .members
            .map_or_else(String::new, |members| format!(" --replicas {members}"));
        format!("{holds}{members}")
    }

    /// The command as it is typed, with the accepted loss.
    pub(super) fn typed(&self, set: &str) -> String {
        let command = match &self.choice {
            Some(choice) => format!("galera bootstrap {}", choice.ordinal.pod(set)),
            None => format!("galera recover {set}"),
        };
        let accepted = self
            .choice
            .as_ref()
            .and_then(|choice| choice.accepted.as_ref());
        let accepted = accepted.map_or_else(String::new, |loss| {
            format!(" --accept-data-loss={}", loss.0)
        });
        format!("{command}{}{accepted}", self.flags())
    }
}

/// The chosen member as the bootstrap node, and what is lost by that; or why it cannot be.
/// `outside_losses`: those outside of the StatefulSet, each with its description.
pub fn bootstrap_node(
    seen: &Snapshot,
    choice: &Choice,
    members: Option<u32>,
    election: &Election,
    outside_losses: &[(Loss, String)],
) -> Result<(BootstrapNode, Option<Loss>), Refusal> {
    let ordinal = choice.ordinal;
    let pod = seen.pod_name(ordinal);
    let Some(candidate) = election.candidates.get(&ordinal) else {
        let summary = format!("{pod} has no data directory that could be bootstrapped");
        return Err(Refusal::new(&rules::NOT_WHOLE_DATA, summary)
            .plugin(&format!("galera grastate {}", seen.target.name)));
    };
    let cannot = || {
        not_whole(seen, &pod, candidate).plugin(&format!("operation abort {}", seen.target.name))
    };
    if candidate.trust != Trust::Whole {
        return Err(cannot());
    }
    // Before positions are recovered: that writes, and a data directory that cannot be read now may become readable (safety A2, A4).
    if !gives_up(seen, choice, election) {
        return Err(would_lose(
            seen,
            &pod,
            members,
            election,
            &[CandidateLoss::Unknown {
                of: election.unread().into_keys().collect(),
            }],
            &[],
        ));
    }
    let Some(at) = candidate.electable() else {
        return Err(cannot());
    };
    let bootstrap_node = BootstrapNode {
        ordinal,
        state_uuid: at.uuid,
    };
    if candidate.losses.is_empty() && outside_losses.is_empty() {
        return Ok((bootstrap_node, None));
    }
    let loss = total_loss(seen, election, &candidate.losses, outside_losses);
    if choice
        .accepted
        .as_ref()
        .is_some_and(|accepted| accepted.is(&loss))
    {
        return Ok((bootstrap_node, Some(loss)));
    }
    Err(would_lose(
        seen,
        &pod,
        members,
        election,
        &candidate.losses,
        outside_losses,
    ))
}

fn total_loss(
    seen: &Snapshot,
    election: &Election,
    losses: &[CandidateLoss],
    outside_losses: &[(Loss, String)],
) -> Loss {
    let own = (!losses.is_empty()).then(|| loss(seen, election, losses));
    Loss::all(
        own.iter()
            .chain(outside_losses.iter().map(|(loss, _)| loss)),
    )
}

fn would_lose(
    seen: &Snapshot,
    pod: &str,
    members: Option<u32>,
    election: &Election,
    losses: &[CandidateLoss],
    outside_losses: &[(Loss, String)],
) -> Refusal {
    let summary = if election.unread().is_empty() {
        format!("a bootstrap of {pod} erases data that only other members have")
    } else {
        format!(
            "a bootstrap of {pod} erases data that only other members have, and data that could not be read"
        )
    };
    Refusal::new(&rules::WOULD_LOSE, summary)
        .because(
            losses
                .iter()
                .flat_map(|lost| told(seen, election, lost))
                .chain(
                    outside_losses
                        .iter()
                        .map(|(_, description)| description.clone()),
                )
                .collect::<Vec<_>>(),
        )
        .plugin(&format!("operation abort {}", seen.target.name))
        .plugin(&bootstrap(
            pod,
            members,
            &total_loss(seen, election, losses, outside_losses).0,
        ))
}

fn bootstrap(pod: &str, members: Option<u32>, words: &str) -> String {
    let members = members.map_or_else(String::new, |members| format!(" --replicas {members}"));
    format!("galera bootstrap {pod}{members} --accept-data-loss={words}")
}

/// Whether the loss of every data directory that could not be read was accepted, each by its own words.
pub fn gives_up(seen: &Snapshot, choice: &Choice, election: &Election) -> bool {
    let accepted: Vec<&str> = choice.accepted.iter().flat_map(Loss::parts).collect();
    let chosen = election
        .candidates
        .get(&choice.ordinal)
        .is_some_and(|candidate| candidate.trust == Trust::Whole);
    chosen
        && election
            .unread()
            .keys()
            .all(|ordinal| accepted.contains(&unread(seen, *ordinal).as_str()))
}

/// The command that helps if the election failed because data could not be read: it names a member to bootstrap, and accepts that loss.
pub fn way_out(seen: &Snapshot, members: Option<u32>, election: &Election) -> Option<String> {
    let lost = CandidateLoss::Unknown {
        of: election.unread().into_keys().collect(),
    };
    let whole = election
        .candidates
        .iter()
        .filter(|(_, candidate)| candidate.trust == Trust::Whole);
    let (ordinal, _) = whole.max_by_key(|(ordinal, candidate)| {
        (candidate.at().map(|at| at.seqno), Reverse(**ordinal))
    })?;
    let words = loss(seen, election, &[lost]).0;
    (!words.is_empty()).then(|| bootstrap(&seen.pod_name(*ordinal), members, &words))
}

/// The words for data that could not be read contain the name of the volume, so that they fit neither another one nor its replacement.
fn unread(seen: &Snapshot, ordinal: Ordinal) -> String {
    let set = &seen.objects.stateful_set;
    let on_data = |claim: &String| {
        set.layout
            .mounts
            .first()
            .is_some_and(|mount| claim.starts_with(&format!("{}-", mount.volume)))
    };
    let name = set
        .claims_of(ordinal)
        .find(on_data)
        .or_else(|| set.claims_of(ordinal).next());
    let claim = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .find(|claim| Some(&claim.name) == name.as_ref());
    let volume = claim
        .and_then(|claim| claim.volume.as_deref())
        .unwrap_or("no-volume");
    format!("{}:unread:{volume}", seen.pod_name(ordinal))
}

/// The refusals that are known before anything is changed.
pub fn unfit(seen: &Snapshot, choice: &Choice) -> Option<Refusal> {
    let pod = seen.pod_name(choice.ordinal);
    if !Range::of(&seen.objects.stateful_set)
        .ordinals()
        .any(|ordinal| ordinal == choice.ordinal)
    {
        return Some(not_one_of(seen, &pod).plugin(&format!("status {}", seen.target.name)));
    }
    let election = elect(seen, &BTreeMap::new());
    let candidate = election
        .candidates
        .get(&choice.ordinal)
        .filter(|candidate| matches!(candidate.trust, Trust::Never(_)))?;
    Some(not_whole(seen, &pod, candidate))
}

pub fn not_one_of(seen: &Snapshot, pod: &str) -> Refusal {
    Refusal::new(
        &rules::NOT_WHOLE_DATA,
        format!("{pod} is not one of the pods of {}", seen.target.name),
    )
}

/// No accepted loss changes that: the data may be no database at all (safety A3).
fn not_whole(seen: &Snapshot, pod: &str, candidate: &Candidate) -> Refusal {
    let because: Vec<String> = match &candidate.trust {
        Trust::Whole => vec!["its position is unknown".to_owned()],
        Trust::Unread(why) => vec![format!("files: {why}")],
        Trust::Never(bars) => bars.iter().map(bar).collect(),
    };
    let name = &seen.target.name;
    Refusal::new(
        &rules::NOT_WHOLE_DATA,
        format!("the data of {pod} cannot be used to bootstrap the cluster"),
    )
    .because(because)
    .plugin(&format!("galera grastate {name}"))
}

fn bar(bar: &Bar) -> String {
    match bar {
        Bar::HalfCopy(marks) => format!(
            "an interrupted SST left its data incomplete: {}",
            marks.join(", ")
        ),
        Bar::EmptyGrastate => {
            "its first SST was never completed: grastate.dat has 0 bytes".to_owned()
        }
        Bar::ZeroUuid => "grastate.dat: zero UUID, so the data must not be trusted".to_owned(),
        Bar::NoGrastate => "grastate.dat: missing".to_owned(),
        Bar::DamagedGrastate(problem) => format!("grastate.dat: {problem}"),
        Bar::NoDatabase => "no database".to_owned(),
        Bar::WithoutGalera => "its server runs without Galera".to_owned(),
    }
}

/// The words that accept exactly these losses: they contain positions or volumes, so that they fit no other.
fn loss(seen: &Snapshot, election: &Election, losses: &[CandidateLoss]) -> Loss {
    let one = |lost: &CandidateLoss| match lost {
        CandidateLoss::WriteSets { of, from, to } => {
            vec![format!("{}:{from}-{to}", pods(seen, of))]
        }
        CandidateLoss::History { uuid, of } => vec![format!("{}:{uuid}", pods(seen, of))],
        CandidateLoss::Unknown { of } => {
            let (hidden, known) = apart(election, of);
            let known = (!known.is_empty()).then(|| format!("{}:unknown", pods(seen, &known)));
            known
                .into_iter()
                .chain(hidden.keys().map(|ordinal| unread(seen, *ordinal)))
                .collect()
        }
    };
    Loss(losses.iter().flat_map(one).collect::<Vec<_>>().join("+"))
}

fn told(seen: &Snapshot, election: &Election, lost: &CandidateLoss) -> Vec<String> {
    match lost {
        CandidateLoss::WriteSets { of, from, to } => vec![format!(
            "lost: write sets {from} to {to}, only on {}",
            pods(seen, of)
        )],
        CandidateLoss::History { uuid, of } => vec![format!(
            "lost: all data with state UUID {uuid}, on {}",
            pods(seen, of)
        )],
        CandidateLoss::Unknown { of } => {
            let (hidden, known) = apart(election, of);
            let say =
                |of: &str| format!("lost: data that only {of} may have; the position is unknown");
            let known = (!known.is_empty()).then(|| say(&pods(seen, &known)));
            let hidden = hidden.into_iter().map(|(ordinal, why)| {
                let pod = seen.pod_name(ordinal);
                format!("lost: data that only {pod} may have; its files could not be read: {why}")
            });
            known.into_iter().chain(hidden).collect()
        }
    }
}

/// Those of `of` that could not be read, and those that could.
fn apart(
    election: &Election,
    of: &BTreeSet<Ordinal>,
) -> (BTreeMap<Ordinal, Why>, BTreeSet<Ordinal>) {
    let unread = election.unread();
    let known = of
        .iter()
        .copied()
        .filter(|ordinal| !unread.contains_key(ordinal))
        .collect();
    (
        unread
            .into_iter()
            .filter(|(ordinal, _)| of.contains(ordinal))
            .collect(),
        known,
    )
}

fn pods<'a>(seen: &Snapshot, of: impl IntoIterator<Item = &'a Ordinal>) -> String {
    of.into_iter()
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect::<Vec<_>>()
        .join(",")
}
