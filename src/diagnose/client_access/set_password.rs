//! The plan of `password set`: the account of a client gets the password that the client declares.

use model::client_access::ClientFacts;
use model::client_access::ClientName;
use model::client_access::settings::SettingField;
use model::cluster::applications::passwords::PasswordHolder;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::passwords::account::AuthMethod;
use model::passwords::account::ServerAccount;
use model::passwords::{CredentialRole, PasswordHash, SecretText};
use sql::quote::quote_name;
use sql::quote::quote_string;

use super::ClientContext;
use super::login::{LoginAttempt, quote_account};
use super::route::find_route;

/// The accounts that images and mariadb-operator create for their own use.
const RESERVED_USERS: [&str; 5] = ["root", "healthcheck", "mariadb.sys", "mysql", "repl"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountChange {
    pub description: String,
    /// Contains the hash of the password.
    pub statement: SecretText,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetPasswordObstacle {
    #[error("{0}")]
    Unknown(Why),
    #[error("the client's password is empty")]
    EmptyPassword,
    #[error("the cluster itself uses this user, and could be locked out")]
    UsedByCluster,
    #[error("the client's account is anonymous, or does not use mysql_native_password")]
    OtherAuthentication,
}

impl ClientContext<'_> {
    /// Returns the hash to set.
    pub(super) fn ensure_password_can_be_set(
        &self,
        attempt: &LoginAttempt,
    ) -> Result<PasswordHash, SetPasswordObstacle> {
        let password = self
            .settings
            .text(SettingField::Password)
            .map_err(SetPasswordObstacle::Unknown)?;
        if password.is_empty() {
            return Err(SetPasswordObstacle::EmptyPassword);
        }
        let hash = SecretText::new(password).native_hash();
        if let Some(account) = attempt.account.map(|it| &it.login) {
            if account.user.is_empty()
                || !account
                    .methods
                    .iter()
                    .any(|it| matches!(it, AuthMethod::Native(_)))
                || account
                    .methods
                    .iter()
                    .any(|it| matches!(it, AuthMethod::Plugin(_)))
            {
                return Err(SetPasswordObstacle::OtherAuthentication);
            }
            if account.methods.contains(&AuthMethod::Native(hash.clone())) {
                return Ok(hash);
            }
        }

        let credentials = &self.facts.cluster_credentials;
        let is_used_by_cluster = RESERVED_USERS.contains(&attempt.user)
            || self
                .facts
                .servers
                .values()
                .any(|it| it.as_result().is_ok_and(|it| it.is_used_by_replica))
            || credentials.iter().any(|it| {
                !matches!(
                    it.role,
                    CredentialRole::Application | CredentialRole::FurtherApplication
                ) || !it.probes().is_empty()
            });
        let adds_host = attempt.account.is_none()
            && credentials
                .iter()
                .any(|it| it.hash.as_result() == Ok(&hash));
        if is_used_by_cluster && !adds_host {
            return Err(SetPasswordObstacle::UsedByCluster);
        }
        Ok(hash)
    }
}

/// The statements for the primary. Empty if every server that the client reaches has the password.
pub fn plan_set_password(
    snapshot: &Snapshot,
    facts: &ClientFacts,
    holders: &[PasswordHolder],
) -> Result<Vec<AccountChange>, SetPasswordObstacle> {
    let context = ClientContext::new(snapshot, facts).map_err(SetPasswordObstacle::Unknown)?;
    let client = &facts.name;
    let mut changes = Vec::new();
    for attempt in LoginAttempt::all(&context, &find_route(&context)) {
        let attempt = attempt.map_err(SetPasswordObstacle::Unknown)?;
        let hash = context.ensure_password_can_be_set(&attempt)?;
        let quoted_hash = quote_string(hash.reveal());
        let (description, statement) = if let Some(account) = attempt.account.map(|it| &it.login) {
            // `password rotate --finish` ends the second password of a user that the cluster declares.
            let is_declared =
                !facts.cluster_credentials.is_empty() || RESERVED_USERS.contains(&attempt.user);
            let Some(change) = change_of_account(account, &hash, client, holders, is_declared)
            else {
                continue;
            };
            change
        } else {
            let name = format!("{}@'%'", quote_string(attempt.user));
            (
                format!("create {name} with the password of {client}, and without privileges"),
                format!("CREATE USER IF NOT EXISTS {name} IDENTIFIED BY PASSWORD {quoted_hash}"),
            )
        };
        let change = AccountChange {
            description,
            statement: SecretText::new(statement),
        };
        if !changes.contains(&change) {
            changes.push(change);
        }
    }
    Ok(changes)
}

/// The description and the statement. `None` if the account is as it should be.
fn change_of_account(
    account: &ServerAccount,
    hash: &PasswordHash,
    client: &ClientName,
    holders: &[PasswordHolder],
    is_declared: bool,
) -> Option<(String, String)> {
    let name = quote_account(account);
    let wanted = AuthMethod::Native(hash.clone());
    let dependent = holders
        .iter()
        .filter(|it| it.old_password_use(&[account], hash).is_some());
    let dependent = Vec::from_iter(dependent.map(PasswordHolder::name)).join(", ");
    let is_new = !account.methods.contains(&wanted);
    let keeps_old = !dependent.is_empty() || is_declared && !is_new;
    let is_kept = |method: &&AuthMethod| match method {
        AuthMethod::Native(old) => old != hash && old.is_of_password() && keeps_old,
        _ => true,
    };
    let mut methods = Vec::from_iter(account.methods.iter().filter(is_kept));
    // Many drivers try only two passwords.
    methods.sort_by_key(|method| !holders.iter().any(|it| it.has_password_of(method)));
    methods.insert(0, &wanted);
    let description = if is_new && dependent.is_empty() {
        format!("give {name} the password of {client}; no known client has the old one, which ends")
    } else if is_new {
        format!("add the password of {client} to {name}; the old one stays for {dependent}")
    } else if account.is_expired {
        format!("renew the expired password of {name}")
    } else if methods.len() < account.methods.len() {
        format!("end the old password of {name}, which no known client has")
    } else {
        return None;
    };

    let clauses = methods.into_iter().map(|method| match method {
        AuthMethod::Native(hash) => format!(
            "mysql_native_password USING {}",
            quote_string(hash.reveal())
        ),
        AuthMethod::UnixSocket => "unix_socket".to_owned(),
        AuthMethod::Plugin(name) => quote_name(name),
    });
    Some((
        description,
        format!(
            "ALTER USER {name} IDENTIFIED VIA {}",
            Vec::from_iter(clauses).join(" OR ")
        ),
    ))
}
