//! The objects from which a member's pod is made, and the edits of them that help it start.

use serde_json::{Value, json};

use diagnose::manifests::helper::rehearsal::{ConfigMaps, current_name};
use diagnose::manifests::helper::variables::array_items;
use model::cluster::settings::options_in;
use model::containers::usage::Millicores;
use model::kubernetes::Workload;
use model::passwords::probe_test::script_for_variables;
use model::volumes::quantity::Quantity;

use crate::engine::decision::maintenance::{
    EditedObject, FieldChange, ObjectEdit, Remedy, is_earlier_image,
};

const POD_SPEC: &str = "/spec/template/spec";
const MIB: u128 = 1 << 20;
/// Without options whose names contain these words, a server is less protected, has another role,
/// or reads other files.
const ESSENTIAL_OPTION_WORDS: [&str; 12] = [
    "wsrep",
    "ssl",
    "tls",
    "secure_t",
    "encrypt",
    "key_management",
    "read_only",
    "server_id",
    "dir",
    "bind",
    "at_trx_commit",
    "sync_binlog",
];

pub struct PodSources<'a> {
    pub set: &'a Workload,
    pub workload: Value,
    /// The object of mariadb-operator, which would revert an edit of the others.
    pub mariadb: Option<Value>,
    pub config_maps: ConfigMaps,
    /// Names and pod templates, the newest first. Empty if they cannot be read.
    pub revisions: Vec<(String, Value)>,
}

/// A text that may hold options or commands.
struct SourceText<'a> {
    object: EditedObject,
    pointer: String,
    text: &'a str,
}

/// Where an option is set.
pub struct OptionPlace {
    pub edit: ObjectEdit,
    pub place: String,
    pub is_essential: bool,
    value: String,
}

impl PodSources<'_> {
    #[must_use]
    pub fn template(&self) -> &Value {
        &self.workload["spec"]["template"]
    }

    fn server_of<'v>(&self, template: &'v Value) -> &'v Value {
        array_items(&template["spec"]["containers"])
            .find(|it| it["name"] == *self.set.pod_layout.server_container)
            .unwrap_or(&Value::Null)
    }

    fn server_pointer(&self) -> String {
        let index = array_items(&self.template()["spec"]["containers"])
            .position(|it| it["name"] == *self.set.pod_layout.server_container);
        match self.mariadb {
            Some(_) => "/spec".to_owned(),
            None => format!("{POD_SPEC}/containers/{}", index.unwrap_or(0)),
        }
    }

    fn declaring_object(&self) -> (EditedObject, &Value) {
        self.mariadb
            .as_ref()
            .map_or((EditedObject::Workload, &self.workload), |it| {
                (EditedObject::MariaDb, it)
            })
    }

    /// The object as kubectl names it.
    #[must_use]
    pub fn path_of(&self, object: &EditedObject) -> String {
        match object {
            EditedObject::Workload => self.set.path(),
            EditedObject::MariaDb => format!("mariadb/{}", self.set.name),
            EditedObject::ConfigMap(name) => format!("configmap/{name}"),
        }
    }

    #[must_use]
    pub(crate) fn declaring_path(&self) -> String {
        self.path_of(&self.declaring_object().0)
    }

    /// `None` if all fields have these values already.
    fn set_fields(&self, what: &str, fields: Vec<(String, Value)>) -> Option<Remedy> {
        let (object, current) = self.declaring_object();
        let changes = Vec::from_iter(fields.into_iter().filter_map(|(pointer, to)| {
            let from = current.pointer(&pointer).cloned().unwrap_or_default();
            (from != to).then_some((pointer, FieldChange::Value { from, to }))
        }));
        let description = format!("{what} in {}", self.path_of(&object));
        (!changes.is_empty()).then_some(Remedy::Edit(ObjectEdit {
            description,
            object,
            changes,
        }))
    }

    pub(crate) fn earlier_images(&self) -> impl Iterator<Item = &str> {
        let images = self
            .revisions
            .iter()
            .filter_map(|(_, it)| self.server_of(it)["image"].as_str());
        images.filter(|image| *image != self.set.pod_layout.image)
    }

    /// The return to the last revision that ran, if that has the data on the same volume.
    #[must_use]
    pub fn roll_back(&self) -> Option<Remedy> {
        let ((from, _), earlier) = self
            .revisions
            .split_first()
            .filter(|_| self.mariadb.is_none())?;
        let (to, template) = earlier
            .iter()
            .find(|(name, _)| *name == self.set.current_revision)
            .or(earlier.first())?;
        let volume = &self.set.pod_layout.mounts.first()?.volume;
        let storage = |template: &Value| {
            let items = array_items(&template["spec"]["volumes"])
                .chain(array_items(&self.server_of(template)["volumeMounts"]));
            Vec::from_iter(items.filter(|it| it["name"] == **volume).cloned())
        };
        (storage(template) == storage(self.template())).then(|| Remedy::RollBack {
            from: from.clone(),
            to: to.clone(),
        })
    }

    #[must_use]
    pub(crate) fn replace_image(&self, old: &str, new: &str) -> Option<Remedy> {
        let texts = self.texts().into_iter();
        let fields = texts
            .filter(|it| it.pointer.ends_with("/image") && it.text == old)
            .map(|it| (it.pointer, json!(new)));
        self.set_fields(
            &format!("change the image {old} to {new}"),
            fields.collect(),
        )
    }

    /// The pod template of a revision.
    #[must_use]
    pub fn revision(&self, name: &str) -> Option<&Value> {
        self.revisions
            .iter()
            .find(|(it, _)| it == name)
            .map(|(_, template)| template)
    }

    #[must_use]
    pub fn is_undone_by_downgrade(&self, remedy: &Remedy) -> bool {
        match remedy {
            Remedy::Edit(edit) => edit.reversed().is_downgrade(),
            Remedy::RollBack { from, .. } => self
                .revision(from)
                .and_then(|it| self.server_of(it)["image"].as_str())
                .is_some_and(|it| is_earlier_image(it, &self.set.pod_layout.image)),
            _ => false,
        }
    }

    /// Doubles the limit, and leaves room beside the buffer pool.
    #[must_use]
    pub(crate) fn raise_memory_limit(&self) -> Option<Remedy> {
        let limit = self.server_of(self.template())["resources"]["limits"]["memory"].as_str()?;
        let bytes = |text: &str| text.parse::<Quantity>().ok().map(|it| it.bytes);
        let pool = self.find_option(|name, _| name == "innodb_buffer_pool_size");
        let pool = pool.and_then(|it| {
            bytes(&format!("{}i", it.value.to_uppercase())).or_else(|| bytes(&it.value))
        });
        let mebibytes = (2 * bytes(limit)?)
            .max(pool.unwrap_or(0) * 10 / 7)
            .div_ceil(512 * MIB)
            * 512;
        // The API server stores a quantity in its shortest form.
        let new = if mebibytes % 1024 == 0 {
            format!("{}Gi", mebibytes / 1024)
        } else {
            format!("{mebibytes}Mi")
        };
        let pointer = format!("{}/resources/limits/memory", self.server_pointer());
        self.set_fields(
            &format!("raise resources.limits.memory from {limit} to {new}"),
            vec![(pointer, json!(new))],
        )
    }

    #[must_use]
    pub(crate) fn raise_cpu_limit(&self, limit: Millicores) -> Option<Remedy> {
        let field = |kind: &str, amount: Millicores| {
            (
                format!("{}/resources/{kind}/cpu", self.server_pointer()),
                json!(amount.to_string()),
            )
        };
        let mut fields = vec![field("limits", limit.raised())];
        // A missing request is as large as the limit, and the node may lack that much.
        if self.server_of(self.template())["resources"]["requests"]["cpu"].is_null() {
            fields.push(field("requests", limit));
        }
        self.set_fields(
            &format!(
                "raise resources.limits.cpu from {limit} to {}",
                limit.raised()
            ),
            fields,
        )
    }

    #[must_use]
    pub(crate) fn allow_slow_start(&self) -> Option<Remedy> {
        const SECONDS: u32 = 900;
        let layout = &self.set.pod_layout;
        let probe = layout
            .startup_probe
            .as_ref()
            .or(layout.liveness_probe.as_ref())
            .filter(|it| it.seconds_until_kill() < SECONDS)?;
        let (field, value) = match layout.startup_probe {
            Some(_) => (
                "startupProbe/failureThreshold",
                SECONDS.div_ceil(probe.period_seconds.max(1)),
            ),
            None => ("livenessProbe/initialDelaySeconds", SECONDS),
        };
        let what = format!(
            "allow 15 minutes for a start: set {} to {value}",
            field.replace('/', ".")
        );
        self.set_fields(
            &what,
            vec![(format!("{}/{field}", self.server_pointer()), json!(value))],
        )
    }

    #[must_use]
    pub(crate) fn set_fs_group(&self, group: u32) -> Option<Remedy> {
        self.template()["spec"]["securityContext"]["fsGroup"]
            .is_null()
            .then_some(())?;
        let pointer = if self.mariadb.is_some() {
            "/spec/podSecurityContext/fsGroup".to_owned()
        } else {
            format!("{POD_SPEC}/securityContext/fsGroup")
        };
        self.set_fields(
            &format!("set securityContext.fsGroup to {group}"),
            vec![(pointer, json!(group))],
        )
    }

    #[must_use]
    pub(crate) fn run_as(&self, (user, group): (u32, u32)) -> Option<Remedy> {
        let field = |name, id| {
            (
                format!("{}/securityContext/{name}", self.server_pointer()),
                json!(id),
            )
        };
        self.set_fields(
            &format!("set runAsUser to {user} and runAsGroup to {group}"),
            vec![field("runAsUser", user), field("runAsGroup", group)],
        )
    }

    /// Mounts an `emptyDir` at the folders for temporary files and the socket.
    #[must_use]
    pub(crate) fn add_writable_folders(&self) -> Option<Remedy> {
        let server = self.server_of(self.template());
        (self.mariadb.is_none() && server["securityContext"]["readOnlyRootFilesystem"] == true)
            .then_some(())?;
        let mut mounts = Vec::from_iter(array_items(&server["volumeMounts"]).cloned());
        let mut volumes = Vec::from_iter(array_items(&self.template()["spec"]["volumes"]).cloned());
        let mut added = Vec::new();
        for (name, path) in [("mariadb-tmp", "/tmp"), ("mariadb-run", "/run/mysqld")] {
            if self
                .set
                .pod_layout
                .mounts
                .iter()
                .all(|it| it.path.trim_start_matches("/var") != path)
            {
                mounts.push(json!({"name": name, "mountPath": path}));
                volumes.push(json!({"name": name, "emptyDir": {}}));
                added.push(path);
            }
        }
        let fields = vec![
            (
                format!("{}/volumeMounts", self.server_pointer()),
                json!(mounts),
            ),
            (format!("{POD_SPEC}/volumes"), json!(volumes)),
        ];
        self.set_fields(
            &format!("mount an emptyDir at {}", added.join(" and ")),
            fields,
        )
        .filter(|_| !added.is_empty())
    }

    #[must_use]
    pub(crate) fn run_probes_in_shell(&self) -> Option<Remedy> {
        let fields = ["startup", "liveness", "readiness"]
            .iter()
            .filter_map(|kind| {
                let pointer = format!("{}/{kind}Probe/exec/command", self.server_pointer());
                let words = array_items(self.declaring_object().1.pointer(&pointer)?)
                    .filter_map(Value::as_str);
                let script = script_for_variables(&Vec::from_iter(words))?;
                Some((pointer, json!(["sh", "-c", script])))
            });
        self.set_fields("run the probes with sh -c", fields.collect())
    }

    /// Gives the programs in the command, probes and hooks of the server their present names.
    #[must_use]
    pub(crate) fn rename_programs(&self) -> Option<Remedy> {
        let mut changes = Vec::new();
        let is_command = |it: &SourceText<'_>| {
            it.pointer.starts_with(&self.server_pointer())
                && (it.pointer.contains("/command/") || it.pointer.contains("/args/"))
        };
        for SourceText { pointer, text, .. } in self.texts().into_iter().filter(is_command) {
            for (offset, _) in text.rmatch_indices("mysql") {
                let word = text[offset..]
                    .split([' ', '\n', ';'])
                    .next()
                    .unwrap_or_default();
                let before = text[..offset].trim_end_matches(' ');
                // Alone, `mysql` also names a user, a host or a database.
                let is_call = match word {
                    "mysql" if text == word => pointer.ends_with("/0"),
                    "mysql" => {
                        before.is_empty()
                            || ["\n", ";", "&", "|", "(", "exec", "if", "bin/"]
                                .iter()
                                .any(|it| before.ends_with(it))
                    }
                    "mysqld" | "mysqld_safe" | "mysqladmin" | "mysqlshow" | "mysql_upgrade" => {
                        !before.ends_with('/') || before.ends_with("bin/")
                    }
                    _ => false,
                };
                if is_call && let Some(to) = current_name(word) {
                    changes.push((
                        pointer.clone(),
                        FieldChange::Text {
                            offset,
                            from: word.to_owned(),
                            to,
                        },
                    ));
                }
            }
        }
        let description = format!(
            "call mariadb, mariadbd and mariadb-admin instead of mysql… in {}",
            self.declaring_path()
        );
        (!changes.is_empty()).then(|| {
            Remedy::Edit(ObjectEdit {
                description,
                object: self.declaring_object().0,
                changes,
            })
        })
    }

    /// Adds the group header that the option file at `path` lacks.
    #[must_use]
    pub(crate) fn add_group_header(&self, path: &str) -> Option<Remedy> {
        let lacks_header = |it: &SourceText<'_>| {
            let first = it
                .text
                .lines()
                .map(str::trim)
                .find(|line| !line.is_empty() && !line.starts_with(['#', ';', '!']));
            let is_named = it
                .pointer
                .strip_prefix("/data")
                .is_some_and(|key| path.ends_with(key))
                || it.pointer == "/spec/myCnf";
            is_named && first.is_some_and(|line| !line.starts_with('['))
        };
        let source = self.texts().into_iter().find(lacks_header)?;
        let change = FieldChange::Text {
            offset: 0,
            from: String::new(),
            to: "[mysqld]\n".to_owned(),
        };
        Some(Remedy::Edit(ObjectEdit {
            description: format!("insert [mysqld] in {}", self.describe_place(&source, 0)),
            object: source.object,
            changes: vec![(source.pointer, change)],
        }))
    }

    /// The first option of the server whose name (with underscores) and value are accepted.
    pub(crate) fn find_option(&self, accepts: impl Fn(&str, &str) -> bool) -> Option<OptionPlace> {
        self.texts().into_iter().find_map(|source| {
            options_in(source.text)
                .into_iter()
                .find_map(|(offset, setting, prefix)| {
                    let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
                    let (name, value) = (name.trim(), value.trim().trim_matches(['"', '\'']));
                    let normal = name.to_lowercase().replace('-', "_");
                    (!normal.starts_with("loose_disabled") && accepts(&normal, value))
                        .then_some(())?;

                    let place = self.describe_place(&source, offset);
                    let change = FieldChange::Text {
                        offset,
                        from: name.to_owned(),
                        to: format!("{prefix}{name}"),
                    };
                    Some(OptionPlace {
                        edit: ObjectEdit {
                            description: format!("disable {name} in {place}"),
                            object: source.object.clone(),
                            changes: vec![(source.pointer.clone(), change)],
                        },
                        place,
                        is_essential: ESSENTIAL_OPTION_WORDS.iter().any(|it| normal.contains(it)),
                        value: value.to_owned(),
                    })
                })
        })
    }

    fn describe_place(&self, source: &SourceText<'_>, offset: usize) -> String {
        let field = source
            .pointer
            .trim_start_matches("/data")
            .trim_start_matches(POD_SPEC)[1..]
            .replace('/', ".");
        let mut place = format!("{}, {field}", self.path_of(&source.object));
        if source.text.contains('\n') {
            place += &format!(", line {}", source.text[..offset].matches('\n').count() + 1);
        }
        place
    }

    fn texts(&self) -> Vec<SourceText<'_>> {
        let mut texts = Vec::new();
        let (object, value) = self.declaring_object();
        collect_texts(&object, "/spec".to_owned(), &value["spec"], &mut texts);
        for (name, object) in &self.config_maps {
            collect_texts(
                &EditedObject::ConfigMap(name.clone()),
                "/data".to_owned(),
                &object["data"],
                &mut texts,
            );
        }
        texts
    }
}

fn collect_texts<'a>(
    object: &EditedObject,
    pointer: String,
    value: &'a Value,
    texts: &mut Vec<SourceText<'a>>,
) {
    match value {
        Value::String(text) => texts.push(SourceText {
            object: object.clone(),
            pointer,
            text,
        }),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                collect_texts(object, format!("{pointer}/{index}"), item, texts);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields.iter().filter(|(name, _)| *name != "metadata") {
                collect_texts(object, format!("{pointer}/{name}"), field, texts);
            }
        }
        _ => {}
    }
}
