//! The output of `port-forward`.

use serde::Serialize;

use diagnose::report::command::NextCommand;
use model::cluster::snapshot::Snapshot;
use model::containers::image_profile::CredentialRole;
use model::names::Ordinal;
use model::passwords::{Credential, ValueOrigin};

use crate::output::CommandOutput;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;

/// A local port that leads to a cluster. It is printed as soon as the port is open.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ForwardedPort {
    pub namespace: String,
    pub name: String,
    pub host: &'static str,
    pub port: u16,
    /// The pod to which it leads at first.
    pub pod: String,
    /// The account of the application, or else root. `null` if the pods declare none.
    pub user: Option<String>,
    /// The command that shows the password of `user`. `null` if there is none.
    pub password_command: Option<String>,
}

fn password_command(
    snapshot: &Snapshot,
    member: Ordinal,
    credential: &Credential,
) -> Option<NextCommand> {
    let words =
        |words: &[&str]| NextCommand::Kubectl(words.iter().map(ToString::to_string).collect());
    if let ValueOrigin::Secret(secret) = &credential.origin {
        let template = format!(
            "go-template={{{{index .data {:?} | base64decode}}}}",
            secret.key
        );
        return Some(words(&["get", "secret", &secret.name, "-o", &template]));
    }
    let usage = credential
        .uses_of(member)
        .next()
        .filter(|_| !matches!(credential.origin, ValueOrigin::Empty | ValueOrigin::Random))?;
    let (program, argument) = match &usage.file {
        Some(file) => ("cat", file),
        None => ("printenv", usage.variable.as_ref()?),
    };
    Some(words(&[
        "exec",
        &snapshot.pod_name(member),
        "-c",
        &usage.container,
        "--",
        program,
        argument,
    ]))
}

impl ForwardedPort {
    #[must_use]
    pub fn new(
        snapshot: &Snapshot,
        (member, port): (Ordinal, u16),
        credentials: &[Credential],
        flags: &InheritedFlags,
    ) -> Self {
        let with_role = |role| {
            credentials
                .iter()
                .find(|credential| credential.role == role && credential.user.known().is_some())
        };
        let account =
            with_role(CredentialRole::Application).or_else(|| with_role(CredentialRole::Root));
        let namespace = &snapshot.target.namespace;
        let command = account.and_then(|account| password_command(snapshot, member, account));
        Self {
            namespace: namespace.clone(),
            name: snapshot.target.name.clone(),
            host: "127.0.0.1",
            port,
            pod: snapshot.pod_name(member),
            user: account.and_then(|account| account.user.known().cloned()),
            password_command: command.map(|command| flags.format_command(&command, namespace).line),
        }
    }
}

impl CommandOutput for ForwardedPort {
    const KIND: &'static str = "PortForward";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let Self {
            name,
            pod,
            host,
            port,
            ..
        } = self;
        out.push_line(
            TextStyle::Good,
            format!("Forwarding to {name}, now to {pod}. Ctrl-C ends it."),
        );
        let rows = [
            ("host", TextStyle::Plain, Some((*host).to_owned())),
            ("port", TextStyle::Plain, Some(port.to_string())),
            ("user", TextStyle::Plain, self.user.clone()),
            (
                "password",
                TextStyle::Command,
                self.password_command.clone(),
            ),
        ];
        for (label, style, value) in rows {
            if let Some(value) = value {
                out.push_plain(format!("  {label:<9} "))
                    .push_line(style, value);
            }
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![format!("{}:{}", self.host, self.port)]
    }
}
