//! Compares what the reads of an application do on two versions that have the same rows.

use sql::statement::Quoting;
use sql::statement::piece::{SqlToken, SqlTokenKind, tokenize_sql};
use sql::statement::values::error_without_values;

use super::{ServerError, TriedSql};

/// A result is cut at this size, and then not compared.
pub const MAX_RESULT_ROWS: usize = 10_000;
/// The values of a read with a LIMIT are compared if it has fewer rows than this without the LIMIT.
const RAISED_LIMIT: usize = 200;
const ER_STATEMENT_TIMEOUT: u32 = 1969;
/// The functions and databases whose values depend on the server, or on chance.
const INCOMPARABLE_WORDS: &str = "RAND UUID UUID_SHORT SYS_GUID SYSDATE VERSION CONNECTION_ID \
    INFORMATION_SCHEMA PERFORMANCE_SCHEMA MYSQL SYS";
/// The new version is named if it examines this many times the rows, and at least that many more.
const WORSE_FACTOR: u64 = 5;
const WORSE_ROWS: u64 = 1000;

/// A query that runs on both versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    pub tried: TriedSql,
    aspect: Aspect,
}

/// What is compared of a read. Which of several equal rows a LIMIT lets through is left to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Aspect {
    All,
    /// The numbers of rows that it returns and examines.
    Counts,
    /// It is an application's read with [`RAISED_LIMIT`].
    Values,
}

/// One run of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadRun {
    pub result: Result<ResultDigest, ServerError>,
    pub rows_examined: u64,
}

/// It does not depend on the order of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResultDigest {
    pub row_count: usize,
    pub hash: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ReadComparison {
    /// The present version does not return the same whole result twice.
    Impossible,
    Same,
    /// The reason has no values.
    Different(String),
}

impl TriedSql {
    /// The queries that show whether it has another result with the new version.
    #[must_use]
    pub fn reads(&self) -> Vec<Read> {
        if !self.is_comparable_read() {
            return Vec::new();
        }
        let read = |text, aspect| Read {
            tried: Self {
                text,
                ..self.clone()
            },
            aspect,
        };
        let tokens = Vec::from_iter(tokenize_sql(&self.text, Quoting::default()));
        let is_limit = |token: &SqlToken| token.is_keyword("LIMIT") || token.is_keyword("FETCH");
        let Some(limit) = tokens.iter().position(is_limit) else {
            return vec![read(self.text.clone(), Aspect::All)];
        };
        let mut reads = vec![read(self.text.clone(), Aspect::Counts)];
        let is_part_of_limit = |token: &SqlToken| {
            !token.is_significant()
                || token.is_symbol(",")
                || token.is_keyword("OFFSET")
                || token.text.parse::<u64>().is_ok()
        };
        if tokens[limit + 1..].iter().all(is_part_of_limit) {
            let start = String::from_iter(tokens[..limit].iter().map(|token| token.text));
            reads.push(read(format!("{start}LIMIT {RAISED_LIMIT}"), Aspect::Values));
        }
        reads
    }

    /// Whether it is a query whose result depends on the application's tables only.
    fn is_comparable_read(&self) -> bool {
        let tokens = Vec::from_iter(
            tokenize_sql(&self.text, Quoting::default()).filter(|token| token.is_significant()),
        );
        let is_word = |text: &str, words: &str| {
            words
                .split(' ')
                .any(|word| text.trim_matches('`').eq_ignore_ascii_case(word))
        };
        let first = tokens.iter().find(|token| !token.is_symbol("("));
        let depends_on_server = tokens.iter().enumerate().any(|(index, token)| {
            // A column may have such a name, too.
            let is_used_as_such = tokens
                .get(index + 1)
                .is_some_and(|next| next.is_symbol("(") || next.is_symbol("."));
            token.kind != SqlTokenKind::StringLiteral
                && (token.text.starts_with('@')
                    || is_word(token.text, "INTO")
                    || (is_used_as_such && is_word(token.text, INCOMPARABLE_WORDS)))
        });
        self.subject.is_statement()
            && !is_word(&self.database, INCOMPARABLE_WORDS)
            && first.is_some_and(|token| is_word(token.text, "SELECT WITH"))
            && tokens.iter().any(|token| is_word(token.text, "FROM"))
            && !depends_on_server
    }
}

impl Read {
    /// `first` and `old` are two runs on the present version.
    #[must_use]
    pub fn compare(&self, [first, old]: [&ReadRun; 2], new: &ReadRun) -> ReadComparison {
        let max_rows = if self.aspect == Aspect::Values {
            RAISED_LIMIT
        } else {
            MAX_RESULT_ROWS
        };
        let expected = match &old.result {
            Ok(digest) if first.result == old.result && digest.row_count < max_rows => digest,
            _ => return ReadComparison::Impossible,
        };
        let (before, after) = (old.rows_examined, new.rows_examined);
        let is_worse = after >= WORSE_FACTOR * before && after >= before + WORSE_ROWS;
        ReadComparison::Different(match &new.result {
            Err(error) if error.code != ER_STATEMENT_TIMEOUT => {
                format!(
                    "error {}: {}",
                    error.code,
                    error_without_values(&error.message)
                )
            }
            Ok(digest) if digest.row_count != expected.row_count => {
                format!(
                    "it finds {} rows instead of {}",
                    digest.row_count, expected.row_count
                )
            }
            Ok(digest) if digest != expected && self.aspect != Aspect::Counts => {
                "it returns other values".to_owned()
            }
            _ if is_worse && self.aspect != Aspect::Values => {
                format!("it examines {after} rows instead of {before}")
            }
            Ok(_) => return ReadComparison::Same,
            Err(_) => return ReadComparison::Impossible,
        })
    }
}
