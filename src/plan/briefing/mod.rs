//! What the user reads before confirming a plan: what clients notice, what happens to the data,
//! whether there is a way back, and a few phases. All of it follows from the steps, unless a
//! [`Note`] of the plan has a better answer.

mod clients;
mod phases;

use diagnose::operation::goal::Goal;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::names::Ordinal;

use crate::decision::action::Action;
use crate::decision::{Note, Plan, StepId, Weight};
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

/// The remaining steps of an operation, with what is needed to describe them.
struct Outlook<'a> {
    goal: Goal,
    task: &'a Task,
    is_aborting: bool,
    snapshot: &'a Snapshot,
    plan: &'a Plan,
}

impl PreparedOperation {
    #[must_use]
    pub fn briefing(&self) -> Briefing {
        let outlook = Outlook {
            goal: self.goal,
            task: &self.task,
            is_aborting: false,
            snapshot: &self.snapshot,
            plan: &self.plan,
        };
        outlook.briefing()
    }
}

impl Operation {
    #[must_use]
    pub fn briefing(&self, snapshot: &Snapshot, plan: &Plan) -> Briefing {
        let outlook = Outlook {
            goal: self.goal,
            task: &self.task,
            is_aborting: self.is_aborting,
            snapshot,
            plan,
        };
        outlook.briefing()
    }
}

impl Outlook<'_> {
    fn briefing(&self) -> Briefing {
        let answer = |weight| {
            let notes = self.plan.notes.iter().filter(|note| note.weight == weight);
            let text = notes.cloned().collect::<Vec<Note>>().join(" ");
            (!text.is_empty()).then_some(text)
        };
        let losses = self.plan.possible_data_losses.iter();
        let mut data = Vec::from_iter(losses.map(|loss| format!("LOST: {}.", loss.0)));
        data.extend(answer(Weight::Data).or_else(|| self.describe_data()));

        Briefing {
            title: self.title(),
            clients: answer(Weight::Clients).unwrap_or_else(|| self.describe_clients()),
            data: data.join(" "),
            undo: answer(Weight::Undo).unwrap_or_else(|| self.describe_way_back()),
            phases: self.phases(),
        }
    }

    fn actions(&self) -> impl Iterator<Item = &Action> {
        self.plan.steps.iter().map(|step| &step.action)
    }

    fn pod_list(&self, members: impl IntoIterator<Item = Ordinal>) -> String {
        list_names(&self.snapshot.pod_names(members))
    }

    fn bootstrap_node(&self) -> Option<Ordinal> {
        let elected = self.actions().find_map(|action| match action {
            Action::RecordBootstrapNode { bootstrap_node } => Some(bootstrap_node.ordinal),
            _ => None,
        });
        elected.or_else(|| Some(self.task.bootstrap_node()?.ordinal))
    }

    fn title(&self) -> String {
        let snapshot = self.snapshot;
        let (name, command) = (&snapshot.target.name, self.goal.command_name());
        let subject = (self.task.target_ordinal()).map_or_else(|| name.clone(), |pod| pod.name());
        if self.is_aborting {
            return match self.task {
                Task::UndoUpgrade(_) => format!("Cancel the undo, and keep the upgrade of {name}"),
                _ => format!("Revert the {command} of {subject}"),
            };
        }
        if let Some(count) = self.task.desired_member_count() {
            return format!(
                "Scale {name} from {} to {count}",
                snapshot.target_workload().replicas
            );
        }
        match (self.task, self.bootstrap_node()) {
            (Task::Upgrade(upgrade), _) => upgrade.title(snapshot),
            (Task::Configure(change), _) => change.title(name),
            (Task::UndoUpgrade(undo), _) => format!("Return {name} to {}", undo.rollout.to.image),
            (Task::Switchover(switchover), _) => {
                let [from, to] = [switchover.from, switchover.to].map(|pod| pod.name());
                match self.goal {
                    Goal::Failover => {
                        format!("Promote {to}, because the primary {from} has failed")
                    }
                    _ if from == to => format!("Make {to} the only primary of {name}"),
                    _ => format!("Move the writes of {name} from {from} to {to}"),
                }
            }
            (Task::Recover(_), None) => {
                format!("Recover {name}: read the members first, and ask again before a bootstrap")
            }
            (Task::Recover(_), Some(node)) if self.goal == Goal::Bootstrap => {
                format!("Bootstrap {name} from {}, as you chose", node.name())
            }
            (Task::Recover(_), Some(node)) => {
                format!(
                    "Bootstrap {name} from {}, which has the newest data",
                    node.name()
                )
            }
            _ => self.goal.describe_on(&subject),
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

        Some(match self.goal {
            Goal::LogicalRestore if self.is_aborting => "The former tables return.".to_owned(),
            Goal::LogicalRestore => "Tables are replaced by those of the backup.".to_owned(),
            Goal::PhysicalRestore if !self.is_aborting => {
                "All databases are replaced by those of the backup. Newer rows stay only in the archive.".to_owned()
            }
            _ if !replaced.is_empty() => format!(
                "The data of {} is replaced by a copy from another server.{}",
                self.pod_list(replaced),
                if self.plan.possible_data_losses.is_empty() {
                    " No row is known to exist only there."
                } else {
                    ""
                }
            ),
            _ if !deleted.is_empty() => format!("PVC {}: deleted.", list_names(&deleted)),
            Goal::Bootstrap if self.bootstrap_node().is_none() && !self.is_aborting => {
                "Not known yet: the next plan names what is lost.".to_owned()
            }
            _ if self.plan.possible_data_losses.is_empty() => "No row is lost.".to_owned(),
            _ => return None,
        })
    }

    fn describe_way_back(&self) -> String {
        let snapshot = self.snapshot;
        let name = &snapshot.target.name;
        let run = |words: String| format!("`kubectl mariadb {words}`");
        let restore_of = |file| format!("Restore {file}, which has what was replaced.");
        let has_step = |id| self.plan.steps.iter().any(|step| step.id == id);
        let is_irreversible = self.plan.steps.iter().any(|step| step.is_irreversible);

        match (self.goal, self.task) {
            _ if self.is_aborting => "Run the command again.".to_owned(),
            (Goal::Stop, _) => run(format!("start {name}")),
            (Goal::Start, _) => run(format!("stop {name}")),
            (Goal::Suspend, _) => run(format!("unsuspend {name}")),
            (Goal::Unsuspend, _) => run(format!("suspend {name}")),
            (Goal::Scale, _) => {
                let replicas = snapshot.target_workload().replicas;
                run(format!("scale {name} --replicas {replicas}"))
            }
            (_, Task::Upgrade(_)) => run(format!("upgrade {name} --undo")),
            (_, Task::UndoUpgrade(_)) => "Upgrade again.".to_owned(),
            (Goal::Restart, _) => "None is needed: the servers start on the same data.".to_owned(),
            (Goal::Failover, _) => "None: the old primary can only return as a replica.".to_owned(),
            (_, Task::Switchover(switchover)) if switchover.from != switchover.to => {
                run(format!("switchover {name} --to {}", switchover.from.name()))
            }
            (_, Task::StagedRestore(restore)) if has_step(StepId::SaveReplacedTables) => {
                restore_of(&restore.pre_restore_dump_path)
            }
            (_, Task::InPlaceRestore(restore)) => restore_of(&restore.pre_restore_dump_path),
            (_, Task::StagedRestore(_)) if has_step(StepId::StageBackup) => {
                "Nothing is replaced: drop what was created.".to_owned()
            }
            (Goal::PhysicalRestore, _) => {
                "Restore the archive of the old data, which stays on new PVCs.".to_owned()
            }
            (Goal::Rebuild, _) => "None: the old data of the member is deleted.".to_owned(),
            (Goal::PrunePvcs, _) => "None after a PVC is deleted.".to_owned(),
            (Goal::ExpandPvcs, _) => "None: a volume cannot shrink.".to_owned(),
            (Goal::Recover | Goal::Bootstrap, _) if is_irreversible => {
                "None after the bootstrap.".to_owned()
            }
            _ if is_irreversible => "None once the marked phase has begun.".to_owned(),
            _ => format!(
                "Only while it is unfinished: {}",
                run(format!("operation abort {name}"))
            ),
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
