//! How a move has ended.

use std::time::Duration;

use diagnose::client_access::service_switch::ServiceSwitch;
use diagnose::client_access::switch::ClientSwitch;
use diagnose::copy::contents::Differences;
use diagnose::copy::pause::RELEASE_SQL;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::finding::note_with_lines;
use model::backup::BackupDescription;
use model::cluster::journal_summary::OpenMove;
use model::failure::{Exit, Failure};
use model::names::Target;
use plan::operations::copy::continuation::StageRefusal;

use crate::output::arrow::lines_of;
use crate::output::gitops::GitOpsReport;
use crate::output::operation::OperationReport;
use crate::verbs::copy::args::CopyArgs;

use super::{CopyMessages, PUBLIC_GRANTS, list, service_names, set_unhealthy};

/// What has become of the source of a move.
pub enum SourceEnd {
    Stopped(Option<Box<GitOpsReport>>),
    /// As planned, because it cannot be stopped.
    ReadOnly,
    StopUnfinished(String),
    /// Its stop has not begun, for this reason.
    NotStopped(String),
}

/// For a resumed move: what the killed command has found about the clients.
#[must_use]
pub fn client_switch_note(open: &OpenMove) -> String {
    let target = &open.target;
    if open.client_commands.is_empty() {
        return format!("Give your clients an address that leads to {target}.");
    }
    note_with_lines(
        &format!("Switch the clients to {target}:"),
        &open.client_commands,
    )
}

impl CopyMessages {
    /// The beginning of the result of a move that needs no load.
    #[must_use]
    pub fn continued(&self, expected: &BackupDescription) -> OperationReport {
        let report = OperationReport::new(&self.target, "copy", "done", Exit::Ok, "");
        self.copied(report, expected, None)
    }

    /// The result of `--catch-up`.
    #[must_use]
    pub fn caught_up(
        &self,
        mut report: OperationReport,
        args: &CopyArgs,
        source: &Target,
    ) -> OperationReport {
        let (source_name, target) = (&self.source_name, &self.target_name);
        report.message = format!(
            "{target} has caught up with {source_name}, which stays in service. Rows, definitions and grants were compared."
        );
        let other_namespace =
            (source.namespace != self.target.namespace).then_some(&*source.namespace);
        let arguments = args.lasting_arguments(other_namespace).into_iter();
        let command = Verb::Copy.with_arguments(arguments.chain(["--final".to_owned()]));
        report.next_commands = vec![
            self.target_flags
                .format_command(&command, &self.target.namespace),
        ];
        report.with_note(format!("Let no client write to {target}. The command below applies the later changes, and switches."))
    }

    #[must_use]
    pub fn with_way_to_continue(&self, failure: Failure) -> Failure {
        let [resume, abort] = [Verb::Resume, Verb::Abort].map(|it| self.on_target(it, []));
        let way_on =
            (failure.hint.clone()).unwrap_or_else(|| format!("`{resume}` continues the move"));
        failure.with_hint(format!("{way_on}; `{abort}` removes the copy"))
    }

    #[must_use]
    pub fn with_way_to_copy_anew(&self, failure: Failure) -> Failure {
        failure.with_hint(format!(
            "stop any client of {}, and repeat the command, which copies anew. --final --no-catch-up needs no binary log",
            self.target_name
        ))
    }

    #[must_use]
    pub fn differs(&self, faults: &[String]) -> Failure {
        Failure::other(format!("the copy differs in {}", list(faults, "; ")))
            .with_hint(format!("stop the own clients of {}, correct its settings, and repeat; to accept this, stop the source's clients, and leave out --final", self.target_name))
    }

    /// `failures` has a sentence for each Service that was not switched.
    pub fn add_switch(
        &self,
        report: &mut OperationReport,
        services: &[ServiceSwitch],
        failures: &[String],
        pause: Option<Duration>,
    ) {
        if !failures.is_empty() {
            set_unhealthy(report);
            report.notes.extend_from_slice(failures);
            return;
        }
        let (names, target) = (service_names(services), &self.target_name);
        let pause = pause.map(|it| format!(", after a pause of {:.1} s", it.as_secs_f64()));
        let pause = pause.unwrap_or_default();
        report.notes.insert(0, format!(
            "Clients of {names} reach {target}{pause}. Applying or deleting its manifest or release can end that."
        ));
    }

    /// Fails if a client could not use the copy.
    pub fn add_checks(
        &self,
        report: &mut OperationReport,
        differences: &Differences,
        switches: Vec<ClientSwitch>,
        ignores_clients: bool,
    ) -> Result<(), Failure> {
        let target = &self.target_name;
        let obstacles = Vec::from_iter(switches.iter().flat_map(|it| it.obstacles.clone()));
        if !obstacles.is_empty() && !ignores_clients {
            return Err(Failure::refused(format!(
                "a client could not work with {target}: {}",
                list(&obstacles, "; ")
            ))
            .with_hint("correct that and repeat the command, or add --ignore-clients"));
        }

        report.notes.retain(|it| !it.contains(PUBLIC_GRANTS));
        report
            .notes
            .extend(obstacles.iter().map(|it| format!("{it}.")));
        report
            .notes
            .extend((!differences.reworded.is_empty()).then(|| {
            format!(
                "{target} shows another expression or counter for {}; SHOW CREATE has the details.",
                list(&differences.reworded, ", ")
            )
        }));

        report.notes.extend(
            switches
                .is_empty()
                .then(|| format!("Give your clients an address that leads to {target}.")),
        );
        report.next_commands.clear();
        for switch in switches {
            report.notes.extend(switch.notes);
            for line in switch
                .commands
                .iter()
                .map(|it| self.target_flags.format_command(it, &report.namespace))
            {
                if !report.next_commands.contains(&line) {
                    report.next_commands.push(line);
                }
            }
        }
        Ok(())
    }

    #[must_use]
    pub fn not_moved(&self, problems: &[String]) -> String {
        if problems.is_empty() {
            format!(
                "nothing was moved, and {} accepts writes as before",
                self.source_name
            )
        } else {
            format!("nothing was moved; {}", problems.join("; "))
        }
    }

    /// What the user has to know if the command is killed before it has stopped the source.
    #[must_use]
    pub fn complete_copy(&self, report: &OperationReport) -> String {
        let (source, target) = (&self.source_name, &self.target_name);
        let resume = self.on_target(Verb::Resume, []);
        let switch = if report.next_commands.is_empty() {
            String::new()
        } else {
            format!(" Then switch the clients to {target}:")
        };
        note_with_lines(
            &format!(
                "The copy is complete. If this command is killed now, {source} stays closed, and `{resume}` ends the move.{switch}"
            ),
            &lines_of(&report.next_commands),
        )
    }

    /// The beginning of the result of a move whose copy an earlier command has completed.
    #[must_use]
    pub fn copied_earlier(&self) -> OperationReport {
        let message = format!("Copied {} to {}.", self.source_name, self.target_name);
        OperationReport::new(&self.target, "copy", "done", Exit::Ok, message)
    }

    #[must_use]
    pub fn refuse_stage(&self, why: StageRefusal) -> Failure {
        let (source, target) = (&self.source_name, &self.target_name);
        let Target { namespace, name } = &self.source;
        let status = (self.source_flags).format_command(&Verb::Status.command(name), namespace);
        let [resume, abort] = [Verb::Resume, Verb::Abort].map(|it| self.on_target(it, []));
        let (message, hint) = match why {
            StageRefusal::HasMovedElsewhere => (
                format!("{source} is closed, because its data has moved"),
                format!("{status} has the ways on"),
            ),
            StageRefusal::NothingToCatchUp => (
                format!("{target} has the complete copy already"),
                format!("`{resume}` ends the move"),
            ),
            StageRefusal::SourceIsOpenAgain => (
                format!("{source} accepts writes again, so it may have rows that {target} lacks"),
                format!("`{abort}` ends the move, and keeps the data of both"),
            ),
        };
        Failure::refused(message).with_hint(hint)
    }

    /// `pods` are the paused servers of the source.
    #[must_use]
    pub fn moved(
        &self,
        mut report: OperationReport,
        end: SourceEnd,
        pods: &[String],
        services: &[ServiceSwitch],
    ) -> OperationReport {
        let (Target { namespace, name }, source) = (&self.source, &self.source_name);
        let line = |command: &NextCommand| self.source_flags.format_command(command, namespace);
        report.message = report.message.replacen("Copied", "Moved", 1)
            + " Rows, definitions and grants were compared.";
        let start = line(&Verb::Start.command(name));
        let release = Vec::from_iter(
            pods.iter()
                .map(|pod| line(&NextCommand::sql_write(name, pod, RELEASE_SQL))),
        );
        let (state, mut way_back) = match end {
            SourceEnd::Stopped(gitops) => {
                report.gitops = gitops.or(report.gitops);
                (
                    format!("{source} is stopped; applying its manifest would start it"),
                    Vec::from_iter((!services.is_empty()).then_some(start)),
                )
            }
            SourceEnd::ReadOnly => (
                format!("{source} is read-only until it restarts: delete it once the clients work"),
                release,
            ),
            SourceEnd::NotStopped(why) => {
                set_unhealthy(&mut report);
                report.message += &format!(" {source} accepts no writes, but {why}.");
                let stop = line(&Verb::Stop.command(name));
                report.next_commands.push(stop.clone());
                (
                    format!(
                        "A restart would make {source} writable, so the last command below stops it"
                    ),
                    vec![stop, start],
                )
            }
            SourceEnd::StopUnfinished(why) => {
                set_unhealthy(&mut report);
                report.message +=
                    &format!(" {source} accepts no writes, but its stop has not ended: {why}.");
                let stop = line(&Verb::Resume.command(name));
                report.next_commands.push(stop.clone());
                (
                    format!(
                        "A restart would make {source} writable, so the last command below stops it"
                    ),
                    vec![stop, start],
                )
            }
        };
        let mut condition = "before a client has written".to_owned();
        if !services.is_empty() {
            condition = format!(
                "and LOSE what is written to {} (a move back keeps it)",
                self.target_name
            );
            let stop = Verb::Stop.command(&self.target.name);
            way_back.insert(
                0,
                self.target_flags
                    .format_command(&stop, &self.target.namespace),
            );
            way_back.extend(services.iter().map(|it| line(&it.way_back)));
        }
        report.notes.push(if way_back.is_empty() {
            format!("{state}.")
        } else {
            note_with_lines(
                &format!("{state}. To go back {condition}:"),
                &lines_of(&way_back),
            )
        });
        let (target, doctor) = (&self.target_name, self.on_target(Verb::Doctor, []));
        report.with_note(format!(
            "Schedule backups of {target}; `{doctor}` prints the command. Switch the clients now, and in their manifests."
        ))
    }
}
