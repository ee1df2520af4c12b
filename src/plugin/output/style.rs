//! Colours. Text carries a [`TextStyle`], which becomes escape codes only here.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use anstyle::{AnsiColor, Style};

use diagnose::report::finding::Severity;

use crate::flags::global::ColourMode;

/// The role of a piece of text, which decides its colour. No information is conveyed by colour
/// alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStyle {
    Plain,
    /// A heading of a table or a block.
    Heading,
    Good,
    Info,
    Warning,
    Error,
    /// Unknown or secondary information.
    Faint,
    /// A command for the user to type.
    Command,
}

impl TextStyle {
    const fn ansi_style(self) -> Style {
        let style = Style::new();
        match self {
            Self::Plain => style,
            Self::Heading => style.bold(),
            Self::Good => style.fg_color(Some(anstyle::Color::Ansi(AnsiColor::Green))),
            Self::Info => style.fg_color(Some(anstyle::Color::Ansi(AnsiColor::Blue))),
            Self::Warning => style.fg_color(Some(anstyle::Color::Ansi(AnsiColor::Yellow))),
            Self::Error => style
                .fg_color(Some(anstyle::Color::Ansi(AnsiColor::Red)))
                .bold(),
            Self::Faint => style.dimmed(),
            Self::Command => style.fg_color(Some(anstyle::Color::Ansi(AnsiColor::Cyan))),
        }
    }

    /// Wraps `text` in the escape codes of this style, if `use_colour` is set.
    #[must_use]
    pub fn paint(self, text: &str, use_colour: bool) -> String {
        let style = self.ansi_style();
        if use_colour && !text.is_empty() && style != Style::new() {
            format!("{style}{text}{style:#}")
        } else {
            text.to_owned()
        }
    }
}

impl From<Severity> for TextStyle {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Info => Self::Info,
            Severity::Warning => Self::Warning,
            Severity::Error => Self::Error,
        }
    }
}

/// Whether to use colours on an output stream. The `--color` flag decides first, then the
/// environment variables. Otherwise, colours are used if the stream is a terminal.
#[must_use]
pub fn should_use_colour(
    flag: ColourMode,
    env: &BTreeMap<String, String>,
    is_terminal: bool,
) -> bool {
    let is_set = |name: &str| env.get(name).is_some_and(|value| !value.is_empty());
    match flag {
        ColourMode::Always => true,
        ColourMode::Never => false,
        ColourMode::Auto if is_set("NO_COLOR") => false,
        ColourMode::Auto if is_set("CLICOLOR_FORCE") => env["CLICOLOR_FORCE"] != "0",
        ColourMode::Auto => is_terminal && env.get("TERM").is_none_or(|term| term != "dumb"),
    }
}
