//! The `version` command.

pub mod args;
pub mod screen;

use std::collections::BTreeMap;

use futures::future::join3;

use api::Api;
use api::lookup::versions;
use api::objects::NamespaceScope;
use api::process::run_async;
use diagnose::servers::version::VersionGroup;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::{Exit, Failure};
use model::operator::operator_version::OperatorDeployment;
use model::version::Version;
use observe::ObserveOptions;

use self::args::VersionArgs;
use self::screen::{ClientVersion, ClusterVersions, VersionReport};
use crate::common::cluster::connect_with_password;
use crate::common::context::CommandContext;
use crate::output::progress::with_spinner;

const CLIENT_VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));

/// The versions of Kubernetes, of the operators, and of the clusters, in this order. Each may be
/// unknown, because `version` only has to print the plugin's own version.
type ObservedVersions = (
    Fact<String>,
    Fact<Vec<OperatorDeployment>>,
    Fact<Vec<ClusterVersions>>,
);

pub fn run_version(args: &VersionArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    if args.client {
        return Ok(printer.print_result(&ClientVersion {
            client_version: CLIENT_VERSION.to_owned(),
        }));
    }

    let observe_options = ObserveOptions::new(global.pod_timeout, process.clock);
    let work = async {
        let api = connect_with_password(global, process, args.all_namespaces).await?;
        let clusters = read_cluster_versions(&api, args.all_namespaces, observe_options);
        Ok(join3(
            versions::get_kubernetes_version(&api),
            versions::list_operator_deployments(&api),
            clusters,
        )
        .await)
    };

    let observed = run_async(
        process.signals,
        with_spinner(process.terminal, "reading the versions", work),
    );
    let (kubernetes, operators, clusters) = match observed {
        Ok(observed) => observed,
        Err(failure) if failure.exit_code() == Exit::Interrupted => {
            return Err(failure);
        }
        Err(failure) => unknown_versions(&failure),
    };
    Ok(printer.print_result(&VersionReport::new(
        CLIENT_VERSION,
        &kubernetes,
        &operators,
        clusters,
    )))
}

fn unknown_versions(failure: &Failure) -> ObservedVersions {
    let why = || Why::Failed(failure.message.clone());
    (
        Fact::Unknown(why()),
        Fact::Unknown(why()),
        Fact::Unknown(why()),
    )
}

async fn read_cluster_versions(
    api: &Api,
    all_namespaces: bool,
    observe_options: ObserveOptions,
) -> Fact<Vec<ClusterVersions>> {
    let scope = if all_namespaces {
        NamespaceScope::AllNamespaces
    } else {
        NamespaceScope::Namespace(api.namespace())
    };
    match observe::observe_clusters(api, scope, observe_options, |_| true)
        .await
        .map(|fleet| fleet.clusters)
    {
        Ok(snapshots) => Fact::Known(snapshots.iter().map(cluster_versions).collect()),
        Err(failure) => Fact::Unknown(Why::Failed(failure.message)),
    }
}

fn cluster_versions(snapshot: &Snapshot) -> ClusterVersions {
    let mut known: BTreeMap<Version, Vec<String>> = BTreeMap::new();
    let mut unknown = Vec::new();
    for (ordinal, member) in &snapshot.members {
        let pod = snapshot.pod_name(*ordinal);
        match member.server.as_result() {
            Ok(server) => known.entry(server.version.clone()).or_default().push(pod),
            Err(why) => unknown.push((pod, why.into())),
        }
    }

    let servers = known
        .into_iter()
        .map(|(version, pods)| VersionGroup { version, pods })
        .collect();
    ClusterVersions::new(&snapshot.target, servers, unknown)
}
