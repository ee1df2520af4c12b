use proptest::prelude::*;

use super::*;

fn parse_pieces(pieces: &[&[u8]]) -> Vec<XmlItem> {
    let mut reader = XmlReader::default();
    let mut items = Vec::new();
    for piece in pieces {
        reader.push(piece);
        items.extend(std::iter::from_fn(|| reader.next_item()));
    }
    items
}

/// Output as the clients of 10.11 and 11.8 print it.
const CLIENT_OUTPUT: &str = "<?xml version=\"1.0\"?>\n\n<resultset statement=\"select 1 &lt; 2\n\" \
    xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\">\n  <row>\n\t<field name=\"a\" xsi:nil=\"true\" />\n\t\
    <field name=\"a\">NULL</field>\n\t<field name=\"1 &lt; &quot;2&quot;\">l\n\u{1}&amp;lt; \u{e9}</field>\n\t<field name=\"\"></field>\n  \
    </row>\n  <row>\n\t<field name=\"a\">2</field>\n\t<field name=\"a\" xsi:nil=\"true\" />\n\t<field name=\"1\">&gt;&amp;</field>\n\t\
    <field name=\"\">x</field>\n  </row>\n</resultset>\n<?xml version=\"1.0\"?>\n\n\
    <resultset statement=\"select 1 from dual where 0\" xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"></resultset>\n";

fn expected_items() -> Vec<XmlItem> {
    let some = |text: &str| Some(text.to_owned());
    let columns = ["a", "a", "1 < \"2\"", ""].map(str::to_owned).to_vec();
    vec![
        XmlItem::Columns(columns),
        XmlItem::Row(vec![
            None,
            some("NULL"),
            some("l\n\u{1}&lt; \u{e9}"),
            some(""),
        ]),
        XmlItem::Row(vec![some("2"), None, some(">&"), some("x")]),
        XmlItem::EndOfResultSet,
        XmlItem::EndOfResultSet,
    ]
}

#[test]
fn null_order_and_every_character_survive() {
    assert_eq!(parse_pieces(&[CLIENT_OUTPUT.as_bytes()]), expected_items());
}

proptest! {
    #[test]
    fn it_does_not_matter_how_the_output_is_cut(cuts in prop::collection::vec(0..CLIENT_OUTPUT.len(), 0..8)) {
        let mut cuts = cuts;
        cuts.sort_unstable();
        let mut pieces = Vec::new();
        let mut from = 0;
        for cut in cuts {
            pieces.push(&CLIENT_OUTPUT.as_bytes()[from..cut]);
            from = cut;
        }
        pieces.push(&CLIENT_OUTPUT.as_bytes()[from..]);
        prop_assert_eq!(parse_pieces(&pieces), expected_items());
    }
}

#[test]
fn memory_holds_one_row() {
    let mut reader = XmlReader::default();
    reader.push(b"<resultset>");
    for _ in 0..10_000 {
        reader.push(b"<row><field name=\"a\">0123456789</field></row>");
        while reader.next_item().is_some() {}
    }
    assert!(
        reader.bytes.capacity() < 4096,
        "{}",
        reader.bytes.capacity()
    );
}

#[test]
fn names_and_values_are_not_normalized() {
    let raw: &[u8] = b"\xef\xbb\xbf \r\n\r\t\x00\x1b\xff'&amp;#10;&lt;/row&gt; ";
    let text = "\u{feff} \r\n\r\t\0\u{1b}\u{fffd}'&#10;</row> ";
    let output = [
        b"Note: 1 < 'a\n<resultset><row><field name=\"",
        raw,
        b"\">",
        raw,
        b"</field></row>",
    ]
    .concat();

    assert_eq!(
        parse_pieces(&Vec::from_iter(output.chunks(1))),
        [
            XmlItem::Columns(vec![text.to_owned()]),
            XmlItem::Row(vec![Some(text.to_owned())])
        ]
    );
}
