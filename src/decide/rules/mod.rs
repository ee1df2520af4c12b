//! Every finding, each once: code, severity, title, explanation. Codes are an API: never reused, never renumbered.

use std::sync::LazyLock;

use super::finding::Rule;

/// Defines the rules of one family and the list of them, so that none is left out of the catalog.
macro_rules! rules {
    ($($name:ident = $code:literal, $severity:ident, $title:literal, $explanation:literal;)*) => {
        $(pub const $name: crate::decide::finding::Rule = crate::decide::finding::Rule {
            code: $code,
            severity: crate::decide::finding::Severity::$severity,
            title: $title,
            explanation: $explanation,
        };)*
        /// The rules of this family by code.
        pub const ALL: &[&crate::decide::finding::Rule] = &[$(&$name),*];
    };
}

pub mod backup;
pub mod galera;
pub mod kubernetes;
pub mod managers;
pub mod operations;
pub mod primary;
pub mod replication;
pub mod restore;
pub mod start;
pub mod storage;
pub mod unseen;
pub mod volumes;

/// All rules by code.
#[must_use]
pub fn catalog() -> &'static [&'static Rule] {
    static ALL: LazyLock<Vec<&'static Rule>> = LazyLock::new(|| {
        let first = [
            kubernetes::ALL,
            start::ALL,
            galera::ALL,
            replication::ALL,
            storage::ALL,
        ];
        let last = [
            managers::ALL,
            backup::ALL,
            operations::ALL,
            volumes::ALL,
            primary::ALL,
            restore::ALL,
            unseen::ALL,
        ];
        let mut all = [first.concat(), last.concat()].concat();
        all.sort_by_key(|rule| rule.code);
        all
    });
    &ALL
}

/// The rule of a code, written `MDB207`, `mdb207` or `207`.
#[must_use]
pub fn explain(code: &str) -> Option<&'static Rule> {
    let code = code.trim().to_ascii_uppercase();
    catalog()
        .iter()
        .find(|rule| rule.code == code || rule.code.strip_prefix("MDB") == Some(&code))
        .copied()
}

/// The first digit of a code, and what its family is about.
const FAMILIES: &[(char, &str)] = &[
    ('1', "Kubernetes: StatefulSets, pods, containers, nodes"),
    ('2', "Galera"),
    ('3', "Replication"),
    ('4', "Storage"),
    ('5', "Managers: the operator, labels"),
    ('6', "Backups"),
    ('7', "Operations: why a command does not start, or stops"),
    ('8', "Operations on the primary and on replicas"),
    ('9', "What could not be read"),
];

/// The text of `docs/findings.md`.
#[must_use]
pub fn catalog_markdown() -> String {
    let mut page = String::from(
        "<!-- Generated from src/decide/rules; a test fails when they differ. UPDATE_DOCS=1 cargo test rewrites it. -->\n\
         # Findings\n\n\
         `kubectl mariadb status` prints findings; `kubectl mariadb explain CODE` prints the same text as this page, offline.\n\
         A code never changes its meaning, and has one severity:\n\n\
         | severity | meaning |\n|---|---|\n\
         | error | something is broken now, or data is at risk; `status` ends with exit code 3. If a command refuses because of it: 5 |\n\
         | warning | the cluster works, but is less safe than it should be; the exit code is 3 only with `--fail-on warning` |\n\
         | info | good to know |\n\n\
         Findings `MDB9xx` say what could not be read. They never lead to exit code 3. If required information is missing, the exit\n\
         code is 4, or 8 if a permission is missing; missing optional information does not change it.\n\n\
         * **Galera**: split brain, a cluster with a zero UUID, members that run outside of the cluster, servers that wait for a member\n  \
         that is gone, incomplete data directories, SST and IST in progress, flow control, the reach of gcache, forgotten bootstrap\n  \
         switches\n\
         * **Replication**: stopped and lagging replicas, errant transactions, several writable servers, a read-only primary, replicas of\n  \
         the wrong server\n\
         * **Both**: crash loops and their cause, dead nodes, full volumes, PVCs that are being deleted under a running pod, paused\n  \
         rollouts, wrong passwords\n",
    );
    for (digit, name) in FAMILIES {
        page.push_str(&format!("\n## {digit}xx {name}\n"));
        for rule in catalog()
            .iter()
            .filter(|rule| rule.code[3..].starts_with(*digit))
        {
            let severity = rule.severity.name();
            page.push_str(&format!(
                "\n### {} {}\n\n*{severity}*\n\n{}\n",
                rule.code, rule.title, rule.explanation
            ));
        }
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique_sorted_and_of_a_family() {
        let codes: Vec<&str> = catalog().iter().map(|rule| rule.code).collect();
        assert!(codes.windows(2).all(|pair| pair[0] < pair[1]), "{codes:?}");
        for code in codes {
            assert!(
                code.len() == 6
                    && code.starts_with("MDB")
                    && code[3..].chars().all(|c| c.is_ascii_digit()),
                "{code}"
            );
            assert!(
                FAMILIES
                    .iter()
                    .any(|(digit, _)| code[3..].starts_with(*digit)),
                "{code}"
            );
        }
    }

    #[test]
    fn every_rule_is_explained_in_full_sentences() {
        for rule in catalog() {
            assert!(
                rule.explanation.len() > 150,
                "{} says too little",
                rule.code
            );
            assert!(rule.explanation.ends_with(['.', ')', '`']), "{}", rule.code);
            assert!(
                !rule.title.ends_with('.') && rule.title.len() <= 90,
                "{}: {}",
                rule.code,
                rule.title
            );
            assert!(
                rule.explanation.lines().all(|line| line.trim() == line),
                "{} has stray blanks",
                rule.code
            );
            assert!(
                !rule.explanation.replace("\n\n", "").contains('\n'),
                "{}: a paragraph is one line",
                rule.code
            );
        }
    }

    #[test]
    fn a_code_may_be_written_in_several_ways() {
        for code in ["MDB207", "mdb207", "207", " 207 "] {
            assert_eq!(explain(code).map(|rule| rule.code), Some("MDB207"));
        }
        assert_eq!(explain("MDB2"), None);
        assert_eq!(explain(""), None);
    }
}
