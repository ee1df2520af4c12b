//! A trial start: the bootstrap pod with the start program of the StatefulSet, without its data, and without names by which it could
//! find other members. Its server gets an option with an invalid value. If it ends with an error that names this value, the bootstrap
//! switch would have reached it, too.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::decide::operation::bootstrap;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;

use super::containers::small;
use super::manifest::{CONTAINER, SCRATCH, data_volume, is_claim, without_token};
use super::switch::ServerOption;
use super::variables::{for_paths, list, name_as};
use super::{Helper, HelperKind, Template};

/// The result of a trial start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TrialResult {
    /// The server read the option.
    Reached,
    /// It did not, or its pod cannot be started: a bootstrap pod would end the same way.
    Missed(String),
    /// No server was started, perhaps because the start program waits for what a trial does not have.
    Unclear(String),
    /// An init container failed, perhaps for lack of something that only a real pod has.
    InitFailed(String),
}

/// Makes the empty volume look like the data of a stopped member, so that the start program does the same as at a restart.
const PREPARE: &str = "mkdir -p \"$1/mysql\" && printf 'version: 2.1\\nuuid: 6b3cf7a1-0000-11f1-8000-000000000001\\nseqno: 1\\nsafe_to_bootstrap: 1\\n' \
                       >\"$1/grastate.dat\"";

/// Fields that a trial start does not require.
const LEFT_OUT: [&str; 6] = [
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "lifecycle",
    "ports",
    "resources",
];

impl Template<'_> {
    /// The trial start of one ordinal. `pod`: the ordinal's pod, if it is on a node.
    ///
    /// # Errors
    /// Why there is no way to bootstrap the cluster from this pod template, as one sentence.
    pub fn trial(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
    ) -> Result<Helper, String> {
        let mut whole =
            bootstrap::pod(self.set, self.template, ordinal, false, ServerOption::Trial)?;
        let name = self.set.layout.container.as_str();
        let database =
            list(&whole["spec"]["containers"]).find(|container| container["name"] == name);
        let mut database = database
            .cloned()
            .ok_or_else(|| format!("the pod template has no container {name}"))?;
        let image = self.image(&database, pod);
        let data = data_volume(&database, datadir).cloned();
        let own = ordinal.pod(&self.set.name);
        let mut initial = self.initial(&database, data.as_ref());
        initial
            .iter_mut()
            .for_each(|container| name_as(container, &own));
        let prepare = json!(["sh", "-c", PREPARE, "prepare", datadir]);
        let mounts = list(&database["volumeMounts"])
            .filter(|mount| Some(&mount["name"]) == data.as_ref())
            .collect();
        let mut first = small(&database, &image, &prepare, mounts, false);
        first["name"] = json!("prepare");
        for_paths(&mut first, &database, &own);
        initial.insert(0, first);
        if let Some(fields) = database.as_object_mut() {
            fields.retain(|field, _| !LEFT_OUT.contains(&field.as_str()));
        }
        database["name"] = json!(CONTAINER);
        database["image"] = json!(image);
        database["imagePullPolicy"] = json!("IfNotPresent");
        database["resources"] = json!({"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "1", "memory": "512Mi"}});
        let mut spec = self.pod_spec(pod);
        let scratch = json!({"name": SCRATCH, "emptyDir": {}});
        let volumes = list(&whole["spec"]["volumes"]).map(|volume| harmless(volume, data.as_ref()));
        spec["volumes"] = volumes.chain([scratch]).collect();
        for container in initial.iter_mut().chain([&mut database]) {
            spare(container, &spec["volumes"], data.as_ref());
        }
        (spec["containers"], spec["initContainers"]) = (json!([database]), json!(initial));
        let service = &self.set.service_name;
        (spec["hostname"], spec["subdomain"]) = (json!(own), json!(service));
        // No name is resolved: a server that did not get the option would otherwise join the running cluster.
        (spec["dnsPolicy"], spec["dnsConfig"]) =
            (json!("None"), json!({"nameservers": ["127.0.0.1"]}));
        let names = [service.clone(), format!("{own}.{service}")];
        let names = names.iter().flat_map(|name| {
            let namespace = &self.set.namespace;
            [
                name.clone(),
                format!("{name}.{namespace}"),
                format!("{name}.{namespace}.svc"),
                format!("{name}.{namespace}.svc.cluster.local"),
            ]
        });
        if !service.is_empty() {
            spec["hostAliases"] =
                json!([{"ip": "127.0.0.1", "hostnames": names.collect::<Vec<_>>()}]);
        }
        let mut helper = self.unclaimed(ordinal, HelperKind::Trial, &image, &spec);
        helper.node = pod.and_then(|pod| pod.node.clone());
        if let (Some(own), Some(annotations)) = (
            helper.job["spec"]["template"]["metadata"]["annotations"].as_object_mut(),
            whole["metadata"]["annotations"].as_object_mut(),
        ) {
            own.extend(
                std::mem::take(annotations)
                    .into_iter()
                    .filter(|(key, _)| key.starts_with("kubectl-mariadb/")),
            );
        }
        Ok(helper)
    }
}

/// The volume, or an empty one if the real one may contain data.
fn harmless(volume: &Value, data: Option<&Value>) -> Value {
    const HOLD_NONE: [&str; 5] = [
        "configMap",
        "secret",
        "projected",
        "downwardAPI",
        "emptyDir",
    ];
    let mut volume = volume.clone();
    let holds_none = HOLD_NONE.iter().any(|kind| !volume[*kind].is_null());
    if !holds_none
        && (data == Some(&volume["name"]) || (!is_claim(&volume) && volume["hostPath"].is_null()))
    {
        return json!({"name": volume["name"], "emptyDir": {}});
    }
    if is_claim(&volume) {
        volume["persistentVolumeClaim"]["readOnly"] = json!(true);
    }
    without_token(&mut volume);
    volume
}

/// Volumes on a PVC or on the node, which others use, are mounted read-only.
fn spare(container: &mut Value, volumes: &Value, data: Option<&Value>) {
    let shared = |name: &Value| {
        data != Some(name)
            && list(volumes).any(|volume| {
                volume["name"] == *name && (is_claim(volume) || !volume["hostPath"].is_null())
            })
    };
    for mount in container["volumeMounts"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        if shared(&mount["name"]) {
            mount["readOnly"] = json!(true);
        }
    }
}
