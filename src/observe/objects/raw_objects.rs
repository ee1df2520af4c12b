//! Reads the Kubernetes objects of a cluster in full, for `report`.

use std::collections::BTreeSet;

use futures::future::join_all;
use serde_json::Value;

use api::Api;
use api::secret::read_secret_object;
use api::writes::{ChangeFailure, ResourceKind, read_all_objects, read_object};
use diagnose::MissingFact;
use model::cluster::snapshot::Snapshot;
use model::containers::redaction::{KnownSecrets, referenced_secrets};
use model::fact::Why;
use model::kubernetes::WorkloadKind;

/// The objects of a cluster, with their secrets still in them.
#[derive(Default)]
pub struct RawObjects {
    /// Each object with the name of its resource, such as `pods`.
    pub objects: Vec<(&'static str, Value)>,
    /// The secrets in these objects, and the values of the Secrets to which they refer.
    pub secrets: KnownSecrets,
    pub unread: Vec<MissingFact>,
}

impl RawObjects {
    pub async fn read(api: &Api, snapshot: &Snapshot) -> Self {
        let mut found = Self::default();
        let (namespace, objects) = (&snapshot.target.namespace, &snapshot.objects);

        for set in snapshot
            .workloads()
            .filter(|it| it.kind != WorkloadKind::Pod)
        {
            let name = [set.object_name.clone()].into();
            found
                .get(api, namespace, set.kind.resource(), set.kind.into(), name)
                .await;
        }
        if let Some(operator) = objects.manager.operator() {
            let (kind, name) = (
                ResourceKind::MariaDbs(operator.api_group),
                operator.name.clone(),
            );
            found
                .get(api, namespace, "mariadbs", kind, [name].into())
                .await;
        }

        let pods = snapshot.members.keys().map(|it| snapshot.pod_name(*it));
        let claims = objects.claims.known_items();
        let services = objects.services.known_items();
        let lists: [(_, _, BTreeSet<String>); 3] = [
            ("pods", ResourceKind::Pods, pods.collect()),
            (
                "persistentvolumeclaims",
                ResourceKind::Claims,
                claims.map(|it| it.name.clone()).collect(),
            ),
            (
                "services",
                ResourceKind::Services,
                services.map(|it| it.name.clone()).collect(),
            ),
        ];
        for (resource, kind, names) in lists {
            let listed = read_all_objects(api, kind, namespace).await.map(|mut all| {
                all.retain(|it| {
                    it["metadata"]["name"]
                        .as_str()
                        .is_some_and(|name| names.contains(name))
                });
                all
            });
            found.add(resource, listed);
        }

        let mut config_maps = BTreeSet::new();
        for (_, set) in &found.objects {
            referenced_config_maps(&set["spec"]["template"], &mut config_maps);
        }
        (found.get(
            api,
            namespace,
            "configmaps",
            ResourceKind::ConfigMaps,
            config_maps,
        ))
        .await;
        found.learn_secrets(api, namespace).await;
        found
    }

    async fn get(
        &mut self,
        api: &Api,
        namespace: &str,
        resource: &'static str,
        kind: ResourceKind,
        names: BTreeSet<String>,
    ) {
        let reads = names
            .iter()
            .map(|name| read_object(api, kind, namespace, name));
        for object in join_all(reads).await {
            self.add(resource, object.map(|object| vec![object]));
        }
    }

    fn add(&mut self, resource: &'static str, objects: Result<Vec<Value>, ChangeFailure>) {
        match objects {
            Ok(objects) => (self.objects).extend(objects.into_iter().map(|it| (resource, it))),
            Err(ChangeFailure::NotFound) => {}
            Err(ChangeFailure::Forbidden(permission)) => {
                self.add_unread(resource, Why::Forbidden(permission));
            }
            Err(ChangeFailure::OutcomeUnknown(message)) => {
                self.add_unread(resource, Why::Failed(message));
            }
            Err(other) => self.add_unread(resource, Why::Failed(other.to_string())),
        }
    }

    fn add_unread(&mut self, subject: &'static str, why: Why) {
        let pod = None;
        self.unread.push(MissingFact { subject, pod, why });
    }

    async fn learn_secrets(&mut self, api: &Api, namespace: &str) {
        self.secrets = KnownSecrets::from_objects(self.objects.iter().map(|it| &it.1));
        let mut names = BTreeSet::new();
        for (_, object) in &self.objects {
            referenced_secrets(object, &mut names);
        }
        if let Some(password) = api.password() {
            self.secrets.add(password.reveal());
        }

        let reads = names
            .iter()
            .map(|name| read_secret_object(api, namespace, name));
        for secret in join_all(reads).await {
            match secret {
                Ok(secret) => secret
                    .iter()
                    .for_each(|it| self.secrets.add_from_secret(it)),
                Err(why) => self.add_unread("secrets", why),
            }
        }
    }
}

/// Adds the names of the ConfigMaps from which a pod template takes files or variables.
fn referenced_config_maps(value: &Value, names: &mut BTreeSet<String>) {
    for reference in ["configMap", "configMapRef", "configMapKeyRef"] {
        names.extend(value[reference]["name"].as_str().map(str::to_owned));
    }
    let fields = value.as_object().into_iter().flat_map(|it| it.values());
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        referenced_config_maps(child, names);
    }
}
