//! A trial start runs the bootstrap pod with the start program of the StatefulSet, but without its
//! data and without DNS to find other members. Its server gets an option with an invalid value. If
//! it exits with an error that names this value, the bootstrap switch would have reached it, too.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use model::kubernetes::Pod;
use model::names::Ordinal;

use crate::manifests::helper::bootstrap_pod;

use super::containers::container_with_small_limits;
use super::manifest::{
    HELPER_CONTAINER_NAME, SCRATCH_VOLUME, data_volume_name, is_claim_volume,
    remove_service_account_token,
};
use super::server_option::ServerOption;
use super::variables::{array_items, copy_sub_path_variables, set_pod_name_variables};
use super::{Helper, HelperBuilder, HelperKind, PodTemplateError};

/// The result of starting a member's container without its data, to test whether the bootstrap
/// option would reach the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BootstrapTestResult {
    /// The server read the injected test option, so it would read the bootstrap option too.
    #[serde(rename = "reached")]
    OptionRead,
    /// The server did not read the injected test option, or the test pod could not be started. A
    /// bootstrap pod would fail in the same way.
    #[serde(rename = "missed")]
    OptionNotRead(String),
    /// The test started no server. The entrypoint may be waiting for something that the test pod
    /// lacks.
    #[serde(rename = "unclear")]
    Inconclusive(String),
    /// An init container of the test pod failed. It may need something that only a real member pod
    /// has.
    #[serde(rename = "initFailed")]
    InitContainerFailed(String),
}

/// The script that makes an empty volume look like the data directory of a stopped member. The
/// container's entrypoint then behaves as it does at a restart.
const FAKE_DATADIR_SCRIPT: &str = "mkdir -p \"$1/mysql\" && printf 'version: 2.1\\nuuid: 6b3cf7a1-0000-11f1-8000-000000000001\\nseqno: 1\\nsafe_to_bootstrap: 1\\n' \
                       >\"$1/grastate.dat\"";

/// The fields of the database container that are left out of a trial start.
pub(super) const OMITTED_CONTAINER_FIELDS: [&str; 6] = [
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "lifecycle",
    "ports",
    "resources",
];

impl HelperBuilder<'_> {
    /// Builds a helper that starts the container of the member `ordinal` without its data, to test
    /// whether the bootstrap option would reach the server. `pod` is the member's pod, if it is
    /// scheduled.
    ///
    /// # Errors
    /// If the cluster cannot be bootstrapped from this pod template.
    pub fn bootstrap_test_helper(
        &self,
        ordinal: Ordinal,
        pod: Option<&Pod>,
        datadir: &str,
    ) -> Result<Helper, PodTemplateError> {
        let mut bootstrap_pod = bootstrap_pod::build_bootstrap_pod(
            self.set,
            self.pod_template,
            ordinal,
            false,
            ServerOption::InvalidTestValue,
        )?;
        let name = self.set.pod_layout.server_container.as_str();
        let database = array_items(&bootstrap_pod["spec"]["containers"])
            .find(|container| container["name"] == name);
        let mut database = database
            .cloned()
            .ok_or_else(|| PodTemplateError::MissingContainer(name.to_owned()))?;
        let image = self.member_image(&database, pod);
        let data = data_volume_name(&database, datadir).cloned();
        let member_pod_name = ordinal.name();

        let mut init_containers = self.required_init_containers(&database, data.as_ref());
        for container in &mut init_containers {
            set_pod_name_variables(container, &member_pod_name);
        }

        let prepare = json!(["sh", "-c", FAKE_DATADIR_SCRIPT, "prepare", datadir]);
        let mounts = array_items(&database["volumeMounts"])
            .filter(|mount| Some(&mount["name"]) == data.as_ref())
            .collect();
        let mut prepare_container =
            container_with_small_limits(&database, &image, &prepare, mounts, false);
        prepare_container["name"] = json!("prepare");
        copy_sub_path_variables(&mut prepare_container, &database, &member_pod_name);
        init_containers.insert(0, prepare_container);

        if let Some(fields) = database.as_object_mut() {
            fields.retain(|field, _| !OMITTED_CONTAINER_FIELDS.contains(&field.as_str()));
        }
        database["name"] = json!(HELPER_CONTAINER_NAME);
        database["image"] = json!(image);
        database["imagePullPolicy"] = json!("IfNotPresent");
        database["resources"] = json!({"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "1", "memory": "512Mi"}});

        let mut spec = self.base_pod_spec(pod);
        let scratch = json!({"name": SCRATCH_VOLUME, "emptyDir": {}});
        let volumes = array_items(&bootstrap_pod["spec"]["volumes"])
            .map(|volume| bootstrap_test_volume(volume, data.as_ref()));
        spec["volumes"] = volumes.chain([scratch]).collect();
        for container in init_containers.iter_mut().chain([&mut database]) {
            make_shared_mounts_read_only(container, &spec["volumes"], data.as_ref());
        }
        (spec["containers"], spec["initContainers"]) = (json!([database]), json!(init_containers));

        self.isolate_from_cluster(&mut spec, &member_pod_name, &[]);

        let mut helper =
            self.helper_from_spec(ordinal, HelperKind::TestBootstrapOption, &image, &spec);
        helper.required_node = pod.and_then(|pod| pod.node.clone());
        if let (Some(helper_annotations), Some(annotations)) = (
            helper.job_manifest["spec"]["template"]["metadata"]["annotations"].as_object_mut(),
            bootstrap_pod["metadata"]["annotations"].as_object_mut(),
        ) {
            helper_annotations.extend(
                std::mem::take(annotations)
                    .into_iter()
                    .filter(|(key, _)| key.starts_with("kubectl-mariadb/")),
            );
        }

        Ok(helper)
    }

    /// Gives a pod the host name of a member, but no DNS to find other members or Services. Its own
    /// names, and those of the pods `absent`, lead to the pod itself.
    pub(super) fn isolate_from_cluster(
        &self,
        spec: &mut Value,
        member_pod_name: &str,
        absent: &[String],
    ) {
        let service = &self.set.service_name;
        (spec["hostname"], spec["subdomain"]) = (json!(member_pod_name), json!(service));
        (spec["dnsPolicy"], spec["dnsConfig"]) =
            (json!("None"), json!({"nameservers": ["127.0.0.1"]}));
        let absent = absent.iter().filter(|pod| *pod != member_pod_name);
        let pods = [member_pod_name]
            .into_iter()
            .chain(absent.map(String::as_str));
        let names = [service.clone()]
            .into_iter()
            .chain(pods.map(|pod| format!("{pod}.{service}")));
        let names = names.flat_map(|name| {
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
    }
}

/// Converts a volume of the pod template for the pod that tests the bootstrap option. A volume that
/// may hold the database becomes an `emptyDir`, and any other PVC becomes read-only.
fn bootstrap_test_volume(volume: &Value, data: Option<&Value>) -> Value {
    const DATALESS_VOLUME_KINDS: [&str; 5] = [
        "configMap",
        "secret",
        "projected",
        "downwardAPI",
        "emptyDir",
    ];

    let mut volume = volume.clone();
    let is_dataless = DATALESS_VOLUME_KINDS
        .iter()
        .any(|kind| !volume[*kind].is_null());
    if !is_dataless
        && (data == Some(&volume["name"])
            || (!is_claim_volume(&volume) && volume["hostPath"].is_null()))
    {
        return json!({"name": volume["name"], "emptyDir": {}});
    }

    if is_claim_volume(&volume) {
        volume["persistentVolumeClaim"]["readOnly"] = json!(true);
    }
    remove_service_account_token(&mut volume);
    volume
}

/// Makes the mounts of PVCs and `hostPath` volumes read-only, because other pods use them.
pub(super) fn make_shared_mounts_read_only(
    container: &mut Value,
    volumes: &Value,
    data: Option<&Value>,
) {
    let is_shared = |name: &Value| {
        data != Some(name)
            && array_items(volumes).any(|volume| {
                volume["name"] == *name
                    && (is_claim_volume(volume) || !volume["hostPath"].is_null())
            })
    };

    for mount in container["volumeMounts"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        if is_shared(&mount["name"]) {
            mount["readOnly"] = json!(true);
        }
    }
}
