//! Names and `MariaDB` objects without a StatefulSet.

use futures::future::join_all;

use super::depth::{Depth, within};
use super::jobs;
use crate::api::objects::{Scope, get_operator_view};
use crate::api::{Api, deployments};
use crate::failure::{Failure, Kind};
use crate::model::fact::Fact;
use crate::model::names::Target;
use crate::model::operator::{ApiGroup, OperatorView};
use crate::model::unmade::Unmade;

/// There is no StatefulSet of this name. There may be a `MariaDB` object. `today`: the result for the current API group.
///
/// # Errors
/// `not_found`, if there is no such object, either.
pub async fn instead(
    api: &Api,
    target: &Target,
    today: Fact<Option<OperatorView>>,
    not_found: Failure,
    depth: Depth,
) -> Result<Unmade, Failure> {
    let why = match today {
        Fact::Known(Some(view)) => return Ok(with_jobs(api, view, depth).await),
        Fact::Known(None) => None,
        Fact::Unknown(why) => Some(why),
    };
    // No owner reference names the API group, so all of them are requested.
    let older = ApiGroup::ALL
        .into_iter()
        .filter(|group| *group != ApiGroup::MariaDb);
    let older = older.map(|group| {
        within(
            depth.pod_timeout,
            get_operator_view(api, group, &target.namespace, &target.name),
        )
    });
    let mut found = join_all(older)
        .await
        .into_iter()
        .filter_map(|found| found.known().ok()?.clone());
    match (found.next(), why) {
        (Some(view), _) => Ok(with_jobs(api, view, depth).await),
        (None, None) => {
            let scope = Scope::Namespace(&target.namespace);
            Err(deployments::instead_of(api, scope, Some(&target.name), not_found).await)
        }
        (None, Some(why)) => {
            let message = format!(
                "{}; whether a MariaDB object has the name is not known: {why}",
                not_found.message
            );
            Err(Failure {
                message,
                ..not_found
            })
        }
    }
}

/// The object, with the Jobs that fail to create its StatefulSet.
async fn with_jobs(api: &Api, view: OperatorView, depth: Depth) -> Unmade {
    let taken = depth.clock.now();
    let failed_jobs = jobs::failing(api, &view, taken, depth.pod_timeout).await;
    Unmade {
        taken,
        view,
        failed_jobs,
    }
}

/// The error for commands that require a StatefulSet.
pub fn no_cluster(unmade: &Unmade) -> Failure {
    let view = &unmade.view;
    let message = format!(
        "MariaDB {} in namespace {} has no StatefulSet: {}",
        view.name,
        view.namespace,
        view.says()
    );
    let describe = format!(
        "kubectl -n {} describe mariadbs.{} {}",
        view.namespace,
        view.group.name(),
        view.name
    );
    Failure::new(Kind::NotFound, message).hint(describe)
}
