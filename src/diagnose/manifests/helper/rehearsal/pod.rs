//! The pod of a rehearsal.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use model::containers::image_profile::{ImageProfile, OFFICIAL, with_image_lists};
use model::kubernetes::Pod;
use model::names::Ordinal;

use crate::manifests::helper::containers::container_with_small_limits;
use crate::manifests::helper::manifest::{data_volume_name, remove_service_account_token};
use crate::manifests::helper::trial::{OMITTED_CONTAINER_FIELDS, make_shared_mounts_read_only};
use crate::manifests::helper::variables::{array_items, push_item, set_pod_name_variables};
use crate::manifests::helper::{Helper, HelperBuilder, HelperKind, PodTemplateError};
use crate::servers::next_start::{BINARY_LOG_VARIABLES, noticeable_variables, parse_number};

use super::programs::{ConfigMaps, ProgramCall, mounted_files, program_calls};

pub const PREPARE_CONTAINER_NAME: &str = "kubectl-mariadb-prepare";
const PREPARE_SCRIPT: &str = concat!(include_str!("../folders.sh"), include_str!("prepare.sh"));
const SERVER_WRAPPER: &str = concat!(
    "#!/bin/sh\n",
    include_str!("../launch.sh"),
    include_str!("server.sh")
);
/// Another container prints the result, because a start program may discard the server's output.
const PRINT_RESULT_SCRIPT: &str =
    "until cat /kubectl-mariadb/result 2>/dev/null; do sleep 0.3 || sleep 1; done";
const WORK_VOLUME: &str = "kubectl-mariadb-work";

/// A running member whose next start is to be rehearsed.
#[derive(Clone, Debug)]
pub struct RehearsalRequest<'a> {
    pub ordinal: Ordinal,
    pub pod: &'a Pod,
    /// The image that an upgrade sets.
    pub new_image: Option<&'a str>,
    /// The options that `config set` adds, such as `--max_connections=500`.
    pub new_options: &'a [String],
    pub checks_passwords: bool,
}

impl RehearsalRequest<'_> {
    /// The names and values of the new options that are numbers, and that `server.sh` leaves alone.
    pub fn new_numbers(&self) -> impl Iterator<Item = (&str, f64)> {
        self.new_options.iter().filter_map(|option| {
            let (name, value) = option.strip_prefix("--")?.split_once('=')?;
            let is_overridden = SERVER_WRAPPER.contains(&format!("--{}=", name.replace('_', "-")));
            let is_kept = !is_overridden && !name.starts_with("performance_schema");
            is_kept.then_some((name, parse_number(&value.to_uppercase())?))
        })
    }
}

/// What the member's server reports. Its option files may have changed since its start.
pub struct SettingsInUse {
    pub datadir: String,
    /// The libraries that it loads from `mysql.plugin`, without which their options would be unknown.
    pub plugins: Vec<String>,
}

pub struct Rehearsal {
    pub helper: Helper,
    pub server_container: String,
    pub program_calls: Vec<ProgramCall>,
    pub(super) datadir: String,
    /// For `/` and each mount path: whether the member will find the same files there.
    pub(super) is_faithful_by_path: BTreeMap<String, bool>,
}

impl HelperBuilder<'_> {
    /// Builds a rehearsal. `run_id` makes the name of the Job unique, so that the Job of a killed
    /// command delays no other.
    pub fn rehearsal(
        &self,
        request: &RehearsalRequest<'_>,
        config_maps: &ConfigMaps,
        SettingsInUse { datadir, plugins }: &SettingsInUse,
        run_id: &str,
    ) -> Result<Rehearsal, PodTemplateError> {
        let template = &self.pod_template["spec"];
        let original = self.database_container()?;
        let image = request
            .new_image
            .or(original["image"].as_str())
            .unwrap_or_default();
        let volumes = self.scratch_volumes(data_volume_name(original, datadir));
        let stand_in = |container: &Value| {
            let mut stand_in = stand_in_container(container, request);
            if container["image"] == original["image"] {
                stand_in["image"] = json!(image);
            }
            make_shared_mounts_read_only(&mut stand_in, &volumes, None);
            stand_in
        };
        let program_calls: Vec<ProgramCall> = all_containers(template)
            .filter(|container| container["image"] == original["image"])
            .flat_map(|container| {
                program_calls(
                    container,
                    &mounted_files(container, &template["volumes"], config_maps),
                )
            })
            .collect();

        let mut server = stand_in(original);
        push_item(&mut server["volumeMounts"], work_mount());
        let paths = array_items(&server["volumeMounts"]).filter_map(|it| it["mountPath"].as_str());
        let profile = ImageProfile::detect(image, &Vec::from_iter(paths), &[]);
        let mut server_paths = OFFICIAL.server_paths.to_vec();
        if *profile != OFFICIAL {
            server_paths.extend(profile.server_paths);
        }
        let programs: BTreeSet<&str> = program_calls
            .iter()
            .map(|call| call.program.as_str())
            .collect();
        let added_options: Vec<String> = plugins
            .iter()
            .map(|library| format!("--plugin-load-add={library}"))
            // Kubernetes would expand `$(NAME)`.
            .chain(
                request
                    .new_options
                    .iter()
                    .map(|option| option.replace('$', "$$")),
            )
            .collect();
        let mut variables: Vec<&str> = noticeable_variables().chain(BINARY_LOG_VARIABLES).collect();
        variables.extend(request.new_numbers().map(|(name, _)| name));
        let mut prepare = server.clone();
        prepare["name"] = json!(PREPARE_CONTAINER_NAME);
        prepare["command"] = json!([
            "sh",
            "-c",
            with_image_lists(PREPARE_SCRIPT),
            "prepare",
            datadir,
            SERVER_WRAPPER.replace("{variables}", &variables.join(",")),
            server_paths.join(" "),
            Vec::from_iter(programs).join(" "),
            added_options.join("\n"),
        ]);
        prepare["args"] = json!(self.server_options(original));
        for path in server_paths {
            let mount = json!({"name": WORK_VOLUME, "mountPath": path, "subPath": "wrapper", "readOnly": true});
            push_item(&mut server["volumeMounts"], mount);
        }

        let required = self.required_init_containers(original, None);
        let init_containers = array_items(&template["initContainers"])
            .filter(|container| required.iter().any(|it| it["name"] == container["name"]));
        let mut spec = self.base_pod_spec(None);
        spec["initContainers"] = [prepare]
            .into_iter()
            .chain(init_containers.map(stand_in))
            .collect();
        spec["containers"] = json!([result_container(template, original, image), server]);
        spec["volumes"] = volumes;
        spec["terminationGracePeriodSeconds"] = json!(1);
        // A client retries a name that has no address for 30 s, but ends at a refused connection.
        let members = Vec::from_iter(self.set.desired_ordinals().map(|it| it.name()));
        self.isolate_from_cluster(&mut spec, &request.pod.name, &members);
        if let Some(node) = &request.pod.node {
            // A tag may name another image on each node. But this node may be full or cordoned.
            let term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
            spec["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"] =
                json!([{"weight": 100, "preference": term}]);
        }

        let mut helper =
            self.helper_from_spec(request.ordinal, HelperKind::RehearseStart, image, &spec);
        helper.name.extend(run_id.chars().take(4));
        helper.job_manifest["metadata"]["name"] = json!(helper.name);
        Ok(Rehearsal {
            helper,
            server_container: self.set.pod_layout.server_container.clone(),
            program_calls,
            datadir: datadir.clone(),
            is_faithful_by_path: faithful_paths(template, original, request.pod),
        })
    }

    /// The options of the server in the command of its container, unless a script receives them.
    fn server_options<'a>(&self, container: &'a Value) -> Vec<&'a str> {
        let words = array_items(&container["command"]).chain(array_items(&container["args"]));
        let is_direct = self.set.pod_layout.server_arguments.is_some();
        words
            .filter_map(Value::as_str)
            .filter(|word| is_direct && word.starts_with("--"))
            .collect()
    }

    /// The volumes of a member, with an `emptyDir` for each that may hold data. Other host paths
    /// stay, because they may be single files; they are mounted read-only.
    fn scratch_volumes(&self, data: Option<&Value>) -> Value {
        let claims = &self.set.claim_template_names;
        let volumes = array_items(&self.pod_template["spec"]["volumes"])
            .filter(|volume| claims.iter().all(|claim| volume["name"] != **claim))
            .map(|volume| {
                let is_host_path = !volume["hostPath"].is_null() && data != Some(&volume["name"]);
                if !is_configuration(volume) && !is_host_path && volume["downwardAPI"].is_null() {
                    return json!({"name": volume["name"], "emptyDir": {}});
                }
                let mut volume = volume.clone();
                remove_service_account_token(&mut volume);
                volume
            });
        let empty = claims.iter().map(String::as_str).chain([WORK_VOLUME]);
        volumes
            .chain(empty.map(|name| json!({"name": name, "emptyDir": {}})))
            .collect()
    }
}

fn all_containers(spec: &Value) -> impl Iterator<Item = &Value> {
    array_items(&spec["containers"]).chain(array_items(&spec["initContainers"]))
}

fn is_configuration(volume: &Value) -> bool {
    ["configMap", "secret", "projected"]
        .iter()
        .any(|kind| !volume[*kind].is_null())
}

fn work_mount() -> Value {
    json!({"name": WORK_VOLUME, "mountPath": "/kubectl-mariadb"})
}

/// A container of the template with small resources, and with the identity of the member.
fn stand_in_container(original: &Value, request: &RehearsalRequest<'_>) -> Value {
    let mut container = original.clone();
    if let Some(fields) = container.as_object_mut() {
        fields.retain(|field, _| !OMITTED_CONTAINER_FIELDS.contains(&field.as_str()));
    }
    container["resources"] = json!({"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "1", "memory": "512Mi"}});

    set_pod_name_variables(&mut container, &request.pod.name);
    for variable in container["env"].as_array_mut().into_iter().flatten() {
        let field = variable["valueFrom"]["fieldRef"]["fieldPath"].as_str();
        let label =
            field.and_then(|field| field.strip_prefix("metadata.labels['")?.strip_suffix("']"));
        let value = match label {
            // Its temporary server has other options than the real one.
            _ if variable["name"] == "MARIADB_AUTO_UPGRADE" => String::new(),
            Some("apps.kubernetes.io/pod-index") => request.ordinal.number().to_string(),
            Some("statefulset.kubernetes.io/pod-name") => request.pod.name.clone(),
            Some(label) => request.pod.labels.get(label).cloned().unwrap_or_default(),
            None => continue,
        };
        *variable = json!({"name": variable["name"], "value": value});
    }
    container
}

/// The container that prints the result. It also refers to the Secrets and ConfigMaps of the
/// sidecars, which are not started, so that the kubelet reports those that are missing.
fn result_container(template: &Value, server: &Value, image: &str) -> Value {
    let mut container = container_with_small_limits(
        server,
        image,
        &json!(["sh", "-c", PRINT_RESULT_SCRIPT]),
        vec![&work_mount()],
        true,
    );
    let others = || all_containers(template).filter(|other| other["name"] != server["name"]);
    let items = |field: &'static str| others().flat_map(move |other| array_items(&other[field]));

    let sources = items("env")
        .map(|variable| &variable["valueFrom"])
        .filter(|source| !source["secretKeyRef"].is_null() || !source["configMapKeyRef"].is_null());
    for (index, source) in sources.enumerate() {
        push_item(
            &mut container["env"],
            json!({"name": format!("UNUSED_{index}"), "valueFrom": source}),
        );
    }
    for mut source in items("envFrom").cloned() {
        source["prefix"] = json!("UNUSED_");
        push_item(&mut container["envFrom"], source);
    }
    let volumes = array_items(&template["volumes"]).filter(|volume| {
        is_configuration(volume)
            && items("volumeMounts").any(|mount| mount["name"] == volume["name"])
    });
    for (index, volume) in volumes.enumerate() {
        push_item(
            &mut container["volumeMounts"],
            json!({"name": volume["name"], "mountPath": format!("/unused/{index}")}),
        );
    }
    container
}

fn faithful_paths(template: &Value, server: &Value, pod: &Pod) -> BTreeMap<String, bool> {
    // An injected container, such as Vault's agent, may provide files anywhere.
    let has_only_own_containers =
        pod.containers
            .iter()
            .chain(&pod.init_containers)
            .all(|running| {
                all_containers(template).any(|container| container["name"] == *running.name)
            });
    let mounts = array_items(&server["volumeMounts"]).filter_map(|mount| {
        let is_faithful = array_items(&template["volumes"])
            .any(|volume| volume["name"] == mount["name"] && is_configuration(volume));
        Some((mount["mountPath"].as_str()?.to_owned(), is_faithful))
    });
    mounts
        .chain([("/".to_owned(), has_only_own_containers)])
        .collect()
}
