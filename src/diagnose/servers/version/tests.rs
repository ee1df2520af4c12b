use super::*;

fn operator_with_tag(tag: &str) -> OperatorDeployment {
    OperatorDeployment {
        namespace: "ops".into(),
        name: "mariadb-operator".into(),
        image: format!("op:{tag}"),
    }
}

#[test]
fn an_issue_is_reported_only_before_the_version_that_fixes_it() {
    for (tag, notes) in [
        ("25.10.4", 4),
        ("26.5.9", 4),
        ("26.6.0", 3),
        ("26.10.0", 1),
        ("26.10.1", 0),
        ("latest", 0),
    ] {
        assert_eq!(
            operator_version_notes(&operator_with_tag(tag)).len(),
            notes,
            "{tag}"
        );
    }
}

#[test]
fn only_mixed_server_versions_get_a_note() {
    let servers = |version: &str, pod: &str| VersionGroup {
        version: version.parse().unwrap(),
        pods: vec![pod.to_owned()],
    };
    assert_eq!(server_version_notes("shop/db", &[]), []);
    assert_eq!(
        server_version_notes("shop/db", &[servers("11.8.6", "db-0")]),
        []
    );
    let notes = server_version_notes(
        "shop/db",
        &[servers("11.4.10", "db-0"), servers("11.8.6", "db-1")],
    );
    assert_eq!(
        notes[0].message,
        "its servers run different versions: 11.4.10 (db-0), 11.8.6 (db-1); an upgrade is under way or was left"
    );
}
