//! The client's variables: whether they exist, whether its pods have them, and how to change them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use model::client_access::settings::{ClientSetting, SettingField};
use model::client_access::{ClientInstance, ClientKind};
use model::cluster::applications::pods::name_of;
use model::fact::Why;
use model::kubernetes::json::items;
use model::names::secret_key::SecretKey;
use model::passwords::ValueOrigin;

use super::services::is_headless;
use super::{ClientContext, Remedy, StepResult, combine_results};
use crate::report::check::CheckOutcome;
use crate::report::command::NextCommand;
use crate::report::finding::Finding;
use crate::report::rules::on_request::CLIENT_SETTINGS;

const BASE64_HINT: &str = " The editor shows the value in base64; encode it with `echo -n`.";

pub(super) fn check_declared(context: &ClientContext) -> CheckOutcome {
    let client = &context.facts.name;
    let settings = context.settings.fields.values();
    if let Some(missing) = settings.clone().find(|it| it.declared.is_missing) {
        let summary = format!(
            "{} of {client} names {}, which does not exist in namespace {}",
            missing.variable, missing.declared.origin, context.facts.namespace
        );
        let remedy = Remedy::new(
            "Create it, or correct the reference.",
            context.edit_template(),
        );
        return remedy.for_fault(Finding::new(&CLIENT_SETTINGS, summary));
    }
    let names = Vec::from_iter(BTreeSet::from_iter(settings.map(|it| it.variable.as_str())));
    CheckOutcome::Passed(format!(
        "{client}, container {}: {}",
        context.settings.container,
        names.join(", ")
    ))
}

pub(super) fn check_running(context: &ClientContext) -> StepResult {
    let instances = context.facts.instances.required()?;
    let running = Vec::from_iter(
        instances
            .iter()
            .filter(|it| it.containers.contains_key(&context.settings.container)),
    );
    if running.is_empty() {
        return Ok(CheckOutcome::Passed(
            "no container runs; the next one gets the current values".to_owned(),
        ));
    }
    combine_results(running.into_iter().map(|it| check_instance(context, it)))
}

fn check_instance(context: &ClientContext, instance: &ClientInstance) -> StepResult {
    let pod = &instance.name;
    let values = instance.containers[&context.settings.container].required()?;
    let declared = context
        .settings
        .fields
        .values()
        .filter(|it| it.declared.origin != ValueOrigin::Container);
    let results = declared.map(|setting| {
        let ClientSetting {
            variable, declared, ..
        } = setting;
        let current = declared.text.required()?;
        match values.get(setting.running_key()) {
            Some(value) if value == current => Ok(is_up_to_date()),
            None if declared.file.is_some() => Err(Why::Failed(format!(
                "the file of {variable} cannot be read in {pod}"
            ))),
            _ => {
                let summary = format!(
                    "{pod} runs with an outdated {variable}: {} has changed since it started",
                    declared.origin
                );
                let remedy = Remedy::new(
                    "Replace the pods, once the server accepts the new values.",
                    context.replace_pods(),
                );
                Ok(remedy.for_fault(Finding::new(&CLIENT_SETTINGS, summary).with_pods([pod])))
            }
        }
    });
    combine_results(results.chain([Ok(is_up_to_date())]))
}

fn is_up_to_date() -> CheckOutcome {
    CheckOutcome::Passed("the running containers have the current values".to_owned())
}

impl ClientContext<'_> {
    /// A `kubectl` command in the namespace of the client.
    fn kubectl(&self, words: &[&str]) -> NextCommand {
        let scope = ["-n", self.facts.namespace.as_str()];
        let scope = scope.iter().filter(|_| !self.shares_namespace());
        NextCommand::Kubectl(
            words
                .iter()
                .chain(scope)
                .map(|it| (*it).to_owned())
                .collect(),
        )
    }

    /// The variables of a pod or a Job cannot be changed.
    fn has_editable_template(&self) -> bool {
        !matches!(self.facts.name.kind, ClientKind::Pod | ClientKind::Job)
    }

    fn edit_template(&self) -> Vec<NextCommand> {
        let path = self.facts.name.path();
        vec![if self.has_editable_template() {
            self.kubectl(&["edit", &path])
        } else {
            self.kubectl(&["get", &path, "-o", "yaml"])
        }]
    }

    pub(super) fn patch_pod_spec(&self, spec: &Value) -> Vec<NextCommand> {
        if !self.has_editable_template() {
            return self.edit_template();
        }
        let client = &self.facts.name;
        let parents = client
            .kind
            .template_pointer()
            .rsplit('/')
            .filter(|it| !it.is_empty());
        let patch = parents.fold(
            json!({"spec": spec}),
            |inner, parent| json!({parent: inner}),
        );
        vec![self.kubectl(&["patch", &client.path(), "-p", &patch.to_string()])]
    }

    /// `None` for a pod that no controller would create again.
    fn replace_pods(&self) -> Option<NextCommand> {
        match self.facts.name.kind {
            ClientKind::Pod if self.facts.template["metadata"]["ownerReferences"].is_null() => None,
            ClientKind::Pod | ClientKind::Job | ClientKind::CronJob => {
                let pods = Vec::from_iter(
                    self.facts
                        .instances
                        .known()?
                        .iter()
                        .map(|it| it.name.as_str()),
                );
                (!pods.is_empty()).then(|| self.kubectl(&[&["delete", "pod"][..], &pods].concat()))
            }
            _ => Some(self.kubectl(&["rollout", "restart", &self.facts.name.path()])),
        }
    }

    /// Opens the object that declares a field. `change` completes "In VARIABLE, …".
    pub(super) fn edit_field(&self, field: SettingField, change: &str) -> Remedy {
        let Some(setting) = self.settings.variable(field) else {
            return Remedy::new(
                format!("In the application's settings, {change}."),
                self.edit_template(),
            );
        };
        let origin = &setting.declared.origin;
        let mut description = format!("In {}, from {origin}, {change}.", setting.variable);
        let edit = match origin {
            ValueOrigin::Secret(key) => {
                description.push_str(BASE64_HINT);
                self.kubectl(&["edit", "secret", &key.name])
            }
            ValueOrigin::ConfigMap { name, .. } => self.kubectl(&["edit", "configmap", name]),
            _ if self.has_editable_template() => {
                return Remedy::new(description, self.edit_template());
            }
            _ => {
                return Remedy::new(
                    format!(
                        "{description} Create {} again with that change.",
                        self.facts.name
                    ),
                    self.edit_template(),
                );
            }
        };
        Remedy::new(description, [edit].into_iter().chain(self.replace_pods()))
    }

    /// Sets a field, which must not be the password.
    pub(super) fn set_field(&self, field: SettingField, value: &str) -> Remedy {
        let mut remedy = self.edit_field(field, &format!("set the {} to {value}", field.name()));
        let Some(setting) = self
            .settings
            .variable(field)
            .filter(|it| !it.is_part_of_url)
        else {
            return remedy;
        };
        let patch = |kind, name, patch: Value| {
            let command = self.kubectl(&["patch", kind, name, "-p", &patch.to_string()]);
            [command].into_iter().chain(self.replace_pods()).collect()
        };
        remedy.commands = match &setting.declared.origin {
            ValueOrigin::Secret(SecretKey { name, key }) => {
                patch("secret", name, json!({"stringData": {key: value}}))
            }
            ValueOrigin::ConfigMap { name, key } => {
                patch("configmap", name, json!({"data": {key: value}}))
            }
            _ if self.has_editable_template() && setting.declared.file.is_none() => {
                let assignment = format!("{}={value}", setting.variable);
                vec![self.kubectl(&[
                    "set",
                    "env",
                    &self.facts.name.path(),
                    "-c",
                    &self.settings.container,
                    &assignment,
                ])]
            }
            _ => return remedy,
        };
        remedy.description = remedy.description.replace(BASE64_HINT, "");
        remedy
    }

    /// Overrides the variable for the port, if Kubernetes sets it to `tcp://…` for a Service of that name.
    pub(super) fn override_service_link(&self) -> Option<CheckOutcome> {
        let prefix = self
            .settings
            .variable(SettingField::Host)?
            .variable
            .strip_suffix("_HOST")?;
        let mut services = self
            .facts
            .client_objects
            .services
            .known_items()
            .filter(|it| !is_headless(it))
            .map(name_of);
        let service = services.find(|it| it.replace('-', "_").to_ascii_uppercase() == prefix)?;
        if self.settings.fields.contains_key(&SettingField::Port)
            || self.facts.template["spec"]["enableServiceLinks"] == false
        {
            return None;
        }

        let client = &self.facts.name;
        let assignment = format!("{prefix}_PORT={}", self.settings.address().ok()?.1);
        let commands = if self.has_editable_template() {
            vec![self.kubectl(&[
                "set",
                "env",
                &client.path(),
                "-c",
                &self.settings.container,
                &assignment,
            ])]
        } else {
            self.edit_template()
        };
        let summary = format!(
            "{client} has no port number in {prefix}_PORT: Kubernetes sets it to tcp://… for \
             Service {service}"
        );
        Some(
            Remedy::new(format!("Set {assignment}."), commands)
                .for_fault(Finding::new(&CLIENT_SETTINGS, summary)),
        )
    }

    /// Gives the client the password that the cluster declares in `origin`.
    pub(super) fn take_password_from(&self, origin: &ValueOrigin) -> Remedy {
        let change = format!(
            "use the password of {}, from {origin}",
            self.snapshot.target.name
        );
        let mut remedy = self.edit_field(SettingField::Password, &change);
        let container = &self.settings.container;
        if let ValueOrigin::Secret(SecretKey { name, key }) = origin
            && let Some(setting) = self.settings.fields.get(&SettingField::Password)
            && !setting.is_part_of_url
            && setting.declared.file.is_none()
            && self.shares_namespace()
            && self.has_editable_template()
            && items(&self.facts.template["spec"]["containers"])
                .iter()
                .any(|it| it["name"] == *container)
        {
            let source =
                json!({"secretKeyRef": {"name": name, "key": key}, "configMapKeyRef": null});
            let variable = json!({"name": setting.variable, "value": null, "valueFrom": source});
            remedy = Remedy::new(
                format!("Take {} from {origin}.", setting.variable),
                self.patch_pod_spec(
                    &json!({"containers": [{"name": container, "env": [variable]}]}),
                ),
            );
        }
        remedy
    }
}
