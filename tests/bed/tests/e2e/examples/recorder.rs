//! Runs the plugin as a user with a neutral name, and puts its output into `docs/commands.md`.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::images::upgrade_versions;
use bed::testing::run::{checked_stdout, run_with_timeout};
use jiff::Timestamp;

use super::{NAMESPACE, docs_path, shop};
use crate::documents::split_shell_words;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

/// Long enough for any example on a busy machine.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(400);

/// The image that the examples name. It stands for the bed's newest one.
const EXAMPLE_IMAGE: &str = "mariadb:11.8.9";
const BED_REGISTRY: &str = "bed.local/";

/// Runs its arguments under a neutral host name, with the folder `$0` as `/srv`. It requires
/// namespaces of its own.
const NEUTRAL_MACHINE: &str =
    r#"hostname laptop && mount --bind "$0" /srv && cd /srv && exec "$@" 2>&1"#;

pub struct Recorder<'a> {
    stage: &'a TestStage,
    kubeconfig: PathBuf,
    /// The image that runs in place of [`EXAMPLE_IMAGE`].
    newest_image: String,
    /// The examples that ended with another exit code than expected, with their output.
    failures: Vec<String>,
}

impl<'a> Recorder<'a> {
    /// Runs `examples` on a cluster with the database `shop`. An example with a wrong exit code
    /// keeps its old output, and fails the trial only at its end.
    pub fn run(stage: &'a TestStage, examples: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        shop::ensure_database(stage)?;
        let version = upgrade_versions("11.8")?.newest.version;
        let mut recorder = Self {
            stage,
            kubeconfig: write_kubeconfig(stage)?,
            newest_image: format!("{BED_REGISTRY}mariadb:{version}"),
            failures: Vec::new(),
        };

        let result = examples(&mut recorder);
        let mut failures = recorder.failures;
        failures.extend(result.err().map(|why| format!("{why:#}")));
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    /// Runs an example, spelled as on the page, and replaces its output there.
    pub fn record(&mut self, line: &str, expected_exit: i32) -> Result<()> {
        let (exit, output) = self.execute(line)?;
        if exit != expected_exit {
            self.failures
                .push(format!("`{line}` ended with {exit}:\n{output}"));
            return Ok(());
        }

        let mut output = without_progress(&output)
            .replace(&self.newest_image, EXAMPLE_IMAGE)
            .replace(BED_REGISTRY, "");
        if exit != 0 {
            output.push_str(&format!("(exit code {exit})\n"));
        }
        replace_output(line, &output)
    }

    /// Runs a command that an example requires before it.
    pub fn prepare(&self, line: &str) -> Result<()> {
        let (exit, output) = self.execute(line)?;
        ensure!(exit == 0, "`{line}` ended with {exit}:\n{output}");
        Ok(())
    }

    /// Starts a command that runs beside the next examples.
    pub fn spawn(&self, line: &str) -> Result<Child> {
        let mut command = self.command(line);
        Ok(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?)
    }

    /// The plugin as `admin@laptop` runs it, with stderr joined to stdout.
    pub fn command(&self, line: &str) -> Command {
        let line = line.replace(EXAMPLE_IMAGE, &self.newest_image);
        let plugin = self.stage.plugin.with_kubeconfig(&self.kubeconfig);
        let plugin = plugin.command(&["--pod-timeout=10s"]);
        let environment = plugin.get_envs();

        let mut command = Command::new("unshare");
        command
            .args(["--uts", "--mount", "sh", "-c", NEUTRAL_MACHINE])
            .arg(&self.stage.artifacts_folder)
            .arg(plugin.get_program())
            .args(plugin.get_args())
            .args(split_shell_words(&line))
            .env_clear()
            .envs(environment.filter_map(|(name, value)| Some((name, value?))))
            .env("USER", "admin");
        command
    }

    /// Returns the exit code and the output, which also goes to the log of the trial.
    fn execute(&self, line: &str) -> Result<(i32, String)> {
        let run = run_with_timeout(self.command(line), "", COMMAND_TIMEOUT)?;
        let exit = run.code.context("a signal ended the plugin")?;
        eprintln!(
            "$ kubectl mariadb {line}\n{}(exit code {exit} after {:.0?})\n",
            run.stdout, run.duration
        );
        Ok((exit, run.stdout))
    }
}

/// Writes a kubeconfig whose context has the namespace of the examples.
fn write_kubeconfig(stage: &TestStage) -> Result<PathBuf> {
    let bed = &stage.cluster.bed;
    let view = bed.kubectl(&["config", "view", "--minify", "--flatten", "-o", "json"]);
    let mut config: serde_json::Value =
        serde_json::from_str(&checked_stdout(view, "", DEFAULT_WAIT_TIMEOUT)?)?;
    config["contexts"][0]["context"]["namespace"] = NAMESPACE.into();

    let path = stage.artifacts_folder.join("kubeconfig");
    fs::write(&path, config.to_string())?;
    Ok(path)
}

/// Removes the lines that report steps and waits. Without a terminal, they begin with the time.
fn without_progress(output: &str) -> String {
    let is_progress = |line: &str| {
        line.split_once(' ').is_some_and(|(time, text)| {
            time.parse::<Timestamp>().is_ok()
                && (text.starts_with('[') || text.trim_start().starts_with("waiting: "))
        })
    };
    let lines = output.trim_matches('\n').lines();
    let lines = lines.filter(|line| !is_progress(line));
    lines.flat_map(|line| [line.trim_end(), "\n"]).collect()
}

/// Replaces the text between an example and the end of its code block.
fn replace_output(line: &str, output: &str) -> Result<()> {
    let path = docs_path("commands.md");
    let page = fs::read_to_string(&path)?;
    let prompt = format!("\n$ kubectl mariadb {line}\n");
    let (before, rest) = page
        .split_once(&prompt)
        .with_context(|| format!("docs/commands.md has no example `{line}`"))?;
    let (_, after) = rest.split_once("```\n").context("its block has no end")?;

    Ok(fs::write(
        path,
        format!("{before}{prompt}{output}```\n{after}"),
    )?)
}
