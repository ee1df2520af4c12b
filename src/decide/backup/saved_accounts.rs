//! The accounts that a logical backup contains, and their statements.

use std::collections::BTreeSet;

use crate::model::backup::catalog::{Grantee, QualifiedName, Relation};
use crate::model::backup::is_own;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::dump_plan::name_list;

/// Created by the server, by its images and packages, or by a temporary server.
const BUILT_IN: [&str; 7] = [
    "",
    "PUBLIC",
    "root",
    "mariadb.sys",
    "healthcheck",
    "debian-sys-maint",
    "kubectl-mariadb",
];

/// Which accounts a dump contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AccountScope {
    #[default]
    None,
    All,
    /// Those that can use the dumped databases, or define objects in them.
    OfDatabases,
}

impl AccountScope {
    /// `databases`: those that the user has named.
    #[must_use]
    pub const fn for_databases(databases: &[String]) -> Self {
        if databases.is_empty() {
            Self::All
        } else {
            Self::OfDatabases
        }
    }
}

/// The users that mariadb-operator or Bitnami's charts create for themselves in every new cluster.
#[must_use]
pub fn managed_users(snapshot: &Snapshot, ordinal: Ordinal) -> Vec<String> {
    let is_bitnami = snapshot
        .folders(ordinal)
        .iter()
        .any(|folder| folder.path.starts_with("/bitnami/"));

    if snapshot.objects.manager.operator().is_some() {
        let metrics = format!("{}-metrics", snapshot.target.name);
        vec!["repl".to_owned(), metrics]
    } else if is_bitnami {
        vec!["replicator".to_owned(), "mariabackup".to_owned()]
    } else {
        Vec::new()
    }
}

/// The accounts of a server, seen from the databases that are dumped.
pub struct AccountSelection<'a> {
    pub relations: &'a [(Grantee, Relation)],
    pub databases: &'a [String],
    pub managed_users: &'a [String],
}

impl AccountSelection<'_> {
    #[must_use]
    pub fn grantees(&self, scope: AccountScope) -> BTreeSet<Grantee> {
        let existing = self.grantees_with(|relation| *relation == Relation::Exists);
        let mut chosen = match scope {
            AccountScope::None => BTreeSet::new(),
            AccountScope::All => existing.clone(),
            AccountScope::OfDatabases => self.related_grantees(),
        };
        chosen.retain(|grantee| existing.contains(grantee));
        chosen
    }

    fn grantees_with(&self, is_wanted: impl Fn(&Relation) -> bool) -> BTreeSet<Grantee> {
        self.relations
            .iter()
            .filter(|(grantee, relation)| is_wanted(relation) && !self.is_built_in(grantee))
            .map(|(grantee, _)| grantee.clone())
            .collect()
    }

    fn is_built_in(&self, grantee: &Grantee) -> bool {
        BUILT_IN.contains(&grantee.user.as_str())
            || (grantee.user == "mysql" && grantee.host == "localhost")
            || self.managed_users.contains(&grantee.user)
    }

    fn concerns_databases(&self, relation: &Relation) -> bool {
        match relation {
            Relation::GlobalAccess => true,
            Relation::DatabaseAccess(pattern) => {
                self.databases.iter().any(|name| is_like(name, pattern))
            }
            Relation::TableAccess(QualifiedName { database, .. })
            | Relation::RoutineAccess(QualifiedName { database, .. })
            | Relation::Defines(database) => self.databases.contains(database),
            Relation::Exists | Relation::HasRole(_) => false,
        }
    }

    fn related_grantees(&self) -> BTreeSet<Grantee> {
        let role = |name: &String| Grantee {
            user: name.clone(),
            host: String::new(),
        };
        let memberships: Vec<(Grantee, Grantee)> = self
            .relations
            .iter()
            .filter_map(|(member, relation)| match relation {
                Relation::HasRole(name) if !self.is_built_in(member) => {
                    Some((member.clone(), role(name)))
                }
                _ => None,
            })
            .collect();
        let mut chosen = self.grantees_with(|relation| self.concerns_databases(relation));

        // First those that have access through a role. Then all their other roles, without which
        // their grants cannot be loaded.
        follow_links(
            &mut chosen,
            memberships.iter().map(|(member, role)| (role, member)),
        );
        follow_links(
            &mut chosen,
            memberships.iter().map(|(member, role)| (member, role)),
        );
        chosen
    }

    /// The SQL that creates `grantees`, and what it leaves out. `shown`: the rows of their SHOW
    /// CREATE USER and SHOW GRANTS. `tables`: those of the dump, with its views.
    #[must_use]
    pub fn statements(
        &self,
        grantees: &BTreeSet<Grantee>,
        shown: &[String],
        tables: &BTreeSet<QualifiedName>,
    ) -> (String, Vec<String>) {
        let absent = self.absent_objects(grantees, tables);
        let targets: Vec<String> = absent
            .iter()
            .map(|object| format!(" {} TO ", object.to_sql()))
            .collect();
        let is_loadable = |grant: &&String| {
            (grant.starts_with("GRANT ") || grant.starts_with("SET DEFAULT ROLE "))
                && !targets.iter().any(|target| grant.contains(target))
        };

        let roles = grantees
            .iter()
            .filter(|grantee| grantee.is_role())
            .map(|role| format!("CREATE ROLE IF NOT EXISTS {};\n", role.to_sql()));
        let users = shown
            .iter()
            .filter_map(|row| row.strip_prefix("CREATE USER "))
            .map(|user| format!("CREATE USER IF NOT EXISTS {user};\n"));
        // The grants of a role repeat those of its own roles.
        let mut printed = BTreeSet::new();
        let grants = shown
            .iter()
            .filter(is_loadable)
            .filter(|grant| printed.insert(*grant))
            .map(|grant| format!("{grant};\n"));
        let sql = roles.chain(users).chain(grants).collect();

        let mut left_out = Vec::new();
        if let Some(names) = name_list(absent.iter().map(ToString::to_string)) {
            left_out.push(format!("the grants on {names}, which it does not contain"));
        }
        if self.has_public_grants() {
            left_out.push("the grants to PUBLIC".to_owned());
        }
        (sql, left_out)
    }

    /// A grant on a table or a routine that does not exist would end a load with an error.
    fn absent_objects(
        &self,
        grantees: &BTreeSet<Grantee>,
        tables: &BTreeSet<QualifiedName>,
    ) -> BTreeSet<QualifiedName> {
        self.relations
            .iter()
            .filter(|(grantee, _)| grantees.contains(grantee))
            .filter_map(|(_, relation)| match relation {
                Relation::TableAccess(table) if !tables.contains(table) => Some(table),
                Relation::RoutineAccess(it) if !self.databases.contains(&it.database) => Some(it),
                _ => None,
            })
            .filter(|object| !is_own(&object.database))
            .cloned()
            .collect()
    }

    fn has_public_grants(&self) -> bool {
        self.relations.iter().any(|(grantee, relation)| {
            grantee.user == "PUBLIC" && self.concerns_databases(relation)
        })
    }
}

/// Adds everything that can be reached from `chosen`.
fn follow_links<'a>(
    chosen: &mut BTreeSet<Grantee>,
    links: impl Iterator<Item = (&'a Grantee, &'a Grantee)> + Clone,
) {
    loop {
        let before = chosen.len();
        for (from, to) in links.clone() {
            if chosen.contains(from) {
                chosen.insert(to.clone());
            }
        }
        if chosen.len() == before {
            return;
        }
    }
}

/// Whether a name matches a pattern of `LIKE`.
fn is_like(name: &str, pattern: &str) -> bool {
    let letters: Vec<char> = name.chars().collect();
    // The lengths of the beginnings of the name that match the pattern so far.
    let mut lengths = BTreeSet::from([0]);
    let mut pattern = pattern.chars();

    while let (Some(symbol), Some(&shortest)) = (pattern.next(), lengths.first()) {
        let wanted = match symbol {
            '%' => {
                lengths = (shortest..=letters.len()).collect();
                continue;
            }
            '_' => None,
            '\\' => pattern.next().or(Some('\\')),
            letter => Some(letter),
        };
        let matches = |letter: &char| wanted.is_none_or(|wanted| wanted == *letter);
        lengths = lengths
            .into_iter()
            .filter(|length| letters.get(*length).is_some_and(matches))
            .map(|length| length + 1)
            .collect();
    }
    lengths.contains(&letters.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grantee(name: &str) -> Grantee {
        let (user, host) = name.split_once('@').unwrap_or((name, ""));
        Grantee {
            user: user.to_owned(),
            host: host.to_owned(),
        }
    }

    fn relations() -> Vec<(Grantee, Relation)> {
        let existing = "root@% healthcheck@::1 repl@% app@% crm@% ann@% owner@% reader other"
            .split(' ')
            .map(|name| (name, Relation::Exists));
        let related = [
            ("root@%", Relation::GlobalAccess),
            ("root@%", Relation::HasRole("reader".to_owned())),
            ("app@%", Relation::DatabaseAccess("sh%".to_owned())),
            (
                "app@%",
                Relation::TableAccess(QualifiedName::new("shop", "gone")),
            ),
            (
                "app@%",
                Relation::TableAccess(QualifiedName::new("shop", "orders")),
            ),
            ("crm@%", Relation::DatabaseAccess("crm".to_owned())),
            ("crm@%", Relation::HasRole("other".to_owned())),
            ("reader", Relation::DatabaseAccess("shop".to_owned())),
            ("ann@%", Relation::HasRole("reader".to_owned())),
            ("ann@%", Relation::HasRole("other".to_owned())),
            ("owner@%", Relation::Defines("shop".to_owned())),
            ("dropped@%", Relation::Defines("shop".to_owned())),
        ];
        existing
            .chain(related)
            .map(|(name, relation)| (grantee(name), relation))
            .collect()
    }

    fn with_selection<T>(work: impl FnOnce(&AccountSelection<'_>) -> T) -> T {
        work(&AccountSelection {
            relations: &relations(),
            databases: &["shop".to_owned()],
            managed_users: &["repl".to_owned()],
        })
    }

    #[test]
    fn a_backup_of_one_database_has_the_accounts_that_use_it() {
        let names = |scope| {
            let grantees = with_selection(|selection| selection.grantees(scope));
            name_list(grantees.iter().map(ToString::to_string))
        };
        assert_eq!(names(AccountScope::None), None);
        assert_eq!(
            names(AccountScope::All).unwrap(),
            "ann@%, app@%, crm@%, other, owner@%, reader"
        );
        assert_eq!(
            names(AccountScope::OfDatabases).unwrap(),
            "ann@%, app@%, other, owner@%, reader"
        );
    }

    #[test]
    fn grants_on_absent_tables_are_left_out() {
        let shown = [
            "GRANT SELECT ON `shop`.`gone` TO `app`@`%`",
            "GRANT SELECT ON `shop`.`orders` TO `app`@`%`",
            "CREATE USER `app`@`%` IDENTIFIED BY PASSWORD '*1'",
        ]
        .map(str::to_owned);
        let grantees = [grantee("app@%"), grantee("reader")].into();
        let tables = [QualifiedName::new("shop", "orders")].into();

        let (sql, left_out) = with_selection(|it| it.statements(&grantees, &shown, &tables));
        assert_eq!(
            sql,
            "CREATE ROLE IF NOT EXISTS `reader`;\n\
             CREATE USER IF NOT EXISTS `app`@`%` IDENTIFIED BY PASSWORD '*1';\n\
             GRANT SELECT ON `shop`.`orders` TO `app`@`%`;\n"
        );
        assert_eq!(
            left_out,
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
            assert_eq!(is_like(name, pattern), expected, "{name} {pattern}");
        }
    }
}
