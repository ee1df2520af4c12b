//! What a move compares, in forms that are the same in all versions of MariaDB.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use model::backup::catalog::Grantee;
use sql::quote::quote_name;

/// The name in [`Contents`] of the rows of `DATABASE.TABLE`.
#[must_use]
pub fn rows_key_of_name(table: &str) -> String {
    format!("the rows of {table}")
}

/// A view of `information_schema` that defines objects.
pub struct DefinitionSource {
    kind: &'static str,
    view: &'static str,
    /// The first column is the database.
    name: &'static str,
    properties: &'static str,
    /// Expressions that another version may print differently.
    wording: &'static str,
}

const fn source(
    kind: &'static str,
    view: &'static str,
    name: &'static str,
    properties: &'static str,
    wording: &'static str,
) -> DefinitionSource {
    DefinitionSource {
        kind,
        view,
        name,
        properties,
        wording,
    }
}

pub const DEFINITION_SOURCES: [DefinitionSource; 12] = [
    source(
        "database",
        "SCHEMATA",
        "SCHEMA_NAME",
        "DEFAULT_COLLATION_NAME",
        "''",
    ),
    source(
        "table",
        "TABLES",
        "TABLE_SCHEMA, TABLE_NAME",
        "TABLE_TYPE, ENGINE, TABLE_COLLATION",
        "AUTO_INCREMENT",
    ),
    source(
        "column",
        "COLUMNS",
        "TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME",
        "ORDINAL_POSITION, SUBSTRING_INDEX(COLUMN_TYPE, ' /*', 1), IS_NULLABLE, COLLATION_NAME, IS_GENERATED, EXTRA LIKE '%auto_inc%'",
        "COLUMN_DEFAULT, GENERATION_EXPRESSION",
    ),
    source(
        "index",
        "STATISTICS",
        "TABLE_SCHEMA, TABLE_NAME, INDEX_NAME, SEQ_IN_INDEX",
        "COLUMN_NAME, NON_UNIQUE",
        "SUB_PART, INDEX_TYPE",
    ),
    source(
        "key",
        "KEY_COLUMN_USAGE",
        "TABLE_SCHEMA, TABLE_NAME, CONSTRAINT_NAME, COLUMN_NAME, REFERENCED_TABLE_NAME",
        "REFERENCED_TABLE_SCHEMA, REFERENCED_COLUMN_NAME",
        "''",
    ),
    source(
        "foreign key",
        "REFERENTIAL_CONSTRAINTS",
        "CONSTRAINT_SCHEMA, TABLE_NAME, CONSTRAINT_NAME",
        "UPDATE_RULE, DELETE_RULE",
        "''",
    ),
    source(
        "check",
        "CHECK_CONSTRAINTS",
        "CONSTRAINT_SCHEMA, TABLE_NAME, CONSTRAINT_NAME",
        "''",
        "CHECK_CLAUSE",
    ),
    source(
        "partition",
        "PARTITIONS",
        "TABLE_SCHEMA, TABLE_NAME, PARTITION_NAME, SUBPARTITION_NAME",
        "PARTITION_METHOD",
        "PARTITION_EXPRESSION, PARTITION_DESCRIPTION",
    ),
    source(
        "view",
        "VIEWS",
        "TABLE_SCHEMA, TABLE_NAME",
        "DEFINER, SECURITY_TYPE, CHECK_OPTION",
        "VIEW_DEFINITION",
    ),
    source(
        "routine",
        "ROUTINES",
        "ROUTINE_SCHEMA, ROUTINE_NAME, ROUTINE_TYPE",
        "DEFINER, SECURITY_TYPE, MD5(ROUTINE_DEFINITION)",
        "SQL_MODE",
    ),
    source(
        "trigger",
        "TRIGGERS",
        "TRIGGER_SCHEMA, TRIGGER_NAME",
        "EVENT_OBJECT_TABLE, EVENT_MANIPULATION, ACTION_TIMING, ACTION_ORDER, DEFINER, MD5(TRIM(ACTION_STATEMENT))",
        "SQL_MODE",
    ),
    source(
        "event",
        "EVENTS",
        "EVENT_SCHEMA, EVENT_NAME",
        "INTERVAL_VALUE, INTERVAL_FIELD, DEFINER, MD5(EVENT_DEFINITION)",
        "STATUS = 'DISABLED'",
    ),
];

impl DefinitionSource {
    /// Selects the name, the properties and the wording of each object. `databases` is a list in SQL.
    #[must_use]
    pub fn query(&self, databases: &str) -> String {
        let Self {
            kind,
            view,
            name,
            properties,
            wording,
        } = self;
        let database = name.split(',').next().unwrap_or(name);
        // The columns of a view follow from its text, and from the defaults of a version.
        let only_tables = match *view {
            "TABLES" => "AND TABLE_TYPE <> 'VIEW'",
            "COLUMNS" | "PARTITIONS" => {
                "AND (TABLE_SCHEMA, TABLE_NAME) NOT IN (SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE IN ('VIEW', 'SEQUENCE'))"
            }
            _ => "",
        };
        format!(
            "SELECT CONCAT('the {kind} ', CONCAT_WS('.', {name})), REPLACE(CONCAT_WS(' ', {properties}), 'utf8mb3', 'utf8'), \
 MD5(REPLACE(CONCAT_WS(' ', {wording}), 'utf8mb3', 'utf8')) FROM information_schema.{view} WHERE BINARY {database} IN ({databases}) {only_tables}"
        )
    }
}

/// The properties and the wording of each object, by its name.
pub type Contents = BTreeMap<String, (String, String)>;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Differences {
    /// What the target lacks or has changed.
    pub faults: Vec<String>,
    /// The objects whose expressions it prints differently.
    pub reworded: Vec<String>,
}

impl Differences {
    #[must_use]
    pub fn between(source: &Contents, target: &Contents) -> Self {
        let mut found = Self::default();
        for (name, (properties, wording)) in source {
            match target.get(name) {
                None => found.faults.push(format!("{name}: missing")),
                Some((other, _)) if other != properties => found
                    .faults
                    .push(format!("{name}: {other} instead of {properties}")),
                Some((_, other)) if other != wording => found.reworded.push(name.clone()),
                Some(_) => {}
            }
        }
        found
    }
}

/// Each row is a grantee as `'user'@'host'`, and then the fields of a [`Grant`].
pub const GRANT_QUERIES: [&str; 6] = [
    "SELECT GRANTEE, PRIVILEGE_TYPE, '', '', '', '', IS_GRANTABLE FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE <> 'USAGE'",
    "SELECT GRANTEE, PRIVILEGE_TYPE, '', TABLE_SCHEMA, '', '', IS_GRANTABLE FROM information_schema.SCHEMA_PRIVILEGES WHERE PRIVILEGE_TYPE <> 'USAGE'",
    "SELECT GRANTEE, PRIVILEGE_TYPE, '', TABLE_SCHEMA, TABLE_NAME, '', IS_GRANTABLE FROM information_schema.TABLE_PRIVILEGES \
 JOIN information_schema.TABLES USING (TABLE_SCHEMA, TABLE_NAME) WHERE PRIVILEGE_TYPE <> 'USAGE' AND TABLE_COMMENT NOT LIKE 'View %invalid%'",
    "SELECT GRANTEE, PRIVILEGE_TYPE, '', TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, IS_GRANTABLE FROM information_schema.COLUMN_PRIVILEGES \
 JOIN information_schema.COLUMNS USING (TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME)",
    "SELECT CONCAT('\\'', User, '\\'@\\'', Host, '\\''), km_name, Routine_type, Db, Routine_name, '', IF(FIND_IN_SET('Grant', Proc_priv), 'YES', '') \
 FROM mysql.procs_priv JOIN (SELECT 'Execute' AS km_name UNION SELECT 'Alter Routine') AS km_names ON FIND_IN_SET(BINARY km_name, Proc_priv)",
    "SELECT CONCAT('\\'', User, '\\'@\\'', Host, '\\''), Role, 'ROLE', '', '', '', IF(Admin_option = 'Y', 'YES', '') FROM mysql.roles_mapping",
];

/// One privilege or role of one account. Fields that do not apply are empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    pub grantee: Grantee,
    pub privilege: String,
    pub kind: String,
    pub database: String,
    pub object: String,
    pub column: String,
    pub is_grantable: bool,
}

impl Grant {
    #[must_use]
    pub fn to_sql(&self) -> String {
        let option = match (self.is_grantable, &*self.kind) {
            (false, _) => "",
            (true, "ROLE") => " WITH ADMIN OPTION",
            (true, _) => " WITH GRANT OPTION",
        };
        format!(
            "GRANT {} TO {}{option}",
            self.subject(),
            self.grantee.to_sql()
        )
    }

    #[must_use]
    pub fn to_revocation(&self) -> String {
        format!("REVOKE {} FROM {}", self.subject(), self.grantee.to_sql())
    }

    /// The role, or the privilege with its object.
    fn subject(&self) -> String {
        let Self {
            privilege, kind, ..
        } = self;
        if kind == "ROLE" {
            return quote_name(privilege);
        }
        let name = |it: &str| {
            if it.is_empty() {
                "*".to_owned()
            } else {
                quote_name(it)
            }
        };
        let column = if self.column.is_empty() {
            String::new()
        } else {
            format!(" ({})", quote_name(&self.column))
        };
        let object = format!("{kind} {}.{}", name(&self.database), name(&self.object));
        format!("{privilege}{column} ON {}", object.trim_start())
    }

    #[must_use]
    pub fn is_among(&self, grants: &BTreeSet<Self>) -> bool {
        grants.contains(self)
            || grants.contains(&Self {
                is_grantable: true,
                ..self.clone()
            })
    }
}
