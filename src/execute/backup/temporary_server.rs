//! A temporary server that runs on a backup in a helper pod. It proves that the backup can be
//! restored, and can dump parts of it. No client can reach the server, and it belongs to no
//! cluster.

use std::cell::OnceCell;
use std::convert::Infallible;
use std::time::Duration;

use super::dump_script::RUN_DUMP_SCRIPT;
use api::exec::in_pod::{self, PodScriptError};
use api::exec::transfer::find_reported_value;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::backup::source::CatchUpTarget;
use diagnose::backup::trial_load::DEFAULT_DATABASE;
use diagnose::manifests::helper::{
    BACKUPS_MOUNT_PATH, HELPER_CONTAINER_NAME, SUCCESSOR_CONTAINER_NAME, TEMPORARY_SERVER_PATH,
};
use diagnose::manifests::helper::{DATADIR_FILE_SHELL_FUNCTIONS, LAUNCH_SHELL_FUNCTIONS};
use diagnose::manifests::helper::{SERVER_SCRIPT, SHARED_SHELL_FUNCTIONS};
use model::backup::place::{BackupLocation, PvcPath};
use model::backup::recipe::DUMP_SCRIPT;
use model::backup::{BackupContents, BackupCreationMethod, BackupDescription};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Pod;
use model::names::Ordinal;
use observe::progress::run_long_script;

use crate::relay::{MissingPodIp, RelayEndpoint, relay_between_pods};
use crate::replication::seed::PHYSICAL_COPY_SCRIPT;

pub use super::temporary_server_error::TemporaryServerError;
use super::temporary_server_input::BackupInput;
pub use super::temporary_server_input::LoadedDump;
use super::{LOAD_SQL_SCRIPT, SEND_BACKUP_SCRIPT, read_server_contents};

const UNPACK_SCRIPT: &str = include_str!("unpack.sh");

/// The program that compresses SQL sent between pods. It is gzip, because every image has that.
const RELAY_COMPRESSOR: &str = "gzip";

/// A helper pod that runs a MariaDB server on a restored backup.
pub struct TemporaryServer {
    /// An API client that logs in without a password, because the temporary server has none.
    api: Api,
    pub pod: PodRef,
    pub ip: String,
    /// The path of the cluster's data directory. It is set only if the restored files will be
    /// copied to the cluster.
    pub(crate) cluster_datadir: Option<String>,
    /// The database to load into if the dump names none.
    pub default_database: String,
    /// The result of loading a logical backup. It is set once the server has started and loaded the
    /// dump.
    pub loaded_dump: OnceCell<LoadedDump>,
}

/// The result of reading every table of a temporary server.
pub struct TableCheckResult {
    /// The number of tables, including the system tables.
    pub table_count: u64,
    pub row_count: u64,
    /// The Galera or GTID position in the restored files.
    pub position: Option<String>,
}

impl TemporaryServer {
    /// Creates the handle for a temporary server in the helper pod `pod`.
    ///
    /// # Errors
    /// If the pod has no IP address.
    pub fn new(api: &Api, pod: Pod) -> Result<Self, MissingPodIp> {
        let ip = pod.ip.ok_or_else(|| MissingPodIp {
            pod: pod.name.clone(),
        })?;
        let pod = PodRef {
            namespace: api.namespace().to_owned(),
            name: pod.name,
            container: HELPER_CONTAINER_NAME.to_owned(),
        };

        Ok(Self {
            api: api.without_password(),
            pod,
            ip,
            cluster_datadir: None,
            default_database: DEFAULT_DATABASE.to_owned(),
            loaded_dump: OnceCell::new(),
        })
    }

    #[must_use]
    pub const fn api(&self) -> &Api {
        &self.api
    }

    /// The server in the pod's second container, which has the same files.
    pub(crate) fn successor(&self) -> Self {
        Self {
            api: self.api.clone(),
            pod: PodRef {
                container: SUCCESSOR_CONTAINER_NAME.to_owned(),
                ..self.pod.clone()
            },
            ip: self.ip.clone(),
            cluster_datadir: None,
            default_database: self.default_database.clone(),
            loaded_dump: OnceCell::new(),
        }
    }

    /// A helper container ends when no command has run in it for a minute.
    pub async fn keep_successor_running(&self) -> Infallible {
        let successor = self.successor();
        loop {
            tokio::time::sleep(Duration::from_secs(10)).await;
            let script = successor.build_script(&[], "stay");
            successor.run_script(&script).await.ok();
        }
    }

    /// Restores the backup and starts the server on it.
    pub async fn start(
        &self,
        backup: &BackupDescription,
        place: &BackupLocation,
    ) -> Result<(), TemporaryServerError> {
        let function = match backup.method {
            BackupCreationMethod::Logical => "start_empty",
            BackupCreationMethod::Physical => "start_copy",
            BackupCreationMethod::Snapshot => "start_snapshot",
            BackupCreationMethod::Offline => "start_archive",
        };

        self.restore_with_shell_function(backup, place, function)
            .await
    }

    /// Extracts a physical backup and applies its redo log.
    pub async fn prepare_physical_backup(
        &self,
        backup: &BackupDescription,
        place: &BackupLocation,
    ) -> Result<(), TemporaryServerError> {
        self.restore_with_shell_function(backup, place, "prepare_copy")
            .await
    }

    async fn restore_with_shell_function(
        &self,
        backup: &BackupDescription,
        place: &BackupLocation,
        function: &str,
    ) -> Result<(), TemporaryServerError> {
        // If the backup does not record lower_case_table_names, the configuration of the cluster
        // decides.
        let is_described = backup.file.sha256.is_some()
            && backup.method != BackupCreationMethod::Offline
            || backup.method == BackupCreationMethod::Snapshot && backup.origin.is_some();
        let lower_case_table_names = if is_described {
            backup.contents.lower_case_table_names.to_string()
        } else {
            String::new()
        };

        let settings = [
            ("lower", lower_case_table_names.as_str()),
            (
                "pod",
                backup.origin.as_ref().map_or("", |origin| &origin.pod),
            ),
            (
                "datadir_of_cluster",
                self.cluster_datadir.as_deref().unwrap_or_default(),
            ),
        ];

        let input = match place {
            BackupLocation::Local(path) => BackupInput::Local(path),
            BackupLocation::Pvc(PvcPath {
                path: Some(file), ..
            }) => BackupInput::MountedPath(format!("{BACKUPS_MOUNT_PATH}/{file}")),
            BackupLocation::Snapshot(_) => {
                self.run_script(&self.build_script(&settings, function))
                    .await?;
                return Ok(());
            }
            _ => {
                return Err(TemporaryServerError::BackupNotCopied {
                    location: place.to_string(),
                });
            }
        };

        if backup.method != BackupCreationMethod::Logical {
            return Box::pin(self.unpack_files(&input, &backup.file, &settings, function)).await;
        }

        self.run_script(&self.build_script(&settings, function))
            .await?;
        let loaded = Box::pin(self.load_dump(&input, &backup.file)).await?;
        self.loaded_dump.get_or_init(|| loaded);
        Ok(())
    }

    /// Returns notes for the user about the loaded dump, such as views that could not be tested.
    #[must_use]
    pub fn notes_on_loaded_dump(&self) -> Vec<String> {
        let Some(loaded) = self.loaded_dump.get() else {
            return Vec::new();
        };

        let mut messages = Vec::new();
        if loaded.uses_default_database {
            messages.push(format!(
                "the file names no database: it was loaded as {}",
                self.default_database
            ));
        }
        for view in &loaded.rejected_views {
            messages.push(format!(
                "the view {} was not tested: it uses objects that the backup does not contain",
                view.name
            ));
        }

        messages
    }

    /// Lists the databases of the temporary server.
    pub async fn read_contents(&self) -> Result<BackupContents, ChangeFailure> {
        read_server_contents(&self.api, &self.pod, &CatchUpTarget::Nothing).await
    }

    /// Reads every table, and counts tables and rows.
    ///
    /// # Errors
    /// If a table is damaged.
    pub async fn check_tables(&self) -> Result<TableCheckResult, TemporaryServerError> {
        let output = self.run_script(&self.build_script(&[], "check")).await?;
        let parse_count = |counted_items| {
            find_reported_value(&output, counted_items)
                .and_then(|count| count.parse().ok())
                .ok_or(TemporaryServerError::CountMissing { counted_items })
        };

        Ok(TableCheckResult {
            table_count: parse_count("tables")?,
            row_count: parse_count("rows")?,
            position: find_reported_value(&output, "position").map(str::to_owned),
        })
    }

    /// Runs the shell function `function` on a cluster member, and loads the SQL that it produces
    /// into the temporary server. Returns the messages that the function printed.
    pub(crate) async fn load_from_member(
        &self,
        api: &Api,
        snapshot: &Snapshot,
        ordinal: Ordinal,
        extra_settings: &[(&str, &str)],
        function: &str,
    ) -> Result<String, TemporaryServerError> {
        let pod = PodRef::for_member(snapshot, ordinal);
        let ip = snapshot
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref()?.ip.as_deref());

        let extra_settings = [extra_settings, &[("packer", RELAY_COMPRESSOR)]].concat();
        let sender = RelayEndpoint {
            pod: &pod,
            ip: ip.ok_or_else(|| MissingPodIp {
                pod: pod.name.clone(),
            })?,
            script: in_pod::build_sql_script(
                api,
                &pod,
                &extra_settings,
                &[
                    SHARED_SHELL_FUNCTIONS,
                    PHYSICAL_COPY_SCRIPT,
                    SEND_BACKUP_SCRIPT,
                    DUMP_SCRIPT,
                    RUN_DUMP_SCRIPT,
                ],
                function,
            ),
        };
        let receiver = RelayEndpoint {
            pod: &self.pod,
            ip: &self.ip,
            script: self.build_script(&[("packer", RELAY_COMPRESSOR)], "load"),
        };

        Ok(relay_between_pods(&self.api, &sender, &receiver).await?.0)
    }

    pub(crate) fn build_script(&self, extra_settings: &[(&str, &str)], function: &str) -> String {
        in_pod::build_sql_script(
            &self.api,
            &self.pod,
            &[&[("volume", TEMPORARY_SERVER_PATH)], extra_settings].concat(),
            &[
                LOAD_SQL_SCRIPT,
                DATADIR_FILE_SHELL_FUNCTIONS,
                UNPACK_SCRIPT,
                LAUNCH_SHELL_FUNCTIONS,
                SERVER_SCRIPT,
            ],
            function,
        )
    }

    pub async fn run_script(&self, script: &str) -> Result<String, PodScriptError> {
        run_long_script(&self.api, &self.pod, script).await
    }
}
