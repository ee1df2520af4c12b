//! Formats suggested commands for the user's shell, with connection flags and quoting.

mod grammar;
#[cfg(test)]
mod tests;

use diagnose::report::command::NextCommand;
use model::names::secret_key::SecretKey;
use sql::quote::{shell_join, shell_quote_if_needed};

use super::arrow::Arrow;
use crate::flags::global::{ConnectionArgs, GlobalArgs};

const PLUGIN_COMMAND_PREFIX: &str = "kubectl mariadb";

/// The user's connection flags, such as `--context`, which are added to every suggested command.
/// `--token` is never included.
#[derive(Clone, Debug, Default)]
pub struct InheritedFlags {
    flags: Vec<String>,
    /// `--as`, `--as-group` and `--as-uid`.
    impersonation: Vec<String>,
    /// Whether plain `kubectl` commands are meant for a user with more permissions.
    is_kubectl_for_other_user: bool,
    /// The value of `-n`.
    namespace: Option<String>,
    is_all_namespaces: bool,
    /// The value of `--password-from`, which only commands of the plugin accept.
    password_from: Option<String>,
    db_user: Option<String>,
    /// The running command of the plugin, and the flag with which the user has let it pass the
    /// check for GitOps tools.
    gitops_flag: Option<(&'static str, &'static str)>,
}

impl InheritedFlags {
    pub fn of(global: &GlobalArgs, is_all_namespaces: bool) -> Self {
        let password_from = global.password_from.as_ref();
        Self::new(&global.connection, password_from, is_all_namespaces)
    }

    /// Collects the flags to add to suggested commands. `password_from` is safe to print, because
    /// it only names a Secret. With `is_all_namespaces`, each suggested command gets an explicit
    /// namespace.
    #[must_use]
    pub fn new(
        connection: &ConnectionArgs,
        password_from: Option<&SecretKey>,
        is_all_namespaces: bool,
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
            db_user,
            log: _,
            login: _,
            explicit_timeout: _,
            slow_server_timeout: _,
        } = connection;

        let path = |path: &Option<std::path::PathBuf>| {
            path.as_ref().map(|path| path.display().to_string())
        };
        let mut flags = Vec::new();
        let mut add_flag = |flag: &str, value: Option<String>| {
            flags.extend(value.map(|value| [flag.to_owned(), value]));
        };

        add_flag("--kubeconfig", path(kubeconfig));
        add_flag("--context", context.clone());
        add_flag("--cluster", cluster.clone());
        add_flag("--user", user.clone());

        add_flag("--server", server.clone());
        add_flag("--tls-server-name", tls_server_name.clone());
        add_flag("--certificate-authority", path(certificate_authority));
        add_flag("--client-certificate", path(client_certificate));
        add_flag("--client-key", path(client_key));

        let insecure =
            insecure_skip_tls_verify.map(|skip| format!("--insecure-skip-tls-verify={skip}"));
        let flags = flags.into_iter().flatten().chain(insecure).collect();
        let password_from = password_from.map(ToString::to_string);

        let impersonation = (impersonate.iter().map(|user| ["--as", user]))
            .chain(impersonate_groups.iter().map(|group| ["--as-group", group]))
            .chain(impersonate_uid.iter().map(|uid| ["--as-uid", uid]));

        Self {
            flags,
            impersonation: impersonation.flatten().map(str::to_owned).collect(),
            is_kubectl_for_other_user: false,
            namespace: namespace.clone(),
            is_all_namespaces,
            password_from,
            db_user: db_user.clone(),
            gitops_flag: None,
        }
    }

    /// Leaves the impersonation out of plain `kubectl` commands, which that user may not run.
    pub const fn address_kubectl_to_other_user(&mut self) {
        self.is_kubectl_for_other_user = true;
    }

    /// Repeats `flag` in every suggestion of `command`, which would be refused without it. The
    /// first call counts.
    pub fn repeat_gitops_flag(&mut self, command: &'static str, flag: &'static str) {
        self.gitops_flag.get_or_insert((command, flag));
    }

    /// Formats a suggested command about a cluster in `namespace` as a line for the user's shell.
    #[must_use]
    pub fn format_command(&self, command: &NextCommand, namespace: &str) -> Arrow {
        debug_assert!(
            grammar::is_valid_command(command),
            "this command cannot be run: {command:?}"
        );

        let program = if command.is_plugin() {
            PLUGIN_COMMAND_PREFIX
        } else {
            "kubectl"
        };
        let line = format!(
            "{program} {}",
            shell_join(&self.words_with_flags(command, namespace))
        );
        let line = match command {
            NextCommand::KubectlToFile { file, .. } => {
                format!("{line} > {}", shell_quote_if_needed(file))
            }
            NextCommand::Create(manifest) => {
                format!("echo {} | {line}", shell_quote_if_needed(manifest))
            }
            _ => line,
        };
        Arrow {
            command: command.clone(),
            line,
        }
    }

    #[must_use]
    pub fn format_commands(&self, commands: &[NextCommand], namespace: &str) -> Vec<Arrow> {
        commands
            .iter()
            .map(|command| self.format_command(command, namespace))
            .collect()
    }

    /// The words after the program, as they are printed.
    #[must_use]
    pub fn words_with_flags(&self, command: &NextCommand, namespace: &str) -> Vec<String> {
        let args = command.words();
        // What follows `--` belongs to another program.
        let end = args.iter().position(|arg| arg == "--");
        let (own_args, foreign_args) = args.split_at(end.unwrap_or(args.len()));
        let namespace = (self.is_all_namespaces || self.namespace.is_some()).then_some(namespace);
        let flags = self.flags_for(command.is_plugin(), own_args, namespace);
        [own_args, &flags, foreign_args].concat()
    }

    /// Adds the user's connection flags to each command that `text` quotes in backquotes. Without
    /// the flags, a pasted command could act on a cluster of the same name in the default context
    /// and namespace.
    #[must_use]
    pub fn add_to_quoted_commands(&self, text: &str) -> String {
        let parts: Vec<String> = split_at_commands(text)
            .map(|part| match part {
                TextPart::Prose(prose) => prose.to_owned(),
                TextPart::Command(command) => format!("`{}`", self.add_to_command(command)),
            })
            .collect();
        parts.concat()
    }

    /// A formatted command without the flags that name the API server and the user.
    #[must_use]
    pub fn remove_from_command(&self, command: &str) -> String {
        let login = self.login_flags();
        let groups = [&self.flags, &self.impersonation, &login].into_iter();
        (groups.filter(|flags| !flags.is_empty())).fold(command.to_owned(), |line, flags| {
            line.replace(&format!(" {}", shell_join(flags)), "")
        })
    }

    #[must_use]
    pub fn add_to_command(&self, command: &str) -> String {
        // `kubectl apply` and the like only name a command.
        if command.split(' ').count() <= 2 || command == "kubectl mariadb stop" {
            return command.to_owned();
        }

        let (own_args, foreign_args) =
            command.split_at(command.find(" -- ").unwrap_or(command.len()));
        let plugin_args = own_args.strip_prefix(PLUGIN_COMMAND_PREFIX);
        let args: Vec<String> = plugin_args
            .unwrap_or(own_args)
            .split_whitespace()
            .map(str::to_owned)
            .collect();
        let flags = self.flags_for(plugin_args.is_some(), &args, self.namespace.as_deref());

        // `format_command` may have added them already.
        if own_args.ends_with(&shell_join(&flags)) {
            command.to_owned()
        } else {
            format!("{own_args} {}{foreign_args}", shell_join(&flags))
        }
    }

    /// The flags that a command with these arguments needs to reach the same cluster.
    fn flags_for(&self, is_plugin: bool, args: &[String], namespace: Option<&str>) -> Vec<String> {
        let is_for_other_cluster =
            !is_plugin && args.iter().any(|it| it == "--context=GITOPS_CONTEXT");
        if is_for_other_cluster || (is_plugin && args.first().is_some_and(|verb| verb == "explain"))
        {
            return Vec::new();
        }

        let has_scope = args
            .iter()
            .any(|arg| ["-n", "--namespace", "-A"].contains(&arg.as_str()));
        let mut flags = Vec::new();
        if let Some((command, flag)) = self.gitops_flag.filter(|_| is_plugin) {
            let is_same_command =
                format!("{} ", args.join(" ")).starts_with(&format!("{command} "));
            let conflicts = |arg: &String| {
                arg == flag
                    || (flag == "--follow"
                        && ["--image", "--gitops-paused"].contains(&arg.as_str()))
            };
            if is_same_command && !args.iter().any(conflicts) {
                flags.push(flag.to_owned());
            }
        }
        if let Some(namespace) = namespace.filter(|_| !has_scope) {
            flags.extend(["-n".to_owned(), namespace.to_owned()]);
        }
        flags.extend(self.flags.iter().cloned());
        if is_plugin || !self.is_kubectl_for_other_user {
            flags.extend(self.impersonation.iter().cloned());
        }
        if is_plugin {
            flags.extend(self.login_flags());
        }
        flags
    }

    fn login_flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        if let Some(secret) = &self.password_from {
            flags.extend(self.db_user.iter().map(|user| format!("--db-user={user}")));
            flags.extend(["--password-from".to_owned(), secret.clone()]);
        }
        flags
    }
}

/// A part of a message: prose, or a quoted command.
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
