//! Which trials have passed with the present sources of the plugin, so that `cargo bed test --all` continues where it stopped.
//!
//! A whole run takes hours. The record is therefore a file of the repository, and another clone or machine continues it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cache::digest;

/// Relative to the top of the repository.
const RECORD: &str = "tests/bed/passed.txt";

/// The record: a first line that identifies the sources, then one trial a line.
pub struct Passed {
    path: PathBuf,
    heading: String,
}

impl Passed {
    /// The record of the repository `top`. A change of `src/` or `Cargo.lock` empties it. A change of a trial does not, or correcting
    /// one would discard the results of all others.
    ///
    /// # Errors
    /// The sources cannot be read.
    pub fn open(top: &Path) -> Result<Self> {
        let mut files = BTreeSet::from([PathBuf::from("Cargo.lock")]);
        find(top, Path::new("src"), &mut files).context("the sources cannot be listed")?;
        let mut sources = Vec::new();
        for file in files {
            let content = fs::read(top.join(&file)).with_context(|| format!("{} cannot be read", file.display()))?;
            sources.extend([file.into_os_string().into_encoded_bytes(), content]);
        }
        let heading =
            format!("# Written by `cargo bed test --all`: trials that have passed with the sources {}", digest(sources));
        Ok(Self { path: top.join(RECORD), heading })
    }

    /// # Errors
    /// The record cannot be read or written.
    pub fn names(&self) -> Result<BTreeSet<String>> {
        self.change(|_| {})
    }

    /// Records the latest result of a trial.
    ///
    /// # Errors
    /// As [`Self::names`].
    pub fn set(&self, trial: &str, passed: bool) -> Result<()> {
        self.change(|names| {
            if passed {
                names.insert(trial.to_owned());
            } else {
                names.remove(trial);
            }
        })
        .map(drop)
    }

    /// # Errors
    /// As [`Self::names`].
    pub fn clear(&self) -> Result<()> {
        self.change(BTreeSet::clear).map(drop)
    }

    /// Under a lock: runs on several beds share the record.
    fn change(&self, change: impl FnOnce(&mut BTreeSet<String>)) -> Result<BTreeSet<String>> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(&self.path);
        let mut file = file.with_context(|| format!("{} cannot be opened", self.path.display()))?;
        file.lock()?;
        let mut before = String::new();
        file.read_to_string(&mut before)?;
        let mut lines = before.lines().map(str::to_owned);
        let mut names = if lines.next().as_ref() == Some(&self.heading) { lines.collect() } else { BTreeSet::new() };
        change(&mut names);
        let after = names.iter().fold(format!("{}\n", self.heading), |text, name| text + name + "\n");
        file.rewind()?;
        file.write_all(after.as_bytes())?;
        file.set_len(after.len() as u64)?;
        Ok(names)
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
        for file in ["Cargo.lock", "src/main.rs", "src/observe/probe.sh", "tests/bed/trial.rs"] {
            let path = top.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        top
    }

    fn names(top: &Path) -> Vec<String> {
        Passed::open(top).unwrap().names().unwrap().into_iter().collect()
    }

    #[test]
    fn the_latest_result_of_a_trial_counts_also_in_another_clone() {
        let (first, second) = (repository(), repository());
        let passed = Passed::open(first.path()).unwrap();
        for (trial, result) in [("c", true), ("a long name", true), ("b", false), ("b", true), ("a long name", false)] {
            passed.set(trial, result).unwrap();
        }
        fs::copy(first.path().join(RECORD), second.path().join(RECORD)).unwrap();
        assert_eq!(names(second.path()), ["b", "c"]);
        passed.clear().unwrap();
        assert!(names(first.path()).is_empty());
    }

    #[test]
    fn only_a_change_of_the_plugin_empties_the_record() {
        for (file, kept) in [("tests/bed/trial.rs", 1), ("src/.main.rs.swp", 1), ("src/observe/probe.sh", 0), ("Cargo.lock", 0)] {
            let top = repository();
            Passed::open(top.path()).unwrap().set("a", true).unwrap();
            fs::write(top.path().join(file), "changed").unwrap();
            assert_eq!(names(top.path()).len(), kept, "{file}");
        }
    }
}
