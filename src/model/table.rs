//! Tables whose rows are compared, and the queries for that. All values in them are hexadecimal or quoted by the server itself.

use std::fmt::Write as _;

/// A table, with the columns of its primary key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    pub database: String,
    pub name: String,
    pub columns: Vec<TableColumn>,
    /// Empty: there is none, or rows cannot be selected by it exactly.
    pub key: Vec<KeyColumn>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableColumn {
    pub name: String,
    /// A row of such values may be larger than `max_allowed_packet`, and would count as NULL.
    pub is_large: bool,
}

/// Whether a value of this type can have megabytes.
#[must_use]
pub fn is_large(data_type: &str) -> bool {
    ["text", "blob"]
        .iter()
        .any(|kind| data_type.ends_with(kind))
        || matches!(data_type, "json" | "geometry")
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyColumn {
    pub name: String,
    pub form: Form,
}

/// How a value of a column is written in a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Form {
    Number,
    /// Dates, times, addresses: short text without special characters.
    Quoted,
    /// Text in this character set.
    Text(String),
    Binary,
}

impl Form {
    /// `None`: such a value cannot be compared exactly with its text, as with floating-point numbers.
    #[must_use]
    pub fn of(data_type: &str, character_set: Option<&str>) -> Option<Self> {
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

/// The rows after one key, up to another one. `None`: from the first, or to the last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRange {
    pub after: Option<Vec<String>>,
    pub to: Option<Vec<String>>,
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

impl KeyColumn {
    /// An expression for the value as it is written in a query.
    fn literal(&self) -> String {
        let name = identifier(&self.name);
        match &self.form {
            Form::Number => format!("CAST({name} AS CHAR)"),
            Form::Quoted => format!("QUOTE(CAST({name} AS CHAR))"),
            Form::Text(set) => format!("CONCAT('_{set} X''', HEX({name}), '''')"),
            Form::Binary => format!("CONCAT('X''', HEX({name}), '''')"),
        }
    }
}

impl Table {
    fn sql(&self) -> String {
        format!("{}.{}", identifier(&self.database), identifier(&self.name))
    }

    fn keys(&self) -> String {
        self.key
            .iter()
            .map(|column| identifier(&column.name))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// The checksum of a row. `QUOTE` keeps NULL and the borders between values apart.
    fn row(&self) -> String {
        let value = |column: &TableColumn| {
            let value = format!("CAST({} AS BINARY)", identifier(&column.name));
            if column.is_large {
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

    /// In the order of the key, rows that are `sign` (`<` or `>`) than these values.
    fn beyond(&self, sign: char, values: &[String]) -> Vec<String> {
        let mut equal = String::new();
        let mut ways = Vec::new();
        for (column, value) in self.key.iter().zip(values) {
            let name = identifier(&column.name);
            ways.push(format!("({equal}{name} {sign} {value})"));
            let _ = write!(equal, "{name} = {value} AND ");
        }
        ways
    }

    fn within(&self, range: &KeyRange) -> String {
        let after = range
            .after
            .as_ref()
            .map(|values| format!("({})", self.beyond('>', values).join(" OR ")));
        let to = range.to.as_ref().map(|values| {
            let mut ways = self.beyond('<', values);
            ways.push(self.is(values));
            format!("({})", ways.join(" OR "))
        });
        let conditions: Vec<String> = after.into_iter().chain(to).collect();
        if conditions.is_empty() {
            String::new()
        } else {
            format!(" WHERE {}", conditions.join(" AND "))
        }
    }

    fn is(&self, values: &[String]) -> String {
        let equal = |(column, value): (&KeyColumn, &String)| {
            format!("{} = {value}", identifier(&column.name))
        };
        format!(
            "({})",
            self.key
                .iter()
                .zip(values)
                .map(equal)
                .collect::<Vec<_>>()
                .join(" AND ")
        )
    }

    /// The key of the row that is `rows` after the beginning of the range; no row: the rest is shorter.
    #[must_use]
    pub fn border(&self, after: Option<&Vec<String>>, rows: u64) -> String {
        let literals: Vec<String> = self.key.iter().map(KeyColumn::literal).collect();
        let range = KeyRange {
            after: after.cloned(),
            to: None,
        };
        format!(
            "SELECT {} FROM {}{} ORDER BY {} LIMIT {}, 1",
            literals.join(", "),
            self.sql(),
            self.within(&range),
            self.keys(),
            rows.saturating_sub(1)
        )
    }

    /// How many rows there are in a range, and their checksum.
    #[must_use]
    pub fn sum(&self, range: &KeyRange) -> String {
        format!(
            "SELECT COUNT(*), COALESCE(BIT_XOR({}), 0) FROM {}{}",
            self.row(),
            self.sql(),
            self.within(range)
        )
    }

    /// The checksum and the key of every row in a range.
    #[must_use]
    pub fn rows(&self, range: &KeyRange) -> String {
        let literals: Vec<String> = self.key.iter().map(KeyColumn::literal).collect();
        format!(
            "SELECT {}, {} FROM {}{}",
            self.row(),
            literals.join(", "),
            self.sql(),
            self.within(range)
        )
    }

    /// The checksum of one row.
    #[must_use]
    pub fn one(&self, key: &[String]) -> String {
        format!(
            "SELECT {} FROM {} WHERE {}",
            self.row(),
            self.sql(),
            self.is(key)
        )
    }

    /// A key for people: `id=17`.
    #[must_use]
    pub fn readable(&self, key: &[String]) -> String {
        let pairs = self
            .key
            .iter()
            .zip(key)
            .map(|(column, value)| format!("{}={}", column.name, text(&column.form, value)));
        pairs.collect::<Vec<_>>().join(", ")
    }
}

/// Text instead of its hexadecimal form.
fn text(form: &Form, literal: &str) -> String {
    let hex = literal
        .split('\'')
        .nth(1)
        .filter(|_| matches!(form, Form::Text(_)));
    let bytes = hex.and_then(|hex| {
        let digits = (0..hex.len()).step_by(2);
        digits
            .map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok())
            .collect::<Option<Vec<u8>>>()
    });
    let is_latin1 = *form == Form::Text("latin1".to_owned());
    let text = |bytes: Vec<u8>| {
        if is_latin1 {
            bytes.into_iter().map(char::from).collect()
        } else {
            String::from_utf8_lossy(&bytes).into_owned()
        }
    };
    bytes.map_or_else(|| literal.to_owned(), |bytes| format!("'{}'", text(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let key = vec![
            KeyColumn {
                name: "shop`s".to_owned(),
                form: Form::Text("utf8mb4".to_owned()),
            },
            KeyColumn {
                name: "id".to_owned(),
                form: Form::Number,
            },
        ];
        Table {
            database: "d".to_owned(),
            name: "t".to_owned(),
            columns: vec![TableColumn {
                name: "id".to_owned(),
                is_large: false,
            }],
            key,
        }
    }

    #[test]
    fn a_range_follows_the_order_of_the_key() {
        let key = |shop: &str, id: &str| Some(vec![shop.to_owned(), id.to_owned()]);
        let range = KeyRange {
            after: key("_utf8mb4 X'41'", "7"),
            to: key("_utf8mb4 X'42'", "9"),
        };
        let wanted = " WHERE ((`shop``s` > _utf8mb4 X'41') OR (`shop``s` = _utf8mb4 X'41' AND `id` > 7)) AND \
                      ((`shop``s` < _utf8mb4 X'42') OR (`shop``s` = _utf8mb4 X'42' AND `id` < 9) OR \
                      (`shop``s` = _utf8mb4 X'42' AND `id` = 9))";
        assert_eq!(table().within(&range), wanted);
        assert_eq!(table().within(&KeyRange::default()), "");
    }

    #[test]
    fn keys_are_readable() {
        assert_eq!(
            table().readable(&["_utf8mb4 X'C3BC62'".to_owned(), "7".to_owned()]),
            "shop`s='üb', id=7"
        );
    }
}
