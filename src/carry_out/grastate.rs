//! `galera grastate`: reads every data directory, with helper pods if necessary, and elects a
//! member to bootstrap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::api::Api;
use crate::api::objects::get_stateful_set_json;
use crate::decide::election::outside::assess_outside_for_elected;
use crate::decide::election::{
    ElectionOutcome, NoElectionReason, elect_bootstrap_node, election_exit_code,
};
use crate::decide::grastate_report::{
    GrastateReport, HelperState, HelpersNotCreated, PlannedHelper,
};
use crate::decide::helper::{
    Helper, HelperBuilder, HelperPlan, plan_inspections, plan_recoveries, unread_ordinals,
};
use crate::failure::{Exit, Failure, FailureKind};
use crate::model::fact::{Fact, Why};
use crate::model::names::{Ordinal, Target};
use crate::model::outside::OutsideVolume;
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::model::topology::Topology;
use crate::observe::{self, ObserveOptions};

use super::helper::HelperRunner;
use super::{Consent, RunMode};

/// How long to wait for the next start of a crash-looping container, before a helper pod is
/// planned.
pub const CRASH_LOOP_WAIT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct GrastateOptions<'a> {
    /// The name that the user gave, if any.
    pub name: Option<&'a TargetName>,
    pub depth: ObserveOptions,
    /// Whether to recover positions that the state files do not contain.
    pub should_recover: bool,
    pub mode: RunMode,
}

/// Reads every member and elects one to bootstrap. The caller owns `helpers`, and must remove the
/// remaining ones in any case.
///
/// # Errors
/// The StatefulSet or its pods could not be read; it is no Galera cluster, or not of the kind in
/// the given name.
pub async fn read_and_elect(
    api: &Api,
    target: &Target,
    options: GrastateOptions<'_>,
    helpers: &HelperRunner<'_>,
    confirm: impl AsyncFnMut(&[Helper]) -> Consent,
) -> Result<GrastateReport, Failure> {
    let mut report = Box::pin(elect_within_stateful_set(
        api, target, options, helpers, confirm,
    ))
    .await?;
    if !matches!(report.election.outcome, ElectionOutcome::Elected { .. }) {
        return Ok(report);
    }

    *report.snapshot.outside_members =
        Box::pin(observe::observe_outside_members(api, target, options.depth)).await?;
    let conflicts = assess_outside_for_elected(&report.snapshot, &report.election).conflicts;
    if !conflicts.is_empty() {
        let reason = NoElectionReason::OutsideMembers(conflicts);
        report.election.outcome = ElectionOutcome::Refused(vec![reason]);
    }
    Ok(report)
}

/// Like [`read_and_elect`], but ignores members outside the StatefulSet.
pub(super) async fn elect_within_stateful_set(
    api: &Api,
    target: &Target,
    options: GrastateOptions<'_>,
    helpers: &HelperRunner<'_>,
    mut confirm: impl AsyncFnMut(&[Helper]) -> Consent,
) -> Result<GrastateReport, Failure> {
    let mut snapshot = Box::pin(observe::observe_datadirs(api, target, options.depth)).await?;
    if let Some(name) = options.name {
        observe::ensure_kind_matches(name, &snapshot)?;
    }
    ensure_galera(&snapshot)?;

    let mut report = GrastateReport {
        election: elect_bootstrap_node(&snapshot, &BTreeMap::new()),
        snapshot: snapshot.clone(),
        recovered: BTreeMap::new(),
        read_by_helper: BTreeSet::new(),
        helpers: Vec::new(),
        stop_reason: None,
        recovery_skip_reason: None,
    };
    if matches!(report.election.outcome, ElectionOutcome::NotNeeded { .. }) {
        return Ok(report);
    }

    Box::pin(observe::sample_crash_looping_members(
        api,
        &mut snapshot,
        options.depth,
        CRASH_LOOP_WAIT,
    ))
    .await;
    report.snapshot = snapshot;
    report.update_election();
    report.recovered = Box::pin(observe::recovered_positions_in_logs(
        api,
        &report.snapshot,
        report.election.members_needing_recovery(),
    ))
    .await;
    report.update_election();
    if matches!(
        report.election.outcome,
        ElectionOutcome::NotNeeded { .. } | ElectionOutcome::Elected { .. }
    ) {
        return Ok(report);
    }

    let set = get_stateful_set_json(api, &target.namespace, &target.name).await?;
    let pod_template = &set["spec"]["template"];
    if unread_ordinals(&report.snapshot).next().is_some() {
        let limit = options.depth.pod_timeout;
        let volume_homes = Box::pin(observe::find_volume_nodes(
            api,
            &report.snapshot,
            unread_ordinals(&report.snapshot),
            limit,
        ))
        .await;
        let plan = plan_inspections(
            &report.snapshot,
            HelperBuilder {
                set: &report.snapshot.objects.stateful_set,
                pod_template,
            },
            &volume_homes,
        );
        report.mark_unreadable(&plan);
        if report
            .approve_helpers(helpers, plan.helpers.clone(), options.mode, &mut confirm)
            .await
        {
            let found = Box::pin(helpers.inspect_volumes(&plan.helpers)).await;
            report.record_helper_files(found);
        }
        report.update_election();
    }

    let to_recover = report.election.members_needing_recovery();
    if options.should_recover && report.stop_reason.is_none() && !to_recover.is_empty() {
        if election_exit_code(&report.election.outcome) == Exit::Refused {
            report.recovery_skip_reason =
                Some("no member can be elected, whatever the positions are".to_owned());
            return Ok(report);
        }
        if !report.election.are_all_files_read() {
            report.recovery_skip_reason = Some(
                "recovery writes, so the files of every member have to be read first".to_owned(),
            );
            return Ok(report);
        }

        let plan = plan_recoveries(
            &report.snapshot,
            HelperBuilder {
                set: &report.snapshot.objects.stateful_set,
                pod_template,
            },
            &to_recover,
        );
        report.mark_unrecoverable(&plan);
        if report
            .approve_helpers(helpers, plan.helpers.clone(), options.mode, &mut confirm)
            .await
        {
            let recovered =
                Box::pin(helpers.recover_positions(&plan.helpers, &report.snapshot)).await;
            report.recovered.extend(recovered);
        }
        report.update_election();
    }

    Ok(report)
}

fn ensure_galera(snapshot: &Snapshot) -> Result<(), Failure> {
    let reason = match Topology::from_snapshot(snapshot) {
        Topology::Galera | Topology::Unknown { .. } => return Ok(()),
        Topology::Replication { .. } => "its servers replicate by GTID",
        Topology::Single => "it is a single server",
        Topology::Independent => "its servers are independent",
    };

    let text = format!("{} is no Galera cluster: {reason}", snapshot.target);
    Err(Failure::new(FailureKind::Other, text).hint(format!(
        "see `kubectl mariadb status {}`",
        snapshot.target.name
    )))
}

impl GrastateReport {
    pub(super) fn outside_volume(&self, ordinal: Ordinal) -> OutsideVolume {
        let member = self.snapshot.members.get(&ordinal);
        match member.zip(self.election.candidates.get(&ordinal)) {
            Some((member, candidate)) => candidate.as_outside_volume(member.files.known().ok()),
            None => OutsideVolume::PositionUnknown("its PVC was deleted".to_owned()),
        }
    }

    fn update_election(&mut self) {
        self.election = elect_bootstrap_node(&self.snapshot, &self.recovered);
    }

    fn mark_unreadable(&mut self, plan: &HelperPlan) {
        for (ordinal, why) in &plan.obstacles {
            if let Some(member) = self.snapshot.members.get_mut(ordinal) {
                member.files = Fact::Unknown(Why::NotRunning(why.clone()));
            }
        }
    }

    fn mark_unrecoverable(&mut self, plan: &HelperPlan) {
        let reasons: Vec<String> = plan
            .obstacles
            .iter()
            .map(|(ordinal, why)| format!("{}: {why}", self.snapshot.pod_name(*ordinal)))
            .collect();
        self.recovery_skip_reason = Some(reasons.join("; ")).filter(|_| !reasons.is_empty());
    }

    fn record_helper_files(&mut self, found: BTreeMap<Ordinal, Fact<crate::model::disk::Disk>>) {
        for (ordinal, files) in found {
            if files.known().is_ok() {
                self.read_by_helper.insert(ordinal);
            }
            if let Some(member) = self.snapshot.members.get_mut(&ordinal) {
                member.files = files;
            }
        }
    }

    /// Records the planned helpers, and returns whether they may be created now. All are checked by
    /// a dry run before the first is created (safety C3).
    async fn approve_helpers(
        &mut self,
        helpers: &HelperRunner<'_>,
        planned: Vec<Helper>,
        mode: RunMode,
        confirm: &mut impl AsyncFnMut(&[Helper]) -> Consent,
    ) -> bool {
        if planned.is_empty() {
            return false;
        }

        let denied = if mode == RunMode::ClientDryRun {
            BTreeMap::new()
        } else {
            Box::pin(helpers.find_rejected(&planned)).await
        };
        self.stop_reason = match mode {
            _ if !denied.is_empty() => Some(HelpersNotCreated::Denied),
            RunMode::ClientDryRun | RunMode::ServerDryRun => Some(HelpersNotCreated::DryRun),
            RunMode::Execute => match confirm(&planned).await {
                Consent::Given => None,
                Consent::Declined => Some(HelpersNotCreated::Declined),
                Consent::NoTerminal => Some(HelpersNotCreated::NoTerminal),
            },
        };

        for helper in planned {
            let state = match (denied.get(&helper.ordinal), self.stop_reason, mode) {
                (Some(denied), ..) => HelperState::Denied(denied.clone().into()),
                (None, None, _) => HelperState::Used,
                (None, _, RunMode::ClientDryRun) => HelperState::Planned,
                (None, Some(_), _) => HelperState::Accepted,
            };
            if let (HelperState::Denied(why), Some(member)) =
                (&state, self.snapshot.members.get_mut(&helper.ordinal))
                && matches!(member.files, Fact::Unknown(_))
            {
                member.files = Fact::Unknown(why.clone());
            }
            self.helpers.push(PlannedHelper { helper, state });
        }

        self.stop_reason.is_none()
    }
}
