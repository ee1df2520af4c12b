//! What the text of a running statement tells. The text may be cut off anywhere.

/// How `mariadb-dump` begins the statement with which it reads a table.
const DUMP_STATEMENT_PREFIX: &str = "SELECT /*!40001 SQL_NO_CACHE */";

/// The first words of the statements that require an exclusive lock on a table, and that Galera
/// runs on all members at once.
pub const DDL_KEYWORDS: [&str; 10] = [
    "ALTER", "ANALYZE", "CREATE", "DROP", "GRANT", "OPTIMIZE", "RENAME", "REPAIR", "REVOKE",
    "TRUNCATE",
];

const WRITE_KEYWORDS: [&str; 6] = ["CALL", "DELETE", "INSERT", "LOAD", "REPLACE", "UPDATE"];
const KEYWORDS_BEFORE_TABLE: [&str; 9] = [
    "EXISTS", "FROM", "INTO", "JOIN", "ON", "TABLE", "TABLES", "TRUNCATE", "UPDATE",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementKind {
    Ddl,
    /// `LOCK TABLES` or `FLUSH`.
    Lock,
    BackupStage,
    /// `mariadb-dump` reads a table.
    Dump,
    Write,
    Commit,
    Other,
}

impl StatementKind {
    #[must_use]
    pub fn of(statement: &str) -> Self {
        if statement.starts_with(DUMP_STATEMENT_PREFIX) {
            return Self::Dump;
        }

        let mut words = words(statement).map(str::to_ascii_uppercase);
        let mut first = words.next().unwrap_or_default();
        let mut second = words.next().unwrap_or_default();
        if first == "SET" && second == "STATEMENT" {
            let mut wrapped = words.skip_while(|word| word != "FOR").skip(1);
            first = wrapped.next().unwrap_or_default();
            second = wrapped.next().unwrap_or_default();
        }

        match (first.as_str(), second.as_str()) {
            ("CREATE" | "DROP", "TEMPORARY")
            | ("ANALYZE", "SELECT" | "FORMAT" | "UPDATE" | "DELETE") => Self::Other,
            ("LOCK" | "FLUSH", _) => Self::Lock,
            ("BACKUP", _) => Self::BackupStage,
            ("COMMIT", _) => Self::Commit,
            (word, _) if DDL_KEYWORDS.contains(&word) => Self::Ddl,
            (word, _) if WRITE_KEYWORDS.contains(&word) => Self::Write,
            _ => Self::Other,
        }
    }

    /// Whether the statement needs a lock that makes later statements queue behind it.
    #[must_use]
    pub const fn is_exclusive(self) -> bool {
        matches!(self, Self::Ddl | Self::Lock | Self::BackupStage)
    }
}

/// The keywords and names of a statement, after its leading comments.
fn words(statement: &str) -> impl Iterator<Item = &str> {
    let mut text = statement.trim_start();
    loop {
        let comment_end = if text.starts_with("/*") && !text.starts_with("/*!") {
            "*/"
        } else if text.starts_with("--") || text.starts_with('#') {
            "\n"
        } else {
            break;
        };
        text = text
            .split_once(comment_end)
            .map_or("", |it| it.1)
            .trim_start();
    }

    text.split(|c: char| !(c.is_alphanumeric() || matches!(c, '_' | '$' | '.' | '`')))
        .filter(|word| !word.is_empty())
        .skip_while(|word| word.starts_with(|c: char| c.is_ascii_digit()))
}

/// The names of the tables that a statement seems to use, in lower case and without their database.
#[must_use]
pub fn table_names(statement: &str) -> Vec<String> {
    let introduces_table = |word: &str| {
        let mut keywords = KEYWORDS_BEFORE_TABLE.iter();
        keywords.any(|keyword| keyword.eq_ignore_ascii_case(word))
    };
    let is_modifier =
        |word: &str| ["IF", "IGNORE", "LOW_PRIORITY"].contains(&word.to_ascii_uppercase().as_str());

    let words: Vec<&str> = words(statement).filter(|word| !is_modifier(word)).collect();
    words
        .windows(2)
        .filter(|pair| introduces_table(pair[0]) && !introduces_table(pair[1]))
        .filter_map(|pair| pair[1].rsplit('.').next())
        .map(|name| name.trim_matches('`').to_lowercase())
        .collect()
}

/// The statement with `?` for its strings and numbers, one `?` for a list of them, and single
/// spaces. Statements that differ only in values have the same result.
#[must_use]
pub fn without_values(statement: &str) -> String {
    let mut text = String::new();
    let mut chars = statement.trim().chars().peekable();
    while let Some(c) = chars.next() {
        let is_in_name = text.ends_with(|c: char| c.is_alphanumeric() || matches!(c, '_' | '`'));
        match c {
            '\'' | '"' => {
                while let Some(inner) = chars.next() {
                    if inner == '\\' {
                        chars.next();
                    } else if inner == c && chars.next_if_eq(&c).is_none() {
                        break;
                    }
                }
                push_placeholder(&mut text);
            }
            '0'..='9' if !is_in_name => {
                while chars
                    .next_if(|c| c.is_alphanumeric() || *c == '.')
                    .is_some()
                {}
                push_placeholder(&mut text);
            }
            _ if c.is_whitespace() && text.ends_with(' ') => {}
            _ if c.is_whitespace() => text.push(' '),
            _ => text.push(c),
        }
    }
    text
}

fn push_placeholder(text: &mut String) {
    match text.trim_end().strip_suffix("?,") {
        Some(before_list) => text.truncate(before_list.len() + 1),
        None => text.push('?'),
    }
}

/// Cuts off a statement where a password may follow (safety G5).
#[must_use]
pub fn without_passwords(statement: &str) -> String {
    let upper_case = statement.to_ascii_uppercase();
    let keyword_ends = ["IDENTIFIED", "PASSWORD"]
        .into_iter()
        .filter_map(|keyword| Some(upper_case.find(keyword)? + keyword.len()));
    match keyword_ends.min() {
        Some(end) => format!("{} …", &statement[..end]),
        None => statement.to_owned(),
    }
}
