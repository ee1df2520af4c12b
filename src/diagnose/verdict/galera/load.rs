//! Galera: queues, flow control, versions, cache reach.

use std::collections::BTreeSet;

use model::cluster::server::{GaleraState, Server};
use model::galera::wsrep::LocalState;
use model::names::Ordinal;

use crate::report::command::Verb;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::galera as rule;

use super::{responding_members, with_member_evidence};
use crate::verdict::context::{VerdictContext, join_with_and};

/// The length of a Galera send queue, in write sets, above which it is reported.
const SEND_QUEUE_THRESHOLD: u64 = 16;
/// The percentage of its uptime that a member may be paused by flow control before it is reported.
const MAX_FLOW_CONTROL_PAUSE_PERCENT: u128 = 5;
/// The minimum number of write sets that a full gcache should hold. A smaller gcache is reported.
const MIN_GCACHE_WRITE_SETS: u64 = 1000;

pub(super) fn workload_findings(context: &VerdictContext) -> Vec<Finding> {
    let findings = [
        check_receive_queue(context),
        check_flow_control(context),
        check_flow_control_pauses(context),
        check_send_queue(context),
        check_gcache_coverage(context),
    ];
    findings
        .into_iter()
        .flatten()
        .chain(check_mixed_versions(context, &rule::MIXED_VERSIONS))
        .collect()
}

/// Builds one finding that names all members for which `value_of` returns a value, with those
/// values as evidence. `None` if there is no such member.
fn finding_for_members(
    context: &VerdictContext,
    rule: &'static Rule,
    summary_prefix: &str,
    source: &str,
    value_of: impl Fn(&GaleraState) -> Option<String>,
) -> Option<Finding> {
    let names: Vec<String> = responding_members(context)
        .filter(|(_, galera)| value_of(galera).is_some())
        .map(|(ordinal, _)| context.pod_name(ordinal))
        .collect();
    let finding = Finding::new(rule, format!("{summary_prefix} {}", join_with_and(&names)));
    let finding = with_member_evidence(context, finding, source, |_, galera| value_of(galera))
        .suggest(Verb::Top, &context.snapshot.target.name);
    (!names.is_empty()).then(|| finding.with_pods(names))
}

fn check_receive_queue(context: &VerdictContext) -> Option<Finding> {
    finding_for_members(
        context,
        &rule::RECV_QUEUE,
        "write sets wait to be applied on",
        "wsrep_local_recv_queue (gcs.fc_limit)",
        |galera| {
            let limit = galera.flow_control_limit();
            let queue = galera.status.recv_queue;
            (galera.status.is_synced() && queue > limit).then(|| format!("{queue} ({limit})"))
        },
    )
}

fn check_flow_control(context: &VerdictContext) -> Option<Finding> {
    let is_active =
        responding_members(context).any(|(_, galera)| galera.status.flow_control.is_active);
    let finding = Finding::new(
        &rule::FLOW_CONTROL,
        "writes on the whole cluster are paused by flow control",
    );
    let finding = with_member_evidence(
        context,
        finding,
        "wsrep_flow_control_sent, receive queue",
        |_, galera| {
            galera.status.is_primary().then(|| {
                format!(
                    "{}, {}",
                    galera.status.flow_control.pauses_sent, galera.status.recv_queue
                )
            })
        },
    );
    is_active.then(|| finding.suggest(Verb::Top, &context.snapshot.target.name))
}

fn check_flow_control_pauses(context: &VerdictContext) -> Option<Finding> {
    let paused_percent = |server: &Server| -> Option<u128> {
        let paused_ns = u128::from(server.galera.as_ref()?.status.flow_control.paused_ns);
        (paused_ns * 100)
            .checked_div(server.uptime.as_nanos())
            .filter(|share| *share > MAX_FLOW_CONTROL_PAUSE_PERCENT)
    };
    let often_paused: Vec<(Ordinal, u128)> = context
        .responding_servers()
        .filter_map(|(ordinal, server)| Some((ordinal, paused_percent(server)?)))
        .collect();
    let max_percent = often_paused.iter().map(|(_, share)| *share).max()?;

    let mut finding = Finding::new(
        &rule::PAUSED_OFTEN,
        format!("writes were paused for {max_percent} % of the time since the start"),
    );
    for (ordinal, share) in often_paused {
        finding = finding.with_evidence(
            format!(
                "wsrep_flow_control_paused_ns on {}",
                context.pod_name(ordinal)
            ),
            format!("{share} % of the uptime"),
        );
    }
    Some(finding)
}

fn check_send_queue(context: &VerdictContext) -> Option<Finding> {
    finding_for_members(
        context,
        &rule::SEND_QUEUE,
        "write sets wait to be sent on",
        "wsrep_local_send_queue",
        |galera| {
            let queue = galera.status.send_queue;
            (queue > SEND_QUEUE_THRESHOLD).then(|| queue.to_string())
        },
    )
}

/// Returns a finding if even the best donor's gcache holds too few write sets to make an IST
/// likely. A finding is also returned if no donor reports that number.
fn check_gcache_coverage(context: &VerdictContext) -> Option<Finding> {
    let can_donate = |galera: &GaleraState| {
        galera.status.is_primary()
            && matches!(
                galera.status.local_state,
                LocalState::Synced | LocalState::DonorDesynced
            )
    };
    let donors: Vec<&GaleraState> = responding_members(context)
        .map(|(_, galera)| galera)
        .filter(|galera| can_donate(galera))
        .collect();
    let last_committed = donors
        .iter()
        .filter_map(|galera| galera.status.last_committed)
        .max();

    let source = "wsrep_local_cached_downto, wsrep_last_committed";
    let with_cache_evidence = |finding| {
        with_member_evidence(context, finding, source, |_, galera| {
            let or_unknown = |value: Option<u64>| {
                value.map_or_else(|| "unknown".to_owned(), |value| value.to_string())
            };
            can_donate(galera).then(|| {
                format!(
                    "{}, {}",
                    or_unknown(galera.status.cached_downto),
                    or_unknown(galera.status.last_committed)
                )
            })
        })
    };

    match donors
        .iter()
        .filter_map(|galera| galera.status.cached_downto)
        .min()
    {
        None if donors.is_empty() => None,
        None => Some(with_cache_evidence(Finding::new(
            &rule::GCACHE_UNKNOWN,
            "no member reports how far back it can send write sets",
        ))),
        Some(oldest_cached) => {
            let reach = (last_committed? + 1).saturating_sub(oldest_cached);
            let summary = format!(
                "the best donor keeps only {reach} write sets: after a longer absence a member needs an SST"
            );
            (oldest_cached > 1 && reach < MIN_GCACHE_WRITE_SETS)
                .then(|| with_cache_evidence(Finding::new(&rule::GCACHE_SHORT, summary)))
        }
    }
}

/// Returns a finding if the servers of the StatefulSet run different versions. `rule` is the rule
/// to report, which differs between Galera and replication.
pub(in crate::verdict) fn check_mixed_versions(
    context: &VerdictContext,
    rule: &'static Rule,
) -> Option<Finding> {
    let versions: BTreeSet<(u32, u32, u32)> = context
        .responding_servers()
        .map(|(_, server)| {
            (
                server.version.major,
                server.version.minor,
                server.version.patch,
            )
        })
        .collect();
    if versions.len() < 2 {
        return None;
    }

    let version_names: Vec<String> = versions
        .iter()
        .map(|(major, minor, patch)| format!("{major}.{minor}.{patch}"))
        .collect();
    let mut finding = Finding::new(
        rule,
        format!("the servers run {}", join_with_and(&version_names)),
    );
    for (ordinal, server) in context.responding_servers() {
        finding = finding.with_evidence(
            format!("version of {}", context.pod_name(ordinal)),
            &server.version.text,
        );
    }

    // Not `rollout status`: it fails with the strategy OnDelete, which mariadb-operator uses.
    Some(finding.suggest_kubectl(&format!(
        "describe statefulset {}",
        context.snapshot.target.name
    )))
}
