//! `restore` of a dump: gets it as a local file, reads it, and asks the cluster what it has.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::carry_out::backup::restore::scan;
use crate::carry_out::backup::restore::survey::survey;
use crate::carry_out::backup::storage::local::{Part, remove};
use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::cli::operation::Restore;
use crate::cli::write::DryRun;
use crate::commands::backup::{Extraction, Near, Site, free};
use crate::commands::operation::begin::whole;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::restore::{RestoreRequest, target_server};
use crate::decide::restore::forecast::forecast_inventory;
use crate::decide::restore::job::Situation;
use crate::decide::restore::scope::Scope;
use crate::failure::{Exit, Failure, Kind};
use crate::model::backup::format::FileFormat;
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, Dump, Method};
use crate::model::dump::ReadOptions;
use crate::model::dump::inventory::Inventory;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::observe::{self, Depth};
use crate::output::Printer;
use crate::process::{Process, run_async, until_interrupted};

use super::{absolute, check_window};

/// The length of the name of a restore in its scratch databases.
const ID_LENGTH: usize = 6;

pub(super) fn restore(
    request: &Request,
    args: &Restore,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    let mut own_files = Vec::new();
    let prepared = Files::choose(args, process).and_then(|files| {
        let from = spool_stdin(args, &files, process, &mut own_files)?;
        let mut preparation = Preparation {
            request,
            args,
            from,
            files,
            own_files: &mut own_files,
        };
        run_async(false, Box::pin(preparation.run(process, printer)))
    });

    let (exit, may_be_resumed) = match prepared {
        Ok(restore) => {
            let intent = Intent::Restore(Box::new(restore));
            let exit = whole(&intent, request, &args.whole, process, printer);
            (
                exit,
                matches!(exit, Exit::Failed | Exit::TimedOut | Exit::Interrupted),
            )
        }
        Err(failure) => (printer.fail(&failure), false),
    };
    if !may_be_resumed {
        own_files.iter().for_each(|file| remove(file));
    }
    exit
}

/// The local files that a restore writes.
struct Files {
    save_to: PathBuf,
    /// For a dump that is made or copied first.
    dump: PathBuf,
}

impl Files {
    fn choose(args: &Restore, process: &Process) -> Result<Self, Failure> {
        if args.replicas.is_some() {
            return Err(Failure::new(
                Kind::Usage,
                "--replicas requires --method physical",
            ));
        }
        let time = process.clock.now().strftime("%Y%m%dT%H%M%SZ");
        let name = if args.reads_stdin() {
            "stdin".to_owned()
        } else {
            args.from.local_name()
        };

        let before = PathBuf::from(format!("{name}.before-{time}.sql.zst"));
        let save_to = match (&args.save_to, &args.from) {
            (Some(file), _) => file.clone(),
            (None, Place::Local(backup)) if can_write_beside(backup) => {
                backup.with_file_name(before)
            }
            (None, _) => before,
        };
        free(&save_to)?;
        FileFormat::of_name(&save_to.to_string_lossy())
            .map_err(|error| Failure::new(Kind::Usage, error.to_string()))?;
        if args.whole.write.dry_run == DryRun::None && !can_write_beside(&save_to) {
            let failure = Failure::new(
                Kind::Usage,
                format!("{} cannot be written", save_to.display()),
            );
            return Err(failure.hint("name a file for what is replaced with --save-to"));
        }

        let dump = save_to.with_file_name(format!("{name}.dump-{time}"));
        Ok(Self { save_to, dump })
    }
}

fn can_write_beside(file: &Path) -> bool {
    tempfile::tempfile_in(file.with_file_name(".")).is_ok()
}

/// The backup. One on stdin is copied to a file, because it is read several times.
fn spool_stdin(
    args: &Restore,
    files: &Files,
    process: &mut Process,
    own_files: &mut Vec<PathBuf>,
) -> Result<Place, Failure> {
    if !args.reads_stdin() {
        return Ok(args.from.clone());
    }
    if !args.whole.write.yes && args.whole.write.dry_run == DryRun::None {
        let failure = Failure::new(Kind::Usage, "with --from -, stdin cannot confirm the plan");
        return Err(failure.hint("read the plan with --dry-run, then add --yes"));
    }

    let file = files
        .dump
        .with_extension(format!("stdin-{}", process.session()));
    let copied = Part::create(&file).and_then(|mut part| {
        std::io::copy(&mut process.stdin, &mut part.file)?;
        part.keep()
    });
    copied.map_err(|error| {
        Failure::new(
            Kind::Other,
            format!("stdin cannot be copied to {}: {error}", file.display()),
        )
    })?;
    own_files.push(file.clone());
    Ok(Place::Local(file))
}

/// What a restore loads.
enum Source {
    Dump(PathBuf, Option<Backup>),
    /// A dry run makes no dump of a physical backup, and applies no binary logs.
    Forecast(Backup),
}

struct Preparation<'a> {
    request: &'a Request,
    args: &'a Restore,
    from: Place,
    files: Files,
    /// Copies and extracts, which are deleted unless `operation resume` may need them.
    own_files: &'a mut Vec<PathBuf>,
}

impl Preparation<'_> {
    async fn run(
        &mut self,
        process: &Process,
        printer: &mut Printer,
    ) -> Result<RestoreRequest, Failure> {
        let site = Site::find(self.request, self.args.whole.target.as_ref(), None, process).await?;
        let depth = Depth {
            exec: true,
            pod_timeout: self.request.pod_timeout,
            clock: process.clock,
        };
        let seen = Box::pin(observe::cluster(&site.api, &site.target, depth)).await?;

        let mut description = None;
        let situation = match target_server(&seen) {
            Err(refusal) => Err(refusal),
            Ok(server) => {
                let source = Box::pin(self.source(&site, printer)).await?;
                description = match &source {
                    Source::Dump(_, backup) => backup.clone(),
                    Source::Forecast(backup) => Some(backup.clone()),
                };
                let reading = self.situation(&site, &seen, server, source);
                Ok(until_interrupted(process.signals, Box::pin(reading)).await?)
            }
        };

        let (source, as_of) = match description
            .as_ref()
            .filter(|backup| backup.origin.is_some())
        {
            Some(backup) => (
                backup.cluster(),
                self.args.to_time.unwrap_or(backup.as_of()).to_string(),
            ),
            None if self.args.reads_stdin() => ("the dump on stdin".to_owned(), String::new()),
            None => (self.args.from.to_string(), String::new()),
        };
        Ok(RestoreRequest {
            flags: format!(
                " --from {}{}",
                self.args.from,
                self.args.selection().flags()
            ),
            source,
            as_of,
            description,
            save_to: absolute(&self.files.save_to)?,
            situation,
        })
    }

    async fn source(&mut self, site: &Site<'_>, printer: &mut Printer) -> Result<Source, Failure> {
        let beside = Beside {
            timeout: self.args.whole.write.timeout,
            ..Beside::default()
        };
        let storages = site.storages(&beside);
        let is_sql = match (&self.from, storages.describe(&self.from).await) {
            (_, Ok(backup)) => backup.method == Method::Logical,
            // Reading it tells more exactly what is wrong, unless it is a folder.
            (Place::Local(file), Err(_)) if !file.is_dir() => true,
            (_, Err(failure)) => return Err(failure),
        };

        if is_sql && self.args.to_time.is_none() {
            let folder = self.files.dump.with_file_name("");
            let local = storages.local_backup(&self.from, &folder, printer).await;
            let mut local = local.map_err(|failure| self.unusable(failure))?;
            local.keep();
            if !matches!(self.from, Place::Local(_)) {
                self.own_files.push(local.path.clone());
            }
            return Ok(Source::Dump(local.path.clone(), local.description.take()));
        }
        if self.args.whole.write.dry_run != DryRun::None {
            let backup = storages.describe(&self.from).await?;
            check_window(site, self.request, self.args, printer).await?;
            return Ok(Source::Forecast(backup));
        }

        let selection = self.args.selection();
        let databases: Vec<String> = selection
            .named_databases()
            .into_iter()
            .map(str::to_owned)
            .collect();
        let near = Near::get(&self.from, &storages, printer).await?;
        let extraction = Extraction {
            near: &near,
            to: &self.files.dump,
            to_time: self.args.to_time,
            databases: &databases,
        };
        let backup = extraction
            .run(site, &beside, self.request.pod_timeout, printer)
            .await?;
        self.own_files.push(self.files.dump.clone());
        Ok(Source::Dump(self.files.dump.clone(), Some(backup)))
    }

    /// A local backup that is missing or damaged.
    fn unusable(&self, failure: Failure) -> Failure {
        match self.from {
            Place::Local(_) if failure.kind != Kind::Interrupted => {
                Failure::new(Kind::Refused, failure.message)
                    .hint("choose another backup; nothing was changed")
            }
            _ => failure,
        }
    }

    async fn situation(
        &self,
        site: &Site<'_>,
        seen: &Snapshot,
        server: Ordinal,
        source: Source,
    ) -> Result<Situation, Failure> {
        let folds_names = seen.members[&server]
            .server
            .known()
            .is_ok_and(|server| server.folds_names);
        let mut selection = self.args.selection();
        if folds_names {
            selection = selection.in_lower_case();
        }
        let read_options = ReadOptions {
            default_database: selection.default_database().to_owned(),
            folds_names,
        };

        let (file, inventory, dump) = match source {
            Source::Dump(file, _) => {
                let (inventory, dump) = self.read(&file, &read_options).await?;
                (absolute(&file)?, inventory, dump)
            }
            Source::Forecast(backup) => (
                String::new(),
                Arc::new(forecast_inventory(&backup, &selection)),
                backup.dump,
            ),
        };
        let names: Vec<&str> = inventory
            .databases
            .keys()
            .chain(&selection.into)
            .map(String::as_str)
            .collect();
        let survey = survey(&site.api, seen, server, &names)
            .await
            .map_err(|denied| {
                let why = Why::from(denied);
                Failure::new(
                    Kind::Unobserved,
                    format!(
                        "the databases of {} cannot be listed: {why}",
                        seen.pod_name(server)
                    ),
                )
            })?;

        let id: String = site.process.session().chars().take(ID_LENGTH).collect();
        let scope = Scope::new(&id, &selection, &inventory, &survey).map_err(|error| {
            Failure::new(
                Kind::Usage,
                format!("{} cannot be restored: {error}", self.args.from),
            )
        })?;
        Ok(Situation {
            file,
            dump,
            read_options,
            inventory,
            survey,
            selection,
            scope,
        })
    }

    async fn read(
        &self,
        file: &Path,
        options: &ReadOptions,
    ) -> Result<(Arc<Inventory>, Dump), Failure> {
        let unusable = |reason: String| {
            Failure::new(
                Kind::Other,
                format!("{} cannot be restored: {reason}", self.args.from),
            )
            .and("nothing was changed")
        };
        let (inventory, dump) = scan(file, options)
            .await
            .map_err(|error| unusable(error.to_string()))?;
        match &inventory.loads_file {
            Some(at) => Err(unusable(format!(
                "LOAD DATA in {at} reads a file that the server does not have"
            ))),
            None => Ok((inventory, dump)),
        }
    }
}
