//! Finds requests with which a pod that has new limits is created and scheduled.

use api::Api;
use api::objects::list_node_room;
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::manifests::limits::{Limits, Requests, ResizePlan};
use diagnose::servers::server_choice::ensure_has_members;
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Target;
use observe::config::read_config_sources;
use observe::{ObserveOptions, observe_cluster, unknown_on_timeout};
use plan::operations::resize::ResizeRequest;

use crate::helper::pod_admission::find_obstacle_to_next_pod;
use crate::operation::prepare::missing_information_failure;

/// The pods of all namespaces are a long list.
const NODE_TIMEOUT_FACTOR: u32 = 10;

/// # Errors
/// Even with the least requests, a pod would not run.
pub async fn prepare_resize(
    api: &Api,
    target: &Target,
    limits: Limits,
    options: ObserveOptions,
) -> Result<ResizeRequest, Failure> {
    let snapshot = observe_cluster(api, target, options).await?;
    ensure_has_members(&snapshot)?;
    ensure_exec_is_permitted(&snapshot)?;
    let nodes = async { list_node_room(api).await.into() };
    let (sources, nodes) = tokio::join!(
        read_config_sources(api, &snapshot),
        unknown_on_timeout(options.pod_timeout * NODE_TIMEOUT_FACTOR, nodes)
    );
    let sources = sources.map_err(|failure| missing_information_failure(failure.into()))?;

    let plan_with = async |requests| {
        let plan = ResizePlan::new(&snapshot, &sources, (limits, requests), &nodes)?;
        ensure_admitted(api, &snapshot, &plan).await.map(|()| plan)
    };
    let plan = match Box::pin(plan_with(Requests::Ample)).await {
        Ok(plan) if !plan.needs_new_node => plan,
        _ => Box::pin(plan_with(Requests::Least)).await?,
    };
    Ok(ResizeRequest { plan, sources })
}

/// A quota or a policy would keep the new pod from being created.
async fn ensure_admitted(api: &Api, snapshot: &Snapshot, plan: &ResizePlan) -> Result<(), Failure> {
    for (member, template) in &plan.next_templates {
        if let Ok(Some(why)) =
            find_obstacle_to_next_pod(api, snapshot, *member, template, None).await
        {
            return Err(Failure::refused(format!(
                "a pod with these limits would not be created: {why}"
            ))
            .with_hint("choose other limits, or change that rule"));
        }
    }
    Ok(())
}
