//! Checks the variables of the servers: the expiry of binary logs, differences between them,
//! what a restart would revert, and what is configured without effect.

use std::collections::BTreeMap;

use diagnose::manifests::config::ClusterConfig;
use diagnose::manifests::config::report::Gap;
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use diagnose::servers::next_start::{SettingChange, lost_settings};
use model::cluster::audit::GlobalVariables;
use model::cluster::settings::canonical_name;
use model::fact::Why;
use model::names::Ordinal;

use super::context::AuditContext;
use super::fix::fix_by_options;
use crate::operations::config::config_command;

const SUGGESTED_BINLOG_DAYS: u64 = 7;

/// The variables that should be the same on all servers, whatever their role.
const SHARED_VARIABLES: [&str; 18] = [
    "binlog_format",
    "binlog_row_image",
    "character_set_server",
    "collation_server",
    "explicit_defaults_for_timestamp",
    "innodb_strict_mode",
    "max_allowed_packet",
    "max_connections",
    "sql_mode",
    "time_zone",
    "tx_isolation",
    "wsrep_mode",
    "wsrep_sst_method",
    "wsrep_sync_wait",
    "innodb_autoinc_lock_mode",
    "innodb_buffer_pool_size",
    "lower_case_table_names",
    "wsrep_gtid_mode",
];

fn has_binlog(variables: &GlobalVariables) -> bool {
    variables.text("log_bin") == Some("ON")
}

/// Whether the variable has an effect. Galera's write sets have the format of the binary log.
fn is_in_effect(name: &str, variables: &GlobalVariables) -> bool {
    !name.starts_with("binlog_")
        || has_binlog(variables)
        || variables.text("wsrep_on") == Some("ON")
}

/// The variable for the expiry of binary logs, and its suggested value. 10.5 counts only days.
fn binlog_expiry(variables: &GlobalVariables) -> (&'static str, u64) {
    match variables.text("binlog_expire_logs_seconds") {
        Some(_) => ("binlog_expire_logs_seconds", SUGGESTED_BINLOG_DAYS * 86_400),
        None => ("expire_logs_days", SUGGESTED_BINLOG_DAYS),
    }
}

pub(super) fn check_binlog_expiry(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let variables = context.variables()?;
    let keeps_all_logs = |variables: &GlobalVariables| {
        variables.number(binlog_expiry(variables).0) == Some(0)
            && variables.number("max_binlog_total_size").unwrap_or(0) == 0
    };
    let servers: Vec<Ordinal> = variables
        .iter()
        .filter(|(_, variables)| has_binlog(variables) && keeps_all_logs(variables))
        .map(|(ordinal, _)| *ordinal)
        .collect();

    let Some((first, of_first)) = variables.iter().find(|(it, _)| servers.contains(it)) else {
        let note = if variables.iter().any(|(_, variables)| has_binlog(variables)) {
            "binary logs expire"
        } else {
            "no binary logs are written"
        };
        let note = context.note_for_servers(note, variables.len());
        return Ok(CheckOutcome::Passed(note));
    };

    let (variable, value) = binlog_expiry(of_first);
    let pods = context.pod_names(&servers);
    let summary = format!("the binary logs of {} never expire", pods.join(", "));
    let finding = Finding::new(&rules::BINLOGS_NEVER_EXPIRE, summary)
        .with_evidence(variable, 0)
        .with_pods(pods);
    let option = format!("{variable}={value}");
    let action = format!("Delete logs after {SUGGESTED_BINLOG_DAYS} days");
    let set = context.snapshot.workload_of(*first);
    let finding = fix_by_options(context, set, finding, &action, vec![option]);
    Ok(CheckOutcome::Found(vec![finding]))
}

pub(super) fn check_differences(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let variables = context.variables()?;
    if variables.len() < 2 {
        return Err(Why::Failed("only one server was read".to_owned()));
    }

    let names = SHARED_VARIABLES.iter();
    let findings = names.filter_map(|name| difference_finding(context, &variables, name));
    let note = context.note_for_servers("the servers agree", variables.len());
    Ok(CheckOutcome::from_findings(findings, note))
}

fn difference_finding(
    context: &AuditContext,
    variables: &[(Ordinal, &GlobalVariables)],
    name: &str,
) -> Option<AuditFinding> {
    let mut servers_by_value: BTreeMap<&str, Vec<Ordinal>> = BTreeMap::new();
    for (ordinal, variables) in variables {
        if let Some(value) = variables
            .text(name)
            .filter(|_| is_in_effect(name, variables))
        {
            servers_by_value.entry(value).or_default().push(*ordinal);
        }
    }
    if servers_by_value.len() < 2 {
        return None;
    }

    // Clients rely on the values of the primary. Galera has none, so the majority counts.
    let (&value, _) = servers_by_value.iter().max_by_key(|(_, servers)| {
        let has_primary = context.primary().is_some_and(|it| servers.contains(&it));
        (has_primary, servers.len(), std::cmp::Reverse(servers[0]))
    })?;
    let others = servers_by_value
        .iter()
        .filter(|(other, _)| **other != value);
    let deviating: Vec<Ordinal> = others.flat_map(|(_, servers)| servers.clone()).collect();

    let summary = format!("{name} differs between the servers");
    let mut finding =
        Finding::new(&rules::SETTINGS_DIFFER, summary).with_pods(context.pod_names(&deviating));
    for (value, servers) in &servers_by_value {
        let shown = if value.is_empty() { "(empty)" } else { value };
        finding = finding.with_evidence(context.pod_names(servers).join(", "), shown);
    }

    let options = vec![format!("{}={value}", canonical_name(name))];
    let set = context.snapshot.workload_of(*deviating.first()?);
    Some(fix_by_options(
        context,
        set,
        finding,
        "Give all the same value",
        options,
    ))
}

pub(super) fn check_lost_settings(context: &AuditContext) -> Result<CheckOutcome, Why> {
    context.variables()?;
    let mut servers_by_changes: BTreeMap<Vec<SettingChange>, Vec<Ordinal>> = BTreeMap::new();
    for (ordinal, settings) in &context.facts.settings {
        let changes = lost_settings(settings.required()?, context.snapshot);
        if !changes.is_empty() {
            servers_by_changes
                .entry(changes)
                .or_default()
                .push(*ordinal);
        }
    }

    let findings = servers_by_changes.into_iter().map(|(changes, servers)| {
        let pods = context.pod_names(&servers);
        let summary = format!("the next start of {} reverts a SET GLOBAL", pods.join(", "));
        let mut finding = Finding::new(&rules::SETTING_NOT_PERSISTED, summary).with_pods(pods);
        for change in &changes {
            finding = finding.with_evidence(change.name.clone(), &change.description);
        }
        let settings = context.facts.settings[&servers[0]].known();
        for why in settings.iter().flat_map(|it| &it.unread_config_maps) {
            finding = finding.with_evidence("unknown", why);
        }
        let options = changes.into_iter().filter_map(|it| it.option).collect();
        let set = context.snapshot.workload_of(servers[0]);
        fix_by_options(
            context,
            set,
            finding,
            "Keep the values that you need",
            options,
        )
    });
    let note =
        context.note_for_servers("no SET GLOBAL would be lost", context.facts.settings.len());
    Ok(CheckOutcome::from_findings(findings, note))
}

pub(super) fn check_configured_settings(context: &AuditContext) -> Result<CheckOutcome, Why> {
    context.variables()?;
    let (facts, cluster) = (context.facts, context.cluster_name());
    for settings in facts.settings.values() {
        settings.required()?;
    }
    let sources = facts.config_sources.required()?;
    let settings =
        ClusterConfig::new(context.snapshot, &facts.settings, Some(sources)).settings(|_| false);

    let findings = settings.into_iter().filter_map(|(setting, servers)| {
        let gap = setting
            .gap
            .as_ref()
            .filter(|gap| setting.is_editable && **gap != Gap::SetBySql)?;
        let (name, configured) = (&setting.name, setting.configured.as_ref()?);
        let (rule, summary) = match gap {
            Gap::Overrides { .. } => (
                &rules::SETTING_OVERRIDDEN,
                format!("{name} is set twice: {gap}"),
            ),
            _ => (
                &rules::SETTING_WITHOUT_EFFECT,
                format!("{name}={configured} is not in effect: {gap}"),
            ),
        };
        let (object, part) = setting.source.as_ref()?;
        let pods = context.pod_names(&servers);
        let mut finding =
            Finding::new(rule, summary).with_evidence(format!("{object} ({part})"), configured);
        if let Some(running) = &setting.running {
            finding = finding.with_evidence(format!("running on {}", pods.join(", ")), running);
        }
        let (fix, command) = match (setting.remedy(), gap) {
            (Some(remedy), Gap::Adjusted) => (
                "Configure the value that the server uses.",
                config_command(cluster, [&remedy]),
            ),
            (Some(remedy), _) => (
                "If you mean this value, set it where it counts.",
                config_command(cluster, [&remedy]),
            ),
            (None, Gap::AwaitsRestart) => ("Restart the servers.", Verb::Restart.command(cluster)),
            (None, _) => (
                "Correct it, and restart the servers.",
                NextCommand::kubectl(&format!("edit {object}")),
            ),
        };
        Some(AuditFinding::new(finding.with_pods(pods), fix).with_commands([command]))
    });
    let note = context.note_for_servers("what is configured is in effect", facts.settings.len());
    Ok(CheckOutcome::from_findings(findings, note))
}
