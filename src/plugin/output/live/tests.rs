use super::*;

#[test]
fn only_what_differs_is_written_and_nothing_when_nothing_does() {
    let mut live = LiveScreen::default();
    let first = live.render_update("one\ntwo\nthree\n", Some(10));
    assert!(
        first.contains(ENTER_LIVE_SCREEN_CODES)
            && first.contains("\x1b[2J")
            && first.contains("\x1b[3;1H\x1b[2Kthree"),
        "{first:?}"
    );
    assert_eq!(live.render_update("one\ntwo\nthree\n", Some(10)), "");
    assert_eq!(
        live.render_update("one\n2\nthree\n", Some(10)),
        "\x1b[?2026h\x1b[2;1H\x1b[2K2\x1b[?2026l"
    );
    assert_eq!(
        live.render_update("one\n", Some(10)),
        "\x1b[?2026h\x1b[2;1H\x1b[J\x1b[?2026l"
    );
    assert_eq!(live.leave(), LEAVE_LIVE_SCREEN_CODES);
    assert_eq!(live.leave(), "");
}

#[test]
fn after_a_change_of_size_all_is_written_again() {
    let mut live = LiveScreen::default();
    live.render_update("one\ntwo\n", Some(10));
    live.invalidate();
    assert!(
        live.render_update("one\ntwo\n", Some(10))
            .contains("\x1b[2J\x1b[1;1H\x1b[2Kone")
    );
}

#[test]
fn a_low_window_shows_the_beginning_and_the_last_line() {
    assert_eq!(
        fit_to_height("1\n2\n3\n4\n5\nkeys", Some(4)),
        [
            "1",
            "2",
            "… 3 more lines: enlarge the window, or select fewer clusters",
            "keys"
        ]
    );
    assert_eq!(fit_to_height("1\n2\nkeys", Some(3)).len(), 3);
}
