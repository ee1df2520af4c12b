//! The credentials that the pods of a cluster and its `MariaDB` object name, and what the servers
//! say about them.

pub mod account;
pub mod denied_login;
pub mod discovery;
pub mod environment;
pub mod probe_test;
pub mod probes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use sha1::{Digest as _, Sha1};

use self::account::{AuthMethod, LoginOutcome, ServerAccount};
pub use crate::containers::image_profile::CredentialRole;
use crate::fact::{Fact, Why};
use crate::names::Ordinal;
use crate::names::secret_key::SecretKey;
use sql::quote::to_hex;

/// A text that may be a password. It cannot be displayed or serialized.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretText(String);

impl SecretText {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// What `PASSWORD()` returns for this text.
    #[must_use]
    pub fn native_hash(&self) -> PasswordHash {
        if self.0.is_empty() {
            return PasswordHash::new("");
        }
        let digest = Sha1::digest(Sha1::digest(self.0.as_bytes()));
        PasswordHash::new(&format!("*{}", to_hex(&digest)))
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<hidden>")
    }
}

/// The hash of `mysql_native_password`, which is empty for an empty password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PasswordHash(SecretText);

impl PasswordHash {
    /// False for an empty password, which is never set.
    #[must_use]
    pub fn is_of_password(&self) -> bool {
        self.reveal().starts_with('*')
    }

    #[must_use]
    pub fn new(hash: &str) -> Self {
        Self(SecretText(hash.trim().to_ascii_uppercase()))
    }

    #[must_use]
    pub fn reveal(&self) -> &str {
        self.0.reveal()
    }
}

/// Where a password or another value is declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueOrigin {
    Secret(SecretKey),
    ConfigMap {
        name: String,
        key: String,
    },
    /// In the pod template itself.
    Literal,
    /// As a part of the connection string of an exporter.
    DataSourceName,
    /// The template asks for an account without a password.
    Empty,
    /// The image generates it at the first start.
    Random,
    /// Only a running container has it, for example in a file that an agent writes.
    Container,
    /// The user gives it, because the pods declare none.
    Flag,
}

impl fmt::Display for ValueOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(key) => key.fmt(f),
            Self::ConfigMap { name, key } => write!(f, "configmap/{name}:{key}"),
            Self::Literal => f.write_str("the pod template"),
            Self::DataSourceName => f.write_str("DATA_SOURCE_NAME"),
            Self::Empty => f.write_str("the pod template (empty)"),
            Self::Random => f.write_str("the first start (random)"),
            Self::Flag => f.write_str("the Secret of --password-from"),
            Self::Container => f.write_str("the container"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeKind {
    Startup,
    Liveness,
    Readiness,
}

impl ProbeKind {
    pub const ALL: [Self; 3] = [Self::Startup, Self::Liveness, Self::Readiness];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Startup => "startup",
            Self::Liveness => "liveness",
            Self::Readiness => "readiness",
        }
    }
}

/// How one container gets a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialUse {
    /// The name of the workload, as in `Workload::name`.
    pub workload: String,
    pub container: String,
    /// The name of the variable, without `_FILE`.
    pub variable: Option<String>,
    /// The file with the password. Unless it is mounted by `subPath`, it follows its Secret while
    /// the container runs.
    pub file: Option<String>,
    /// The probes that fail if the server rejects the password.
    pub probes: Vec<ProbeKind>,
}

/// A user with the password that a new pod would get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    pub role: CredentialRole,
    pub user: Fact<String>,
    pub origin: ValueOrigin,
    /// As the image reads it: a variable keeps a final newline, and a file loses it.
    pub password: Fact<SecretText>,
    /// Also known if only a hash is declared.
    pub hash: Fact<PasswordHash>,
    /// Whether the Secret or ConfigMap, or its key, does not exist.
    pub is_origin_missing: bool,
    /// The server's container comes first. Empty if only the `MariaDB` object names the password.
    pub uses: Vec<CredentialUse>,
}

impl Credential {
    #[must_use]
    pub const fn is_in_unread_secret(&self) -> bool {
        matches!(
            (&self.origin, &self.hash),
            (ValueOrigin::Secret(_), Fact::Unknown(_))
        ) && !self.is_origin_missing
    }

    /// Whether the cluster's running containers log in with the value that they have.
    #[must_use]
    pub fn is_used_by_pods(&self) -> bool {
        !self.probes().is_empty()
            || (!self.uses.is_empty()
                && matches!(self.role, CredentialRole::Root | CredentialRole::Exporter))
    }

    /// How the containers of this member get the password.
    pub fn uses_of(&self, member: Ordinal) -> impl Iterator<Item = &CredentialUse> {
        (self.uses.iter()).filter(move |it| member.belongs_to(&it.workload))
    }

    /// The probes of any container that fail if the server rejects the password.
    #[must_use]
    pub fn probes(&self) -> Vec<ProbeKind> {
        let is_needed = |kind: &ProbeKind| self.uses.iter().any(|it| it.probes.contains(kind));
        ProbeKind::ALL.into_iter().filter(is_needed).collect()
    }
}

/// What one server says about a user and a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginCheck {
    /// The accounts of this user. Known only if an administrator can log in.
    pub accounts: Fact<Vec<ServerAccount>>,
    pub outcome: Fact<LoginOutcome>,
}

/// One credential on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberLogin {
    /// The accounts of this user. Known only if an administrator can log in.
    pub accounts: Fact<Vec<ServerAccount>>,
    /// Whether the server accepts the declared password.
    pub declared: Fact<LoginOutcome>,
    /// Whether it accepts the password that the running container has.
    pub running: Fact<LoginOutcome>,
    /// Whether these two differ. `Why::NotRequested` if no container of this member has one.
    pub is_container_outdated: Fact<bool>,
}

impl MemberLogin {
    /// The outcome of the declared password. That of the container stands in unless it is known to differ.
    pub fn best_known_outcome(&self) -> Result<&LoginOutcome, &Why> {
        match (&self.declared, &self.is_container_outdated) {
            (Fact::Unknown(_), Fact::Unknown(_)) => self.running.as_result(),
            (declared, _) => declared.as_result(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedCredential {
    pub credential: Credential,
    pub members: BTreeMap<Ordinal, MemberLogin>,
}

/// The login of a backup schedule, from a Secret that the pods of the cluster do not use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleLogin {
    pub schedule: String,
    pub cluster: String,
    pub user: String,
    pub secret: SecretKey,
    pub password: Fact<SecretText>,
    pub outcome: Fact<LoginOutcome>,
}

impl ScheduleLogin {
    #[must_use]
    pub fn refusal(&self) -> Option<LoginOutcome> {
        let accepted = [LoginOutcome::Accepted, LoginOutcome::AcceptedForSomeHosts];
        self.outcome
            .known()
            .copied()
            .filter(|outcome| !accepted.contains(outcome))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckedCredentials {
    /// Ordered by role, with root first.
    pub credentials: Vec<CheckedCredential>,
    /// The objects that could not be read, such as `secret/db`. They may name more credentials.
    pub unread: Vec<(String, Why)>,
    /// Empty unless they were asked for.
    pub schedules: Vec<ScheduleLogin>,
}

impl CheckedCredential {
    /// Whether this member lacks an account that images create on the primary only, outside its binary log.
    #[must_use]
    pub fn is_absent_as_usual(&self, member: Ordinal) -> bool {
        let credential = &self.credential;
        let is_absent = |it: &MemberLogin| it.best_known_outcome() == Ok(&LoginOutcome::NoAccount);
        let is_optional = credential.role == CredentialRole::Replication
            || !credential.uses.is_empty() && credential.uses_of(member).next().is_none();
        is_optional
            && self.members.get(&member).is_some_and(is_absent)
            && !self.members.values().all(is_absent)
    }

    #[must_use]
    pub fn lacks_account(&self) -> bool {
        self.members
            .values()
            .all(|it| it.accounts.known().is_some_and(Vec::is_empty))
    }

    /// The known accounts of the user, of all members.
    #[must_use]
    pub fn accounts(&self) -> Vec<&ServerAccount> {
        self.members
            .values()
            .flat_map(|it| it.accounts.known_items())
            .collect()
    }

    /// Whether an account has two passwords of one plugin, as during a rotation.
    #[must_use]
    pub fn has_second_password(&self) -> bool {
        self.accounts().iter().any(|it| match &it.methods[..] {
            [AuthMethod::Native(_), AuthMethod::Native(_), ..] => true,
            [first, second, ..] => first == second,
            _ => false,
        })
    }
}

impl CheckedCredentials {
    #[must_use]
    pub fn declares_password(&self) -> bool {
        self.credentials
            .iter()
            .any(|it| it.credential.origin != ValueOrigin::Random)
    }
}
