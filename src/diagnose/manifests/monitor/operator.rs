//! The exporter of mariadb-operator, which `spec.metrics` turns on.

use serde_json::{Value, json};

use model::monitor::EXPORTER_PRIVILEGES;

use super::exporter::{DISABLED_COLLECTORS, EXPORTER_PORT};
use super::{
    ExporterKind, Exporters, Labels, MetricsEndpoint, MonitorFacts, MonitorRequest,
    has_own_exporters, stored_setting,
};
use crate::manifests::object_change::ObjectChange;

/// The key of the ConfigMap with `spec.metrics` as it was, if `monitor` has enabled that.
const FORMER_METRICS_KEY: &str = "formerMetrics";

/// The kinds and names of the objects that the operator has made at the request of `monitor`. It does
/// not delete them when its metrics are turned off.
#[must_use]
pub fn operator_object_names(existing: &[Value], cluster: &str) -> Vec<(&'static str, String)> {
    if stored_setting(existing, FORMER_METRICS_KEY).is_none() {
        return Vec::new();
    }
    let objects = [
        ("ServiceMonitor", ""),
        ("Service", ""),
        ("Deployment", ""),
        ("User", ""),
        ("Secret", "-config"),
        ("Secret", "-password"),
    ];
    Vec::from(objects.map(|(kind, suffix)| (kind, format!("{cluster}-metrics{suffix}"))))
}

pub(super) fn plan_disabling(existing: &[Value], mariadb: Option<&Value>) -> Option<ObjectChange> {
    let metrics = match stored_setting(existing, FORMER_METRICS_KEY)? {
        "null" => Value::Null,
        _ => json!({"enabled": false}),
    };
    Some(ObjectChange::Update {
        existing: mariadb?.clone(),
        wanted: with_metrics(mariadb?, &metrics),
    })
}

/// Only the part that changes.
fn with_metrics(mariadb: &Value, metrics: &Value) -> Value {
    json!({"kind": "MariaDB", "metadata": {"name": mariadb["metadata"]["name"]}, "spec": {"metrics": metrics}})
}

impl MonitorFacts<'_> {
    /// `None` if the operator cannot do it: it needs the kind ServiceMonitor, which the owner may have
    /// turned off, and gives that no other label than `release`. Exporters of the plugin's own stay.
    pub(super) fn operator_exporter(
        &self,
        request: &MonitorRequest,
        labels: &Labels,
    ) -> Option<Exporters> {
        let mariadb = self.mariadb.as_ref()?;
        let (name, present) = (
            mariadb["metadata"]["name"].as_str()?,
            &mariadb["spec"]["metrics"],
        );
        let former = stored_setting(&self.existing, FORMER_METRICS_KEY);
        let is_of_owner = present["enabled"] == true && former.is_none();
        let has_label = |(key, value): (&String, &String)| {
            mariadb["spec"]["inheritMetadata"]["labels"][key] == **value
                || key == "release"
                    && (!is_of_owner || present["serviceMonitor"]["prometheusRelease"] == **value)
        };
        let is_usable = self.prometheus_operator.is_some()
            && present["serviceMonitor"]["enabled"] != false
            && labels.iter().all(has_label);
        if former.is_none() && (!is_usable || has_own_exporters(&self.existing)) {
            return None;
        }

        let object_name = format!("{name}-metrics");
        let port = present["exporter"]["port"]
            .as_u64()
            .and_then(|port| port.try_into().ok());
        let service = &self.snapshot.target_workload().service_name;
        let endpoints = self
            .snapshot
            .desired_ordinals()
            .map(|member| MetricsEndpoint {
                member,
                pod_selector: Some(format!(
                    "app.kubernetes.io/name=exporter,app.kubernetes.io/instance={object_name}"
                )),
                port: port.unwrap_or(EXPORTER_PORT),
                path: format!(
                    "/probe?target={}.{service}.{}.svc:{}",
                    member.name(),
                    self.snapshot.target.namespace,
                    self.sql_port
                ),
            });
        let mut exporters = Exporters::new(ExporterKind::Operator);
        exporters.endpoints.extend(endpoints);
        exporters.services.push(object_name.clone());
        if is_of_owner {
            return Some(exporters);
        }

        // The operator keeps a Grant of this name. Its own would let the account read every row.
        let mut grant = self.new_object(mariadb["apiVersion"].as_str()?, "Grant", name);
        grant["metadata"]["name"] = json!(object_name);
        grant["spec"] = json!({
            "mariaDbRef": {"name": name},
            "privileges": [EXPORTER_PRIVILEGES],
            "database": "*",
            "table": "*",
            "username": present["username"].as_str().unwrap_or(&object_name),
            "retryInterval": "5s",
        });
        let mut metrics = json!({"enabled": true});
        if present["exporter"]["args"].is_null() {
            metrics["exporter"]["args"] = json!(DISABLED_COLLECTORS);
        }
        if let Some(image) = &request.exporter_image {
            metrics["exporter"]["image"] = json!(image);
        }
        if let Some(release) = labels.get("release") {
            metrics["serviceMonitor"]["prometheusRelease"] = json!(release);
        }
        if present["enabled"] != true {
            exporters.notes.push(format!(
                "Set in your manifest of MariaDB {name}, too: spec.metrics: {metrics}"
            ));
        }
        exporters
            .objects
            .extend([grant, with_metrics(mariadb, &metrics)]);
        let former = former.map_or_else(|| present.to_string(), str::to_owned);
        exporters
            .settings
            .insert(FORMER_METRICS_KEY.to_owned(), former);
        Some(exporters)
    }
}
