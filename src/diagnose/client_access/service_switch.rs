//! How the Services of a move's source lead to its target, so that clients need no change.

use serde_json::{Value, json};

use model::client_access::{ClientFacts, NamespaceObjects, service_selects};
use model::cluster::applications::pods::name_of;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::kubernetes::gitops::GitOpsOwner;
use model::kubernetes::json::items;
use model::names::Target;

use super::ClientContext;
use super::services::{ClusterServices, is_headless, is_port_of};
use crate::report::command::NextCommand;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceSwitch {
    pub name: String,
    /// A JSON patch, which fails if the Service has changed.
    pub patch: Value,
    pub way_back: NextCommand,
    /// Whether clients follow only when their DNS answer has expired.
    pub is_by_dns: bool,
}

pub struct ServiceSwitchRequest<'a> {
    pub source: (&'a Snapshot, &'a NamespaceObjects),
    pub target: (&'a Snapshot, &'a NamespaceObjects),
    /// Such as `svc.cluster.local`.
    pub service_domain: Option<&'a str>,
    pub is_gitops_paused: bool,
}

impl ServiceSwitchRequest<'_> {
    /// For each Service through which clients reach the source: its switch, or its name and why there is none.
    #[must_use]
    pub fn plan(&self) -> Vec<Result<ServiceSwitch, (String, String)>> {
        let (snapshot, objects) = self.source;
        let source = ClusterServices { snapshot, objects };
        let switches = objects.services.known_items().filter_map(|service| {
            let member = *source.selected_members(service).first()?;
            let (pod, port) = (
                source.pod_object(member).ok()?,
                source.server_port(member).ok()?,
            );
            let ports = items(&service["spec"]["ports"]).iter().enumerate();
            let sql_ports = ports.filter(|(_, it)| is_port_of(&it["targetPort"], pod, port));
            let indexes = Vec::from_iter(sql_ports.map(|it| it.0));
            // Members find each other by their headless Service.
            let is_for_clients = if is_headless(service) {
                snapshot.members.len() == 1
            } else {
                !indexes.is_empty()
            };
            let switch = self.switch(service, (port, &indexes), pod);
            is_for_clients.then(|| switch.map_err(|why| (name_of(service).to_owned(), why)))
        });
        switches.collect()
    }

    /// `indexes` are those of its ports that lead to `old_port` of `old_pod`.
    fn switch(
        &self,
        service: &Value,
        (old_port, indexes): (u16, &[usize]),
        old_pod: &Value,
    ) -> Result<ServiceSwitch, String> {
        if let Some(kind) = service["metadata"]["ownerReferences"][0]["kind"].as_str() {
            return Err(format!("its {kind} would take that back"));
        }
        if let Some(owner) = GitOpsOwner::of_object(service).filter(|_| !self.is_gitops_paused) {
            return Err(format!("{owner} would take that back"));
        }
        let (snapshot, objects) = self.target;
        let target = ClusterServices { snapshot, objects };
        let writers = target.writable_members();
        let writer = *writers.first().ok_or("the target has no writable server")?;
        let pod = target.pod_object(writer).map_err(|it| it.to_string())?;
        let port = target.server_port(writer).map_err(|it| it.to_string())?;

        let old = &service["spec"];
        let mut new = json!({"spec": old});
        new["spec"]["selector"] = json!(target.writer_selector());
        // A selector with the name of a pod would not follow a failover.
        let can_select = snapshot.target.namespace == self.source.0.target.namespace
            && writers.len() == snapshot.members.len()
            && target.selected_members(&new) == writers
            && !service_selects(&new, &old_pod["metadata"]["labels"])
            && (port == old_port || !is_headless(service));
        let set = |path: &str, value: &Value| json!({"op": "add", "path": path, "value": value});

        let mut way_back = Vec::new();
        if can_select {
            way_back.push(set("/spec/selector", &old["selector"]));
            for index in indexes {
                let target_port = &mut new["spec"]["ports"][index]["targetPort"];
                if !is_port_of(target_port, pod, port) {
                    way_back.push(set(&format!("/spec/ports/{index}/targetPort"), target_port));
                    *target_port = json!(port);
                }
            }
        } else {
            let used_ports = indexes.iter().map(|it| old["ports"][it]["port"].clone());
            let mut used_ports = used_ports.chain(is_headless(service).then(|| json!(old_port)));
            let own = target.writer_service(pod, port).filter(|own| {
                let ports = items(&own["spec"]["ports"]);
                used_ports.all(|used| ports.iter().any(|it| it["port"] == used))
            });
            let own = own.ok_or("the target has no Service for writers with its port")?;
            if old["type"] != "ClusterIP" || !old["externalIPs"].is_null() {
                return Err("its address cannot lead to the primary of the target".to_owned());
            }
            let domain = self
                .service_domain
                .ok_or("the cluster's DNS domain is unknown")?;
            let host = format!("{}.{}.{domain}", name_of(own), snapshot.target.namespace);
            new["spec"] =
                json!({"type": "ExternalName", "externalName": host, "ports": old["ports"]});
            let mut former = json!({"selector": old["selector"], "ports": old["ports"]});
            if is_headless(service) {
                former["clusterIP"] = json!("None");
            }
            way_back.push(set("/spec", &former));
        }

        let name = name_of(service).to_owned();
        let way_back = [
            "patch",
            "service",
            &name,
            "--type=json",
            "-p",
            &json!(way_back).to_string(),
        ];
        Ok(ServiceSwitch {
            patch: json!([{"op": "test", "path": "/spec", "value": old}, set("/spec", &new["spec"])]),
            way_back: NextCommand::Kubectl(way_back.map(str::to_owned).into()),
            is_by_dns: !can_select || is_headless(service),
            name,
        })
    }
}

/// Whether a client of `source` will reach the target once these Services are switched.
#[must_use]
pub fn follows_services(
    source: &Snapshot,
    facts: &ClientFacts,
    switches: &[ServiceSwitch],
) -> bool {
    ClientContext::new(source, facts).is_ok_and(|context| {
        let Some(service) = context.used_service() else {
            return false;
        };
        let address = context.settings.address();
        let uses_address = address.is_ok_and(|(host, _)| service["spec"]["clusterIP"] == host);
        (switches.iter()).any(|it| it.name == name_of(service) && !(it.is_by_dns && uses_address))
    })
}

/// Applies the switches of the target's own Services to `objects`: an earlier move has led them to the
/// source. A Service belongs to the side whose name is the longer beginning of its own.
pub fn return_own_services(
    objects: &mut NamespaceObjects,
    switches: &[ServiceSwitch],
    (source, target): (&Target, &Target),
) {
    let Fact::Known(services) = &mut objects.services else {
        return;
    };
    for switch in switches
        .iter()
        .filter(|_| source.namespace == target.namespace)
    {
        let likeness = |side: &Target| {
            (format!("{}-", switch.name).starts_with(&format!("{}-", side.name)))
                .then_some(side.name.len())
        };
        let service = services.iter_mut().find(|it| name_of(it) == switch.name);
        if let Some(service) = service.filter(|_| likeness(target) > likeness(source)) {
            service["spec"] = switch.patch[1]["value"].clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_back_returns_only_the_services_of_its_target() {
        let names = ["db", "db-client", "db-new", "dbx"];
        let mut objects = NamespaceObjects {
            services: Fact::Known(names.map(|it| json!({"metadata": {"name": it}})).into()),
            pods: Fact::Known(Vec::new()),
            policies: Fact::Known(Vec::new()),
            template_labels: Fact::Known(Vec::new()),
        };
        let switches = names.map(|name| ServiceSwitch {
            name: name.to_owned(),
            patch: json!([{}, {"value": "switched"}]),
            way_back: NextCommand::kubectl("get services"),
            is_by_dns: false,
        });
        let [source, target] = ["db-new", "db"].map(|name| Target {
            namespace: "shop".to_owned(),
            name: name.to_owned(),
        });
        return_own_services(&mut objects, &switches, (&source, &target));
        let returned = (objects.services.known_items()).filter(|it| it["spec"] == "switched");
        assert_eq!(Vec::from_iter(returned.map(name_of)), ["db", "db-client"]);
    }
}
