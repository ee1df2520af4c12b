//! The steps of a logical restore.

mod capture;
mod in_place;
mod save;
mod session;
mod stage;
pub mod survey;
mod swap;

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use crate::api::transfer::checksum;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::carry_out::act::Hands;
use crate::carry_out::server::told;
use crate::decide::operation::restore::staged::{RestoreStep, StagedRestore, StepResult};
use crate::decide::operation::task::Task;
use crate::decide::restore::job::{RestoreJob, TemporarySetting};
use crate::decide::restore::script::{Pass, Translator};
use crate::decide::restore::swap::Marker;
use crate::model::backup::Dump;
use crate::model::dump::inventory::Inventory;
use crate::model::dump::{DumpError, ReadOptions, Sql};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::process::Clock;

use super::loader::{LoadError, load};
use super::reader::read_dump;
use session::Session;

/// How long replicas may take to apply functions, before their setting is reverted. In seconds.
const REPLICA_TIMEOUT: u32 = 3600;

/// Why a step has not reached its end.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error("a request has failed")]
    Request(Denied),
}

impl From<Denied> for StepError {
    fn from(denied: Denied) -> Self {
        Self::Request(denied)
    }
}

impl From<StepError> for Denied {
    fn from(error: StepError) -> Self {
        match error {
            StepError::Request(denied) => denied,
            StepError::Load(error) => Self::Refused(error.to_string()),
        }
    }
}

/// A restore, and the server that it is loaded into.
struct Restorer<'a> {
    api: &'a Api,
    seen: &'a Snapshot,
    clock: Clock,
    ordinal: Ordinal,
    pod: PodRef,
    job: &'a RestoreJob,
}

impl Hands<'_> {
    /// Carries out one step of a restore through staging databases.
    pub(in crate::carry_out) async fn restore_step(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        step: RestoreStep,
    ) -> Result<StepResult, Denied> {
        let Some(Task::Staging(restore)) = &self.task else {
            return Err(Denied::Refused(
                "the journal describes no restore".to_owned(),
            ));
        };
        let restorer = self.restorer(seen, ordinal, &restore.job);

        match restorer.run(restore, step).await {
            Err(StepError::Load(error @ LoadError::Rejected { .. }))
                if step < RestoreStep::Finish && !swap::is_blocked(&error) =>
            {
                Ok(StepResult::Rejected(
                    restore.job.scope.with_target_names(&error.to_string()),
                ))
            }
            result => result.map_err(Denied::from),
        }
    }

    fn restorer<'a>(
        &'a self,
        seen: &'a Snapshot,
        ordinal: Ordinal,
        job: &'a RestoreJob,
    ) -> Restorer<'a> {
        Restorer {
            api: self.api,
            seen,
            clock: self.clock,
            ordinal,
            pod: PodRef::of(&seen.objects.stateful_set, ordinal),
            job,
        }
    }
}

impl Restorer<'_> {
    async fn run(
        &self,
        restore: &StagedRestore,
        step: RestoreStep,
    ) -> Result<StepResult, StepError> {
        use RestoreStep::{
            Append, Discard, Finish, SaveReplaced, SaveReverted, Stage, Swap, SwapBack,
        };

        let mut session = Session::open(self.api, &self.pod).await?;
        let marker = self.marker(&mut session).await?;
        if matches!(step, Stage | Swap | Append | SwapBack) {
            self.change_settings(|setting| &setting.during).await?;
        }

        let repeat = |earlier| StepResult::ContinueAt(Some(earlier), Vec::new());
        let remarks = match (step, marker) {
            (Stage, Some(_)) | (SaveReverted, None | Some(Marker::Staged)) => Vec::new(),
            (Swap | SaveReplaced | Append, None) => return Ok(repeat(Stage)),
            // Only an earlier attempt of this step may have dropped the marker.
            (Finish, None) if !restore.repeats_finish => return Ok(repeat(Stage)),
            (SaveReplaced | Append | Finish, Some(Marker::Staged)) => {
                return Ok(repeat(Swap));
            }
            (SaveReverted | Discard, Some(Marker::Swapped)) => {
                return Ok(repeat(SwapBack));
            }
            (Stage, None) => self.stage(&mut session).await.map(|()| Vec::new())?,
            (Swap, Some(marker)) => return self.swap(&mut session, marker).await,
            (SaveReplaced, _) => {
                self.save_replaced(&mut session, &restore.file_of(step))
                    .await?
            }
            (Append, _) => self.append(&mut session).await?,
            (SwapBack, marker) => self.swap_back(&mut session, marker).await?,
            (SaveReverted, _) => {
                return Ok(self
                    .save_reverted(&mut session, &restore.file_of(step))
                    .await?);
            }
            (Finish | Discard, _) => {
                self.drop_scratch_databases(&mut session).await?;
                self.revert_settings(&mut session).await?
            }
        };
        Ok(StepResult::Done(remarks))
    }

    /// `None`: the load is not complete, or the scratch databases were dropped.
    async fn marker(&self, session: &mut Session) -> Result<Option<Marker>, Denied> {
        let tables = session.tables(&self.job.scope.control).await?;
        let is_present = |marker: &Marker| tables.iter().any(|table| table == marker.table());
        Ok(Marker::ALL.into_iter().find(is_present))
    }

    /// What the file contains. After a resume it is read again, unless it has changed.
    async fn inventory(&self) -> Result<Arc<Inventory>, LoadError> {
        let RestoreJob {
            file,
            dump,
            read_options,
            inventory,
            ..
        } = self.job;
        match inventory {
            Some(inventory) => Ok(Arc::clone(inventory)),
            None => scan_unchanged(file, dump, read_options).await,
        }
    }

    /// Runs one pass over the file, and then `epilogue` in the same session.
    async fn run_pass(
        &self,
        inventory: &Arc<Inventory>,
        pass: Pass,
        epilogue: Vec<Sql>,
    ) -> Result<(), LoadError> {
        let translator = Translator::new(self.job, inventory, pass);
        if !pass.reads_rows() {
            let mut script = translator.translate_definitions();
            script.extend(epilogue);
            return self.run_script(script).await;
        }

        let statements = read_dump(Path::new(&self.job.file))?.with_options(&self.job.read_options);
        let script = translator
            .translate_file(statements)
            .chain(epilogue.into_iter().map(Ok));
        load(self.api, &self.pod, script).await
    }

    async fn run_script(&self, script: Vec<Sql>) -> Result<(), LoadError> {
        load(self.api, &self.pod, script.into_iter().map(Ok)).await
    }

    /// A server that does not respond is left out.
    async fn change_settings(
        &self,
        value: impl Fn(&TemporarySetting) -> &String,
    ) -> Result<(), Denied> {
        for setting in &self.job.settings {
            let member = self.seen.members.get(&setting.ordinal);
            if member.is_some_and(|member| member.server.known().is_ok()) {
                let pod = PodRef::of(&self.seen.objects.stateful_set, setting.ordinal);
                let statement = format!("SET GLOBAL {} = {}", setting.name, value(setting));
                told(self.api, &pod, &[statement]).await?;
            }
        }
        Ok(())
    }

    /// Reverts the settings once the other servers have applied what required them.
    async fn revert_settings(&self, session: &mut Session) -> Result<Vec<String>, Denied> {
        let others = self
            .job
            .settings
            .iter()
            .filter(|setting| setting.ordinal != self.ordinal);
        let mut remarks = Vec::new();
        for setting in others {
            let pod = PodRef::of(&self.seen.objects.stateful_set, setting.ordinal);
            let member = self.seen.members.get(&setting.ordinal);
            let Some(server) = member.and_then(|member| member.server.known().ok()) else {
                remarks.push(format!(
                    "{} does not respond. Unless it restarts, run SET GLOBAL {} = {} there.",
                    pod.name, setting.name, setting.before
                ));
                continue;
            };

            let is_applying = server
                .channels
                .iter()
                .all(|it| it.runs() && it.delay_seconds == 0);
            let has_applied = if server.galera.is_some() {
                told(
                    self.api,
                    &pod,
                    &["SET SESSION wsrep_sync_wait = 1", "SELECT 1"],
                )
                .await
                .is_ok()
            } else if is_applying {
                let position = session.value("SELECT @@gtid_binlog_pos").await?;
                let waiting = format!("SELECT MASTER_GTID_WAIT('{position}', {REPLICA_TIMEOUT})");
                Session::open(self.api, &pod).await?.value(&waiting).await? == "0"
            } else {
                false
            };
            if !has_applied {
                remarks.push(format!(
                    "{} has not applied the restore yet. If it stops with error 1418, set {} = ON there, and start its replication.",
                    pod.name, setting.name
                ));
            }
        }

        self.change_settings(|setting| &setting.before).await?;
        Ok(remarks)
    }
}

/// Reads a local dump to its end, and returns its size and checksum, too.
///
/// # Errors
/// It cannot be read, or is incomplete.
pub async fn scan(file: &Path, options: &ReadOptions) -> Result<(Arc<Inventory>, Dump), DumpError> {
    let reader = read_dump(file)?.with_options(options);
    let file = file.to_owned();
    let summing = in_background(move || checksum(&mut File::open(file)?));
    let (inventory, sum) = tokio::join!(in_background(|| Inventory::scan(reader)), summing);

    let (size_bytes, sha256) = sum.map_err(|error| DumpError::Unreadable(error.to_string()))?;
    let dump = Dump {
        compression: None,
        size_bytes,
        sha256: Some(sha256),
    };
    Ok((Arc::new(inventory?), dump))
}

/// Reads the dump of a journal, which must be the one that the plan was made for.
async fn scan_unchanged(
    file: &str,
    planned: &Dump,
    options: &ReadOptions,
) -> Result<Arc<Inventory>, LoadError> {
    let (inventory, dump) = scan(Path::new(file), options).await?;
    if dump.sha256 != planned.sha256 {
        return Err(
            DumpError::Unreadable(format!("{file} has changed since the restore began")).into(),
        );
    }
    Ok(inventory)
}

/// Runs work that may take minutes on a thread of its own, so that heartbeat and Ctrl-C keep working.
async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || sender.send(work()));
    receiver.await.expect("the thread sends its result")
}
