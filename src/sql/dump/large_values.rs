//! Sends large binary values in pieces. A server holds about six copies of a statement, so a BLOB of
//! 14 MB in hexadecimal takes 170 MB as a literal, and under 50 MB through a variable.

use std::ops::Range;

use super::DumpStatement;

const MIN_LITERAL_BYTES: usize = 2 << 20;
/// Each piece copies the value so far, so their number is fixed.
const PIECE_COUNT: usize = 16;

/// The large `0x…` literals that are whole values of the rows of an `INSERT`.
fn find_literals(insert: &DumpStatement) -> Vec<Range<usize>> {
    if insert.text.len() < MIN_LITERAL_BYTES {
        return Vec::new();
    }
    let large = insert.tokens().filter(|it| {
        it.bytes.len() >= MIN_LITERAL_BYTES
            && it.bytes.len() % 2 == 0
            && it.bytes.starts_with(b"0x")
    });
    let is_whole = |it: &Range<usize>| {
        matches!(insert.text[..it.start].trim_ascii_end(), [.., b'(' | b','])
            && matches!(insert.text[it.end..].trim_ascii_start(), [b')' | b',', ..])
    };
    large.map(|it| it.span()).filter(is_whole).collect()
}

/// The size of a statement that costs a server as much memory as `insert` does in pieces, together
/// with a backup that reads such a row meanwhile.
pub(crate) fn effective_size(insert: &DumpStatement) -> usize {
    let in_pieces: usize = find_literals(insert).iter().map(Range::len).sum();
    insert.text.len() - in_pieces + in_pieces * 3 / 7
}

pub struct PiecewiseValue {
    pub literal: Range<usize>,
    pub variable: String,
    pub assignments: Vec<String>,
}

pub fn split_large_values(insert: &DumpStatement) -> impl Iterator<Item = PiecewiseValue> {
    find_literals(insert)
        .into_iter()
        .enumerate()
        .map(|(index, literal)| {
            let variable = format!("@kubectl_mariadb_value{index}");
            let digits = &insert.text[literal.start + 2..literal.end];
            let pieces = digits
                .chunks(digits.len().div_ceil(2 * PIECE_COUNT) * 2)
                .enumerate();
            let assignments = pieces
                .map(
                    |(position, piece)| match (position, String::from_utf8_lossy(piece)) {
                        (0, piece) => format!("SET {variable} = X'{piece}'"),
                        // Beyond max_allowed_packet, CONCAT gives NULL. The subquery makes that an error.
                        (_, piece) => format!(
                            "SET {variable} = IFNULL(CONCAT({variable}, X'{piece}'), (SELECT 1 \
                             UNION SELECT 2))"
                        ),
                    },
                )
                .collect();
            PiecewiseValue {
                literal,
                variable,
                assignments,
            }
        })
}
