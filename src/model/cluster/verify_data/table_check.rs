//! What `CHECK TABLE` reports about the tables of a server.

use sql::quote::quote_name;

use crate::names::Ordinal;

/// The engines that can check their files. Other tables are not opened: the first use of a MEMORY
/// table after a start writes a `TRUNCATE` to the binary log.
const CHECKING_ENGINES: [&str; 5] = ["InnoDB", "Aria", "MyISAM", "CSV", "ARCHIVE"];

/// Errors about a lost file, after which the server reports only `Operation failed`.
const LOST_FILE_ERRORS: [&str; 3] = [
    "doesn't exist in engine",
    "Can't find file",
    "Tablespace is missing",
];

/// Errors after which the server reports `Corrupt`, although it has not read the table.
const UNRELATED_ERRORS: [&str; 6] = [
    "Unknown storage engine",
    "Too many open files",
    "Permission denied",
    "Out of memory",
    "was interrupted",
    "Lock wait timeout",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTable {
    pub database: String,
    pub name: String,
    /// `None` if it is unknown, as when the definition of the table is damaged.
    pub engine: Option<String>,
}

impl StoredTable {
    #[must_use]
    pub fn can_be_checked(&self) -> bool {
        (self.engine.as_deref()).is_none_or(|engine| CHECKING_ENGINES.contains(&engine))
    }

    /// `DB.TABLE`, as `--table` takes it.
    #[must_use]
    pub fn qualified_name(&self) -> String {
        if self.database.contains('.') {
            format!("{}.{}", quote_name(&self.database), self.name)
        } else {
            format!("{}.{}", self.database, self.name)
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableCondition {
    Intact,
    /// Holds the server's first message about the damage.
    Damaged(String),
    /// Holds the reason.
    Unknown(String),
}

impl TableCondition {
    /// Reads the columns `Msg_type` and `Msg_text` of `CHECK TABLE`, whose last row is the result.
    #[must_use]
    pub fn from_messages(messages: &[(&str, &str)], engine: Option<&str>) -> Self {
        let Some(((_, result), details)) = messages.split_last() else {
            return Self::Unknown("CHECK TABLE returned no result".to_owned());
        };
        let first_error = details
            .iter()
            .find(|(kind, _)| kind.eq_ignore_ascii_case("error"));
        let message = first_error
            .or(details.first())
            .map_or(*result, |(_, text)| text);
        let is_one_of = |errors: &[&str]| errors.iter().any(|error| message.contains(error));

        match *result {
            "OK" if first_error.is_none() => Self::Intact,
            // These engines name all damage that they find, and report nothing else after a KILL.
            "Corrupt" if details.is_empty() && matches!(engine, Some("MyISAM" | "Aria")) => {
                Self::Unknown("the check was killed before its end; repeat it".to_owned())
            }
            _ if is_one_of(&UNRELATED_ERRORS) => Self::Unknown(message.to_owned()),
            _ if *result == "Corrupt" || is_one_of(&LOST_FILE_ERRORS) => {
                Self::Damaged(message.to_owned())
            }
            _ => Self::Unknown(message.to_owned()),
        }
    }
}

/// The checked tables of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberTables {
    pub ordinal: Ordinal,
    pub tables: Vec<(StoredTable, TableCondition)>,
    /// Why tables may be missing from the list.
    pub incomplete_reason: Option<String>,
}

impl MemberTables {
    pub fn damaged(&self) -> impl Iterator<Item = (&StoredTable, &str)> {
        self.tables
            .iter()
            .filter_map(|(table, condition)| match condition {
                TableCondition::Damaged(message) => Some((table, message.as_str())),
                _ => None,
            })
    }

    /// This member's copy of another member's table, if it has passed the check.
    #[must_use]
    pub fn intact_copy(&self, table: &StoredTable) -> Option<&StoredTable> {
        let mut tables = self.tables.iter();
        let (copy, condition) =
            tables.find(|(it, _)| it.database == table.database && it.name == table.name)?;
        (*condition == TableCondition::Intact).then_some(copy)
    }
}

#[cfg(test)]
mod tests;
