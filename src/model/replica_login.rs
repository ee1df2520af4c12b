//! The result of a login with the replication account.

use std::fmt;

/// What is queried after the login. [`ReplicaLogin::parse`] reads the output.
pub const LOGIN_STATEMENTS: &str = "SELECT 'server_id', @@server_id; \
    SHOW STATUS WHERE Variable_name IN ('Ssl_server_not_before', 'Ssl_server_not_after'); \
    SHOW GRANTS;";

/// Errors of the client library that another host name may avoid: unknown host, and TLS.
const NAME_ERRORS: [u32; 2] = [2005, 2026];

/// A login that succeeded, with an account that may replicate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaLogin {
    pub server_id: u32,
    /// The validity period of the server's certificate, which tells two certificates apart.
    pub certificate: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginError {
    /// The client or the server reported this error.
    Rejected { code: u32, line: String },
    /// The account lacks the privilege `REPLICATION SLAVE`.
    MayNotReplicate,
    /// The host name leads to the server with this id instead.
    OtherServer(u32),
    /// The login was not tried, or its result is unknown.
    Unknown(String),
}

impl ReplicaLogin {
    /// Reads the output of the client, with tabs between columns and without column names.
    ///
    /// # Errors
    /// [`LoginError`]. It never contains a line of `SHOW GRANTS`, which has the password hash.
    pub fn parse(output: &str) -> Result<Self, LoginError> {
        if let Some(line) = output.lines().find(|line| line.starts_with("ERROR ")) {
            let code = line
                .split([' ', ':'])
                .nth(1)
                .and_then(|code| code.parse().ok());
            return Err(LoginError::Rejected {
                code: code.unwrap_or_default(),
                line: line.to_owned(),
            });
        }

        let server_id = output
            .lines()
            .find_map(|line| line.strip_prefix("server_id\t")?.parse().ok())
            .ok_or_else(|| {
                let first_line = output.lines().find(|line| !line.starts_with("GRANT "));
                LoginError::Unknown(first_line.unwrap_or("no output").to_owned())
            })?;
        if !output.lines().any(grants_replication) {
            return Err(LoginError::MayNotReplicate);
        }

        let certificate = output
            .lines()
            .filter(|line| line.starts_with("Ssl_server_not_"));
        Ok(Self {
            server_id,
            certificate: certificate.map(str::to_owned).collect(),
        })
    }
}

fn grants_replication(line: &str) -> bool {
    let global = line
        .strip_prefix("GRANT ")
        .and_then(|grant| grant.split_once(" ON *.* TO "));
    global.is_some_and(|(privileges, _)| {
        privileges.split(", ").any(|privilege| {
            ["REPLICATION SLAVE", "REPLICATION REPLICA", "ALL PRIVILEGES"].contains(&privilege)
        })
    })
}

impl LoginError {
    /// Whether the login may succeed with another name of the same server.
    #[must_use]
    pub fn depends_on_host_name(&self) -> bool {
        match self {
            Self::Rejected { code, .. } => NAME_ERRORS.contains(code),
            Self::OtherServer(_) => true,
            Self::MayNotReplicate | Self::Unknown(_) => false,
        }
    }
}

impl fmt::Display for LoginError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected { line, .. } | Self::Unknown(line) => out.write_str(line),
            Self::MayNotReplicate => out.write_str("the account lacks REPLICATION SLAVE there"),
            Self::OtherServer(id) => write!(out, "that name leads to server_id {id}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_privileges(privileges: &str) -> Result<ReplicaLogin, LoginError> {
        ReplicaLogin::parse(&format!(
            "server_id\t11\nSsl_server_not_after\tJan  1 00:00:00 2030 GMT\n\
             GRANT {privileges} ON *.* TO `copier`@`%` IDENTIFIED BY PASSWORD '*01' REQUIRE X509\n"
        ))
    }

    #[test]
    fn a_login_counts_only_with_the_privilege_to_replicate() {
        for privileges in ["RELOAD, REPLICATION SLAVE", "ALL PRIVILEGES"] {
            let login = with_privileges(privileges).unwrap();
            assert_eq!((login.server_id, login.certificate.len()), (11, 1));
        }
        for privileges in ["USAGE", "REPLICATION SLAVE ADMIN"] {
            assert_eq!(
                with_privileges(privileges),
                Err(LoginError::MayNotReplicate)
            );
        }
    }

    #[test]
    fn only_some_errors_depend_on_the_host_name() {
        for (output, expected) in [
            (
                "ERROR 2026 (HY000): TLS/SSL error: Hostname verification failed",
                true,
            ),
            (
                "ERROR 2005 (HY000): Unknown server host 'db-1.db' (-2)",
                true,
            ),
            (
                "ERROR 1045 (28000): Access denied for user 'copier'@'10.0.0.7'",
                false,
            ),
            ("mariadb: unknown option '--ssl'", false),
        ] {
            let error = ReplicaLogin::parse(output).unwrap_err();
            assert_eq!(
                (error.depends_on_host_name(), error.to_string()),
                (expected, output.into())
            );
        }
    }
}
