//! The accounts that a logical backup contains, and their statements.

use std::collections::BTreeSet;

use model::backup::catalog::{Grantee, GranteeProperty, QualifiedName};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::statement::database_name::is_builtin_database;

use super::dump_plan::format_name_list;

/// The names of the built-in database users. They are created by MariaDB itself, by its images and
/// packages, or for a temporary server.
pub(super) const BUILT_IN_USERS: [&str; 7] = [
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
    /// The accounts that can use the dumped databases, or that define objects in them.
    RelatedToDatabases,
}

impl AccountScope {
    /// Chooses which accounts to dump: those related to `databases`, or all accounts if the user
    /// named no database.
    #[must_use]
    pub const fn for_databases(databases: &[String]) -> Self {
        if databases.is_empty() {
            Self::All
        } else {
            Self::RelatedToDatabases
        }
    }
}

/// The users that mariadb-operator or the image create for themselves in every new cluster.
#[must_use]
pub fn managed_users(snapshot: &Snapshot, ordinal: Ordinal) -> Vec<String> {
    if snapshot.operator().is_some() {
        let metrics = format!("{}-metrics", snapshot.target.name);
        vec!["repl".to_owned(), metrics]
    } else {
        let users = snapshot.layout_of(ordinal).profile.managed_users;
        users.iter().map(ToString::to_string).collect()
    }
}

/// Selects the accounts of a server that belong in a dump of certain databases.
pub struct AccountSelection<'a> {
    pub grantee_relations: &'a [(Grantee, GranteeProperty)],
    pub databases: &'a [String],
    pub managed_users: &'a [String],
}

impl AccountSelection<'_> {
    #[must_use]
    pub fn select_grantees(&self, scope: AccountScope) -> BTreeSet<Grantee> {
        let existing = self.grantees_with_relation(|relation| *relation == GranteeProperty::Exists);
        let mut chosen = match scope {
            AccountScope::None => BTreeSet::new(),
            AccountScope::All => existing.clone(),
            AccountScope::RelatedToDatabases => self.grantees_related_to_databases(),
        };
        chosen.retain(|grantee| existing.contains(grantee));
        chosen
    }

    fn grantees_with_relation(
        &self,
        is_wanted: impl Fn(&GranteeProperty) -> bool,
    ) -> BTreeSet<Grantee> {
        self.grantee_relations
            .iter()
            .filter(|(grantee, relation)| is_wanted(relation) && !self.is_built_in(grantee))
            .map(|(grantee, _)| grantee.clone())
            .collect()
    }

    fn is_built_in(&self, grantee: &Grantee) -> bool {
        BUILT_IN_USERS.contains(&grantee.user.as_str())
            || (grantee.user == "mysql" && grantee.host == "localhost")
            || self.managed_users.contains(&grantee.user)
    }

    fn concerns_dumped_databases(&self, relation: &GranteeProperty) -> bool {
        match relation {
            GranteeProperty::GlobalAccess => true,
            GranteeProperty::DatabaseAccess(pattern) => self
                .databases
                .iter()
                .any(|name| matches_like_pattern(name, pattern)),
            GranteeProperty::TableAccess(QualifiedName { database, .. })
            | GranteeProperty::RoutineAccess(QualifiedName { database, .. })
            | GranteeProperty::DefinerInDatabase(database) => self.databases.contains(database),
            GranteeProperty::Exists | GranteeProperty::HasRole(_) => false,
        }
    }

    fn grantees_related_to_databases(&self) -> BTreeSet<Grantee> {
        let role = |name: &String| Grantee {
            user: name.clone(),
            host: String::new(),
        };
        let memberships: Vec<(Grantee, Grantee)> = self
            .grantee_relations
            .iter()
            .filter_map(|(member, relation)| match relation {
                GranteeProperty::HasRole(name) if !self.is_built_in(member) => {
                    Some((member.clone(), role(name)))
                }
                _ => None,
            })
            .collect();
        let mut chosen =
            self.grantees_with_relation(|relation| self.concerns_dumped_databases(relation));

        // First add the accounts that have access through a role. Then add all their other roles,
        // without which their grants cannot be loaded.
        add_reachable_grantees(
            &mut chosen,
            memberships.iter().map(|(member, role)| (role, member)),
        );
        add_reachable_grantees(
            &mut chosen,
            memberships.iter().map(|(member, role)| (member, role)),
        );
        chosen
    }

    /// Returns the SQL that creates the accounts and roles in `grantees`, and notes about the
    /// grants that it leaves out. `definitions` is the output of SHOW CREATE USER and SHOW GRANTS
    /// for them. `tables` are the tables and views of the dump.
    #[must_use]
    pub fn build_sql_and_notes(
        &self,
        grantees: &BTreeSet<Grantee>,
        definitions: &[String],
        tables: &BTreeSet<QualifiedName>,
    ) -> (String, Vec<String>) {
        let absent = self.granted_objects_not_in_dump(grantees, tables);
        let targets: Vec<String> = absent
            .iter()
            .map(|object| format!(" {} TO ", object.to_sql()))
            .collect();
        // Without a DENY, the account would have more privileges than before.
        let is_loadable = |grant: &&String| {
            is_privilege_statement(grant)
                && (grant.starts_with("DENY ")
                    || !targets.iter().any(|target| grant.contains(target)))
        };

        let roles = grantees
            .iter()
            .filter(|grantee| grantee.is_role())
            .map(|role| format!("CREATE ROLE IF NOT EXISTS {};\n", role.to_sql()));
        let users = definitions
            .iter()
            .filter_map(|row| row.strip_prefix("CREATE USER "))
            .map(|user| format!("CREATE USER IF NOT EXISTS {user};\n"));
        // The grants of a role repeat those of its own roles.
        let mut emitted_grants = BTreeSet::new();
        let grants = definitions
            .iter()
            .filter(is_loadable)
            .filter(|grant| emitted_grants.insert(*grant))
            .map(|grant| format!("{grant};\n"));
        let sql = roles.chain(users).chain(grants).collect();

        let mut omissions = Vec::new();
        if let Some(names) = format_name_list(absent.iter().map(ToString::to_string)) {
            omissions.push(format!("the grants on {names}, which it does not contain"));
        }
        if self.has_public_grants() {
            omissions.push("the grants to PUBLIC".to_owned());
        }

        (sql, omissions)
    }

    /// Returns the tables and routines that `grantees` have grants on, but that the dump lacks.
    /// Such a grant would make a load fail.
    fn granted_objects_not_in_dump(
        &self,
        grantees: &BTreeSet<Grantee>,
        tables: &BTreeSet<QualifiedName>,
    ) -> BTreeSet<QualifiedName> {
        self.grantee_relations
            .iter()
            .filter(|(grantee, _)| grantees.contains(grantee))
            .filter_map(|(_, relation)| match relation {
                GranteeProperty::TableAccess(table) if !tables.contains(table) => Some(table),
                GranteeProperty::RoutineAccess(it) if !self.databases.contains(&it.database) => {
                    Some(it)
                }
                _ => None,
            })
            .filter(|object| !is_builtin_database(&object.database))
            .cloned()
            .collect()
    }

    fn has_public_grants(&self) -> bool {
        self.grantee_relations.iter().any(|(grantee, relation)| {
            grantee.user == "PUBLIC" && self.concerns_dumped_databases(relation)
        })
    }
}

/// Whether a line of SHOW CREATE USER or SHOW GRANTS changes an account that exists. An expired
/// password is printed as `ALTER USER`.
fn is_privilege_statement(line: &str) -> bool {
    ["GRANT ", "DENY ", "SET DEFAULT ROLE ", "ALTER USER "]
        .iter()
        .any(|start| line.starts_with(start))
}

/// Returns a note on the lines of `definitions` that are left out because their kind is unknown.
/// Each is cut before its first string, which may be a password hash.
#[must_use]
pub fn describe_unknown_definitions(definitions: &[String]) -> Option<String> {
    let unknown = definitions
        .iter()
        .filter(|line| !line.starts_with("CREATE USER ") && !is_privilege_statement(line))
        .filter_map(|line| Some(line.split('\'').next()?.trim_end().to_owned()));
    format_name_list(unknown)
        .map(|lines| format!("these unknown statements about accounts: {lines}"))
}

/// Extends `chosen` transitively: for each pair in `links` whose first grantee is chosen, the
/// second one is added.
fn add_reachable_grantees<'a>(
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
fn matches_like_pattern(name: &str, pattern: &str) -> bool {
    let letters: Vec<char> = name.chars().collect();
    // The lengths of the prefixes of the name that match the pattern so far.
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
mod tests;
