//! Members whose pods their StatefulSet does not select.

use std::collections::BTreeSet;

use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;

use crate::report::command::NextCommand;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes::POD_NOT_SELECTED;

/// The finding for the first StatefulSet that has such pods.
#[must_use]
pub fn check_unselected_pods(snapshot: &Snapshot) -> Option<Finding> {
    snapshot.workloads().filter(|set| set.is_stateful_set()).find_map(|set| {
        let members = set.desired_ordinals().filter_map(|member| Some((member, member_pod(snapshot, member)?)));
        let unselected = Vec::from_iter(members.filter(|(_, pod)| pod.is_orphan && !set.labels_missing_on(pod).is_empty()));
        let (first, _) = unselected.first()?;
        let labels = BTreeSet::from_iter(unselected.iter().flat_map(|(_, pod)| set.labels_missing_on(pod)));
        let labels = Vec::from_iter(labels).join(" ");
        let pods = Vec::from_iter(unselected.iter().map(|(_, pod)| pod.name.as_str()));

        let (names, name) = (pods.join(", "), &set.name);
        let summary = format!("StatefulSet {name} does not manage {names}: the label {labels} is missing");
        let mut finding = Finding::new(&POD_NOT_SELECTED, summary)
            .with_pods(pods.clone())
            .with_evidence("spec.selector", set.label_selector());
        let (own_image, image) = (&snapshot.server_container_of(*first)?.image, &set.pod_layout.image);
        let restart = format!("Kubernetes then restarts {names} with the same data");
        let series = snapshot.series_of_image(own_image);
        // Safety L2.
        finding = if own_image == image || (series.is_some() && series == snapshot.series_of_image(image)) {
            finding.with_evidence("fix", format!("Add the label. {restart}."))
        } else {
            let fix = format!("Keep {own_image}, and add the label. {restart}. `upgrade` can change to {image} afterwards.");
            finding.with_evidence("fix", fix).with_command(NextCommand::set_server_image(snapshot, *first, own_image))
        };
        Some(finding.suggest_kubectl(&format!("label pod {} {labels} --overwrite", pods.join(" "))))
    })
}
