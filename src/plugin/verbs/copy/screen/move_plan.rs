//! The plan of a move, and of its abort.

use diagnose::client_access::service_switch::ServiceSwitch;
use diagnose::copy::catch_up::CatchUpObstacle;
use diagnose::copy::estimate_pause;
use diagnose::report::command::Verb;
use diagnose::report::finding::note_with_lines;
use model::backup::BackupDescription;
use model::cluster::journal_summary::OpenMove;
use model::failure::{Exit, Failure};
use model::names::Target;
use plan::engine::decision::Note;

use crate::output::age::format_duration;
use crate::output::arrow::{Arrow, lines_of};
use crate::output::operation::{PlanOutput, PlannedStep};

use super::{CopyMessages, CopyStep, PUBLIC_GRANTS, list, phase, service_names};

/// What the plan of a move says beyond that of a copy.
pub struct MoveOutline<'a> {
    pub dump: &'a BackupDescription,
    pub catches_up: bool,
    pub changes_log_format: bool,
    pub obstacle: Option<&'a CatchUpObstacle>,
    pub services: &'a [ServiceSwitch],
    /// The clients that those do not switch.
    pub other_clients: &'a [String],
}

impl CopyMessages {
    /// The plan of a move whose target has its copy already.
    #[must_use]
    pub fn plan_without_load(&self) -> PlanOutput {
        let data = format!(
            "{} has the copy of an earlier command, and gets the changes since.",
            self.target_name
        );
        empty_plan(&self.target, Note::data(data))
    }

    fn add_phase(&self, plan: &mut PlanOutput, title: &str, step: CopyStep) {
        let steps = [self.step(step)];
        plan.phases.push(phase(title.to_owned(), &steps));
        plan.steps.extend(steps);
    }

    fn add_comparison(&self, plan: &mut PlanOutput, outline: &MoveOutline) {
        if outline.changes_log_format {
            plan.notes.push(Note::warning(format!(
                "{} logs rows until the move ends. For that, each connection is closed once, between two writes, and loses its locks.",
                self.source_name
            )));
        }
        if outline.catches_up {
            self.add_phase(
                plan,
                "apply what clients have written since",
                CopyStep::CatchUp,
            );
        }
        self.add_phase(
            plan,
            "compare the copy, and check the clients",
            CopyStep::Compare,
        );
        plan.notes.retain(|it| !it.contains(PUBLIC_GRANTS));
    }

    /// What becomes of the clients at the switch.
    fn describe_switch(&self, outline: &MoveOutline) -> String {
        let names = service_names(outline.services);
        let delay = if outline.services.iter().any(|it| it.is_by_dns) {
            ", once their DNS answers have expired"
        } else {
            ""
        };
        let switched = format!("Then clients of {names} reach {}{delay}.", self.target_name);
        let others = list(outline.other_clients, ", ");
        match (outline.services, outline.other_clients) {
            ([], []) => {
                "Then they cannot connect until you switch them. No client was found.".to_owned()
            }
            ([], _) => format!("Then they cannot connect until you switch them: {others}."),
            (_, []) => switched,
            _ => format!("{switched} These cannot work until you switch them: {others}."),
        }
    }

    /// Completes the plan of `--catch-up`.
    pub fn add_catch_up(&self, plan: &mut PlanOutput, outline: &MoveOutline) {
        plan.title = format!(
            "Prepare the move FROM {} TO {}",
            self.source_name, self.target_name
        );
        self.add_comparison(plan, outline);
        plan.clients = format!(
            "They keep working. A later --final pauses writes for seconds. {}",
            self.describe_switch(outline)
        );
        plan.undo = format!("`{}` removes the copy.", self.on_target(Verb::Abort, []));
        plan.notes
            .extend([Note::clients(&plan.clients), Note::undo(&plan.undo)]);
    }

    fn describe_obstacle(&self, obstacle: &CatchUpObstacle) -> (String, Option<Arrow>) {
        let Target { namespace, name } = &self.source;
        let arguments = [name.as_str()]
            .into_iter()
            .chain(obstacle.options.iter().copied());
        let command = Verb::SetConfig.with_arguments(arguments);
        let line = (!obstacle.options.is_empty())
            .then(|| self.source_flags.format_command(&command, namespace));
        (format!("{} {}", self.source_name, obstacle.reason), line)
    }

    #[must_use]
    pub fn cannot_catch_up(&self, obstacle: &CatchUpObstacle) -> Failure {
        let (reason, line) = self.describe_obstacle(obstacle);
        let hint = line.map_or_else(
            || "use --final, which then pauses writes for the whole copy".to_owned(),
            |it| format!("first run: {it}"),
        );
        Failure::refused(format!("no copy can catch up, because {reason}")).with_hint(hint)
    }

    /// `stop` has the steps that stop the source, or why it cannot be stopped.
    pub fn add_move(
        &self,
        plan: &mut PlanOutput,
        outline: &MoveOutline,
        stop: Result<Vec<PlannedStep>, String>,
    ) {
        let source = &self.source_name;
        plan.title = format!("Move FROM {source} TO {}", self.target_name);
        self.add_comparison(plan, outline);
        let pause = if outline.catches_up {
            self.add_phase(plan, "stop all writes, and apply the rest", CopyStep::Pause);
            "They keep working, except for a pause of a few seconds.".to_owned()
        } else {
            self.add_phase(
                plan,
                &format!("stop all writes to {source}"),
                CopyStep::Pause,
            );
            plan.phases.rotate_right(1);
            plan.steps.rotate_right(1);
            let [least, most] =
                estimate_pause(&outline.dump.contents.databases).map(format_duration);
            format!("They cannot write for about {least} to {most}.")
        };
        plan.clients = format!("{pause} {}", self.describe_switch(outline));
        plan.notes.extend(outline.obstacle.map(|obstacle| {
            let (reason, line) = self.describe_obstacle(obstacle);
            let text = format!("The pause is that long because {reason}.");
            Note::warning(match line {
                Some(line) => note_with_lines(
                    &format!("{text} It takes only seconds after:"),
                    &lines_of(&[line]),
                ),
                None => text,
            })
        }));
        self.add_ending(
            plan,
            outline.services,
            stop,
            " If the copy fails, it stays in service.",
        );
    }

    /// The plan for what a killed command has left of a move whose source is closed.
    #[must_use]
    pub fn plan_of_ending(
        &self,
        services: &[ServiceSwitch],
        stop: Result<Vec<PlannedStep>, String>,
    ) -> PlanOutput {
        let (source, target) = (&self.source_name, &self.target_name);
        let data = format!("{target} has the complete copy, and {source} accepts no writes.");
        let mut plan = empty_plan(&self.target, Note::data(data));
        plan.title = format!("End the move FROM {source} TO {target}");
        plan.clients = format!("They can write once they reach {target}.");
        self.add_ending(&mut plan, services, stop, "");
        plan
    }

    fn add_ending(
        &self,
        plan: &mut PlanOutput,
        services: &[ServiceSwitch],
        stop: Result<Vec<PlannedStep>, String>,
        if_copy_fails: &str,
    ) {
        let source = &self.source_name;
        if !services.is_empty() {
            let title = format!("switch {}", service_names(services));
            self.add_phase(plan, &title, CopyStep::Switch);
        }
        let way_back = if stop.is_ok() {
            format!("Start {source} again, which keeps its data.")
        } else {
            format!("The result has a command that lets {source} accept writes again.")
        };
        plan.undo = way_back + if_copy_fails;
        plan.notes
            .extend([Note::clients(&plan.clients), Note::undo(&plan.undo)]);
        match stop {
            Ok(steps) => {
                plan.phases.push(phase(
                    format!("stop {source}, so that no client writes there"),
                    &steps,
                ));
                plan.steps.extend(steps.into_iter().map(|it| PlannedStep {
                    description: format!("{source}: {}", it.description),
                    ..it
                }));
            }
            Err(why) => plan.notes.push(Note::warning(format!(
                "{source} stays read-only until it restarts, and is not stopped: {why}."
            ))),
        }
    }
}

fn empty_plan(cluster: &Target, data: Note) -> PlanOutput {
    PlanOutput {
        namespace: cluster.namespace.clone(),
        name: cluster.name.clone(),
        command_name: "copy".to_owned(),
        pod: None,
        title: String::new(),
        clients: String::new(),
        data: data.to_string(),
        undo: String::new(),
        phases: Vec::new(),
        checked_servers: Vec::new(),
        steps: Vec::new(),
        possible_data_losses: Vec::new(),
        notes: vec![data],
        is_validated_by_api_server: false,
        exit: Exit::Ok,
    }
}

#[must_use]
pub fn plan_of_abort(cluster: &Target, open: &OpenMove, data: Note) -> PlanOutput {
    let mut plan = empty_plan(cluster, data);
    plan.title = format!("Abort the move FROM {} TO {}", open.source, open.target);
    plan.clients = format!("They keep working: {} is not changed.", open.source);
    "A new move copies everything again.".clone_into(&mut plan.undo);
    plan.notes
        .extend([Note::clients(&plan.clients), Note::undo(&plan.undo)]);
    plan
}
