//! The stored lives, and the list of those that are known to fail.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use clap::ValueEnum;

use super::report::{Harm, Rule};

pub struct KnownFailure {
    /// The name of a stored life, without `.life`.
    pub life: String,
    rule: Rule,
    event_part: String,
    message_part: String,
}

impl KnownFailure {
    pub fn matches(&self, harm: &Harm) -> bool {
        harm.rule == self.rule
            && harm.event.contains(&self.event_part)
            && harm.message.contains(&self.message_part)
    }

    pub fn parse(line: &str) -> Result<Self> {
        let columns: Vec<_> = line.split('|').map(str::trim).collect();
        let [life, rule, event_part, message_part] = columns[..] else {
            bail!("it must have four columns");
        };
        Ok(Self {
            life: life.to_owned(),
            rule: Rule::from_str(rule, false).map_err(|_| anyhow!("there is no rule {rule}"))?,
            event_part: event_part.to_owned(),
            message_part: message_part.to_owned(),
        })
    }
}

pub fn lives_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("lives")
}

pub fn stored_lives() -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(lives_folder())?.map(|entry| Ok(entry?.path()));
    let mut files: Vec<PathBuf> = entries.collect::<Result<_>>()?;
    files.retain(|file| {
        file.extension()
            .is_some_and(|extension| extension == "life")
    });
    files.sort();
    Ok(files)
}

pub fn known_failures() -> Result<Vec<KnownFailure>> {
    fs::read_to_string(lives_folder().join("known-failures.txt"))?
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .map(|line| {
            KnownFailure::parse(line).with_context(|| format!("known-failures.txt: {line}"))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::life::script::Life;

    #[test]
    fn stored_lives_parse_and_each_known_failure_has_one() {
        let files = stored_lives().unwrap();
        for file in &files {
            let life = fs::read_to_string(file).unwrap().parse::<Life>();
            assert!(life.is_ok(), "{}: {life:?}", file.display());
        }
        for known in known_failures().unwrap() {
            let file = lives_folder().join(format!("{}.life", known.life));
            assert!(files.contains(&file), "{}", file.display());
        }
    }
}
