//! Keeps a newer series from being the donor of an older one. Its SST would be a downgrade, and with
//! mariadb-backup even an IST fails (seen from 11.8 to 10.11). Galera chooses any Synced member, so
//! the newer ones are desynced while an older one is about to join.

use std::collections::BTreeSet;

use diagnose::operation::goal::Goal;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::{galera_state_of, member_datadir_state, member_pod};
use model::cluster::snapshot::Snapshot;
use model::galera::wsrep::LocalState;
use model::names::Ordinal;
use model::version::format_series;
use model::volumes::disk::TransferSide;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, Step, StepId};

/// For the attempts of one pod to join. Each step begins a new wait, so without a limit an
/// operation whose joiner keeps failing would never end.
const MAX_DESYNCS: usize = 3;

/// The refusal to give `member`, which starts with `image`, the data of a newer series.
pub(crate) fn newer_donor_refusal(
    snapshot: &Snapshot,
    donor: Ordinal,
    member: Ordinal,
    image: &str,
) -> Option<Refusal> {
    let (copied, own) = (
        snapshot.volume_series(donor).proven?,
        snapshot.series_of_image(image)?,
    );
    let newer_image = &snapshot.server_container_of(donor)?.image;
    (copied > own).then(|| {
        let (pod, copied, own) = (member.name(), format_series(copied), format_series(own));
        let summary = format!("{pod} would start with {own} on a copy of data of {copied}");
        Refusal::new(&rules::DOWNGRADE, summary)
            .with_evidence([format!(
                "{pod} needs {copied} first, which cannot be undone"
            )])
            .with_command(NextCommand::set_server_image(snapshot, member, newer_image))
            .suggest(Verb::Rebuild, &pod)
    })
}

/// The running Galera members with data of a newer series than `joiner` starts with.
pub(crate) fn donors_of_newer_series(snapshot: &Snapshot, joiner: Ordinal) -> BTreeSet<Ordinal> {
    let own = snapshot.series_of_image(&snapshot.revision_of(joiner).image);
    let is_newer = |donor: &Ordinal| {
        *donor != joiner
            && galera_state_of(snapshot, *donor).is_some()
            && own.is_some_and(|own| snapshot.volume_series(*donor).proven > Some(own))
    };
    snapshot.members.keys().copied().filter(is_newer).collect()
}

/// The step that desyncs a newer member or ends that, if one has to come before `decision`.
pub(crate) fn steer_donors_step(
    goal: Goal,
    snapshot: &Snapshot,
    memo: &Memo,
    earlier: &[StartedStep],
    decision: &Decision,
) -> Option<Step> {
    let expects_join = match decision {
        Decision::Wait { .. } => goal.stops_or_starts_pods() && !goal.kind().changes_image,
        Decision::Proceed(plan) if plan.steps.first()?.is_emergency => return None,
        // A member that crash-loops can request its SST at any moment.
        Decision::Proceed(_) => goal.kind().replaces_member_data,
        Decision::Done | Decision::Refuse(_) => false,
    };
    let mut unwanted = BTreeSet::new();
    if expects_join && !is_any_donor_chosen(snapshot) {
        let joiners = snapshot
            .desired_ordinals()
            .filter(|member| is_about_to_join(snapshot, *member));
        unwanted.extend(joiners.flat_map(|joiner| avoidable_donors(snapshot, joiner)));
    }

    let is_desynced =
        |member: &Ordinal| galera_state_of(snapshot, *member).is_some_and(|galera| galera.desync);
    let mut released = memo.desynced_members.difference(&unwanted).copied();
    if let Some(member) = released.find(is_desynced) {
        return Some(resync_step(member));
    }
    // A donor that is desynced can abort with "no such a transition JOINED -> JOINED".
    let is_due = |member: &Ordinal| {
        galera_state_of(snapshot, *member)
            .is_some_and(|galera| galera.status.local_state == LocalState::Synced && !galera.desync)
            && desyncs_for_present_pods(snapshot, earlier, *member) < MAX_DESYNCS
    };
    let ordinal = unwanted.into_iter().find(is_due)?;
    let description = (
        format!("desync {} for a moment", ordinal.name()),
        ", so that it is no donor for an older series",
    );
    let action = Action::SetDesync {
        ordinal,
        is_desynced: true,
    };
    Some(Step::new(StepId::Desync(ordinal), description, action).into_unconfirmed())
}

pub(crate) fn resync_step(ordinal: Ordinal) -> Step {
    let description = format!("end the desync of {}", ordinal.name());
    let action = Action::SetDesync {
        ordinal,
        is_desynced: false,
    };
    Step::new(StepId::Resync(ordinal), description, action).into_unconfirmed()
}

/// How often `donor` was desynced since the newest pod was created.
fn desyncs_for_present_pods(snapshot: &Snapshot, earlier: &[StartedStep], donor: Ordinal) -> usize {
    let since = snapshot.member_pods().map(|pod| pod.created_at).max();
    let counts =
        |step: &&StartedStep| step.id == StepId::Desync(donor) && Some(step.started_at) >= since;
    earlier.iter().filter(counts).count()
}

fn is_about_to_join(snapshot: &Snapshot, member: Ordinal) -> bool {
    match member_pod(snapshot, member) {
        Some(pod) if pod.has_replacement_blocking_finalizer => false,
        Some(pod) if pod.deletion_timestamp.is_none() => {
            galera_state_of(snapshot, member).is_none_or(|galera| !galera.status.is_primary())
        }
        _ => true,
    }
}

fn is_any_donor_chosen(snapshot: &Snapshot) -> bool {
    let mut scripts = (snapshot.members.keys()).filter_map(|member| {
        member_datadir_state(snapshot, *member)?
            .sst_process
            .as_ref()
    });
    scripts.any(|script| script.side == TransferSide::Donor)
}

/// The newer members, provided that another one can be the donor.
pub(crate) fn avoidable_donors(snapshot: &Snapshot, joiner: Ordinal) -> BTreeSet<Ordinal> {
    let mut newer = donors_of_newer_series(snapshot, joiner);
    let is_fitting = |member: &Ordinal| {
        *member != joiner
            && !newer.contains(member)
            && galera_state_of(snapshot, *member).is_some_and(|galera| galera.status.is_primary())
    };
    if !snapshot.members.keys().any(is_fitting) {
        newer.clear();
    }
    newer
}

#[cfg(test)]
mod tests {
    use model::testing::{healthy_galera, server_report_mut};

    use super::*;
    use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};

    #[test]
    fn a_canary_is_desynced_a_limited_number_of_times_for_one_pod() {
        let mut snapshot = healthy_galera();
        server_report_mut(&mut snapshot, 2).version = "12.3.2-MariaDB".parse().unwrap();
        snapshot.members.get_mut(&Ordinal::new(1)).unwrap().pod = None;
        let memo = Memo::new(&snapshot);
        let wait = wait_decision("db-1 is starting", MEMBER_JOIN_TIMEOUT);

        let mut earlier = Vec::new();
        while let Some(step) = steer_donors_step(Goal::Rebuild, &snapshot, &memo, &earlier, &wait) {
            assert_eq!(step.id, StepId::Desync(Ordinal::new(2)));
            assert!(earlier.len() < MAX_DESYNCS);
            earlier.push(StartedStep::new(&step, snapshot.taken_at));
        }
        assert_eq!(earlier.len(), MAX_DESYNCS);
    }
}
