//! Checks whether the servers have the CPU and the buffer pool that their load requires.

use diagnose::manifests::limits::{Limits, POOL_STEP, pool_for_limit};
use diagnose::report::check::CheckOutcome;
use diagnose::report::command::NextCommand;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::cluster::transfer::ByteSize;
use model::fact::Why;

use super::context::{AuditContext, MIB, required};
use super::fix::fix_by_options;
use super::pods::{fix_by_limits, limits_for_pool};

pub(super) fn check_cpu(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let (snapshot, load) = (context.snapshot, context.load()?);
    let limited = Vec::from_iter(
        load.servers
            .keys()
            .filter_map(|member| Some((*member, snapshot.cpu_limit_of(*member)?))),
    );
    if limited
        .iter()
        .any(|(member, _)| load.servers[member].usage.is_none())
    {
        return Err(Why::Failed(
            "a container does not show its cgroup".to_owned(),
        ));
    }

    let mut findings = Vec::new();
    for set in snapshot.workloads() {
        let own = limited
            .iter()
            .filter(|(member, _)| set.owns_member(*member));
        let throttled = own.filter_map(|(member, limit)| {
            Some((*member, *limit, load.sustained_throttling(*member)?))
        });
        let Some((member, limit, share)) = throttled.max_by(|one, other| one.2.total_cmp(&other.2))
        else {
            continue;
        };
        let (pod, percent) = (snapshot.pod_name(member), share * 100.0);
        let summary = format!(
            "{pod} is slow: its CPU limit of {limit} throttles it {percent:.0}% of the time"
        );
        let finding = Finding::new(&rules::CPU_THROTTLED, summary)
            .with_evidence(format!("resources.limits.cpu of {pod}"), limit)
            .with_pods([pod]);
        let limits = Limits {
            millicores: Some(limit.raised().0),
            memory_bytes: None,
        };
        findings.push(fix_by_limits(context, set, finding, limits));
    }
    let note = if limited.is_empty() {
        "the servers have no limit"
    } else {
        "no lasting throttling"
    };
    Ok(CheckOutcome::from_findings(
        findings,
        context.note_for_servers(note, load.servers.len()),
    ))
}

pub(super) fn check_buffer_pool(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let (snapshot, load) = (context.snapshot, context.load()?);
    let starved = context
        .variables()?
        .into_iter()
        .filter_map(|(member, variables)| {
            Some((
                load.sustained_reads(member)?,
                member,
                variables.number("innodb_buffer_pool_size")?,
            ))
        });
    let Some((rate, member, pool)) = starved.max() else {
        let note = context.note_for_servers("no lasting reads from disk", load.servers.len());
        return Ok(CheckOutcome::Passed(note));
    };

    let (pod, set) = (snapshot.pod_name(member), snapshot.workload_of(member));
    let summary = format!(
        "{pod} is slow: it reads {} a second into a buffer pool of {}",
        ByteSize(rate),
        ByteSize(pool)
    );
    let finding = Finding::new(&rules::BUFFER_POOL_SMALL, summary)
        .with_evidence(
            "read since its start",
            ByteSize(load.servers[&member].last.read_bytes),
        )
        .with_pods([pod]);

    let useful = context
        .data_bytes()
        .unwrap_or(4 * pool)
        .max(2 * pool)
        .next_multiple_of(POOL_STEP);
    // How much memory the node has left is unknown.
    let cautious = useful.min((2 * pool).next_multiple_of(4 * POOL_STEP));
    let limit = required(&context.facts.memory_limits)?.values().min();
    let size = limit.map_or(cautious, |limit| useful.min(pool_for_limit(*limit)));
    let option = |bytes: u64| format!("innodb_buffer_pool_size={}M", bytes / MIB);
    let found = if size >= pool + pool / 2 {
        let action = if limit.is_some() {
            "Enlarge the pool"
        } else {
            "Enlarge the pool, if the node has that much memory"
        };
        fix_by_options(context, set, finding, action, vec![option(size)])
    } else {
        let enlarge = format!("config set {} {}", context.cluster_name(), option(cautious));
        fix_by_limits(context, set, finding, limits_for_pool(cautious))
            .with_commands([NextCommand::plugin(&enlarge)])
    };
    Ok(CheckOutcome::Found(vec![found]))
}
