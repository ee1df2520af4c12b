//! The dumps that mariadb-operator makes of Galera have no accounts, because its restore could not
//! replicate them. It creates only those again that have a `User` object.

use serde_json::Value;

use crate::decide::backup::saved_accounts::BUILT_IN_USERS;

/// The first of a server's users and roles that a new cluster would lack.
#[must_use]
pub fn find_undeclared_account(names: Vec<String>, user_objects: &[Value]) -> Option<String> {
    let is_declared = |name: &str| {
        user_objects
            .iter()
            .any(|it| it["spec"].get("name").unwrap_or(&it["metadata"]["name"]) == name)
    };
    names
        .into_iter()
        .find(|it| !BUILT_IN_USERS.contains(&it.as_str()) && it != "mysql" && !is_declared(it))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_account_that_was_created_by_sql_counts() {
        let objects = [
            json!({"metadata": {"name": "db-user"}, "spec": {"name": "shop"}}),
            json!({"metadata": {"name": "app"}}),
        ];
        let names = ["root", "mysql", "shop", "app", "clerk"].map(str::to_owned);
        assert_eq!(
            find_undeclared_account(names.into(), &objects).as_deref(),
            Some("clerk")
        );
    }
}
