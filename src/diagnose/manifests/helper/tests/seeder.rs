//! The helper that receives a copy for a new replica: what it mounts, and what its log says.

use serde_json::json;

use model::names::Ordinal;
use model::testing::test_stateful_set;

use super::super::{HelperBuilder, HelperKind, confirm_copy_task_finished};
use super::sample_pod_template;

#[test]
fn a_seed_helper_writes_only_to_the_new_volume() {
    let set = test_stateful_set(3);
    let template = sample_pod_template();
    let template = HelperBuilder {
        set: &set,
        pod_template: &template,
    };
    let helper = template
        .new_member_seeding_helper(
            Ordinal::new(3),
            "/var/lib/mysql",
            crate::manifests::helper::DonorRole::Replica,
        )
        .unwrap();

    assert_eq!(
        (helper.kind, helper.name.as_str()),
        (HelperKind::ReceiveCopy, "db-3-seed")
    );
    assert_eq!(
        helper.pvc_names_and_writability,
        [("data-db-3".to_owned(), true)]
    );

    let spec = &helper.job_manifest["spec"]["template"]["spec"];
    // Crash recovery of a copy requires the resources of the server, but no password.
    assert_eq!(
        spec["containers"][0]["resources"],
        json!({"limits": {"memory": "1Gi"}})
    );
    assert!(spec["containers"][0]["env"].is_null());
    assert_eq!(spec["automountServiceAccountToken"], false);

    let anti_affinity_term = &spec["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
        [0]["podAffinityTerm"];
    assert_eq!(
        anti_affinity_term["labelSelector"]["matchLabels"],
        json!({"app": "db"})
    );
    assert!(
        helper.job_manifest["spec"]["template"]["metadata"]["labels"]["app"].is_null(),
        "it would be taken for a member"
    );
}

#[test]
fn only_the_final_line_of_the_script_confirms_a_copy() {
    assert_eq!(
        confirm_copy_task_finished(
            "kubectl-mariadb: listening\ncompleted OK!\nkubectl-mariadb: finished\n"
        ),
        Ok(())
    );

    let refused = "kubectl-mariadb: listening\nkubectl-mariadb: refused: the copy ended before it was complete\n";
    assert_eq!(
        confirm_copy_task_finished(refused).unwrap_err().to_string(),
        "the copy ended before it was complete"
    );

    let killed =
        confirm_copy_task_finished("kubectl-mariadb: listening\nInnoDB: Starting crash recovery\n")
            .unwrap_err()
            .to_string();
    assert!(
        killed.ends_with("last output: InnoDB: Starting crash recovery"),
        "{killed}"
    );
    assert!(
        confirm_copy_task_finished("")
            .unwrap_err()
            .to_string()
            .ends_with("last output: nothing")
    );
}
