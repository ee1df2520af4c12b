//! A restore into the databases in use, for a dump or a cluster that allows no staging.
//!
//! Clients cannot write meanwhile, so no acknowledged write is lost. What the databases hold is saved to a local file first: an abort loads
//! that file.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::operation::action::Action;
use crate::decide::operation::formation::server;
use crate::decide::operation::gates::{AGREE, wait};
use crate::decide::operation::learned::{Learned, Saved};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Begun, Decision, Plan, Step};
use crate::decide::operation::procedure::{Completion, Inquiry, Procedure};
use crate::decide::operation::stopped::Stopped;
use crate::decide::operation::undo::reverted;
use crate::decide::restore::job::{NoStaging, RestoreJob, Situation};
use crate::model::backup::{Dump, listed};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::staged::StepResult;
use super::{RestoreRequest, label, primary};

/// What the journal stores about a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restoring {
    pub file: String,
    pub dump: Dump,
    /// `None` in the journals of earlier releases, which loaded only whole backups of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<RestoreJob>,
    /// The cluster of the backup, or the name of a dump of another program.
    source: String,
    /// When the backup was made. Empty: it is not known.
    of: String,
    /// Those of the plan. They are not stored a second time.
    #[serde(skip)]
    notes: Vec<String>,
    #[serde(default)]
    remarks: Vec<String>,
    pub databases: Vec<String>,
    pub save_to: String,
    /// `None`: not yet.
    #[serde(default)]
    pub saved: Option<Saved>,
    /// The servers that accepted writes before.
    pub writable: BTreeSet<Ordinal>,
    /// The databases may be incomplete.
    #[serde(default)]
    pub loading: bool,
    /// What was saved has been loaded after a failed load, so that the file can be loaded again.
    #[serde(default)]
    is_reset: bool,
    #[serde(default)]
    pub loaded: bool,
    /// In an abort: what was saved is loaded again.
    #[serde(default)]
    pub reverted: bool,
    /// Clients may have written after the load had begun, because a server has restarted. This is saved before the next load.
    #[serde(default)]
    pub written: bool,
    /// Further files, with what clients wrote then.
    #[serde(default)]
    pub later: Vec<String>,
}

impl Restoring {
    pub(super) fn new(
        request: &RestoreRequest,
        situation: &Situation,
        job: RestoreJob,
        reason: &NoStaging,
        seen: &Snapshot,
    ) -> Self {
        let mut notes = situation.notes(&job);
        notes.extend([
            format!("It is loaded in place, because {reason}."),
            "Stop your applications first, if you can: their connections are closed, and until the end they cannot write to any database. \
             Accounts that may write on a read-only server (root, or ALL PRIVILEGES) must not do so: that would be lost."
                .to_owned(),
        ]);

        Self {
            file: job.file.clone(),
            dump: job.dump.clone(),
            databases: job
                .scope
                .databases
                .iter()
                .map(|database| database.target.clone())
                .collect(),
            job: Some(job),
            source: request.source.clone(),
            of: request.as_of.clone(),
            notes,
            remarks: Vec::new(),
            save_to: request.save_to.clone(),
            saved: None,
            writable: writable(seen).collect(),
            loading: false,
            is_reset: false,
            loaded: false,
            reverted: false,
            written: false,
            later: Vec::new(),
        }
    }

    /// The step that loads the databases as they were before.
    fn load_saved(&self, seen: &Snapshot, ordinal: Ordinal, saved: &Saved) -> Step {
        let file = self.save_to.clone();
        let description = format!(
            "load {file} on {}: the databases as they were before",
            seen.pod_name(ordinal)
        );
        let added = self
            .databases
            .iter()
            .filter(|name| !saved.databases.contains(name));
        let action = Action::Load {
            ordinal,
            file,
            dump: saved.dump.clone(),
            databases: saved.databases.clone(),
            drops: added.cloned().collect(),
        };
        Step::new("load what was saved", description, action)
    }

    /// Whether loading the file on top of a part of it gives the right result.
    fn can_load_again(&self) -> bool {
        let mut databases = self.job.iter().flat_map(|job| &job.scope.databases);
        databases.all(|database| database.is_replaced)
    }

    /// The databases, for a sentence.
    #[must_use]
    pub fn names(&self) -> String {
        listed(
            &self
                .databases
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>(),
        )
    }

    /// The servers that accepted writes before, and do not now.
    pub fn closed(&self, seen: &Snapshot) -> Vec<Ordinal> {
        to_open(seen, self).collect()
    }

    /// The databases may be incomplete.
    pub const fn is_incomplete(&self) -> bool {
        self.loading && !self.loaded && !self.reverted
    }

    /// The step that saves what clients wrote since the load began. `is_writable`: a server accepts writes now.
    fn save_later(&self, into: Ordinal, is_writable: bool) -> Option<Step> {
        (self.is_incomplete() && (self.written || is_writable)).then(|| {
            let (databases, file) = (
                self.databases.clone(),
                format!("{}.{}", self.save_to, self.later.len() + 2),
            );
            let say = format!(
                "save what clients have written to {} since the load began to {file}",
                self.names()
            );
            Step::new(
                "save later writes",
                say,
                Action::Save {
                    ordinal: into,
                    databases,
                    file,
                },
            )
        })
    }
}

fn writable(seen: &Snapshot) -> impl Iterator<Item = Ordinal> {
    seen.expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| server(seen, *ordinal).is_some_and(|server| !server.read_only))
}

impl Procedure for Restoring {
    fn decide(&self, seen: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        decide(seen, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        Completion::new(format!(
            "Restored {} on {} from {}.",
            self.names(),
            seen.target.name,
            label(&self.source, &self.of)
        ))
    }

    fn back(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Decision {
        back(seen, memo, begun, self)
    }

    /// Nothing while the databases may be incomplete.
    fn called_off(&self, seen: &Snapshot, _begun: &[Begun]) -> Vec<Step> {
        if self.is_incomplete() {
            Vec::new()
        } else {
            opens(seen, to_open(seen, self)).into_iter().collect()
        }
    }

    fn left_closed(&self, seen: &Snapshot, _begun: &[Begun]) -> Option<String> {
        left_closed(seen, self)
    }

    fn holds_writes(&self) -> bool {
        true
    }

    fn asks(&self, _seen: &Snapshot) -> Vec<Inquiry> {
        self.writable
            .first()
            .copied()
            .map(Inquiry::Statements)
            .into_iter()
            .collect()
    }

    /// Where the former contents are.
    fn remarks(&self, _seen: &Snapshot) -> Vec<String> {
        let saved = self.saved.as_ref().and_then(|saved| saved.dump.as_ref());
        let before = saved.map(|_| {
            format!(
                "What was replaced is in {}, which `restore` accepts as well.",
                self.save_to
            )
        });
        let later = self.later.iter().map(|file| {
            format!("A server had restarted during the load: what clients wrote then is in {file}.")
        });
        before
            .into_iter()
            .chain(later)
            .chain(self.remarks.iter().cloned())
            .collect()
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        if matches!(step.act, Action::Load { .. }) {
            self.loading = true;
            self.is_reset = false;
        }
    }

    fn learns(&mut self, act: &Action, learned: &Learned, aborting: bool) {
        match act {
            Action::Save { file, .. } if *file == self.save_to => {
                self.saved.clone_from(&learned.saved);
            }
            Action::Save { file, .. } => {
                self.written = false;
                self.later.extend(
                    learned
                        .saved
                        .as_ref()
                        .and_then(|saved| saved.dump.as_ref())
                        .map(|_| file.clone()),
                );
            }
            Action::Seal {
                read_only: true, ..
            } => self.written |= self.is_incomplete(),
            Action::Load { file, .. } if *file == self.save_to && !aborting => self.is_reset = true,
            Action::Load { .. } => {
                (self.loaded, self.reverted) = (!aborting, aborting);
                if let Some(StepResult::Done(remarks)) = &learned.restore_step {
                    self.remarks.clone_from(remarks);
                }
            }
            _ => {}
        }
    }
}

fn decide(seen: &Snapshot, restoring: &Restoring) -> Result<Decision, Why> {
    if restoring.loaded {
        return Ok(reopened(seen, restoring));
    }
    if let Some(wait) = unresponsive(seen, restoring) {
        return Ok(wait);
    }
    let into = primary(seen).map_err(|failure| Why::Failed(failure.message))?;
    let close = closed(seen, restoring);
    // If clients could write again since, what was saved is outdated. Once the databases may be incomplete, it is the only whole copy.
    let is_saved = restoring.saved.is_some() && (restoring.loading || close.is_none());
    let later = restoring.save_later(into, close.is_some());
    let mut steps: Vec<Step> = close.into_iter().chain(later).collect();
    let names = restoring.names();
    if !is_saved {
        let (databases, file) = (restoring.databases.clone(), restoring.save_to.clone());
        let say = format!("save {names}, as they are now, to {file}");
        steps.push(Step::new(
            "save the databases",
            say,
            Action::Save {
                ordinal: into,
                databases,
                file,
            },
        ));
    }
    if let Some(saved) = &restoring.saved
        && restoring.loading
        && !restoring.is_reset
        && !restoring.can_load_again()
    {
        steps.push(Step {
            unasked: true,
            ..restoring.load_saved(seen, into, saved)
        });
    }
    let say = format!(
        "load {} into {names} on {}",
        label(&restoring.source, &restoring.of),
        seen.pod_name(into)
    );
    let (file, dump, databases) = (
        restoring.file.clone(),
        Some(restoring.dump.clone()),
        restoring.databases.clone(),
    );
    steps.push(Step::new(
        "load the backup",
        say,
        Action::Load {
            ordinal: into,
            file,
            dump,
            databases,
            drops: Vec::new(),
        },
    ));
    steps.extend(opens(seen, restoring.writable.iter().copied()));
    Ok(Decision::Go(Plan {
        steps,
        notes: restoring.notes.clone(),
        ..Plan::default()
    }))
}

/// What the databases held before is loaded again, unless they were never touched. mariadb-operator continues last.
fn back(seen: &Snapshot, memo: &Memo, begun: &[Begun], restoring: &Restoring) -> Decision {
    let Some(saved) = restoring
        .saved
        .as_ref()
        .filter(|_| restoring.loading && !restoring.reverted)
    else {
        return match reopened(seen, restoring) {
            Decision::Done => reverted(seen, memo, begun, false),
            decision => decision,
        };
    };
    if let Some(wait) = unresponsive(seen, restoring) {
        return wait;
    }
    let into = match primary(seen) {
        Ok(into) => into,
        Err(failure) => return wait(failure.message, AGREE),
    };
    let close = closed(seen, restoring);
    let later = restoring.save_later(into, close.is_some());
    let mut steps: Vec<Step> = close.into_iter().chain(later).collect();
    steps.push(restoring.load_saved(seen, into, saved));
    steps.extend(opens(seen, restoring.writable.iter().copied()));
    Decision::Go(Plan {
        steps,
        ..Plan::default()
    })
}

fn left_closed(seen: &Snapshot, restoring: &Restoring) -> Option<String> {
    if restoring.is_incomplete() {
        let open: Vec<Ordinal> = writable(seen).collect();
        let clients = pods(seen, &open).map_or_else(
            || "clients cannot write".to_owned(),
            |open| format!("{open} accepts writes"),
        );
        return Some(format!(
            "the databases may be incomplete, and {clients}: `operation resume` completes the restore, and `operation abort` loads {} again",
            restoring.save_to
        ));
    }
    let closed: Vec<String> = to_open(seen, restoring)
        .map(|ordinal| seen.pod_name(ordinal))
        .collect();
    (!closed.is_empty()).then(|| {
        format!(
            "{} was not seen to be writable again: `operation abort` makes it so",
            closed.join(", ")
        )
    })
}

/// Opens those that respond. One that restarts is writable then, but one that hangs may still be read-only.
fn reopened(seen: &Snapshot, restoring: &Restoring) -> Decision {
    match opens(seen, to_open(seen, restoring)) {
        None => unresponsive(seen, restoring).unwrap_or(Decision::Done),
        Some(step) => Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }),
    }
}

/// The wait if it is unknown whether one of the servers accepts writes.
fn unresponsive(seen: &Snapshot, restoring: &Restoring) -> Option<Decision> {
    let ordinal = restoring
        .writable
        .iter()
        .find(|ordinal| server(seen, **ordinal).is_none())?;
    Some(wait(
        format!("{} does not respond", seen.pod_name(*ordinal)),
        AGREE,
    ))
}

/// Those that accepted writes before, and do not now.
fn to_open(seen: &Snapshot, restoring: &Restoring) -> impl Iterator<Item = Ordinal> {
    restoring
        .writable
        .iter()
        .copied()
        .filter(|ordinal| server(seen, *ordinal).is_some_and(|server| server.read_only))
}

fn closed(seen: &Snapshot, restoring: &Restoring) -> Option<Step> {
    let ordinals: Vec<Ordinal> = writable(seen)
        .filter(|ordinal| restoring.writable.contains(ordinal))
        .collect();
    let pods = pods(seen, &ordinals)?;
    let say = format!("make {pods} read-only, so that no write is lost");
    Some(Step::new(
        "close for writes",
        say,
        Action::Seal {
            ordinals,
            read_only: true,
        },
    ))
}

fn opens(seen: &Snapshot, ordinals: impl Iterator<Item = Ordinal>) -> Option<Step> {
    let ordinals: Vec<Ordinal> = ordinals.collect();
    let say = format!("make {} writable again", pods(seen, &ordinals)?);
    Some(Step::new(
        "open for writes",
        say,
        Action::Seal {
            ordinals,
            read_only: false,
        },
    ))
}

fn pods(seen: &Snapshot, ordinals: &[Ordinal]) -> Option<String> {
    let pods: Vec<String> = ordinals
        .iter()
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect();
    (!pods.is_empty()).then(|| pods.join(", "))
}
