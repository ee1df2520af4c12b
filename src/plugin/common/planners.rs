//! Asks whether suggested commands would be refused, by running each as a dry run (safety M1).

use std::io;

use futures::channel::oneshot;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use api::process::{Pace, Process, Terminal, run_async};
use diagnose::report::command::NextCommand;
use diagnose::report::way_on::{Planners, Prospect, WayOn, find_way_on};

use crate::flags::global::GlobalArgs;
use crate::output::arrow::{Arrow, commands_of};
use crate::output::command_line::InheritedFlags;
use crate::output::operation::volume_change::VolumeChange;
use crate::output::operation::{OperationOutput, OperationReport};
use crate::output::progress::with_spinner;
use crate::output::to_do::with_cluster_name;

/// Further commands are printed without a check.
const MAX_DRY_RUNS: usize = 8;

/// The dry runs for one screen. All of them together get twice the time of one check of a pod.
pub struct DryRuns<'a> {
    global: &'a GlobalArgs,
    process: &'a Process,
    flags: &'a InheritedFlags,
    namespace: &'a str,
    deadline: Instant,
    answers: Vec<(NextCommand, Prospect)>,
}

impl<'a> DryRuns<'a> {
    pub fn new(
        (global, process): (&'a GlobalArgs, &'a Process),
        flags: &'a InheritedFlags,
        namespace: &'a str,
    ) -> Self {
        Self {
            global,
            process,
            flags,
            namespace,
            deadline: Instant::now() + 2 * global.pod_timeout,
            answers: Vec::new(),
        }
    }

    fn answer(&self, command: &NextCommand) -> Option<&Prospect> {
        let mut answers = self.answers.iter();
        answers.find_map(|(asked, prospect)| (asked == command).then_some(prospect))
    }

    /// Starts the command as it is printed, without a terminal and without the pause between two
    /// checks. A run that misses the deadline only reads, and is left to end by itself.
    fn start(&self, command: &NextCommand) -> oneshot::Receiver<Prospect> {
        let mut args = vec!["kubectl-mariadb".into()];
        let words = self.flags.words_with_flags(command, self.namespace);
        args.extend(words.into_iter().map(Into::into));
        args.push("--dry-run=client".into());

        let own = self.process;
        let process = Process {
            args,
            env: own.env.clone(),
            home: own.home.clone(),
            clock: own.clock,
            deadline_clock: own.deadline_clock.clone(),
            stdin: Box::new(io::empty()),
            stdout: Box::new(io::sink()),
            stderr: Box::new(io::sink()),
            terminal: Terminal::default(),
            signals: false,
            who: own.who.clone(),
            pace: Pace {
                settle: std::time::Duration::ZERO,
                ..own.pace
            },
        };
        let (sender, receiver) = oneshot::channel();
        let parent = self.global.clone();
        // Without a thread there is no answer.
        let _ = crate::thread_for_command().spawn(move || {
            let _ = sender.send(crate::run_for_prospect(process, &parent));
        });
        receiver
    }
}

impl Planners for DryRuns<'_> {
    fn ask(&mut self, commands: &[NextCommand]) -> Vec<Prospect> {
        let (known, mut runs) = (self.answers.len(), Vec::new());
        for command in commands {
            let has_room = self.answers.len() < MAX_DRY_RUNS && Instant::now() < self.deadline;
            if has_room && self.answer(command).is_none() {
                runs.push(self.start(command));
                self.answers.push((command.clone(), Prospect::Possible));
            }
        }

        if !runs.is_empty() {
            let deadline = self.deadline;
            let waiting =
                async { Ok(join_all(runs.into_iter().map(|run| timeout_at(deadline, run))).await) };
            let waiting = with_spinner(self.process.terminal, "checking the next command", waiting);
            let results = run_async(self.process.signals, waiting).unwrap_or_else(|_| {
                self.deadline = Instant::now();
                Vec::new()
            });
            for ((_, answer), result) in self.answers[known..].iter_mut().zip(results) {
                if let Ok(Ok(prospect)) = result {
                    *answer = prospect;
                }
            }
        }
        let answer = |command| self.answer(command).cloned().unwrap_or(Prospect::Possible);
        commands.iter().map(answer).collect()
    }
}

/// Corrects the arrows about the cluster `name`. Returns what has changed, if anything has.
pub fn correct_arrows(
    arrows: &mut Vec<Arrow>,
    (namespace, name): (&str, &str),
    context: (&GlobalArgs, &Process),
    flags: &InheritedFlags,
) -> Option<WayOn> {
    let commands = commands_of(arrows);
    // Commands for another cluster, such as the source of a copy, have other flags.
    if *arrows != flags.format_commands(&commands, namespace) {
        return None;
    }
    let way_on = find_way_on(
        &commands,
        name,
        &mut DryRuns::new(context, flags, namespace),
    );
    *arrows = flags.format_commands(&way_on.commands, namespace);
    (way_on.commands != commands).then_some(way_on)
}

/// Corrects the commands that a result or a refusal suggests.
pub fn correct_output(
    output: &mut OperationOutput,
    context: (&GlobalArgs, &Process),
    flags: &InheritedFlags,
) {
    let (namespace, name, arrows) = match output {
        // After Ctrl-C, the user waits for the prompt.
        OperationOutput::Ended(report) if report.outcome == "interrupted" => return,
        OperationOutput::Planned(_) => return,
        OperationOutput::Ended(it) => (&it.namespace, &it.name, &mut it.next_commands),
        OperationOutput::Refused(it) => (&it.namespace, &it.name, &mut it.next_commands),
        OperationOutput::VolumeChange(it) => (&it.namespace, &it.name, &mut it.next_commands),
    };
    let Some(way_on) = correct_arrows(arrows, (namespace, name), context, flags) else {
        return;
    };
    let replaced = way_on
        .replaced
        .map(|(command, reason)| format!("{command} {reason}"));
    let to_do = way_on.to_do.map(|text| with_cluster_name(&text, name));
    match output {
        OperationOutput::Refused(refused) => {
            refused.evidence.extend(replaced);
            // That the command is refused again is no news.
            if to_do
                .as_ref()
                .is_none_or(|text| !text.contains(&*refused.code))
                || refused.to_do.is_none()
            {
                refused.to_do = to_do;
            }
        }
        OperationOutput::Ended(OperationReport { notes, .. })
        | OperationOutput::VolumeChange(VolumeChange { notes, .. }) => {
            notes.extend(replaced.into_iter().chain(to_do));
        }
        OperationOutput::Planned(_) => {}
    }
}
