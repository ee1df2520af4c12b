//! The definitions of a dump that a server has rejected, as one message.

use sql::dump::DumpLocation;
use sql::dump::inventory::DumpInventory;
use sql::dump::meaning::StatementMeaning;

/// Each further one costs a session.
pub const MAX_REJECTIONS: usize = 50;

/// The errors about an object that does not exist.
const MISSING_OBJECT_CODES: [u32; 4] = [1051, 1146, 1305, 1356];

const ADVICE: [(&[u32], &str); 9] = [
    (&[1064], "rewrite it in MariaDB's syntax, or remove it"),
    (&[1286, 1289], "change its ENGINE to InnoDB"),
    (
        &[1071, 1709],
        "index only the beginning of the column, or use ROW_FORMAT=DYNAMIC",
    ),
    (
        &[1118],
        "change its longest VARCHAR columns to TEXT, or use ROW_FORMAT=DYNAMIC",
    ),
    (
        &[1005, 1215, 1826],
        "give the foreign key a unique name, and columns that match an index of its parent",
    ),
    (
        &[1901, 1904],
        "use other functions in the expression, or make it a plain column",
    ),
    (&[1067, 1101], "change or remove that DEFAULT"),
    (&[4161], "use a data type that MariaDB has"),
    (
        &[1051, 1054, 1146, 1305, 1356],
        "create what it uses first, or remove it",
    ),
];

#[derive(Clone, Debug)]
pub struct Rejection {
    pub code: u32,
    pub message: String,
    pub location: Option<DumpLocation>,
}

impl Rejection {
    /// The kind and the name of what the rejected statement defines.
    fn object<'a>(&self, inventory: &'a DumpInventory) -> Option<(String, &'a str)> {
        let mut statements = inventory
            .non_row_statements
            .iter()
            .map(|(statement, _)| statement);
        match &statements
            .find(|statement| Some(&statement.location) == self.location.as_ref())?
            .meaning
        {
            StatementMeaning::Create(creation) => {
                Some((creation.kind.keyword().to_lowercase(), &creation.name.name))
            }
            StatementMeaning::AlterTable(table) => Some(("table".to_owned(), &table.name)),
            _ => None,
        }
    }
}

/// One line for each rejection that is no consequence of an earlier one.
#[must_use]
pub fn describe_rejections(rejections: &[Rejection], inventory: &DumpInventory) -> String {
    let (mut rejected_names, mut lines, mut dependents) = (Vec::new(), Vec::new(), Vec::new());
    for rejection in rejections {
        let Rejection {
            code,
            message,
            location,
        } = rejection;
        let object = rejection.object(inventory);
        let is_consequence = MISSING_OBJECT_CODES.contains(code)
            && rejected_names
                .iter()
                .any(|name| message.contains(&format!(".{name}")));
        rejected_names.extend(object.as_ref().map(|(_, name)| *name));
        if is_consequence {
            dependents.extend(object.map(|(kind, name)| format!("{kind} {}", name.escape_debug())));
            continue;
        }

        let subject = object.map_or_else(
            || "a statement".to_owned(),
            |(kind, name)| format!("{kind} {}", name.escape_debug()),
        );
        let place = location
            .as_ref()
            .map_or_else(String::new, |location| format!(" in {location}"));
        let advice = ADVICE.iter().find(|(codes, _)| codes.contains(code));
        let advice = advice.map_or("correct or remove it", |(_, advice)| advice);
        lines.push(format!(
            "\n- {subject}: error {code}{place}: {message}\n  to do: {advice}"
        ));
    }
    let count = match lines.len() {
        _ if rejections.len() == MAX_REJECTIONS => "these definitions, and maybe more".to_owned(),
        1 => "one definition".to_owned(),
        count => format!("{count} definitions"),
    };
    if !dependents.is_empty() {
        lines.push(format!(
            "\nThese use them, and fail too if you only remove them: {}",
            dependents.join(", ")
        ));
    }
    format!("{count}{}", lines.concat())
}
