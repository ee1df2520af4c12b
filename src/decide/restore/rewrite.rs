//! Changes names and keywords of a statement. Texts and numbers stay as they are.

use std::ops::Range;

use crate::model::dump::inventory::{Inventory, ObjectKey};
use crate::model::dump::meaning::{Assignment, Creation, ObjectKind, ObjectName, Variable};
use crate::model::dump::tokens::Token;
use crate::model::dump::{Sql, Statement, quote_name};

use super::scope::Scope;

/// Settings that would keep the data from other servers, or that belong to another topology.
const REPLICATION_SETTINGS: [&str; 9] = [
    "sql_log_bin",
    "wsrep_on",
    "skip_replication",
    "server_id",
    "gtid_next",
    "gtid_domain_id",
    "gtid_seq_no",
    "gtid_purged",
    "pseudo_slave_mode",
];

/// Where the objects of the file are created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Staging,
    Live,
}

/// Translates the names of the file's databases to those on the cluster.
#[derive(Clone, Copy)]
pub(super) struct Names<'a> {
    pub scope: &'a Scope,
    pub inventory: &'a Inventory,
    pub side: Side,
}

impl Names<'_> {
    /// The database in which unqualified names of `source` are found. `None`: it is not restored.
    pub(super) fn current(&self, source: &str) -> Option<String> {
        let database = self.scope.database(source)?;
        Some(match self.side {
            Side::Staging => self.scope.staging(database),
            Side::Live => database.target.clone(),
        })
    }

    /// The database of the object `source`.`name`, if that is restored.
    fn of_object(&self, source: &str, name: &str) -> Option<String> {
        const KINDS: [ObjectKind; 6] = [
            ObjectKind::Table,
            ObjectKind::View,
            ObjectKind::Function,
            ObjectKind::Procedure,
            ObjectKind::Trigger,
            ObjectKind::Event,
        ];
        let database = self.scope.database(source)?;
        let mut keys = KINDS.into_iter().map(|kind| ObjectKey::new(kind, name));

        if keys
            .clone()
            .any(|key| database.replaces(&key, self.inventory))
        {
            return self.current(source);
        }
        keys.any(|key| database.kept.contains(&key))
            .then(|| database.target.clone())
    }
}

/// A statement, and the replacements of parts of it.
pub(super) struct Rewrite<'a> {
    statement: &'a Statement,
    edits: Vec<(Range<usize>, String)>,
}

impl<'a> Rewrite<'a> {
    pub(super) const fn of(statement: &'a Statement) -> Self {
        Self {
            statement,
            edits: Vec::new(),
        }
    }

    pub(super) fn replace(mut self, span: Range<usize>, text: impl Into<String>) -> Self {
        self.edits.push((span, text.into()));
        self
    }

    /// Translates every `database.object`.
    pub(super) fn names(self, names: Names<'_>) -> Self {
        let end = self.statement.text.len();
        self.names_before(end, names)
    }

    /// Translates those that end before this offset.
    pub(super) fn names_before(mut self, end: usize, names: Names<'_>) -> Self {
        let tokens: Vec<Token<'_>> = self
            .statement
            .tokens()
            .take_while(|it| it.end() <= end)
            .collect();
        for (index, window) in tokens.windows(3).enumerate() {
            let [database, dot, object] = window else {
                continue;
            };
            let is_inner_part = index > 0 && tokens[index - 1].is_any(&[".", "@"]);
            if is_inner_part || !database.is_identifier() || !dot.is(".") {
                continue;
            }

            let source = self.statement.fold(&database.unquoted());
            let translated = names.of_object(&source, &self.statement.fold(&object.unquoted()));
            if let Some(name) = translated.filter(|name| *name != source) {
                self.edits.push((database.span(), quote_name(&name)));
            }
        }
        self
    }

    /// Lets a staged table refer to a parent table or a sequence that stays where it is.
    pub(super) fn outside_references(mut self, table: &ObjectName, names: Names<'_>) -> Self {
        let source = self.statement.database_of(table);
        let Some(database) = names.scope.database(source) else {
            return self;
        };

        let mut tokens = self.statement.tokens();
        let mut previous_end = 0;
        while let Some(token) = tokens.next() {
            let precedes_table = token.is("REFERENCES")
                || (token.is("LIKE") && previous_end == table.span.end)
                || (token.is("NEXTVAL") && tokens.accept(&["("]))
                || (token.is("NEXT") && tokens.accept(&["VALUE", "FOR"]));
            previous_end = token.end();
            if !precedes_table {
                continue;
            }

            let Some(other) = ObjectName::parse(&mut tokens).filter(|it| it.database.is_none())
            else {
                continue;
            };
            let key = ObjectKey::table(&self.statement.fold(&other.name));
            if !database.replaces(&key, names.inventory) {
                let start = other.span.start;
                self.edits
                    .push((start..start, format!("{}.", quote_name(&database.target))));
            }
        }
        self
    }

    /// Makes a `CREATE` replace an object of the same name.
    pub(super) fn or_replace(mut self, creation: &Creation) -> Self {
        let head = self
            .statement
            .tokens()
            .take_while(|it| it.start < creation.name.span.start);
        for token in head {
            if token.is("CREATE") && !creation.or_replace {
                self.edits
                    .push((token.end()..token.end(), " OR REPLACE".to_owned()));
            } else if creation.if_not_exists && token.is_any(&["IF", "NOT", "EXISTS"]) {
                self.edits.push((token.span(), String::new()));
            }
        }
        self
    }

    /// The definer has no privileges on a staging database.
    pub(super) fn without_definer(self, creation: &Creation) -> Self {
        match &creation.definer {
            Some((_, span)) => self.replace(span.clone(), ""),
            None => self,
        }
    }

    /// Keeps the event that the statement creates from running.
    pub(super) fn disabled_event(self, creation: &Creation) -> Self {
        let mut tokens = self.statement.tokens();
        tokens.find(|token| token.end() == creation.name.span.end);
        match tokens.skip_past(&["ENABLE", "DISABLE", "COMMENT", "DO"]) {
            Some(word) if word.is("ENABLE") => self.replace(word.span(), "DISABLE"),
            Some(word) if !word.is("DISABLE") => self.replace(word.start..word.start, "DISABLE "),
            _ => self,
        }
    }

    /// Neutralises the assignments of global and replication settings, and of `also`.
    pub(super) fn session_only(mut self, assignments: &[Assignment], also: &[&str]) -> Self {
        for assignment in assignments {
            let is_listed = matches!(&assignment.variable, Variable::Session(name) if also.contains(&name.as_str()));
            if is_listed || is_server_setting(&assignment.variable) {
                self.edits
                    .push((assignment.span.clone(), "@skipped = 0".to_owned()));
            }
        }
        self
    }

    pub(super) fn finish(mut self) -> Sql {
        let original = &self.statement.text;
        let mut text = Vec::with_capacity(original.len());
        let mut copied = 0;

        self.edits.sort_by_key(|(span, _)| (span.start, span.end));
        for (span, replacement) in self.edits {
            if span.start >= copied {
                text.extend(&original[copied..span.start]);
                text.extend(replacement.bytes());
                copied = span.end;
            }
        }
        text.extend(&original[copied..]);

        Sql {
            text,
            location: Some(self.statement.location.clone()),
        }
    }
}

/// Whether an assignment would change more than how this session loads data.
pub(super) fn is_server_setting(variable: &Variable) -> bool {
    match variable {
        Variable::Global(_) => true,
        Variable::Session(name) => REPLICATION_SETTINGS.contains(&name.as_str()),
        Variable::User(_) => false,
    }
}

/// A statement of our own with names in UTF-8, in a session that has the file's character set.
pub(super) fn in_utf8(statement: String) -> Vec<Sql> {
    if statement.is_ascii() {
        return vec![statement.into()];
    }
    [
        "SET @kubectl_mariadb_charset = @@character_set_client, character_set_client = utf8mb4"
            .to_owned(),
        statement,
        "SET character_set_client = @kubectl_mariadb_charset".to_owned(),
    ]
    .map(Sql::from)
    .into()
}

/// `USE database`.
pub(super) fn use_database(database: &str) -> Vec<Sql> {
    in_utf8(format!("USE {}", quote_name(database)))
}
