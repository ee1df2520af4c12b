//! Whether a member's next pod fits into the quotas once its present pod is gone. A dry run counts
//! both pods, and reports only the first quota that they exceed.

use serde_json::Value;

use model::fact::Why;
use model::kubernetes::json::items;
use model::kubernetes::pod_amounts::{amount_or_zero, charged_amount, parse_amount};

/// The specs of a running pod, and of its successor before admission.
pub struct Replacement<'a> {
    pub present: &'a Value,
    pub next: &'a Value,
}

impl Replacement<'_> {
    /// Judges a text such as `q, requested: cpu=1,pods=1, used: cpu=2,pods=2, limited: cpu=2,pods=2`.
    pub fn judge_reported_quota(&self, excess: &str) -> Result<Option<String>, Why> {
        let amounts = |label| {
            let list = excess.split(", ").find_map(|it| it.strip_prefix(label));
            list.and_then(|it| {
                it.split(',')
                    .map(|it| it.split_once('='))
                    .collect::<Option<Vec<_>>>()
            })
            .ok_or_else(|| Why::Failed(format!("exceeded quota: {excess}")))
        };
        let rows = amounts("requested: ")?
            .into_iter()
            .zip(amounts("used: ")?)
            .zip(amounts("limited: ")?);
        for (((resource, requested), (_, used)), (_, limit)) in rows {
            if parse_amount(used)? + parse_amount(requested)?
                > parse_amount(limit)? + charged_amount(self.present, resource, &[])?
            {
                return Ok(Some(describe_excess(quota_name(excess), resource, limit)));
            }
        }
        Ok(None)
    }

    /// Judges the quotas that `excess` does not name, for which the next pod's size must be computed.
    pub fn judge_other_quotas(
        &self,
        excess: &str,
        quotas: &[Value],
        limit_ranges: &[Value],
    ) -> Result<Option<String>, Why> {
        let next = self.next_with_injected_parts();
        let defaults = limit_ranges
            .iter()
            .flat_map(|it| items(&it["spec"]["limits"]));
        let defaults = Vec::from_iter(defaults.filter(|it| it["type"] == "Container"));
        for quota in quotas {
            let name = quota["metadata"]["name"].as_str().unwrap_or_default();
            if name == quota_name(excess) || !is_in_scope(quota, &next, &defaults)? {
                continue;
            }
            let counts_present = is_in_scope(quota, self.present, &[])?;
            for (resource, limit) in quota["status"]["hard"].as_object().into_iter().flatten() {
                let limit = limit.as_str().unwrap_or_default();
                let requested = charged_amount(&next, resource, &defaults)?;
                let freed =
                    u128::from(counts_present) * charged_amount(self.present, resource, &[])?;
                if requested > 0
                    && amount_or_zero(&quota["status"]["used"][resource])? + requested
                        > parse_amount(limit)? + freed
                {
                    return Ok(Some(describe_excess(name, resource, limit)));
                }
            }
        }
        Ok(None)
    }

    /// Admission adds to the next pod what it has added to the present one, such as a mesh's sidecar.
    fn next_with_injected_parts(&self) -> Value {
        let mut next = self.next.clone();
        for list in ["initContainers", "containers"] {
            let own = items(&self.next[list]);
            let injected = items(&self.present[list])
                .iter()
                .filter(|it| own.iter().all(|own| own["name"] != it["name"]));
            next[list] = injected.chain(own).cloned().collect();
        }
        for field in ["overhead", "priorityClassName"] {
            next[field] = self.next.get(field).unwrap_or(&self.present[field]).clone();
        }
        next
    }
}

/// A Deployment with the strategy `Recreate` stops its pod before it creates the next ReplicaSet.
pub fn judge_replica_set_quotas(quotas: &[Value]) -> Result<Option<String>, Why> {
    let resource = "count/replicasets.apps";
    for quota in quotas {
        if let Some(limit) = quota["status"]["hard"][resource].as_str()
            && amount_or_zero(&quota["status"]["used"][resource])? >= parse_amount(limit)?
        {
            return Ok(Some(describe_excess(
                quota["metadata"]["name"].as_str().unwrap_or_default(),
                resource,
                limit,
            )));
        }
    }
    Ok(None)
}

fn quota_name(excess: &str) -> &str {
    excess.split_once(',').map_or(excess, |it| it.0)
}

fn describe_excess(quota: &str, resource: &str, limit: &str) -> String {
    format!("it exceeds {resource}={limit} of the quota {quota}, even without the present pod")
}

fn is_in_scope(quota: &Value, spec: &Value, defaults: &[&Value]) -> Result<bool, Why> {
    let is_best_effort =
        charged_amount(spec, "cpu", defaults)? + charged_amount(spec, "memory", defaults)? == 0;
    let class = &spec["priorityClassName"];
    let holds = |scope: &Value| match scope.get("scopeName").unwrap_or(scope).as_str() {
        Some("NotTerminating") => true,
        Some("BestEffort") => is_best_effort,
        Some("NotBestEffort") => !is_best_effort,
        Some("PriorityClass") => match scope["operator"].as_str() {
            Some("In") => items(&scope["values"]).contains(class),
            Some("NotIn") => !items(&scope["values"]).contains(class),
            operator => class.is_null() == (operator == Some("DoesNotExist")),
        },
        Some("CrossNamespacePodAffinity") => spec["affinity"].to_string().contains("\"namespace"),
        _ => false,
    };
    let selector = items(&quota["spec"]["scopeSelector"]["matchExpressions"]);
    Ok(items(&quota["spec"]["scopes"])
        .iter()
        .chain(selector)
        .all(holds))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn container(name: &str, memory: &str) -> Value {
        json!({"name": name, "resources": {"limits": {"memory": memory}}})
    }

    #[test]
    fn the_present_pod_makes_room_only_for_its_own_size() {
        let spec = json!({"initContainers": [container("init", "1Gi")], "containers": [container("db", "1Gi")]});
        let replacement = Replacement {
            present: &spec,
            next: &spec,
        };
        for (resource, requested, used, limit, is_rejected) in [
            ("pods", "1", "1", "1", Some(false)),
            ("pods", "1", "1", "0", Some(true)),
            ("memory", "1Gi", "1Gi", "1500Mi", Some(false)),
            ("limits.memory", "2Gi", "1Gi", "1500Mi", Some(true)),
            ("limits.memory", "512Mi", "1Gi", "600Mi", Some(false)),
            ("requests.cpu", "200m", "900m", "1", Some(true)),
            ("cpu", "much", "1", "1", None),
        ] {
            let text = format!(
                "q, requested: {resource}={requested}, used: {resource}={used}, limited: {resource}={limit}"
            );
            assert_eq!(
                replacement
                    .judge_reported_quota(&text)
                    .ok()
                    .map(|it| it.is_some()),
                is_rejected,
                "{text}"
            );
        }
    }

    #[test]
    fn another_quota_counts_defaults_and_injected_containers_if_the_pod_is_in_its_scope() {
        let replacement = Replacement {
            present: &json!({"containers": [{"name": "db"}, container("mesh", "1Gi")]}),
            next: &json!({"containers": [{"name": "db"}]}),
        };
        let ranges =
            [json!({"spec": {"limits": [{"type": "Container", "default": {"memory": "2Gi"}}]}})];
        for (limit, scope, is_rejected) in [
            ("3Gi", "NotBestEffort", false),
            ("2Gi", "NotBestEffort", true),
            ("2Gi", "Terminating", false),
            ("2Gi", "PriorityClass", false),
        ] {
            let quota = json!({"metadata": {"name": "other"}, "spec": {"scopes": [scope]}, "status": {
                "hard": {"limits.memory": limit, "secrets": "0"}, "used": {"limits.memory": "1Gi", "secrets": "1"},
            }});
            let rejection = replacement.judge_other_quotas("q, requested", &[quota], &ranges);
            assert_eq!(rejection.unwrap().is_some(), is_rejected, "{limit} {scope}");
        }
    }
}
