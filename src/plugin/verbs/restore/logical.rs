//! Prepares the `restore` of a dump: gets it as a local file, reads it, and lists what the cluster
//! already has.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::PodRef;
use api::process::{Process, run_until_interrupted};
use diagnose::report::command::NextCommand;
use diagnose::report::refusal::Refusal;
use execute::backup::storage::local::{PartialFile, remove_local_backup};
use execute::client_site::ClientTarget;
use execute::restore::scan_dump;
use execute::restore::survey::{find_unknown_collations, read_default_collations, survey_cluster};
use execute::restore::writers::find_endangered_clients;
use model::backup::encryption::KeySource;
use model::backup::format::FileFormat;
use model::backup::place::BackupLocation;
use model::backup::{BackupCreationMethod, BackupDescription, BackupFileInfo};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::failure::{Exit, Failure, FailureKind};
use model::names::{Ordinal, Target};
use model::version::Version;
use observe::ObserveOptions;
use plan::lifecycle::intent::Intent;
use plan::operations::restore::logical::forecast::predict_dump_inventory;
use plan::operations::restore::logical::job::RestoreInputs;
use plan::operations::restore::logical::load_plan::load_program;
use plan::operations::restore::logical::scope::RestoreScope;
use plan::operations::restore::{RestoreRequest, choose_restore_server};
use sql::dump::DumpReadOptions;
use sql::dump::inventory::DumpInventory;
use sql::quote::shell_join;

use super::args::RestoreArgs;
use super::{absolute_path_string, ensure_binlogs_cover_time, run_restore_operation};
use crate::common::backup::accessible::AccessibleBackup;
use crate::common::backup::cluster::ClusterHandle;
use crate::common::backup::new_file::ensure_can_create_file;
use crate::common::context::CommandContext;
use crate::flags::backup::HelperPodArgs;
use crate::flags::global::GlobalArgs;
use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::verbs::backup::extract::DumpExtraction;

/// The length of the id in the names of a restore's temporary databases.
const RESTORE_ID_LENGTH: usize = 6;

pub(super) fn run_logical_restore(args: &RestoreArgs, context: &mut CommandContext) -> Exit {
    let mut temporary_files = Vec::new();
    let prepare = async |context: &mut CommandContext| {
        let (global, process) = (&context.global, &mut context.process);
        let files = LocalRestoreFiles::from_args(args, process)?;
        let mut preparation = LogicalRestorePreparation {
            global,
            args,
            backup_location: spool_stdin(args, &files, process, &mut temporary_files)?,
            files,
            temporary_files: &mut temporary_files,
            later_time_note: None,
            key_source: None,
        };
        let named = args.cluster_change.target.as_ref();
        let site = ClusterHandle::find(global, named, None, process).await?;
        let preparing = preparation.prepare_request(&site, None, &mut context.printer);
        let request = Box::pin(preparing).await?;
        Ok((Intent::LogicalRestore(Box::new(request)), Some(site.api)))
    };
    let (exit, may_be_resumed) = run_restore_operation(prepare, args, context);

    for file in &temporary_files {
        if may_be_resumed {
            super::announce_kept_file(&file.display(), &mut context.printer);
        } else {
            remove_local_backup(file);
        }
    }
    exit
}

/// The local files that a restore writes.
#[derive(Clone)]
pub struct LocalRestoreFiles {
    pre_restore_backup_path: PathBuf,
    /// The path for a local dump file, if the backup must first be converted or downloaded.
    pub dump_path: PathBuf,
    /// Opens that file, if it is encrypted.
    pub dump_secret: Option<String>,
}

impl LocalRestoreFiles {
    pub fn from_args(args: &RestoreArgs, process: &Process) -> Result<Self, Failure> {
        if args.replicas.is_some() {
            return Err(Failure::usage("--replicas requires --method physical"));
        }

        let time = process.clock.now().strftime("%Y%m%dT%H%M%SZ");
        let name = if args.reads_stdin() {
            "stdin".to_owned()
        } else {
            args.from.local_file_name()
        };

        let default_name = PathBuf::from(format!("{name}.before-{time}.sql.zst"));
        let pre_restore_backup_path = match (&args.save_to, &args.from) {
            (Some(file), _) => file.clone(),
            // A file in the folder, as with `--from .`, would become a part of the dump.
            (None, BackupLocation::Local(folder)) if folder.file_name().is_none() => {
                folder.join(format!("../dump.before-{time}.sql.zst"))
            }
            (None, BackupLocation::Local(backup)) if is_directory_writable(backup) => {
                backup.with_file_name(default_name)
            }
            (None, _) => default_name,
        };
        ensure_can_create_file(&pre_restore_backup_path)?;
        FileFormat::from_file_name(&pre_restore_backup_path.to_string_lossy())
            .map_err(|error| Failure::usage(error.to_string()))?;
        if args.cluster_change.write.dry_run == DryRun::None
            && !is_directory_writable(&pre_restore_backup_path)
        {
            let failure = Failure::usage(format!(
                "{} cannot be written",
                pre_restore_backup_path.display()
            ));
            return Err(failure.with_hint("name a file for what is replaced with --save-to"));
        }

        let dump_path = pre_restore_backup_path.with_file_name(format!("{name}.dump-{time}"));
        Ok(Self {
            pre_restore_backup_path,
            dump_path,
            dump_secret: None,
        })
    }
}

fn is_directory_writable(file: &Path) -> bool {
    tempfile::tempfile_in(file.with_file_name(".")).is_ok()
}

/// Returns the location of the backup. A backup on stdin is first copied to a file, because it is
/// read several times.
fn spool_stdin(
    args: &RestoreArgs,
    files: &LocalRestoreFiles,
    process: &mut Process,
    temporary_files: &mut Vec<PathBuf>,
) -> Result<BackupLocation, Failure> {
    if !args.reads_stdin() {
        return Ok(args.from.clone());
    }
    if !args.cluster_change.write.yes && args.cluster_change.write.dry_run == DryRun::None {
        let failure = Failure::usage("with --from -, stdin cannot confirm the plan");
        return Err(failure.with_hint("read the plan with --dry-run, then add --yes"));
    }

    let file = files
        .dump_path
        .with_extension(format!("stdin-{}", process.session()));
    let copied = PartialFile::create(&file).and_then(|mut part| {
        std::io::copy(&mut process.stdin, &mut part.file)?;
        part.commit()
    });
    copied.map_err(|error| {
        Failure::other(format!(
            "stdin cannot be copied to {}: {error}",
            file.display()
        ))
    })?;

    temporary_files.push(file.clone());
    Ok(BackupLocation::Local(file))
}

/// The input of a logical restore: a dump file, or only the description of a backup.
pub enum RestoreSource {
    Dump(PathBuf, Option<BackupDescription>),
    /// Only the description of the backup, without a dump. This is used in a dry run, which neither
    /// converts a physical backup nor applies binary logs.
    DescriptionOnly(BackupDescription),
}

impl RestoreSource {
    /// Prepares the restore of a dump that the caller has made, or is about to make.
    pub async fn into_request(
        self,
        global: &GlobalArgs,
        args: &RestoreArgs,
        files: &LocalRestoreFiles,
        site: &ClusterHandle<'_>,
        printer: &mut Printer,
    ) -> Result<RestoreRequest, Failure> {
        let mut preparation = LogicalRestorePreparation {
            global,
            args,
            backup_location: args.from.clone(),
            files: files.clone(),
            temporary_files: &mut Vec::new(),
            later_time_note: None,
            key_source: None,
        };
        Box::pin(preparation.prepare_request(site, Some(self), printer)).await
    }

    const fn description(&self) -> Option<&BackupDescription> {
        match self {
            Self::Dump(_, backup) => backup.as_ref(),
            Self::DescriptionOnly(backup) => Some(backup),
        }
    }
}

struct LogicalRestorePreparation<'a> {
    later_time_note: Option<String>,
    key_source: Option<String>,
    global: &'a GlobalArgs,
    args: &'a RestoreArgs,
    backup_location: BackupLocation,
    files: LocalRestoreFiles,
    /// Local copies and extracts of the backup. They are deleted at the end, unless `operation
    /// resume` may need them.
    temporary_files: &'a mut Vec<PathBuf>,
}

impl LogicalRestorePreparation<'_> {
    async fn prepare_request(
        &mut self,
        site: &ClusterHandle<'_>,
        source: Option<RestoreSource>,
        printer: &mut Printer,
    ) -> Result<RestoreRequest, Failure> {
        let process = site.process;
        let observe_options = ObserveOptions::new(self.global.pod_timeout, process.clock);
        let snapshot = observe::observe_cluster(&site.api, &site.target, observe_options).await?;

        let mut backup_description = None;
        let mut endangered_clients = None;
        let dump_and_cluster_contents = match choose_restore_server(&snapshot) {
            Err(refusal) => Err(refusal),
            Ok(server) => {
                // `copy` brings its source, and compares the definitions afterwards.
                let may_substitute = source.is_none();
                let source = match source {
                    Some(source) => source,
                    None => Box::pin(self.fetch_restore_source(site, printer)).await?,
                };
                backup_description = source.description().cloned();
                let reading = self.inspect_dump_and_server(site, &snapshot, server, source);
                let mut inputs = run_until_interrupted(process.signals, Box::pin(reading)).await?;
                let mut refusal = None;
                if may_substitute {
                    let series =
                        |version: &str| version.parse().ok().as_ref().map(Version::series_numbers);
                    let origin = backup_description
                        .as_ref()
                        .and_then(|it| it.origin.as_ref());
                    let own =
                        responding_server(&snapshot, server).map(|it| it.version.series_numbers());
                    let is_same_series = origin.is_some_and(|it| series(&it.server_version) == own);
                    let substituting =
                        self.substitute(site, (&snapshot, server), &mut inputs, is_same_series);
                    refusal =
                        run_until_interrupted(process.signals, Box::pin(substituting)).await?;
                    // The cluster's own backup brings back only what it has had.
                    let Target { namespace, name } = &site.target;
                    if origin.is_none_or(|it| (&it.namespace, &it.name) != (namespace, name)) {
                        let mut tables = inputs.other_engine_tables();
                        tables.retain(|it| !inputs.replaces_its_like(it));
                        let unreplicated =
                            inputs.ensure_replicated((&snapshot, server), &tables).err();
                        refusal = refusal
                            .or_else(|| Some(self.repeat_with(unreplicated?, site, "--to-innodb")));
                    }
                }
                inputs.convert_engines();
                let search = find_endangered_clients(&site.api, (&snapshot, server), &inputs);
                endangered_clients =
                    run_until_interrupted(process.signals, Box::pin(search)).await?;
                refusal.map_or(Ok(inputs), Err)
            }
        };

        let (backup_source_name, backup_time) = match backup_description
            .as_ref()
            .filter(|backup| backup.origin.is_some())
        {
            Some(backup) => (
                backup.describe_cluster(),
                self.args.to_time.unwrap_or(backup.as_of()).to_string(),
            ),
            None if self.args.reads_stdin() => ("the dump on stdin".to_owned(), String::new()),
            None => (self.args.from.to_string(), String::new()),
        };
        Ok(RestoreRequest {
            backup_selection_flags: format!(" {}", shell_join(&self.arguments())),
            backup_source_name,
            backup_time,
            backup_description,
            key_source: self.key_source.clone(),
            pre_restore_dump_path: absolute_path_string(&self.files.pre_restore_backup_path)?,
            dump_and_cluster_contents,
            endangered_clients,
        })
    }

    /// The arguments that select the backup and its parts.
    fn arguments(&self) -> Vec<String> {
        let mut words = vec!["--from".to_owned(), self.args.from.to_string()];
        if let Some(key) = &self.args.decrypt_with {
            words.extend(["--decrypt-with".to_owned(), key.to_string()]);
        }
        words.extend(self.args.selection().to_arguments());
        words
    }

    async fn substitute(
        &self,
        site: &ClusterHandle<'_>,
        (snapshot, server): (&Snapshot, Ordinal),
        inputs: &mut RestoreInputs,
        is_same_series: bool,
    ) -> Result<Option<Refusal>, Failure> {
        let pod = PodRef::for_member(snapshot, server);
        let unreadable = |why| {
            Failure::unobserved(format!(
                "the collations of {} cannot be read: {why}",
                pod.name
            ))
        };
        let unknown = find_unknown_collations(&site.api, &pod, inputs.collations())
            .await
            .map_err(unreadable)?;
        let mut defaults = None;
        if !is_same_series && inputs.may_need_adapting() {
            defaults = Some(
                read_default_collations(&site.api, &pod)
                    .await
                    .map_err(unreadable)?,
            );
        }
        let refusal = inputs
            .substitute((snapshot, server), &unknown, defaults.as_ref())
            .err();
        if unknown.values().any(Option::is_none) {
            return Ok(refusal);
        }
        Ok(refusal.map(|it| self.repeat_with(it, site, "--map-collations")))
    }

    /// Adds this command with a further flag.
    fn repeat_with(&self, refusal: Refusal, site: &ClusterHandle<'_>, flag: &str) -> Refusal {
        if self.args.reads_stdin() {
            return refusal;
        }
        let mut words = vec!["restore".to_owned(), site.target.name.clone()];
        words.extend(self.arguments());
        words.extend(self.args.to_time.map(|time| format!("--to-time={time}")));
        words.extend(
            self.args
                .save_to
                .iter()
                .map(|file| format!("--save-to={}", file.display())),
        );
        words.push(flag.to_owned());
        refusal.with_command(NextCommand::from_words(words))
    }

    async fn fetch_restore_source(
        &mut self,
        site: &ClusterHandle<'_>,
        printer: &mut Printer,
    ) -> Result<RestoreSource, Failure> {
        let beside = HelperPodArgs {
            timeout: self.args.cluster_change.write.timeout,
            ..HelperPodArgs::default()
        };
        let storages = site.storage_opener(&beside);
        let is_sql = match (
            &self.backup_location,
            storages
                .describe_with_later_time(&self.backup_location)
                .await,
        ) {
            (_, Ok((backup, note))) => {
                self.later_time_note = note.filter(|_| self.args.to_time.is_none());
                let key = storages.key_for(&self.backup_location, Some(&backup));
                if let Some(key) = key.await? {
                    self.encrypt_saved_data_with(&key.source)?;
                }
                if backup.is_incomplete {
                    let parts = backup.omissions.join("; ");
                    printer.print_progress(&format!(
                        "warning: the backup is incomplete: it lacks {parts}"
                    ));
                }
                backup.method == BackupCreationMethod::Logical
            }
            // Reading the file gives a more precise error, unless it is a directory.
            (BackupLocation::Local(file), Err(failure))
                if !file.is_dir()
                    && ![FailureKind::Usage, FailureKind::Refused].contains(&failure.kind) =>
            {
                true
            }
            (_, Err(failure)) => return Err(failure),
        };

        if is_sql && self.args.to_time.is_none() {
            let folder = self.files.dump_path.with_file_name("");
            let local = storages
                .fetch_local_backup(&self.backup_location, &folder, printer)
                .await;
            let mut local = local.map_err(|failure| self.refuse_unusable_backup(failure))?;
            if local.is_temporary {
                self.temporary_files.push(local.path.clone());
            }
            local.keep_on_disk();
            return Ok(RestoreSource::Dump(
                local.path.clone(),
                local.description.take(),
            ));
        }

        if self.args.cluster_change.write.dry_run != DryRun::None {
            let backup = storages
                .read_backup_description(&self.backup_location)
                .await?;
            ensure_binlogs_cover_time(site, self.global, self.args, printer).await?;
            return Ok(RestoreSource::DescriptionOnly(backup));
        }

        let selection = self.args.selection();
        let databases: Vec<String> = selection
            .named_databases()
            .into_iter()
            .map(str::to_owned)
            .collect();
        let local_copy =
            AccessibleBackup::prepare(&self.backup_location, &storages, printer).await?;
        let extraction = DumpExtraction {
            backup: &local_copy,
            output_path: &self.files.dump_path,
            recovery_target_time: self.args.to_time,
            databases: &databases,
        };
        let backup = extraction
            .run(site, &beside, self.global.pod_timeout, printer)
            .await?;
        self.temporary_files.push(self.files.dump_path.clone());
        Ok(RestoreSource::Dump(
            self.files.dump_path.clone(),
            Some(backup),
        ))
    }

    fn encrypt_saved_data_with(&mut self, key: &KeySource) -> Result<(), Failure> {
        self.key_source = Some(match key {
            KeySource::File(path) => absolute_path_string(path)?,
            other => other.to_string(),
        });
        if self.args.save_to.is_none() {
            (self.files.pre_restore_backup_path.as_mut_os_string()).push(".age");
        }
        Ok(())
    }

    /// Turns the failure to read a missing or damaged local backup into a refusal.
    fn refuse_unusable_backup(&self, failure: Failure) -> Failure {
        match self.backup_location {
            BackupLocation::Local(_) if failure.kind != FailureKind::Interrupted => {
                Failure::refused(failure.message)
                    .with_hint("choose another backup; nothing was changed")
            }
            _ => failure,
        }
    }

    async fn inspect_dump_and_server(
        &self,
        site: &ClusterHandle<'_>,
        snapshot: &Snapshot,
        server: Ordinal,
        source: RestoreSource,
    ) -> Result<RestoreInputs, Failure> {
        let has_case_insensitive_names = snapshot.members[&server]
            .server
            .as_result()
            .is_ok_and(|server| server.has_case_insensitive_names);
        let mut selection = self.args.selection();
        if has_case_insensitive_names {
            selection = selection.into_lower_case();
        }
        let read_options = DumpReadOptions {
            default_database: selection.default_database().to_owned(),
            has_case_insensitive_names,
            file_secret: self.files.dump_secret.clone(),
            ..DumpReadOptions::default()
        };

        let backup_time = source
            .description()
            .filter(|it| it.origin.is_some())
            .map(BackupDescription::as_of);
        let (dump_path, inventory, dump) = match source {
            RestoreSource::Dump(file, _) => {
                let (inventory, dump) = self.scan_dump(&file, &read_options).await?;
                (absolute_path_string(&file)?, inventory, dump)
            }
            RestoreSource::DescriptionOnly(backup) => (
                String::new(),
                Arc::new(predict_dump_inventory(&backup, &selection)),
                backup.file,
            ),
        };

        let names: Vec<&str> = inventory
            .databases
            .keys()
            .chain(&selection.target_database)
            .map(String::as_str)
            .collect();
        let pre_restore_state = survey_cluster(
            &site.api,
            snapshot,
            server,
            &names,
            inventory.has_masked_emojis(),
        )
        .await
        .map_err(|denied| {
            Failure::unobserved(format!(
                "the databases of {} cannot be listed: {denied}",
                snapshot.pod_name(server)
            ))
        })?;

        let id: String = site
            .process
            .session()
            .chars()
            .take(RESTORE_ID_LENGTH)
            .collect();
        let scope = RestoreScope::new(&id, &selection, &inventory, &pre_restore_state).map_err(
            |error| Failure::usage(format!("{} cannot be restored: {error}", self.args.from)),
        )?;
        let target = ClientTarget {
            api: &site.api,
            snapshot,
            member: server,
            clock: site.process.clock,
            databases: &[],
        };
        let program = load_program(&scope, &inventory);
        if let Some(measured) = target
            .measure(program)
            .await
            .map_err(|it| Failure::unobserved(it.to_string()))?
        {
            let fits = measured.memory.ensure_server_survives(program, false);
            fits.map_err(|it| {
                Failure::refused(format!("{} has {} that {it}", self.args.from, it.cause()))
                    .with_detail("nothing was changed")
            })?;
        }
        Ok(RestoreInputs {
            is_new_installation: backup_time
                .zip(pre_restore_state.created_at)
                .is_some_and(|(backup, created)| backup < created),
            later_time_note: self.later_time_note.clone(),
            dump_path,
            dump,
            read_options,
            inventory,
            pre_restore_state,
            selection,
            scope,
        })
    }

    async fn scan_dump(
        &self,
        file: &Path,
        options: &DumpReadOptions,
    ) -> Result<(Arc<DumpInventory>, BackupFileInfo), Failure> {
        let cannot_restore = |reason: String| {
            Failure::other(format!("{} cannot be restored: {reason}", self.args.from))
                .with_detail("nothing was changed")
        };

        let (inventory, dump) = scan_dump(file, options)
            .await
            .map_err(|error| cannot_restore(error.to_string()))?;
        match &inventory.first_load_data {
            Some(at) => Err(cannot_restore(format!(
                "LOAD DATA in {at} reads a file that the server does not have"
            ))),
            None => Ok((inventory, dump)),
        }
    }
}
