//! A file with statements, which is read several times: to check them, and to run them.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Cursor, Read, Seek as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use memchr::memmem;

use crate::carry_out::backup::reader::{read_dump, read_dump_stream};
use crate::decide::sql::{no_statement, refuse_writing};
use crate::failure::{Failure, Kind};
use crate::model::dump::{self, DumpError, DumpReader};
use crate::model::sql::split::CLIENT_DELIMITER;
use crate::model::sql::{Quoting, Statement, split};

use super::input::{InputStatement, Survey};

/// A longer stream is kept in a temporary file.
const MAX_IN_MEMORY: u64 = 8 << 20;

pub struct SqlFile {
    name: String,
    content: Content,
}

enum Content {
    Path(PathBuf),
    Memory(Arc<[u8]>),
    /// It has no name, so that nothing remains however the program ends.
    Temporary(Arc<Mutex<File>>),
}

impl SqlFile {
    /// # Errors
    /// It cannot be read.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let mut file = File::open(path).map_err(|error| unreadable(&name, &error))?;
        if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
            return Ok(Self {
                name,
                content: Content::Path(path.to_owned()),
            });
        }
        Self::of_stream(name, &mut file)
    }

    /// Reads stdin or a pipe to its end.
    ///
    /// # Errors
    /// It cannot be read or kept.
    pub fn of_stream(name: String, stream: &mut dyn Read) -> Result<Self, Failure> {
        let mut head = Vec::new();
        stream
            .take(MAX_IN_MEMORY)
            .read_to_end(&mut head)
            .map_err(|error| unreadable(&name, &error))?;
        if (head.len() as u64) < MAX_IN_MEMORY {
            return Ok(Self {
                name,
                content: Content::Memory(head.into()),
            });
        }

        let copy = tempfile::tempfile().and_then(|mut copy| {
            io::copy(&mut head.chain(stream), &mut copy)?;
            Ok(copy)
        });
        let copy = copy.map_err(|error| {
            Failure::new(
                Kind::Other,
                format!("{name} cannot be copied to a temporary file: {error}"),
            )
            .hint("name the file with -f, or set TMPDIR to a folder with enough space")
        })?;
        Ok(Self {
            name,
            content: Content::Temporary(Arc::new(Mutex::new(copy))),
        })
    }

    /// Checks every statement.
    ///
    /// # Errors
    /// A refusal, or a mistake.
    pub fn survey(&self, quoting: Quoting, write: bool) -> Result<Survey, Failure> {
        let (mut reader, mut survey) = (self.reader(quoting)?, Survey::default());
        for statement in reader.by_ref() {
            let statement = statement.map_err(|error| describe(&self.name, error))?;
            survey.statements += 1;
            survey.bytes += statement.text.len() as u64;
            accept(statement, write)?;
        }
        survey.is_cut = reader.is_cut();
        if survey.statements == 0 {
            return Err(no_statement());
        }
        Ok(survey)
    }

    /// The statements, each checked again: the file may have changed.
    ///
    /// # Errors
    /// It cannot be opened.
    pub fn statements(
        &self,
        quoting: Quoting,
        write: bool,
    ) -> Result<impl Iterator<Item = Result<InputStatement, Failure>> + use<>, Failure> {
        let name = self.name.clone();
        let reader = self.reader(quoting)?;
        Ok(reader.map(move |statement| {
            accept(statement.map_err(|error| describe(&name, error))?, write)
        }))
    }

    fn reader(&self, quoting: Quoting) -> Result<DumpReader, Failure> {
        let reader = match &self.content {
            Content::Path(path) => read_dump(path),
            Content::Memory(bytes) => read_dump_stream(Box::new(Cursor::new(Arc::clone(bytes)))),
            Content::Temporary(file) => read_dump_stream(Box::new(SharedFile {
                file: Arc::clone(file),
                offset: 0,
            })),
        };
        let reader = reader.map_err(|error| describe(&self.name, error))?;
        // Users cut single tables out of dumps.
        Ok(reader.with_quoting(quoting).accepting_cut())
    }
}

/// One of several readers of a file.
struct SharedFile {
    file: Arc<Mutex<File>>,
    offset: u64,
}

impl Read for SharedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(io::SeekFrom::Start(self.offset))?;
        let length = file.read(buffer)?;
        self.offset += length as u64;
        Ok(length)
    }
}

fn accept(statement: dump::Statement, write: bool) -> Result<InputStatement, Failure> {
    let dump::Statement {
        mut text,
        location,
        quoting,
        is_vertical,
        ..
    } = statement;
    let mistake = |what: &str| Failure::new(Kind::Usage, format!("{location}: {what}"));
    if memmem::find(&text, CLIENT_DELIMITER.as_bytes()).is_some() {
        return Err(mistake(&format!(
            "{CLIENT_DELIMITER} cannot be part of a statement"
        )));
    }

    text.truncate(text.trim_ascii_end().len());
    let (text, raw) = match String::from_utf8(text) {
        Ok(text) => (text, None),
        Err(error) => (
            String::from_utf8_lossy(error.as_bytes()).into_owned(),
            Some(error.into_bytes()),
        ),
    };
    let shown = Statement {
        text,
        line: location.line as usize,
        vertical: is_vertical,
    };
    if !write {
        // Dumps may change the character set with `\C`, and then the server would read other quotes.
        split(&shown.text, quoting, ";").map_err(|problem| mistake(&problem.what))?;
        refuse_writing(&shown, quoting)?;
    }
    Ok(InputStatement {
        shown,
        raw,
        quoting,
        file: location.file,
    })
}

fn describe(name: &str, error: DumpError) -> Failure {
    let message = match error {
        DumpError::Unclosed(at) => {
            format!("{at}: a quote or a comment that begins here or later does not end")
        }
        DumpError::ClientCommand { at, command } => {
            format!(
                "{at}: {command} is a command of the mariadb client; only \\g and \\G are understood here"
            )
        }
        DumpError::Delimiter(at) => {
            format!("{at}: DELIMITER requires one word without backslashes, such as //")
        }
        error => return unreadable(name, &error),
    };
    Failure::new(Kind::Usage, message)
}

fn unreadable(name: &str, error: &dyn Display) -> Failure {
    Failure::new(Kind::Usage, format!("{name} cannot be read: {error}"))
}
