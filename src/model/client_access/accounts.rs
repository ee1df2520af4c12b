//! Which account a server chooses for a client, and what that account may use.

use super::logged::HOURLY_LIMITS;
use core::net::Ipv4Addr;

use serde_json::Value;

use crate::fact::{Fact, Why};
use crate::passwords::account::{LoginOutcome, ServerAccount};
use crate::passwords::denied_login::LOCAL_HOSTS;

/// The bits of `access` from SELECT to DROP.
const TABLE_PRIVILEGES: u64 = 0b11_1111;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientAccount {
    pub login: ServerAccount,
    pub requires_tls: bool,
    pub requires_certificate: bool,
    /// 0 leaves the limit to the server, and -1 allows no connection.
    pub max_connections: i64,
    /// The names of the hourly limits that it has.
    pub hourly_limits: Vec<&'static str>,
    pub default_role: Option<String>,
}

impl ClientAccount {
    /// `row` is the column `Priv` of `mysql.global_priv`.
    #[must_use]
    pub fn new(login: ServerAccount, row: &Value) -> Self {
        let ssl_type = row["ssl_type"].as_i64().unwrap_or(0);
        Self {
            login,
            requires_tls: ssl_type > 0,
            requires_certificate: ssl_type > 1,
            max_connections: row["max_user_connections"].as_i64().unwrap_or(0),
            hourly_limits: HOURLY_LIMITS
                .iter()
                .filter(|it| row[it.1].as_u64() > Some(0))
                .map(|it| it.0)
                .collect(),
            default_role: row["default_role"]
                .as_str()
                .filter(|it| !it.is_empty())
                .map(str::to_owned),
        }
    }
}

/// A grant to a user or, with an empty host, to a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessGrant {
    pub user: String,
    pub host: String,
    pub scope: GrantScope,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GrantScope {
    /// The bits of `access`.
    Global(u64),
    /// The databases that match a pattern.
    Databases(String),
    /// Single tables or routines of a database.
    ObjectsOf(String),
    Role(String),
}

/// What one server knows about one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerAccess {
    /// The accounts of the user, and the anonymous ones.
    pub accounts: Vec<ClientAccount>,
    pub grants: Vec<AccessGrant>,
    /// The grantee as `'user'@'host'`, the pattern of databases, and the privilege.
    pub database_privileges: Vec<[String; 3]>,
    pub has_init_connect: bool,
    pub databases: Vec<String>,
    pub resolves_names: bool,
    pub max_user_connections: i64,
    pub user_connections: i64,
    /// The hosts from which the user is connected.
    pub connected_hosts: Vec<String>,
    pub is_used_by_replica: bool,
    /// The accounts that `max_password_errors` has blocked, as `'user'@'host'`.
    pub blocked_accounts: Fact<Vec<String>>,
    /// The result of a real login, for a plugin whose hash cannot be compared.
    pub tried_login: Fact<LoginOutcome>,
}

impl ServerAccess {
    /// The account that a connection from `address` gets: that with the most specific host.
    pub fn account_for(&self, address: Result<&str, &Why>) -> Result<Option<&ClientAccount>, Why> {
        let is_local = |host: &str| LOCAL_HOSTS.contains(&host);
        let mut candidates = Vec::from_iter(
            (self.accounts.iter())
                .filter(|it| address.is_ok_and(is_local) || !is_local(&it.login.host)),
        );
        candidates.sort_by_key(|it| {
            let host = &it.login.host;
            let fixed_length = host.chars().filter(|it| !"%_".contains(*it)).count();
            (
                host.is_empty() || host.contains(['%', '_']),
                std::cmp::Reverse(fixed_length),
                it.login.user.is_empty(),
            )
        });
        for account in candidates {
            if self.matches_host(&account.login.host, address)? {
                return Ok(Some(account));
            }
        }
        Ok(None)
    }

    /// The patterns and privileges that are granted to the account itself for all of `database`.
    pub fn privileges_in(
        &self,
        account: &ServerAccount,
        database: &str,
    ) -> impl Iterator<Item = (&str, &str)> {
        let name = format!("'{}'@'{}'", account.user, account.host);
        let own = self
            .database_privileges
            .iter()
            .filter(move |[grantee, pattern, _]| {
                *grantee == name && is_like(database.as_bytes(), pattern.as_bytes())
            });
        own.map(|[_, pattern, privilege]| (pattern.as_str(), privilege.as_str()))
    }

    fn matches_host(&self, pattern: &str, address: Result<&str, &Why>) -> Result<bool, Why> {
        if pattern.chars().all(|it| it == '%') {
            return Ok(true);
        }
        if pattern.contains(char::is_alphabetic) && !pattern.contains(':') {
            // The socket is always localhost, and the loopback address if names are resolved.
            if address.is_ok_and(|it| LOCAL_HOSTS.contains(&it)) {
                return Ok(
                    pattern == "localhost" && (self.resolves_names || address == Ok("localhost"))
                );
            }
            if !self.resolves_names || pattern == "localhost" {
                return Ok(false);
            }
            return Err(Why::Failed(format!(
                "whether the host {pattern} matches depends on the server's reverse DNS lookup"
            )));
        }
        let address = address.map_err(Why::clone)?;
        let bits = |text: &str| text.parse::<Ipv4Addr>().ok().map(u32::from);
        Ok(match pattern.split_once('/') {
            Some((network, mask)) => bits(address)
                .zip(bits(mask))
                .is_some_and(|(address, mask)| Some(address & mask) == bits(network)),
            None => is_like(address.as_bytes(), pattern.as_bytes()),
        })
    }

    /// Whether the account, its default role or PUBLIC has a privilege in `database`.
    pub fn may_use(
        &self,
        account: &ClientAccount,
        address: Result<&str, &Why>,
        database: &str,
    ) -> Result<bool, Why> {
        let mut roles = Vec::from_iter(
            account
                .default_role
                .as_deref()
                .into_iter()
                .chain(["PUBLIC"]),
        );
        let is_to_role = |grant: &AccessGrant, roles: &[&str]| {
            grant.host.is_empty() && roles.contains(&grant.user.as_str())
        };
        while let Some(inherited) = self.grants.iter().find_map(|grant| match &grant.scope {
            GrantScope::Role(role)
                if is_to_role(grant, &roles) && !roles.contains(&role.as_str()) =>
            {
                Some(role)
            }
            _ => None,
        }) {
            roles.push(inherited);
        }

        let mut result = Ok(false);
        for grant in &self.grants {
            let applies = match &grant.scope {
                GrantScope::Global(bits) => {
                    bits & TABLE_PRIVILEGES != 0
                        && (grant.host.is_empty()
                            || grant.host == account.login.host && grant.user == account.login.user)
                }
                GrantScope::Databases(pattern) => is_like(database.as_bytes(), pattern.as_bytes()),
                GrantScope::ObjectsOf(name) => name == database,
                GrantScope::Role(_) => false,
            };
            // Below the global level, the server matches the host of each grant anew.
            if applies
                && (is_to_role(grant, &roles)
                    || grant.user == account.login.user
                    || grant.user.is_empty())
            {
                match self.matches_host(&grant.host, address) {
                    Ok(true) => return Ok(true),
                    Ok(false) => {}
                    unknown => result = unknown,
                }
            }
        }
        result
    }
}

/// SQL's `LIKE`.
#[must_use]
pub fn is_like(text: &[u8], pattern: &[u8]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        ([b'%', rest @ ..], _) => (0..=text.len()).any(|at| is_like(&text[at..], rest)),
        (_, []) => false,
        ([b'_', rest @ ..], [_, tail @ ..]) => {
            let continuation = tail.iter().take_while(|byte| matches!(byte, 0x80..0xC0));
            is_like(&tail[continuation.count()..], rest)
        }
        ([b'\\', wanted, rest @ ..] | [wanted, rest @ ..], [found, tail @ ..]) => {
            wanted == found && is_like(tail, rest)
        }
    }
}
