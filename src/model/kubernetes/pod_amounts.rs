//! How much of a resource a pod counts for, with the scheduler and with a quota. Amounts are in thousandths.

use serde_json::Value;

use crate::fact::Why;
use crate::kubernetes::json::items;
use crate::volumes::quantity::parse_thousandths;

pub fn parse_amount(text: &str) -> Result<u128, Why> {
    parse_thousandths(text)
        .ok_or_else(|| Why::Failed(format!("the amount {text} is not understood")))
}

pub fn amount_or_zero(value: &Value) -> Result<u128, Why> {
    value.as_str().map_or(Ok(0), parse_amount)
}

/// What a pod counts for. `defaults` are the entries of LimitRanges.
pub fn charged_amount(spec: &Value, resource: &str, defaults: &[&Value]) -> Result<u128, Why> {
    let (kind, default, name) = match resource.split_once('.') {
        _ if ["pods", "count/pods"].contains(&resource) => return parse_amount("1"),
        Some(("limits", name)) => ("limits", "default", name),
        Some(("requests", name)) => ("requests", "defaultRequest", name),
        _ => ("requests", "defaultRequest", resource),
    };
    let of_container = |container: &Value| {
        let own = [kind, "limits"].map(|it| &container["resources"][it]);
        let mut sources = own
            .into_iter()
            .chain(defaults.iter().map(|it| &it[default]));
        sources
            .find_map(|it| it.get(name))
            .map_or(Ok(0), amount_or_zero)
    };

    let (mut running, mut peak) = (0, 0);
    for container in items(&spec["initContainers"]) {
        peak = peak.max(running + of_container(container)?);
        if container["restartPolicy"] == "Always" {
            running += of_container(container)?;
        }
    }
    for container in items(&spec["containers"]) {
        running += of_container(container)?;
    }
    let total = spec["resources"][kind]
        .get(name)
        .map_or(Ok(peak.max(running)), amount_or_zero)?;
    Ok(total + amount_or_zero(&spec["overhead"][name])?)
}
