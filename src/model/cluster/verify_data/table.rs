//! Tables whose rows are compared, and the queries for that. All values in them are hexadecimal or
//! quoted by the server itself.

use sql::quote::quote_name;
use std::fmt::Write as _;

/// A table, with the columns of its primary key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparableTable {
    pub database: String,
    pub name: String,
    pub columns: Vec<TableColumn>,
    /// The primary key columns. Empty if the table has no primary key, or if the key's values
    /// cannot be written as exact literals (floating-point numbers, for example).
    pub primary_key: Vec<KeyColumn>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableColumn {
    pub name: String,
    /// Whether the column can hold values of several megabytes. Such values are hashed separately,
    /// because a concatenated row larger than `max_allowed_packet` would become NULL.
    pub can_hold_large_values: bool,
    /// Whether it is a `FLOAT`, whose text has only six digits.
    pub is_float: bool,
}

/// The types whose values have a small limit. Any other may be one of a later version.
const SMALL_DATA_TYPES: &str = "bigint binary bit char date datetime decimal double enum float inet4 inet6 int mediumint set \
    smallint time timestamp tinyint uuid varbinary varchar vector year";

/// Whether a value of this type can have megabytes.
#[must_use]
pub fn is_large_data_type(data_type: &str) -> bool {
    !SMALL_DATA_TYPES.split(' ').any(|small| small == data_type)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyColumn {
    pub name: String,
    pub literal_form: LiteralForm,
}

/// How a value of a column is written in a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LiteralForm {
    Number,
    /// A quoted string that needs no escaping, as for dates, times and addresses.
    Quoted,
    /// Text in this character set.
    Text(String),
    Binary,
}

impl LiteralForm {
    /// The literal form for a column type. `None` if its values cannot be compared exactly with
    /// their text, such as floating-point numbers.
    #[must_use]
    pub fn from_data_type(data_type: &str, character_set: Option<&str>) -> Option<Self> {
        Some(match data_type {
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" => Self::Number,
            "date" | "datetime" | "timestamp" | "time" | "year" | "uuid" | "inet4" | "inet6" => {
                Self::Quoted
            }
            "char" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" => {
                Self::Text(character_set?.to_owned())
            }
            "binary" | "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => {
                Self::Binary
            }
            _ => return None,
        })
    }
}

/// The rows after the key `after`, up to and including the key `up_to`. `None` leaves that end of
/// the range open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    pub after: Option<Vec<String>>,
    pub up_to: Option<Vec<String>>,
}

impl KeyColumn {
    /// An SQL expression that yields the column's value as an SQL literal.
    fn literal_expression(&self) -> String {
        let name = quote_name(&self.name);
        match &self.literal_form {
            LiteralForm::Number => format!("CAST({name} AS CHAR)"),
            LiteralForm::Quoted => format!("QUOTE(CAST({name} AS CHAR))"),
            LiteralForm::Text(set) => format!("CONCAT('_{set} X''', HEX({name}), '''')"),
            LiteralForm::Binary => format!("CONCAT('X''', HEX({name}), '''')"),
        }
    }
}

impl ComparableTable {
    fn qualified_name(&self) -> String {
        format!("{}.{}", quote_name(&self.database), quote_name(&self.name))
    }

    fn key_column_list(&self) -> String {
        self.primary_key
            .iter()
            .map(|column| quote_name(&column.name))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// An SQL expression for the checksum of a row. `QUOTE` keeps NULL distinct, and preserves the
    /// boundaries between values.
    fn row_checksum_expression(&self) -> String {
        let value = |column: &TableColumn| {
            let mut value = quote_name(&column.name);
            if column.is_float {
                value = format!("CAST({value} AS DOUBLE)");
            }
            let value = format!("CAST({value} AS BINARY)");
            if column.can_hold_large_values {
                format!("QUOTE(MD5({value}))")
            } else {
                format!("QUOTE({value})")
            }
        };
        let values: Vec<String> = self.columns.iter().map(value).collect();
        format!(
            "CAST(CONV(LEFT(MD5(CONCAT_WS(',', {})), 16), 16, 10) AS UNSIGNED)",
            values.join(", ")
        )
    }

    /// Builds the SQL conditions that compare a row's primary key with the key `values`. `operator`
    /// is `<` for the rows before that key, and `>` for those after it. The caller joins the
    /// conditions with OR.
    fn key_order_conditions(&self, operator: char, values: &[String]) -> Vec<String> {
        let mut equality = String::new();
        let mut alternatives = Vec::new();
        for (column, value) in self.primary_key.iter().zip(values) {
            let name = quote_name(&column.name);
            alternatives.push(format!("({equality}{name} {operator} {value})"));
            let _ = write!(equality, "{name} = {value} AND ");
        }
        alternatives
    }

    fn where_clause(&self, range: &KeyRange) -> String {
        let after = range
            .after
            .as_ref()
            .map(|values| format!("({})", self.key_order_conditions('>', values).join(" OR ")));
        let to = range.up_to.as_ref().map(|values| {
            let mut alternatives = self.key_order_conditions('<', values);
            alternatives.push(self.key_equals_condition(values));
            format!("({})", alternatives.join(" OR "))
        });

        let conditions: Vec<String> = after.into_iter().chain(to).collect();
        if conditions.is_empty() {
            String::new()
        } else {
            format!(" WHERE {}", conditions.join(" AND "))
        }
    }

    fn key_equals_condition(&self, values: &[String]) -> String {
        let equality = |(column, value): (&KeyColumn, &String)| {
            format!("{} = {value}", quote_name(&column.name))
        };
        format!(
            "({})",
            self.primary_key
                .iter()
                .zip(values)
                .map(equality)
                .collect::<Vec<_>>()
                .join(" AND ")
        )
    }

    /// The query for the key at which the next chunk ends. The chunk starts after the key `after`,
    /// and has `rows` rows. The query returns nothing if fewer rows remain.
    #[must_use]
    pub fn chunk_end_key_query(&self, after: Option<&Vec<String>>, rows: u64) -> String {
        let literals: Vec<String> = self
            .primary_key
            .iter()
            .map(KeyColumn::literal_expression)
            .collect();
        let range = KeyRange {
            after: after.cloned(),
            up_to: None,
        };

        format!(
            "SELECT {} FROM {}{} ORDER BY {} LIMIT {}, 1",
            literals.join(", "),
            self.qualified_name(),
            self.where_clause(&range),
            self.key_column_list(),
            rows.saturating_sub(1)
        )
    }

    /// The query for the number of rows in a range, and the sum of their checksums. With XOR,
    /// equal rows would cancel each other.
    #[must_use]
    pub fn range_checksum_query(&self, range: &KeyRange) -> String {
        format!(
            "SELECT COUNT(*), COALESCE(SUM({}), 0) FROM {}{}",
            self.row_checksum_expression(),
            self.qualified_name(),
            self.where_clause(range)
        )
    }

    /// The query for the checksum and the key of every row in a range.
    #[must_use]
    pub fn row_checksums_query(&self, range: &KeyRange) -> String {
        let literals: Vec<String> = self
            .primary_key
            .iter()
            .map(KeyColumn::literal_expression)
            .collect();
        format!(
            "SELECT {}, {} FROM {}{}",
            self.row_checksum_expression(),
            literals.join(", "),
            self.qualified_name(),
            self.where_clause(range)
        )
    }

    /// The query for the checksum of the row with this key.
    #[must_use]
    pub fn single_row_checksum_query(&self, key: &[String]) -> String {
        format!(
            "SELECT {} FROM {} WHERE {}",
            self.row_checksum_expression(),
            self.qualified_name(),
            self.key_equals_condition(key)
        )
    }

    /// Formats a key for the user, such as `id=17`.
    #[must_use]
    pub fn describe_key(&self, key: &[String]) -> String {
        let pairs = self.primary_key.iter().zip(key).map(|(column, value)| {
            format!(
                "{}={}",
                column.name,
                readable_literal(&column.literal_form, value)
            )
        });
        pairs.collect::<Vec<_>>().join(", ")
    }
}

/// Decodes a hexadecimal text literal for display. Other literals are returned unchanged.
fn readable_literal(form: &LiteralForm, literal: &str) -> String {
    let hex = literal
        .split('\'')
        .nth(1)
        .filter(|_| matches!(form, LiteralForm::Text(_)));
    let bytes = hex.and_then(|hex| {
        let digits = (0..hex.len()).step_by(2);
        digits
            .map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok())
            .collect::<Option<Vec<u8>>>()
    });

    let is_latin1 = *form == LiteralForm::Text("latin1".to_owned());
    let decode = |bytes: Vec<u8>| {
        if is_latin1 {
            bytes.into_iter().map(char::from).collect()
        } else {
            String::from_utf8_lossy(&bytes).into_owned()
        }
    };
    bytes.map_or_else(
        || literal.to_owned(),
        |bytes| format!("'{}'", decode(bytes)),
    )
}

#[cfg(test)]
mod tests;
