//! Checks whether the pods give their servers enough memory, and enough time to stop and to join.

use serde_json::{Value, json};

use diagnose::manager::chart::KnownChart;
use diagnose::manager::mariadb_object;
use diagnose::manifests::limits::{Limits, limit_for_pool, memory_needed};
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::cluster::audit::GlobalVariables;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::transfer::ByteSize;
use model::fact::Why;
use model::kubernetes::{Probe, ProbeHandler, Workload, WorkloadKind};
use model::names::Ordinal;

use crate::operations::scale::probes::{SUGGESTED_SST_TIME_LIMIT_SECONDS, probe_that_limits_sst};

use super::context::{AuditContext, MIB, required};
use super::fix::{PodChange, fix_by_pod_change, known_release, with_precautions};

const BASE_SHUTDOWN_SECONDS: u64 = 10;
const FLUSH_BYTES_PER_SECOND: u64 = 100 * MIB;
const SUGGESTED_GRACE_SECONDS: u64 = 300;
const BASE_SST_SECONDS: u64 = 60;
const SST_BYTES_PER_SECOND: u64 = 25 * MIB;

pub(super) const EXEC_THE_SERVER: &str =
    "In the start script, put `exec` in front of the command that starts the server.";

/// The buffer pool size of each server of `set`.
fn buffer_pools(variables: &[(Ordinal, &GlobalVariables)], set: &Workload) -> Vec<(Ordinal, u64)> {
    let own = variables
        .iter()
        .filter(|(ordinal, _)| set.owns_member(*ordinal));
    own.filter_map(|(ordinal, it)| Some((*ordinal, it.number("innodb_buffer_pool_size")?)))
        .collect()
}

pub(super) fn check_memory(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let variables = context.variables()?;
    let limits = required(&context.facts.memory_limits)?;

    let mut findings = Vec::new();
    for set in context.snapshot.workloads() {
        let too_low: Vec<(Ordinal, u64, u64)> = buffer_pools(&variables, set)
            .into_iter()
            .filter_map(|(ordinal, pool)| Some((ordinal, pool, *limits.get(&ordinal)?)))
            .filter(|(_, pool, limit)| memory_needed(*pool) > *limit)
            .collect();
        let Some(&(worst, pool, limit)) = too_low.iter().max_by_key(|(_, pool, _)| *pool) else {
            continue;
        };

        let ordinals: Vec<Ordinal> = too_low.iter().map(|(ordinal, ..)| *ordinal).collect();
        let pods = context.pod_names(&ordinals);
        let summary = format!(
            "{} may be OOMKilled: with a full buffer pool, a server uses {} or more",
            pods.join(", "),
            ByteSize(memory_needed(pool))
        );
        let pod = context.snapshot.pod_name(worst);
        let finding = Finding::new(&rules::MEMORY_LIMIT_LOW, summary)
            .with_evidence(format!("memory limit of {pod}"), ByteSize(limit))
            .with_evidence(format!("innodb_buffer_pool_size on {pod}"), ByteSize(pool))
            .with_pods(pods);
        findings.push(fix_by_limits(context, set, finding, limits_for_pool(pool)));
    }

    let note = if limits.is_empty() {
        "the servers have no limit"
    } else {
        "the buffer pool fits the limit"
    };
    let note = context.note_for_servers(note, variables.len());
    Ok(CheckOutcome::from_findings(findings, note))
}

pub(super) const fn limits_for_pool(pool: u64) -> Limits {
    Limits {
        memory_bytes: Some(limit_for_pool(pool)),
        millicores: None,
    }
}

pub(super) fn fix_by_limits(
    context: &AuditContext,
    set: &Workload,
    finding: Finding,
    limits: Limits,
) -> AuditFinding {
    let fields = limits
        .fields()
        .into_iter()
        .map(|(key, value)| format!("resources.limits.{key} to {value}"));
    let action = format!("Raise {}", Vec::from_iter(fields).join(" and "));
    if context.can_replace_pods && set.kind != WorkloadKind::Pod {
        return AuditFinding::new(finding, format!("{action}. This restarts the pods."))
            .with_commands([limits.command(context.cluster_name())]);
    }
    let fix = format!("{action}. This replaces the pods, which is not known to be safe now.");
    with_precautions(AuditFinding::new(finding, fix), context, set)
}

pub(super) fn check_shutdown(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let variables = context.variables()?;
    let findings = context.snapshot.workloads().filter_map(|set| {
        ignored_sigterm_finding(context, set)
            .or_else(|| short_grace_finding(context, set, &buffer_pools(&variables, set)))
    });

    let note = context.note_for_servers("the grace period is sufficient", variables.len());
    Ok(CheckOutcome::from_findings(findings, note))
}

fn ignored_sigterm_finding(context: &AuditContext, set: &Workload) -> Option<AuditFinding> {
    let is_killed = |ordinal: &Ordinal| {
        let member = context.snapshot.members.get(ordinal);
        let files = member.and_then(|member| member.data_dir.known());
        // While a start script still initialises the database, it has not yet called `exec`.
        let has_started = responding_server(context.snapshot, *ordinal).is_some();
        has_started && files.is_some_and(|files| files.is_killed_on_pod_stop)
    };
    let killed: Vec<Ordinal> = set.desired_ordinals().filter(is_killed).collect();
    let pods = context.pod_names(&killed);
    let first = pods.first().filter(|_| !set.pod_layout.has_pre_stop_hook)?;

    let summary = format!(
        "the servers of {} are killed when their pods stop",
        set.name
    );
    let finding = Finding::new(&rules::UNCLEAN_SHUTDOWN, summary)
        .with_evidence(
            format!("process 1 of {first}"),
            "it is not the server, and does not react to SIGTERM",
        )
        .with_pods(&pods);
    Some(with_precautions(
        AuditFinding::new(finding, EXEC_THE_SERVER),
        context,
        set,
    ))
}

fn short_grace_finding<'a>(
    context: &AuditContext<'a>,
    set: &'a Workload,
    pools: &[(Ordinal, u64)],
) -> Option<AuditFinding> {
    let pool = pools.iter().map(|(_, pool)| *pool).max()?;
    let cached = context.data_bytes().map_or(pool, |data| data.min(pool));
    let needed = BASE_SHUTDOWN_SECONDS + cached / FLUSH_BYTES_PER_SECOND;
    let grace = set
        .desired_ordinals()
        .filter_map(|ordinal| member_pod(context.snapshot, ordinal)?.termination_grace_seconds)
        .min()
        .filter(|grace| u64::from(*grace) < needed)?;

    let summary = format!(
        "the servers of {} may need {needed} s to shut down, and are killed after {grace} s",
        set.name
    );
    let finding = Finding::new(&rules::UNCLEAN_SHUTDOWN, summary)
        .with_evidence("terminationGracePeriodSeconds", grace)
        .with_evidence("data that the buffer pool can hold", ByteSize(cached));

    let seconds = SUGGESTED_GRACE_SECONDS.max(2 * needed);
    let field = json!({"terminationGracePeriodSeconds": seconds});
    let chart = known_release(context, set).map(|release| release.chart.kind);
    let change = PodChange {
        action: format!("Raise the grace period to {seconds} s"),
        chart_values: (chart == Some(KnownChart::Bitnami)).then(|| field.clone()),
        pod_spec: field,
        operator_spec: None,
    };
    Some(fix_by_pod_change(context, set, finding, change))
}

pub(super) fn check_probes(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let data_bytes = context.data_bytes();
    let needed = BASE_SST_SECONDS + data_bytes.unwrap_or(0) / SST_BYTES_PER_SECOND;

    let mut findings = Vec::new();
    for set in context.snapshot.workloads() {
        let Some((kind, probe)) = probe_that_limits_sst(&set.pod_layout) else {
            continue;
        };
        let seconds = probe.seconds_until_kill();
        let is_short = u64::from(seconds) < needed;
        if !is_short && data_bytes.is_some() {
            continue;
        }

        let definition = &context.server_container(set)?[format!("{kind}Probe")];
        if !requires_connection(context, probe, definition)? {
            continue;
        }
        if !is_short {
            return Err(Why::Failed("the size of the data is unknown".to_owned()));
        }

        let summary = format!(
            "the {kind} probe of {} kills a joiner after {seconds} s, and an SST may take \
             {needed} s",
            set.name
        );
        let size = data_bytes.map_or_else(|| "unknown".to_owned(), |it| ByteSize(it).to_string());
        let timing = format!(
            "initial delay {} s, then {} failures every {} s",
            probe.initial_delay_seconds, probe.failure_threshold, probe.period_seconds
        );
        let finding = Finding::new(&rules::PROBE_SHORTER_THAN_SST, summary)
            .with_evidence(format!("{kind} probe"), timing)
            .with_evidence("size of the data directory", size);
        let change = extend_startup(context, set, probe);
        findings.push(fix_by_pod_change(context, set, finding, change));
    }

    Ok(CheckOutcome::from_findings(
        findings,
        "an SST has enough time",
    ))
}

/// Whether the probe fails while the server accepts no clients. Fails if a program of the user
/// decides that.
fn requires_connection(
    context: &AuditContext,
    probe: &Probe,
    definition: &Value,
) -> Result<bool, Why> {
    const GALERA_PORTS: [u64; 3] = [4444, 4567, 4568];
    let mentions = |text: &str, words: &[&str]| words.iter().any(|word| text.contains(word));

    match &probe.handler {
        _ if mariadb_object(context.snapshot).is_some() => Ok(true),
        ProbeHandler::Exec(command) if mentions(command, &["pgrep", "pidof"]) => Ok(false),
        ProbeHandler::Exec(command)
            if mentions(command, &["mariadb ", "mysql ", "admin ", "healthcheck.sh"]) =>
        {
            Ok(true)
        }
        ProbeHandler::Network(_) if definition["tcpSocket"].is_object() => {
            let port = definition["tcpSocket"]["port"].as_u64();
            Ok(port.is_none_or(|port| !GALERA_PORTS.contains(&port)))
        }
        ProbeHandler::Exec(_) | ProbeHandler::Network(_) => Err(Why::Failed(format!(
            "it is unknown whether the probe succeeds during an SST; it allows {} s",
            probe.seconds_until_kill()
        ))),
    }
}

/// A startup probe that allows hours. `probe` is the one that limits a start now.
fn extend_startup<'a>(context: &AuditContext<'a>, set: &'a Workload, probe: &Probe) -> PodChange {
    let period = probe.period_seconds.max(1);
    let failures = SUGGESTED_SST_TIME_LIMIT_SECONDS.div_ceil(period);
    let threshold = json!({"failureThreshold": failures});

    // The command of a liveness probe may contain a password, so it is not copied.
    let startup_probe = match &set.pod_layout.startup_probe {
        Some(_) => threshold.clone(),
        None => {
            let variables = context.variables().unwrap_or_default();
            let port = variables.iter().find_map(|(_, it)| it.number("port"));
            json!({
                "tcpSocket": {"port": port.unwrap_or(3306)},
                "periodSeconds": period,
                "failureThreshold": failures,
            })
        }
    };

    let chart_values = known_release(context, set).map(|release| match release.chart.kind {
        // This chart has no startup probe with Galera.
        KnownChart::CloudPiratesGalera => {
            json!({"livenessProbe": {"initialDelaySeconds": SUGGESTED_SST_TIME_LIMIT_SECONDS}})
        }
        _ => json!({"startupProbe": {
            "enabled": true,
            "initialDelaySeconds": period,
            "periodSeconds": period,
            "failureThreshold": failures,
        }}),
    });
    let container = json!({"name": set.pod_layout.server_container, "startupProbe": startup_probe});
    PodChange {
        action: format!(
            "Allow a start to take {} hours",
            SUGGESTED_SST_TIME_LIMIT_SECONDS / 3600
        ),
        pod_spec: json!({"containers": [container]}),
        operator_spec: Some(json!({"startupProbe": threshold})),
        chart_values,
    }
}

pub(super) fn check_helpers(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let facts = &context.facts;
    let finding = facts.helper_rejection.known().and_then(Option::as_ref)
        .map(|why| {
            let finding = Finding::new(
                &rules::HELPERS_REJECTED,
                "the API server rejects the helper pods that repairs and backups need",
            )
            .with_evidence("dry run", why);
            let fix = format!(
                "If a policy requires labels, annotate {} with kubectl-mariadb/helper-labels=KEY=VALUE; for annotations, with kubectl-mariadb/helper-annotations. Otherwise raise the quota, or exempt pods with the label kubectl-mariadb/helper.",
                context.snapshot.target_workload().path()
            );
            AuditFinding::new(finding, fix)
                .with_commands([Verb::Explain.command(rules::HELPERS_REJECTED.code)])
        });
    let rejection = facts.next_pod_rejection.known().and_then(Option::as_ref);
    if finding.is_none() && rejection.is_none() {
        facts.helper_rejection.required()?;
        facts.next_pod_rejection.required()?;
    }
    let of_next_pod = rejection.map(|why| {
        let summary =
            "a server would not come back after a restart, because of a policy or a quota";
        let finding =
            Finding::new(&rules::NEXT_POD_REJECTED, summary).with_evidence("dry run", why);
        AuditFinding::new(
            finding,
            "Adapt the pod template in your manifest, or the policy or quota.",
        )
        .with_commands([Verb::Explain.command(rules::NEXT_POD_REJECTED.code)])
    });
    Ok(CheckOutcome::from_findings(
        of_next_pod.into_iter().chain(finding),
        "a helper pod would be admitted",
    ))
}
