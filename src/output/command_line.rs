//! Commands to type, as a shell takes them.

mod grammar;

use crate::cli::global::ConnectionArgs;
use crate::decide::finding::NextCommand;
use crate::model::secret_key::SecretKey;

const PLUGIN: &str = "kubectl mariadb";

/// Quoted in messages as names, not as commands to run.
const MENTIONED_BY_NAME: &[&str] = &[PLUGIN, "kubectl mariadb stop"];

/// The connection flags the user gave, to be given again in every command we print. Never the token.
#[derive(Clone, Debug, Default)]
pub struct OwnFlags {
    flags: Vec<String>,
    /// The value of `-n`.
    namespace: Option<String>,
    /// The command reads all namespaces.
    everywhere: bool,
    /// Only our own commands know this one.
    password_from: Option<String>,
}

impl OwnFlags {
    /// `password_from` is the name of a Secret, no secret. `everywhere`: the command reads all namespaces, so each printed command must
    /// name one.
    #[must_use]
    pub fn new(
        connection: &ConnectionArgs,
        password_from: Option<&SecretKey>,
        everywhere: bool,
    ) -> Self {
        let ConnectionArgs {
            kubeconfig,
            context,
            cluster,
            user,
            namespace,
            impersonate,
            impersonate_groups,
            impersonate_uid,
            token: _,
            server,
            tls_server_name,
            insecure_skip_tls_verify,
            certificate_authority,
            client_certificate,
            client_key,
            request_timeout: _,
            verbosity: _,
            log: _,
        } = connection;
        let path = |path: &Option<std::path::PathBuf>| {
            path.as_ref().map(|path| path.display().to_string())
        };
        let mut flags = Vec::new();
        let mut give = |flag: &str, value: Option<String>| {
            flags.extend(value.map(|value| [flag.to_owned(), value]));
        };
        give("--kubeconfig", path(kubeconfig));
        give("--context", context.clone());
        give("--cluster", cluster.clone());
        give("--user", user.clone());
        give("--as", impersonate.clone());
        impersonate_groups
            .iter()
            .for_each(|group| give("--as-group", Some(group.clone())));
        give("--as-uid", impersonate_uid.clone());
        give("--server", server.clone());
        give("--tls-server-name", tls_server_name.clone());
        give("--certificate-authority", path(certificate_authority));
        give("--client-certificate", path(client_certificate));
        give("--client-key", path(client_key));
        let insecure =
            insecure_skip_tls_verify.map(|skip| format!("--insecure-skip-tls-verify={skip}"));
        let flags = flags.into_iter().flatten().chain(insecure).collect();
        let password_from = password_from.map(ToString::to_string);
        Self {
            flags,
            namespace: namespace.clone(),
            everywhere,
            password_from,
        }
    }

    /// A line for the user's shell about a cluster of `namespace`.
    #[must_use]
    pub fn line(&self, command: &NextCommand, namespace: &str) -> String {
        debug_assert!(
            grammar::is_understood(command),
            "this command cannot be run: {command:?}"
        );

        let (program, args) = match command {
            NextCommand::Plugin(args) => (PLUGIN, args),
            NextCommand::Kubectl(args) | NextCommand::KubectlToFile { args, .. } => {
                ("kubectl", args)
            }
        };
        // What follows `--` belongs to another program.
        let end = args.iter().position(|arg| arg == "--");
        let (own, foreign) = args.split_at(end.unwrap_or(args.len()));
        let namespace = (self.everywhere || self.namespace.is_some()).then_some(namespace);
        let flags = self.flags_for(program == PLUGIN, own, namespace);
        let line = format!(
            "{program} {}",
            quoted_line(&[own, &flags, foreign].concat())
        );

        match command {
            NextCommand::KubectlToFile { file, .. } => format!("{line} > {}", quoted(file)),
            NextCommand::Plugin(_) | NextCommand::Kubectl(_) => line,
        }
    }

    /// Adds the flags to each command that a message quotes in backquotes. Without them, a pasted
    /// command would act on a cluster of the same name in the default context and namespace.
    #[must_use]
    pub fn add_to_text(&self, text: &str) -> String {
        let parts: Vec<String> = split_at_commands(text)
            .map(|part| match part {
                TextPart::Prose(prose) => prose.to_owned(),
                TextPart::Command(command) => format!("`{}`", self.add_to_command(command)),
            })
            .collect();
        parts.concat()
    }

    fn add_to_command(&self, command: &str) -> String {
        if MENTIONED_BY_NAME.contains(&command) {
            return command.to_owned();
        }

        let (own, foreign) = command.split_at(command.find(" -- ").unwrap_or(command.len()));
        let plugin_args = own.strip_prefix(PLUGIN);
        let args: Vec<String> = plugin_args
            .unwrap_or(own)
            .split_whitespace()
            .map(str::to_owned)
            .collect();
        let flags = self.flags_for(plugin_args.is_some(), &args, self.namespace.as_deref());

        if flags.is_empty() {
            command.to_owned()
        } else {
            format!("{own} {}{foreign}", quoted_line(&flags))
        }
    }

    /// The flags that a command with these arguments needs to reach the same cluster.
    fn flags_for(&self, is_plugin: bool, args: &[String], namespace: Option<&str>) -> Vec<String> {
        if is_plugin && args.first().is_some_and(|verb| verb == "explain") {
            return Vec::new();
        }

        let has_scope = args
            .iter()
            .any(|arg| ["-n", "--namespace", "-A"].contains(&arg.as_str()));
        let mut flags = Vec::new();
        if let Some(namespace) = namespace.filter(|_| !has_scope) {
            flags.extend(["-n".to_owned(), namespace.to_owned()]);
        }
        flags.extend(self.flags.iter().cloned());
        if let Some(secret) = self.password_from.as_ref().filter(|_| is_plugin) {
            flags.extend(["--password-from".to_owned(), secret.clone()]);
        }
        flags
    }
}

/// A piece of a message.
pub(super) enum TextPart<'a> {
    Prose(&'a str),
    /// A `kubectl` command, without the backquotes around it.
    Command(&'a str),
}

/// Splits a message into prose and the `kubectl` commands that it quotes in backquotes.
pub(super) fn split_at_commands(mut text: &str) -> impl Iterator<Item = TextPart<'_>> {
    let mut parts = Vec::new();
    while let Some(start) = text.find("`kubectl ")
        && let Some((command, rest)) = text[start + 1..].split_once('`')
    {
        parts.extend([TextPart::Prose(&text[..start]), TextPart::Command(command)]);
        text = rest;
    }
    parts.push(TextPart::Prose(text));
    parts.into_iter()
}

fn quoted_line(words: &[String]) -> String {
    words
        .iter()
        .map(|word| quoted(word))
        .collect::<Vec<_>>()
        .join(" ")
}

/// A word as a POSIX shell reads it back.
fn quoted(word: &str) -> String {
    let safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=@,+%".contains(&byte);
    if !word.is_empty() && word.bytes().all(safe) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plugin(args: &[&str]) -> NextCommand {
        NextCommand::Plugin(args.iter().map(|arg| (*arg).to_owned()).collect())
    }

    #[test]
    fn the_users_flags_are_given_again_and_the_token_is_not() {
        let connection = ConnectionArgs {
            namespace: Some("shop".to_owned()),
            context: Some("prod eu".to_owned()),
            kubeconfig: Some("/etc/it's".into()),
            token: Some("secret".to_owned()),
            ..ConnectionArgs::default()
        };
        let secret = "secret/db-root:password".parse().unwrap();
        let flags = OwnFlags::new(&connection, Some(&secret), false);
        assert_eq!(
            flags.line(&plugin(&["explain", "MDB201"]), "shop"),
            "kubectl mariadb explain MDB201"
        );
        assert_eq!(
            flags.line(&plugin(&["status", "db"]), "shop"),
            r"kubectl mariadb status db -n shop --kubeconfig '/etc/it'\''s' --context 'prod eu' --password-from secret/db-root:password"
        );
        let logs = ["logs", "db-0"].map(str::to_owned).to_vec();
        assert_eq!(
            flags.line(&NextCommand::Kubectl(logs), "shop"),
            r"kubectl logs db-0 -n shop --kubeconfig '/etc/it'\''s' --context 'prod eu'"
        );
    }

    #[test]
    fn flags_go_before_the_words_of_another_program() {
        let flags = OwnFlags::new(
            &ConnectionArgs {
                context: Some("c".to_owned()),
                ..ConnectionArgs::default()
            },
            None,
            true,
        );
        let exec = ["exec", "db-0", "--", "df", "-h"]
            .map(str::to_owned)
            .to_vec();
        assert_eq!(
            flags.line(&NextCommand::Kubectl(exec), "shop"),
            "kubectl exec db-0 -n shop --context c -- df -h"
        );
    }

    fn flags_of_shop() -> OwnFlags {
        let connection = ConnectionArgs {
            namespace: Some("shop".to_owned()),
            context: Some("prod eu".to_owned()),
            ..ConnectionArgs::default()
        };
        OwnFlags::new(&connection, None, false)
    }

    #[test]
    fn a_redirection_follows_the_flags_and_is_not_quoted() {
        let save = NextCommand::kubectl_to_file("get statefulset db -o yaml", "my db.yaml");
        assert_eq!(
            flags_of_shop().line(&save, "shop"),
            "kubectl get statefulset db -o yaml -n shop --context 'prod eu' > 'my db.yaml'"
        );
    }

    #[test]
    fn commands_within_a_message_get_the_flags_too() {
        for (text, expected) in [
            (
                "Run `kubectl mariadb rebuild db-1`, not `rm`.",
                "Run `kubectl mariadb rebuild db-1 -n shop --context 'prod eu'`, not `rm`.",
            ),
            (
                "`kubectl exec db-0 -- df` or `kubectl get pvc -n other`",
                "`kubectl exec db-0 -n shop --context 'prod eu' -- df` or \
                 `kubectl get pvc -n other --context 'prod eu'`",
            ),
            (
                "`kubectl mariadb status -A`",
                "`kubectl mariadb status -A --context 'prod eu'`",
            ),
        ] {
            assert_eq!(flags_of_shop().add_to_text(text), expected);
        }

        for unchanged in [
            "db was stopped with `kubectl mariadb stop`",
            "`kubectl mariadb explain MDB201`",
            "a log line with `kubectl and no end",
        ] {
            assert_eq!(flags_of_shop().add_to_text(unchanged), unchanged);
        }
    }

    #[test]
    fn without_flags_nothing_is_added() {
        let flags = OwnFlags::new(&ConnectionArgs::default(), None, false);
        assert_eq!(
            flags.line(&plugin(&["status", "db"]), "shop"),
            "kubectl mariadb status db"
        );
        assert_eq!(
            flags.line(&plugin(&["sql", "-e", ""]), "shop"),
            "kubectl mariadb sql -e ''"
        );
    }
}
