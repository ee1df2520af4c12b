//! What `monitor` keeps in a cluster: exporters, what makes Prometheus scrape them, and alerts.

mod alerts;
mod exporter;
mod operator;
mod prometheus;
#[cfg(test)]
mod tests;
mod trust;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::failure::Failure;
use model::kubernetes::RESTARTED_AT_ANNOTATION;
use model::monitor::{EXPORTER_CONFIG_KEY, MONITOR_LABEL, monitor_object_name};
use model::names::Ordinal;
use model::passwords::SecretText;
use model::schedules::BackupCronJob;

use super::helper::admission::add_metadata;
use super::object_change::{ObjectChange, object_reference};

pub use operator::operator_object_names;
pub use prometheus::PrometheusOperator;

pub type Labels = BTreeMap<String, String>;

/// The key of the ConfigMap that has the rules, as JSON.
const RULES_KEY: &str = "rules";

/// The flags. What is not given stays as it is.
#[derive(Clone, Debug, Default)]
pub struct MonitorRequest {
    pub exporter_image: Option<String>,
    /// Those by which Prometheus selects a ServiceMonitor and a PrometheusRule.
    pub labels: Labels,
}

/// What has been read for the plan.
pub struct MonitorFacts<'a> {
    pub snapshot: &'a Snapshot,
    /// By the name of the workload.
    pub pod_templates: BTreeMap<String, Value>,
    /// The spec of a server's pod, after admission.
    pub server_pod: Value,
    pub sql_port: u16,
    /// All of the namespace.
    pub services: Vec<Value>,
    /// `None` if its kinds do not exist.
    pub prometheus_operator: Option<PrometheusOperator>,
    pub mariadb: Option<Value>,
    pub cron_jobs: Vec<BackupCronJob>,
    /// The objects of an earlier run, and those that mariadb-operator has made for it.
    pub existing: Vec<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExporterKind {
    /// A Deployment for each member.
    Own,
    /// A container in the pod of each member, as charts have it.
    Sidecar,
    /// That of `spec.metrics`.
    Operator,
}

/// Where the metrics of one member are.
#[derive(Clone, Debug)]
pub struct MetricsEndpoint {
    pub member: Ordinal,
    /// The labels of the exporter's pod. `None` if that is the pod of the member.
    pub pod_selector: Option<String>,
    pub port: u16,
    pub path: String,
}

/// The exporters of a cluster.
struct Exporters {
    kind: ExporterKind,
    objects: Vec<Value>,
    /// The Services through which Prometheus finds them.
    services: Vec<String>,
    endpoints: Vec<MetricsEndpoint>,
    /// For the ConfigMap.
    settings: Labels,
    notes: Vec<String>,
}

#[derive(Debug)]
pub struct MonitorPlan {
    pub exporter: ExporterKind,
    pub endpoints: Vec<MetricsEndpoint>,
    /// The manifests, without the Secret.
    pub objects: Vec<Value>,
    /// The content of a rule file.
    pub rules: Value,
    pub has_prometheus_operator: bool,
    /// A query that shows each server once Prometheus scrapes it.
    pub query: String,
    pub notes: Vec<String>,
}

impl MonitorPlan {
    #[must_use]
    pub fn alert_names(&self) -> Vec<String> {
        let rules = model::kubernetes::json::items(&self.rules["groups"][0]["rules"]).iter();
        rules
            .filter_map(|rule| Some(rule["alert"].as_str()?.to_owned()))
            .collect()
    }

    /// Makes running exporters read a new Secret.
    pub fn restart_exporters(&mut self, time: &str) {
        for deployment in self
            .objects
            .iter_mut()
            .filter(|it| it["kind"] == "Deployment")
        {
            deployment["spec"]["template"]["metadata"]["annotations"][RESTARTED_AT_ANNOTATION] =
                json!(time);
        }
    }
}

/// What a command is going to do.
#[derive(Default)]
pub struct MonitorChanges {
    /// `None` for a removal.
    pub plan: Option<MonitorPlan>,
    pub objects: Vec<ObjectChange>,
    /// The password with which the account of the exporters is created.
    pub new_account: Option<SecretText>,
    pub drops_account: bool,
    pub has_other_rules: bool,
}

impl MonitorChanges {
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.objects.is_empty() && self.new_account.is_none() && !self.drops_account
    }
}

impl MonitorFacts<'_> {
    /// # Errors
    /// If the topology is not known, or an exporter could not reach a server.
    pub fn plan(&self, request: &MonitorRequest) -> Result<MonitorPlan, Failure> {
        let name = &self.snapshot.target.name;
        if matches!(
            Topology::from_snapshot(self.snapshot),
            Topology::Unknown { .. }
                | Topology::IndependentServers
                | Topology::Replication {
                    primary: ReplicationPrimary::Unidentified
                }
        ) {
            return Err(Failure::refused(format!(
                "it is unknown which alerts fit {name}, because its servers do not show one topology"
            ))
            .with_hint(format!("`kubectl mariadb status {name}` shows why")));
        }

        let (labels, mut notes) = match &self.prometheus_operator {
            Some(operator) => operator
                .labels_to_select(&self.snapshot.target.namespace, self.chosen_labels(request)),
            None => Default::default(),
        };
        let mut exporters = match self
            .sidecars(&labels)
            .or_else(|| self.operator_exporter(request, &labels))
        {
            Some(exporters) => exporters,
            None => self.own_exporters(request, &labels)?,
        };
        let servers = alerts::series_selector(self.snapshot, &exporters.services);
        let (rules, alert_notes) = alerts::build_rules(self.snapshot, &servers, &self.cron_jobs);
        notes.extend(exporters.notes.into_iter().chain(alert_notes));

        exporters
            .settings
            .insert(RULES_KEY.to_owned(), rules.to_string());
        if !self.chosen_labels(request).is_empty() {
            exporters.settings.insert(
                "labels".to_owned(),
                json!(self.chosen_labels(request)).to_string(),
            );
        }
        let mut settings = self.new_object("v1", "ConfigMap", name);
        settings["data"] = json!(exporters.settings);
        // It comes first: `--remove` learns from it what an interrupted command has begun.
        let mut objects = vec![settings];
        objects.extend(exporters.objects);
        if self.prometheus_operator.is_some() {
            let mut rule = self.new_monitoring_object("PrometheusRule", name, &labels);
            rule["spec"] = rules.clone();
            objects.push(rule);
        }
        Ok(MonitorPlan {
            exporter: exporters.kind,
            endpoints: exporters.endpoints,
            objects,
            rules,
            has_prometheus_operator: self.prometheus_operator.is_some(),
            query: format!("mysql_up{{{servers}}}"),
            notes,
        })
    }

    fn chosen_labels(&self, request: &MonitorRequest) -> Labels {
        if !request.labels.is_empty() {
            return request.labels.clone();
        }
        let stored = stored_setting(&self.existing, "labels");
        stored
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    fn new_object(&self, api_version: &str, kind: &str, subject: &str) -> Value {
        let target = &self.snapshot.target;
        let mut metadata = json!({
            "name": monitor_object_name(subject),
            "namespace": target.namespace,
            "labels": {MONITOR_LABEL: target.name},
        });
        add_metadata(&mut metadata, Some(self.snapshot.target_workload()));
        json!({"apiVersion": api_version, "kind": kind, "metadata": metadata})
    }

    fn new_monitoring_object(&self, kind: &str, subject: &str, labels: &Labels) -> Value {
        let mut object = self.new_object("monitoring.coreos.com/v1", kind, subject);
        json_patch::merge(&mut object["metadata"]["labels"], &json!(labels));
        object
    }

    /// The Secret of the exporters.
    #[must_use]
    pub fn secret_manifest(&self, password: &str) -> Value {
        let mut secret = self.new_object("v1", "Secret", &self.snapshot.target.name);
        secret["data"] = json!({"password": k8s_openapi::ByteString(password.into())});
        secret
    }

    /// The changes that lead to the objects `wanted`. Those that are right already are left out.
    #[must_use]
    pub fn changes_to(&self, wanted: &[Value]) -> Vec<ObjectChange> {
        let mut changes = Vec::new();
        for wanted in wanted.iter().cloned() {
            let mut present = self.existing.iter().chain(&self.mariadb);
            match present.find(|it| object_reference(it) == object_reference(&wanted)) {
                None => changes.push(ObjectChange::Create(wanted)),
                Some(existing) if is_up_to_date(existing, &wanted) => {}
                Some(existing) => changes.push(ObjectChange::Update {
                    existing: existing.clone(),
                    wanted,
                }),
            }
        }
        // The Secret is no manifest, and stays as long as the exporters do.
        let has_exporters = has_own_exporters(wanted);
        let is_obsolete = |object: &&Value| {
            object["metadata"]["labels"][MONITOR_LABEL].is_string()
                && !(has_exporters && object["kind"] == "Secret")
                && wanted
                    .iter()
                    .all(|it| object_reference(it) != object_reference(object))
        };
        let obsolete = self.existing.iter().filter(is_obsolete).cloned();
        changes.extend(obsolete.map(ObjectChange::Delete));
        changes
    }
}

/// The changes that remove all that `monitor` has made. The ConfigMap is last, so that an interrupted
/// removal can be repeated.
#[must_use]
pub fn plan_removal(existing: &[Value], mariadb: Option<&Value>) -> Vec<ObjectChange> {
    let mut changes = Vec::from_iter(operator::plan_disabling(existing, mariadb));
    let mut objects = existing.to_vec();
    objects.sort_by_key(|object| object["kind"] == "ConfigMap");
    changes.extend(objects.into_iter().map(ObjectChange::Delete));
    changes
}

/// Whether these objects include exporters with the plugin's account.
#[must_use]
pub fn has_own_exporters(objects: &[Value]) -> bool {
    stored_setting(objects, EXPORTER_CONFIG_KEY).is_some()
}

/// Whether a plan has other rules than the objects of the last one.
#[must_use]
pub fn has_other_rules(existing: &[Value], plan: &MonitorPlan) -> bool {
    stored_setting(existing, RULES_KEY) != stored_setting(&plan.objects, RULES_KEY)
}

fn stored_setting<'a>(objects: &'a [Value], key: &str) -> Option<&'a str> {
    objects.iter().find(|it| it["kind"] == "ConfigMap")?["data"][key].as_str()
}

/// The items of a list come without `apiVersion`.
fn is_up_to_date(existing: &Value, wanted: &Value) -> bool {
    let parts = ["metadata", "spec", "data"];
    (parts.iter()).all(|part| has_all_of(&existing[part], &wanted[part]) || wanted[part].is_null())
}

/// The API server adds defaults, also to the items of lists.
fn has_all_of(existing: &Value, wanted: &Value) -> bool {
    match (existing, wanted) {
        (_, Value::Object(fields)) => fields
            .iter()
            .all(|(key, it)| has_all_of(&existing[key], it)),
        (Value::Array(present), Value::Array(items)) => {
            present.len() == items.len() && present.iter().zip(items).all(|(a, b)| has_all_of(a, b))
        }
        _ => existing == wanted,
    }
}
