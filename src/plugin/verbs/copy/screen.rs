//! The plan and the result of `copy`. A command for the source never stands in backquotes, where it
//! would get the connection flags of the target.

pub mod move_plan;
pub mod move_result;

use std::collections::BTreeSet;
use std::path::Path;

use diagnose::client_access::service_switch::ServiceSwitch;
use diagnose::report::command::Verb;
use diagnose::servers::next_start::{noticeable_changes, noticeable_variables};
use model::backup::BackupDescription;
use model::cluster::settings::ServerSettings;
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::ByteSize;
use model::fact::Fact;
use model::failure::Exit;
use model::names::Target;
use plan::engine::decision::{Note, StepId};
use plan::operations::restore::logical::job::RestoreInputs;
use plan::operations::restore::logical::swap_script::hiding::HIDING_NOTE;
use sql::dump::meaning::ObjectKind;

use crate::flags::global::GlobalArgs;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::{OperationReport, PlanOutput, PlannedPhase, PlannedStep};

const MAX_LISTED: usize = 8;

/// The steps around those of the restore.
#[derive(Clone, Copy)]
pub enum CopyStep {
    Pause,
    Dump,
    CatchUp,
    Compare,
    Switch,
}

pub struct CopyMessages {
    source: Target,
    target: Target,
    /// With the namespace, and with the context if the two differ.
    source_name: String,
    pub target_name: String,
    pub source_flags: InheritedFlags,
    target_flags: InheritedFlags,
    dump_file: String,
}

fn list(items: &[String], separator: &str) -> String {
    match items.split_at_checked(MAX_LISTED) {
        Some((first, more @ [_, ..])) => format!(
            "{}{separator}and {} more",
            first.join(separator),
            more.len()
        ),
        _ => items.join(separator),
    }
}

fn count_tables(count: u64) -> String {
    format!("{count} table{}", if count == 1 { "" } else { "s" })
}

impl CopyMessages {
    #[must_use]
    pub fn new(
        source: (&GlobalArgs, &Snapshot),
        target: (&GlobalArgs, &Snapshot),
        dump_file: &Path,
    ) -> Self {
        let name = |(line, snapshot): (&GlobalArgs, &Snapshot)| {
            let Target { namespace, name } = &snapshot.target;
            match &line.connection.context {
                _ if source.0.connection.context == target.0.connection.context => {
                    format!("{namespace}/{name}")
                }
                Some(context) => format!("{namespace}/{name} in context {context}"),
                None => format!("{namespace}/{name} in the current context"),
            }
        };
        Self {
            source: source.1.target.clone(),
            target: target.1.target.clone(),
            source_name: name(source),
            target_name: name(target),
            source_flags: InheritedFlags::of(source.0, false),
            target_flags: InheritedFlags::of(target.0, false),
            dump_file: dump_file.display().to_string(),
        }
    }

    #[must_use]
    pub fn step(&self, step: CopyStep) -> PlannedStep {
        let source = &self.source_name;
        let (id, description) = match step {
            CopyStep::Pause => (
                "stop writes",
                format!("stop all writes to {source}, and pause scheduled events on both"),
            ),
            CopyStep::Dump => (
                "dump the source",
                format!(
                    "dump {source} to the encrypted temporary file {}",
                    self.dump_file
                ),
            ),
            CopyStep::CatchUp => (
                "catch up",
                "apply what clients have written since".to_owned(),
            ),
            CopyStep::Switch => (
                "switch the Services",
                format!("point the Services of {source} to {}", self.target_name),
            ),
            CopyStep::Compare => (
                "compare",
                "compare rows, definitions and grants, and check the clients".to_owned(),
            ),
        };
        PlannedStep {
            id: id.to_owned(),
            description,
            is_irreversible: false,
            api_server_response: None,
        }
    }

    /// Turns the plan of the restore into that of the copy.
    #[must_use]
    pub fn plan(
        &self,
        mut plan: PlanOutput,
        dump: &BackupDescription,
        inputs: Option<&RestoreInputs>,
    ) -> PlanOutput {
        let Self {
            source_name,
            target_name,
            ..
        } = self;
        "copy".clone_into(&mut plan.command_name);
        plan.title = format!("Copy FROM {source_name} TO {target_name}");
        let load = format!("load it into {target_name}");
        plan.phases = vec![
            phase(format!("dump {source_name}"), &[self.step(CopyStep::Dump)]),
            phase(load, &plan.steps),
        ];
        plan.steps.insert(0, self.step(CopyStep::Dump));
        let read = Vec::from_iter(
            dump.contents
                .databases
                .iter()
                .map(|it| format!("{} ({})", it.name, count_tables(it.table_count))),
        );
        let replaced = Vec::from_iter(inputs.iter().flat_map(|inputs| {
            inputs.scope.databases.iter().filter_map(|it| {
                let tables = inputs
                    .pre_restore_state
                    .databases
                    .get(&it.name_on_cluster)?
                    .keys()
                    .filter(|it| it.kind == ObjectKind::Table);
                Some(format!(
                    "{} ({})",
                    it.name_on_cluster,
                    count_tables(tables.count() as u64)
                ))
            })
        }));
        let data = [
            format!(
                "READ from {source_name}: {}; about {}.",
                list(&read, ", "),
                ByteSize(dump.contents.data_bytes())
            ),
            if replaced.is_empty() {
                format!("Nothing is replaced on {target_name}.")
            } else {
                format!("REPLACED on {target_name}: {}.", list(&replaced, ", "))
            },
        ];
        plan.data = data.join(" ");
        let mut notes = Vec::from(data.map(Note::data));
        notes.extend((!dump.accounts.is_empty()).then(|| {
            Note::detail(format!(
                "Accounts, with their grants: {}. One that exists keeps its password.",
                list(&dump.accounts, ", ")
            ))
        }));
        notes.extend(omissions(dump).map(Note::warning));
        // The other notes of a staged restore speak of a backup, and of the clients of a live server.
        if plan
            .steps
            .iter()
            .any(|it| it.id == StepId::StageBackup.to_string())
        {
            plan.notes.retain(|note| **note == *HIDING_NOTE);
        }
        notes.append(&mut plan.notes);
        PlanOutput { notes, ..plan }
    }

    #[must_use]
    pub fn stays_in_service(&self) -> String {
        format!(
            "{} stays in service, and its later writes are not copied. To move, add --final.",
            self.source_name
        )
    }

    #[must_use]
    pub fn unknown_privileges(&self, privileges: BTreeSet<String>) -> Option<String> {
        let names = Vec::from_iter(privileges);
        (!names.is_empty()).then(|| {
            format!(
                "{} is older and does not know {}, so no account gets that.",
                self.target_name,
                list(&names, ", ")
            )
        })
    }

    #[must_use]
    pub fn other_passwords(&self, accounts: Vec<String>) -> Option<String> {
        (!accounts.is_empty()).then(|| {
            format!(
                "{} has another password for {}.",
                self.target_name,
                list(&accounts, ", ")
            )
        })
    }

    #[must_use]
    pub fn other_settings(
        &self,
        source: &Fact<ServerSettings>,
        target: &Fact<ServerSettings>,
    ) -> Vec<Note> {
        let (source, target) = match (source.as_result(), target.as_result()) {
            (Ok(source), Ok(target)) => (source, target),
            (Err(why), _) | (_, Err(why)) => {
                return vec![Note::warning(format!(
                    "It is unknown whether the settings differ: {why}."
                ))];
            }
        };
        let values = target
            .variables
            .iter()
            .map(|(name, it)| (name.clone(), it.value.clone()))
            .collect();
        let mut changes = Vec::from_iter(
            noticeable_changes(source, &values)
                .iter()
                .map(|it| format!("{} {}", it.name, it.description)),
        );
        for name in ["time_zone", "system_time_zone", "max_allowed_packet"] {
            if let Some((old, new)) = source.variables.get(name).zip(values.get(name))
                && old.value != *new
                && noticeable_variables().all(|it| it != name)
            {
                changes.push(format!("{name} from {} to {new}", old.value));
            }
        }
        if changes.is_empty() {
            return Vec::new();
        }
        vec![
            Note::warning(format!(
                "Settings that clients can notice differ ({}); the details list them.",
                changes.len()
            )),
            Note::detail(format!(
                "{} has other settings: {}.",
                self.target_name,
                changes.join("; ")
            )),
        ]
    }

    #[must_use]
    pub fn other_scheduler(
        &self,
        source: &Fact<ServerSettings>,
        target: &Fact<ServerSettings>,
    ) -> Option<Note> {
        let runs_events = |settings: &ServerSettings| {
            let scheduler = settings.variables.get("event_scheduler");
            scheduler.is_some_and(|it| it.value == "ON")
        };
        let name = &self.target_name;
        let text = match (runs_events(source.known()?), runs_events(target.known()?)) {
            (true, false) => {
                let command =
                    Verb::SetConfig.command(&format!("{} event_scheduler=ON", self.target.name));
                let line = self
                    .target_flags
                    .format_command(&command, &self.target.namespace);
                format!("Events do NOT run on {name} until you run `{line}`.")
            }
            (false, true) => format!("Events run on {name}, which they did not on the source."),
            _ => return None,
        };
        Some(Note::warning(text))
    }

    fn on_target(&self, verb: Verb, arguments: impl IntoIterator<Item = String>) -> String {
        let command = verb.with_arguments([self.target.name.clone()].into_iter().chain(arguments));
        self.target_flags
            .format_command(&command, &self.target.namespace)
            .to_string()
    }

    /// The settings that the source has and the target lacks, in one command.
    #[must_use]
    pub fn missing_settings(
        &self,
        source: &ServerSettings,
        target: &ServerSettings,
    ) -> Option<String> {
        let values = (target.variables.iter()).map(|(name, it)| (name.clone(), it.value.clone()));
        let changes = noticeable_changes(source, &values.collect());
        let mut options = Vec::from_iter(changes.into_iter().filter_map(|it| it.option));

        let value = |settings: &ServerSettings, name: &str| {
            Some(settings.variables.get(name)?.value.clone())
        };
        let lacks_log = [source, target].map(|it| value(it, "log_bin"))
            == [Some("ON".to_owned()), Some("OFF".to_owned())];
        if lacks_log {
            options.extend(["log_bin=ON", "log_bin_trust_function_creators=ON"].map(str::to_owned));
            let expiry = value(source, "binlog_expire_logs_seconds");
            options.extend(expiry.map(|it| format!("binlog_expire_logs_seconds={it}")));
        }
        let log = if lacks_log {
            ", such as binary logs"
        } else {
            ""
        };
        (!options.is_empty()).then(|| {
            format!(
                "{} lacks settings of the source{log}. This sets them, with one restart: `{}`.",
                self.target_name,
                self.on_target(Verb::SetConfig, options)
            )
        })
    }

    #[must_use]
    pub fn question(&self, is_final: bool) -> String {
        format!(
            "{} from {} to {}?",
            if is_final { "Move" } else { "Copy" },
            self.source_name,
            self.target_name
        )
    }

    /// Turns the result of the restore into that of the copy.
    #[must_use]
    pub fn copied(
        &self,
        mut report: OperationReport,
        dump: &BackupDescription,
        into: Option<&str>,
    ) -> OperationReport {
        let renamed = into.map(|it| format!(" as {it}")).unwrap_or_default();
        "copy".clone_into(&mut report.command_name);
        let reservation = if dump.is_incomplete {
            ", but not completely"
        } else if dump.omissions.iter().all(|it| it == PUBLIC_GRANTS) {
            ""
        } else {
            ", with omissions"
        };
        report.message = format!(
            "Copied {} from {} to {}{renamed}{reservation}.",
            dump.describe_databases(),
            self.source_name,
            self.target_name
        );
        report.notes.extend(omissions(dump));
        if dump.is_incomplete {
            set_unhealthy(&mut report);
        }
        report
    }
}

/// A dump leaves these out, and a move adds them.
const PUBLIC_GRANTS: &str = "the grants to PUBLIC";

fn service_names(services: &[ServiceSwitch]) -> String {
    let names = Vec::from_iter(services.iter().map(|it| it.name.clone()));
    format!("Service {}", list(&names, ", "))
}

fn phase(title: String, steps: &[PlannedStep]) -> PlannedPhase {
    PlannedPhase {
        title,
        steps: steps.iter().map(|step| step.id.clone()).collect(),
        is_irreversible: false,
    }
}

fn omissions(dump: &BackupDescription) -> impl Iterator<Item = String> {
    dump.omissions.iter().map(|it| format!("NOT copied: {it}."))
}

const fn set_unhealthy(report: &mut OperationReport) {
    report.exit = Exit::Unhealthy;
    report.exit_code = report.exit.code();
}
