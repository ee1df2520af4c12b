use super::*;

#[test]
fn lines_and_characters_may_span_pieces() {
    let mut splitter = LineSplitter::default();
    let bytes = "one\r\ngrün\tx\n\nlast".as_bytes();

    let lines: Vec<String> = bytes.chunks(1).flat_map(|it| splitter.split(it)).collect();

    assert_eq!(lines, ["one", "grün\tx", ""]);
    assert_eq!(splitter.finish(), Ok(Some(vec!["last".to_owned()])));
    assert_eq!(splitter.finish(), Ok(None));
}

#[test]
fn a_line_cannot_drive_the_terminal() {
    let lines = LineSplitter::default().split(b"\x1b[2Ja\x1b]0;title\x07b\rc\x08\xff\n");

    assert!(lines[0].starts_with("ab c"), "{lines:?}");
    assert!(!lines[0].contains(char::is_control), "{lines:?}");
}

#[test]
fn a_long_line_is_cut_and_not_stored() {
    let mut splitter = LineSplitter::default();
    for _ in 0..10 {
        assert!(splitter.split(&vec![b'x'; MAX_LINE_BYTES]).is_empty());
    }
    assert_eq!(splitter.partial.len(), MAX_LINE_BYTES + 1);

    let lines = splitter.split(b"\nnext\n");
    assert_eq!(lines[0], "x".repeat(MAX_LINE_BYTES) + CUT_LINE_SUFFIX);
    assert_eq!(lines[1], "next");
}

#[test]
fn the_message_about_a_lost_log_is_no_line() {
    let mut splitter = LineSplitter::default();
    splitter.split(b"unable to retrieve container logs for containerd://0123");

    assert!(splitter.finish().is_err());
}
