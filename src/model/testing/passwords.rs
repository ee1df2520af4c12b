//! Credentials that were checked on the servers.

use crate::fact::Fact;
use crate::names::Ordinal;
use crate::passwords::account::LoginOutcome;
use crate::passwords::{
    CheckedCredential, CheckedCredentials, Credential, CredentialRole, CredentialUse, MemberLogin,
    ProbeKind, SecretText, ValueOrigin,
};

/// A credential that a probe uses, with the declared and the running outcome of each member.
pub fn probed(outcomes: &[(LoginOutcome, LoginOutcome)]) -> CheckedCredentials {
    let password = SecretText::new("new");
    let credential = Credential {
        role: CredentialRole::Root,
        user: Fact::Known("root".to_owned()),
        origin: ValueOrigin::Literal,
        hash: Fact::Known(password.native_hash()),
        password: Fact::Known(password),
        is_origin_missing: false,
        uses: vec![CredentialUse {
            workload: "db".to_owned(),
            container: "mariadb".to_owned(),
            variable: None,
            file: None,
            probes: vec![ProbeKind::Liveness],
        }],
    };
    let logins = outcomes.iter().map(|(declared, running)| MemberLogin {
        accounts: Fact::Known(Vec::new()),
        declared: Fact::Known(*declared),
        running: Fact::Known(*running),
        is_container_outdated: Fact::Known(declared != running),
    });
    let members = (0..).map(Ordinal::new).zip(logins).collect();
    CheckedCredentials {
        schedules: Vec::new(),
        credentials: vec![CheckedCredential {
            credential,
            members,
        }],
        unread: Vec::new(),
    }
}
