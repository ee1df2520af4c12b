//! Plays several lives at once, and prints how each has ended.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{fs, thread};

use anyhow::{Context, Result, anyhow};
use bed::Bed;
use bed::progress::format_duration;
use bed::testing::artifacts::create_artifact_dir;
use bed::testing::plugin::{BINARY_ENV_VAR, Plugin};

use super::draw::draw_life;
use super::installation::Workload;
use super::known::{KnownFailure, known_failures};
use super::play::play;
use super::report::{Harm, Report};
use super::script::Life;
use super::shorten::shorten;
use super::site::delete_abandoned;

pub struct NamedLife {
    pub name: String,
    pub life: Life,
}

impl NamedLife {
    pub fn from_seed(seed: u64) -> Result<Self> {
        Ok(Self {
            name: format!("seed-{seed}"),
            life: draw_life(seed)?,
        })
    }

    pub fn from_file(file: &Path) -> Result<Self> {
        let read = || fs::read_to_string(file)?.parse();
        Ok(Self {
            life: read().with_context(|| file.display().to_string())?,
            name: file.file_stem().unwrap_or_default().display().to_string(),
        })
    }

    pub fn needs_operator(&self) -> bool {
        self.life.installation.value.workload == Workload::Operator
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    /// It shows the harms that the list has for it, and no others.
    FailsAsKnown,
    Harmed,
    /// It does not show a harm that the list has for it.
    NoLongerFails,
    Inconclusive(String),
}

impl Verdict {
    fn of(report: &Report, life: &Life, listed: &[&KnownFailure]) -> Self {
        let is_listed = |harm| listed.iter().any(|known| known.matches(harm));
        if !report.harms.iter().all(is_listed) {
            Self::Harmed
        } else if shows_all(listed, &report.harms) {
            Self::FailsAsKnown
        } else if !listed.is_empty() && report.obstacle.is_none() {
            Self::NoLongerFails
        } else {
            report
                .doubt(life.max_refusals)
                .map_or(Self::Passed, Self::Inconclusive)
        }
    }

    pub const fn is_expected(&self) -> bool {
        matches!(self, Self::Passed | Self::FailsAsKnown)
    }

    pub const fn label(&self) -> &'static str {
        match self {
            Self::Passed => "ok",
            Self::FailsAsKnown => "known failure",
            Self::Harmed => "HARM",
            Self::NoLongerFails => "NO LONGER FAILS as known-failures.txt says",
            Self::Inconclusive(_) => "INCONCLUSIVE",
        }
    }
}

fn shows_all(listed: &[&KnownFailure], harms: &[Harm]) -> bool {
    !listed.is_empty()
        && listed
            .iter()
            .all(|known| harms.iter().any(|harm| known.matches(harm)))
}

pub struct Batch<'a> {
    bed: &'a Bed,
    plugin: Plugin,
    known: Vec<KnownFailure>,
}

impl<'a> Batch<'a> {
    /// The bed must be up.
    pub fn new(bed: &'a Bed, plugin: &Path) -> Result<Self> {
        delete_abandoned(bed)?;
        Ok(Self {
            bed,
            plugin: Plugin::at(bed, plugin)?,
            known: known_failures()?,
        })
    }

    pub fn play_all(
        &self,
        lives: impl Iterator<Item = Result<NamedLife>> + Send,
        at_once: usize,
    ) -> Result<Vec<(Verdict, Report)>> {
        let queue = Mutex::new(lives);
        let work = || -> Result<Vec<_>> {
            self.bed.enter_network()?;
            std::iter::from_fn(|| queue.lock().ok()?.next())
                .map(|life| self.play_and_print(&life?))
                .collect()
        };

        thread::scope(|scope| {
            let workers: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
            let mut outcomes = Vec::new();
            for worker in workers {
                outcomes.extend(
                    worker
                        .join()
                        .map_err(|_| anyhow!("a life has panicked"))??,
                );
            }
            Ok(outcomes)
        })
    }

    fn play_and_print(&self, NamedLife { name, life }: &NamedLife) -> Result<(Verdict, Report)> {
        let listed: Vec<_> = self
            .known
            .iter()
            .filter(|known| known.life == *name)
            .collect();
        let (report, folder) = self.play(name, life, &|harms| shows_all(&listed, harms))?;
        let verdict = Verdict::of(&report, life, &listed);

        let mut screen = format!(
            "life {name}: {} ({} events, {} of {} commands refused, {})\n",
            verdict.label(),
            report.events,
            report.refusals,
            report.commands,
            format_duration(report.duration),
        );
        if report.missed_interruptions > 0 {
            writeln!(
                screen,
                "  interruptions that came too late: {}",
                report.missed_interruptions
            )?;
        }
        for harm in &report.harms {
            writeln!(screen, "  {harm}")?;
            let similar = self.known.iter().find(|known| known.matches(harm));
            if let Some(known) = similar.filter(|_| listed.is_empty()) {
                writeln!(screen, "    resembles {}", known.life)?;
            }
        }
        if verdict.is_expected() {
            fs::remove_dir_all(&folder)?;
        } else {
            let doubt = match &verdict {
                Verdict::Inconclusive(doubt) => Some(doubt),
                _ => report.obstacle.as_ref(),
            };
            if let Some(doubt) = doubt {
                writeln!(screen, "  {doubt}")?;
            }
            let mut played = life.clone();
            played.events.truncate(report.events);
            screen += &save_replay(name, &played, &folder)?;
        }
        print!("{screen}");
        Ok((
            verdict,
            Report {
                name: name.clone(),
                ..report
            },
        ))
    }

    fn play(
        &self,
        name: &str,
        life: &Life,
        enough: &dyn Fn(&[Harm]) -> bool,
    ) -> Result<(Report, PathBuf)> {
        let folder = create_artifact_dir(self.bed, &format!("life-{name}-{}", std::process::id()))?;
        let report =
            play(self.bed, &self.plugin, life, &folder, enough).unwrap_or_else(|why| Report {
                obstacle: Some(format!("{why:#}")),
                ..Report::default()
            });
        Ok((report, folder))
    }

    /// Prints the shortest part of a life that breaks the same rule after the same event as its
    /// last harm.
    pub fn shorten(&self, NamedLife { name, mut life }: NamedLife) -> Result<()> {
        self.bed.enter_network()?;
        let name = format!("{name}-shortened");
        let (report, folder) = self.play(&name, &life, &|_| false)?;
        let harm = report.harms.last().context("This life shows no harm.")?;
        println!("{harm}");
        life.events.truncate(report.events);

        let has_event = |life: &Life| life.events.iter().any(|event| event.text == harm.event);
        let is_closing_event = report.events > life.events.len();
        let shows_it = |harms: &[Harm]| {
            harms
                .iter()
                .any(|other| other.rule == harm.rule && other.event == harm.event)
        };
        let shortest = shorten(life, |shorter| {
            if !is_closing_event && !has_event(shorter) {
                return Ok(false);
            }
            let (attempt, attempt_folder) =
                self.play(&format!("{name}-attempt"), shorter, &shows_it)?;
            let still_fails = shows_it(&attempt.harms);
            if still_fails {
                fs::remove_dir_all(&folder)?;
                fs::rename(attempt_folder, &folder)?;
            }
            let outcome = if still_fails {
                "the same harm"
            } else {
                "not this harm"
            };
            println!("{} events: {outcome}", shorter.events.len());
            Ok(still_fails)
        })?;
        print!("{}", save_replay(&name, &shortest, &folder)?);
        Ok(())
    }
}

/// Writes a life into the folder of its transcript. Returns its lines and the command to replay it.
fn save_replay(name: &str, life: &Life, folder: &Path) -> Result<String> {
    let file = folder.join(format!("{name}.life"));
    let lines = life.to_string();
    fs::write(&file, &lines)?;
    let plugin = std::env::var(BINARY_ENV_VAR)
        .map(|path| format!("{BINARY_ENV_VAR}={} ", shell_words::quote(&path)))
        .unwrap_or_default();
    let indented = lines.trim_end().replace('\n', "\n    ");
    Ok(format!(
        "\n    {indented}\n\n  → {plugin}cargo bed life {}\n\n",
        file.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::life::report::Rule;

    #[test]
    fn a_known_failure_must_fail_in_the_known_way() {
        let life = "install".parse().unwrap();
        let known = KnownFailure::parse("s | data | restore | is missing").unwrap();
        let verdict = |messages: &[&str], listed: &[&KnownFailure]| {
            let harms = messages.iter().map(|message| Harm {
                rule: Rule::Data,
                event: "mariadb restore db".to_owned(),
                message: (*message).to_owned(),
            });
            let report = Report {
                harms: harms.collect(),
                ..Report::default()
            };
            Verdict::of(&report, &life, listed)
        };

        assert_eq!(verdict(&[], &[]), Verdict::Passed);
        assert_eq!(verdict(&["t is missing"], &[]), Verdict::Harmed);
        assert_eq!(verdict(&["t is missing"], &[&known]), Verdict::FailsAsKnown);
        assert_eq!(
            verdict(&["t is missing", "u has appeared"], &[&known]),
            Verdict::Harmed
        );
        assert_eq!(verdict(&[], &[&known]), Verdict::NoLongerFails);
    }
}
