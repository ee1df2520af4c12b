use super::*;

fn parse_grantee(name: &str) -> Grantee {
    let (user, host) = name.split_once('@').unwrap_or((name, ""));
    Grantee {
        user: user.to_owned(),
        host: host.to_owned(),
    }
}

fn sample_relations() -> Vec<(Grantee, GranteeProperty)> {
    let existing = "root@% healthcheck@::1 repl@% app@% crm@% ann@% owner@% reader other"
        .split(' ')
        .map(|name| (name, GranteeProperty::Exists));
    let related = [
        ("root@%", GranteeProperty::GlobalAccess),
        ("root@%", GranteeProperty::HasRole("reader".to_owned())),
        ("app@%", GranteeProperty::DatabaseAccess("sh%".to_owned())),
        (
            "app@%",
            GranteeProperty::TableAccess(QualifiedName::new("shop", "gone")),
        ),
        (
            "app@%",
            GranteeProperty::TableAccess(QualifiedName::new("shop", "orders")),
        ),
        ("crm@%", GranteeProperty::DatabaseAccess("crm".to_owned())),
        ("crm@%", GranteeProperty::HasRole("other".to_owned())),
        ("reader", GranteeProperty::DatabaseAccess("shop".to_owned())),
        ("ann@%", GranteeProperty::HasRole("reader".to_owned())),
        ("ann@%", GranteeProperty::HasRole("other".to_owned())),
        (
            "owner@%",
            GranteeProperty::DefinerInDatabase("shop".to_owned()),
        ),
        (
            "dropped@%",
            GranteeProperty::DefinerInDatabase("shop".to_owned()),
        ),
    ];
    existing
        .chain(related)
        .map(|(name, relation)| (parse_grantee(name), relation))
        .collect()
}

fn with_selection<T>(work: impl FnOnce(&AccountSelection<'_>) -> T) -> T {
    work(&AccountSelection {
        grantee_relations: &sample_relations(),
        databases: &["shop".to_owned()],
        managed_users: &["repl".to_owned()],
    })
}

#[test]
fn a_backup_of_one_database_has_the_accounts_that_use_it() {
    let names = |scope| {
        let grantees = with_selection(|selection| selection.select_grantees(scope));
        format_name_list(grantees.iter().map(ToString::to_string))
    };
    assert_eq!(names(AccountScope::None), None);
    assert_eq!(
        names(AccountScope::All).unwrap(),
        "ann@%, app@%, crm@%, other, owner@%, reader"
    );
    assert_eq!(
        names(AccountScope::RelatedToDatabases).unwrap(),
        "ann@%, app@%, other, owner@%, reader"
    );
}

#[test]
fn grants_on_absent_tables_are_left_out() {
    let definitions = [
        "GRANT SELECT ON `shop`.`gone` TO `app`@`%`",
        "GRANT SELECT ON `shop`.`orders` TO `app`@`%`",
        "CREATE USER `app`@`%` IDENTIFIED BY PASSWORD '*1'",
    ]
    .map(str::to_owned);
    let grantees = [parse_grantee("app@%"), parse_grantee("reader")].into();
    let tables = [QualifiedName::new("shop", "orders")].into();

    let (sql, omissions) =
        with_selection(|it| it.build_sql_and_notes(&grantees, &definitions, &tables));
    assert_eq!(
        sql,
        "CREATE ROLE IF NOT EXISTS `reader`;\n\
         CREATE USER IF NOT EXISTS `app`@`%` IDENTIFIED BY PASSWORD '*1';\n\
         GRANT SELECT ON `shop`.`orders` TO `app`@`%`;\n"
    );
    assert_eq!(
        omissions,
        ["the grants on shop.gone, which it does not contain"]
    );
}

#[test]
fn patterns_of_grants_are_those_of_like() {
    for (name, pattern, expected) in [
        ("shop", "shop", true),
        ("shop", "%", true),
        ("shop", "s%o%", true),
        ("shop", "sho", false),
        ("shop", "shop_", false),
        ("myxdb", "my_db", true),
        ("myxdb", r"my\_db", false),
        ("my_db", r"my\_db", true),
    ] {
        assert_eq!(
            matches_like_pattern(name, pattern),
            expected,
            "{name} {pattern}"
        );
    }
}

#[test]
fn every_line_of_an_account_is_kept_or_reported() {
    let definitions = [
        "DENY SELECT ON `shop`.`gone` TO `app`@`%`",
        "ALTER USER `app`@`%` PASSWORD EXPIRE INTERVAL 9 DAY",
        "LIMIT `app`@`%` USING '*1'",
    ]
    .map(str::to_owned);
    let grantees = [parse_grantee("app@%")].into();

    let (sql, _) = with_selection(|it| it.build_sql_and_notes(&grantees, &definitions, &[].into()));
    assert_eq!(sql, format!("{};\n{};\n", definitions[0], definitions[1]));
    assert_eq!(
        describe_unknown_definitions(&definitions).unwrap(),
        "these unknown statements about accounts: LIMIT `app`@`%` USING"
    );
}
