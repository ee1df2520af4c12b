//! Where the statements come from. All of them are checked before the first one runs.

use std::sync::Arc;

use api::process::Process;
use diagnose::manifests::helper::memory::ClientProgram;
use diagnose::servers::server_choice::{SqlEffect, split_and_check_statements};
use model::failure::Failure;
use sql::dump::DumpLocation;
use sql::statement::{Quoting, SplitStatement, is_server_local};

use super::args::SqlArgs;
use super::file::SqlFile;

/// An input with more statements than this counts as large.
const LARGE_INPUT_STATEMENT_THRESHOLD: u64 = 100;

/// An input with more bytes than this counts as large.
const LARGE_INPUT_BYTE_THRESHOLD: u64 = 1 << 20;

pub enum SqlInput {
    /// The SQL texts given with `-e`. Line numbers start at 1 in each text.
    Arguments(Vec<String>),
    File(SqlFile),
}

/// One SQL statement from `-e`, a file or stdin.
pub struct InputStatement {
    /// The statement as it is displayed: bytes that are not UTF-8 are replaced.
    pub display_form: SplitStatement,
    /// The original bytes, if they are not valid UTF-8.
    pub non_utf8_bytes: Option<Vec<u8>>,
    pub quoting: Quoting,
    /// The file that contains the statement, if it was included by a `source` command.
    pub source_file: Option<Arc<str>>,
}

impl InputStatement {
    /// The bytes that are sent to the server.
    pub fn bytes(&self) -> &[u8] {
        self.non_utf8_bytes
            .as_deref()
            .unwrap_or(self.display_form.text.as_bytes())
    }

    pub fn location(&self) -> DumpLocation {
        DumpLocation {
            file: self.source_file.clone(),
            line: self.display_form.line as u64,
        }
    }
}

type StatementStream = Box<dyn Iterator<Item = Result<InputStatement, Failure>>>;

/// The statements of a validated SQL input. They are read one at a time, so that only one is in
/// memory.
pub struct InputStatements {
    stream: StatementStream,
    pub has_multiple_statements: bool,
}

impl Iterator for InputStatements {
    type Item = Result<InputStatement, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.stream.next()
    }
}

/// The size and completeness of an input, found by reading all of it.
#[derive(Clone, Debug, Default)]
pub struct InputSummary {
    pub statement_count: u64,
    pub byte_count: u64,
    pub largest_statement_bytes: u64,
    /// Whether the input contains output of mariadb-dump that was cut off before its end.
    pub is_truncated_dump: bool,
    pub skipped_notices_note: Option<String>,
}

impl SqlInput {
    /// Takes the input from `-e`, `-f` or stdin. Returns `None` if statements are to be typed at a
    /// prompt.
    pub fn from_args(args: &SqlArgs, process: &mut Process) -> Result<Option<Self>, Failure> {
        if !args.execute.is_empty() {
            return Ok(Some(Self::Arguments(args.execute.clone())));
        }
        let is_interactive = process.terminal.stdin_is && process.terminal.stdout_is;
        if args.file.is_none() && args.stdin.is_none() && is_interactive {
            return Ok(None);
        }

        let file = match args.file.as_deref().filter(|file| file.as_os_str() != "-") {
            Some(path) => SqlFile::open(path)?,
            None => SqlFile::from_stream("stdin".to_owned(), &mut process.stdin)?,
        };
        Ok(Some(Self::File(file)))
    }

    /// Validates the statements before any server is queried. The server's quoting rules are not
    /// known yet, so the input passes if it is valid under any of them.
    ///
    /// # Errors
    /// If the input is malformed or requires `--write` under all quoting rules.
    pub fn validate(self, allow_write: bool) -> Result<ValidatedSqlInput, Failure> {
        let mut attempts = Quoting::ALL
            .into_iter()
            .map(|quoting| Ok((quoting, self.validate_statements(quoting, allow_write)?)));
        let default_attempt = attempts.next().expect("the default is the first");
        let (quoting, summary) =
            default_attempt.or_else(|failure: Failure| attempts.flatten().next().ok_or(failure))?;

        Ok(ValidatedSqlInput {
            input: self,
            allow_write,
            quoting,
            summary,
        })
    }

    fn validate_statements(
        &self,
        quoting: Quoting,
        allow_write: bool,
    ) -> Result<InputSummary, Failure> {
        match self {
            Self::Arguments(texts) => {
                let statement_count =
                    split_and_check_statements(texts, quoting, allow_write)?.len() as u64;
                Ok(InputSummary {
                    statement_count,
                    ..InputSummary::default()
                })
            }
            Self::File(file) => file.validate_statements(quoting, allow_write),
        }
    }

    fn statement_stream(
        &self,
        quoting: Quoting,
        allow_write: bool,
    ) -> Result<StatementStream, Failure> {
        match self {
            Self::Arguments(texts) => {
                let statements =
                    split_and_check_statements(texts, quoting, allow_write)?.into_iter();
                Ok(Box::new(statements.map(move |display_form| {
                    Ok(InputStatement {
                        display_form,
                        non_utf8_bytes: None,
                        quoting,
                        source_file: None,
                    })
                })))
            }
            Self::File(file) => Ok(Box::new(file.statements(quoting, allow_write)?)),
        }
    }
}

/// SQL input that has been validated under the quoting rules in `quoting`.
pub struct ValidatedSqlInput {
    input: SqlInput,
    allow_write: bool,
    quoting: Quoting,
    summary: InputSummary,
}

impl ValidatedSqlInput {
    /// Whether the input is large enough that waiting for each statement's reply would slow it down
    /// noticeably.
    pub const fn is_large(&self) -> bool {
        matches!(self.input, SqlInput::File(_))
            && (self.summary.statement_count > LARGE_INPUT_STATEMENT_THRESHOLD
                || self.summary.byte_count > LARGE_INPUT_BYTE_THRESHOLD)
    }

    pub const fn load_program(&self) -> ClientProgram {
        ClientProgram::Load {
            largest_statement_bytes: self.summary.largest_statement_bytes,
            total_bytes: self.summary.byte_count,
        }
    }

    pub const fn is_truncated_dump(&self) -> bool {
        self.summary.is_truncated_dump
    }

    pub fn skipped_notices_note(&self) -> Option<&str> {
        self.summary.skipped_notices_note.as_deref()
    }

    /// Returns what the statements may change on a server. The result holds for any quoting rules
    /// that the server may use.
    pub fn effect(&self) -> SqlEffect {
        let only_configures_server = |item: Result<InputStatement, Failure>| {
            item.is_ok_and(|statement| {
                is_server_local(&statement.display_form.text, statement.quoting)
            })
        };
        let all_only_configure = |quoting| {
            self.input
                .statement_stream(quoting, self.allow_write)
                .is_ok_and(|mut statements| statements.all(only_configures_server))
        };

        match self.allow_write {
            false => SqlEffect::ReadsOnly,
            true if Quoting::ALL.into_iter().all(all_only_configure) => {
                SqlEffect::ChangesServerSettings
            }
            true => SqlEffect::ChangesData,
        }
    }

    /// A large input is not read again for this.
    pub fn may_change_accounts(&self) -> bool {
        const SIGNS: [&str; 6] = [
            "IDENTIFIED",
            "SET PASSWORD",
            "ALTER USER",
            "DROP USER",
            "RENAME USER",
            "GLOBAL_PRIV",
        ];

        let has_sign = |statement: InputStatement| {
            let words = statement.display_form.text.to_uppercase();
            let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
            SIGNS.iter().any(|sign| words.contains(sign))
        };
        self.allow_write
            && (self.is_large()
                || (self.input.statement_stream(self.quoting, true))
                    .is_ok_and(|statements| statements.map_while(Result::ok).any(has_sign)))
    }

    /// Returns the statements of the input, split according to the server's quoting rules.
    ///
    /// # Errors
    /// If the input is malformed or requires `--write` under these rules.
    pub fn statements(&self, quoting: Quoting) -> Result<InputStatements, Failure> {
        let summary = if quoting == self.quoting {
            self.summary.clone()
        } else {
            self.input.validate_statements(quoting, self.allow_write)?
        };

        Ok(InputStatements {
            stream: self.input.statement_stream(quoting, self.allow_write)?,
            has_multiple_statements: summary.statement_count > 1,
        })
    }
}
