//! What the user reads before confirming a plan: what clients notice, what happens to the data,
//! whether there is a way back, and a few phases. All of it follows from the steps, unless a
//! [`Note`] of the plan has a better answer.

mod clients;
mod phases;

use std::ops::Deref;

use diagnose::operation::goal::Goal;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::{Note, Plan, Weight};
use crate::engine::procedure::Outlook;
use crate::lifecycle::journal::Operation;
use crate::lifecycle::preview::PreparedOperation;
use crate::lifecycle::task::Task;

pub use phases::Phase;

#[derive(Clone, Debug, Default)]
pub struct Briefing {
    pub title: String,
    pub clients: String,
    pub data: String,
    pub undo: String,
    pub phases: Vec<Phase>,
}

/// Writes the briefing of one plan.
struct Briefer<'a> {
    outlook: Outlook<'a>,
    task: &'a Task,
}

impl<'a> Deref for Briefer<'a> {
    type Target = Outlook<'a>;

    fn deref(&self) -> &Self::Target {
        &self.outlook
    }
}

impl PreparedOperation {
    #[must_use]
    pub fn briefing(&self) -> Briefing {
        Briefer::new(self.goal, &self.task, false, &self.snapshot, &self.plan).briefing()
    }
}

impl Operation {
    #[must_use]
    pub fn briefing(&self, snapshot: &Snapshot, plan: &Plan) -> Briefing {
        Briefer::new(self.goal, &self.task, self.is_aborting, snapshot, plan).briefing()
    }
}

impl<'a> Briefer<'a> {
    fn new(
        goal: Goal,
        task: &'a Task,
        is_aborting: bool,
        snapshot: &'a Snapshot,
        plan: &'a Plan,
    ) -> Self {
        let elected = plan.steps.iter().find_map(|step| match &step.action {
            Action::RecordBootstrapNode { bootstrap_node } => Some(*bootstrap_node),
            _ => None,
        });
        let bootstrap_node = elected.or(task.bootstrap_node()).map(|node| node.ordinal);
        let outlook = Outlook {
            goal,
            is_aborting,
            snapshot,
            plan,
            bootstrap_node,
        };
        Self { outlook, task }
    }

    fn briefing(&self) -> Briefing {
        let wording = self.task.wording(self);
        let answer = |weight| {
            let notes = self.plan.notes.iter().filter(|note| note.weight == weight);
            let text = notes.cloned().collect::<Vec<Note>>().join(" ");
            (!text.is_empty()).then_some(text)
        };
        let losses = self.plan.possible_data_losses.iter();
        let mut data = Vec::from_iter(losses.map(|loss| format!("LOST: {}.", loss.0)));
        data.extend(
            answer(Weight::Data)
                .or(wording.data)
                .or_else(|| self.describe_data()),
        );

        Briefing {
            title: self.title(wording.title),
            clients: answer(Weight::Clients).unwrap_or_else(|| self.describe_clients()),
            data: data.join(" "),
            undo: answer(Weight::Undo).unwrap_or_else(|| self.describe_way_back(wording.way_back)),
            phases: self.phases(),
        }
    }

    fn actions(&self) -> impl Iterator<Item = &Action> {
        self.plan.steps.iter().map(|step| &step.action)
    }

    fn pod_list(&self, members: impl IntoIterator<Item = Ordinal>) -> String {
        list_names(&self.snapshot.pod_names(members))
    }

    fn title(&self, own_title: Option<String>) -> String {
        let (name, command) = (&self.snapshot.target.name, self.goal.command_name());
        let traits = self.task.traits();
        let subject = (traits.target_ordinal).map_or_else(|| name.clone(), Ordinal::name);
        let is_promoted = (self.task.as_switchover()).is_some_and(|it| {
            it.is_promotion_done_or_requested && it.from != it.to && !self.is_galera()
        });
        if self.is_aborting && traits.is_undo {
            format!("Cancel the undo, and keep the {command} of {name}")
        } else if self.is_aborting && is_promoted {
            format!("End the {command} of {name}: it is too late to revert it")
        } else if self.is_aborting {
            format!("Revert the {command} of {subject}")
        } else if let Some(count) = traits.desired_member_count {
            let present = self.snapshot.target_workload().replicas;
            format!("Scale {name} from {present} to {count}")
        } else {
            own_title.unwrap_or_else(|| self.goal.describe_on(&subject))
        }
    }

    /// `None` if the losses of the plan say it all.
    fn describe_data(&self) -> Option<String> {
        let mut replaced = Vec::new();
        let mut deleted = Vec::new();
        for action in self.actions() {
            match action {
                Action::InvalidateGaleraPosition { ordinal, .. }
                | Action::ReplaceDataWithCopy { ordinal, .. }
                | Action::EraseData { ordinal, .. } => replaced.push(*ordinal),
                Action::DeletePvc { name, .. } => deleted.push(name.clone()),
                _ => {}
            }
        }

        let loses_nothing = self.plan.possible_data_losses.is_empty();
        if !replaced.is_empty() {
            let pods = self.pod_list(replaced);
            let comfort = if loses_nothing {
                " No row is known to exist only there."
            } else {
                ""
            };
            Some(format!(
                "The data of {pods} is replaced by a copy from another server.{comfort}"
            ))
        } else if !deleted.is_empty() {
            Some(format!("PVC {}: deleted.", list_names(&deleted)))
        } else {
            loses_nothing.then(|| "No row is lost.".to_owned())
        }
    }

    fn describe_way_back(&self, own_way_back: Option<String>) -> String {
        let name = &self.snapshot.target.name;
        let (kind, traits) = (self.goal.kind(), self.task.traits());
        let run = |words: String| format!("`kubectl mariadb {words}`");
        if self.is_aborting && traits.is_undo {
            run(format!("{} {name} --undo", kind.command))
        } else if self.is_aborting {
            format!("Repeat the {}.", self.goal.command_name())
        } else if let Some(text) = own_way_back.or(kind.way_back.map(str::to_owned)) {
            text
        } else if let Some(opposite) = kind.opposite_command {
            run(format!("{opposite} {name}"))
        } else if traits.desired_member_count.is_some() {
            let replicas = self.snapshot.target_workload().replicas;
            run(format!("scale {name} --replicas {replicas}"))
        } else if traits.has_undo {
            run(format!("{} {name} --undo", kind.command))
        } else if self.is_irreversible() {
            "None once the marked phase has begun.".to_owned()
        } else {
            format!("Only while it is unfinished: `kubectl mariadb operation abort {name}`")
        }
    }

    fn is_galera(&self) -> bool {
        Topology::from_snapshot(self.snapshot) == Topology::Galera
    }
}

/// `a`, `a and b`, `a, b and c`; of more than four, the first two and a count.
fn list_names(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [one] => one.clone(),
        [first @ .., last] if first.len() < 4 => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", names[..2].join(", "), names.len() - 2),
    }
}
