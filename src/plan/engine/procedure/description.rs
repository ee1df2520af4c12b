//! The values with which a [`Procedure`](super::Procedure) describes itself. Each has a default, so a
//! procedure names only what is special about it.

use diagnose::manifests::config::values::Assignment;
use diagnose::operation::goal::Goal;
use diagnose::report::command::NextCommand;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::effect::Effect;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Plan, StartedStep, StepId};

/// What depends on an operation's state. What its command alone decides is in `Goal::kind`.
#[derive(Default)]
pub struct Traits<'a> {
    /// The pod that it targets, if it targets a single one.
    pub target_ordinal: Option<Ordinal>,
    /// The number of members that it scales to.
    pub desired_member_count: Option<u32>,
    /// Whether clients cannot write during a part of it. A move of the primary always counts.
    pub interrupts_writes: bool,
    /// Whether the remaining steps are safe even during an undetected network partition. If so, the
    /// two snapshots before each step need no delay between them.
    pub tolerates_network_partition: bool,
    /// Whether it measures how long pods take to stop, to predict that for the remaining ones.
    pub measures_pod_termination: bool,
    /// The effects of steps that may follow the first plan. The guards judge them with it.
    pub later_effects: Vec<Effect>,
    /// Whether what it reads can lead to another plan, which is then confirmed in the same command.
    pub expects_further_plan: bool,
    /// Whether a command that repairs a failed start may end it.
    pub yields_to_repair: bool,
    /// Whether it only starts servers on their own data, so that no further attempt cures a failure.
    pub only_starts_servers: bool,
    /// Whether its command has the flag `--undo`, which also works while it is unfinished.
    pub has_undo: bool,
    /// Whether it is such an undo.
    pub is_undo: bool,
    /// Whether it has found that it cannot continue, and has taken back all its changes.
    pub has_withdrawn: bool,
    pub new_settings: Option<NewSettings<'a>>,
    pub restore: Option<RestoreTraits<'a>>,
}

/// The settings that an operation gives the servers.
pub struct NewSettings<'a> {
    pub assignments: &'a [Assignment],
    /// The same, as arguments of the server.
    pub options: &'a [String],
    /// Whether a start with them is rehearsed even if no pod restarts.
    pub needs_rehearsal: bool,
}

pub struct RestoreTraits<'a> {
    /// Where the backup is.
    pub source: &'a str,
    /// Where the replaced data is saved.
    pub saved_data: &'a str,
    pub is_galera: bool,
    /// Whether tables are half swapped, which only the operation's journal can complete or revert.
    pub is_swapping: bool,
}

/// The remaining steps of an operation, with what is needed to describe them.
pub struct Outlook<'a> {
    pub goal: Goal,
    pub is_aborting: bool,
    pub snapshot: &'a Snapshot,
    pub plan: &'a Plan,
    /// The member that the plan or an earlier step has elected.
    pub bootstrap_node: Option<Ordinal>,
}

impl Outlook<'_> {
    pub(crate) fn has_step(&self, id: &StepId) -> bool {
        self.plan.steps.iter().any(|step| step.id == *id)
    }

    pub(crate) fn is_irreversible(&self) -> bool {
        self.plan.steps.iter().any(|step| step.is_irreversible)
    }
}

/// An abort has a title and a way back of its own.
#[derive(Default)]
pub struct Wording {
    pub title: Option<String>,
    /// What happens to the data.
    pub data: Option<String>,
    pub way_back: Option<String>,
}

/// An operation that the user gives up.
pub struct GivenUp<'a> {
    pub snapshot: &'a Snapshot,
    pub memo: &'a Memo,
    pub started_steps: &'a [StartedStep],
    /// Whether the members are taken to have the data on which the operation began.
    pub is_same_data: bool,
}

#[derive(Default)]
pub struct Leftovers {
    /// What it has changed, apart from the size of the workload and the state files of Galera.
    pub state_lines: Vec<String>,
    /// Whether those lines take the place of the warning that clients cannot write.
    pub replaces_write_warning: bool,
    /// The commands that get the members running, if the usual ones do not.
    pub start_commands: Option<Vec<NextCommand>>,
    /// The commands that then finish its work.
    pub commands: Vec<NextCommand>,
}

impl Leftovers {
    pub(crate) fn with_commands(commands: Vec<NextCommand>) -> Self {
        Self {
            commands,
            ..Self::default()
        }
    }
}

/// A line of [`Leftovers::state_lines`] about a field.
pub(crate) fn describe_field(name: &str, now: &str, before: &str) -> String {
    if now == before {
        format!("{name}: {now}, as before")
    } else {
        format!("{name}: {now}; before: {before}")
    }
}

/// A `kubectl mariadb` command whose words may contain spaces.
pub(crate) fn plugin_command(words: &[&str]) -> NextCommand {
    NextCommand::from_words(words.iter().map(|word| (*word).to_owned()))
}
