//! The helper that takes a copy for a new replica: what it mounts, and what its log says.

use serde_json::json;

use super::super::{HelperKind, Template, finished};
use super::template;
use crate::model::names::Ordinal;
use crate::model::testing::stateful_set;

#[test]
fn a_seeder_writes_to_the_new_volume_alone() {
    let (set, template) = (stateful_set(3), template());
    let template = Template {
        set: &set,
        template: &template,
    };
    let helper = template.seeder(Ordinal(3), "/var/lib/mysql").unwrap();
    assert_eq!(
        (helper.kind, helper.name.as_str()),
        (HelperKind::Seed, "db-3-seed")
    );
    assert_eq!(helper.claims, [("data-db-3".to_owned(), true)]);
    let spec = &helper.job["spec"]["template"]["spec"];
    // Crash recovery of a copy requires the resources of the server, but no password.
    assert_eq!(
        spec["containers"][0]["resources"],
        json!({"limits": {"memory": "1Gi"}})
    );
    assert!(spec["containers"][0]["env"].is_null());
    assert_eq!(spec["automountServiceAccountToken"], false);
    let apart = &spec["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
        [0]["podAffinityTerm"];
    assert_eq!(apart["labelSelector"]["matchLabels"], json!({"app": "db"}));
    assert!(
        helper.job["spec"]["template"]["metadata"]["labels"]["app"].is_null(),
        "it would be taken for a member"
    );
}

#[test]
fn only_its_own_words_make_a_copy_whole() {
    assert_eq!(
        finished("kubectl-mariadb: listening\ncompleted OK!\nkubectl-mariadb: finished\n"),
        Ok(())
    );
    let refused = "kubectl-mariadb: listening\nkubectl-mariadb: refused: the copy ended before it was complete\n";
    assert_eq!(
        finished(refused),
        Err("the copy ended before it was complete".to_owned())
    );
    let killed =
        finished("kubectl-mariadb: listening\nInnoDB: Starting crash recovery\n").unwrap_err();
    assert!(
        killed.ends_with("last output: InnoDB: Starting crash recovery"),
        "{killed}"
    );
    assert!(finished("").unwrap_err().ends_with("last output: nothing"));
}
