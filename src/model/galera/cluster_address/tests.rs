use super::*;

fn find_hosts(text: &str, environment: &[(&str, &str)]) -> (String, bool) {
    let environment = environment
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    let address = ClusterAddress::from_config(&[text.to_owned()], &environment);
    (
        Vec::from_iter(address.hosts).join(" "),
        address.has_all_hosts,
    )
}

#[test]
fn hosts_are_found_in_option_files_and_arguments() {
    for (text, hosts) in [
        (
            "wsrep_cluster_address=gcomm://a-0.db,b-0.db",
            "a-0.db b-0.db",
        ),
        ("wsrep_cluster_address = \"gcomm://a:4567, b\"", "a b"),
        ("--wsrep-cluster-address=gcomm://a.?pc.wait_prim=no", "a"),
        ("x='gcomm://[fd00::1]:4567,10.0.0.7'; y", "10.0.0.7 fd00::1"),
        ("# gcomm://example\nfirst=gcomm://\nothers=gcomm://a", "a"),
    ] {
        assert_eq!(find_hosts(text, &[]), (hosts.to_owned(), true), "{text}");
    }
}

#[test]
fn variables_are_expanded() {
    let environment = [("PEERS", "a.$(NS),b"), ("NS", "shop")];
    for text in ["gcomm://$PEERS", "gcomm://${PEERS} x", "gcomm://$(PEERS)"] {
        assert_eq!(
            find_hosts(text, &environment),
            ("a.shop b".to_owned(), true)
        );
    }

    for value in ["gcomm://a,b", "a,b"] {
        let environment = [("MARIADB_GALERA_CLUSTER_ADDRESS", value)];
        assert_eq!(find_hosts("", &environment), ("a b".to_owned(), true));
    }
}

#[test]
fn a_computed_address_is_incomplete() {
    for (text, hosts) in [
        ("", ""),
        ("gcomm://", ""),
        ("gcomm://$peers", ""),
        ("gcomm://NODES", ""),
        ("\"gcomm://db-\"$i", ""),
        ("gcomm://a,$(find-peers é)", "a"),
    ] {
        assert_eq!(find_hosts(text, &[]), (hosts.to_owned(), false), "{text}");
    }
}
