//! The trials that run the commands of the manual.

use bed::testing::shape::{ClusterKind, ClusterShape, MariadbSeries};

use super::{Body, SPOILS, group};
use crate::documents::{self, drain, moving, new_volume};
use crate::groups::TestGroup;

pub(super) fn manual_groups() -> Vec<TestGroup> {
    use MariadbSeries::{V10_11, V11_8};

    let galera = ClusterShape::new(ClusterKind::Galera, V11_8);
    let replication = ClusterShape::new(ClusterKind::Replication, V11_8);
    let deployment = ClusterShape::deployment(V10_11);
    let bitnami = ClusterShape::bitnami_single(V11_8);
    let trial = |name: &str, shape: &ClusterShape, body: Body| TestGroup {
        // A drain evicts the pods of all clusters.
        is_exclusive: name.starts_with("drain"),
        ..group(
            shape.clone(),
            &[(&format!("documents::{name}"), SPOILS, body)],
        )
    };
    vec![
        trial("getting_started", &deployment, documents::getting_started),
        trial("typed::single", &deployment, documents::typed),
        trial("typed::galera", &galera, documents::typed),
        trial("typed::replication", &replication, documents::typed),
        trial(
            "earlier_volume::deployment",
            &deployment,
            crate::earlier_volume::leads_back,
        ),
        trial(
            "earlier_volume::galera",
            &galera,
            crate::earlier_volume::leads_back,
        ),
        trial(
            "earlier_volume::operator",
            &ClusterShape::operator(ClusterKind::Galera, V11_8),
            crate::earlier_volume::leads_back,
        ),
        trial(
            "earlier_volume::primary",
            &ClusterShape::operator(ClusterKind::Replication, V11_8),
            crate::earlier_volume::keeps_the_earlier_primary,
        ),
        trial(
            "repair_during_restore",
            &deployment,
            crate::in_place::repair_after_kill,
        ),
        trial(
            "unread_secret",
            &deployment,
            crate::rehearsal::finds_change_of_unread_secret,
        ),
        trial(
            "abort_after_drops",
            &deployment,
            crate::in_place::abort_after_drops,
        ),
        trial(
            "operator_leftovers",
            &ClusterShape::operator(ClusterKind::Galera, V11_8),
            crate::operator_leftovers::recovery_ends_healthy,
        ),
        trial(
            "two_clusters_of_the_operator",
            &ClusterShape::operator(ClusterKind::Galera, V11_8),
            crate::operator_leftovers::one_of_two_clusters_is_kept,
        ),
        trial(
            "unsaved_accounts",
            &ClusterShape::operator(ClusterKind::Galera, V11_8),
            crate::operator_leftovers::unsaved_accounts_are_found,
        ),
        trial(
            "restore_spares_another_volume",
            &deployment,
            crate::restore::spares_another_volume,
        ),
        trial(
            "restore_spares_another_sub_path",
            &deployment,
            crate::restore::spares_another_sub_path,
        ),
        trial(
            "partial_data::single",
            &deployment,
            crate::restore::keeps_servers_off_partial_data,
        ),
        trial(
            "partial_data::replication",
            &replication,
            crate::restore::keeps_servers_off_partial_data,
        ),
        trial(
            "restore_resumes_after_refusal",
            &deployment,
            crate::restore::resumes_after_refusal,
        ),
        trial(
            "archive_after_reinstall",
            &deployment,
            crate::restore::archives_again_after_reinstall,
        ),
        trial(
            "job_spares_a_full_server",
            &deployment,
            crate::backup_faults::job_spares_a_full_server,
        ),
        trial("quotas", &deployment, crate::rehearsal::judges_quotas),
        trial(
            "admission_policy",
            &deployment,
            crate::doctor::admission_policy,
        ),
        trial(
            "reset_at_once",
            &ClusterShape::operator(ClusterKind::Galera, V10_11),
            crate::repair::root_password_reset_at_once,
        ),
        trial(
            "revocation",
            &ClusterShape::operator(ClusterKind::Single, V11_8),
            crate::password_check::revocation_with_operator,
        ),
        trial(
            "restore_during_rotation",
            &ClusterShape::operator(ClusterKind::Single, V11_8),
            crate::password_check::restore_during_rotation,
        ),
        trial(
            "rotation_with_older_roles",
            &ClusterShape::operator(ClusterKind::Single, V11_8),
            crate::password_check::rotation_with_older_roles,
        ),
        trial(
            "rotation_under_gitops",
            &ClusterShape::operator(ClusterKind::Single, V11_8),
            crate::gitops::rotation_of_applied_user,
        ),
        trial(
            "move::killed_late",
            &deployment,
            moving::killed_after_comparison,
        ),
        trial(
            "new_volume_under_gitops",
            &deployment,
            crate::gitops::move_and_commit,
        ),
        trial(
            "new_volume_used_by_others",
            &deployment,
            new_volume::files_of_others_stay,
        ),
        trial(
            "new_volume_changed_by_others",
            &deployment,
            new_volume::changed_copy_is_not_used,
        ),
        trial(
            "new_volume_named_by_ended_pod",
            &ClusterShape::new(ClusterKind::Single, V11_8),
            new_volume::ended_pod_cancels_rename,
        ),
        trial("move::exact", &deployment, moving::exact::values_stay),
        trial(
            "move::exact_rows",
            &deployment,
            moving::exact::values_stay_with_rows,
        ),
        trial("move::kills::copy", &deployment, moving::kills::during_copy),
        trial(
            "move::kills::switch",
            &deployment,
            moving::kills::during_switch,
        ),
        trial("move::kills::stop", &deployment, moving::kills::during_stop),
        trial(
            "move::used_target",
            &deployment,
            moving::used_target::keeps_what_is_its_own,
        ),
        trial("move::accounts", &deployment, moving::accounts_and_defaults),
        trial("move::interrupted", &deployment, moving::interrupted),
        trial(
            "move::catch_up",
            &deployment,
            moving::catch_up::survives_kills_and_restarts,
        ),
        trial(
            "move::switched",
            &ClusterShape::new(ClusterKind::Single, V11_8),
            moving::catch_up::killed_after_switch_and_back,
        ),
        trial("move::to_galera", &bitnami, moving::catch_up::to_galera),
        trial(
            "move::local_rows",
            &ClusterShape::operator(ClusterKind::Galera, V11_8),
            moving::local_rows_stop_a_switchover,
        ),
        trial("move::onward", &bitnami, moving::through_official_image),
        trial(
            "move::engines",
            &galera,
            moving::other_engines_are_converted,
        ),
        trial("move::back::galera", &galera, moving::there_and_back),
        trial(
            "move::back::replication",
            &replication,
            moving::there_and_back,
        ),
        trial("drain::returns", &deployment, drain::node_returns),
        trial("drain::returns::galera", &galera, drain::node_returns),
        trial(
            "drain::returns::replication",
            &replication,
            drain::node_returns,
        ),
        trial("drain::retired::galera", &galera, drain::node_is_retired),
        trial(
            "drain::retired::replication",
            &replication,
            drain::node_is_retired,
        ),
    ]
}
