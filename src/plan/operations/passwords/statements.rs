//! The statements that give the accounts of a user their passwords. All can be repeated, and none
//! fails on a replica that lacks an account.

use model::monitor::{EXPORTER_PRIVILEGES, EXPORTER_USER};
use model::passwords::account::{AuthMethod, LoginOutcome, ServerAccount};
use model::passwords::{Credential, CredentialRole, PasswordHash, SecretText};
use sql::quote::{quote_name, quote_string};

const PLUGINS_WITH_PASSWORD: [&str; 3] = ["ed25519", "parsec", "caching_sha2_password"];

/// All that is declared for one user. A probe may name another password than the Secret.
pub struct WantedLogin<'a> {
    pub user: &'a str,
    pub credentials: Vec<&'a Credential>,
    /// Of a rotation, before the Secret has it.
    pub new_password: Option<&'a SecretText>,
    pub keeps_old: bool,
    /// The place of the stored method that clients use.
    pub used_method: Option<usize>,
    pub is_reset: bool,
    /// The database that the image creates for the application.
    pub database: Option<&'a str>,
    /// The host of the second root account that the image creates.
    pub root_host: &'a str,
    pub user_host: &'a str,
    /// Whether the server rejects hashes (`strict_password_validation`).
    pub needs_clear_text: bool,
}

pub struct AccountStatement {
    pub sql: SecretText,
    /// Such a statement must reach neither a binary log nor another member.
    pub has_clear_text: bool,
}

impl WantedLogin<'_> {
    /// The hashes, each with its password if that is known. The one to use from now on is first.
    fn passwords(&self) -> Vec<(PasswordHash, Option<&SecretText>)> {
        let declared = self
            .credentials
            .iter()
            .filter_map(|it| Some((it.hash.known()?.clone(), it.password.known())));
        let mut passwords = Vec::from_iter(
            self.new_password
                .map(|it| (it.native_hash(), Some(it)))
                .into_iter()
                .chain(declared),
        );
        passwords.retain(|(hash, _)| hash.is_of_password());
        passwords.dedup_by(|a, b| a.0 == b.0);
        passwords
    }

    /// `accounts` are those of this user, each with its stored plugins and authentication strings.
    #[must_use]
    pub fn statements(
        &self,
        accounts: &[(ServerAccount, Vec<(String, SecretText)>)],
    ) -> Vec<AccountStatement> {
        let passwords = self.passwords();
        let Some(role) = self
            .credentials
            .first()
            .map(|it| it.role)
            .filter(|_| !passwords.is_empty())
        else {
            return Vec::new();
        };
        let has_password = |account: &ServerAccount| {
            account.methods.iter().any(|it| match it {
                AuthMethod::Native(hash) => hash.is_of_password(),
                AuthMethod::Plugin(name) => PLUGINS_WITH_PASSWORD.contains(&name.as_str()),
                AuthMethod::UnixSocket => false,
            })
        };
        // Some images need root@localhost without a password.
        let is_unprotected = !accounts.iter().any(|(it, _)| has_password(it));
        let is_selected = |account: &ServerAccount| {
            let has_other = passwords
                .iter()
                .all(|(hash, _)| account.predict_login(hash) == Some(LoginOutcome::WrongPassword));
            (has_password(account) || is_unprotected) && (self.is_reset || !has_other)
        };

        let mut statements = Vec::new();
        for (account, stored) in accounts.iter().filter(|(it, _)| is_selected(it)) {
            let unlocks = self.is_reset
                && account.is_locked
                && (accounts.iter().all(|(it, _)| it.is_locked)
                    || (role == CredentialRole::Root && account.host == "localhost"));
            statements.push(self.identify(
                "ALTER USER IF EXISTS",
                &account.host,
                stored,
                if unlocks { " ACCOUNT UNLOCK" } else { "" },
            ));
        }

        let has_host = |host: &str| accounts.iter().any(|(it, _)| it.host == host);
        let new_hosts = match role {
            _ if !self.is_reset => Vec::new(),
            CredentialRole::Root if is_unprotected => vec!["localhost", self.root_host],
            CredentialRole::Root if !has_host("%") => vec!["localhost"],
            _ if !accounts.is_empty() => Vec::new(),
            CredentialRole::Sst => vec!["localhost"],
            CredentialRole::Probe => vec!["localhost", "127.0.0.1"],
            CredentialRole::Application => vec![self.user_host],
            _ => vec!["%"],
        };
        for host in new_hosts.into_iter().filter(|it| !has_host(it)) {
            statements.push(self.identify("CREATE USER IF NOT EXISTS", host, &[], ""));
            statements.extend(
                self.grants(role, host)
                    .into_iter()
                    .map(|sql| AccountStatement {
                        sql: SecretText::new(sql),
                        has_clear_text: self.needs_clear_text,
                    }),
            );
        }
        statements
    }

    fn account_sql(&self, host: &str) -> String {
        format!("{}@{}", quote_string(self.user), quote_string(host))
    }

    fn identify(
        &self,
        verb: &str,
        host: &str,
        stored: &[(String, SecretText)],
        suffix: &str,
    ) -> AccountStatement {
        const NATIVE: &str = "mysql_native_password";
        let own_plugin = stored
            .iter()
            .map(|(plugin, _)| plugin.as_str())
            .find(|it| PLUGINS_WITH_PASSWORD.contains(it));
        let has_clear_text = own_plugin.is_some() || self.needs_clear_text;
        let mut methods = Vec::from_iter(self.passwords().into_iter().map(|(hash, password)| {
            // password_reuse_check rejects a password that the account has already.
            let is_stored = stored
                .iter()
                .any(|(_, text)| text.reveal() == hash.reveal());
            match password.filter(|_| has_clear_text && !is_stored) {
                Some(text) => format!(
                    "{} USING PASSWORD({})",
                    quote_name(own_plugin.unwrap_or(NATIVE)),
                    quote_string(text.reveal())
                ),
                None => format!(
                    "{} USING {}",
                    quote_name(NATIVE),
                    quote_string(hash.reveal())
                ),
            }
        }));
        // Many drivers try only two passwords. A repeated statement finds that one moved already.
        let is_repeated = (stored.first().zip(self.passwords().first()))
            .is_some_and(|((_, first), (wanted, _))| first.reveal() == wanted.reveal());
        let used = self.used_method.and_then(|place| stored.get(place));
        let first_kept = if is_repeated { None } else { used };
        for (plugin, text) in first_kept.into_iter().chain(stored) {
            let is_password = plugin == NATIVE || PLUGINS_WITH_PASSWORD.contains(&plugin.as_str());
            let method = match text.reveal() {
                "" | "invalid" if is_password => continue,
                _ if is_password && !self.keeps_old => continue,
                "" => quote_name(plugin),
                text => format!("{} USING {}", quote_name(plugin), quote_string(text)),
            };
            if !methods.contains(&method) {
                methods.push(method);
            }
        }
        let mut sql = format!(
            "{verb} {} IDENTIFIED VIA {}{suffix}",
            self.account_sql(host),
            methods.join(" OR ")
        );
        if self.needs_clear_text && sql.contains("` USING '") {
            sql = allowing_hashes(&sql);
        }
        AccountStatement {
            sql: SecretText::new(sql),
            has_clear_text,
        }
    }

    /// What the images give a new account.
    fn grants(&self, role: CredentialRole, host: &str) -> Vec<String> {
        let account = self.account_sql(host);
        let privileges = match (role, self.database.map(quote_name)) {
            (CredentialRole::Root, _) => {
                return vec![format!("GRANT ALL ON *.* TO {account} WITH GRANT OPTION")];
            }
            (CredentialRole::Application, Some(database)) => {
                let pattern = database.replace('_', r"\_").replace('%', r"\%");
                return vec![
                    format!("CREATE DATABASE IF NOT EXISTS {database}"),
                    format!("GRANT ALL ON {pattern}.* TO {account}"),
                ];
            }
            (
                CredentialRole::Application
                | CredentialRole::FurtherApplication
                | CredentialRole::Probe,
                _,
            ) => return Vec::new(),
            (CredentialRole::Replication, _) => "REPLICATION SLAVE",
            (CredentialRole::Sst, _) => "RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR",
            (CredentialRole::Exporter, _) if self.user == EXPORTER_USER => EXPORTER_PRIVILEGES,
            (CredentialRole::Exporter, _) => "PROCESS, BINLOG MONITOR, SLAVE MONITOR",
        };
        vec![format!("GRANT {privileges} ON *.* TO {account}")]
    }
}

/// A kept password is known only by its hash, which `strict_password_validation` rejects. The server
/// sets that back itself, even if the connection is lost. New passwords are still validated.
fn allowing_hashes(statement: &str) -> String {
    const SET: &str = "SET GLOBAL strict_password_validation =";
    format!(
        "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN {SET} 1; RESIGNAL; END; \
         {SET} 0; {statement}; {SET} 1; END"
    )
}
