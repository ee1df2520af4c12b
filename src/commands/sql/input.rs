//! Where the statements come from. All of them are checked before the first one runs.

use std::sync::Arc;

use crate::cli;
use crate::decide::sql::{SqlEffect, guarded};
use crate::failure::Failure;
use crate::model::dump::Location;
use crate::model::sql::{Quoting, Statement, only_configures};
use crate::process::Process;

use super::file::SqlFile;

/// An input with more statements or bytes than this is large.
const SMALL_STATEMENTS: u64 = 100;
const SMALL_BYTES: u64 = 1 << 20;

pub enum Input {
    /// The texts of `-e`; each begins at its own line 1.
    Arguments(Vec<String>),
    File(SqlFile),
}

/// A statement of the input.
pub struct InputStatement {
    /// Bytes that are not UTF-8 are replaced in its text.
    pub shown: Statement,
    /// The text, if it is not UTF-8.
    pub raw: Option<Vec<u8>>,
    pub quoting: Quoting,
    /// The file of a `source` command that contains it.
    pub file: Option<Arc<str>>,
}

impl InputStatement {
    /// What the server gets.
    pub fn bytes(&self) -> &[u8] {
        self.raw.as_deref().unwrap_or(self.shown.text.as_bytes())
    }

    pub fn location(&self) -> Location {
        Location {
            file: self.file.clone(),
            line: self.shown.line as u64,
        }
    }
}

type StatementStream = Box<dyn Iterator<Item = Result<InputStatement, Failure>>>;

/// The statements of a checked input, of which only the current one is in memory.
pub struct Statements {
    stream: StatementStream,
    pub has_several: bool,
}

impl Iterator for Statements {
    type Item = Result<InputStatement, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.stream.next()
    }
}

/// What a reading of the whole input has found.
#[derive(Clone, Copy, Debug, Default)]
pub struct Survey {
    pub statements: u64,
    pub bytes: u64,
    /// It contains output of mariadb-dump without its end.
    pub is_cut: bool,
}

impl Input {
    /// From `-e`, `-f` or stdin; `None`: statements come from a prompt.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn take(args: &cli::Sql, process: &mut Process) -> Result<Option<Self>, Failure> {
        if !args.execute.is_empty() {
            return Ok(Some(Self::Arguments(args.execute.clone())));
        }
        let is_interactive = process.terminal.stdin_is && process.terminal.stdout_is;
        if args.file.is_none() && args.stdin.is_none() && is_interactive {
            return Ok(None);
        }

        let file = match args.file.as_deref().filter(|file| file.as_os_str() != "-") {
            Some(path) => SqlFile::open(path)?,
            None => SqlFile::of_stream("stdin".to_owned(), &mut process.stdin)?,
        };
        Ok(Some(Self::File(file)))
    }

    /// Checks the statements before any server is queried. They may still be refused later: how the
    /// server reads quotes is not known yet.
    ///
    /// # Errors
    /// A refusal, or a mistake.
    pub fn check(self, write: bool) -> Result<CheckedInput, Failure> {
        let mut surveys = Quoting::ALL
            .into_iter()
            .map(|quoting| Ok((quoting, self.survey(quoting, write)?)));
        let usual = surveys.next().expect("the default is the first");
        let (quoting, survey) =
            usual.or_else(|failure: Failure| surveys.flatten().next().ok_or(failure))?;
        Ok(CheckedInput {
            input: self,
            write,
            quoting,
            survey,
        })
    }

    fn survey(&self, quoting: Quoting, write: bool) -> Result<Survey, Failure> {
        match self {
            Self::Arguments(texts) => {
                let statements = guarded(texts, quoting, write)?.len() as u64;
                Ok(Survey {
                    statements,
                    ..Survey::default()
                })
            }
            Self::File(file) => file.survey(quoting, write),
        }
    }

    fn stream(&self, quoting: Quoting, write: bool) -> Result<StatementStream, Failure> {
        match self {
            Self::Arguments(texts) => {
                let statements = guarded(texts, quoting, write)?.into_iter();
                Ok(Box::new(statements.map(move |shown| {
                    Ok(InputStatement {
                        shown,
                        raw: None,
                        quoting,
                        file: None,
                    })
                })))
            }
            Self::File(file) => Ok(Box::new(file.statements(quoting, write)?)),
        }
    }
}

/// An input that a server with `quoting` accepts.
pub struct CheckedInput {
    input: Input,
    write: bool,
    quoting: Quoting,
    survey: Survey,
}

impl CheckedInput {
    /// Whether a wait for the network after each statement would matter.
    pub const fn is_large(&self) -> bool {
        matches!(self.input, Input::File(_))
            && (self.survey.statements > SMALL_STATEMENTS || self.survey.bytes > SMALL_BYTES)
    }

    pub const fn is_cut(&self) -> bool {
        self.survey.is_cut
    }

    /// What the statements do to a server, however it reads quotes.
    pub fn effect(&self) -> SqlEffect {
        let is_local = |next: Result<InputStatement, Failure>| {
            next.is_ok_and(|statement| only_configures(&statement.shown.text, statement.quoting))
        };
        let all_are_local = |quoting| {
            self.input
                .stream(quoting, self.write)
                .is_ok_and(|mut all| all.all(is_local))
        };
        match self.write {
            false => SqlEffect::Reads,
            true if Quoting::ALL.into_iter().all(all_are_local) => SqlEffect::Server,
            true => SqlEffect::Data,
        }
    }

    /// The statements as a server with this mode reads them.
    ///
    /// # Errors
    /// A refusal, or a mistake.
    pub fn statements(&self, quoting: Quoting) -> Result<Statements, Failure> {
        let survey = if quoting == self.quoting {
            self.survey
        } else {
            self.input.survey(quoting, self.write)?
        };
        Ok(Statements {
            stream: self.input.stream(quoting, self.write)?,
            has_several: survey.statements > 1,
        })
    }
}
