//! Observes `MariaDB` objects that have no StatefulSet.

use futures::future::join_all;

use api::Api;
use api::objects::{OwnedPod, get_mariadb_object};
use model::cluster::uncreated_cluster::ClusterWithoutStatefulSet;
use model::fact::Fact;
use model::failure::Failure;
use model::names::Target;
use model::operator::{MariaDbObject, OperatorApiGroup};

use super::jobs;
use crate::options::{ObserveOptions, unknown_on_timeout};

/// Looks for a `MariaDB` object with the name of `target`, after no StatefulSet of that name was
/// found. `current_view` is the result of that search in the operator's current API group. Returns
/// the error `not_found` if no API group has the object.
pub(crate) async fn find_mariadb_object(
    api: &Api,
    target: &Target,
    current_view: Fact<Option<MariaDbObject>>,
    not_found: Failure,
    observe_options: ObserveOptions,
) -> Result<ClusterWithoutStatefulSet, Failure> {
    let why = match current_view {
        Fact::Known(Some(view)) => return Ok(with_failing_jobs(api, view, observe_options).await),
        Fact::Known(None) => None,
        Fact::Unknown(why) => Some(why),
    };

    // No owner reference names the API group, so all of them are requested.
    let older = OperatorApiGroup::ALL
        .into_iter()
        .filter(|group| *group != OperatorApiGroup::MariaDb);
    let older = older.map(|group| {
        unknown_on_timeout(
            observe_options.pod_timeout,
            get_mariadb_object(api, group, &target.namespace, &target.name),
        )
    });
    let mut found = join_all(older)
        .await
        .into_iter()
        .filter_map(|found| found.known()?.clone());

    match (found.next(), why) {
        (Some(view), _) => Ok(with_failing_jobs(api, view, observe_options).await),
        (None, None) => Err(not_found),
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

/// Builds the description of a `MariaDB` object that has no StatefulSet, including the object's
/// failing Jobs.
async fn with_failing_jobs(
    api: &Api,
    mariadb_object: MariaDbObject,
    observe_options: ObserveOptions,
) -> ClusterWithoutStatefulSet {
    let observed_at = observe_options.clock.now();
    let failing_job_containers = jobs::find_failing_jobs(
        api,
        &mariadb_object,
        observed_at,
        observe_options.pod_timeout,
    )
    .await;
    ClusterWithoutStatefulSet {
        observed_at,
        mariadb_object,
        failing_job_containers,
    }
}

/// The failure of a command that requires a StatefulSet, for a `MariaDB` object that has none.
pub(crate) fn missing_stateful_set_failure(unmade: &ClusterWithoutStatefulSet) -> Failure {
    let view = &unmade.mariadb_object;
    let message = format!(
        "MariaDB {} in namespace {} has no StatefulSet: {}",
        view.name,
        view.namespace,
        view.describe_status()
    );
    let describe = format!(
        "kubectl -n {} describe mariadbs.{} {}",
        view.namespace,
        view.api_group.name(),
        view.name
    );
    Failure::not_found(message).with_hint(describe)
}

/// Adds the command that releases a pod which a killed `rebuild` still holds. Without its
/// StatefulSet the operation can be neither resumed nor aborted.
pub(crate) fn with_held_pod_hint(
    not_found: Failure,
    target: &Target,
    mut pods: impl Iterator<Item = OwnedPod>,
) -> Failure {
    let Some(held) = pods.find(|it| it.pod.has_replacement_blocking_finalizer) else {
        return not_found;
    };
    let (pod, namespace) = (held.pod.name, &target.namespace);
    let patch = r#"{"metadata":{"finalizers":null}}"#;
    not_found.with_hint(format!(
        "an unfinished rebuild still holds the pod {pod}, whose data may be incomplete. To release \
         it, run `kubectl patch pod {pod} -n {namespace} --type=merge -p '{patch}'`"
    ))
}
