//! The help of `-h`, which fits one screen. `--help` has all of it.

use clap::{Arg, Command};

use super::command_groups::groups_with_commands;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

/// The line below it is for the prompt.
pub(super) const MAX_LINES: usize = 23;
const NAME_WIDTH: usize = 24;

/// `command` is one of a built tree, so that it knows its whole name.
pub(super) fn render_short_help(command: &Command, width: u16) -> StyledText {
    let mut out = StyledText::new(Some(width));
    let about = command.get_about().map(ToString::to_string);
    out.push_wrapped(Vec::new(), TextStyle::Plain, &about.unwrap_or_default());
    out.end_line();
    let usage = command.clone().render_usage().to_string();
    out.push_wrapped(Vec::new(), TextStyle::Plain, &usage);
    out.end_line();

    let mut footer = out.empty_copy();
    footer.end_line();
    let name = command.get_bin_name().unwrap_or_default();
    footer.push_line(TextStyle::Plain, format!("All of the help: {name} --help"));

    if command.has_subcommands() {
        for (heading, names) in groups_with_commands(command) {
            let heading = Span::new(TextStyle::Heading, format!("{heading:<NAME_WIDTH$}"));
            out.push_wrapped(vec![heading], TextStyle::Plain, &names.join(", "));
        }
    } else {
        let flags =
            Vec::from_iter(command.get_arguments().filter(|arg| {
                !arg.is_positional() && !arg.is_hide_set() && arg.get_id() != "help"
            }));
        let room = MAX_LINES - out.height() - footer.height();
        let lists = (0..=flags.len())
            .rev()
            .map(|count| render_flags(&flags, count, &out));
        let list = lists.into_iter().find(|list| list.height() <= room);
        list.into_iter().for_each(|list| out.append(list));
    }
    out.append(footer);
    out
}

/// Describes the first `count` flags by the first clause of their help, and only names the others.
fn render_flags(flags: &[&Arg], count: usize, like: &StyledText) -> StyledText {
    let mut out = like.empty_copy();
    let (described, named) = flags.split_at(count);
    for flag in described {
        let short = flag.get_short().map(|short| format!("-{short}, "));
        let name = format!("{}{flag}", short.unwrap_or_default());
        let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
        let clause = help.split(';').next().unwrap_or_default();
        let clause = clause.split(" [default").next().unwrap_or_default();
        let name = Span::new(TextStyle::Heading, format!("  {name:<NAME_WIDTH$} "));
        out.push_wrapped(vec![name], TextStyle::Plain, clause);
    }

    let names = named
        .iter()
        .filter_map(|flag| Some(format!("--{}", flag.get_long()?)));
    if !named.is_empty() {
        out.push_wrapped(
            vec![Span::plain("  Also: ")],
            TextStyle::Plain,
            &Vec::from_iter(names).join(", "),
        );
    }
    out
}
