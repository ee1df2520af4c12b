use super::*;
use model::fact::Fact;
use model::kubernetes::Service;
use model::testing::healthy_replication;

fn parse_labels(pairs: &str) -> LabelMap {
    let pairs = pairs.split(',').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

fn pod_mut(snapshot: &mut Snapshot, ordinal: u32) -> &mut Pod {
    snapshot
        .members
        .get_mut(&Ordinal::new(ordinal))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
}

#[test]
fn a_new_pod_gets_the_labels_that_were_added_to_the_old_one() {
    for (ordinal, template, old_pod, new_pod, expected) in [
        (0, "", "role=primary,team=a", "", "role=primary"),
        (1, "", "role=replica", "", "role=replica"),
        (
            0,
            "role=replica",
            "role=primary",
            "role=replica",
            "role=primary",
        ),
        (0, "", "writer=yes", "", "writer=yes"),
        // From an older template.
        (0, "writer=no", "writer=yes", "writer=no", ""),
        // Another client was faster.
        (0, "", "writer=yes", "writer=no", ""),
        // A former primary.
        (1, "", "role=primary", "", ""),
    ] {
        let mut snapshot = healthy_replication();
        snapshot.target_workload_mut().pod_layout.pod_labels = parse_labels(template);
        snapshot.objects.services = Fact::Known(vec![Service {
            selector: parse_labels("writer=yes"),
            ..Service::default()
        }]);
        pod_mut(&mut snapshot, ordinal).labels = parse_labels(old_pod);
        let mut stored_labels = PodLabelsToRestore::from_snapshot(&snapshot);
        assert_eq!(stored_labels.steps_to_restore_labels(&snapshot), []);

        let pod = pod_mut(&mut snapshot, ordinal);
        (pod.uid, pod.labels) = ("new".to_owned(), parse_labels(new_pod));
        stored_labels.refresh_from_current_pods(&snapshot);
        assert_eq!(
            stored_labels.missing_labels(&snapshot, Ordinal::new(ordinal)),
            parse_labels(expected),
            "{old_pod}"
        );
    }
}
