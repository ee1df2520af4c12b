//! The catalog of rules, each with its code, severity, title and explanation. Codes are an API:
//! never reused, never renumbered.

use std::sync::LazyLock;

use crate::report::finding::Rule;

/// Defines the rules of one family and the list of them, so that none is left out of the catalog.
macro_rules! rules {
    ($($name:ident = $code:literal, $severity:ident, $title:literal, $explanation:literal;)*) => {
        $(pub const $name: crate::report::finding::Rule = crate::report::finding::Rule {
            code: $code,
            severity: crate::report::finding::Severity::$severity,
            title: $title,
            explanation: $explanation,
        };)*
        /// The rules of this family, sorted by code.
        pub const ALL: &[&crate::report::finding::Rule] = &[$(&$name),*];
    };
}

pub mod audit;
pub mod backup;
pub mod galera;
pub mod kubernetes;
pub mod logins;
pub mod managers;
pub mod on_request;
pub mod operations;
pub mod primary;
pub mod replication;
pub mod restore;
pub(crate) mod sessions;
pub mod start;
pub mod storage;
pub mod unreadable;
pub mod volumes;

/// The first digit of a code, and what its family is about.
#[cfg(any(test, feature = "testing"))]
pub const RULE_FAMILIES: &[(char, &str)] = &[
    ('1', "Kubernetes: StatefulSets, pods, containers, nodes"),
    ('2', "Galera"),
    ('3', "Replication"),
    ('4', "Storage"),
    ('5', "Managers: the operator, labels"),
    ('6', "Backups"),
    ('7', "Operations: why a command does not start, or stops"),
    (
        '8',
        "Operations on the primary, replicas, backups and sessions",
    ),
    ('9', "What could not be read"),
];

/// All rules, sorted by code.
#[must_use]
pub fn all_rules() -> &'static [&'static Rule] {
    static SORTED_RULES: LazyLock<Vec<&'static Rule>> = LazyLock::new(|| {
        let first = [
            kubernetes::ALL,
            start::ALL,
            galera::ALL,
            replication::ALL,
            sessions::ALL,
            storage::ALL,
        ];
        let last = [
            managers::ALL,
            audit::ALL,
            logins::ALL,
            backup::ALL,
            operations::ALL,
            volumes::ALL,
            on_request::ALL,
            primary::ALL,
            restore::ALL,
            unreadable::ALL,
        ];
        let mut all = [first.concat(), last.concat()].concat();
        all.sort_by_key(|rule| rule.code);
        all
    });
    &SORTED_RULES
}

/// Looks up a rule by its code, written `MDB207`, `mdb207` or `207`.
#[must_use]
pub fn find_rule(code: &str) -> Option<&'static Rule> {
    let code = code.trim().to_ascii_uppercase();
    all_rules()
        .iter()
        .find(|rule| rule.code == code || rule.code.strip_prefix("MDB") == Some(&code))
        .copied()
}

#[cfg(test)]
mod tests;
