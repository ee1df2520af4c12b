//! A live screen, updated in place: only lines that differ are written, in one piece, so that
//! nothing flickers.
//!
//! It is drawn on the terminal's alternate screen. When it ends, the last state is printed on the
//! normal screen, where it can be read and copied.

#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, Ordering};

use api::process::progress::ScreenInUse;

use super::silence::take_screen;

/// Escape codes that switch to the alternate screen, hide the cursor, and cut long lines instead of
/// wrapping them.
const ENTER_LIVE_SCREEN_CODES: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";

const LEAVE_LIVE_SCREEN_CODES: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// Escape codes that begin and end a synchronized update. Terminals that support it show everything
/// in between at once.
const SYNC_BEGIN_AND_END_CODES: [&str; 2] = ["\x1b[?2026h", "\x1b[?2026l"];

/// The number of lines to assume if the terminal reports no size.
const DEFAULT_HEIGHT: u16 = 24;

/// Whether this process shows a live screen. It is global because the panic hook cannot reach the
/// [`LiveScreen`].
static IS_LIVE_SCREEN_SHOWN: AtomicBool = AtomicBool::new(false);

/// Returns the escape codes that restore the normal screen, or an empty string if no live screen is
/// shown. Use it instead of [`LiveScreen::leave`] when the process is about to exit.
pub(super) fn screen_restore_codes_for_exit() -> &'static str {
    if IS_LIVE_SCREEN_SHOWN.load(Ordering::Relaxed) {
        LEAVE_LIVE_SCREEN_CODES
    } else {
        ""
    }
}

/// The lines that the live screen currently shows.
#[derive(Debug, Default)]
pub struct LiveScreen {
    lines: Vec<String>,
    is_active: bool,
    screen: Option<ScreenInUse>,
}

impl LiveScreen {
    /// Returns the terminal output that changes the screen to show `text`. If the text is too tall,
    /// lines are dropped, but never the last one.
    pub fn render_update(&mut self, text: &str, height: Option<u16>) -> String {
        let lines = fit_to_height(text, height);
        let mut out = String::from(SYNC_BEGIN_AND_END_CODES[0]);
        if !self.is_active {
            IS_LIVE_SCREEN_SHOWN.store(true, Ordering::Relaxed);
            self.screen = Some(take_screen());
            out.push_str(ENTER_LIVE_SCREEN_CODES);
        }
        if self.lines.is_empty() {
            out.push_str("\x1b[2J");
        }

        for (row, line) in lines
            .iter()
            .enumerate()
            .filter(|(row, line)| self.lines.get(*row) != Some(*line))
        {
            // Erase before writing: erasing after a line as wide as the screen would remove its
            // last character.
            out.push_str(&format!("\x1b[{};1H\x1b[2K{line}", row + 1));
        }
        if self.lines.len() > lines.len() {
            out.push_str(&format!("\x1b[{};1H\x1b[J", lines.len() + 1));
        }
        out.push_str(SYNC_BEGIN_AND_END_CODES[1]);

        let has_changed = !self.is_active || self.lines != lines;
        self.is_active = true;
        self.lines = lines;
        if has_changed { out } else { String::new() }
    }

    /// Forgets what is on the screen, so that the next update redraws everything.
    pub fn invalidate(&mut self) {
        self.lines.clear();
        // The program that was in the foreground meanwhile has used the normal screen.
        self.is_active = false;
    }

    /// Returns the escape codes that restore the normal screen.
    pub fn leave(&mut self) -> &'static str {
        IS_LIVE_SCREEN_SHOWN.store(false, Ordering::Relaxed);
        self.screen = None;
        if std::mem::take(&mut self.is_active) {
            LEAVE_LIVE_SCREEN_CODES
        } else {
            ""
        }
    }
}

/// The lines of `text` that fit in `height`. The last line is always kept.
fn fit_to_height(text: &str, height: Option<u16>) -> Vec<String> {
    let room = usize::from(height.unwrap_or(DEFAULT_HEIGHT)).max(3);
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();

    if lines.len() > room {
        let last = lines.pop().unwrap_or_default();
        let hidden = lines.len() - (room - 2);
        lines.truncate(room - 2);
        lines.push(format!(
            "… {hidden} more lines: enlarge the window, or select fewer clusters"
        ));
        lines.push(last);
    }

    lines
}
