//! Which trials have passed with which sources of the plugin, so that `cargo bed test --all`
//! continues where it stopped.
//!
//! A whole run takes hours. The record is kept with the state of the bed, and outlasts changes of
//! the sources: runs with a time limit would otherwise start from the top after each change, and
//! never reach the last trials.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cache::digest;

/// Relative to the state folder of the bed.
const RECORD_PATH: &str = "passed.tsv";
const RECORD_HEADING: &str = "# Written by `cargo bed test --all`: a digest of the sources, and a trial that passed with them. The latest is last.";

/// The latest result of a trial. Trials run in the sort order of this type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrialStatus {
    /// The trial failed, or has never run.
    #[default]
    NotPassed,
    /// The trial passed with other sources; the lower the number, the longer ago.
    PassedEarlier(usize),
    /// The trial passed with the current sources.
    PassedCurrent,
}

/// The record of which trials have passed, and with which sources.
pub struct PassedTrials {
    path: PathBuf,
    sources_digest: String,
}

/// The digest of the sources, and the name of the trial.
type RecordLine = (String, String);

impl PassedTrials {
    /// The record in the folder `state`, for the repository `root`. The sources are `src/` and
    /// `Cargo.lock`. The trials are not part of them, or correcting one would outdate the results
    /// of all others.
    ///
    /// # Errors
    /// The sources cannot be read.
    pub fn open(state: &Path, root: &Path) -> Result<Self> {
        let mut files = BTreeSet::from([PathBuf::from("Cargo.lock")]);
        collect_source_files(root, Path::new("src"), &mut files)
            .context("the sources cannot be listed")?;
        let mut sources = Vec::new();
        for file in files {
            let content = fs::read(root.join(&file))
                .with_context(|| format!("{} cannot be read", file.display()))?;
            sources.extend([file.into_os_string().into_encoded_bytes(), content]);
        }

        Ok(Self {
            path: state.join(RECORD_PATH),
            sources_digest: digest(sources),
        })
    }

    /// The status of each trial that is not [`TrialStatus::NotPassed`].
    ///
    /// # Errors
    /// The record cannot be read or written.
    pub fn statuses(&self) -> Result<BTreeMap<String, TrialStatus>> {
        let standing = |(position, (sources, trial)): (usize, RecordLine)| {
            (
                trial,
                if sources == self.sources_digest {
                    TrialStatus::PassedCurrent
                } else {
                    TrialStatus::PassedEarlier(position)
                },
            )
        };
        Ok(self
            .update(|_| {})?
            .into_iter()
            .enumerate()
            .map(standing)
            .collect())
    }

    /// Records the latest result of a trial.
    ///
    /// # Errors
    /// The record cannot be read or written.
    pub fn record_result(&self, trial: &str, passed: bool) -> Result<()> {
        self.update(|lines| {
            lines.retain(|(_, name)| name != trial);
            if passed {
                lines.push((self.sources_digest.clone(), trial.to_owned()));
            }
        })
        .map(drop)
    }

    /// Forgets all results.
    ///
    /// # Errors
    /// The record cannot be read or written.
    pub fn clear(&self) -> Result<()> {
        self.update(Vec::clear).map(drop)
    }

    /// Rewrites the record under a lock, because trials end at the same time.
    fn update(&self, update: impl FnOnce(&mut Vec<RecordLine>)) -> Result<Vec<RecordLine>> {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.path);
        let mut file = file.with_context(|| format!("{} cannot be opened", self.path.display()))?;
        file.lock()?;

        let mut before = String::new();
        file.read_to_string(&mut before)?;
        let fields = before.lines().filter_map(|line| line.split_once('\t'));
        let mut lines = fields
            .map(|(sources, trial)| (sources.to_owned(), trial.to_owned()))
            .collect();

        update(&mut lines);
        let after = lines
            .iter()
            .fold(format!("{RECORD_HEADING}\n"), |text, (sources, trial)| {
                text + sources + "\t" + trial + "\n"
            });

        file.rewind()?;
        file.write_all(after.as_bytes())?;
        file.set_len(after.len() as u64)?;
        Ok(lines)
    }
}

/// Adds the files below `folder`, which is relative to `root`. Hidden files are skipped, since they
/// belong to editors.
fn collect_source_files(
    root: &Path,
    folder: &Path,
    files: &mut BTreeSet<PathBuf>,
) -> std::io::Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            collect_source_files(root, &path, files)?;
        } else if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            files.insert(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_repository() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for file in [
            "Cargo.lock",
            "src/main.rs",
            "src/observe/probe/probe.sh",
            "tests/bed/trial.rs",
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        root
    }

    fn read_statuses(root: &Path) -> Vec<(String, TrialStatus)> {
        PassedTrials::open(root, root)
            .unwrap()
            .statuses()
            .unwrap()
            .into_iter()
            .collect()
    }

    #[test]
    fn the_latest_result_of_a_trial_counts() {
        let root = sample_repository();
        let passed = PassedTrials::open(root.path(), root.path()).unwrap();
        for (trial, result) in [
            ("c", true),
            ("a long name", true),
            ("b", false),
            ("b", true),
            ("a long name", false),
        ] {
            passed.record_result(trial, result).unwrap();
        }
        assert_eq!(
            read_statuses(root.path()),
            [
                ("b".into(), TrialStatus::PassedCurrent),
                ("c".into(), TrialStatus::PassedCurrent)
            ]
        );
        passed.clear().unwrap();
        assert!(read_statuses(root.path()).is_empty());
    }

    #[test]
    fn only_a_change_of_the_plugin_outdates_a_result() {
        let present = TrialStatus::PassedCurrent;
        let earlier = TrialStatus::PassedEarlier(0);
        for (file, standing) in [
            ("tests/bed/trial.rs", present),
            ("src/.main.rs.swp", present),
            ("src/observe/probe/probe.sh", earlier),
            ("Cargo.lock", earlier),
        ] {
            let root = sample_repository();
            PassedTrials::open(root.path(), root.path())
                .unwrap()
                .record_result("a", true)
                .unwrap();
            fs::write(root.path().join(file), "changed").unwrap();
            assert_eq!(
                read_statuses(root.path()),
                [("a".into(), standing)],
                "{file}"
            );
        }
    }

    #[test]
    fn after_each_change_the_trial_that_has_waited_longest_comes_first() {
        let root = sample_repository();
        let mut order = String::new();
        for revision in 0..7 {
            fs::write(root.path().join("src/main.rs"), revision.to_string()).unwrap();
            let passed = PassedTrials::open(root.path(), root.path()).unwrap();
            let standings = passed.statuses().unwrap();
            let next = ["c", "a", "b"]
                .into_iter()
                .min_by_key(|trial| standings.get(*trial).copied().unwrap_or_default());
            passed.record_result(next.unwrap(), true).unwrap();
            order.extend(next);
        }
        assert_eq!(order, "cabcabc");
    }
}
