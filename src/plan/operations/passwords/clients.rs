//! The clients that would lose their password, and how they get the new one.

use super::begin::{PasswordFacts, user_of};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::logins::PASSWORD_IN_USE;
use model::client_access::ClientKind;
use model::client_access::ClientName;
use model::cluster::applications::passwords::{OldPasswordUse, PasswordHolder};
use model::fact::{Fact, Why};
use model::passwords::CheckedCredential;
use model::passwords::PasswordHash;
use model::passwords::ValueOrigin;
use std::collections::BTreeSet;

pub(super) struct DependentClient<'a> {
    holder: &'a PasswordHolder,
    reason: OldPasswordUse,
    /// Where the new password is.
    origin: &'a ValueOrigin,
}

impl DependentClient<'_> {
    pub fn describe(&self) -> String {
        let (name, origin) = (self.holder.name(), self.origin);
        match &self.reason {
            OldPasswordUse::Copy(place) => {
                format!("{name} has the old password in {place}: put that of {origin} there")
            }
            OldPasswordUse::NotRestarted => {
                format!("{name} has the old password until it restarts")
            }
            OldPasswordUse::OwnFile => format!(
                "{name} keeps its password in a file on its volume: put that of {origin} there"
            ),
            OldPasswordUse::Unknown => format!(
                "{name} is a client, and it is unknown whether it has the password of {origin}"
            ),
        }
    }

    pub fn commands(&self) -> Vec<NextCommand> {
        let Ok(client) = &self.holder.client else {
            return Vec::new();
        };
        let edit = |object: &str| vec![kubectl_for(client, &format!("edit {object}"))];
        let restart = restart_commands(client);
        match &self.reason {
            OldPasswordUse::Copy(ValueOrigin::Secret(key)) => {
                [edit(&format!("secret {}", key.name)), restart].concat()
            }
            OldPasswordUse::Copy(ValueOrigin::ConfigMap { name, .. }) => {
                [edit(&format!("configmap {name}")), restart].concat()
            }
            OldPasswordUse::Copy(_)
                if !matches!(client.kind, ClientKind::Pod | ClientKind::Job) =>
            {
                edit(&client.path())
            }
            OldPasswordUse::NotRestarted => restart,
            _ => Vec::new(),
        }
    }
}

fn list_names(clients: &[DependentClient<'_>]) -> String {
    let names = BTreeSet::from_iter(clients.iter().map(|it| it.holder.name()));
    Vec::from_iter(names).join(", ")
}

fn kubectl_for(client: &ClientName, arguments: &str) -> NextCommand {
    let scope = client.namespace.iter().flat_map(|it| ["-n", it]);
    NextCommand::Kubectl(
        arguments
            .split(' ')
            .chain(scope)
            .map(str::to_owned)
            .collect(),
    )
}

/// The second command waits until the pods with the old password are gone.
pub(super) fn restart_commands(client: &ClientName) -> Vec<NextCommand> {
    match client.kind {
        ClientKind::Pod | ClientKind::Job | ClientKind::CronJob => Vec::new(),
        _ => ["restart", "status"]
            .map(|it| kubectl_for(client, &format!("rollout {it} {}", client.path())))
            .to_vec(),
    }
}

impl PasswordFacts<'_> {
    /// The clients that need another password than the declared one. For a rotation, that password
    /// does not exist yet, and `rewritten` are the places that will get it.
    pub(super) fn dependent_clients<'a>(
        &'a self,
        checked: &'a CheckedCredential,
        rewritten: &[ValueOrigin],
    ) -> Vec<DependentClient<'a>> {
        let credential = &checked.credential;
        let (Fact::Known(user), Fact::Known(declared)) = (&credential.user, &credential.hash)
        else {
            return Vec::new();
        };
        let future = PasswordHash::new("*");
        let wanted = if rewritten.is_empty() {
            declared
        } else {
            &future
        };
        let holders = self
            .holders
            .get(user)
            .filter(|_| !checked.lacks_account())
            .into_iter()
            .flatten();
        let dependent = holders.filter_map(|holder| {
            let mut afterwards = holder.clone();
            for (origin, hash) in &mut afterwards.declared {
                if rewritten.contains(origin) {
                    hash.clone_from(wanted);
                }
            }
            let reason = afterwards.old_password_use(&checked.accounts(), wanted)?;
            Some(DependentClient {
                holder,
                reason,
                origin: &credential.origin,
            })
        });
        dependent.collect()
    }

    /// Refuses a rotation after which mariadb-operator could lock out a client.
    pub(super) fn require_lasting_old_password(
        &self,
        checked: &CheckedCredential,
    ) -> Result<(), Refusal> {
        let clients =
            self.dependent_clients(checked, std::slice::from_ref(&checked.credential.origin));
        let Some(why) = self.pause_obstacle(checked).filter(|_| !clients.is_empty()) else {
            return Ok(());
        };
        let summary = format!(
            "mariadb-operator could end the old password early, and lock out {}",
            list_names(&clients)
        );
        let remedy = match why {
            Why::Forbidden(_) => "ask for get, list and patch on users, as in docs/rbac.md",
            _ => "check that mariadb-operator and its webhook run",
        };
        let way_out = "or add --ignore-clients, and restart the clients right afterwards";
        Err(Refusal::new(&PASSWORD_IN_USE, summary)
            .with_evidence([
                format!("the account's User object cannot be paused: {why}"),
                remedy.to_owned(),
                way_out.to_owned(),
            ])
            .suggest(
                Verb::RotatePassword,
                &format!(
                    "{} --account {}",
                    self.snapshot.target.name,
                    user_of(checked).unwrap_or_default()
                ),
            ))
    }

    pub(super) fn require_no_dependent_client(
        &self,
        credentials: &[&CheckedCredential],
        finish: &str,
    ) -> Result<(), Refusal> {
        let clients = Vec::from_iter(
            credentials
                .iter()
                .flat_map(|it| self.dependent_clients(it, &[])),
        );
        if clients.is_empty() {
            return Ok(());
        }

        let summary = format!(
            "ending the old password would lock out {}",
            list_names(&clients)
        );
        let way_out = "if they have the new one or do not matter, or the old one has leaked, add \
                       --ignore-clients";
        Err(Refusal::new(&PASSWORD_IN_USE, summary)
            .with_evidence(
                clients
                    .iter()
                    .map(DependentClient::describe)
                    .chain([way_out.to_owned()]),
            )
            .with_commands(Vec::from_iter(
                clients.iter().flat_map(DependentClient::commands),
            ))
            .suggest_plugin_command(finish))
    }
}
