//! Restores a backup on a temporary server.

use std::time::Instant;

use api::permission::MayBeForbidden as _;
use execute::backup::storage::Storage as _;
use execute::backup::storage::pvc::PvcStorage;
use execute::backup::temporary_server::{TemporaryServer, TemporaryServerError};
use model::backup::BackupDescription;
use model::backup::place::BackupLocation;
use model::failure::Failure;

use super::accessible::AccessibleBackup;
use super::cluster::ClusterHandle;
use crate::flags::backup::HelperPodArgs;
use crate::output::Printer;

/// A restore of a backup on a temporary server in a helper pod.
pub struct TemporaryServerRestore<'a> {
    pub backup: &'a AccessibleBackup,
    /// Whether to start a server on the restored files. If not, the backup is only unpacked and
    /// prepared.
    pub should_start_server: bool,
    /// The database into which a dump is loaded if the dump does not name one.
    pub default_database: Option<&'a str>,
    /// The image of a second container, whose server can take over the restored files.
    pub successor_image: Option<&'a str>,
    /// A callback that rejects the backup if its description shows that the command cannot use it.
    pub validate_description: &'a dyn Fn(&BackupDescription) -> Result<(), Failure>,
}

impl TemporaryServerRestore<'_> {
    /// Restores the backup on a temporary server, and runs `work` with that server. Returns the
    /// backup's description, the duration of the restore in seconds, and the result of `work`.
    pub async fn run<T>(
        self,
        cluster: &ClusterHandle<'_>,
        helper_args: &HelperPodArgs,
        printer: &mut Printer,
        work: impl AsyncFnOnce(&TemporaryServer, &BackupDescription, &mut Printer) -> Result<T, Failure>,
    ) -> Result<(BackupDescription, u64, T), Failure> {
        let place = &self.backup.readable_location;
        let backup = self.backup.describe(cluster).await?;
        (self.validate_description)(&backup)?;

        printer.print_progress(&format!(
            "starting a helper pod like those of {}",
            cluster.target.name
        ));
        let mut helper = cluster
            .temporary_server_helper(place, &backup, helper_args.image.as_deref())
            .await?;
        if let Some(image) = self.successor_image {
            helper.add_successor_container(image);
        }
        let restore_and_work = |pod| async {
            let mut server = TemporaryServer::new(&cluster.api, pod)?;
            if let Some(name) = self.default_database {
                name.clone_into(&mut server.default_database);
            }
            let working = async {
                let seconds = self.restore(&server, cluster, &backup, printer).await?;
                Ok((seconds, work(&server, &backup, printer).await?))
            };
            tokio::select! {
                result = Box::pin(working) => result,
                never = Box::pin(server.keep_successor_running()), if self.successor_image.is_some() => match never {},
            }
        };

        let (seconds, result) = cluster
            .run_in_helper_pod(helper, helper_args, restore_and_work)
            .await?;
        Ok((backup, seconds, result))
    }

    /// Returns its duration in seconds.
    async fn restore(
        &self,
        server: &TemporaryServer,
        cluster: &ClusterHandle<'_>,
        backup: &BackupDescription,
        printer: &mut Printer,
    ) -> Result<u64, Failure> {
        let place = &self.backup.readable_location;
        if let BackupLocation::Pvc(on_pvc) = place {
            let store = PvcStorage::for_reading(&cluster.api, server.pod.clone())
                .with_pvc_name(&on_pvc.pvc_name);
            store.verify_backup(&place.path(), &mut |_| {}).await?;
        }

        printer.print_progress(&format!(
            "restoring {}, as of {}",
            backup.describe_databases(),
            backup.as_of()
        ));
        let started_at = Instant::now();
        let restore_result = if self.should_start_server {
            server.start(backup, place).await
        } else {
            server.prepare_physical_backup(backup, place).await
        };
        restore_result
            .map_err(|error| explain_restore_error(&error, backup, &cluster.target.name))?;

        for remark in server.notes_on_loaded_dump() {
            printer.print_progress(&remark);
        }
        Ok(started_at.elapsed().as_secs())
    }
}

/// Builds the failure for a backup that a temporary server could not restore. Its hint warns
/// against relying on the backup, except if the backup only needs to be converted, or if a
/// permission is missing.
fn explain_restore_error(
    error: &TemporaryServerError,
    backup: &BackupDescription,
    cluster_name: &str,
) -> Failure {
    if error.needs_conversion() || error.missing_permission().is_some() {
        return error.to_failure();
    }

    let version = backup.origin.as_ref().map_or_else(String::new, |origin| {
        format!(" ({})", origin.server_version)
    });
    Failure::other(error.to_string()).with_hint(format!(
        "if {cluster_name} runs another series than the backup{version}, name an image of that \
         series with --image; otherwise do not rely on this backup"
    ))
}
