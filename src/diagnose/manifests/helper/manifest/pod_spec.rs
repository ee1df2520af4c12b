//! What a helper pod takes from the pod template: settings, image, volumes and init containers.

use serde_json::{Value, json};

use model::kubernetes::{Container, ControllerRef, Pod};
use model::names::Ordinal;

use super::{
    HelperBuilder, SCRATCH_VOLUME, is_claim_volume, mounts_volume, remove_service_account_token,
};
use crate::manifests::helper::HelperKind;
use crate::manifests::helper::selinux::share_selinux_level;
use crate::manifests::helper::variables::array_items;

impl HelperBuilder<'_> {
    /// The pod spec that every helper starts from. It inherits the node placement and the user from
    /// the pod template, but neither pod affinity nor probes.
    pub(crate) fn base_pod_spec(&self, pod: Option<&Pod>) -> Value {
        let mut spec = self.pod_spec_on_node(pod.and_then(|pod| pod.node.as_deref()));
        share_selinux_level(&mut spec, pod);
        spec
    }

    pub(crate) fn pod_spec_on_node(&self, node: Option<&str>) -> Value {
        const INHERITED_FIELDS: [&str; 8] = [
            "nodeSelector",
            "tolerations",
            "imagePullSecrets",
            "securityContext",
            "serviceAccountName",
            "priorityClassName",
            "runtimeClassName",
            "schedulerName",
        ];

        let template_spec = &self.pod_template["spec"];
        let mut spec = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 5,
        });
        for field in INHERITED_FIELDS
            .into_iter()
            .filter(|field| !template_spec[*field].is_null())
        {
            spec[field] = template_spec[field].clone();
        }

        if let Some(node) = node {
            // Use affinity instead of `nodeName`, which bypasses the scheduler, and with it limits
            // and taints (safety C2).
            let node_term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
            spec["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [node_term]}}});
            if let Some(spec) = spec.as_object_mut() {
                spec.remove("nodeSelector");
            }
        } else if !template_spec["affinity"]["nodeAffinity"].is_null() {
            spec["affinity"] = json!({"nodeAffinity": template_spec["affinity"]["nodeAffinity"]});
        }

        spec
    }

    /// Returns the image for a member's helper. The digest that the member's container ran is
    /// preferred, because a tag may now point to another image. The fallback is the image of the
    /// pod template.
    pub(in crate::manifests::helper) fn member_image(
        &self,
        database: &Value,
        pod: Option<&Pod>,
    ) -> String {
        let container = pod.and_then(|pod| {
            pod.containers
                .iter()
                .find(|container| container.name == self.set.pod_layout.server_container)
        });
        container
            .and_then(Container::image_by_digest)
            .or(database["image"].as_str())
            .unwrap_or_default()
            .to_owned()
    }

    /// The volumes of the pod with this ordinal. PVCs are read-only for an `Inspect` helper.
    pub fn member_volumes(&self, ordinal: Ordinal, kind: HelperKind) -> Vec<Value> {
        let read_only = kind == HelperKind::Inspect;
        let from_claim_templates = self.set.claim_template_names.iter().map(|template| {
            let claim = format!("{template}-{}", ordinal.name());
            json!({"name": template, "persistentVolumeClaim": {"claimName": claim, "readOnly": read_only}})
        });

        let is_not_claim_template = |volume: &&Value| {
            !self
                .set
                .claim_template_names
                .iter()
                .any(|template| volume["name"] == template.as_str())
        };
        let from_pod_template = array_items(&self.pod_template["spec"]["volumes"])
            .filter(is_not_claim_template)
            .map(|volume| {
                let mut volume = volume.clone();
                if is_claim_volume(&volume) && read_only {
                    volume["persistentVolumeClaim"]["readOnly"] = json!(true);
                }
                remove_service_account_token(&mut volume);
                volume
            });

        from_claim_templates.chain(from_pod_template).collect()
    }

    /// Returns the init containers that a helper needs: those that prepare files for the database
    /// container in an `emptyDir`, such as a rendered configuration. They cannot write to any PVC.
    ///
    /// `data` is the name of the data volume, which is replaced by an empty directory for them.
    /// Many init containers change the owner of the data volume, and can thus succeed without
    /// touching the real data.
    pub(in crate::manifests::helper) fn required_init_containers(
        &self,
        database: &Value,
        data: Option<&Value>,
    ) -> Vec<Value> {
        let empty_dirs: Vec<&Value> = array_items(&self.pod_template["spec"]["volumes"])
            .filter(|volume| !volume["emptyDir"].is_null())
            .collect();
        let shares_empty_dir = |container: &&Value, other: &Value| {
            array_items(&container["volumeMounts"]).any(|mount| {
                empty_dirs
                    .iter()
                    .any(|volume| volume["name"] == mount["name"])
                    && mounts_volume(other, &mount["name"])
            })
        };

        // The init container of mariadb-operator mounts every volume of the server, but requires a
        // token, and writes only to a PVC.
        let has_operator = self
            .set
            .owner
            .as_ref()
            .and_then(ControllerRef::operator_api_group)
            .is_some();

        array_items(&self.pod_template["spec"]["initContainers"])
            .filter(|container| !(has_operator && container["name"] == "init"))
            .filter(|container| !clones_another_server(container))
            .filter(|container| {
                container["restartPolicy"] != "Always" && shares_empty_dir(container, database)
            })
            .map(|container| {
                let mut container = container.clone();
                let is_claim_template = |name: &Value| {
                    self.set
                        .claim_template_names
                        .iter()
                        .any(|template| name == template.as_str())
                };
                let volumes = &self.pod_template["spec"]["volumes"];

                for mount in container["volumeMounts"]
                    .as_array_mut()
                    .into_iter()
                    .flatten()
                {
                    let is_named_claim = array_items(volumes)
                        .any(|volume| volume["name"] == mount["name"] && is_claim_volume(volume));
                    if data == Some(&mount["name"]) {
                        mount["name"] = json!(SCRATCH_VOLUME);
                    } else if is_named_claim || is_claim_template(&mount["name"]) {
                        mount["readOnly"] = json!(true);
                    }
                }
                container
            })
            .collect()
    }
}

/// On an empty directory, such an init container would load the whole database, or wait for a dead primary.
fn clones_another_server(container: &Value) -> bool {
    let script = format!("{} {}", container["command"], container["args"]);
    let mentions = |words: [&str; 2]| words.iter().any(|it| script.contains(it));
    mentions(["mariadb-dump ", "mysqldump "]) && mentions(["mariadbd ", "mysqld "])
}
