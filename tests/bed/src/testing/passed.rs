//! Which trials have passed with which sources of the plugin, so that `cargo bed test --all` continues where it stopped.
//!
//! A whole run takes hours. The record is kept with the state of the bed, and outlasts changes of the sources: runs with a time limit
//! would otherwise start from the top after each change, and never reach the last trials.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cache::digest;

/// Relative to the state folder of the bed.
const RECORD: &str = "passed.tsv";
const HEADING: &str = "# Written by `cargo bed test --all`: a digest of the sources, and a trial that passed with them. The latest is last.";

/// The latest result of a trial. What sorts first runs first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// It failed, or has never run.
    #[default]
    Open,
    /// It passed with other sources; the lower the number, the longer ago.
    Earlier(usize),
    /// It passed with the present sources.
    Present,
}

pub struct Passed {
    path: PathBuf,
    sources: String,
}

/// The digest of the sources, and the name of the trial.
type Line = (String, String);

impl Passed {
    /// The record in the folder `state`, for the repository `top`. The sources are `src/` and `Cargo.lock`. The trials are not part of them, or correcting one
    /// would outdate the results of all others.
    ///
    /// # Errors
    /// The sources cannot be read.
    pub fn open(state: &Path, top: &Path) -> Result<Self> {
        let mut files = BTreeSet::from([PathBuf::from("Cargo.lock")]);
        find(top, Path::new("src"), &mut files).context("the sources cannot be listed")?;
        let mut sources = Vec::new();
        for file in files {
            let content = fs::read(top.join(&file))
                .with_context(|| format!("{} cannot be read", file.display()))?;
            sources.extend([file.into_os_string().into_encoded_bytes(), content]);
        }
        Ok(Self {
            path: state.join(RECORD),
            sources: digest(sources),
        })
    }

    /// The trials that are not [`Standing::Open`].
    ///
    /// # Errors
    /// The record cannot be read or written.
    pub fn standings(&self) -> Result<BTreeMap<String, Standing>> {
        let standing = |(place, (sources, trial)): (usize, Line)| {
            (
                trial,
                if sources == self.sources {
                    Standing::Present
                } else {
                    Standing::Earlier(place)
                },
            )
        };
        Ok(self
            .change(|_| {})?
            .into_iter()
            .enumerate()
            .map(standing)
            .collect())
    }

    /// Records the latest result of a trial.
    ///
    /// # Errors
    /// As [`Self::standings`].
    pub fn set(&self, trial: &str, passed: bool) -> Result<()> {
        self.change(|lines| {
            lines.retain(|(_, name)| name != trial);
            lines.extend(passed.then(|| (self.sources.clone(), trial.to_owned())));
        })
        .map(drop)
    }

    /// # Errors
    /// As [`Self::standings`].
    pub fn clear(&self) -> Result<()> {
        self.change(Vec::clear).map(drop)
    }

    /// Rewrites the record under a lock, because trials end at the same time.
    fn change(&self, change: impl FnOnce(&mut Vec<Line>)) -> Result<Vec<Line>> {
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
        change(&mut lines);
        let after = lines
            .iter()
            .fold(format!("{HEADING}\n"), |text, (sources, trial)| {
                text + sources + "\t" + trial + "\n"
            });
        file.rewind()?;
        file.write_all(after.as_bytes())?;
        file.set_len(after.len() as u64)?;
        Ok(lines)
    }
}

/// Adds the files below `folder`, which is relative to `top`. Hidden files belong to editors.
fn find(top: &Path, folder: &Path, files: &mut BTreeSet<PathBuf>) -> std::io::Result<()> {
    for entry in fs::read_dir(top.join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            find(top, &path, files)?;
        } else if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            files.insert(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repository() -> tempfile::TempDir {
        let top = tempfile::tempdir().unwrap();
        for file in [
            "Cargo.lock",
            "src/main.rs",
            "src/observe/probe.sh",
            "tests/bed/trial.rs",
        ] {
            let path = top.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        top
    }

    fn standings(top: &Path) -> Vec<(String, Standing)> {
        Passed::open(top, top)
            .unwrap()
            .standings()
            .unwrap()
            .into_iter()
            .collect()
    }

    #[test]
    fn the_latest_result_of_a_trial_counts() {
        let top = repository();
        let passed = Passed::open(top.path(), top.path()).unwrap();
        for (trial, result) in [
            ("c", true),
            ("a long name", true),
            ("b", false),
            ("b", true),
            ("a long name", false),
        ] {
            passed.set(trial, result).unwrap();
        }
        assert_eq!(
            standings(top.path()),
            [
                ("b".into(), Standing::Present),
                ("c".into(), Standing::Present)
            ]
        );
        passed.clear().unwrap();
        assert!(standings(top.path()).is_empty());
    }

    #[test]
    fn only_a_change_of_the_plugin_outdates_a_result() {
        let (present, earlier) = (Standing::Present, Standing::Earlier(0));
        for (file, standing) in [
            ("tests/bed/trial.rs", present),
            ("src/.main.rs.swp", present),
            ("src/observe/probe.sh", earlier),
            ("Cargo.lock", earlier),
        ] {
            let top = repository();
            Passed::open(top.path(), top.path())
                .unwrap()
                .set("a", true)
                .unwrap();
            fs::write(top.path().join(file), "changed").unwrap();
            assert_eq!(standings(top.path()), [("a".into(), standing)], "{file}");
        }
    }

    #[test]
    fn after_each_change_the_trial_that_has_waited_longest_comes_first() {
        let top = repository();
        let mut order = String::new();
        for change in 0..7 {
            fs::write(top.path().join("src/main.rs"), change.to_string()).unwrap();
            let passed = Passed::open(top.path(), top.path()).unwrap();
            let standings = passed.standings().unwrap();
            let next = ["c", "a", "b"]
                .into_iter()
                .min_by_key(|trial| standings.get(*trial).copied().unwrap_or_default());
            passed.set(next.unwrap(), true).unwrap();
            order.extend(next);
        }
        assert_eq!(order, "cabcabc");
    }
}
