//! One run of the plugin, and what may interrupt it.

use std::fs::{self, File};
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use mysql::prelude::Queryable;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::installation::{Topology, Workload};
use super::script::{Cause, Interruption, Moment};
use super::site::Site;
use super::{items, name_of, text};

/// The commands that change neither an installation nor its backups.
pub const READING_COMMANDS: [&str; 23] = [
    "backup errant",
    "backup list",
    "backup show",
    "can-stop",
    "completion",
    "config show",
    "database list",
    "doctor",
    "explain",
    "help",
    "logs",
    "operation list",
    "operation show",
    "options",
    "password check",
    "port-forward",
    "pvc usage",
    "report",
    "status",
    "top",
    "verify-data",
    "version",
    "wait",
];

/// After this time, the owner gives up and kills a command.
const PATIENCE: Duration = Duration::from_secs(420);
/// mariadb-operator repeats a failed step of a Galera recovery only after this time.
const OPERATOR_RETRY_DELAY: Duration = Duration::from_secs(300);
const SLEEP_DURATION: Duration = Duration::from_secs(150);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

#[derive(Clone, Debug, Default)]
pub struct CommandResult {
    /// `None`: a signal has ended it.
    pub code: Option<i32>,
    /// The last line of stdout.
    pub document: Value,
    pub output: String,
    /// Whether the moment of the interruption came before the end.
    pub was_interrupted: bool,
}

impl CommandResult {
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }

    /// Whether it has declined to begin.
    pub fn is_refusal(&self) -> bool {
        matches!(self.code, Some(2 | 5)) && self.document["unfinished"] != true
    }

    pub fn summary(&self) -> String {
        let message = ["message", "headline"]
            .iter()
            .find_map(|key| self.document[key].as_str())
            .or_else(|| self.output.lines().last())
            .unwrap_or("no output");
        match self.code {
            Some(code) => format!("exit {code}: {message:.300}"),
            None => format!("killed after: {message:.300}"),
        }
    }

    /// The commands that it prints, except those of findings that are mere information.
    pub fn printed_commands(&self) -> Vec<String> {
        items(&self.document["findings"])
            .filter(|finding| finding["severity"] != "info")
            .chain([&self.document])
            .flat_map(|part| items(&part["next"]))
            .map(|line| text(line).to_owned())
            .collect()
    }
}

/// The value of a flag, under any of its names.
pub fn flag<'a>(args: &'a [String], names: &[&str]) -> Option<&'a str> {
    args.iter()
        .enumerate()
        .find_map(|(index, arg)| match arg.split_once('=') {
            Some((name, value)) if names.contains(&name) => Some(value),
            _ if names.contains(&arg.as_str()) => args.get(index + 1).map(String::as_str),
            _ => None,
        })
}

pub fn is_reading(arguments: &str) -> bool {
    READING_COMMANDS
        .iter()
        .any(|name| arguments.starts_with(name))
}

/// Runs a command such as `status` for the cluster.
pub fn ask(site: &Site, command: &str) -> Result<CommandResult> {
    let line = format!("{command} {}", site.installation.cluster_name());
    run(site, &shell_words::split(&line)?, None)
}

/// Runs the plugin, and answers its questions with yes.
pub fn run(
    site: &Site,
    args: &[String],
    interruption: Option<&Interruption>,
) -> Result<CommandResult> {
    let line = shell_words::join(args);
    site.log(&format!("$ kubectl mariadb {line}"));
    // Files, since a pipe would stall the plugin during an interruption.
    let stdout = site.folder.join(format!(".{}.out", fastrand::u64(..)));
    let stderr = stdout.with_extension("err");
    let mut child = site
        .plugin
        .command(&with_common_flags(site, args)?)
        .stdin(Stdio::null())
        .stdout(File::create(&stdout)?)
        .stderr(File::create(&stderr)?)
        .spawn()?;

    let was_interrupted = supervise(site, &mut child, interruption, |moment| {
        Ok(match moment {
            Moment::Step(number) => last_step(&fs::read(&stdout)?) >= number,
            Moment::Load => is_loading(site).unwrap_or(false),
        })
    });
    child.kill()?;
    let code = child.wait()?.code();

    let [stdout, stderr] = [stdout, stderr].map(|file| {
        let content = fs::read(&file)?;
        fs::remove_file(file).map(|()| String::from_utf8_lossy(&content).into_owned())
    });
    let (stdout, stderr) = (stdout?, stderr?);
    let document = stdout.lines().last().and_then(|line| line.parse().ok());
    let result = CommandResult {
        code,
        document: document.unwrap_or_default(),
        output: format!("{stdout}{stderr}"),
        was_interrupted: was_interrupted?,
    };

    if is_reading(&line) {
        for finding in items(&result.document["findings"]) {
            let [code, summary] = ["code", "summary"].map(|key| text(&finding[key]));
            site.log(&format!("  {code} {summary} {}", finding["next"]));
        }
    } else {
        site.log(&format!("\n{stderr}{}", result.document));
    }
    site.log(&result.summary());
    Ok(result)
}

fn with_common_flags<'a>(site: &'a Site, args: &'a [String]) -> Result<Vec<&'a str>> {
    let mut all: Vec<&str> = args.iter().map(String::as_str).collect();
    if !is_reading(&all.join(" ")) && !all.iter().any(|arg| ["-y", "--yes"].contains(arg)) {
        let help = site.plugin.run(&[&all[..], &["--help"]].concat())?;
        if help.stdout.contains("-y, --yes") {
            all.push("--yes");
        }
    }
    for (name, value) in [
        ("-n", site.cluster.namespace.as_str()),
        ("-o", "jsonl"),
        // Other lives keep the machine busy.
        ("--pod-timeout", "15s"),
    ] {
        if flag(args, &[name]).is_none() {
            all.extend([name, value]);
        }
    }
    Ok(all)
}

/// Waits for the end of the plugin, or of the owner's patience. Returns whether it was interrupted.
fn supervise(
    site: &Site,
    child: &mut Child,
    interruption: Option<&Interruption>,
    has_come: impl Fn(Moment) -> Result<bool>,
) -> Result<bool> {
    let start = Instant::now();
    let mut was_interrupted = false;
    let patience = match (site.installation.workload, site.installation.topology) {
        (Workload::Operator, Topology::Galera) => PATIENCE + OPERATOR_RETRY_DELAY,
        _ => PATIENCE,
    };
    while child.try_wait()?.is_none() && start.elapsed() < patience {
        if let Some(interruption) = interruption
            && !was_interrupted
            && has_come(interruption.moment)?
        {
            thread::sleep(interruption.delay);
            if child.try_wait()?.is_none() {
                interrupt(site, Pid::from_child(child), &interruption.cause)?;
                was_interrupted = true;
            }
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(was_interrupted)
}

fn last_step(stdout: &[u8]) -> u64 {
    serde_json::Deserializer::from_slice(stdout)
        .into_iter::<Value>()
        .map_while(Result::ok)
        .filter_map(|progress| progress["number"].as_u64())
        .max()
        .unwrap_or(0)
}

/// Watches the primary's statements for up to a second.
fn is_loading(site: &Site) -> Result<bool> {
    let mut server = site.connect_auditor(name_of(&site.primary()?))?;
    let query = "SELECT 1 FROM information_schema.processlist \
                 WHERE id <> CONNECTION_ID() AND info LIKE '%INSERT INTO `files`%'";
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(1) {
        if server.query_first::<u8, _>(query)?.is_some() {
            return Ok(true);
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(false)
}

fn interrupt(site: &Site, plugin: Pid, cause: &Cause) -> Result<()> {
    site.log(&format!("meanwhile: {cause:?}"));
    match cause {
        Cause::Hangup => kill_process(plugin, Signal::HUP)?,
        Cause::CtrlC => kill_process(plugin, Signal::INT)?,
        Cause::Kill => kill_process(plugin, Signal::KILL)?,
        Cause::Sleep => {
            kill_process(plugin, Signal::STOP)?;
            thread::sleep(SLEEP_DURATION);
            kill_process(plugin, Signal::CONT)?;
        }
        // Such a Job may fail. If it stores a backup, that is checked like any other.
        Cause::Jobs(suffix) => drop(site.run_cron_jobs(suffix)?),
        Cause::Command(args) => drop(run(site, args, None)?),
        // The command may just have stopped the pod that a fault is meant for.
        Cause::Faults(_) if site.members()?.is_empty() => site.log("no member has a pod"),
        Cause::Faults(faults) => faults.iter().try_for_each(|fault| fault.inject(site))?,
    }
    Ok(())
}
