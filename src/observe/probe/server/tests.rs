use super::*;

#[test]
fn an_unknown_value_of_read_only_counts_as_on() {
    let read_only = |value: &str| {
        let text = [
            "gtid_binlog_pos",
            "gtid_binlog_state",
            "gtid_current_pos",
            "gtid_slave_pos",
        ];
        let all = VARIABLE_NAMES
            .iter()
            .map(|name| (*name, if text.contains(name) { "" } else { "1" }));
        let all = all.chain([
            ("version", "12.3.2-MariaDB"),
            ("wsrep_provider", "none"),
            ("read_only", value),
        ]);
        let variables = all
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        let json = |values: BTreeMap<String, String>| {
            let row = NamedRow::from([(
                "json".to_owned(),
                Some(serde_json::to_string(&values).unwrap()),
            )]);
            vec![row]
        };
        let status = STATUS_NAMES
            .iter()
            .map(|name| ((*name).to_owned(), "1".to_owned()))
            .collect();
        let sets = [
            ("variables", json(variables)),
            ("status", json(status)),
            ("replicas", Vec::new()),
        ];
        let sets = sets.map(|(name, rows)| (name.to_owned(), rows)).into();
        parse_server(&sets, Timestamp::UNIX_EPOCH)
            .unwrap()
            .read_only
    };
    for (value, expected) in [
        ("OFF", false),
        ("0", false),
        ("ON", true),
        ("NO_LOCK", true),
        ("NO_LOCK_NO_ADMIN", true),
        ("SOON", true),
    ] {
        assert_eq!(read_only(value), expected, "{value}");
    }
}
