//! Converts the rows of `mydumper --load-data` and `--csv` to `INSERT` statements.
//!
//! mydumper escapes a value as it would in SQL, so each row is one line, and escapes are kept.

use memchr::memrchr;

use crate::dump::tokens::{Token, Tokens};
use crate::dump::{DumpChunks, DumpError, MAX_STATEMENT_BYTES};
use crate::quote::quote_name;

#[derive(Clone)]
pub(super) struct RowFormat {
    pub table: String,
    character_set: Option<String>,
    separator: u8,
    quote: Option<u8>,
    has_header: bool,
    /// The quoted names of the columns, with commas between them.
    column_list: String,
    encodings: Vec<FieldEncoding>,
}

#[derive(Clone, Copy)]
enum FieldEncoding {
    Plain,
    Hexadecimal,
    Utf8,
}

impl RowFormat {
    /// Parses a `LOAD DATA` as mydumper writes it, and returns the name of its file, too.
    pub fn parse(mut tokens: Tokens<'_>) -> Option<(String, Self)> {
        let mut value_after = |words: &[&str]| {
            tokens
                .consume_if_next(words)
                .then(|| tokens.next())?
                .map(|it| it.unquoted())
        };
        let file = value_after(&["LOAD", "DATA", "LOCAL", "INFILE"])?;
        let table = value_after(&["INTO", "TABLE"])
            .or_else(|| value_after(&["REPLACE", "INTO", "TABLE"]))?;
        let character_set = value_after(&["CHARACTER", "SET"]);
        let separator = match value_after(&["FIELDS", "TERMINATED", "BY"])?.as_bytes() {
            br"\t" => b'\t',
            [byte] if b"\t,;|^".contains(byte) => *byte,
            _ => return None,
        };
        let quote = match value_after(&["ENCLOSED", "BY"]).as_deref() {
            None | Some("") => None,
            Some("\"") => Some(b'"'),
            Some(_) => return None,
        };
        let has_backslashes = value_after(&["ESCAPED", "BY"]).is_none_or(|it| it == r"\\");
        let line_end = match value_after(&["LINES", "STARTING", "BY"]).as_deref() {
            None => value_after(&["LINES", "TERMINATED", "BY"])?,
            Some("") => value_after(&["TERMINATED", "BY"])?,
            Some(_) => return None,
        };
        let has_header = tokens.consume_if_next(&["IGNORE", "1", "LINES"]);
        let (columns, encodings): (Vec<_>, _) = parse_columns(tokens)?.into_iter().unzip();

        let format = Self {
            table,
            character_set,
            separator,
            quote,
            has_header,
            column_list: columns.join(","),
            encodings,
        };
        (has_backslashes && line_end == r"\n").then_some((file, format))
    }

    /// Returns one statement for the rows that end in each chunk.
    pub(crate) fn convert_to_inserts(mut self, mut rows: DumpChunks) -> DumpChunks {
        let mut pending = Vec::new();
        Box::new(std::iter::from_fn(move || match rows.next() {
            Some(chunk) => Some(chunk.and_then(|chunk| {
                let complete = memrchr(b'\n', &chunk).map_or(0, |end| pending.len() + end + 1);
                pending.extend(chunk);
                if pending.len() > MAX_STATEMENT_BYTES {
                    return Err(row_error("is larger than 1 GiB"));
                }
                self.build_insert(pending.drain(..complete).as_slice())
            })),
            None if std::mem::take(&mut pending).is_empty() => None,
            None => Some(Err(row_error("is incomplete"))),
        }))
    }

    fn build_insert(&mut self, lines: &[u8]) -> Result<Vec<u8>, DumpError> {
        let mut sql = Vec::new();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if std::mem::take(&mut self.has_header) {
                continue;
            }
            if sql.is_empty() {
                if let Some(name) = self.character_set.take() {
                    sql.extend(format!("SET NAMES {};", quote_name(&name)).bytes());
                }
                let table = quote_name(&self.table);
                sql.extend(format!("INSERT INTO {table} ({}) VALUES ", self.column_list).bytes());
            } else {
                sql.extend(b",\n");
            }
            self.append_row(&mut sql, line)
                .ok_or_else(|| row_error("does not have one field for each column"))?;
        }
        if !sql.is_empty() {
            sql.extend(b";\n");
        }
        Ok(sql)
    }

    fn append_row(&self, sql: &mut Vec<u8>, mut line: &[u8]) -> Option<()> {
        for (index, encoding) in self.encodings.iter().enumerate() {
            sql.push(if index == 0 { b'(' } else { b',' });
            let (opening, closing) = match encoding {
                FieldEncoding::Plain => ("'", "'"),
                FieldEncoding::Hexadecimal => ("UNHEX('", "')"),
                FieldEncoding::Utf8 => ("CONVERT('", "' USING utf8mb4)"),
            };
            if let Some(rest) = line.strip_prefix(br"\N") {
                sql.extend(b"NULL");
                line = rest;
            } else {
                sql.extend(opening.bytes());
                line = self.append_field(sql, line)?;
                sql.extend(closing.bytes());
            }
            let is_last = index + 1 == self.encodings.len();
            line = line.strip_prefix(&[if is_last { b'\n' } else { self.separator }])?;
        }
        sql.push(b')');
        Some(())
    }

    /// Appends the content of the first field, and returns what follows it.
    fn append_field<'a>(&self, sql: &mut Vec<u8>, line: &'a [u8]) -> Option<&'a [u8]> {
        let quote = self.quote.filter(|quote| line.first() == Some(quote));
        let mut offset = usize::from(quote.is_some());
        loop {
            match *line.get(offset)? {
                b'\\' => {
                    offset += 1;
                    sql.extend([b'\\', *line.get(offset)?]);
                }
                byte if Some(byte) == quote => return Some(&line[offset + 1..]),
                byte if quote.is_none() && [self.separator, b'\n'].contains(&byte) => {
                    return Some(&line[offset..]);
                }
                b'\'' => sql.extend(br"\'"),
                byte => sql.push(byte),
            }
            offset += 1;
        }
    }
}

/// Parses `(a,@b) SET b=UNHEX(@b)`, in which each variable has the name of its column.
fn parse_columns(mut tokens: Tokens<'_>) -> Option<Vec<(String, FieldEncoding)>> {
    let mut fields = Vec::new();
    while tokens.consume_if_one_of(&["(", ","]) {
        let is_variable = tokens.consume_if_next(&["@"]);
        fields.push((
            tokens.next().filter(Token::is_identifier)?.unquoted(),
            is_variable,
        ));
    }
    tokens.consume_if_next(&[")"]).then_some(())?;

    let mut columns = Vec::new();
    for (name, is_variable) in fields {
        let encoding = if !is_variable {
            FieldEncoding::Plain
        } else if !tokens.consume_if_one_of(&["SET", ","]) || tokens.next()?.unquoted() != name {
            return None;
        } else if tokens.consume_if_next(&["=", "UNHEX", "(", "@", &name, ")"]) {
            FieldEncoding::Hexadecimal
        } else if tokens
            .consume_if_next(&["=", "CONVERT", "(", "@", &name, "USING", "UTF8MB4", ")"])
        {
            FieldEncoding::Utf8
        } else {
            return None;
        };
        columns.push((quote_name(&name), encoding));
    }
    tokens.next().is_none().then_some(columns)
}

fn row_error(problem: &str) -> DumpError {
    DumpError::Unreadable(format!("a row of the file that it loads {problem}"))
}
