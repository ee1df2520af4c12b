//! Text in a dump that is not SQL. `2>&1` and `kubectl exec -t` mix the messages of programs into
//! their output.

use memchr::{memchr, memmem};

use super::meaning::StatementMeaning;
use super::tokens::decode_text;
use super::{DumpError, DumpLocation, DumpStatement};

/// How much of a line is read to recognize a message.
pub(super) const MAX_MESSAGE_BYTES: usize = 256;
const MAX_EXCERPT_BYTES: usize = 100;
pub(super) const PASSWORD_PROMPT: &str = "Enter password:";

const DUMP_PROGRAMS: [&str; 4] = [
    "mysqldump:",
    "mariadb-dump:",
    "mysqldump.exe:",
    "mariadb-dump.exe:",
];
/// The messages of a dump program after which its output is still complete.
const DUMP_PROGRAM_NOTICES: [&str; 3] = [
    "[Warning]",
    "Deprecated program name",
    "when trying to dump tablespaces",
];
/// The beginnings of harmless lines of the client library, kubectl and ssh.
const NOTICE_PREFIXES: [&str; 13] = [
    "Warning: ",
    "WARNING: ",
    "Info: ",
    "Defaulted container ",
    "Defaulting container name ",
    "Use 'kubectl describe ",
    "Unable to use a TTY ",
    "kubectl exec [POD] ",
    "If you don't see a command prompt",
    "All commands and output from this session ",
    "pod \"",
    "Connection to ",
    "nohup: ignoring input",
];
const KUBECTL_ERROR_PREFIX: &str = "command terminated with exit code";

/// The first words of statements, apart from those that always have a [`StatementMeaning`].
const STATEMENT_BEGINNINGS: &str = "( ALTER ANALYZE BEGIN BINLOG CACHE CALL CASE CREATE \
    DEALLOCATE DECLARE DELETE DENY DO DROP EXECUTE FOR GET GRANT HANDLER HELP IF INSERT LOOP OPTIMIZE \
    PREPARE RELEASE RENAME REPAIR REPEAT REPLACE RESIGNAL REVOKE ROLLBACK SAVEPOINT SELECT SET SIGNAL \
    TRUNCATE UPDATE VALUES WHILE WITH XA \\";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProgramMessage {
    /// The dump may continue in the same line.
    PasswordPrompt,
    Notice,
    Error,
}

impl ProgramMessage {
    /// Recognizes a message where a statement should begin.
    pub(super) fn at_start_of(text: &[u8]) -> Option<Self> {
        let begins_with = |prefix: &str| text.starts_with(prefix.as_bytes());
        let line = first_line(text, MAX_MESSAGE_BYTES);
        let first_word = &line[..memchr(b' ', line).unwrap_or(line.len())];
        let is_of_dump_program = DUMP_PROGRAMS
            .iter()
            .any(|name| first_word.ends_with(name.as_bytes()))
            && !["--", "#", "/*"].into_iter().any(begins_with);

        if is_of_dump_program {
            let contains = |notice: &str| memmem::find(line, notice.as_bytes()).is_some();
            let is_harmless = DUMP_PROGRAM_NOTICES.into_iter().any(contains);
            Some(if is_harmless {
                Self::Notice
            } else {
                Self::Error
            })
        } else if begins_with(PASSWORD_PROMPT) {
            Some(Self::PasswordPrompt)
        } else if begins_with(KUBECTL_ERROR_PREFIX) {
            Some(Self::Error)
        } else {
            NOTICE_PREFIXES
                .into_iter()
                .any(begins_with)
                .then_some(Self::Notice)
        }
    }
}

/// The harmless messages that a reader has skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SkippedNotices {
    first: Option<DumpLocation>,
    count: u64,
}

impl SkippedNotices {
    pub(super) fn add(&mut self, location: DumpLocation) {
        self.first.get_or_insert(location);
        self.count += 1;
    }

    /// The sentence that tells the user about them, if there are any.
    #[must_use]
    pub fn note(&self) -> Option<String> {
        let first = self.first.as_ref()?;
        let more = match self.count - 1 {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Some(format!(
            "Skipped, because it is a message of the dump program or kubectl: {first}{more}."
        ))
    }
}

/// Fails if `statement` does not begin as any SQL statement does.
pub(super) fn ensure_is_sql(statement: &DumpStatement) -> Result<(), DumpError> {
    let mut tokens = statement.tokens();
    let is_sql = match statement.meaning {
        // The messages of backup scripts often begin with this word.
        StatementMeaning::Other if tokens.consume_if_next(&["BACKUP"]) => {
            tokens.consume_if_one_of(&["STAGE", "LOCK", "UNLOCK"])
        }
        StatementMeaning::Other => tokens.next().is_some_and(|first| {
            STATEMENT_BEGINNINGS
                .split(' ')
                .any(|word| first.is_keyword_or_symbol(word))
        }),
        StatementMeaning::Use(_) => tokens.nth(2).is_none_or(|it| !it.is_identifier()),
        _ => true,
    };
    if is_sql {
        return Ok(());
    }
    Err(DumpError::NotSql {
        at: statement.location.clone(),
        beginning: excerpt(&statement.text),
    })
}

/// The beginning of `text`, for a message.
pub(super) fn excerpt(text: &[u8]) -> String {
    decode_text(first_line(text, MAX_EXCERPT_BYTES)).replace(char::is_control, "")
}

fn first_line(text: &[u8], max_bytes: usize) -> &[u8] {
    let text = &text[..text.len().min(max_bytes)];
    &text[..memchr(b'\n', text).unwrap_or(text.len())]
}

#[cfg(test)]
mod tests;
