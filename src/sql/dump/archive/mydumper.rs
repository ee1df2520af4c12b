//! The folder that mydumper writes. Its statements name no database; the names of its files do.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::DateTime;
use memchr::memchr_iter;

use crate::dump::DumpError;
use crate::dump::meaning::{StatementMeaning, classify_statement};
use crate::dump::reader::quoting_of_modes;
use crate::dump::split::DumpEntry;
use crate::dump::tokens::{Tokens, decode_text};
use crate::quote::quote_name;
use crate::statement::Quoting;

use super::dumps::is_dump;
use super::load_data::RowFormat;
use super::{
    ArchiveFiles, ArchivePart, ArchiveSummary, PartFormat, base_name, error_in_file, list_files,
    skipped_files_note, uncompressed_name,
};

/// In the name of a file, this and a number stand for a name with special characters.
const ALIAS_PREFIX: &str = "mydumper_";
const MAX_METADATA_BYTES: usize = 32 << 20;
const FILE_TIME_TOLERANCE_SECONDS: i64 = 2;

/// The kinds of files, in the order of loading.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FileRole {
    Database,
    Sequence,
    Table,
    Rows,
    Routines,
    View,
    Triggers,
}

const ROLES_BY_SUFFIX: [(&str, FileRole); 7] = [
    ("-schema-create.sql", FileRole::Database),
    ("-schema-sequence.sql", FileRole::Sequence),
    ("-schema-post.sql", FileRole::Routines),
    ("-schema-view.sql", FileRole::View),
    ("-schema-triggers.sql", FileRole::Triggers),
    ("-schema.sql", FileRole::Table),
    (".sql", FileRole::Rows),
];

/// Whether a file of this name suggests a folder of mydumper, be it finished or not.
#[must_use]
pub fn is_mydumper_name(path: &str) -> bool {
    let name = uncompressed_name(base_name(path));
    let is_chunk = name
        .strip_suffix(".dat")
        .and_then(strip_chunk_number)
        .is_some();
    is_chunk
        || ["metadata", "metadata.partial"].contains(&name)
        || name.ends_with("-schema-create.sql")
}

/// The folder that mydumper has written, as the prefix of its files.
pub(super) fn find_folder(files: &dyn ArchiveFiles) -> Result<Option<&str>, DumpError> {
    // Backup scripts call their own files `metadata`, too.
    let is_mark = |name: &&str| match base_name(name) {
        "metadata" => read_metadata(files, name).is_ok_and(|it| it.contains("Started dump at")),
        name => is_mydumper_name(name),
    };
    let marks = files.names().into_iter().filter(is_mark);
    let mut folders: BTreeSet<&str> = marks
        .filter_map(|it| it.strip_suffix(base_name(it)))
        .collect();
    match (folders.pop_first(), folders.pop_first()) {
        (Some(first), Some(second)) => Err(DumpError::Unreadable(format!(
            "both ./{first} and ./{second} are folders of mydumper. Unpack the archive with `tar -xf`, and name one of them"
        ))),
        (folder, _) => Ok(folder),
    }
}

pub(super) fn plan_load(
    files: &dyn ArchiveFiles,
    folder: &str,
) -> Result<(Vec<ArchivePart>, ArchiveSummary), DumpError> {
    let mut metadata = DumpMetadata::read(files, folder)?;
    let mut sql_files = BTreeMap::new();
    let mut row_files = BTreeMap::new();
    let mut skipped = Vec::new();
    for path in files.names() {
        let is_inside = path.strip_prefix(folder) == Some(base_name(path));
        let name = if is_inside {
            uncompressed_name(base_name(path))
        } else {
            ""
        };
        let role = ROLES_BY_SUFFIX
            .iter()
            .find_map(|(suffix, role)| Some((*role, name.strip_suffix(suffix)?)));

        let mut duplicate = None;
        if let Some(role_and_stem) = role {
            duplicate = sql_files.insert(role_and_stem, path);
        } else if name.ends_with(".dat") {
            duplicate = row_files.insert(name, path);
        } else if let Some((database, table)) = name
            .strip_suffix("-metadata")
            .and_then(|it| it.split_once('.'))
        {
            metadata.add_row_count(database, table, &read_metadata(files, path)?);
        } else if is_dump(files, path) {
            return Err(stray_file_error(path));
        } else if !name.starts_with("metadata") && !name.ends_with("-checksum") {
            skipped.push(path);
        }
        if let Some(other) = duplicate {
            return Err(DumpError::Unreadable(format!(
                "{other} and {path} may be of different dumps: remove one of them"
            )));
        }
    }

    let mut scanned = Vec::new();
    for ((mut role, mut stem), path) in sql_files {
        metadata.ensure_is_of_this_run(files, path)?;
        let mut file = ScannedFile::scan(files, path, role, metadata.quoting(), &mut row_files)
            .map_err(error_in_file(path))?;
        // The rows of a table `x-schema` have the file name of the definition of `x`.
        if file.begins_with_rows
            && let Some(whole) = uncompressed_name(base_name(path)).strip_suffix(".sql")
        {
            (role, stem) = (FileRole::Rows, whole);
            file.role = role;
        }
        scanned.push((role, stem, file));
    }
    scanned.sort_by_key(|(role, stem, _)| (*role, *stem));

    let mut plan = FolderPlan::default();
    for (_, stem, file) in scanned {
        plan.add_file(file, stem, &metadata)?;
    }
    if let Some((database, view)) = plan.missing_views.first() {
        return Err(incomplete_error(&format!(
            "the -schema-view.sql of {database}.{view} is missing. To go without that view, remove its -schema.sql"
        )));
    }
    for path in row_files.values() {
        if files.open_binary(path)?.next().is_some() {
            return Err(incomplete_error(&format!(
                "no file has the LOAD DATA for {path}"
            )));
        }
    }
    plan.check_row_counts(&metadata)?;

    let is_proven_complete = !metadata.row_counts.is_empty();
    let mut notes = Vec::from_iter(skipped_files_note(&skipped));
    if !is_proven_complete {
        notes.push("This version of mydumper records no row counts, so a file that was lost afterwards is not noticed.".to_owned());
    }
    if !plan.empty_files.is_empty() {
        let names: Vec<&str> = plan.empty_files.iter().map(String::as_str).collect();
        notes.push(format!(
            "Without rows, and so damaged unless mydumper ran with --build-empty-files: {}.",
            list_files(&names)
        ));
    }
    let parts = plan.into_ordered_parts();
    Ok((
        parts,
        ArchiveSummary {
            notes,
            is_proven_complete,
            is_from_dump_program: true,
            is_from_mydumper: true,
        },
    ))
}

#[derive(Default)]
struct DumpMetadata {
    sql_mode: Option<String>,
    /// When the dump began, by the clock of its files. `None` if they have lost their times.
    started_at: Option<i64>,
    /// By database and table. Either may be an alias.
    row_counts: BTreeMap<(String, String), u64>,
}

impl DumpMetadata {
    fn read(files: &dyn ArchiveFiles, folder: &str) -> Result<Self, DumpError> {
        let names = files.names();
        let path = format!("{folder}metadata");
        if names.contains(&format!("{path}.partial").as_str()) {
            return Err(incomplete_error(
                "mydumper has not finished, as metadata.partial shows",
            ));
        }
        let path = names.iter().find(|name| uncompressed_name(name) == path);
        let path = path.ok_or_else(|| incomplete_error("mydumper's file `metadata` is missing"))?;
        let text = read_metadata(files, path)?;
        if !text.contains("Finished dump at") {
            return Err(incomplete_error(
                "mydumper's file `metadata` lacks its last line",
            ));
        }

        let mut metadata = Self {
            started_at: files
                .modified_at(path)
                .and_then(|it| find_start_time(&text, it)),
            ..Self::default()
        };
        let mut section = Vec::new();
        for line in text.lines() {
            if line.starts_with('[') {
                let tokens = Tokens::new(line.as_bytes(), Quoting::default());
                section = tokens.map(|token| token.unquoted()).collect();
            }
            let (key, value) = line.split_once('=').unwrap_or_default();
            match (key.trim().to_lowercase().as_str(), &section[..]) {
                ("rows", [_, database, _, table, _]) => {
                    metadata.add_row_count(database, table, value);
                }
                ("sql_mode", _) => {
                    let mode = value.split('\'').nth(1).filter(|it| !it.contains('\\'));
                    metadata.sql_mode = mode.map(str::to_owned);
                }
                _ => {}
            }
        }
        Ok(metadata)
    }

    /// Old versions write into a used folder, and leave the files that they do not overwrite.
    fn ensure_is_of_this_run(&self, files: &dyn ArchiveFiles, path: &str) -> Result<(), DumpError> {
        match self.started_at.zip(files.modified_at(path)) {
            Some((start, time)) if time < start - FILE_TIME_TOLERANCE_SECONDS => {
                Err(mixed_runs_error(&format!(
                    "{path} is older than the start in `metadata` (if it does belong to this dump, `touch` it)"
                )))
            }
            _ => Ok(()),
        }
    }

    fn add_row_count(&mut self, database: &str, table: &str, count: &str) {
        if let Ok(count) = count.trim().parse() {
            self.row_counts
                .insert((database.to_owned(), table.to_owned()), count);
        }
    }

    fn quoting(&self) -> Quoting {
        quoting_of_modes(self.sql_mode.as_deref().unwrap_or_default())
    }
}

/// The times in the metadata are local. The file has kept its own time if that differs from the end
/// of the dump by the offset of a time zone.
fn find_start_time(metadata: &str, modified_at: i64) -> Option<i64> {
    const ZONE_STEP_SECONDS: i64 = 15 * 60;

    let read_time = |label: &str| {
        let time: DateTime = metadata.split_once(label)?.1.lines().next()?.parse().ok()?;
        Some(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second())
    };
    let (start, end) = (
        read_time("Started dump at: ")?,
        read_time("Finished dump at: ")?,
    );
    let offset = modified_at.checked_sub(end)?;
    (-56..=48)
        .any(|steps| offset.abs_diff(steps * ZONE_STEP_SECONDS) <= 1)
        .then(|| start + offset)
}

struct ScannedFile {
    part: ArchivePart,
    role: FileRole,
    /// The database, table, view or routine of the first statement that creates or fills one. For a
    /// trigger, it is its table.
    subject: Option<String>,
    row_count: u64,
    /// What its only row defines, should the table be a sequence.
    sequence_options: Option<String>,
    begins_with_rows: bool,
    is_view_placeholder: bool,
    has_only_settings: bool,
    /// The settings with which the file begins; empty if it changes the session later.
    settings: Vec<String>,
}

impl ScannedFile {
    /// Reads a file to its end. If it loads one of `row_files`, that one is removed from there, and
    /// takes its place.
    fn scan(
        files: &dyn ArchiveFiles,
        path: &str,
        role: FileRole,
        quoting: Quoting,
        row_files: &mut BTreeMap<&str, &str>,
    ) -> Result<Self, DumpError> {
        let part = ArchivePart::new(path, PartFormat::Mydumper);
        let mut splitter = part.open(files)?;
        let mut file = Self {
            part,
            role,
            subject: None,
            row_count: 0,
            sequence_options: None,
            begins_with_rows: false,
            is_view_placeholder: false,
            has_only_settings: true,
            settings: Vec::new(),
        };

        while let Some((_, entry)) = splitter.next_entry(quoting)? {
            let DumpEntry::Statement(text) = entry else {
                continue;
            };
            if splitter.lacks_final_delimiter && role != FileRole::Database {
                return Err(incomplete_error("it ends inside a statement"));
            }
            let subject = match classify_statement(&text, quoting) {
                StatementMeaning::Set(_) | StatementMeaning::Nothing if file.has_only_settings => {
                    file.settings.push(format!("{};\n", decode_text(&text)));
                    continue;
                }
                StatementMeaning::CreateDatabase { name, .. } => Some(name),
                StatementMeaning::Create(creation) => {
                    // Old versions dump a sequence as a table. The defaults of others may use it.
                    if role == FileRole::Table && text.ends_with(b" SEQUENCE=1") {
                        file.role = FileRole::Sequence;
                    }
                    file.is_view_placeholder = role == FileRole::Table
                        && is_view_placeholder(&text[creation.name.span.end..]);
                    Some(creation.trigger_table.unwrap_or(creation.name).name)
                }
                StatementMeaning::ChangeRows { table, .. } => {
                    file.begins_with_rows |= file.has_only_settings;
                    file.row_count += count_rows(&text);
                    if file.row_count == 1 {
                        file.sequence_options = parse_sequence_options(&text);
                    }
                    Some(table.name)
                }
                StatementMeaning::LoadFile => {
                    let is_alone =
                        file.has_only_settings && splitter.next_entry(quoting)?.is_none();
                    let parsed = RowFormat::parse(Tokens::new(&text, quoting)).filter(|_| is_alone);
                    let (name, format) = parsed.ok_or_else(|| {
                        DumpError::Unreadable(
                            "its LOAD DATA has options that only myloader can load".to_owned(),
                        )
                    })?;
                    let path = row_files.remove(uncompressed_name(base_name(&name)));
                    let path =
                        path.ok_or_else(|| incomplete_error(&format!("{name} is missing")))?;
                    let table = format.table.clone();
                    file.part = ArchivePart::new(path, PartFormat::DelimitedRows(format));
                    file.part.prologue = std::mem::take(&mut file.settings).concat();
                    splitter = file.part.open(files)?;
                    Some(table)
                }
                _ => {
                    file.settings.clear();
                    None
                }
            };
            file.has_only_settings = false;
            file.subject = file.subject.or(subject);
        }
        Ok(file)
    }
}

/// mydumper writes these columns itself. The server would put a space before the parenthesis.
/// From version 1.0 on, the first one has its real type.
fn is_view_placeholder(definition: &[u8]) -> bool {
    definition.strip_prefix(b"(\n").is_some_and(|columns| {
        columns
            .split(|it| *it == b'\n')
            .take_while(|line| !line.starts_with(b")"))
            .skip(1)
            .all(|line| line.ends_with(b" int") || line.ends_with(b" int,"))
    })
}

/// The options of `ALTER SEQUENCE` for the row that `insert` puts into a sequence.
fn parse_sequence_options(insert: &[u8]) -> Option<String> {
    let row = insert.rsplit(|it| *it == b'(').next()?;
    let values = str::from_utf8(row).ok()?.split(',');
    let numbers: Vec<i128> = values
        .map(|it| it.trim().trim_matches([')', '"', '\'']).parse().ok())
        .collect::<Option<_>>()?;
    let [next, min, max, start, increment, cache, cycles, _] = numbers[..] else {
        return None;
    };
    // Galera rejects any other cache. The row itself sets it afterwards.
    let cache = if increment == 0 { cache } else { 0 };
    let cycle = if cycles == 0 { "NOCYCLE" } else { "CYCLE" };
    let next = next.max(min).min(max);
    Some(format!(
        "MINVALUE {min} MAXVALUE {max} START {start} INCREMENT {increment} CACHE {cache} {cycle} RESTART {next}"
    ))
}

/// The rows of an `INSERT`. Each one ends a line, because line ends in values are escaped.
fn count_rows(insert: &[u8]) -> u64 {
    let line_ends = memchr_iter(b'\n', insert).chain([insert.len()]);
    line_ends
        .filter(|end| matches!(insert[..*end], [.., b')'] | [.., b')', b',']))
        .count() as u64
}

#[derive(Default)]
struct FolderPlan {
    /// Each with its [`ScannedFile::settings`].
    parts: Vec<(FileRole, ArchivePart, Vec<String>)>,
    /// The names of databases, by what the names of files have for them.
    databases: BTreeMap<String, String>,
    /// The same for tables. All databases share one series of aliases.
    tables: BTreeMap<String, String>,
    /// The rows that were found for each table, by its database and name.
    row_counts: BTreeMap<(String, String), u64>,
    /// Whether the files with the rows of a table have numbers.
    is_chunked: BTreeMap<(String, String), bool>,
    sequences: BTreeSet<(String, String)>,
    /// The views of which only the placeholder table was found.
    missing_views: BTreeSet<(String, String)>,
    /// The files for rows that have none, and that no row count vouches for.
    empty_files: Vec<String>,
    /// False for a dump with `--no-schemas`.
    has_definitions: bool,
}

impl FolderPlan {
    /// Adds a file. Databases must come before tables, and those before rows.
    fn add_file(
        &mut self,
        file: ScannedFile,
        stem: &str,
        metadata: &DumpMetadata,
    ) -> Result<(), DumpError> {
        let ScannedFile { mut part, role, .. } = file;
        let path = &part.name;
        let Some(subject) = file.subject else {
            return match role {
                FileRole::Rows if file.has_only_settings && metadata.row_counts.is_empty() => {
                    if strip_chunk_number(stem).is_some() {
                        return Err(incomplete_error(&format!(
                            "{path} has no rows. If mydumper ran with --build-empty-files, remove the empty files"
                        )));
                    }
                    self.empty_files.push(path.to_string());
                    Ok(())
                }
                FileRole::Rows | FileRole::Routines | FileRole::Triggers
                    if file.has_only_settings =>
                {
                    Ok(())
                }
                FileRole::Rows => Err(stray_file_error(path)),
                _ => Err(incomplete_error(&format!("{path} creates nothing"))),
            };
        };

        let database_in_name = match (role, split_stem(stem, &subject)) {
            (FileRole::Database, _) => {
                self.databases.insert(stem.to_owned(), subject);
                part.prologue
                    .extend(metadata.sql_mode.as_deref().map(set_sql_mode));
                self.parts.push((role, part, file.settings));
                return Ok(());
            }
            (FileRole::Routines, _) | (FileRole::Triggers, None) => stem,
            (_, Some((database, table))) => {
                self.tables.insert(table.to_owned(), subject.clone());
                database
            }
            (_, None) => return Err(stray_file_error(path)),
        };
        let database = match self.databases.get(database_in_name) {
            Some(name) => name,
            None if self.databases.is_empty() && !database_in_name.starts_with(ALIAS_PREFIX) => {
                database_in_name
            }
            None => {
                return Err(incomplete_error(&format!(
                    "{database_in_name}-schema-create.sql, which names the database of {path}, is missing"
                )));
            }
        };

        let table = (database.to_owned(), subject);
        if file.is_view_placeholder {
            self.missing_views.insert(table.clone());
        } else {
            self.missing_views.remove(&table);
        }

        if role == FileRole::Sequence {
            self.sequences.insert(table.clone());
        } else if let Some(options) = file.sequence_options
            && self.sequences.contains(&table)
        {
            // Of the row of a sequence, Galera may replicate only the next value.
            part.prologue += &format!("ALTER SEQUENCE {} {options};\n", quote_name(&table.1));
        }

        let mut sql_mode = metadata.sql_mode.as_deref();
        if role == FileRole::Rows {
            if self.has_definitions && !self.row_counts.contains_key(&table) {
                return Err(incomplete_error(&format!(
                    "no file defines the table of {path}"
                )));
            }
            let is_chunk =
                strip_chunk_number(stem).is_some_and(|it| split_stem(it, &table.1).is_some());
            if self.is_chunked.insert(table.clone(), is_chunk) == Some(!is_chunk) {
                return Err(mixed_runs_error(&format!(
                    "{database}.{} has both one file and numbered chunks",
                    table.1
                )));
            }
            *self.row_counts.entry(table).or_default() += file.row_count;
        } else if role < FileRole::Rows {
            self.has_definitions = true;
            self.row_counts.entry(table).or_default();
        }
        if role <= FileRole::Rows {
            // Old versions set no mode. A key of 0 must stay, and strings have double quotes.
            sql_mode = sql_mode.or(Some("NO_AUTO_VALUE_ON_ZERO"));
        }

        let setting = sql_mode.map(set_sql_mode).unwrap_or_default();
        part.prologue
            .insert_str(0, &format!("USE\n{};\n{setting}", quote_name(database)));
        self.parts.push((role, part, file.settings));
        Ok(())
    }

    /// Every session of a restore runs all settings, so those that thousands of files repeat are
    /// marked.
    fn into_ordered_parts(mut self) -> Vec<ArchivePart> {
        self.parts.sort_by_key(|(role, ..)| *role);
        let mut parts: Vec<ArchivePart> = Vec::new();
        let mut last_settings = Vec::new();
        for (_, mut part, settings) in self.parts {
            let has_same_prologue = parts.last().is_some_and(|it| it.prologue == part.prologue);
            if has_same_prologue && !settings.is_empty() && settings == last_settings {
                part.repeated_settings = Some(settings.len());
            }
            last_settings = settings;
            parts.push(part);
        }
        parts
    }

    fn check_row_counts(&self, metadata: &DumpMetadata) -> Result<(), DumpError> {
        for ((database, table), expected) in &metadata.row_counts {
            let database = self.databases.get(database).unwrap_or(database);
            let table = self.tables.get(table).unwrap_or(table);
            let found = self.row_counts.get(&(database.clone(), table.clone()));
            if found.is_none() && self.has_definitions {
                return Err(incomplete_error(&format!(
                    "no file defines {database}.{table}. To load what is there, remove that table from the metadata"
                )));
            }
            let found = found.unwrap_or(&0);
            if found > expected {
                return Err(mixed_runs_error(&format!(
                    "{database}.{table} has {found} rows, and {expected} in the metadata (if that number is wrong, correct it)"
                )));
            }
            if found < expected {
                return Err(incomplete_error(&format!(
                    "its files have {found} of the {expected} rows of {database}.{table}. To load what is there, correct that number in the metadata"
                )));
            }
        }
        Ok(())
    }
}

fn set_sql_mode(mode: &str) -> String {
    format!("SET sql_mode = '{mode}';\n")
}

/// Splits `DATABASE.TABLE[.CHUNK[.PART]]`. Old versions leave dots in both names, so only the name
/// of the table, from the file's statements, tells where the database ends.
fn split_stem<'a>(stem: &'a str, table: &str) -> Option<(&'a str, &'a str)> {
    std::iter::successors(Some(stem), |it| strip_chunk_number(it)).find_map(|stem| {
        match stem.strip_suffix(table).and_then(|it| it.strip_suffix('.')) {
            Some(database) => Some((database, &stem[database.len() + 1..])),
            None => stem
                .rsplit_once('.')
                .filter(|(_, alias)| alias.starts_with(ALIAS_PREFIX)),
        }
    })
}

fn strip_chunk_number(stem: &str) -> Option<&str> {
    let (rest, number) = stem.rsplit_once('.')?;
    (number.len() >= 5 && number.bytes().all(|it| it.is_ascii_digit())).then_some(rest)
}

fn read_metadata(files: &dyn ArchiveFiles, path: &str) -> Result<String, DumpError> {
    let mut text = Vec::new();
    for chunk in files.open_binary(path).map_err(error_in_file(path))? {
        text.extend(chunk.map_err(error_in_file(path))?);
        if text.len() > MAX_METADATA_BYTES {
            let limit = MAX_METADATA_BYTES >> 20;
            return Err(DumpError::Unreadable(format!(
                "{path} is larger than {limit} MiB"
            )));
        }
    }
    Ok(decode_text(&text))
}

fn incomplete_error(reason: &str) -> DumpError {
    DumpError::Unreadable(format!("it is incomplete: {reason}"))
}

fn mixed_runs_error(reason: &str) -> DumpError {
    DumpError::Unreadable(format!(
        "it seems to mix two runs of mydumper: {reason}. Move the files of the earlier run elsewhere; `ls -lt` lists them last"
    ))
}

fn stray_file_error(path: &str) -> DumpError {
    DumpError::Unreadable(format!(
        "{path} is not a file that mydumper writes for a database: move it elsewhere, and name the folder of the dump"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_row_of_a_sequence_gives_its_options() {
        for (row, options) in [
            (
                "50,1,99,2,0,20,1,3",
                Some("MINVALUE 1 MAXVALUE 99 START 2 INCREMENT 0 CACHE 20 CYCLE RESTART 50"),
            ),
            (
                "-10,-9,-1,-1,-1,20,0,0",
                Some("MINVALUE -9 MAXVALUE -1 START -1 INCREMENT -1 CACHE 0 NOCYCLE RESTART -9"),
            ),
            ("1,2,3", None),
        ] {
            let insert = format!("INSERT INTO `a(b` VALUES\n({row})");
            assert_eq!(
                parse_sequence_options(insert.as_bytes()).as_deref(),
                options
            );
        }
    }
}
