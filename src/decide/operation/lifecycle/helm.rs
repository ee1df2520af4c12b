//! What Helm values or a manifest need after an operation, so that their next use keeps its result.

#[cfg(test)]
mod tests;

use crate::decide::operation::gitops::commit::chart_value_name;
use crate::model::cluster::snapshot::Snapshot;
use crate::model::kubernetes::PodLayout;
use crate::model::kubernetes::gitops::record::FieldRole;

use super::task::Task;
use crate::model::version::image_repository;

/// The remark that names the value to change in `release`, if the task has changed one.
pub(super) fn helm_values_remark(
    release: &str,
    task: &Task,
    snapshot: &Snapshot,
) -> Option<String> {
    let (value, subject) = match task {
        Task::Upgrade(upgrade) => {
            let has_image_values = upgrade.to.operator_update_strategy.is_none();
            let value = image_value(&upgrade.from.image, &upgrade.to.image, has_image_values);
            (value, "image")
        }
        Task::Switchover(_) => return Some(selector_remark(release)),
        _ => {
            let layout = &snapshot.target_workload().pod_layout;
            let value = replicas_value(layout, task.desired_member_count()?);
            (value, "number of pods")
        }
    };

    Some(format!(
        "Set {value} in the values of the Helm release {release}: otherwise the next `helm \
         upgrade` restores the old {subject}."
    ))
}

/// The remark for a cluster without a Helm release, if the task has changed its image.
pub(super) fn manifest_remark(task: &Task) -> Option<String> {
    let Task::Upgrade(upgrade) = task else {
        return None;
    };
    let (old, new) = (&upgrade.from.image, &upgrade.to.image);
    (old != new).then(|| {
        format!(
            "Set the image to {new} in your manifest: otherwise the next `kubectl apply` restores \
             {old}."
        )
    })
}

/// No value of a chart moves a Service to another pod.
fn selector_remark(release: &str) -> String {
    format!(
        "The next `helm upgrade` of the release {release} restores the selectors of its Services. \
         Before it, make sure that the chart's own selector sends writers to this primary."
    )
}

/// `has_image_values` is false for a `MariaDB` object, whose image is one string.
fn image_value(from: &str, to: &str, has_image_values: bool) -> String {
    let new_tag = (to.strip_prefix(image_repository(from)))
        .and_then(|rest| rest.strip_prefix(':'))
        .filter(|tag| !tag.contains(['@', '/']));
    match new_tag {
        _ if !has_image_values => format!("the image to {to}"),
        Some(tag) => format!("image.tag to \"{tag}\""),
        None => format!("the image (image.registry, .repository, .tag and .digest) to {to}"),
    }
}

fn replicas_value(layout: &PodLayout, replicas: u32) -> String {
    let name = chart_value_name(layout, &FieldRole::Replicas)
        .unwrap_or_else(|| "the number of pods (often replicaCount or replicas)".to_owned());
    format!("{name} to {replicas}")
}
