//! Which pods have to be replaced, and why that may be refused.

use std::collections::BTreeSet;

use crate::decide::exit::database;
use crate::decide::finding::Severity;
use crate::decide::rules::operations as rules;
use crate::decide::verdict::verdict;
use crate::decide::volumes::node_of;
use crate::model::galera::Groups;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::source::replicas_elsewhere;
use crate::model::version::Version;

use super::super::action::Rollout;
use super::super::formation::{Formation, does_not_start, server};
use super::super::learned::Tried;
use super::super::manager;
use super::super::plan::Refusal;
use super::super::writable;
use super::{Upgrade, path};

/// Whether its pod was made from the newest template.
pub fn is_new(seen: &Snapshot, ordinal: Ordinal) -> bool {
    let pod = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.pod.as_ref());
    pod.is_some_and(|pod| pod.revision.as_ref() == Some(&seen.objects.stateful_set.update_revision))
}

/// Whether its pod has this image.
pub fn runs(seen: &Snapshot, ordinal: Ordinal, image: &str) -> bool {
    let container = seen
        .members
        .get(&ordinal)
        .and_then(|member| database(seen, member));
    container.is_some_and(|container| container.image == image)
}

pub fn image_of(seen: &Snapshot) -> &str {
    &seen.objects.stateful_set.layout.image
}

/// The pods that `aim` includes and that do not match it yet, the highest ordinal first.
pub fn due(seen: &Snapshot, aim: &Rollout) -> Vec<Ordinal> {
    let set = &seen.objects.stateful_set;
    let held = Rollout::of(seen).map_or(0, |now| now.partition);
    let there = |pod: &&Pod| pod.deletion.is_none();
    let is_it = |ordinal: Ordinal| match seen
        .members
        .get(&ordinal)
        .and_then(|member| member.pod.as_ref())
        .filter(there)
    {
        // It will be created again: from the new template, or from the old one if the partition holds it.
        None => set.layout.image == aim.image && ordinal.0 >= set.start + held,
        // The revision that the template gets with another image is not known yet.
        Some(_) if set.layout.image == aim.image => is_new(seen, ordinal),
        Some(_) => runs(seen, ordinal, &aim.image),
    };
    let mut due: Vec<Ordinal> = set
        .wanted()
        .filter(|ordinal| ordinal.0 >= set.start + aim.partition && !is_it(*ordinal))
        .collect();
    due.reverse();
    due
}

/// Those among them that were created from a newer template than the others and do not start: another image may correct that.
pub fn unstarted(seen: &Snapshot, open: &[Ordinal]) -> BTreeSet<Ordinal> {
    let went_ahead = |ordinal: &Ordinal| {
        let pod = seen
            .members
            .get(ordinal)
            .and_then(|member| member.pod.as_ref());
        pod.is_some_and(|pod| {
            pod.revision.as_ref() != Some(&seen.objects.stateful_set.current_revision)
        })
    };
    open.iter()
        .copied()
        .filter(|ordinal| went_ahead(ordinal) && does_not_start(seen, *ordinal).is_some())
        .collect()
}

/// The Galera library that the servers load from their image.
pub fn provider(seen: &Snapshot) -> Option<String> {
    let mut galera = seen
        .expected()
        .filter_map(|(ordinal, _)| server(seen, ordinal)?.galera.as_ref());
    let provider = galera.find_map(|galera| galera.provider.clone())?;
    let mounts = &seen.objects.stateful_set.layout.mounts;
    let is_mounted = mounts
        .iter()
        .any(|mount| std::path::Path::new(&provider).starts_with(&mount.path));
    (!is_mounted).then_some(provider)
}

/// The pods that have the new image, the highest ordinal first: an abort has to replace them.
pub fn replaced(seen: &Snapshot, upgrade: &Upgrade) -> Vec<Ordinal> {
    if upgrade.from.image == upgrade.to.image {
        return Vec::new();
    }
    let set = &seen.objects.stateful_set;
    let mut replaced: Vec<Ordinal> = set
        .wanted()
        .filter(|ordinal| runs(seen, *ordinal, &upgrade.to.image))
        .collect();
    replaced.reverse();
    replaced
}

/// The partition that holds all pods except one that does not start. Below the partition, that pod would be created again from the old
/// revision, on data that a newer server may have opened.
pub fn closed(seen: &Snapshot, broken: &BTreeSet<Ordinal>, aim: &Rollout) -> u32 {
    let set = &seen.objects.stateful_set;
    let new: Vec<Ordinal> = set
        .wanted()
        .filter(|ordinal| is_new(seen, *ordinal))
        .collect();
    let mixed = set.current_revision != set.update_revision;
    match (&new[..], broken.first()) {
        ([only], Some(ordinal)) if only == ordinal && mixed && !goes_back(seen, aim) => {
            ordinal.0 - set.start
        }
        _ => set.replicas,
    }
}

/// Whether `aim` is what the pods that were not replaced run.
fn goes_back(seen: &Snapshot, aim: &Rollout) -> bool {
    seen.expected()
        .any(|(ordinal, _)| !is_new(seen, ordinal) && runs(seen, ordinal, &aim.image))
}

/// The refusal for an error in `status` although the cluster is whole, such as a full volume or a bootstrap switch (safety D4).
pub fn unwell(seen: &Snapshot) -> Option<Refusal> {
    let verdict = verdict(seen);
    let mut errors = verdict
        .findings
        .iter()
        .filter(|finding| finding.rule.severity == Severity::Error && !finding.rule.is_unseen());
    let worst = errors.next()?;
    let name = &seen.target.name;
    let summary = format!(
        "{name} has an error, so no pod of it is replaced: {}",
        worst.summary
    );
    let because = std::iter::once(worst)
        .chain(errors)
        .map(|finding| format!("{}: {}", finding.rule.code, finding.summary));
    Some(
        Refusal::new(&rules::NOT_SETTLED, summary)
            .may_pass()
            .because(because)
            .plugin(&format!("status {name}")),
    )
}

/// The switchover that a plain StatefulSet needs before the first pod is replaced: from the primary to the lowest ordinal. A primary must
/// not be newer than its replicas, and the highest ordinal is replaced first (safety D3).
pub fn required_switchover(
    seen: &Snapshot,
    primary: Ordinal,
    open: &[Ordinal],
) -> Option<(Ordinal, Ordinal)> {
    let lowest = seen
        .objects
        .stateful_set
        .wanted()
        .next()
        .filter(|lowest| *lowest != primary)?;
    let older =
        |ordinal: Ordinal| ordinal < primary && (open.contains(&ordinal) || !is_new(seen, ordinal));
    let needed = !manager::sets_roles(seen)
        && open.contains(&primary)
        && seen.objects.stateful_set.wanted().any(older);
    needed.then_some((primary, lowest))
}

/// The refusal if these pods must not be replaced.
pub fn misplaced(
    seen: &Snapshot,
    formation: &Formation,
    open: &[Ordinal],
    broken: &BTreeSet<Ordinal>,
    aim: &Rollout,
) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    let name = &set.name;
    if let Some(refusal) = writable::refused(seen, *formation, open) {
        return Some(refusal);
    }
    // The other new pods would be replaced again, and the partition could not release them one at a time.
    let others = seen
        .expected()
        .filter(|(ordinal, _)| is_new(seen, *ordinal) && !broken.contains(ordinal))
        .count();
    let another = set.layout.image != aim.image && set.current_revision != set.update_revision;
    if !broken.is_empty() && another && others > 0 && !goes_back(seen, aim) {
        let pods: Vec<String> = broken
            .iter()
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect();
        let summary = format!(
            "{} does not start, and other pods run the same image",
            pods.join(", ")
        );
        let old = seen.expected().find(|(ordinal, _)| !is_new(seen, *ordinal));
        let old = old
            .and_then(|(_, member)| database(seen, member))
            .map(|container| container.image.clone());
        let refusal = Refusal::new(&rules::DOES_NOT_COME_UP, summary).because(
            broken
                .iter()
                .filter_map(|ordinal| does_not_start(seen, *ordinal)),
        );
        return Some(match old {
            Some(image) => refusal.plugin(&format!("upgrade {name} --image {image}")),
            None => refusal,
        });
    }
    let nodes = seen.objects.nodes.known().ok();
    open.iter()
        .filter(|ordinal| !broken.contains(ordinal))
        .find_map(|ordinal| {
            let pod = seen.members.get(ordinal)?.pod.as_ref()?;
            let node = nodes?
                .iter()
                .find(|node| Some(&node.name) == pod.node.as_ref() && node.cordoned)?;
            let own =
                seen.objects.claims.known().ok()?.iter().find(|claim| {
                    pod.claims.contains(&claim.name) && node_of(seen, claim).is_some()
                })?;
            let summary = format!(
                "{} could not start again: its node {} is cordoned, and its volume may be there",
                pod.name, node.name
            );
            Some(
                Refusal::new(&rules::NOT_SETTLED, summary)
                    .because([
                        format!("spec.unschedulable of node {}: true", node.name),
                        format!("node of PVC {}: {}", own.name, node.name),
                    ])
                    .kubectl(&format!("uncordon {}", node.name)),
            )
        })
}

/// The refusal if a replaced pod does not start, or has another version than the image had when it was tried.
pub fn failed(seen: &Snapshot, upgrade: &Upgrade) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    let name = &set.name;
    let old = &upgrade.from.image;
    let replaced = || {
        set.wanted()
            .filter(|ordinal| is_new(seen, *ordinal) && set.layout.image == upgrade.to.image)
    };
    if let Some((ordinal, why)) =
        replaced().find_map(|ordinal| Some((ordinal, does_not_start(seen, ordinal)?)))
    {
        let pod = seen.pod_name(ordinal);
        let summary = format!(
            "{pod} does not start with {}; no other pod is replaced",
            upgrade.to.image
        );
        let refusal = Refusal::new(&rules::DOES_NOT_COME_UP, summary)
            .because([format!("{pod}: {why}")])
            .kubectl(&format!("logs {pod} --previous"));
        let back = *old != upgrade.to.image && !upgrade.is_for_good();
        let refusal = if back {
            refusal.plugin(&format!("operation abort {name}"))
        } else {
            refusal
        };
        return Some(refusal.plugin(&format!("upgrade {name} --image ANOTHER")));
    }
    let Some(Tried::Version(version)) = &upgrade.tried else {
        return None;
    };
    let other = |ordinal: Ordinal| {
        let own = &server(seen, ordinal)?.version;
        (runs(seen, ordinal, &upgrade.to.image)
            && upgrade.from.image != upgrade.to.image
            && own != version)
            .then(|| (ordinal, own.clone()))
    };
    let (ordinal, own) = replaced().find_map(other)?;
    let pod = seen.pod_name(ordinal);
    let summary = format!(
        "{pod} runs {own}, but {} was {version} when it was tried: the name refers to several images",
        upgrade.to.image
    );
    Some(
        Refusal::new(&rules::DOES_NOT_COME_UP, summary)
            .because([format!("version of {pod}: {own}")]),
    )
}

/// What the user should know before confirming.
pub fn notes(seen: &Snapshot, upgrade: &Upgrade, open: &[Ordinal]) -> Vec<String> {
    let set = &seen.objects.stateful_set;
    let mut notes = Vec::new();
    if open.is_empty() {
        return notes;
    }
    if upgrade.to.partition > 0 {
        let lowest = seen.pod_name(Ordinal(set.start + upgrade.to.partition));
        notes.push(format!(
            "The operation ends with {lowest}. Pods below it stay as they are until you run the command again with a lower --partition."
        ));
    }
    notes.extend(path::left_behind(seen, upgrade));
    notes.extend(path::forgets_gtid(seen, upgrade, open));
    if upgrade.is_for_good() && upgrade.tried.is_none() {
        notes.push(
            "`operation abort` cannot revert these steps. Within a series, `upgrade --image` with the old image can; after a server of a \
             newer series has opened the data, nothing can."
                .to_owned(),
        );
    }
    let series = |version: &Version| version.series();
    let crosses = upgrade.version().is_none_or(|version| {
        upgrade
            .before
            .values()
            .any(|before| series(before) != series(&version))
    });
    if crosses && set.replicas > 1 {
        notes.push(
            "While versions are mixed, do not change tables: a statement that only the newer servers know fails on the others, and no \
             client gets an error."
                .to_owned(),
        );
    }
    if crosses {
        notes.push(manager::rollout::backed_up(seen));
    }
    notes.extend(upgrade.formation.moving_note(seen, open));
    notes.extend(elsewhere(seen, upgrade, open));
    notes.extend(writable::note(seen, upgrade.formation));
    notes.extend(comes_back(seen, open, crosses));
    notes.extend(set.layout.liveness_probe.as_ref().filter(|_| set.layout.startup_probe.is_none()).map(|probe| {
        format!("The liveness probe ends a start after {} s: an SST that takes longer never completes.", probe.patience())
    }));
    notes
}

/// The note about replicas outside of this StatefulSet, which are not checked, and must not be older than their primary.
fn elsewhere(seen: &Snapshot, upgrade: &Upgrade, open: &[Ordinal]) -> Option<String> {
    let primary = upgrade
        .formation
        .primary()
        .filter(|primary| open.contains(primary))?;
    let replicas = replicas_elsewhere(seen, primary);
    (replicas > 0).then(|| {
        let (pod, image) = (seen.pod_name(primary), &upgrade.to.image);
        format!(
            "Replicas outside of this StatefulSet replicate from {pod} ({replicas} connected). Upgrade them to {image} first: a replica \
             must not be older than its primary."
        )
    })
}

/// Whether Galera members rejoin by IST or SST, according to the write set cache of the donors.
fn comes_back(seen: &Snapshot, open: &[Ordinal], crosses: bool) -> Option<String> {
    let groups = Groups::of(seen);
    let component = groups.primaries().next()?;
    let status = |ordinal: &Ordinal| {
        server(seen, *ordinal)?
            .galera
            .as_ref()
            .map(|galera| &galera.status)
    };
    let kept = |donor: &Ordinal| {
        let status = status(donor)?;
        Some(status.last_committed?.saturating_sub(status.cached_downto?))
    };
    let least = open
        .iter()
        .map(|joiner| {
            component
                .ordinals
                .iter()
                .filter(|donor| *donor != joiner)
                .filter_map(kept)
                .max()
        })
        .min()??;
    Some(if least == 0 {
        let more = if crosses {
            ", and between two series that is not supported"
        } else {
            ""
        };
        format!(
            "No donor has cached write sets, so each pod may need an SST after its restart{more}."
        )
    } else {
        format!(
            "Each pod rejoins by IST, not SST, if it lacks fewer than about {least} write sets: the donors have cached these."
        )
    })
}
