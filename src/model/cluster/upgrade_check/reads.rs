//! Compares what the reads of an application do on two versions that have the same rows.

use sql::statement::Quoting;
use sql::statement::piece::{SqlTokenKind, tokenize_sql};
use sql::statement::values::error_without_values;

use super::{ServerError, TriedSql};

/// A result is cut at this size, and then not compared.
pub const MAX_RESULT_ROWS: usize = 10_000;
const ER_STATEMENT_TIMEOUT: u32 = 1969;
/// The functions and databases whose values depend on the server, or on chance.
const INCOMPARABLE_WORDS: &str = "RAND UUID UUID_SHORT SYS_GUID SYSDATE VERSION CONNECTION_ID \
    INFORMATION_SCHEMA PERFORMANCE_SCHEMA MYSQL SYS";
/// The new version is named if it examines this many times the rows, and at least that many more.
const WORSE_FACTOR: u64 = 5;
const WORSE_ROWS: u64 = 1000;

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
    /// Whether it is a query whose result depends on the application's tables only.
    #[must_use]
    pub fn is_comparable_read(&self) -> bool {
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

/// `old` are two runs on the present version.
#[must_use]
pub fn compare_read([first, old]: [&ReadRun; 2], new: &ReadRun) -> ReadComparison {
    let expected = match &old.result {
        Ok(digest) if first.result == old.result && digest.row_count < MAX_RESULT_ROWS => digest,
        _ => return ReadComparison::Impossible,
    };
    let (before, after) = (old.rows_examined, new.rows_examined);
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
                "it returns {} rows instead of {}",
                digest.row_count, expected.row_count
            )
        }
        Ok(digest) if digest != expected => "it returns other values".to_owned(),
        _ if after >= WORSE_FACTOR * before && after >= before + WORSE_ROWS => {
            format!("it examines {after} rows instead of {before}")
        }
        Ok(_) => return ReadComparison::Same,
        Err(_) => return ReadComparison::Impossible,
    })
}
