//! The findings of the verdict: the present faults, and the advice that `status` leaves to `doctor`.

use diagnose::manager::rollout::is_rolling_out;
use diagnose::manager::{can_start_servers_read_only, mariadb_object};
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::Verb;
use diagnose::report::finding::{Finding, Severity};
use diagnose::report::rules::audit::{SCHEDULE_FAILS, SCHEDULE_OUTDATED, is_advice};
use diagnose::report::rules::{
    backup, galera, kubernetes, managers, replication, storage, unreadable,
};
use diagnose::verdict::ClusterState;
use model::fact::Why;
use model::kubernetes::Pod;
use model::names::Ordinal;

use super::context::AuditContext;
use super::drift::check_drift;
use super::fix::fix_by_options;

pub(super) fn check_status(context: &AuditContext) -> CheckOutcome {
    // Each check says by itself which objects it could not read, and schedules have a check of their own.
    let faults = context.verdict.findings.iter().filter(|finding| {
        finding.rule.severity > Severity::Info
            && ![
                &unreadable::EXTRAS_UNREADABLE,
                &SCHEDULE_FAILS,
                &SCHEDULE_OUTDATED,
            ]
            .contains(&finding.rule)
            // The check of drift has it too, with the lines to set.
            && (finding.rule != &managers::PENDING_DOWNGRADE || check_drift(context).is_err())
    });
    let findings = faults.map(|finding| add_fix(context, finding));
    CheckOutcome::from_findings(findings, &context.verdict.headline)
}

pub(super) fn check_advice(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let mut members = context.snapshot.members.values();
    if members.all(|member| member.server.as_result().is_err()) {
        return Err(context.why_no_server());
    }

    // The check of backups also knows those that the operator does not make.
    let advice = (context.verdict.findings.iter())
        .filter(|finding| is_advice(finding.rule.code) && finding.rule != &backup::NO_BACKUPS);
    let findings = advice.map(|finding| add_fix(context, finding));
    Ok(CheckOutcome::from_findings(findings, "none"))
}

/// Adds the fix of a finding whose cause is in the configuration. Any other keeps its commands.
fn add_fix(context: &AuditContext, original: &Finding) -> AuditFinding {
    let snapshot = context.snapshot;
    let mut finding = original.clone();
    let doctor = Verb::Doctor.command(context.cluster_name());
    if finding.next_commands.first() == Some(&doctor) {
        finding.next_commands.remove(0);
        finding.evidence.retain(|evidence| evidence.source != "fix");
    }
    finding
        .next_commands
        .retain(|command| !command.is_explain());
    let pods = original.pods.iter();
    let servers: Vec<Ordinal> = pods
        .filter_map(|pod| snapshot.ordinal_of_pod(pod))
        .collect();
    let set = snapshot.workload_of(
        servers
            .first()
            .copied()
            .unwrap_or(snapshot.ordinal_range().first),
    );
    let is_operated = mariadb_object(snapshot).is_some();
    let by_options = |finding, action, options: &[&str]| {
        let options = options.iter().map(ToString::to_string).collect();
        fix_by_options(context, set, finding, action, options)
    };

    match *original.rule {
        galera::EVEN_SIZE => {
            let target = snapshot.target_workload();
            let scale = format!("{} --replicas {}", target.name, target.replicas + 1);
            AuditFinding::new(finding, "Add a member.").with_commands([Verb::Scale.command(&scale)])
        }
        galera::GCACHE_SHORT => {
            let place = if is_operated {
                "spec.galera.providerOptions"
            } else {
                "wsrep_provider_options"
            };
            let fix = format!("Raise gcache.size in {place}. Each volume needs that much room.");
            AuditFinding::new(finding, fix)
        }
        storage::FLUSH_NOT_ONE => by_options(
            finding,
            "Write each commit to disk",
            &["innodb_flush_log_at_trx_commit=1"],
        ),
        managers::STARTS_WRITABLE | replication::PRIMARY_STARTS_WRITABLE if is_operated => {
            let fix = if can_start_servers_read_only(snapshot) {
                "Set spec.replication.semiSyncBootAsReplica: true, which restarts every pod. \
                 A restarted primary then stays read-only until mariadb-operator has configured it."
            } else {
                "Restart no pod while mariadb-operator is suspended or does not run."
            };
            AuditFinding::new(finding, fix)
        }
        replication::PRIMARY_STARTS_WRITABLE | replication::RESTARTS_WRITABLE => {
            let action = "Start every server read-only. The primary then needs the command below \
                          after each start that this plugin does not make";
            let make_writable = context.primary().map(|primary| {
                let (name, pod) = (context.cluster_name(), snapshot.pod_name(primary));
                Verb::Switchover.command(&format!("{name} --to {pod}"))
            });
            by_options(finding, action, &["read_only=1"]).with_commands(make_writable)
        }
        replication::NOT_A_CANDIDATE => {
            let action = "Let the replicas log what they apply";
            by_options(finding, action, &["log_bin=ON", "log_slave_updates=ON"])
        }
        replication::SKIPS_ERRORS => {
            let verify = Verb::VerifyData.command(context.cluster_name());
            let fix = "Remove the setting and restart the replica. Rebuild it if its rows differ.";
            AuditFinding::new(finding, fix).with_commands([verify])
        }
        managers::RECOVERY_CHOICE | managers::SWITCHOVER_BUGS => {
            AuditFinding::new(finding, "Upgrade mariadb-operator to 26.10 or later.")
        }
        _ => original.clone().into(),
    }
}

/// The one finding about a cluster whose pods are being replaced without trouble. The member that is
/// away at the moment says nothing about its configuration.
pub(super) fn running_rollout(context: &AuditContext) -> Option<Finding> {
    const USUAL_RESTART_SECONDS: i64 = 120;
    let snapshot = context.snapshot;
    let pods = || snapshot.member_pods();
    let is_being_replaced = |pod: &Pod| {
        let changed_at = pod.deletion_timestamp.unwrap_or(pod.created_at);
        snapshot.taken_at.duration_since(changed_at).as_secs() < USUAL_RESTART_SECONDS
    };
    let mut away = pods().filter(|it| !it.is_ready || it.deletion_timestamp.is_some());
    let pod = away
        .next()
        .filter(|it| is_being_replaced(it) && away.next().is_none())?;
    let has_failed =
        pod.deletion_timestamp.is_none() && pod.all_containers().any(|it| it.restart_count > 0);
    let mut errors = context
        .verdict
        .findings
        .iter()
        .filter(|it| it.rule.severity == Severity::Error);

    let name = context.cluster_name();
    (is_rolling_out(snapshot)
        && snapshot.desired_member_count() > 1
        && !has_failed
        && context.verdict.state != ClusterState::Critical
        && errors.all(|it| it.pods.contains(&pod.name)))
    .then(|| {
        Finding::new(
            &kubernetes::ROLLOUT_UNFINISHED,
            format!("a rollout is replacing the pods, now {}", pod.name),
        )
        .with_pods([&pod.name])
        .suggest(Verb::Wait, &format!("{name} --for healthy"))
        .suggest(Verb::Doctor, name)
    })
}
