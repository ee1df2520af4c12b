use super::*;

#[test]
fn a_log_has_no_control_characters() {
    let raw_log = "\u{1b}[31mred\u{1b}[0m \u{1b}]0;title\u{7}bell\u{7} back\u{8}\r\u{202e}over\u{9b}2J\nnext\ttab";
    let Fact::Known(text) = sanitize_log(raw_log) else {
        panic!("no log")
    };
    assert_eq!(text.lines().count(), 2);
    assert!(
        text.starts_with("red ") && text.ends_with("next tab"),
        "{text:?}"
    );
    assert!(
        text.chars()
            .all(|c| c == '\n' || !(c.is_control() || is_invisible(c))),
        "{text:?}"
    );
    assert!(!text.contains("title"), "{text:?}");
}

#[test]
fn a_lost_log_is_no_log() {
    assert!(
        sanitize_log("unable to retrieve container logs for containerd://0123")
            .as_result()
            .is_err()
    );
}
