//! The result of a comparison of the rows of several servers.

/// One table. `reference`: the server that the others are compared with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedTable {
    pub database: String,
    pub name: String,
    /// On the reference.
    pub rows: u64,
    /// By pod.
    pub members: Vec<(String, Sameness)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sameness {
    Same,
    Different(Vec<Difference>),
    /// It could not be compared, and why.
    Unknown(String),
}

/// A row that is not the same, while nothing changed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// `id=17`; `None`: the table has no primary key that can be used.
    pub key: Option<String>,
    pub kind: DifferenceKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DifferenceKind {
    Missing,
    /// The reference does not have it.
    Extra,
    OtherValues,
}

impl DifferenceKind {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Extra => "extra",
            Self::OtherValues => "other values",
        }
    }
}
