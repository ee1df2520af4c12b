//! The result of a comparison of the rows of several servers.

pub mod table;
pub mod table_check;

/// The result of comparing one table between a reference server and the other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedTable {
    pub database: String,
    pub name: String,
    pub reference_row_count: u64,
    /// The result for each compared pod, by pod name.
    pub results_by_pod: Vec<(String, TableMatch)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableMatch {
    Same,
    Different(Vec<RowDifference>),
    /// The table could not be compared; the text is the reason.
    Unknown(String),
}

/// A row that differs between a member and the reference server, and that was not being changed
/// during the comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowDifference {
    /// The primary key of the row, such as `id=17`. `None` if the table has no usable primary key.
    pub primary_key: Option<String>,
    pub kind: DifferenceKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DifferenceKind {
    MissingOnMember,
    /// The reference server does not have this row.
    OnlyOnMember,
    DifferentValues,
}

impl DifferenceKind {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::MissingOnMember => "missing",
            Self::OnlyOnMember => "extra",
            Self::DifferentValues => "other values",
        }
    }
}
