//! `galera grastate`: reads every data directory, with helper pods if necessary, and elects a
//! member to bootstrap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::Api;
use api::lookup::workloads::get_workload_json;
use diagnose::galera::bootstrap_election::outside::compare_external_members_with_elected_node;
use diagnose::galera::bootstrap_election::{
    ElectionOutcome, NoElectionReason, elect_bootstrap_node, election_exit_code,
};
use diagnose::galera::grastate_report::{
    GrastateReport, HelperSkipReason, HelperState, PlannedHelper,
};
use diagnose::manifests::helper::{
    Helper, HelperBuilder, HelperPlan, ordinals_needing_helper, plan_file_reading_helpers,
    plan_position_recovery_helpers,
};
use diagnose::servers::version::unsupported::ensure_is_mariadb;
use model::cluster::outside::ExternalMemberVolume;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure};
use model::kubernetes::target_name::TargetName;
use model::names::{Ordinal, Target};
use observe::ObserveOptions;

use crate::helper::HelperRunner;
use crate::{Consent, RunMode};

/// How long to wait for a crash-looping container to start, so that its files can be read. After
/// that, a helper pod is planned to read them.
pub(crate) const CRASH_LOOP_WAIT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct GrastateOptions<'a> {
    /// The cluster name that the user gave on the command line, if any.
    pub name: Option<&'a TargetName>,
    pub observe_options: ObserveOptions,
    /// Whether to recover positions that the state files do not contain.
    pub should_recover_positions: bool,
    pub mode: RunMode,
}

/// Reads the Galera state of every member, and elects the member to bootstrap from. The caller must
/// remove any pods left in `helpers`, even after an error.
///
/// # Errors
/// The StatefulSet or its pods could not be read, the cluster is not a Galera cluster, or it does
/// not match the `kind/` prefix of the given name.
pub async fn read_grastate_and_elect(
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

    if report.snapshot.ordinal_range().replicas == 0 {
        let set = report.snapshot.target_workload();
        report.stop_record = Box::pin(observe::read_stop_record(
            api,
            set,
            options.observe_options.pod_timeout,
        ))
        .await
        .map(Box::new);
    }
    *report.snapshot.members_outside_stateful_set = Box::pin(
        observe::observe_members_outside_stateful_set(api, target, options.observe_options),
    )
    .await?;
    let conflicts =
        compare_external_members_with_elected_node(&report.snapshot, &report.election).conflicts;
    if !conflicts.is_empty() {
        let reason = NoElectionReason::MembersOutsideStatefulSet(conflicts);
        report.election.outcome = ElectionOutcome::Refused(vec![reason]);
    }
    Ok(report)
}

/// Reads the Galera state of the StatefulSet's members, and elects the member to bootstrap from.
/// Cluster members that run elsewhere, such as in another StatefulSet, are ignored.
pub(crate) async fn elect_within_stateful_set(
    api: &Api,
    target: &Target,
    options: GrastateOptions<'_>,
    helpers: &HelperRunner<'_>,
    mut confirm: impl AsyncFnMut(&[Helper]) -> Consent,
) -> Result<GrastateReport, Failure> {
    let mut snapshot = Box::pin(observe::observe_datadirs(
        api,
        target,
        options.observe_options,
    ))
    .await?;
    if let Some(name) = options.name {
        observe::ensure_kind_matches(name, &snapshot)?;
    }
    ensure_is_mariadb(&snapshot)?;
    ensure_galera(&snapshot)?;

    let mut report = GrastateReport {
        election: elect_bootstrap_node(&snapshot, &BTreeMap::new()),
        snapshot: snapshot.clone(),
        recovered_positions: BTreeMap::new(),
        members_read_by_helper: BTreeSet::new(),
        planned_helpers: Vec::new(),
        helper_skip_reason: None,
        recovery_skip_reason: None,
        stop_record: None,
    };
    if matches!(report.election.outcome, ElectionOutcome::NotNeeded { .. }) {
        return Ok(report);
    }

    Box::pin(observe::sample_crash_looping_members(
        api,
        &mut snapshot,
        options.observe_options,
        CRASH_LOOP_WAIT,
    ))
    .await;
    report.snapshot = snapshot;
    update_election(&mut report);
    report.recovered_positions = Box::pin(observe::recovered_positions_in_logs(
        api,
        &report.snapshot,
        report.election.members_needing_position_recovery(),
    ))
    .await;
    update_election(&mut report);
    if matches!(
        report.election.outcome,
        ElectionOutcome::NotNeeded { .. } | ElectionOutcome::Elected { .. }
    ) {
        return Ok(report);
    }

    let set = get_workload_json(api, &target.namespace, &target.name).await?;
    let pod_template = &set["spec"]["template"];
    if ordinals_needing_helper(&report.snapshot).next().is_some() {
        let limit = options.observe_options.pod_timeout;
        let volume_homes = Box::pin(observe::find_volume_nodes(
            api,
            &report.snapshot,
            ordinals_needing_helper(&report.snapshot),
            limit,
        ))
        .await;
        let plan = plan_file_reading_helpers(
            &report.snapshot,
            HelperBuilder {
                set: report.snapshot.target_workload(),
                pod_template,
            },
            &volume_homes,
        );
        mark_files_unreadable(&mut report, &plan);
        if approve_helpers(
            &mut report,
            helpers,
            plan.helpers.clone(),
            options.mode,
            &mut confirm,
        )
        .await
        {
            let found = Box::pin(helpers.inspect_volumes(&plan.helpers)).await;
            store_files_read_by_helpers(&mut report, found);
        }
        update_election(&mut report);
    }

    let to_recover = report.election.members_needing_position_recovery();
    if options.should_recover_positions
        && report.helper_skip_reason.is_none()
        && !to_recover.is_empty()
    {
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

        let plan = plan_position_recovery_helpers(
            &report.snapshot,
            HelperBuilder {
                set: report.snapshot.target_workload(),
                pod_template,
            },
            &to_recover,
        );
        mark_positions_unrecoverable(&mut report, &plan);
        if approve_helpers(
            &mut report,
            helpers,
            plan.helpers.clone(),
            options.mode,
            &mut confirm,
        )
        .await
        {
            let recovered =
                Box::pin(helpers.recover_positions(&plan.helpers, &report.snapshot)).await;
            report.recovered_positions.extend(recovered);
        }
        update_election(&mut report);
    }

    Ok(report)
}

fn ensure_galera(snapshot: &Snapshot) -> Result<(), Failure> {
    let reason = match Topology::from_snapshot(snapshot) {
        Topology::Galera | Topology::Unknown { .. } => return Ok(()),
        Topology::Replication { .. } => "its servers replicate by GTID",
        Topology::SingleServer => "it is a single server",
        Topology::IndependentServers => "its servers are independent",
    };

    let text = format!("{} is no Galera cluster: {reason}", snapshot.target);
    Err(Failure::other(text).with_hint(format!(
        "see `kubectl mariadb status {}`",
        snapshot.target.name
    )))
}

pub(crate) fn volume_state_of_member(
    report: &GrastateReport,
    ordinal: Ordinal,
) -> ExternalMemberVolume {
    let member = report.snapshot.members.get(&ordinal);
    match member.zip(report.election.candidates.get(&ordinal)) {
        Some((member, candidate)) => candidate.to_external_member_volume(member.data_dir.known()),
        None => ExternalMemberVolume::PositionUnknown("its PVC was deleted".to_owned()),
    }
}

fn update_election(report: &mut GrastateReport) {
    report.election = elect_bootstrap_node(&report.snapshot, &report.recovered_positions);
}

fn mark_files_unreadable(report: &mut GrastateReport, plan: &HelperPlan) {
    for (ordinal, why) in &plan.obstacle_by_member {
        if let Some(member) = report.snapshot.members.get_mut(ordinal) {
            member.data_dir = Fact::Unknown(Why::NotRunning(why.clone()));
        }
    }
}

fn mark_positions_unrecoverable(report: &mut GrastateReport, plan: &HelperPlan) {
    let reasons: Vec<String> = plan
        .obstacle_by_member
        .iter()
        .map(|(ordinal, why)| format!("{}: {why}", report.snapshot.pod_name(*ordinal)))
        .collect();
    report.recovery_skip_reason = Some(reasons.join("; ")).filter(|_| !reasons.is_empty());
}

fn store_files_read_by_helpers(
    report: &mut GrastateReport,
    found: BTreeMap<Ordinal, Fact<model::volumes::disk::DataDirState>>,
) {
    for (ordinal, files) in found {
        if files.as_result().is_ok() {
            report.members_read_by_helper.insert(ordinal);
        }
        if let Some(member) = report.snapshot.members.get_mut(&ordinal) {
            member.data_dir = files;
        }
    }
}

/// Adds the planned helper pods to the report, and returns whether they may be created. That
/// requires a successful dry run of all of them (safety C3), and the user's confirmation.
async fn approve_helpers(
    report: &mut GrastateReport,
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
        Box::pin(helpers.find_rejected_helpers(&planned)).await
    };
    report.helper_skip_reason = match mode {
        _ if !denied.is_empty() => Some(HelperSkipReason::DeniedByApiServer),
        RunMode::ClientDryRun | RunMode::ServerDryRun => Some(HelperSkipReason::DryRun),
        RunMode::Execute => match confirm(&planned).await {
            Consent::Given => None,
            Consent::Declined => Some(HelperSkipReason::DeclinedByUser),
            Consent::NoTerminal => Some(HelperSkipReason::NoTerminalToConfirm),
        },
    };

    for helper in planned {
        let state = match (denied.get(&helper.ordinal), report.helper_skip_reason, mode) {
            (Some(denied), ..) => HelperState::DeniedInDryRun(denied.clone().into()),
            (None, None, _) => HelperState::Finished,
            (None, _, RunMode::ClientDryRun) => HelperState::Planned,
            (None, Some(_), _) => HelperState::AcceptedInDryRun,
        };
        if let (HelperState::DeniedInDryRun(why), Some(member)) =
            (&state, report.snapshot.members.get_mut(&helper.ordinal))
            && matches!(member.data_dir, Fact::Unknown(_))
        {
            member.data_dir = Fact::Unknown(why.clone());
        }
        report.planned_helpers.push(PlannedHelper { helper, state });
    }

    report.helper_skip_reason.is_none()
}
