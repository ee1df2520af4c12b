//! Creates, changes and deletes objects. The result says whether the change was made.

use kube::api::{DeleteParams, Preconditions, PropagationPolicy};
use kube::core::Request;
use kube::core::params::{ListParams, PostParams};
use serde_json::{Value, json};

use crate::failure::Kind;
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;
use crate::model::operator::{ApiGroup, BackupKind};

use super::objects::{list, served};
use super::trouble::Trouble;
use super::{Api, ApiRequest, raw};

/// The field manager of all changes.
const FIELD_MANAGER: &str = "kubectl-mariadb";

/// Kinds of objects that are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Pods,
    Jobs,
    CronJobs,
    ConfigMaps,
    StatefulSets,
    Claims,
    Services,
    VolumeSnapshots,
    /// `MariaDB` objects of mariadb-operator.
    MariaDbs(ApiGroup),
    /// `Backup` and `PhysicalBackup` objects of mariadb-operator.
    Backups(ApiGroup, BackupKind),
    /// `Restore` objects of mariadb-operator.
    Restores(ApiGroup),
}

impl Resource {
    const fn ask<'a>(
        self,
        verb: &'static str,
        namespace: &'a str,
        name: Option<&'a str>,
    ) -> ApiRequest<'a> {
        let (group, resource) = match self {
            Self::Pods => ("/api/v1", "pods"),
            Self::Jobs => ("/apis/batch/v1", "jobs"),
            Self::CronJobs => ("/apis/batch/v1", "cronjobs"),
            Self::ConfigMaps => ("/api/v1", "configmaps"),
            Self::StatefulSets => ("/apis/apps/v1", "statefulsets"),
            Self::Claims => ("/api/v1", "persistentvolumeclaims"),
            Self::Services => ("/api/v1", "services"),
            Self::VolumeSnapshots => ("/apis/snapshot.storage.k8s.io/v1", "volumesnapshots"),
            Self::MariaDbs(group) => (served(group), "mariadbs"),
            Self::Restores(group) => (served(group), "restores"),
            Self::Backups(group, kind) => (served(group), kind.resource()),
        };
        ApiRequest {
            verb,
            group,
            resource,
            namespace: Some(namespace),
            name,
        }
    }
}

/// Why a change was not made, or may not have been made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denied {
    /// The user lacks this permission.
    Forbidden(String),
    /// There is already an object of that name.
    Exists,
    /// There is no such object, or another one has its name.
    Gone,
    /// Another client has changed the object since it was read.
    Changed,
    /// Admission, a quota or a policy rejects it, with this message of the API server.
    Refused(String),
    /// It was certainly not made, because the program for it never ran.
    Undone(String),
    /// It cannot be made now: a PodDisruptionBudget refuses an eviction, or a quota is being updated. With the message of the API server.
    Busy(String),
    /// The response was lost: it may have been made.
    Lost(String),
}

impl From<Trouble> for Denied {
    fn from(trouble: Trouble) -> Self {
        let words = trouble
            .words
            .clone()
            .unwrap_or_else(|| trouble.message.clone());
        match trouble.code {
            // Quotas and policies return 403, too. Only a missing permission names the user.
            Some(403) if words.contains("User \"") && words.contains(" cannot ") => {
                Self::Forbidden(trouble.permission)
            }
            Some(409) if words.contains("already exists") => Self::Exists,
            // Two requests changed one quota at the same moment.
            Some(409) if words.contains("resourcequotas") => Self::Busy(words),
            Some(404) => Self::Gone,
            Some(409) if words.contains("Precondition failed") => Self::Gone,
            Some(409) => Self::Changed,
            Some(429) => Self::Busy(words),
            Some(500) if words.contains("more than one PodDisruptionBudget") => {
                Self::Refused(words)
            }
            Some(400..=499) => Self::Refused(words),
            _ if trouble.kind == Kind::Usage => Self::Refused(trouble.message),
            _ => Self::Lost(trouble.message),
        }
    }
}

impl From<Denied> for Why {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Forbidden(permission) => Self::Forbidden(permission),
            Denied::Exists => Self::Failed("an object of that name exists already".to_owned()),
            Denied::Gone => Self::Failed("the object does not exist any more".to_owned()),
            Denied::Changed => Self::Failed("another client changed it in the meantime".to_owned()),
            Denied::Refused(words) | Denied::Undone(words) | Denied::Busy(words) => {
                Self::Failed(words)
            }
            Denied::Lost(words) => Self::Failed(format!(
                "it is unknown whether the change was made: {words}"
            )),
        }
    }
}

/// Creates an object. With `dry_run`, the API server checks it with admission, and stores nothing. Returns the object as the API server
/// has completed it.
///
/// # Errors
/// [`Denied`].
pub async fn create(
    api: &Api,
    what: Resource,
    namespace: &str,
    object: &Value,
    dry_run: bool,
) -> Result<Value, Denied> {
    let ask = what.ask("create", namespace, None);
    let params = PostParams {
        dry_run,
        field_manager: Some(FIELD_MANAGER.to_owned()),
    };
    let path = ask.path().map_err(Denied::from)?;
    let request = Request::new(path).create(&params, object.to_string().into_bytes());
    api.shows("POST", &request, object);
    api.ask(&ask, request).await.map_err(Denied::from)
}

/// The current state of one object.
///
/// # Errors
/// [`Denied::Gone`]: there is none.
pub async fn read(api: &Api, what: Resource, namespace: &str, name: &str) -> Result<Value, Denied> {
    api.get(&what.ask("get", namespace, Some(name)))
        .await
        .map_err(Denied::from)
}

/// All objects of a kind.
///
/// # Errors
/// [`Denied::Gone`]: the API server does not know the kind.
pub async fn read_all(api: &Api, what: Resource, namespace: &str) -> Result<Vec<Value>, Denied> {
    Ok(list(
        api,
        &what.ask("list", namespace, None),
        ListParams::default(),
    )
    .await?)
}

/// The objects of a kind that a label selector selects.
///
/// # Errors
/// As [`read_all`].
pub async fn read_labelled(
    api: &Api,
    what: Resource,
    namespace: &str,
    selector: &str,
) -> Result<Vec<Value>, Denied> {
    let params = ListParams::default().labels(selector);
    Ok(list(api, &what.ask("list", namespace, None), params).await?)
}

/// The current state of one pod.
///
/// # Errors
/// As [`read`].
pub async fn read_pod(api: &Api, namespace: &str, name: &str) -> Result<Pod, Denied> {
    let pod = api
        .get::<raw::Pod>(&Resource::Pods.ask("get", namespace, Some(name)))
        .await?;
    let known = pod.into_model().map(|(_, owned)| owned.pod);
    known.ok_or_else(|| {
        Denied::Lost(format!(
            "the response of the API server contains no creation time of the pod {name}"
        ))
    })
}

/// Deletes exactly this object, with its own grace period, and afterwards what it owns. With `dry_run`, the API server only checks the
/// request.
///
/// # Errors
/// [`Denied::Gone`]: it does not exist any more, or another one has its name.
pub async fn delete(
    api: &Api,
    what: Resource,
    namespace: &str,
    name: &str,
    uid: &str,
    dry_run: bool,
) -> Result<(), Denied> {
    delete_within(api, what, namespace, name, uid, None, dry_run).await
}

/// The same with another grace period, in seconds.
///
/// # Errors
/// As [`delete`].
pub async fn delete_within(
    api: &Api,
    what: Resource,
    namespace: &str,
    name: &str,
    uid: &str,
    grace: Option<u32>,
    dry_run: bool,
) -> Result<(), Denied> {
    let ask = what.ask("delete", namespace, Some(name));
    let params = DeleteParams {
        dry_run,
        propagation_policy: Some(PropagationPolicy::Background),
        preconditions: Some(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: None,
        }),
        grace_period_seconds: grace,
    };
    let path = ask.path().map_err(Denied::from)?;
    let mut request = Request::new(path).delete(name, &params);
    if let (true, Ok(request)) = (dry_run, &mut request) {
        // Also in the URL: if a proxy drops the body of a DELETE, it must not become a real one.
        let uri = format!("{}?dryRun=All", request.uri().path());
        *request.uri_mut() = uri
            .parse()
            .map_err(|_| Denied::Refused(format!("no address: {uri}")))?;
    }
    api.shows("DELETE", &request, &json!({"preconditions": {"uid": uid}}));
    api.ask::<Value>(&ask, request)
        .await
        .map(drop)
        .map_err(Denied::from)
}

/// Evicts exactly this pod: a deletion with its own grace period, if the PodDisruptionBudgets allow it.
///
/// # Errors
/// [`Denied::Busy`]: a PodDisruptionBudget does not allow it now. [`Denied::Gone`]: it does not exist any more, or another one has its
/// name.
pub async fn evict(
    api: &Api,
    namespace: &str,
    name: &str,
    uid: &str,
    dry_run: bool,
) -> Result<(), Denied> {
    let ask = ApiRequest {
        verb: "create",
        group: "/api/v1",
        resource: "pods/eviction",
        namespace: Some(namespace),
        name: Some(name),
    };
    let mut options = json!({ "preconditions": { "uid": uid } });
    if dry_run {
        options["dryRun"] = json!(["All"]);
    }
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": name, "namespace": namespace }, "deleteOptions": options,
    });
    let dry_run = if dry_run { "&dryRun=All" } else { "" };
    let pods = Resource::Pods
        .ask("create", namespace, None)
        .path()
        .map_err(Denied::from)?;
    let request = http::Request::post(format!(
        "{pods}/{name}/eviction?fieldManager={FIELD_MANAGER}{dry_run}"
    ));
    let request = request
        .header(http::header::CONTENT_TYPE, "application/json")
        .body(eviction.to_string().into_bytes());
    let request = request.map_err(|problem| Denied::Refused(problem.to_string()))?;
    api.log
        .change("POST", &request.uri().to_string(), &eviction);
    api.ask::<Value>(&ask, Ok(request))
        .await
        .map(drop)
        .map_err(Denied::from)
}

/// Applies a JSON merge patch. If it contains `metadata.resourceVersion`, the object is changed only if no other client has changed it
/// since.
///
/// # Errors
/// [`Denied::Changed`].
pub async fn merge(
    api: &Api,
    what: Resource,
    namespace: &str,
    name: &str,
    patch: &Value,
) -> Result<Value, Denied> {
    send(
        api,
        what.ask("patch", namespace, Some(name)),
        "application/merge-patch+json",
        patch,
        false,
    )
    .await
    .map_err(Denied::from)
}

/// The spec of an object as it was read. Each change of the spec increases the generation.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    pub uid: &'a str,
    pub generation: i64,
}

/// Changes the spec of an object with `change`, if it was not changed since it was read (safety E4). The operations depend on the object
/// itself: a JSON patch cannot add a field below an optional object that does not exist.
///
/// # Errors
/// [`Denied::Changed`]: another client has changed it.
pub async fn edit(
    api: &Api,
    what: Resource,
    known: Known<'_>,
    change: impl FnOnce(&mut Value) -> Result<(), String>,
    dry_run: bool,
) -> Result<Value, Denied> {
    let object = read(api, what, known.namespace, known.name).await?;
    let operations = operations(&object, known, change).map_err(Denied::Refused)?;
    patch(api, what, known.namespace, known.name, &operations, dry_run).await
}

/// The operations with which `change` changes the spec of `object`, after tests that it is the known one.
fn operations(
    object: &Value,
    known: Known<'_>,
    change: impl FnOnce(&mut Value) -> Result<(), String>,
) -> Result<Value, String> {
    let mut changed = object.clone();
    change(&mut changed["spec"])?;
    let mut operations = vec![
        json!({"op": "test", "path": "/metadata/uid", "value": known.uid}),
        json!({"op": "test", "path": "/metadata/generation", "value": known.generation}),
    ];
    operations.extend(
        json_patch::diff(object, &changed)
            .0
            .iter()
            .map(|operation| json!(operation)),
    );
    Ok(Value::Array(operations))
}

/// Whether each `test` operation of a JSON patch is true for an object.
fn holds(operations: &Value, object: &Value) -> bool {
    let mut tests = operations
        .as_array()
        .into_iter()
        .flatten()
        .filter(|operation| operation["op"] == "test");
    tests.all(|test| {
        test["path"].as_str().and_then(|path| object.pointer(path)) == Some(&test["value"])
    })
}

/// Applies the operations of a JSON patch, all of them or none. Each `test` among them must be true (safety E4).
///
/// # Errors
/// [`Denied::Changed`]: a test does not hold.
pub async fn patch(
    api: &Api,
    what: Resource,
    namespace: &str,
    name: &str,
    operations: &Value,
    dry_run: bool,
) -> Result<Value, Denied> {
    let ask = what.ask("patch", namespace, Some(name));
    match send(api, ask, "application/json-patch+json", operations, dry_run).await {
        Ok(stored) => Ok(stored),
        // The API server returns the same message if a test fails and if an operation cannot be applied.
        Err(trouble)
            if trouble.code == Some(422)
                && !holds(operations, &read(api, what, namespace, name).await?) =>
        {
            Err(Denied::Changed)
        }
        Err(trouble) => Err(trouble.into()),
    }
}

impl Api {
    fn shows<E>(&self, method: &str, request: &Result<http::Request<Vec<u8>>, E>, body: &Value) {
        if let Ok(request) = request {
            self.log.change(method, &request.uri().to_string(), body);
        }
    }
}

async fn send(
    api: &Api,
    ask: ApiRequest<'_>,
    kind: &'static str,
    patch: &Value,
    dry_run: bool,
) -> Result<Value, Trouble> {
    let dry_run = if dry_run { "&dryRun=All" } else { "" };
    let path = ask.path()?;
    let uri = format!(
        "{path}/{}?fieldManager={FIELD_MANAGER}{dry_run}",
        ask.name.unwrap_or_default()
    );
    let request = http::Request::patch(uri)
        .header(http::header::CONTENT_TYPE, kind)
        .body(patch.to_string().into_bytes());
    let request = request.map_err(kube::core::request::Error::BuildRequest);
    api.shows("PATCH", &request, patch);
    api.ask(&ask, request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_can_be_applied_whether_or_not_optional_objects_are_there() {
        let known = Known {
            namespace: "shop",
            name: "db",
            uid: "uid-1",
            generation: 7,
        };
        let close = |spec: &mut Value| {
            spec["updateStrategy"]["rollingUpdate"]["partition"] = json!(3);
            Ok(())
        };
        for strategy in [
            Value::Null,
            json!({"type": "RollingUpdate"}),
            json!({"rollingUpdate": {"maxUnavailable": 1}}),
        ] {
            let mut object =
                json!({"metadata": {"uid": "uid-1", "generation": 7}, "spec": {"replicas": 3}});
            if !strategy.is_null() {
                object["spec"]["updateStrategy"] = strategy;
            }
            let operations = operations(&object, known, close).unwrap();
            assert!(holds(&operations, &object));
            let patch: json_patch::Patch = serde_json::from_value(operations.clone()).unwrap();
            json_patch::patch(&mut object, &patch).unwrap();
            assert_eq!(
                object["spec"]["updateStrategy"]["rollingUpdate"]["partition"],
                3
            );
            object["metadata"]["generation"] = json!(8);
            assert!(!holds(&operations, &object));
        }
    }

    #[test]
    fn a_denial_has_its_true_cause() {
        let ask = Resource::Pods.ask("create", "shop", Some("db-0"));
        let permission = || Denied::Forbidden(ask.permission());
        let budgets = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
        let quota = "pods \"x\" is forbidden: exceeded quota: small, requested: pods=1, used: pods=3, limited: pods=3";
        let counted = "Operation cannot be fulfilled on resourcequotas \"small\": the object has been modified";
        let policy = "pods \"x\" is forbidden: ValidatingAdmissionPolicy 'tags': images cannot be mariadb:latest";
        for (code, words, denied) in [
            (
                403,
                "pods \"x\" is forbidden: User \"eve\" cannot create resource \"pods\" in API group \"\"",
                permission(),
            ),
            (403, quota, Denied::Refused(quota.to_owned())),
            (403, policy, Denied::Refused(policy.to_owned())),
            (409, counted, Denied::Busy(counted.to_owned())),
            (409, "jobs.batch \"x\" already exists", Denied::Exists),
            (
                409,
                "Operation cannot be fulfilled on configmaps \"x\": the object has been modified",
                Denied::Changed,
            ),
            (
                409,
                "Precondition failed: UID in precondition: a, UID in object meta: b",
                Denied::Gone,
            ),
            (404, "pods \"x\" not found", Denied::Gone),
            (500, budgets, Denied::Refused(budgets.to_owned())),
        ] {
            assert_eq!(
                Denied::from(Trouble::answered(&ask, "https://api", code, words)),
                denied,
                "{words}"
            );
        }
        assert!(matches!(
            Denied::from(Trouble::answered(
                &ask,
                "https://api",
                500,
                "etcdserver: timeout"
            )),
            Denied::Lost(_)
        ));
    }
}
