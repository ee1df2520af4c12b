//! `restore`: the databases of a backup replace those of a running cluster.
//!
//! Clients cannot write meanwhile, so no acknowledged write is lost. What the databases hold is saved to a local file first: an abort loads
//! that file.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::rules::restore as rules;
use crate::decide::sql::{On, SqlEffect, choose};
use crate::failure::Failure;
use crate::model::backup::{Backup, Dump, listed};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::transfer::Bytes;
use crate::model::version::Version;

use super::action::Action;
use super::beginning::Beginning;
use super::formation::server;
use super::gates::{AGREE, wait};
use super::learned::{Learned, Saved};
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Refusal, Step};
use super::procedure::{Completion, Inquiry, Procedure};
use super::standby::standby_refusal;
use super::stopped::Stopped;
use super::undo::reverted;

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The file of the backup.
    pub file: String,
    pub backup: Backup,
    /// The file for what the databases hold now.
    pub save_to: String,
}

/// What the journal stores about a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restoring {
    pub file: String,
    pub dump: Dump,
    /// The cluster of the backup.
    pub source: String,
    /// When the backup was made.
    pub of: String,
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

impl Replacement {
    pub(super) fn flags(&self) -> String {
        format!(" --from {}", self.file)
    }
}

impl Restoring {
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
    pub(super) fn closed(&self, seen: &Snapshot) -> Vec<Ordinal> {
        to_open(seen, self).collect()
    }

    /// The databases may be incomplete.
    pub(super) const fn is_incomplete(&self) -> bool {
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

pub(super) fn begin(asked: &Replacement, seen: &Snapshot) -> Beginning<Restoring> {
    restoring(asked, seen).map_or_else(Beginning::Refuse, |restoring| {
        Beginning::of(seen, restoring)
    })
}

/// The server that a dump is loaded into, if one can be loaded now.
///
/// # Errors
/// Why not.
pub fn obstacle(seen: &Snapshot) -> Result<Ordinal, Refusal> {
    if let Some(refusal) = standby_refusal(seen) {
        return Err(refusal);
    }

    let name = &seen.target.name;
    let no_target = |why: String| {
        let summary = format!("the backup cannot be loaded into {name} now");
        Refusal::new(&rules::NO_TARGET, summary)
            .because([why])
            .plugin(&format!("status {name}"))
    };
    let into = into(seen).map_err(|failure| no_target(failure.message))?;
    // A server that returns during the restore would accept writes.
    if let Some((ordinal, why)) = seen
        .expected()
        .find_map(|(ordinal, member)| Some((ordinal, member.server.known().err()?)))
    {
        return Err(no_target(format!(
            "{} cannot be made read-only: {why}",
            seen.pod_name(ordinal)
        )));
    }
    Ok(into)
}

fn restoring(asked: &Replacement, seen: &Snapshot) -> Result<Restoring, Refusal> {
    let (into, name) = (obstacle(seen)?, &seen.target.name);
    let backup = &asked.backup;
    let (made, now) = (
        backup
            .origin
            .as_ref()
            .and_then(|origin| origin.server_version.parse::<Version>().ok()),
        server(seen, into).map(|server| &server.version),
    );
    if let (Some(made), Some(now)) = (made, now)
        && made.is_of_later_series(now)
    {
        let summary = format!("the backup was made by MariaDB {made}, and {name} runs {now}");
        return Err(Refusal::new(&rules::NEWER_BACKUP, summary));
    }
    if let Some(why) = unfit(seen, into, backup) {
        let summary = format!("the backup cannot be loaded into {name}");
        return Err(Refusal::new(&rules::NO_TARGET, summary)
            .because([why])
            .plugin(&format!("status {name}")));
    }
    Ok(Restoring {
        file: asked.file.clone(),
        dump: backup.dump.clone(),
        source: backup.cluster(),
        of: backup.as_of().to_string(),
        databases: backup
            .contents
            .databases
            .iter()
            .map(|database| database.name.clone())
            .collect(),
        save_to: asked.save_to.clone(),
        saved: None,
        writable: writable(seen).collect(),
        loading: false,
        loaded: false,
        reverted: false,
        written: false,
        later: Vec::new(),
    })
}

/// Why the load would fail, or lose something, after the old databases are gone.
fn unfit(seen: &Snapshot, into: Ordinal, backup: &Backup) -> Option<String> {
    let pod = seen.pod_name(into);
    if backup.contents.lower_case_table_names == 0 && server(seen, into)?.folds_names {
        return Some(format!(
            "lower_case_table_names of {pod} is not 0, and of the backup it is: of two tables whose names differ only in case, one would \
             be lost"
        ));
    }
    let bytes = backup.contents.data_bytes();
    seen.expected().find_map(|(ordinal, member)| {
        let space = &member.files.known().ok()?.space;
        let has = space.used + space.available;
        let why = || {
            format!(
                "the volume of {} has {}, and the databases need more than {}",
                seen.pod_name(ordinal),
                Bytes(has),
                Bytes(bytes)
            )
        };
        (has > 0 && bytes > has).then(why)
    })
}

/// The server that the dump is loaded into: all others get it from there.
fn into(seen: &Snapshot) -> Result<Ordinal, Failure> {
    choose(seen, &On::Primary, SqlEffect::Reads).map(|choice| choice.ordinal)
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
            "{} has {} as of {} again.",
            seen.target.name,
            self.names(),
            self.of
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
        before.into_iter().chain(later).collect()
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        self.loading |= matches!(step.act, Action::Load { .. });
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
            Action::Load { .. } => (self.loaded, self.reverted) = (!aborting, aborting),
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
    let into = into(seen).map_err(|failure| Why::Failed(failure.message))?;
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
    let say = format!(
        "replace {names} on {} by the backup of {} from {}",
        seen.pod_name(into),
        restoring.source,
        restoring.of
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
    let notes = [
        "Stop your applications first, if you can: until this is done they cannot write, and find tables missing or incomplete.",
        "Their connections are closed before the load. Accounts that may write on a read-only server (root, or ALL PRIVILEGES) must not write \
         meanwhile: that would be lost.",
        "Accounts and privileges are not part of a backup, and stay as they are.",
    ];
    Ok(Decision::Go(Plan {
        steps,
        notes: notes.map(str::to_owned).to_vec(),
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
    let into = match into(seen) {
        Ok(into) => into,
        Err(failure) => return wait(failure.message, AGREE),
    };
    let close = closed(seen, restoring);
    let later = restoring.save_later(into, close.is_some());
    let mut steps: Vec<Step> = close.into_iter().chain(later).collect();
    let drops = restoring
        .databases
        .iter()
        .filter(|name| !saved.databases.contains(name))
        .cloned()
        .collect();
    let (file, dump, databases) = (
        restoring.save_to.clone(),
        saved.dump.clone(),
        saved.databases.clone(),
    );
    let say = format!(
        "load {file} on {}: the databases as they were before",
        seen.pod_name(into)
    );
    steps.push(Step::new(
        "load what was saved",
        say,
        Action::Load {
            ordinal: into,
            file,
            dump,
            databases,
            drops,
        },
    ));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::operation::intent::Intent;
    use crate::decide::operation::testing::{self, New};
    use crate::model::backup::{Database, Method};
    use crate::model::disk::Space;
    use crate::model::fact::Fact;
    use crate::model::testing::{backup, healthy_galera, healthy_replication, server_of, silence};

    fn asked(version: &str) -> Intent {
        let mut backup = Backup {
            method: Method::Logical,
            ..backup()
        };
        version.clone_into(&mut backup.origin.as_mut().unwrap().server_version);
        backup.contents.databases = vec![Database {
            name: "shop".to_owned(),
            tables: 3,
            data_bytes: Some(1 << 20),
        }];
        let replacement = Replacement {
            file: "/b.sql.gz".to_owned(),
            backup,
            save_to: "/before.sql.gz".to_owned(),
        };
        Intent::Restore(Box::new(replacement))
    }

    fn begun(seen: &Snapshot, version: &str) -> Result<New, String> {
        let told =
            |refusal: Refusal| format!("{} {}", refusal.rule.code, refusal.because.join("; "));
        testing::begun(&asked(version), seen).map_err(|why| why.map_or_else(|why| why, told))
    }

    fn steps(decision: &Decision) -> Vec<&str> {
        match decision {
            Decision::Go(plan) => plan.steps.iter().map(|step| step.id.as_str()).collect(),
            _ => Vec::new(),
        }
    }

    const ALL: [&str; 4] = [
        "close for writes",
        "save the databases",
        "load the backup",
        "open for writes",
    ];

    #[test]
    fn nothing_is_written_between_the_saved_copy_and_the_backup() {
        for (mut seen, writable) in [
            (healthy_replication(), vec![0]),
            (healthy_galera(), vec![0, 1, 2]),
        ] {
            let mut memo = begun(&seen, "10.11.6").unwrap();
            let restoring = memo.restoring().clone();
            assert_eq!(
                restoring
                    .writable
                    .iter()
                    .map(|ordinal| ordinal.0)
                    .collect::<Vec<_>>(),
                writable
            );
            assert_eq!(steps(&memo.next(&seen).unwrap()), ALL);
            writable
                .iter()
                .for_each(|ordinal| server_of(&mut seen, *ordinal).read_only = true);
            assert_eq!(steps(&memo.next(&seen).unwrap()), ALL[1..]);
            memo.restoring().saved = Some(Saved {
                dump: None,
                databases: Vec::new(),
            });
            assert_eq!(steps(&memo.next(&seen).unwrap()), ALL[2..]);
            // A server has restarted, and clients have written.
            server_of(&mut seen, 0).read_only = false;
            assert_eq!(steps(&memo.next(&seen).unwrap()), ALL);
            // Now the databases may be incomplete: the saved copy must not be replaced.
            memo.restoring().loading = true;
            let later = [ALL[0], "save later writes", ALL[2], ALL[3]];
            assert_eq!(steps(&memo.next(&seen).unwrap()), later);
            writable
                .iter()
                .for_each(|ordinal| server_of(&mut seen, *ordinal).read_only = true);
            memo.restoring().learns(
                &Action::Seal {
                    ordinals: Vec::new(),
                    read_only: true,
                },
                &Learned::default(),
                false,
            );
            assert_eq!(steps(&memo.next(&seen).unwrap()), later[1..]);
            let saved = Learned {
                saved: Some(Saved {
                    dump: None,
                    databases: Vec::new(),
                }),
                ..Learned::default()
            };
            let file = format!("{}.2", memo.restoring().save_to);
            memo.restoring().learns(
                &Action::Save {
                    ordinal: Ordinal(0),
                    databases: Vec::new(),
                    file,
                },
                &saved,
                false,
            );
            assert_eq!(steps(&memo.next(&seen).unwrap()), later[2..]);
            memo.restoring().loaded = true;
            server_of(&mut seen, 0).read_only = true;
            assert_eq!(steps(&memo.next(&seen).unwrap()), ALL[3..]);
        }
    }

    #[test]
    fn what_cannot_be_loaded_is_refused() {
        assert!(
            begun(&healthy_replication(), "12.3.1")
                .unwrap_err()
                .starts_with("MDB803")
        );
        let mut seen = healthy_galera();
        silence(&mut seen, 2);
        assert!(
            begun(&seen, "10.11.6")
                .unwrap_err()
                .contains("db-2 cannot be made read-only")
        );
        let mut folds = healthy_replication();
        server_of(&mut folds, 0).folds_names = true;
        assert!(
            begun(&folds, "10.11.6")
                .unwrap_err()
                .contains("lower_case_table_names")
        );
        let mut small = healthy_replication();
        let member = small.members.get_mut(&Ordinal(2)).unwrap();
        let Fact::Known(disk) = &mut member.files else {
            panic!("files")
        };
        disk.space = Space {
            total: 1 << 19,
            used: 1 << 18,
            available: 1 << 18,
        };
        let why = begun(&small, "10.11.6").unwrap_err();
        assert!(
            why.contains(
                "the volume of db-2 has 512 KiB, and the databases need more than 1.0 MiB"
            ),
            "{why}"
        );
    }

    /// A server that restarts under the load must not keep the others closed.
    #[test]
    fn the_servers_that_respond_are_opened_without_the_others() {
        let mut seen = healthy_galera();
        let mut memo = begun(&seen, "10.11.6").unwrap();
        (memo.restoring().loading, memo.restoring().loaded) = (true, true);
        for ordinal in [0, 1] {
            server_of(&mut seen, ordinal).read_only = true;
        }
        silence(&mut seen, 2);
        assert_eq!(steps(&memo.next(&seen).unwrap()), ALL[3..]);
        assert_eq!(
            left_closed(&seen, memo.restoring())
                .unwrap()
                .matches("db-")
                .count(),
            2
        );
    }
}
