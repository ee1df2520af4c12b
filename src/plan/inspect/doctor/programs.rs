//! Checks for views, routines, triggers and events that do not run.

use std::collections::BTreeSet;

use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::NextCommand;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::cluster::programs::{ServerPrograms, StoredProgram, definer_statements};
use model::fact::Why;
use model::names::Ordinal;
use sql::quote::{quote_name, quote_string};

use super::context::AuditContext;
use super::fix::fix_by_options;

const MAX_LISTED: usize = 5;

pub(super) fn check_programs(context: &AuditContext) -> Result<CheckOutcome, Why> {
    context.variables()?;
    let mut servers = Vec::new();
    for (member, programs) in &context.facts.programs {
        servers.push((*member, programs.required()?));
    }
    let takes_writes =
        |member: &Ordinal| context.primary().is_none_or(|primary| primary == *member);

    let mut findings = Vec::new();
    if let Some((_, programs)) = servers.iter().find(|(member, _)| takes_writes(member)) {
        findings.extend(find_unparsed_programs(context, programs));
        findings.extend(find_missing_definers(context, programs));
        findings.extend(find_mixed_collations(context, programs));
    }
    servers.retain(|(_, programs)| !programs.enabled_events.is_empty());
    let mut is_scheduler_on = false;
    for (member, variables) in &context.facts.variables {
        if servers.iter().any(|(with_events, _)| with_events == member) {
            is_scheduler_on |= variables.required()?.text("event_scheduler") == Some("ON");
        }
    }
    if !is_scheduler_on && servers.iter().any(|(member, _)| takes_writes(member)) {
        findings.extend(find_idle_events(context, &servers));
    }
    Ok(CheckOutcome::from_findings(
        findings,
        "all views, triggers and events can run",
    ))
}

fn list_programs(programs: &[StoredProgram]) -> String {
    let describe = |StoredProgram {
                        kind,
                        database,
                        name,
                    }: &StoredProgram| format!("{kind} {database}.{name}");
    let names = Vec::from_iter(programs.iter().take(MAX_LISTED).map(describe)).join(", ");
    match programs.len().saturating_sub(MAX_LISTED) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}

pub(super) fn sql_command(context: &AuditContext, arguments: &[&str]) -> NextCommand {
    let words = ["sql", context.cluster_name()];
    NextCommand::from_words(words.iter().chain(arguments).map(ToString::to_string))
}

fn find_unparsed_programs(
    context: &AuditContext,
    programs: &ServerPrograms,
) -> Option<AuditFinding> {
    let StoredProgram {
        kind,
        database,
        name,
    } = programs.unparsed.first()?;
    let finding = Finding::new(
        &rules::UNPARSED_PROGRAMS,
        "stored programs fail: the server cannot parse them",
    )
    .with_evidence("affected", list_programs(&programs.unparsed));
    // SHOW CREATE fails for such a routine.
    let query = match kind.as_str() {
        "trigger" | "event" => format!(
            "SHOW CREATE {} {}.{}",
            kind.to_uppercase(),
            quote_name(database),
            quote_name(name)
        ),
        _ => format!(
            "SELECT definer, CONVERT(param_list USING utf8mb4), CONVERT(returns USING utf8mb4), body_utf8 FROM mysql.proc WHERE db = {} AND name = {}",
            quote_string(database),
            quote_string(name)
        ),
    };
    let fix = "Put each name that is now a reserved word in backticks, and create them again. This shows the first:";
    Some(AuditFinding::new(finding, fix).with_commands([sql_command(context, &["-e", &query])]))
}

fn find_missing_definers(context: &AuditContext, programs: &ServerPrograms) -> Vec<AuditFinding> {
    let findings = programs
        .by_missing_definer
        .iter()
        .map(|(definer, programs)| {
            let summary = format!("statements fail: the definer {definer} does not exist");
            let finding = Finding::new(&rules::DEFINER_MISSING, summary)
                .with_evidence("used by", list_programs(programs));
            let databases =
                BTreeSet::from_iter(programs.iter().map(|program| program.database.as_str()));
            let statements = definer_statements(definer, databases).join("; ");
            AuditFinding::new(finding, "Create it, without a login.")
                .with_commands([sql_command(context, &["--write", "-e", &statements])])
        });
    findings.collect()
}

fn find_mixed_collations(context: &AuditContext, programs: &ServerPrograms) -> Vec<AuditFinding> {
    let finding = |((database, collation), programs): (&(String, String), &Vec<StoredProgram>)| {
        let summary = format!(
            "programs of {database} fail with error 1267: their variables lack the collation of its columns"
        );
        let finding = Finding::new(&rules::MIXED_COLLATIONS, summary)
            .with_evidence("affected", list_programs(programs));
        let statement = format!(
            "ALTER DATABASE {} COLLATE {collation}",
            quote_name(database)
        );
        let fix = "Change the default of the database. Then run each one's statement from SHOW CREATE, with OR REPLACE.";
        AuditFinding::new(finding, fix)
            .with_commands([sql_command(context, &["--write", "-e", &statement])])
    };
    programs.by_needed_collation.iter().map(finding).collect()
}

/// `servers` are those with enabled events; none of them runs the scheduler.
fn find_idle_events(
    context: &AuditContext,
    servers: &[(Ordinal, &ServerPrograms)],
) -> Option<AuditFinding> {
    let (member, programs) = servers.first()?;
    let pods = context
        .snapshot
        .pod_names(servers.iter().map(|(member, _)| member));
    let finding = Finding::new(
        &rules::SCHEDULER_OFF,
        "enabled events do not run: event_scheduler is off",
    )
    .with_evidence(
        format!("enabled on {}", pods.join(", ")),
        list_programs(&programs.enabled_events),
    )
    .with_pods(&pods);

    let mut names = BTreeSet::new();
    let mut events = servers
        .iter()
        .flat_map(|(_, programs)| &programs.enabled_events);
    if events.all(|event| names.insert((&event.database, &event.name))) {
        let (set, option) = (
            context.snapshot.workload_of(*member),
            "event_scheduler=ON".to_owned(),
        );
        return Some(fix_by_options(
            context,
            set,
            finding,
            "If they should run, turn it on",
            vec![option],
        ));
    }
    let fix = "They would run on several servers. On the server that takes the writes, run ALTER EVENT … ENABLE for each: that disables it on the others. Then run doctor again.";
    let query = "SELECT EVENT_SCHEMA, EVENT_NAME, STATUS FROM information_schema.EVENTS";
    Some(
        AuditFinding::new(finding, fix)
            .with_commands([sql_command(context, &["--on", "all", "-e", query])]),
    )
}
