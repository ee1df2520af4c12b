//! The helper pod that has the configuration and the volumes of a member whose server is held.

use serde_json::{Value, json};

use model::kubernetes::{Pod, VolumeSource};
use model::names::Ordinal;

use super::backups::{TEMPORARY_SERVER_ACCOUNT, idle_command, remove_disk_limit};
use super::manifest::{SCRATCH_VOLUME, SLEEP_SCRIPT};
use super::rehearsal::{ConfigMaps, mounted_files};
use super::selinux::share_selinux_level;
use super::server_option::set_env_variable;
use super::trial::OMITTED_CONTAINER_FIELDS;
use super::variables::{array_items, push_item, set_pod_name_variables};
use super::{
    HELPER_CONTAINER_NAME, Helper, HelperBuilder, HelperKind, PodTemplateError,
    TEMPORARY_SERVER_PATH,
};

/// The options in a start script that decide how the files are read and written.
const FILE_OPTION_PREFIXES: [&str; 11] = [
    "--character-set-server=",
    "--collation-server=",
    "--datadir=",
    "--innodb",
    "--aria",
    "--plugin-",
    "--file-key",
    "--lower-case",
    "--log-bin=",
    "--relay-log=",
    "--encrypt",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaintenancePurpose<'a> {
    Server,
    ServerOfImage(&'a str),
    ChangeOwner,
    /// Runs a temporary server, and only reads the volumes.
    ReadCopy,
    /// Runs a temporary server.
    ReplaceData,
    Shell,
}

impl HelperBuilder<'_> {
    /// `node` is where the member's pod ran: a `hostPath` has other files elsewhere. `pod` is that
    /// pod, if it still exists.
    pub fn maintenance_helper(
        &self,
        ordinal: Ordinal,
        (node, pod): (Option<&str>, Option<&Pod>),
        purpose: MaintenancePurpose<'_>,
        config_maps: &ConfigMaps,
    ) -> Result<Helper, PodTemplateError> {
        let kind = HelperKind::Maintenance;
        let database = self.database_container()?;
        let mounts = self.set.pod_layout.mounts.iter();
        let lasting = Vec::from_iter(
            mounts.filter(|it| !matches!(it.source, VolumeSource::EmptyDir | VolumeSource::Other)),
        );
        let data_volume = json!(
            lasting
                .first()
                .ok_or(PodTemplateError::DataNotOnPvc)?
                .volume
        );

        let mut container = database.clone();
        if let Some(fields) = container.as_object_mut() {
            fields.retain(|field, _| {
                field == "resources"
                    || (field != "args" && !OMITTED_CONTAINER_FIELDS.contains(&field.as_str()))
            });
        }
        container["name"] = json!(HELPER_CONTAINER_NAME);
        container["command"] = idle_command();
        let options = self
            .options_of_start_command(database, config_maps)
            .join("\n");
        set_env_variable(&mut container, "SERVER_OPTIONS", &options);

        let mut init_containers = self.required_init_containers(database, Some(&data_volume));
        match purpose {
            MaintenancePurpose::Server => {}
            MaintenancePurpose::ServerOfImage(image) => container["image"] = json!(image),
            MaintenancePurpose::ChangeOwner => {
                container["securityContext"] = json!({
                    "runAsUser": 0, "runAsNonRoot": false, "allowPrivilegeEscalation": false,
                    "capabilities": {"drop": ["ALL"], "add": ["CHOWN", "DAC_OVERRIDE", "FOWNER"]},
                });
            }
            MaintenancePurpose::ReadCopy | MaintenancePurpose::ReplaceData => {
                for mount in container["volumeMounts"]
                    .as_array_mut()
                    .into_iter()
                    .flatten()
                {
                    if purpose == MaintenancePurpose::ReadCopy
                        && lasting.iter().any(|it| mount["name"] == *it.volume)
                    {
                        mount["readOnly"] = json!(true);
                    }
                }
                push_item(
                    &mut container["volumeMounts"],
                    json!({"name": SCRATCH_VOLUME, "mountPath": TEMPORARY_SERVER_PATH}),
                );
                set_env_variable(
                    &mut container,
                    "MARIADB_ROOT_USER",
                    TEMPORARY_SERVER_ACCOUNT,
                );
                remove_disk_limit(&mut container);
            }
            MaintenancePurpose::Shell => {
                container["command"] = json!([
                    "sh",
                    "-c",
                    SLEEP_SCRIPT,
                    "sh",
                    kind.max_run_time().as_secs().to_string()
                ]);
                init_containers.clear();
            }
        }
        for container in init_containers.iter_mut().chain([&mut container]) {
            set_pod_name_variables(container, &ordinal.name());
        }

        let image = container["image"].as_str().unwrap_or_default().to_owned();
        let mut spec = self.pod_spec_on_node(node);
        share_selinux_level(&mut spec, pod);
        // The default names of logs contain the host name.
        spec["hostname"] = json!(ordinal.name());
        spec["containers"] = json!([container]);
        spec["initContainers"] = json!(init_containers);
        spec["volumes"] = json!(self.member_volumes(ordinal, kind));
        push_item(
            &mut spec["volumes"],
            json!({"name": SCRATCH_VOLUME, "emptyDir": {}}),
        );
        Ok(Helper {
            mount_paths: lasting.iter().map(|it| it.path.clone()).collect(),
            ..self.helper_from_spec(ordinal, kind, &image, &spec)
        })
    }

    pub(super) fn options_of_start_command(
        &self,
        database: &Value,
        config_maps: &ConfigMaps,
    ) -> Vec<String> {
        let words = array_items(&database["command"]).chain(array_items(&database["args"]));
        let words = Vec::from_iter(words.filter_map(Value::as_str));
        let flags = array_items(&database["env"])
            .filter(|it| {
                it["name"]
                    .as_str()
                    .is_some_and(|name| name.ends_with("_EXTRA_FLAGS"))
            })
            .flat_map(|it| it["value"].as_str().unwrap_or_default().split_whitespace());
        let mut options: Vec<String> = Vec::new();

        if self.set.pod_layout.server_arguments.is_none() {
            let files = mounted_files(database, &self.pod_template["spec"]["volumes"], config_maps);
            let scripts = files
                .iter()
                .filter(|(path, _)| words.iter().any(|word| word.contains(*path)));
            let lines = scripts
                .map(|(_, text)| text)
                .chain(&words)
                .flat_map(|text| text.lines());
            let literals = lines
                .filter(|line| !line.trim_start().starts_with('#'))
                .flat_map(|line| line.split([' ', '\t', ';']))
                .filter(|word| !word.contains(['$', '`']))
                // A script has this in a branch for emergencies.
                .filter(|word| !word.replace('_', "-").contains("force-recovery"))
                .map(|word| word.replace(['"', '\''], ""));
            options.extend(literals.filter(|word| {
                FILE_OPTION_PREFIXES
                    .iter()
                    .any(|it| word.replace('_', "-").starts_with(it))
            }));
        } else {
            for word in words {
                match options.last_mut() {
                    _ if word.starts_with("--") => options.push(word.to_owned()),
                    Some(option) if !option.contains('=') && !word.starts_with('-') => {
                        option.extend(["=", word]);
                    }
                    _ => {}
                }
            }
        }
        options.extend(flags.map(str::to_owned));
        options.retain(|it| !it.starts_with("--wsrep") && it != "--" && !it.contains("password="));
        options
    }
}
