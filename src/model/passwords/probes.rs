//! The logins in the command of a probe or an exporter.

use super::ProbeKind;
use super::environment::ContainerEnvironment;
use crate::containers::image_profile::ImageProfile;
use crate::kubernetes::json::items;

/// The command of an exec probe that fails if its login is denied.
pub(super) struct ProbeScript {
    pub kind: ProbeKind,
    pub text: String,
}

/// The value of an option in a shell command.
pub(super) enum ShellValue<'a> {
    Variable(&'a str),
    File(&'a str),
    Text(&'a str),
}

const CLIENTS: [&str; 4] = ["mariadb", "mysql", "mariadb-admin", "mysqladmin"];

const fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// The exec probes of a container, each with the mounted scripts that it runs.
pub(super) fn find_probe_scripts(environment: &mut ContainerEnvironment) -> Vec<ProbeScript> {
    let scripts = ProbeKind::ALL.into_iter().map(|kind| {
        let probe = &environment.container[format!("{}Probe", kind.name())];
        let words = items(&probe["exec"]["command"]).iter();
        let command = Vec::from_iter(words.filter_map(|it| it.as_str())).join(" ");
        let mut text = command.clone();
        for path in command.split_whitespace().filter(|it| it.ends_with(".sh")) {
            text.push('\n');
            text.push_str(environment.file(path).known_text().unwrap_or(""));
        }
        ProbeScript { kind, text }
    });
    scripts.filter(|it| !it.only_pings()).collect()
}

/// Whether the command of a probe shows that it fails with a wrong root password.
#[must_use]
pub fn command_needs_password(command: &str, profile: &ImageProfile) -> bool {
    let script = ProbeScript {
        kind: ProbeKind::Liveness,
        text: command.to_owned(),
    };
    let mut marks = profile.root_probe_scripts.iter().chain(&["_ROOT_PASSWORD"]);
    !script.only_pings() && marks.any(|it| command.contains(it))
}

impl ProbeScript {
    pub(crate) fn has_word(&self, word: &str) -> bool {
        self.text
            .split(|c| !is_name_character(c))
            .any(|it| it == word)
    }

    /// `mariadb-admin ping` also succeeds if access is denied.
    fn only_pings(&self) -> bool {
        let other_checks = [
            "status", "grep", "alive", "SELECT", "select", "SHOW", "show",
        ];
        self.has_word("ping") && !other_checks.iter().any(|it| self.has_word(it))
    }

    /// The rest of the first line that runs a client.
    pub(crate) fn client_arguments(&self) -> Option<&str> {
        let mut lines = self
            .text
            .lines()
            .filter(|it| !it.trim_start().starts_with('#'));
        lines.find_map(|line| {
            let (_, arguments) = CLIENTS
                .iter()
                .find_map(|it| line.split_once(&format!("{it} ")))?;
            arguments.split(['|', ';']).next()
        })
    }

    pub fn user(&self) -> Option<ShellValue<'_>> {
        find_option(
            self.client_arguments()?,
            &["--user=", "--user ", "-u ", "-u"],
        )
    }

    pub fn password(&self) -> Option<ShellValue<'_>> {
        find_option(self.client_arguments()?, &["--password=", "-p"])
            .or_else(|| find_option(&self.text, &["MYSQL_PWD="]))
    }
}

/// The value after the first of `prefixes` with which a word of `command` begins.
pub(super) fn find_option<'a>(command: &'a str, prefixes: &[&str]) -> Option<ShellValue<'a>> {
    let mut matches = prefixes.iter().flat_map(|it| command.match_indices(*it));
    let (at, prefix) =
        matches.find(|(at, _)| *at == 0 || command[..*at].ends_with([' ', '\n', '"']))?;
    let value = &command[at + prefix.len()..];
    let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''));
    let value = value.trim_start_matches(['"', '\'']);

    if let Some(rest) = ["$(cat ", "$(<"]
        .iter()
        .find_map(|it| value.strip_prefix(it))
    {
        let path = rest.split(')').next()?.trim_matches([' ', '"', '\'']);
        return path.starts_with('/').then_some(ShellValue::File(path));
    }
    if let Some(rest) = value.strip_prefix('$') {
        let mut names = rest
            .trim_start_matches(['{', '('])
            .split(|c| !is_name_character(c));
        return names.next().map(ShellValue::Variable);
    }
    let is_end = |c: char| quote.map_or(c.is_whitespace() || c == '"' || c == ';', |it| it == c);
    let text = value.split(is_end).next()?;
    (!text.is_empty() && !text.contains(['$', '`', '\\'])).then_some(ShellValue::Text(text))
}
