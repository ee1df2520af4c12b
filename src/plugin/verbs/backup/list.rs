//! The `backup list` command.

pub mod args;

use futures::future::try_join_all;

use api::lookup::workloads::list_workloads;
use api::objects::NamespaceScope;
use api::process::{Process, run_async};
use execute::backup::storage::Storage;
use model::backup::place::BackupLocation;
use model::cluster::peer_sets::without_declared_peers;
use model::failure::{Exit, Failure};
use model::kubernetes::Workload;
use model::kubernetes::target_name::TargetName;
use model::names::Target;
use observe::objects::cron_jobs::list_backup_cron_jobs;
use observe::{ObserveOptions, observe_with_journal};

use self::args::BackupListArgs;
use super::screen::BackupList;
use super::show::screen::BackupSummary;
use crate::common::backup::cluster::connect_to_api;
use crate::common::backup::storages::{StorageAccess, StorageOpener};
use crate::common::cluster::select_target;
use crate::common::context::CommandContext;
use crate::flags::global::GlobalArgs;

/// Runs `backup list`.
pub fn run_backup_list(
    args: &BackupListArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let now = process.clock.now();
    let name = args.folder.as_ref().and_then(cluster_name);
    let folder = (args.folder.clone().filter(|_| name.is_none()))
        .unwrap_or_else(|| BackupLocation::Local(".".into()));
    let storages = StorageOpener::new(global, &args.helper_pod, process);
    let list_folder = async |folder: &BackupLocation| {
        let folder = storages.resolve_folder(folder).await?;
        let list = async |storage: &dyn Storage| Ok(storage.list_backups(&folder.path()).await?);
        let files = storages
            .with_storage(&folder, StorageAccess::Read, list)
            .await?;
        Ok::<_, Failure>(BackupList::from_files(&folder, files, now))
    };
    let listing = async {
        let summarize = || Box::pin(summarize_clusters(global, name.as_ref(), process));
        let mut clusters_unknown = None;
        let clusters = match (&args.folder, &name) {
            (Some(_), None) => Vec::new(),
            // The current folder can be listed without Kubernetes.
            (None, _) => tokio::time::timeout(global.pod_timeout * 2, summarize())
                .await
                .unwrap_or_else(|_| Err(Failure::other("they did not answer in time")))
                .unwrap_or_else(|failure| {
                    clusters_unknown = Some(failure.message);
                    Vec::new()
                }),
            (Some(given), Some(_)) => match summarize().await {
                Ok(clusters) => clusters,
                Err(no_cluster) => {
                    let detail = format!("nor is it a cluster: {no_cluster}");
                    return (list_folder(given).await).map_err(|it| it.with_detail(&detail));
                }
            },
        };
        let mut list = list_folder(&folder).await?;
        if let ([cluster], Some(_)) = (&clusters[..], &name) {
            let origin = (Some(&cluster.namespace), Some(&cluster.name));
            list.backups.retain(|it| {
                (
                    it.backup.namespace.as_ref(),
                    it.backup.cluster_name.as_ref(),
                ) == origin
            });
            list.other_files.clear();
        }
        Ok(BackupList {
            clusters,
            clusters_unknown,
            ..list
        })
    };
    let list = run_async(false, listing)?;
    Ok(printer.print_result(&list))
}

/// The argument as the name of a cluster, unless a file or folder has that name.
fn cluster_name(folder: &BackupLocation) -> Option<TargetName> {
    match folder {
        BackupLocation::Local(path) if !path.exists() => path.to_str()?.parse().ok(),
        _ => None,
    }
}

async fn summarize_clusters(
    global: &GlobalArgs,
    name: Option<&TargetName>,
    process: &Process,
) -> Result<Vec<BackupSummary>, Failure> {
    let api = connect_to_api(global, process).await?;
    let targets = if name.is_some() {
        vec![select_target(&api, name, process.terminal).await?]
    } else {
        let listed = list_workloads(&api, NamespaceScope::Namespace(api.namespace()), None).await?;
        let target = |set: &Workload| Target {
            namespace: set.namespace.clone(),
            name: set.name.clone(),
        };
        Vec::from_iter(
            without_declared_peers(&listed.found)
                .into_iter()
                .map(target),
        )
    };
    let options = ObserveOptions::new(global.pod_timeout, process.clock);
    let summaries = targets.iter().map(async |target| {
        let snapshot = Box::pin(observe_with_journal(&api, target, options)).await?;
        let cron_jobs = list_backup_cron_jobs(&api, &snapshot).await;
        Ok(BackupSummary::new(&snapshot, &cron_jobs, None))
    });
    try_join_all(summaries).await
}
