use super::*;

fn table() -> ComparableTable {
    let primary_key = vec![
        KeyColumn {
            name: "shop`s".to_owned(),
            literal_form: LiteralForm::Text("utf8mb4".to_owned()),
        },
        KeyColumn {
            name: "id".to_owned(),
            literal_form: LiteralForm::Number,
        },
    ];
    ComparableTable {
        database: "d".to_owned(),
        name: "t".to_owned(),
        columns: vec![TableColumn {
            name: "id".to_owned(),
            can_hold_large_values: false,
            is_float: false,
        }],
        primary_key,
    }
}

#[test]
fn a_range_follows_the_order_of_the_key() {
    let key = |shop: &str, id: &str| Some(vec![shop.to_owned(), id.to_owned()]);
    let range = KeyRange {
        after: key("_utf8mb4 X'41'", "7"),
        up_to: key("_utf8mb4 X'42'", "9"),
    };
    let wanted = " WHERE ((`shop``s` > _utf8mb4 X'41') OR (`shop``s` = _utf8mb4 X'41' AND `id` > 7)) AND \
                  ((`shop``s` < _utf8mb4 X'42') OR (`shop``s` = _utf8mb4 X'42' AND `id` < 9) OR \
                  (`shop``s` = _utf8mb4 X'42' AND `id` = 9))";
    assert_eq!(table().where_clause(&range), wanted);
    assert_eq!(table().where_clause(&KeyRange::default()), "");
}

#[test]
fn keys_are_readable() {
    assert_eq!(
        table().describe_key(&["_utf8mb4 X'C3BC62'".to_owned(), "7".to_owned()]),
        "shop`s='üb', id=7"
    );
}
