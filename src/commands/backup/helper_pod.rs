//! Runs a helper pod for the duration of a command.

use std::time::Duration;

use crate::api::Api;
use crate::api::writes::{Denied, Resource, read};
use crate::carry_out::helper::Helpers;
use crate::decide::helper::Helper;
use crate::failure::{Failure, Kind};
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;
use crate::process::{Process, limited, until_interrupted};

use super::site::failed;

/// The end of the name of a helper: several commands may run at the same time.
pub(super) fn helper_mark(process: &Process) -> String {
    process.session().chars().take(5).collect()
}

/// Does `work` with the pod of the first of `candidates` that the API server accepts. The pod is
/// removed in any case.
pub(super) async fn with_helper_pod<T, F: Future<Output = Result<T, Failure>>>(
    api: &Api,
    process: &Process,
    candidates: &[Helper],
    timeout: Duration,
    work: impl FnOnce(Pod) -> F,
) -> Result<T, Failure> {
    let helpers = Helpers::new(api, api.namespace(), process.clock, process.pace.check);
    ensure_claims_exist(api, &candidates[0]).await?;
    let helper = first_accepted(&helpers, candidates).await?;

    let working = async {
        let result = helpers.with_pod(helper, work).await;
        result.map_err(|why| failed(&why))?
    };
    let working = limited(timeout, "nothing was made", Box::pin(working));
    let result = until_interrupted(process.signals, working).await;

    // Also after Ctrl-C. After a second one, the pod ends at its own deadline.
    let removing = async { Ok(Box::pin(helpers.remove_all()).await) };
    let remaining = until_interrupted(process.signals, removing).await;
    let remaining = remaining.unwrap_or_else(|_| vec![helper.name.clone()]);
    result.map_err(|mut failure| {
        if failure.kind == Kind::Interrupted {
            failure = failure.and("the cluster was not changed");
        }
        if remaining.is_empty() {
            return failure;
        }
        let names = remaining.join(", ");
        failure.and(&format!("not removed yet: {names}, which ends by itself"))
    })
}

async fn first_accepted<'h>(
    helpers: &Helpers<'_>,
    candidates: &'h [Helper],
) -> Result<&'h Helper, Failure> {
    let mut denial = Denied::Gone;
    for helper in candidates {
        match helpers
            .prove(std::slice::from_ref(helper))
            .await
            .pop_first()
        {
            None => return Ok(helper),
            Some((_, denied)) => denial = denied,
        }
    }
    Err(explain_denial(denial))
}

/// A pod would wait for a PVC that does not exist.
async fn ensure_claims_exist(api: &Api, helper: &Helper) -> Result<(), Failure> {
    let namespace = api.namespace();
    for (claim, _) in &helper.claims {
        if read(api, Resource::Claims, namespace, claim).await == Err(Denied::Gone) {
            let text = format!("there is no PVC {claim} in namespace {namespace}");
            return Err(Failure::new(Kind::NotFound, text).hint("`kubectl get pvc` shows them"));
        }
    }
    Ok(())
}

fn explain_denial(denied: Denied) -> Failure {
    match denied {
        Denied::Forbidden(permission) => Failure::new(
            Kind::Forbidden,
            "a helper pod is required, and you may not create one".to_owned(),
        )
        .hint(format!("you need the permission to {permission}")),
        denied => Failure::new(
            Kind::Other,
            format!(
                "a helper pod is required, and the API server rejects it: {}",
                Why::from(denied)
            ),
        ),
    }
}
