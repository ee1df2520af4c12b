//! Runs a helper pod for the duration of a command.

use std::time::Duration;

use api::Api;
use api::permission::MayBeForbidden;
use api::process::{Process, run_until_interrupted, with_time_limit};
use api::writes::{ChangeFailure, ResourceKind, read_object};
use diagnose::manifests::helper::Helper;
use execute::helper::HelperRunner;
use model::failure::{Failure, FailureKind};
use model::kubernetes::Pod;

/// Returns the suffix for the name of a helper pod. It differs between commands, because several
/// may run at the same time.
pub(super) fn helper_name_suffix(process: &Process) -> String {
    process.session().chars().take(5).collect()
}

/// Starts a helper pod, runs `work` with it, and always removes it afterwards. The pod is the first
/// of `candidates` that the API server accepts.
pub(super) async fn with_helper_pod<T, F: Future<Output = Result<T, Failure>>>(
    api: &Api,
    process: &Process,
    candidates: &[Helper],
    timeout: Duration,
    work: impl FnOnce(Pod) -> F,
) -> Result<T, Failure> {
    let helpers = HelperRunner::new(api, api.namespace(), process.clock, process.pace.check);
    ensure_pvcs_exist(api, &candidates[0]).await?;
    let helper = first_accepted_helper(&helpers, candidates).await?;

    let working = async {
        let result = helpers.with_helper_pod(helper, work).await;
        result.map_err(|error| error.to_failure())?
    };
    let working = with_time_limit(timeout, "nothing was made", Box::pin(working));
    let result = run_until_interrupted(process.signals, working).await;

    // Remove the pod even after Ctrl-C. After a second Ctrl-C, the pod ends at its own deadline.
    let removing = async { Ok(Box::pin(helpers.remove_all_jobs()).await) };
    let remaining_pods = run_until_interrupted(process.signals, removing).await;
    let remaining_pods = remaining_pods.unwrap_or_else(|_| vec![helper.name.clone()]);

    result.map_err(|mut failure| {
        if failure.kind == FailureKind::Interrupted {
            failure = failure.with_detail("the cluster was not changed");
        }
        if remaining_pods.is_empty() {
            return failure;
        }
        let names = remaining_pods.join(", ");
        failure.with_detail(&format!("not removed yet: {names}, which ends by itself"))
    })
}

async fn first_accepted_helper<'h>(
    helpers: &HelperRunner<'_>,
    candidates: &'h [Helper],
) -> Result<&'h Helper, Failure> {
    let mut denial = ChangeFailure::NotFound;
    for helper in candidates {
        match helpers
            .find_rejected_helpers(std::slice::from_ref(helper))
            .await
            .pop_first()
        {
            None => return Ok(helper),
            Some((_, denied)) => denial = denied,
        }
    }

    Err(helper_pod_rejected_failure(denial))
}

/// Fails if a PVC that the helper pod would mount does not exist. The pod would otherwise stay
/// Pending.
async fn ensure_pvcs_exist(api: &Api, helper: &Helper) -> Result<(), Failure> {
    let namespace = api.namespace();
    for (claim, _) in &helper.pvc_names_and_writability {
        if read_object(api, ResourceKind::Claims, namespace, claim).await
            == Err(ChangeFailure::NotFound)
        {
            let text = format!("there is no PVC {claim} in namespace {namespace}");
            return Err(Failure::not_found(text).with_hint("`kubectl get pvc` shows them"));
        }
    }
    Ok(())
}

fn helper_pod_rejected_failure(denied: ChangeFailure) -> Failure {
    match denied {
        ChangeFailure::Forbidden(permission) => Failure::new(
            FailureKind::Forbidden,
            "a helper pod is required, and you may not create one".to_owned(),
        )
        .with_hint(format!("you need the permission to {permission}")),
        denied => Failure::other(format!(
            "a helper pod is required, and the API server rejects it: {denied}"
        )),
    }
}
