//! Makes a timeline short: what happens to several pods at once, or again and again, is one entry.

use std::collections::BTreeMap;

use super::{Incident, IncidentKind, seconds_between};

/// The same incident of several pods within this time is one entry.
const SIMULTANEOUS_SECONDS: u64 = 10;
/// The longest pause between two repetitions. The kubelet restarts a container after at most five
/// minutes.
const REPETITION_SECONDS: u64 = 900;
/// Shorter series of repetitions are shown in full.
const MIN_FOLDED_REPETITIONS: usize = 4;

pub(super) fn condense_incidents(mut incidents: Vec<Incident>) -> Vec<Incident> {
    incidents.sort_by_key(|incident| incident.at);
    join_simultaneous(fold_repetitions(join_duplicates(incidents)))
}

/// Drops what the operator has reported both as an event and in its log.
fn join_duplicates(incidents: Vec<Incident>) -> Vec<Incident> {
    join_matching(incidents, |earlier, later| {
        matches!(later.kind, IncidentKind::Primary | IncidentKind::Operator)
            && earlier.pods == later.pods
    })
}

fn join_simultaneous(incidents: Vec<Incident>) -> Vec<Incident> {
    join_matching(incidents, |earlier, later| {
        let is_other_pod = later.pods.iter().any(|pod| !earlier.pods.contains(pod));
        is_other_pod && earlier.count == later.count
    })
}

/// Joins each incident with an earlier one that has the same text, unless something else has
/// happened to its pods in between.
fn join_matching(
    incidents: Vec<Incident>,
    may_join: impl Fn(&Incident, &Incident) -> bool,
) -> Vec<Incident> {
    let mut joined: Vec<Incident> = Vec::new();
    for incident in incidents {
        let is_recent =
            |it: &&mut Incident| seconds_between(it.at, incident.at) <= SIMULTANEOUS_SECONDS;
        let concerns_its_pods = |it: &Incident| {
            it.pods.iter().any(|pod| incident.pods.contains(pod))
                || it.pods == incident.pods && it.kind == incident.kind
        };
        let candidate = (joined.iter_mut().rev().take_while(is_recent))
            .find(|it| it.text == incident.text || concerns_its_pods(it))
            .filter(|it| it.text == incident.text && may_join(it, &incident));

        match candidate {
            Some(earlier) => {
                earlier.seconds = earlier.seconds.max(incident.seconds);
                earlier.pods.extend(incident.pods);
                earlier.pods.sort();
                earlier.pods.dedup();
            }
            None => joined.push(incident),
        }
    }
    joined
}

/// Keeps the first and the last of each series of repetitions. The last one has their number.
fn fold_repetitions(incidents: Vec<Incident>) -> Vec<Incident> {
    let mut series: Vec<Vec<usize>> = Vec::new();
    let mut open_series = BTreeMap::new();
    for (index, incident) in incidents.iter().enumerate() {
        let key = (&incident.pods, text_to_compare(incident));
        let is_continued = |open: &usize| {
            let last = series[*open].last().map(|last| incidents[*last].at);
            last.is_some_and(|at| seconds_between(at, incident.at) <= REPETITION_SECONDS)
        };
        if let Some(open) = open_series.get(&key).copied().filter(is_continued) {
            series[open].push(index);
        } else {
            open_series.insert(key, series.len());
            series.push(vec![index]);
        }
    }

    let mut kept: Vec<Option<Incident>> = incidents.into_iter().map(Some).collect();
    for indexes in series
        .iter()
        .filter(|it| it.len() >= MIN_FOLDED_REPETITIONS)
    {
        let folded = indexes[1..].iter().filter_map(|index| kept[*index].take());
        let last = folded.reduce(|earlier, later| Incident {
            count: earlier.count.saturating_add(later.count),
            first_at: earlier.first_at.or(Some(earlier.at)),
            ..later
        });
        kept[indexes[indexes.len() - 1]] = last;
    }
    kept.into_iter().flatten().collect()
}

/// Repetitions of an error differ in positions, ids and addresses.
fn text_to_compare(incident: &Incident) -> String {
    match incident.kind {
        IncidentKind::Error | IncidentKind::FailedStart => {
            incident.text.replace(|c: char| c.is_ascii_hexdigit(), "")
        }
        _ => incident.text.clone(),
    }
}
