use super::*;
use crate::kubernetes::ControllerRef;
use crate::testing::{healthy_operator_view, test_stateful_set};

fn set_owned_by(api_version: &str, uid: &str) -> Workload {
    let owner = ControllerRef {
        api_version: api_version.into(),
        kind: "MariaDB".into(),
        name: "db".into(),
        uid: uid.into(),
    };
    Workload {
        owner: Some(owner),
        ..test_stateful_set(3)
    }
}

#[test]
fn a_set_without_an_owner_and_an_object_has_no_operator() {
    let forbidden = Why::Forbidden("get mariadbs.k8s.mariadb.com in namespace shop".into());
    for found in [
        Fact::Known(None),
        Fact::Unknown(forbidden),
        Fact::Unknown(Why::NotRequested),
    ] {
        assert_eq!(
            ClusterManager::detect(&test_stateful_set(3), found),
            ClusterManager::StatefulSet
        );
    }
}

#[test]
fn the_owner_names_the_operator_even_if_its_object_is_forbidden() {
    for (api_version, group) in [
        ("k8s.mariadb.com/v1alpha1", OperatorApiGroup::MariaDb),
        (
            "enterprise.mariadb.com/v1alpha1",
            OperatorApiGroup::Enterprise,
        ),
        ("mariadb.mmontes.io/v1alpha1", OperatorApiGroup::Mmontes),
    ] {
        let set = set_owned_by(api_version, "1");
        assert_eq!(ClusterManager::api_group_to_search(&set), group);
        let why = Why::Forbidden("get mariadbs".into());
        let manager = ClusterManager::detect(&set, Fact::Unknown(why.clone()));
        let operator = manager.operator().unwrap();
        assert_eq!(
            (
                operator.api_group,
                operator.owns_stateful_set,
                operator.mariadb_object.as_result().err()
            ),
            (group, true, Some(&why))
        );
    }

    let chart = set_owned_by("helm.example/v1", "1");
    assert_eq!(
        ClusterManager::detect(&chart, Fact::Known(None)),
        ClusterManager::StatefulSet
    );
}

#[test]
fn an_object_of_the_name_manages_the_set_and_owns_it_only_by_uid() {
    let view = healthy_operator_view();
    for (set, owns) in [
        (set_owned_by("k8s.mariadb.com/v1alpha1", &view.uid), true),
        (
            set_owned_by("k8s.mariadb.com/v1alpha1", "of an older object"),
            false,
        ),
        (test_stateful_set(3), false),
    ] {
        let manager = ClusterManager::detect(&set, Fact::Known(Some(view.clone())));
        assert_eq!(
            manager
                .operator()
                .map(|operator| operator.owns_stateful_set),
            Some(owns)
        );
        assert_eq!(manager.mariadb_object(), Some(&view));
    }
}
