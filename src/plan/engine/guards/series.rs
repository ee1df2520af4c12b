//! No server opens a volume of another series, unless the plan has named both (safety L2).

use std::collections::{BTreeMap, BTreeSet};

use diagnose::operation::goal::Goal;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::start::PROTOCOL_TOO_OLD;
use diagnose::volumes::series::{SeriesChange, finish_or_undo_commands};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::version::{Version, format_series};

use super::{Impact, Objection, SERIES};
use crate::engine::decision::action::Action;
use crate::engine::decision::effect::Effect;
use crate::engine::decision::maintenance::{Maintenance, Remedy};
use crate::engine::decision::{Note, Plan, StartedStep};
use crate::engine::held_rollout::donors::{avoidable_donors, newer_donor_refusal};

/// Records in the plan, and says in a note, which volumes get another series. Such a plan runs only
/// if the user has confirmed each of them.
pub(crate) fn announce_series_changes(
    goal: Goal,
    snapshot: &Snapshot,
    plan: &mut Plan,
    earlier: &[StartedStep],
) {
    if !SERIES.applies_to(goal) {
        return;
    }
    plan.series_changes = Impact::of_steps(snapshot, &plan.steps, earlier).series_changes();
    let mut members_by_series: BTreeMap<_, Vec<Ordinal>> = BTreeMap::new();
    for SeriesChange {
        member, from, to, ..
    } in &plan.series_changes
    {
        members_by_series
            .entry((from, to))
            .or_default()
            .push(*member);
    }
    for ((from, to), members) in members_by_series {
        let pods = snapshot.pod_list(members);
        plan.notes.push(Note::undo(format!(
            "{pods} will start with {to} instead of {from}, which cannot be undone."
        )));
    }
}

pub(super) fn refuse_downgrade(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let copy = impact.copies().find_map(|(donor, member)| {
        newer_donor_refusal(snapshot, donor, member, &impact.image_of_next_pod(member)?)
    });
    // A repair reads the series from the files, and starts no older server on them.
    let is_repair = impact
        .actions()
        .any(|action| matches!(action, Action::Maintain { .. }));
    let mut changes = impact.series_changes().into_iter();
    let start = changes.find(|change| change.is_downgrade && !is_repair);
    let refusal = copy.or_else(|| Some(downgrade_refusal(snapshot, &start?)));
    Ok(refusal.map(Objection::Refusal))
}

/// Once only a newer series is left, Galera can switch to a protocol that the older one lacks, as
/// 11.8.10 does with 10.11.19.
pub(super) fn keep_last_older_member(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let is_last = |member: &Ordinal| {
        let own = responding_server(snapshot, *member).filter(|server| server.galera.is_some());
        let mut others = (snapshot.servers_by_member())
            .filter(|(other, _)| other != member)
            .peekable();
        let is_newer = |other: &Version, own: &Version| {
            other.is_of_later_series(own) || other.outdates_galera_protocol_of(own)
        };
        own.is_some_and(|own| {
            others.peek().is_some()
                && others.all(|(_, other)| is_newer(&other.version, &own.version))
        })
    };
    let last = (impact.restarted()).find(|member| impact.may_serve(*member) && is_last(member));
    Ok(last.map(|member| {
        let summary = format!(
            "{} is the last member of its version, and may be unable to join again after a restart",
            snapshot.pod_name(member)
        );
        let ways_on = finish_or_undo_commands(snapshot, snapshot.workload_of(member));
        Objection::Refusal(Refusal::new(&PROTOCOL_TOO_OLD, summary).with_commands(ways_on))
    }))
}

pub(super) fn warn_of_newer_primary(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let series_of = |member| {
        let of_image = || snapshot.series_of_image(&snapshot.revision_of(member).image);
        snapshot.volume_series(member).proven.or_else(of_image)
    };
    let warning = (impact.actions().filter_map(Action::promoted_member)).find_map(|primary| {
        let others = snapshot
            .desired_ordinals()
            .filter(|member| *member != primary);
        let (new, old) = (series_of(primary)?, others.filter_map(series_of).min()?);
        (new > old).then(|| {
            let (pod, new, old) = (primary.name(), format_series(new), format_series(old));
            Note::warning(format!(
                "{pod} runs {new}, and {old} may be unable to replicate from it. Once clients have \
                 written there, assume that the upgrade cannot be undone, and finish it."
            ))
        })
    });
    Ok(warning.map(Objection::Warning))
}

pub(super) fn warn_of_desync(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let newer = (impact.restarted()).flat_map(|joiner| avoidable_donors(snapshot, joiner));
    let pods = snapshot.pod_list(newer.collect::<BTreeSet<_>>());
    Ok((!pods.is_empty()).then(|| {
        Objection::Warning(Note::clients(format!(
            "While an older member joins, {pods} may not be Ready."
        )))
    }))
}

fn downgrade_refusal(snapshot: &Snapshot, change: &SeriesChange) -> Refusal {
    let (member, name) = (change.member, change.member.workload_name());
    let summary = format!("{}, which may damage it", change.describe(snapshot));
    let refusal = Refusal::new(&rules::DOWNGRADE, summary);
    match snapshot.volume_series(member).last_image {
        _ if snapshot.desired_member_count() == 1 && snapshot.servers().next().is_none() => {
            refusal.suggest(Verb::Repair, name)
        }
        Some(image) if snapshot.servers().next().is_none() => {
            refusal.with_command(NextCommand::set_server_image(snapshot, member, &image))
        }
        _ => refusal.suggest(Verb::Upgrade, &format!("{name} --undo")),
    }
}

impl Impact<'_> {
    fn series_changes(&self) -> Vec<SeriesChange> {
        // The description of such a remedy names both images.
        let changes_template = self.actions().any(|action| {
            matches!(action, Action::Maintain { work, .. }
                if matches!(**work, Maintenance::Apply(Remedy::Edit(_) | Remedy::RollBack { .. })))
        });
        if changes_template {
            return Vec::new();
        }

        let snapshot = self.snapshot;
        let mut starts = BTreeSet::new();
        let mut pods = Vec::from_iter(self.restarted());
        for effect in &self.effects {
            match *effect {
                Effect::Opens(member) => {
                    starts.insert((member, snapshot.revision_of(member).image));
                }
                Effect::Starts(member) => pods.push(member),
                _ => {}
            }
        }
        let with_image = |member| Some((member, self.image_of_next_pod(member)?));
        starts.extend(pods.into_iter().filter_map(with_image));
        (starts.into_iter())
            .filter_map(|(member, image)| SeriesChange::find(snapshot, member, &image))
            .filter(|change| !(change.is_downgrade && self.discards_data_of(change.member)))
            .collect()
    }

    /// The image of the member's next pod, after the steps that keep or continue a held rollout.
    fn image_of_next_pod(&self, member: Ordinal) -> Option<String> {
        let set = self.snapshot.workload_of(member);
        let Some(rollout) = self.snapshot.held_rollout(set) else {
            return self.snapshot.image_of_next_pod(member);
        };
        let partitions = self.actions().filter_map(Action::old_and_new_rollout);
        let mut continuations = partitions.filter(|(from, to)| to.partition < from.partition);
        if !rollout.holds_back(member)
            || continuations
                .any(|(_, to)| to.partition == 0 || member >= set.ordinal_range().nth(to.partition))
        {
            Some(rollout.new.image)
        } else if set.replicas == 0 || rollout.is_old_revision_current(set) {
            Some(rollout.old.image)
        } else {
            self.snapshot.image_of_next_pod(member)
        }
    }

    fn discards_data_of(&self, member: Ordinal) -> bool {
        self.actions().any(|action| match action {
            Action::InvalidateGaleraPosition { ordinal, .. }
            | Action::ReplaceDataWithCopy { ordinal, .. }
            | Action::EraseData { ordinal, .. } => *ordinal == member,
            Action::DeletePvc { name, .. } => {
                (self.snapshot.claim_names(member)).any(|claim| claim == *name)
            }
            Action::PhysicalRestoreStep { .. } => true,
            _ => false,
        })
    }
}
