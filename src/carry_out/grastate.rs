//! `galera grastate`: reads every data directory, with helper pods if necessary, and elects a member to bootstrap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::api::Api;
use crate::api::objects::get_whole_stateful_set;
use crate::decide::election::outside::assess_elected;
use crate::decide::election::{Election, ElectionOutcome, NoElectionReason, elect, exit};
use crate::decide::helper::{Helper, HelperPlan, Template, inspections, recoveries, unread};
use crate::failure::{Exit, Failure, Kind};
use crate::model::fact::{Fact, Why};
use crate::model::names::{Ordinal, Target};
use crate::model::outside::OutsideVolume;
use crate::model::recovered::Recovered;
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::model::topology::Topology;
use crate::observe::{self, Depth};

use super::helper::Helpers;
use super::{Consent, Mode};

/// How long to wait for the next start of a crash-looping container, before a helper pod is planned.
pub const WINDOW: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct Options<'a> {
    /// The name that the user gave, if any.
    pub name: Option<&'a TargetName>,
    pub depth: Depth,
    /// Recover positions that the files do not contain.
    pub recover: bool,
    pub mode: Mode,
}

/// Everything that was read and done.
#[derive(Clone, Debug)]
pub struct GrastateReport {
    pub seen: Snapshot,
    pub election: Election,
    pub recovered: BTreeMap<Ordinal, Recovered>,
    /// Ordinals whose files a helper pod read.
    pub by_helper: BTreeSet<Ordinal>,
    /// Helper pods that were planned, in order.
    pub helpers: Vec<PlannedHelper>,
    /// Why not all of them were used.
    pub stopped: Option<HelpersNotCreated>,
    /// Why positions were not recovered, although that was requested.
    pub not_recovered: Option<String>,
}

#[derive(Clone, Debug)]
pub struct PlannedHelper {
    pub helper: Helper,
    pub state: HelperState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HelperState {
    Planned,
    /// The API server would accept it.
    Accepted,
    /// The API server would reject it, and why.
    Denied(Why),
    /// It has run, and its Job was removed.
    Used,
}

/// Why planned helper pods were not created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HelpersNotCreated {
    DryRun,
    Denied,
    Declined,
    NoTerminal,
}

/// One run. The caller owns `helpers`, and removes the remaining ones in any case.
///
/// # Errors
/// The StatefulSet or its pods could not be read; it is no Galera cluster, or not of the kind in the given name.
pub async fn run(
    api: &Api,
    target: &Target,
    options: Options<'_>,
    helpers: &Helpers<'_>,
    agree: impl AsyncFnMut(&[Helper]) -> Consent,
) -> Result<GrastateReport, Failure> {
    let mut report = Box::pin(read_stateful_set(api, target, options, helpers, agree)).await?;
    if !matches!(report.election.outcome, ElectionOutcome::Elected { .. }) {
        return Ok(report);
    }

    *report.seen.outside = Box::pin(observe::outside_members(api, target, options.depth)).await?;
    let conflicts = assess_elected(&report.seen, &report.election).conflicts;
    if !conflicts.is_empty() {
        let reason = NoElectionReason::OutsideMembers(conflicts);
        report.election.outcome = ElectionOutcome::Refused(vec![reason]);
    }
    Ok(report)
}

/// [`run`] without regard to members outside of the StatefulSet.
pub(super) async fn read_stateful_set(
    api: &Api,
    target: &Target,
    options: Options<'_>,
    helpers: &Helpers<'_>,
    mut agree: impl AsyncFnMut(&[Helper]) -> Consent,
) -> Result<GrastateReport, Failure> {
    let mut seen = Box::pin(observe::datadirs(api, target, options.depth)).await?;
    options
        .name
        .map_or(Ok(()), |name| observe::is_of_kind(name, &seen))?;
    refuse_others(&seen)?;
    let mut report = GrastateReport {
        election: elect(&seen, &BTreeMap::new()),
        seen: seen.clone(),
        recovered: BTreeMap::new(),
        by_helper: BTreeSet::new(),
        helpers: Vec::new(),
        stopped: None,
        not_recovered: None,
    };
    if matches!(report.election.outcome, ElectionOutcome::NotNeeded { .. }) {
        return Ok(report);
    }
    Box::pin(observe::catch(api, &mut seen, options.depth, WINDOW)).await;
    report.seen = seen;
    report.elect();
    report.recovered = Box::pin(observe::in_logs(
        api,
        &report.seen,
        report.election.to_recover(),
    ))
    .await;
    report.elect();
    if matches!(
        report.election.outcome,
        ElectionOutcome::NotNeeded { .. } | ElectionOutcome::Elected { .. }
    ) {
        return Ok(report);
    }
    let set = get_whole_stateful_set(api, &target.namespace, &target.name).await?;
    let template = &set["spec"]["template"];
    if unread(&report.seen).next().is_some() {
        let limit = options.depth.pod_timeout;
        let homes = Box::pin(observe::homes(
            api,
            &report.seen,
            unread(&report.seen),
            limit,
        ))
        .await;
        let plan = inspections(
            &report.seen,
            Template {
                set: &report.seen.objects.stateful_set,
                template,
            },
            &homes,
        );
        report.cannot_be_read(&plan);
        if report
            .pass(helpers, plan.helpers.clone(), options.mode, &mut agree)
            .await
        {
            let found = Box::pin(helpers.inspect(&plan.helpers)).await;
            report.take(found);
        }
        report.elect();
    }
    let wanted = report.election.to_recover();
    if options.recover && report.stopped.is_none() && !wanted.is_empty() {
        if exit(&report.election.outcome) == Exit::Refused {
            report.not_recovered =
                Some("no member can be elected, whatever the positions are".to_owned());
            return Ok(report);
        }
        if !report.election.all_read() {
            report.not_recovered = Some(
                "recovery writes, so the files of every member have to be read first".to_owned(),
            );
            return Ok(report);
        }
        let plan = recoveries(
            &report.seen,
            Template {
                set: &report.seen.objects.stateful_set,
                template,
            },
            &wanted,
        );
        report.cannot_be_recovered(&plan);
        if report
            .pass(helpers, plan.helpers.clone(), options.mode, &mut agree)
            .await
        {
            let recovered = Box::pin(helpers.recover(&plan.helpers, &report.seen)).await;
            report.recovered.extend(recovered);
        }
        report.elect();
    }
    Ok(report)
}

fn refuse_others(seen: &Snapshot) -> Result<(), Failure> {
    let what = match Topology::of(seen) {
        Topology::Galera | Topology::Unknown { .. } => return Ok(()),
        Topology::Replication { .. } => "its servers replicate by GTID",
        Topology::Single => "it is a single server",
        Topology::Independent => "its servers are independent",
    };
    let text = format!("{} is no Galera cluster: {what}", seen.target);
    Err(Failure::new(Kind::Other, text)
        .hint(format!("see `kubectl mariadb status {}`", seen.target.name)))
}

impl GrastateReport {
    pub(super) fn outside_volume(&self, ordinal: Ordinal) -> OutsideVolume {
        let member = self.seen.members.get(&ordinal);
        match member.zip(self.election.candidates.get(&ordinal)) {
            Some((member, candidate)) => candidate.as_outside_volume(member.files.known().ok()),
            None => OutsideVolume::Unread("its PVC was deleted".to_owned()),
        }
    }

    fn elect(&mut self) {
        self.election = elect(&self.seen, &self.recovered);
    }

    fn cannot_be_read(&mut self, plan: &HelperPlan) {
        for (ordinal, why) in &plan.impossible {
            if let Some(member) = self.seen.members.get_mut(ordinal) {
                member.files = Fact::Unknown(Why::NotRunning(why.clone()));
            }
        }
    }

    fn cannot_be_recovered(&mut self, plan: &HelperPlan) {
        let said: Vec<String> = plan
            .impossible
            .iter()
            .map(|(ordinal, why)| format!("{}: {why}", self.seen.pod_name(*ordinal)))
            .collect();
        self.not_recovered = Some(said.join("; ")).filter(|_| !said.is_empty());
    }

    fn take(&mut self, found: BTreeMap<Ordinal, Fact<crate::model::disk::Disk>>) {
        for (ordinal, files) in found {
            if files.known().is_ok() {
                self.by_helper.insert(ordinal);
            }
            if let Some(member) = self.seen.members.get_mut(&ordinal) {
                member.files = files;
            }
        }
    }

    /// Whether these may be created now. All are checked by a dry run before the first is created (safety C3).
    async fn pass(
        &mut self,
        helpers: &Helpers<'_>,
        planned: Vec<Helper>,
        mode: Mode,
        agree: &mut impl AsyncFnMut(&[Helper]) -> Consent,
    ) -> bool {
        if planned.is_empty() {
            return false;
        }
        let denied = if mode == Mode::Plan {
            BTreeMap::new()
        } else {
            Box::pin(helpers.prove(&planned)).await
        };
        self.stopped = match mode {
            _ if !denied.is_empty() => Some(HelpersNotCreated::Denied),
            Mode::Plan | Mode::Prove => Some(HelpersNotCreated::DryRun),
            Mode::Do => match agree(&planned).await {
                Consent::Given => None,
                Consent::Declined => Some(HelpersNotCreated::Declined),
                Consent::NoTerminal => Some(HelpersNotCreated::NoTerminal),
            },
        };
        for helper in planned {
            let state = match (denied.get(&helper.ordinal), self.stopped, mode) {
                (Some(denied), ..) => HelperState::Denied(denied.clone().into()),
                (None, None, _) => HelperState::Used,
                (None, _, Mode::Plan) => HelperState::Planned,
                (None, Some(_), _) => HelperState::Accepted,
            };
            if let (HelperState::Denied(why), Some(member)) =
                (&state, self.seen.members.get_mut(&helper.ordinal))
                && matches!(member.files, Fact::Unknown(_))
            {
                member.files = Fact::Unknown(why.clone());
            }
            self.helpers.push(PlannedHelper { helper, state });
        }
        self.stopped.is_none()
    }
}
