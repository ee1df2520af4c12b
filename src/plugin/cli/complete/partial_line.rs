//! Shell completion: which words are possible at the cursor of a partial command line.
//!
//! This module walks the clap command itself, because clap's parser requires a complete line, and
//! its completer knows only fixed values.

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, ArgAction, Command, CommandFactory as _, FromArgMatches as _, Parser, ValueHint};

use crate::cli::CommandLine;
use crate::flags::global::ConnectionArgs;
use crate::verbs::completion::COMPLETION_PROGRAM_NAME;

/// A word that shell completion offers, with its description.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suggestion {
    pub word: String,
    pub description: String,
}

impl Suggestion {
    pub fn new(word: impl Into<String>, description: impl Into<String>) -> Self {
        Self {
            word: word.into(),
            description: description.into(),
        }
    }
}

/// A kind of name that shell completion can offer. The names come from the kubeconfig, the API
/// server or the catalogue of findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameKind {
    Contexts,
    KubeconfigClusters,
    KubeconfigUsers,
    Namespaces,
    /// MariaDB clusters, as `NAME`, `sts/NAME` or `mariadb/NAME`.
    Clusters,
    /// Pods, as `POD` or `pod/POD`.
    Pods,
    Nodes,
    /// The codes that `explain` accepts: those of findings, and exit codes.
    ExplainCodes,
}

/// The kind of word that shell completion expects at the cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpectedWord {
    OneOf(Vec<Suggestion>),
    Names(NameKind),
    Files,
    FreeText,
}

/// What completion knows after parsing a command line up to the cursor.
#[derive(Clone, Debug)]
pub struct CursorContext {
    pub expected_word: ExpectedWord,
    /// The part of the current word that is already typed. After `--flag=`, only the value.
    pub typed_prefix: String,
    /// The connection flags that were typed before the cursor. `None` if they are invalid;
    /// completion then queries no API server.
    pub connection: Option<ConnectionArgs>,
}

/// The words of the command line that is to be completed. `None` unless kubectl, or a shell script
/// with `__complete`, started the program for completion.
#[must_use]
pub fn words_to_complete(args: &[OsString]) -> Option<Vec<String>> {
    let (program, words) = args.split_first()?;
    let words = match words.first().and_then(|word| word.to_str()) {
        _ if Path::new(program)
            .file_stem()
            .is_some_and(|name| name == COMPLETION_PROGRAM_NAME) =>
        {
            words
        }
        Some("__complete" | "__completeNoDesc") => &words[1..],
        _ => return None,
    };
    Some(
        words
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect(),
    )
}

/// The kind of name that each argument takes, by the clap id of the argument.
const NAME_KINDS_BY_ARG: &[(&str, NameKind)] = &[
    ("context", NameKind::Contexts),
    ("cluster", NameKind::KubeconfigClusters),
    ("user", NameKind::KubeconfigUsers),
    ("namespace", NameKind::Namespaces),
    ("target", NameKind::Clusters),
    ("source", NameKind::Clusters),
    ("source_namespace", NameKind::Namespaces),
    ("source_context", NameKind::Contexts),
    ("pod", NameKind::Pods),
    ("on", NameKind::Pods),
    ("to", NameKind::Pods),
    ("expected_primary", NameKind::Pods),
    ("ignore_replica", NameKind::Pods),
    ("node", NameKind::Nodes),
    ("code", NameKind::ExplainCodes),
];

/// The clap ids of the arguments that take free text, for which completion suggests nothing.
#[cfg(test)]
const FREE_TEXT_ARGS: &[&str] = &[
    "client",
    "accept_data_loss",
    "words",
    "watch_for",
    "memory",
    "cpu",
    "secret",
    "pattern",
    "port",
    "current_replicas",
    "client_name",
    "session_ids",
    "idle_in_transaction",
    "database",
    "table",
    "into",
    "name",
    "cron",
    "logs_cron",
    "storage",
    "keep",
    "free",
    "time_zone",
    "storage_class",
    "verify_cron",
    "verify_size",
    "s3_ca_from",
    "s3_secret",
    "s3_service_account",
    "rclone_image",
    "exporter_image",
    "labels",
    "s3_region",
    "s3_endpoint",
    "source_password_from",
    "snapshot_class",
    "db_user",
    "container",
    "grep",
    "since",
    "since_time",
    "tail",
    "execute",
    "account",
    "image",
    "impersonate",
    "impersonate_groups",
    "impersonate_uid",
    "insecure_skip_tls_verify",
    "drain",
    "max_lag",
    "partition",
    "password_from",
    "pod_timeout",
    "replicas",
    "request_timeout",
    "selector",
    "server",
    "size",
    "timeout",
    "tls_server_name",
    "to_time",
    "token",
    "verbosity",
    "wishes",
    "zone",
];

#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct ConnectionParser {
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Parses the words after the program's name. The last word is the one under the cursor.
#[must_use]
pub fn parse_to_cursor(words: &[String]) -> CursorContext {
    let mut command = CommandLine::command();
    command.build();
    let (last, before) = words
        .split_last()
        .map_or(("", words), |(last, before)| (last.as_str(), before));

    let mut parser = PartialLineParser {
        command: &command,
        pending_flag: None,
        flags: Vec::new(),
        positional_count: 0,
        is_after_double_dash: false,
    };
    for word in before {
        parser.parse_word(word);
    }

    let (expected_word, prefix) = parser.expected_at_cursor(last);
    CursorContext {
        expected_word,
        typed_prefix: prefix.to_owned(),
        connection: parser.connection_args(),
    }
}

/// The state of parsing a partial command line, word by word.
struct PartialLineParser<'a> {
    command: &'a Command,
    /// The flag that was just parsed, if it still needs the next word as its value.
    pending_flag: Option<&'a Arg>,
    /// The flags that were parsed so far, each with its value if it has one.
    flags: Vec<(&'a Arg, Option<String>)>,
    positional_count: usize,
    /// Whether `--` was parsed, after which every word is a positional argument.
    is_after_double_dash: bool,
}

impl<'a> PartialLineParser<'a> {
    fn parse_word(&mut self, word: &str) {
        if let Some(flag) = self.pending_flag.take() {
            self.flags.push((flag, Some(word.to_owned())));
        } else if !self.is_after_double_dash && word == "--" {
            self.is_after_double_dash = true;
        } else if let Some(long) = word
            .strip_prefix("--")
            .filter(|_| !self.is_after_double_dash)
        {
            self.parse_long_flag(long);
        } else if let Some(shorts) = word
            .strip_prefix('-')
            .filter(|shorts| !self.is_after_double_dash && !shorts.is_empty())
        {
            self.parse_short_flags(shorts);
        } else if let Some(subcommand) = self.find_subcommand(word) {
            self.command = subcommand;
        } else {
            self.positional_count += 1;
        }
    }

    fn find_subcommand(&self, word: &str) -> Option<&'a Command> {
        if self.positional_count > 0 {
            None
        } else {
            self.command.find_subcommand(word)
        }
    }

    fn parse_long_flag(&mut self, text: &str) {
        let (name, value) = text
            .split_once('=')
            .map_or((text, None), |(name, value)| (name, Some(value.to_owned())));
        if let Some(flag) = self.find_long_flag(name) {
            self.record_flag(flag, value);
        }
    }

    /// Parses short flags such as `-A`, `-Al app=db`, `-nshop` or `-n=shop`.
    fn parse_short_flags(&mut self, text: &str) {
        for (at, letter) in text.char_indices() {
            let Some(flag) = self
                .command
                .get_arguments()
                .find(|arg| arg.get_short() == Some(letter))
            else {
                return;
            };

            if takes_value(flag) {
                let rest = &text[at + letter.len_utf8()..];
                let value = rest.strip_prefix('=').unwrap_or(rest);
                return self.record_flag(flag, Some(value.to_owned()).filter(|_| !rest.is_empty()));
            }
            self.record_flag(flag, None);
        }
    }

    fn record_flag(&mut self, flag: &'a Arg, value: Option<String>) {
        if value.is_none() && takes_value(flag) && !flag.is_require_equals_set() {
            self.pending_flag = Some(flag);
        } else {
            self.flags.push((flag, value));
        }
    }

    fn find_long_flag(&self, name: &str) -> Option<&'a Arg> {
        self.command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(name))
    }

    fn expected_at_cursor<'w>(&self, word: &'w str) -> (ExpectedWord, &'w str) {
        if let Some(flag) = self.pending_flag {
            return (expected_value(flag), word);
        }

        if word.starts_with('-') && !self.is_after_double_dash {
            return match word
                .strip_prefix("--")
                .and_then(|long| long.split_once('='))
            {
                Some((name, prefix)) => (
                    self.find_long_flag(name)
                        .map_or(ExpectedWord::FreeText, expected_value),
                    prefix,
                ),
                None => (ExpectedWord::OneOf(self.remaining_flags()), word),
            };
        }

        if self.positional_count == 0 && self.command.has_subcommands() {
            return (
                ExpectedWord::OneOf(subcommand_suggestions(self.command)),
                word,
            );
        }

        // The last positional may take many values.
        let positionals: Vec<&Arg> = self.command.get_positionals().collect();
        let takes_many = |arg: &&&Arg| matches!(arg.get_action(), ArgAction::Append);
        let next = positionals
            .get(self.positional_count)
            .or_else(|| positionals.last().filter(takes_many));
        (
            next.map_or(ExpectedWord::FreeText, |arg| expected_value(arg)),
            word,
        )
    }

    /// Suggestions for the flags that can still be added to the command line.
    fn remaining_flags(&self) -> Vec<Suggestion> {
        let is_single_use =
            |arg: &Arg| !matches!(arg.get_action(), ArgAction::Append | ArgAction::Count);
        let is_given = |arg: &Arg| {
            self.flags
                .iter()
                .any(|(flag, _)| flag.get_id() == arg.get_id())
        };

        let remaining = self
            .command
            .get_arguments()
            .filter(|arg| !arg.is_hide_set())
            .filter(|arg| !is_single_use(arg) || !is_given(arg));
        remaining
            .filter_map(|arg| {
                Some(Suggestion::new(
                    format!("--{}", arg.get_long()?),
                    first_help_line(arg.get_help()),
                ))
            })
            .collect()
    }

    /// The connection flags among the flags parsed so far.
    fn connection_args(&self) -> Option<ConnectionArgs> {
        let connection_command = ConnectionParser::command();
        let is_connection_flag = |flag: &Arg| {
            connection_command
                .get_arguments()
                .any(|arg| arg.get_id() == flag.get_id())
        };

        let words = self
            .flags
            .iter()
            .filter(|(flag, _)| is_connection_flag(flag))
            .filter_map(|(flag, value)| {
                let long = flag.get_long()?;
                Some(
                    value
                        .as_ref()
                        .map_or_else(|| format!("--{long}"), |value| format!("--{long}={value}")),
                )
            });

        let matches = connection_command
            .clone()
            .try_get_matches_from(words)
            .ok()?;
        ConnectionParser::from_arg_matches(&matches)
            .ok()
            .map(|parsed| parsed.connection)
    }
}

fn takes_value(flag: &Arg) -> bool {
    flag.get_action().takes_values()
}

fn subcommand_suggestions(command: &Command) -> Vec<Suggestion> {
    let shown = command.get_subcommands().filter(|verb| !verb.is_hide_set());
    shown
        .map(|verb| Suggestion::new(verb.get_name(), first_help_line(verb.get_about())))
        .collect()
}

fn expected_value(arg: &Arg) -> ExpectedWord {
    let possible: Vec<Suggestion> = (arg.get_possible_values().iter())
        .filter(|value| !value.is_hide_set())
        .map(|value| Suggestion::new(value.get_name(), first_help_line(value.get_help())))
        .collect();
    if !possible.is_empty() {
        return ExpectedWord::OneOf(possible);
    }

    if !matches!(arg.get_value_hint(), ValueHint::Unknown | ValueHint::Other) {
        return ExpectedWord::Files;
    }

    NAME_KINDS_BY_ARG
        .iter()
        .find(|(id, _)| arg.get_id() == id)
        .map_or(ExpectedWord::FreeText, |(_, names)| {
            ExpectedWord::Names(*names)
        })
}

fn first_help_line(text: Option<&clap::builder::StyledStr>) -> String {
    text.map(ToString::to_string)
        .unwrap_or_default()
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}
