use super::*;

#[test]
fn a_version_is_read_from_a_tag_and_from_nothing_else() {
    let read = |image| OperatorVersion::from_image(image).map(|version| version.to_string());
    for (image, expected) in [
        (
            "ghcr.io/mariadb-operator/mariadb-operator:25.10.4",
            Some("25.10.4"),
        ),
        ("registry:5000/mariadb-operator:v0.38.1", Some("0.38.1")),
        ("mariadb-operator:26.10.1-ubi@sha256:00", Some("26.10.1")),
        ("registry:5000/mariadb-operator", None),
        ("mariadb-operator@sha256:00", None),
        ("mariadb-operator:latest", None),
        ("mariadb-operator:25.10", None),
        ("mariadb-operator:25.10.4.1", None),
    ] {
        assert_eq!(read(image).as_deref(), expected, "{image}");
    }
    assert!(OperatorVersion::new(25, 8, 4) < OperatorVersion::new(25, 10, 0));
    assert!(OperatorVersion::new(0, 38, 1) < OperatorVersion::new(25, 8, 0));
}

#[test]
fn a_group_is_known_by_the_api_version_of_an_owner() {
    for group in OperatorApiGroup::ALL {
        assert_eq!(
            OperatorApiGroup::from_api_version(&format!("{}/v1alpha1", group.name())),
            Some(group)
        );
    }
    for other in ["", "v1", "apps/v1", "mariadb.com/v1"] {
        assert_eq!(OperatorApiGroup::from_api_version(other), None, "{other}");
    }
}
