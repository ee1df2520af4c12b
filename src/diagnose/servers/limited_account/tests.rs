use super::*;
use model::fact::Fact;
use model::testing::single_server_snapshot;

#[test]
fn only_an_upgrade_that_may_change_the_series_requires_an_administrator() {
    let mut snapshot = single_server_snapshot();
    assert!(refuse_unconverted_upgrade(&snapshot, "mariadb:12.3").is_none());

    for member in snapshot.members.values_mut() {
        if let Fact::Known(server) = &mut member.server {
            server.limited_account = Some("shop".to_owned());
            server.version = "11.1.2".parse().unwrap();
        }
    }
    for (tag, is_refused) in [
        ("11.1", false),
        ("11.1.6-jammy", false),
        ("11.10", true),
        ("lts", true),
    ] {
        let refusal = refuse_unconverted_upgrade(&snapshot, &format!("mariadb:{tag}"));
        assert_eq!(refusal.is_some(), is_refused, "{tag}");
    }
}
