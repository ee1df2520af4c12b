//! The arguments that several commands have with the same help. The page explains them once.

use bed::testing::markdown::render_table;
use clap::{Arg, Command};

/// An argument of fewer commands is explained with each of them.
const MIN_COMMANDS: usize = 3;
/// The table lists the commands of an argument up to this number.
const MAX_LISTED_COMMANDS: usize = 8;

#[derive(PartialEq)]
struct ArgumentHelp {
    syntax: String,
    meaning: String,
}

impl ArgumentHelp {
    fn of(arg: &Arg) -> Self {
        let short = arg.get_short().map(|short| format!("-{short}, "));
        let mut meaning = arg.get_help().map(ToString::to_string).unwrap_or_default();
        if arg.get_action().takes_values() {
            if let [default] = arg.get_default_values()
                && !arg.is_hide_default_value_set()
            {
                meaning.push_str(&format!(" [default: {}]", default.display()));
            }
            let values = arg.get_possible_values();
            let names: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
            if !names.is_empty() {
                meaning.push_str(&format!(" [possible values: {}]", names.join(", ")));
            }
        }
        Self {
            syntax: format!("{}{arg}", short.unwrap_or_default()),
            meaning,
        }
    }
}

/// Each shared argument with the names of its commands, the most common first.
pub struct SharedArguments(Vec<(ArgumentHelp, Vec<&'static str>)>);

impl SharedArguments {
    pub fn find<'c>(commands: impl Iterator<Item = (&'static str, &'c Command)>) -> Self {
        let mut arguments: Vec<(ArgumentHelp, Vec<&str>)> = Vec::new();
        for (name, command) in commands {
            let own = command
                .get_arguments()
                .filter(|arg| !arg.is_hide_set() && arg.get_id() != "help");
            for help in own.map(ArgumentHelp::of) {
                match arguments.iter_mut().find(|(known, _)| *known == help) {
                    Some((_, names)) => names.push(name),
                    None => arguments.push((help, vec![name])),
                }
            }
        }
        arguments.retain(|(_, names)| names.len() >= MIN_COMMANDS);
        arguments.sort_by_key(|(_, names)| std::cmp::Reverse(names.len()));
        Self(arguments)
    }

    pub fn contains(&self, arg: &Arg) -> bool {
        let help = ArgumentHelp::of(arg);
        self.0.iter().any(|(shared, _)| *shared == help)
    }

    pub fn render_table(&self) -> String {
        let lines = self.0.iter().map(|(help, names)| {
            let mut argument = format!("`{}`", help.syntax);
            if names.len() <= MAX_LISTED_COMMANDS {
                argument.push_str(&format!(" of `{}`", names.join("`, `")));
            }
            vec![argument, help.meaning.clone()]
        });
        render_table(&["argument", "meaning"], lines)
    }

    /// The paragraph that names the shared options of `command`; empty if it has none.
    pub fn render_reference(&self, command: &Command) -> String {
        let flags: Vec<String> = command
            .get_arguments()
            .filter(|arg| self.contains(arg))
            .filter_map(|arg| Some(format!("`--{}`", arg.get_long()?)))
            .collect();
        if flags.is_empty() {
            return String::new();
        }
        format!(
            "\n[Shared options](#shared-options): {}\n",
            flags.join(", ")
        )
    }
}
