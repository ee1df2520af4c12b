//! `restore --method physical`: the files of a backup replace the data directories of all servers, which need not run.
//!
//! A temporary server proves the backup while the cluster still serves. Every data directory is archived before the first one is replaced,
//! so no acknowledged row is lost. The cluster then begins a new history: a new state UUID, or empty binary logs.

mod begin;
pub mod files;
mod starting;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::decide::finding::NextCommand;
use crate::decide::operation::manager;
use crate::decide::rules::backup::ARCHIVE_AHEAD;
use crate::model::disk::{Disk, StateFile};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::{Action, Range};
use super::beginning::Beginning;
use super::gates::{LEAVE, changed_outside, is_to_delete, wait};
use super::goal::Goal;
use super::learned::Learned;
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Step};
use super::preflight::claim_going;
use super::procedure::{Completion, Procedure};
use super::stopped::Stopped;
use super::trial;
use super::undo::reverted;

pub use begin::ReplaceRequest;
use files::{FileAction, RestorePoint, RestoreVolumes};
use starting::FormerRoles;

/// The last step that is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Reached {
    Nothing,
    Staged,
    Reserved,
    Read,
    Archived,
    Replaced,
    /// Servers may have started on the new data.
    Starting,
    EventsEnabled,
    Released,
}

/// What the journal stores about a physical restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Replacing {
    pub point: RestorePoint,
    volumes: RestoreVolumes,
    roles: FormerRoles,
    /// The server whose accounts are kept. `None`: no server responded, so that only the files show the kind of cluster.
    accounts: Option<Ordinal>,
    reached: Reached,
    /// How often the data was archived: again if servers may have run since.
    archives: u32,
    /// The server that had every transaction, if that is known.
    newest: Option<Ordinal>,
}

impl Replacing {
    /// # Errors
    /// A required fact is not known.
    pub(super) fn begin(
        asked: &ReplaceRequest,
        seen: &Snapshot,
        stopped: Option<&Stopped>,
    ) -> Result<Beginning<Self>, Why> {
        let begin::Examined {
            range,
            volumes,
            roles,
            accounts,
        } = match begin::examine(asked, seen, stopped)? {
            Ok(found) => found,
            Err(refusal) => return Ok(Beginning::Refuse(refusal)),
        };
        let (point, newest) = (asked.point.clone(), roles.primary);
        let own = Self {
            point,
            volumes,
            roles,
            accounts,
            reached: Reached::Nothing,
            archives: 0,
            newest,
        };
        Ok(Beginning::of(seen, own).with(|memo| match stopped {
            Some(stopped) => Memo {
                range,
                recorded: false,
                deleted_claims: memo.deleted_claims || stopped.deleted_claims,
                steering: stopped.steering.clone(),
                ..memo
            },
            None => Memo { range, ..memo },
        }))
    }

    #[must_use]
    pub const fn is_galera(&self) -> bool {
        self.roles.is_galera
    }

    /// Whether the data directories may be partly replaced.
    #[must_use]
    pub fn is_incomplete(&self) -> bool {
        self.archives > 0 && self.reached < Reached::Replaced
    }

    /// The commands that restore the old data, and that delete it.
    #[must_use]
    pub fn commands(&self) -> Vec<NextCommand> {
        let words = |line: String| line.split(' ').map(str::to_owned).collect();
        let back = self.newest.map(|newest| {
            format!(
                "restore {} --method physical --from {}",
                self.volumes.set,
                self.old_data(newest)
            )
        });
        let delete = NextCommand::Kubectl(words(format!(
            "delete pvc {}",
            self.archive_claims().join(" ")
        )));
        back.map(|line| NextCommand::Plugin(words(line)))
            .into_iter()
            .chain([delete])
            .collect()
    }

    fn old_data(&self, ordinal: Ordinal) -> String {
        format!("pvc/{}/{}", self.volumes.archive(ordinal), archive_name(1))
    }

    fn archive_claims(&self) -> Vec<String> {
        self.volumes
            .data
            .keys()
            .map(|ordinal| self.volumes.archive(*ordinal))
            .collect()
    }

    fn step(&self, id: &str, say: impl Into<String>, action: FileAction) -> Step {
        Step::new(
            id,
            say,
            Action::Files {
                volumes: Box::new(self.volumes.clone()),
                action,
            },
        )
    }

    /// Every step up to the stop. An abort reverts them.
    fn preparing(&self, seen: &Snapshot, memo: &Memo) -> Vec<Step> {
        let mut steps = Vec::new();
        if self.reached < Reached::Staged {
            if self.roles.is_galera && memo.range.replicas > 1 && !manager::bootstraps(seen) {
                steps.extend(trial::step(
                    seen,
                    memo,
                    Ordinal(memo.range.start),
                    std::iter::empty(),
                ));
            }
            let RestorePoint {
                place,
                backup,
                until,
            } = &self.point;
            let logs = until.map_or_else(String::new, |until| {
                format!(", apply the binary logs from {} to {until}", backup.as_of())
            });
            let say = format!(
                "restore {place} to the new PVC {}{logs}, and check that a server starts on it",
                self.volumes.staging()
            );
            steps.push(self.step(
                "stage the backup",
                say,
                FileAction::Stage {
                    point: Box::new(self.point.clone()),
                    accounts: self.accounts,
                },
            ));
        }
        if self.reached < Reached::Reserved {
            steps.push(self.step(
                "create PVCs",
                format!(
                    "create a PVC for the old data of each server: {}",
                    self.archive_claims().join(", ")
                ),
                FileAction::Reserve {
                    is_kind_known: self.roles.is_galera || self.roles.primary.is_some(),
                },
            ));
        }
        if seen.objects.stateful_set.deletes_claims_when_scaled {
            steps.push(Step::retain_claims());
        }
        steps
    }

    /// Every step on the data directories.
    fn replacing(&self, seen: &Snapshot, memo: &Memo) -> Vec<Step> {
        // After a change of the StatefulSet, servers may have run, and clients may have written.
        let is_current = memo.recovery.generation == Some(seen.objects.stateful_set.generation);
        let reached = if is_current {
            self.reached
        } else {
            Reached::Reserved
        };
        let file = archive_name(self.archives + u32::from(reached < Reached::Archived));
        let read = Action::Read {
            ordinals: memo.range.ordinals().collect(),
        };
        let replace = FileAction::Replace {
            file: file.clone(),
            state_uuid: self.roles.is_galera.then_some(self.roles.state_uuid),
        };
        let say = format!(
            "replace all databases on every server by those of {} as of {}",
            self.point.backup.cluster(),
            self.point.as_of()
        );
        let steps = [
            (
                Reached::Read,
                Step::new(
                    "read the state files",
                    "read the state files of every server with helper pods",
                    read,
                ),
            ),
            (
                Reached::Archived,
                self.step(
                    "archive the data",
                    "archive each data directory on its new PVC",
                    FileAction::Archive { file },
                ),
            ),
            (
                Reached::Replaced,
                self.step("replace the data", say, replace).without_return(),
            ),
        ];
        steps
            .into_iter()
            .filter(|(after, _)| reached < *after)
            .map(|(_, step)| step)
            .collect()
    }

    /// Every step from the range `now` to the running cluster.
    fn starting(&self, seen: &Snapshot, memo: &Memo, now: Range) -> Vec<Step> {
        let is_kind_known = self.roles.is_galera
            || self.accounts.is_some()
            || self.reached >= Reached::Read
            || manager::declared_mode(seen).is_some();
        if is_kind_known {
            self.roles.forecast(seen, memo, now)
        } else {
            self.roles.forecast_for_any_kind(seen, memo, now)
        }
    }

    /// The steps after the start.
    fn finishing(&self, seen: &Snapshot, memo: &Memo) -> Vec<Step> {
        let ordinal = self
            .roles
            .primary(seen)
            .unwrap_or(Ordinal(memo.range.start));
        let events = self.step(
            "enable events",
            "enable the scheduled events of the backup on one server",
            FileAction::EnableEvents { ordinal },
        );
        let say = format!("delete the PVC {}", self.volumes.staging());
        let release = self.step(
            "delete the staging PVC",
            say,
            FileAction::Release { archives: false },
        );
        let steps = [
            (Reached::EventsEnabled, events),
            (Reached::Released, release),
        ];
        steps
            .into_iter()
            .filter(|(after, _)| self.reached < *after)
            .map(|(_, step)| step)
            .collect()
    }

    fn notes(&self, seen: &Snapshot) -> Vec<String> {
        let accounts = match self.accounts {
            Some(_) => {
                "Existing accounts keep their passwords. Accounts and privileges that were removed since the backup return."
            }
            None => {
                "No server responds, so accounts will be as in the backup: the Secrets must have the passwords of that time."
            }
        };
        let logs = "The binary logs begin anew: replicas outside of this StatefulSet must be created again, and --to-time requires a new backup.";
        [accounts, logs]
            .map(str::to_owned)
            .into_iter()
            .chain(archive_warning(seen))
            .collect()
    }

    fn learns_files(&mut self, files: &BTreeMap<Ordinal, Disk>) {
        self.reached = Reached::Read;
        if self.archives > 0 {
            return;
        }
        if self.accounts.is_none() {
            self.roles.is_galera |= files
                .values()
                .any(|disk| disk.grastate != StateFile::Absent);
            if let Some(disk) = files
                .values()
                .max_by_key(|disk| (disk.initialised, disk.datadir.len()))
            {
                self.volumes.datadir.clone_from(&disk.datadir);
            }
        }
        if self.roles.is_galera {
            self.newest = most_advanced(files);
        }
    }
}

/// The Galera member with the highest seqno, if all have shut down with one state UUID.
fn most_advanced(files: &BTreeMap<Ordinal, Disk>) -> Option<Ordinal> {
    let position = |(ordinal, disk): (&Ordinal, &Disk)| {
        let state = disk
            .grastate
            .parsed()
            .filter(|_| disk.gvwstate == StateFile::Absent)?;
        Some((state.uuid, state.seqno?, Reverse(*ordinal)))
    };
    let positions: BTreeSet<(Uuid, u64, Reverse<Ordinal>)> =
        files.iter().map(position).collect::<Option<_>>()?;
    let (first, last) = (positions.first()?, positions.last()?);
    (first.0 == last.0).then_some(last.2.0)
}

/// The warning if mariadb-operator archives the binary logs: it skips every number that it has
/// archived before, without an error.
fn archive_warning(seen: &Snapshot) -> Option<String> {
    let archive = manager::binary_log_archive(seen)?;
    Some(format!(
        "Warning: mariadb-operator does not archive the new binary logs to PointInTimeRecovery {archive}, because their numbers begin \
         at 1 again. After the restore, begin a new archive as `kubectl mariadb explain {}` shows. --method logical keeps the archive working.",
        ARCHIVE_AHEAD.code
    ))
}

fn archive_name(number: u32) -> String {
    if number == 1 {
        "data".to_owned()
    } else {
        format!("data-{number}")
    }
}

/// Under OrderedReady, the controller stops at the first pod that is not Ready (safety B1).
fn stopping(seen: &Snapshot, now: Range, no_return: bool) -> Vec<Step> {
    let say = "stop all servers: no client can read or write until they have started again";
    let stop = (now.replicas > 0).then(|| Step {
        no_return,
        ..Step::range("stop every pod", say, now, now.with(0))
    });
    let ordinals: Vec<Ordinal> = seen
        .members
        .iter()
        .filter(|(_, member)| is_to_delete(seen, member))
        .map(|(ordinal, _)| *ordinal)
        .collect();
    let delete = (!ordinals.is_empty()).then(|| Step {
        unasked: true,
        ..Step::new(
            "delete the pods",
            "delete the remaining pods",
            Action::DeletePods { ordinals },
        )
    });
    stop.into_iter().chain(delete).collect()
}

impl Procedure for Replacing {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        if let Some(decision) = changed_outside(seen, memo) {
            return Ok(decision);
        }
        if self.reached >= Reached::Starting {
            if let Some(refusal) = begin::other_datadir(seen, &self.volumes.datadir) {
                return Ok(Decision::Refuse(refusal));
            }
            return Ok(self
                .roles
                .decide(seen, memo)?
                .then(self.finishing(seen, memo)));
        }
        if let Some(refusal) = claim_going(seen)?.or_else(|| trial::refusal(seen, memo, Goal::Stop))
        {
            return Ok(Decision::Refuse(refusal));
        }
        let now = Range::of(&seen.objects.stateful_set);
        if let Some(refusal) = self
            .roles
            .moved(seen)
            .filter(|_| now.replicas > 0 && self.archives == 0)
        {
            return Ok(Decision::Refuse(refusal));
        }
        // A Galera cluster that served does not start again without an election.
        let before = [
            self.preparing(seen, memo),
            stopping(seen, now, self.roles.is_galera && self.accounts.is_some()),
        ]
        .concat();
        if let Some(pod) = seen
            .members
            .values()
            .find_map(|member| member.pod.as_ref())
            .filter(|_| before.is_empty())
        {
            return Ok(wait(format!("{} is stopping", pod.name), LEAVE));
        }
        let steps = [
            before,
            self.replacing(seen, memo),
            self.starting(seen, memo, now.with(0)),
            self.finishing(seen, memo),
        ]
        .concat();
        Ok(Decision::Go(Plan {
            steps,
            notes: self.notes(seen),
            ..Plan::default()
        }))
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        let message = format!(
            "{} is running with the data of {}.",
            seen.target.name,
            self.point.as_of()
        );
        Completion {
            message,
            next: self.commands(),
        }
    }

    /// No data directory was changed yet, so the archives are not required.
    fn back(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Decision {
        let restarts = begun.iter().any(|step| step.act.range().is_some())
            && Range::of(&seen.objects.stateful_set) == memo.range;
        if let Some(decision) = self.roles.as_before(seen).filter(|_| restarts) {
            return decision;
        }
        let release = self.step(
            "delete the new PVCs",
            "delete the PVCs that this restore has created",
            FileAction::Release { archives: true },
        );
        reverted(seen, memo, begun, false)
            .then((self.reached < Reached::Released).then_some(release))
    }

    /// Where the old data is.
    fn remarks(&self, seen: &Snapshot) -> Vec<String> {
        if self.archives == 0 {
            return vec![format!(
                "This restore may have created the PVCs {}, {}.",
                self.volumes.staging(),
                self.archive_claims().join(", ")
            )];
        }
        let places: Vec<String> = self
            .volumes
            .data
            .keys()
            .map(|ordinal| self.old_data(*ordinal))
            .collect();
        let old = match self.newest {
            Some(newest) => {
                format!(
                    "The old data is in {}. You can restore it, or delete the PVCs of all archives.",
                    self.old_data(newest)
                )
            }
            None => format!(
                "The old data is in {} until you delete these PVCs. It is not known which is the newest.",
                places.join(", ")
            ),
        };
        let later = (self.archives > 1).then(|| {
            format!(
                "Servers may have run during the restore: that state is in the files up to {} there.",
                archive_name(self.archives)
            )
        });
        let archive = archive_warning(seen).filter(|_| self.reached >= Reached::Replaced);
        [old].into_iter().chain(later).chain(archive).collect()
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        if self.reached == Reached::Replaced && FormerRoles::starts(step) {
            self.reached = Reached::Starting;
        }
    }

    fn learns(&mut self, act: &Action, learned: &Learned, _aborting: bool) {
        match act {
            Action::Read { .. } if self.reached < Reached::Starting => {
                self.learns_files(&learned.files);
            }
            Action::Files { action, .. } => {
                self.archives += u32::from(matches!(action, FileAction::Archive { .. }));
                self.reached = match action {
                    FileAction::Stage { .. } => Reached::Staged,
                    FileAction::Reserve { .. } => Reached::Reserved,
                    FileAction::Archive { .. } => Reached::Archived,
                    FileAction::Replace { .. } => Reached::Replaced,
                    FileAction::EnableEvents { .. } => Reached::EventsEnabled,
                    FileAction::Release { .. } => Reached::Released,
                };
            }
            _ => {}
        }
    }
}
