//! What the owner may expect of a command, judging by its arguments and its result.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use bed::cache::Cache;
use bed::images::ensure_exporter_image;
use bed::progress::ProgressReporter;

use super::{Player, Service};
use crate::life::command::{self, CommandResult, flag};
use crate::life::contents::{Contents, Scope};
use crate::life::report::Rule;
use crate::life::script::{Cause, Interruption};
use crate::life::{items, name_of, text};

/// Until restored events have run, and the kubelet has reported a killed container.
const AFTERMATH: Duration = Duration::from_secs(3);
const COMMANDS_THAT_MOVE_WRITERS: [&str; 5] =
    ["switchover", "restart", "upgrade", "scale", "rebuild"];

impl Player<'_> {
    pub(super) fn play_command(
        &mut self,
        args: &[String],
        interruption: Option<&Interruption>,
    ) -> Result<Service> {
        self.report.commands += 1;
        let creates_schedule = flag(args, &["--cron"]).is_some();
        let lacks_schedule = self.was_schedule_refused
            && !creates_schedule
            && args
                .iter()
                .any(|it| it == "schedule" || it.starts_with("pvc/backups"));
        let args: Result<Option<Vec<_>>> = args.iter().map(|arg| self.resolve(arg)).collect();
        let Some(args) = args?.filter(|_| !lacks_schedule) else {
            self.site
                .log("left out: there is no such backup, schedule or time");
            self.report.refusals += 1;
            self.last_result = CommandResult::default();
            return Ok(self.as_before());
        };

        if args[0] == "copy" {
            return self.play_copy(&args, interruption);
        }
        let setup = self.is_sound().then(|| self.read_setup()).transpose()?;
        let mut result = self.run_command(&args, interruption)?;
        // The application may be between two connections.
        if args[0] == "kill" && result.summary().ends_with("has no sessions") {
            thread::sleep(AFTERMATH);
            result = self.run_command(&args, interruption)?;
        }
        if result.is_refusal() {
            self.judge_refusal(&args, &result);
        }
        if creates_schedule {
            self.was_schedule_refused = result.is_refusal();
        }
        if interruption.is_some() && !result.was_interrupted {
            self.site
                .log("it ended before the moment of its interruption");
            self.report.missed_interruptions += 1;
        }
        if args[0] == "sql" && args.iter().any(|arg| arg == "--write") {
            // The owner's own statements may change anything.
            self.expected.clear();
        }

        match interruption
            .filter(|_| result.was_interrupted)
            .map(|it| &it.cause)
        {
            // The owner knows of these, and is expected to resume.
            Some(Cause::CtrlC | Cause::Kill | Cause::Command(_)) => return Ok(Service::Possible),
            Some(Cause::Faults(faults)) => {
                self.expect_faults(faults)?;
                return Ok(Service::Possible);
            }
            Some(Cause::Hangup | Cause::Sleep) => {}
            Some(Cause::Jobs(_)) | None => {
                if let Some(before) = setup.filter(|_| !self.is_over)
                    && let Some(problem) = self.judge_effects(&args, &result, &before)?
                {
                    self.note_harm(Rule::Command, &problem);
                    self.is_over |= result.code.is_none();
                }
            }
        }

        Ok(match args[0].as_str() {
            "stop" if !result.is_refusal() => Service::Unlikely,
            "start" | "failover" | "restore" if result.is_success() => {
                Service::Required(Rule::Application)
            }
            _ => self.as_before(),
        })
    }

    /// Runs a command of the life, or one that the plugin has printed.
    pub(super) fn run_command(
        &mut self,
        args: &[String],
        interruption: Option<&Interruption>,
    ) -> Result<CommandResult> {
        let mut args = args.to_vec();
        let is_restore = args[0] == "restore";
        let is_logical = flag(&args, &["--method"]).is_none_or(|method| method == "logical");
        if is_restore && is_logical && flag(&args, &["--save-to"]).is_none() {
            // Beside the backups, it would be taken for the newest one.
            args.push(format!("--save-to=replaced-{}.sql.gz", fastrand::u32(..)));
        }

        self.expect_acknowledged_visits();
        let earlier_kills = self.memory_kills()?;
        self.prepare_command(&args)?;
        let run = || command::run(self.site, &args, interruption);
        // In a faulty cluster, a Service may lead to a replica, where nothing could stop root.
        let result = if self.is_sound() && COMMANDS_THAT_MOVE_WRITERS.contains(&args[0].as_str()) {
            self.application.beside_pool_of_root(run)?
        } else {
            run()?
        };
        self.judge_series_of_command(&args, &result);
        let has_restored = is_restore || self.has_unfinished_restore;
        if !result.is_refusal() && (has_restored || !result.is_success()) {
            thread::sleep(AFTERMATH);
        }
        if !self.memory_kills()?.is_subset(&earlier_kills) {
            self.end_with_harm(Rule::Application, "the server was OOMKilled");
        }

        if is_restore && !result.is_refusal() {
            self.expect_restore(&args, result.is_success())?;
        } else if self.expected.len() > 1 && result.document["operation"] == "restore" {
            match text(&result.document["outcome"]) {
                "done" => drop(self.expected.remove(0)),
                "aborted" => self.expected.truncate(1),
                _ => {}
            }
        }
        self.knows_manifest_is_old |= !result.is_refusal()
            && ["manifest", "Helm", "helm "]
                .iter()
                .any(|word| result.output.contains(word));
        let notes = items(&result.document["notes"]);
        for line in notes.flat_map(|note| text(note).split('`')) {
            if line.starts_with("kubectl create job ") {
                self.site.run_shell(line)?;
            }
        }
        // A physical restore or a purge may start a backup, which must not see the application's next work.
        if result.is_success()
            && (result.document["operation"] == "restore"
                || result.document["kind"] == "BinlogPurge")
        {
            self.site.wait_for_jobs()?;
        }
        self.check_backups()?;
        self.last_result = result.clone();
        Ok(result)
    }

    fn expect_restore(&mut self, args: &[String], has_succeeded: bool) -> Result<()> {
        let place = flag(args, &["--from"]).context("the restore names no backup")?;
        let sources: Vec<Contents> = match flag(args, &["--to-time"]) {
            Some(time) => {
                let time = time.parse()?;
                let moment = self.history.iter().rfind(|(second, _)| *second <= time);
                vec![
                    moment
                        .context("the contents at that time are unknown")?
                        .1
                        .clone(),
                ]
            }
            None => {
                // These name the newest backup of a schedule.
                let is_schedule = place.starts_with("cronjob/") || place.starts_with("backup/");
                let backup = self
                    .backups
                    .at(place)
                    .or(self.backups.newest().filter(|_| is_schedule));
                backup
                    .context("the contents of that backup are unknown")?
                    .contents
                    .clone()
            }
        };

        let scope = restore_scope(args);
        if scope.replaces_visits() {
            // The restore may have replaced what was written while it ran.
            self.application.take_acknowledged();
            if has_succeeded {
                self.backups.continue_generation_of(place);
            }
        }
        let restored: Vec<_> = self
            .expected
            .iter()
            .flat_map(|before| {
                sources
                    .iter()
                    .map(|source| before.after_restore(source, &scope))
            })
            .collect();

        // A Job that ran meanwhile may have stored either state.
        self.expected.extend(restored.clone());
        self.check_backups()?;
        self.has_unfinished_restore = !has_succeeded;
        if has_succeeded {
            self.expected = restored;
        }
        Ok(())
    }

    /// Replaces a placeholder. Returns `None` if it has no value yet.
    fn resolve(&self, arg: &str) -> Result<Option<String>> {
        let backup = self.backups.newest();
        let mut times = self.history.iter().map(|(time, _)| time);
        Ok(match arg {
            "{backup}" => backup.map(|backup| backup.place.clone()),
            "{now}" => times.next_back().map(ToString::to_string),
            "{after-backup}" => backup
                .and_then(|backup| {
                    times.find(|time| time.as_second() >= backup.found_at.as_second())
                })
                .map(ToString::to_string),
            "{replica}" => Some(name_of(&self.site.replica()?).to_owned()),
            "{first-replica}" => Some(name_of(&self.site.first_replica()?).to_owned()),
            "{exporter-image}" => {
                let image = ensure_exporter_image(&Cache::open()?, &ProgressReporter::new())?;
                for node in self.site.cluster.bed.nodes() {
                    node.import_image(&image)?;
                }
                Some("bed.local/mysqld-exporter:1".to_owned())
            }
            "{rebuilt-image}" => {
                let pair = bed::images::upgrade_versions(&self.series)?;
                Some(pair.without_downgrade().other.image)
            }
            "{patch-image}" => {
                let pair = bed::images::upgrade_versions(&self.series)?;
                let pod = self.site.primary()?;
                let has_other = self.site.server_container(&pod)?["image"] == pair.other.image;
                Some(if has_other { pair.newest } else { pair.other }.image)
            }
            _ => Some(arg.to_owned()),
        })
    }

    /// The IDs of the members' containers that were OOMKilled.
    pub(super) fn memory_kills(&self) -> Result<BTreeSet<String>> {
        let members = self.site.members()?;
        Ok(members
            .iter()
            .flat_map(|pod| items(&pod["status"]["containerStatuses"]))
            .flat_map(|status| ["state", "lastState"].map(|state| &status[state]["terminated"]))
            .filter(|end| end["reason"] == "OOMKilled")
            .map(|end| text(&end["containerID"]).to_owned())
            .collect())
    }
}

fn restore_scope(args: &[String]) -> Scope<'_> {
    if let Some((database, table)) = flag(args, &["--table"]).and_then(|name| name.split_once('.'))
    {
        return Scope::Table(database, table);
    }
    match (flag(args, &["-D", "--database"]), flag(args, &["--into"])) {
        (Some(from), Some(into)) => Scope::Copy { from, into },
        (Some(database), None) => Scope::Database(database),
        (None, _) if flag(args, &["--method"]) == Some("physical") => Scope::Server,
        (None, _) => Scope::Databases,
    }
}
