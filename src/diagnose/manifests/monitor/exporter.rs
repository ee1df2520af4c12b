//! The exporters of a cluster without mariadb-operator: those in its pods, or else the plugin's own.

use serde_json::{Value, json};

use model::failure::Failure;
use model::kubernetes::Workload;
use model::kubernetes::json::items;
use model::monitor::{EXPORTER_CONFIG_KEY, EXPORTER_USER, MONITOR_LABEL, monitor_object_name};
use model::names::Ordinal;

use super::trust::{CA_FILE, ServerTrust};
use super::{ExporterKind, Exporters, Labels, MetricsEndpoint, MonitorFacts, MonitorRequest};
use crate::manifests::helper::HelperBuilder;
use crate::manifests::helper::admission::add_metadata;
use crate::manifests::schedules::OWN_SERVICE_PREFIX;
use crate::manifests::schedules::address::{build_own_service, find_service, own_selector};

const DEFAULT_EXPORTER_IMAGE: &str = "docker.io/prom/mysqld-exporter:v0.18.0";
pub(super) const EXPORTER_PORT: u16 = 9104;
/// These would need privileges that show statements or rows, or a plugin.
pub(super) const DISABLED_COLLECTORS: [&str; 3] = [
    "--no-collect.info_schema.innodb_cmp",
    "--no-collect.info_schema.innodb_cmpmem",
    "--no-collect.info_schema.query_response_time",
];
/// The label with the member's name, on the pod of its exporter.
const MEMBER_LABEL: &str = "kubectl-mariadb/metrics-of";
const CONFIG_FOLDER: &str = "/etc/mysqld-exporter";
const CA_FOLDER: &str = "/etc/mysqld-exporter-ca";
/// The user `nobody` of the image.
const IMAGE_UID: u64 = 65534;

fn sidecar_port(template: &Value) -> Option<u16> {
    let sidecar = items(&template["spec"]["containers"])
        .iter()
        .find(|container| {
            let image = container["image"].as_str().unwrap_or_default();
            image.contains("exporter")
                && (image.contains("mysql") || image.contains("mariadb-exporter"))
        })?;
    let declared = sidecar["ports"][0]["containerPort"].as_u64();
    Some(
        declared
            .and_then(|port| port.try_into().ok())
            .unwrap_or(EXPORTER_PORT),
    )
}

impl MonitorFacts<'_> {
    /// `None` unless every member has one.
    pub(super) fn sidecars(&self, labels: &Labels) -> Option<Exporters> {
        let mut exporters = Exporters::new(ExporterKind::Sidecar);
        for set in self.snapshot.workloads() {
            let port = sidecar_port(self.pod_templates.get(&set.name)?)?;
            if let Some(service) = self.scraped_service(set, port, labels) {
                exporters.services.push(service.to_owned());
            } else {
                let selector = json!(own_selector(set));
                exporters
                    .objects
                    .extend(self.scrape_objects(&set.name, &selector, port, labels));
                exporters.services.push(monitor_object_name(&set.name));
            }
            exporters
                .endpoints
                .extend(set.desired_ordinals().map(|member| MetricsEndpoint {
                    member,
                    pod_selector: None,
                    port,
                    path: "/metrics".to_owned(),
                }));
        }
        Some(exporters)
    }

    pub(super) fn own_exporters(
        &self,
        request: &MonitorRequest,
        labels: &Labels,
    ) -> Result<Exporters, Failure> {
        let cluster = &self.snapshot.target.name;
        let present_image = (self.existing.iter())
            .find_map(|it| it["spec"]["template"]["spec"]["containers"][0]["image"].as_str());
        let image = (request.exporter_image.as_deref())
            .or(present_image)
            .unwrap_or(DEFAULT_EXPORTER_IMAGE);

        let mut exporters = Exporters::new(ExporterKind::Own);
        let mut servers = Vec::new();
        for set in self.snapshot.workloads() {
            let service = match find_service(self.snapshot, set, self.sql_port) {
                Some(service) => service.to_owned(),
                None => self.add_source_service(set, &mut exporters.objects)?,
            };
            let is_alone = self.snapshot.desired_member_count() == 1;
            for member in set.desired_ordinals() {
                // The pod of a Deployment has no lasting name.
                let (subject, host) = match (set.is_stateful_set(), is_alone) {
                    (true, false) => (member.name(), format!("{}.{service}", member.name())),
                    (true, true) => (member.name(), service.clone()),
                    (false, _) => (set.name.clone(), service.clone()),
                };
                servers.push((member, subject, host));
            }
        }

        // The exporters share one configuration, so all verify or none.
        let trusts = servers
            .iter()
            .map(|(member, _, host)| self.find_trust(*member, host));
        let trusts: Vec<ServerTrust> = trusts.collect::<Option<_>>().unwrap_or_default();
        let tls = if trusts.is_empty() {
            "tls = preferred".to_owned()
        } else {
            format!("ssl-ca = {CA_FOLDER}/{CA_FILE}")
        };
        let config = format!("[client]\nuser = {EXPORTER_USER}\n{tls}\n");
        (exporters.settings).insert(EXPORTER_CONFIG_KEY.to_owned(), config);
        if trusts.is_empty() && servers.iter().any(|(member, ..)| self.has_ca(*member)) {
            exporters.notes.push(format!(
                "The exporter does not verify the server's certificate. That requires that it serves a valid one with a name such as {}, and its CA in a Secret or ConfigMap.",
                servers[0].2
            ));
        }
        if !trusts.is_empty() {
            exporters.notes.push(
                "The exporter verifies the server's certificate. When the CA changes, run FLUSH SSL on the servers, or they count as down.".to_owned(),
            );
        }
        for (index, (member, subject, host)) in servers.iter().enumerate() {
            let set = self.snapshot.workload_of(*member);
            let deployment =
                self.exporter_deployment(set, subject, (host, trusts.get(index)), image);
            exporters.objects.push(deployment);
            exporters.endpoints.push(own_endpoint(*member, subject));
        }
        let selector = json!({MONITOR_LABEL: cluster});
        exporters
            .objects
            .extend(self.scrape_objects(cluster, &selector, EXPORTER_PORT, labels));
        exporters.services.push(monitor_object_name(cluster));
        Ok(exporters)
    }

    /// For a single server that no Service leads to. Returns its name.
    fn add_source_service(
        &self,
        set: &Workload,
        objects: &mut Vec<Value>,
    ) -> Result<String, Failure> {
        let mut metadata = self.new_object("v1", "Service", &set.name)["metadata"].take();
        let name = monitor_object_name(&set.name).replacen("metrics-of-", OWN_SERVICE_PREFIX, 1);
        metadata["name"] = json!(name);
        let mut service = build_own_service(self.snapshot, set, Default::default(), self.sql_port)?;
        service["metadata"] = metadata;
        objects.push(service);
        Ok(name)
    }

    fn exporter_deployment(
        &self,
        set: &Workload,
        subject: &str,
        (host, trust): (&str, Option<&ServerTrust>),
        image: &str,
    ) -> Value {
        let host = trust.map_or(host, |trust| &trust.host);
        let cluster = &self.snapshot.target.name;
        let settings = monitor_object_name(cluster);
        let builder = HelperBuilder {
            set,
            pod_template: self.pod_templates.get(&set.name).unwrap_or(&Value::Null),
        };
        let mut pod = builder.pod_spec_on_node(None);
        if let Some(fields) = pod.as_object_mut() {
            for field in ["restartPolicy", "priorityClassName", "serviceAccountName"] {
                fields.remove(field);
            }
        }
        // OpenShift admits only the users of the namespace, as the server has one.
        let server = &self.server_pod;
        let user = [&server["containers"][0], server]
            .into_iter()
            .find_map(|it| {
                it["securityContext"]["runAsUser"]
                    .as_u64()
                    .filter(|user| *user > 0)
            });
        pod["securityContext"] = json!({
            "runAsNonRoot": true,
            "runAsUser": user.unwrap_or(IMAGE_UID),
            "seccompProfile": {"type": "RuntimeDefault"},
        });

        let mut args = vec![
            format!("--config.my-cnf={CONFIG_FOLDER}/{EXPORTER_CONFIG_KEY}"),
            format!("--mysqld.address={host}:{}", self.sql_port),
        ];
        args.extend(DISABLED_COLLECTORS.map(str::to_owned));
        let mut mounts =
            vec![json!({"name": "config", "mountPath": CONFIG_FOLDER, "readOnly": true})];
        let mut volumes = vec![json!({"name": "config", "configMap": {"name": settings}})];
        if let Some(trust) = trust {
            mounts.push(json!({"name": "ca", "mountPath": CA_FOLDER, "readOnly": true}));
            volumes.push(json!({"name": "ca", "projected": {"sources": [trust.ca_source]}}));
        }
        let probe = json!({"httpGet": {"path": "/", "port": "metrics"}, "timeoutSeconds": 5});
        pod["containers"] = json!([{
            "name": "exporter",
            "image": image,
            "args": args,
            "env": [{"name": "MYSQLD_EXPORTER_PASSWORD", "valueFrom": {"secretKeyRef": {"name": settings, "key": "password"}}}],
            "ports": [{"name": "metrics", "containerPort": EXPORTER_PORT}],
            "readinessProbe": probe,
            "livenessProbe": probe,
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"cpu": "250m", "memory": "128Mi"}},
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
            "volumeMounts": mounts,
        }]);
        pod["volumes"] = volumes.into();

        let selector = json!({MONITOR_LABEL: cluster, MEMBER_LABEL: subject});
        let mut metadata = json!({"labels": selector});
        add_metadata(&mut metadata, Some(set));
        let mut deployment = self.new_object("apps/v1", "Deployment", subject);
        deployment["spec"] = json!({
            "replicas": 1,
            "selector": {"matchLabels": selector},
            "template": {"metadata": metadata, "spec": pod},
        });
        deployment
    }
}

fn own_endpoint(member: Ordinal, subject: &str) -> MetricsEndpoint {
    MetricsEndpoint {
        member,
        pod_selector: Some(format!("{MEMBER_LABEL}={subject}")),
        port: EXPORTER_PORT,
        path: "/metrics".to_owned(),
    }
}

impl Exporters {
    pub(super) const fn new(kind: ExporterKind) -> Self {
        Self {
            kind,
            objects: Vec::new(),
            services: Vec::new(),
            endpoints: Vec::new(),
            settings: Labels::new(),
            notes: Vec::new(),
        }
    }
}
