use super::*;

fn render_table(width: u16, has_headers: bool) -> String {
    let columns = [
        Column {
            header: "POD",
            drop_priority: 0,
        },
        Column {
            header: "STATE",
            drop_priority: 1,
        },
        Column {
            header: "NODE",
            drop_priority: 2,
        },
    ];
    let row = |cells: [&str; 3]| cells.map(Span::plain).to_vec();
    let mut out = StyledText::new(Some(width)).with_headers(has_headers);
    out.push_table(
        &columns,
        &[row(["db-0", "Synced", "a-node"]), row(["db-10", "", "b"])],
    );
    out.to_terminal_string(false)
}

#[test]
fn a_table_is_aligned_and_has_no_trailing_blanks() {
    assert_eq!(
        render_table(80, true),
        "POD    STATE   NODE\ndb-0   Synced  a-node\ndb-10          b\n"
    );
    assert_eq!(
        render_table(80, false),
        "db-0   Synced  a-node\ndb-10          b\n"
    );
}

#[test]
fn a_narrow_terminal_loses_the_dispensable_columns_first() {
    assert_eq!(
        render_table(20, true),
        "POD    STATE\ndb-0   Synced\ndb-10\n"
    );
    assert_eq!(render_table(3, true), "POD\ndb-0\ndb-10\n");
}

#[test]
fn foreign_text_does_not_drive_the_terminal() {
    let mut out = StyledText::new(Some(80));
    out.push_wrapped(
        vec![Span::plain("- ")],
        TextStyle::Plain,
        "a\u{1b}[31mred\nb\r\u{7}c",
    );
    assert_eq!(out.to_terminal_string(false), "- a [31mred\n  b  c\n");
}

#[test]
fn a_quoted_command_is_never_broken_across_lines() {
    assert_eq!(
        wrap_text("then run (`kubectl mariadb rebuild db-1`). Or not", 20),
        ["then run", "(`kubectl mariadb rebuild db-1`).", "Or not"]
    );
}

#[test]
fn long_text_hangs_under_its_start_and_words_stay_whole() {
    let mut out = StyledText::new(Some(30));
    out.push_wrapped(
        vec![Span::plain("error  ")],
        TextStyle::Plain,
        "one two three four five a-very-long-word-that-does-not-fit six",
    );
    assert_eq!(
        out.to_terminal_string(false),
        "error  one two three four five\n       a-very-long-word-that-does-not-fit\n       six\n"
    );
}
