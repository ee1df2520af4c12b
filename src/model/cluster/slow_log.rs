//! Sums up a slow query log by the form of its statements, in bounded memory.

use std::collections::HashMap;

use sql::statement::values::statement_form;

/// Further forms are summed up as one.
const MAX_FORMS: usize = 10_000;
/// Of a longer statement, only the beginning counts.
const MAX_STATEMENT_BYTES: usize = 64 << 10;
const MAX_FORM_BYTES: usize = 2048;
/// The size of a text that is kept for every form.
pub const SHORT_STATEMENT_BYTES: usize = 4096;
/// Only so many forms keep a longer one.
const MAX_FORMS_WITH_LONG_TEXT: usize = 1000;
pub(crate) const OTHER_FORMS: &str = "(other statements)";

/// One statement, or the sum of all with one form.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SlowStatement {
    pub form: String,
    pub count: u64,
    pub total_microseconds: u64,
    pub rows_read: u64,
    pub rows_sent: u64,
    pub slowest: SlowRun,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlowRun {
    pub microseconds: u64,
    pub pod: String,
    pub account: String,
    pub database: String,
    /// That of another run if it is too long to be kept. `None` if all are.
    pub text: Option<String>,
}

/// The entry that is being read.
#[derive(Debug, Default)]
struct Entry {
    microseconds: u64,
    rows_read: u64,
    rows_sent: u64,
    /// In seconds since 1970. The statement follows it.
    started_at: Option<i64>,
    text: String,
}

#[derive(Debug, Default)]
pub struct SlowLogSummary {
    /// In seconds since 1970.
    since: i64,
    pod: String,
    account: String,
    database: String,
    entry: Entry,
    /// By the form in lower case.
    statements: HashMap<String, SlowStatement>,
}

/// The word after `name` in a header line.
fn header_field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split_once(name)?.1.split(' ').next()
}

fn parse_microseconds(seconds: &str) -> Option<u64> {
    let (whole, fraction) = seconds.split_once('.')?;
    Some(
        whole
            .parse::<u64>()
            .ok()?
            .saturating_mul(1_000_000)
            .saturating_add(fraction.parse().ok()?),
    )
}

impl SlowLogSummary {
    /// Counts the statements that have ended at `since` or later.
    #[must_use]
    pub fn new(since: i64) -> Self {
        Self {
            since,
            ..Self::default()
        }
    }

    pub fn begin_log(&mut self, pod: &str) {
        self.end_entry();
        pod.clone_into(&mut self.pod);
    }

    /// In a container's output, any other message may follow a statement.
    pub fn add_output_line(&mut self, line: &str) {
        let is_statement = self.entry.started_at.is_some();
        self.add_line(line);
        if is_statement && line.ends_with(';') {
            self.end_entry();
        }
    }

    pub fn add_line(&mut self, line: &str) {
        // The server writes a line of this kind at each start, and when it opens the file.
        let is_file_header = line.ends_with(" started with:") && line.contains(", Version: ");
        if is_file_header || line.starts_with("# User@Host: ") || line.starts_with("# Time: ") {
            self.end_entry();
            let user = line
                .strip_prefix("# User@Host: ")
                .and_then(|it| it.split_once('['));
            return user.map_or("", |it| it.0).clone_into(&mut self.account);
        }
        let entry = &mut self.entry;
        if entry.started_at.is_some() {
            if entry.text.len() < MAX_STATEMENT_BYTES {
                entry.text.extend([line, "\n"]);
            }
        } else if line.starts_with("# Query_time: ") {
            let number = |name| {
                header_field(line, name)
                    .and_then(|text| text.parse().ok())
                    .unwrap_or(0)
            };
            entry.microseconds = header_field(line, "Query_time: ")
                .and_then(parse_microseconds)
                .unwrap_or(0);
            (entry.rows_sent, entry.rows_read) = (number("Rows_sent: "), number("Rows_examined: "));
        } else if line.starts_with("# Thread_id: ") {
            let name = line
                .split_once("Schema: ")
                .and_then(|(_, rest)| rest.rsplit_once("  QC_hit"));
            name.map_or("", |(name, _)| name)
                .clone_into(&mut self.database);
        } else if line.starts_with("SET ") {
            let seconds = line
                .rsplit_once("timestamp=")
                .and_then(|(_, rest)| rest.split([';', '.']).next());
            entry.started_at = seconds.and_then(|seconds| seconds.parse().ok());
        }
    }

    /// Adds a statement that has no times.
    pub fn add_statement(&mut self, (account, database): (&str, &str), text: &str) {
        self.end_entry();
        if text.trim().is_empty() {
            return;
        }
        account.clone_into(&mut self.account);
        database.clone_into(&mut self.database);
        self.entry = Entry {
            started_at: Some(self.since),
            text: text.trim_start().to_owned(),
            ..Entry::default()
        };
        self.end_entry();
    }

    fn end_entry(&mut self) {
        let entry = std::mem::take(&mut self.entry);
        let ended_at = entry
            .started_at
            .map(|start| start.saturating_add_unsigned(entry.microseconds / 1_000_000));
        if ended_at.is_none_or(|end| end < self.since) {
            return;
        }
        let text = entry.text.trim_end().trim_end_matches(';');
        let mut form = text
            .strip_prefix("# administrator command: ")
            .map_or_else(|| statement_form(text), str::to_owned);
        form.truncate(form.floor_char_boundary(MAX_FORM_BYTES));
        let mut key = form.to_ascii_lowercase();
        if self.statements.len() >= MAX_FORMS && !self.statements.contains_key(&key) {
            (form, key) = (OTHER_FORMS.to_owned(), OTHER_FORMS.to_owned());
        }

        let is_kept = text.len() <= SHORT_STATEMENT_BYTES
            || (entry.text.len() < MAX_STATEMENT_BYTES
                && self.statements.len() < MAX_FORMS_WITH_LONG_TEXT);
        let sum = self.statements.entry(key).or_insert_with(|| SlowStatement {
            form,
            ..SlowStatement::default()
        });
        sum.count += 1;
        sum.total_microseconds = sum.total_microseconds.saturating_add(entry.microseconds);
        sum.rows_read = sum.rows_read.saturating_add(entry.rows_read);
        sum.rows_sent = sum.rows_sent.saturating_add(entry.rows_sent);
        let is_slowest = sum.count == 1 || entry.microseconds > sum.slowest.microseconds;
        if is_slowest {
            sum.slowest = SlowRun {
                microseconds: entry.microseconds,
                pod: self.pod.clone(),
                account: self.account.clone(),
                database: self.database.clone(),
                text: sum.slowest.text.take(),
            };
        }
        if is_kept && (is_slowest || sum.slowest.text.is_none()) {
            sum.slowest.text = Some(text.to_owned());
        }
    }

    /// The most total time first.
    #[must_use]
    pub fn into_ranking(mut self) -> Vec<SlowStatement> {
        self.end_entry();
        let mut statements = Vec::from_iter(self.statements.into_values());
        statements.sort_by(|one, other| {
            (other.total_microseconds, &one.form).cmp(&(one.total_microseconds, &other.form))
        });
        statements
    }
}

/// How a server logs slow statements.
#[derive(Clone, Debug, PartialEq)]
pub struct SlowLogSettings {
    pub is_on: bool,
    /// Whether `log_output` has FILE.
    pub uses_file: bool,
    pub uses_table: bool,
    pub threshold_seconds: f64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(started_at: i64, seconds: &str, statement: &str) -> String {
        format!(
            "# User@Host: shop[shop] @  [10.0.0.7]\n# Thread_id: 8  Schema: my shop  QC_hit: No\n\
             # Query_time: {seconds}  Lock_time: 0.000100  Rows_sent: 2  Rows_examined: 500\nuse `my shop`;\nSET timestamp={started_at};\n{statement};\n"
        )
    }

    fn rank(log: &str) -> Vec<SlowStatement> {
        let mut summary = SlowLogSummary::new(100);
        log.lines().for_each(|line| summary.add_line(line));
        summary.into_ranking()
    }

    #[test]
    fn statements_of_one_form_are_summed_up_within_the_period() {
        let log = [
            entry(90, "1.000000", "SELECT too_old"),
            entry(99, "2.500000", "SELECT * FROM t\n# why\nWHERE a IN (1, -2.5) AND b = 'it\\'s'"),
            "mariadbd, Version: 11.8.6-MariaDB-log (Debian). started with:\nTcp port: 3306  Unix socket: /s\nTime Id Command Argument\n".to_owned(),
            entry(200, "0.750000", "select * from t where a in ( 3 ) and b = ''"),
            entry(200, "1.000000", "INSERT INTO t VALUES (1,NULL),(2,'x'), (3,'y')"),
        ];
        let ranking = rank(&log.concat());
        let sums = Vec::from_iter(
            ranking
                .iter()
                .map(|sum| (sum.form.as_str(), sum.count, sum.total_microseconds)),
        );
        assert_eq!(
            sums,
            [
                ("SELECT * FROM t WHERE a IN (?) AND b = ?", 2, 3_250_000),
                ("INSERT INTO t VALUES (?)", 1, 1_000_000)
            ]
        );
        assert_eq!(
            (ranking[0].rows_read, ranking[0].slowest.database.as_str()),
            (1000, "my shop")
        );
    }

    #[test]
    fn forms_beyond_the_limit_still_count() {
        let log = String::from_iter(
            (0..MAX_FORMS + 5).map(|index| entry(200, "1.000000", &format!("SELECT c{index}"))),
        );
        let ranking = rank(&log);
        assert_eq!(
            (ranking.len(), ranking[0].form.as_str(), ranking[0].count),
            (MAX_FORMS + 1, OTHER_FORMS, 5)
        );
    }
}
