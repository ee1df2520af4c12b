//! Whether NetworkPolicies allow the connection. Not every network enforces them, and namespaces
//! are not read, so a policy is never reported as a certain fault.

use serde_json::{Value, json};

use model::client_access::selects_labels;
use model::cluster::applications::pods::name_of;
use model::fact::Why;
use model::kubernetes::json::items;
use model::names::Ordinal;

use super::services::is_port_of;
use super::{ClientContext, StepResult};
use crate::report::check::CheckOutcome;

pub(super) fn check_policies(context: &ClientContext, member: Ordinal) -> StepResult {
    let facts = context.facts;
    let server_pod = context.services.pod_object(member)?;
    let server = (
        &context.snapshot.target.namespace,
        &server_pod["metadata"]["labels"],
    );
    let client = (&facts.namespace, &facts.template["metadata"]["labels"]);

    for (direction, peers, objects, (namespace, labels), (peer_namespace, peer_labels)) in [
        ("Ingress", "from", &facts.server_objects, server, client),
        ("Egress", "to", &facts.client_objects, client, server),
    ] {
        let policies = objects.policies.required()?.iter();
        let isolating = Vec::from_iter(policies.filter(|it| {
            items(&it["spec"]["policyTypes"]).contains(&json!(direction))
                && selects_labels(&it["spec"]["podSelector"], labels)
        }));
        if isolating.is_empty() {
            continue;
        }

        let port = context.services.server_port(member)?;
        let allows_port = |it: &Value| {
            it["protocol"] == "TCP"
                && (it["port"].is_null() || is_port_of(&it["port"], server_pod, port))
        };
        let allows_peer = |it: &Value| {
            let allows_namespace = match it.get("namespaceSelector") {
                Some(selector) => {
                    selector["matchExpressions"].is_null()
                        && selects_labels(
                            selector,
                            &json!({"kubernetes.io/metadata.name": peer_namespace}),
                        )
                }
                None => namespace == peer_namespace,
            };
            it["ipBlock"].is_null()
                && allows_namespace
                && selects_labels(&it["podSelector"], peer_labels)
        };
        let mut rules = isolating
            .iter()
            .flat_map(|it| items(&it["spec"][direction.to_lowercase()]));
        if !rules.any(|rule| {
            is_empty_or_any(&rule["ports"], allows_port)
                && is_empty_or_any(&rule[peers], allows_peer)
        }) {
            let names = Vec::from_iter(isolating.iter().map(|it| name_of(it))).join(" ");
            return Err(Why::Failed(format!(
                "a NetworkPolicy may block the connection: no {direction} rule is known to allow \
                 it; see `kubectl describe networkpolicy {names} -n {namespace}`"
            )));
        }
    }
    Ok(CheckOutcome::Passed(
        "no NetworkPolicy blocks the server's port".to_owned(),
    ))
}

fn is_empty_or_any(list: &Value, allows: impl Fn(&Value) -> bool) -> bool {
    items(list).is_empty() || items(list).iter().any(allows)
}
