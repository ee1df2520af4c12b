use super::*;

#[test]
fn a_pod_name_gives_its_ordinal_only_in_the_form_the_controller_writes() {
    assert_eq!(
        Ordinal::from_pod_name("db", "db-10"),
        Some(Ordinal::new(10))
    );
    for other in [
        "db-01",
        "db-+1",
        "db-",
        "db",
        "db-1-bootstrap",
        "other-1",
        "dbx-1",
    ] {
        assert_eq!(Ordinal::from_pod_name("db", other), None, "{other}");
    }
    assert_eq!(Ordinal::of("a-b", 3).name(), "a-b-3");
    assert_eq!(
        (
            stateful_set_of_pod("a-b-3"),
            stateful_set_of_pod("a-b"),
            stateful_set_of_pod("3")
        ),
        (Some("a-b"), None, None)
    );
}

#[test]
fn members_of_peer_sets_are_stored_by_pod_name() {
    let members = [Ordinal::new(2), Ordinal::of("db-secondary", 0)];
    let by_member = std::collections::BTreeMap::from(members.map(|member| (member, member)));

    let stored = in_journal_of("db", || serde_json::to_string(&by_member)).unwrap();
    assert_eq!(stored, r#"{"2":2,"db-secondary-0":"db-secondary-0"}"#);
    assert_eq!(
        by_member,
        in_journal_of("db", || serde_json::from_str(&stored)).unwrap()
    );
    assert!(serde_json::from_str::<Ordinal>("2").is_err());
    assert!(serde_json::from_str::<Ordinal>(r#""db-secondary""#).is_err());
}
