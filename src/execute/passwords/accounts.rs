//! Reads the declared passwords, and gives them to the accounts of one server.

use std::time::Duration;

use serde_json::Value;

use api::Api;
use api::lookup::workloads::get_workload_json;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::passwords::PasswordHash;
use model::passwords::account::IS_LOADED_ACCOUNT;
use model::passwords::account::{ServerAccount, stored_methods};
use model::passwords::environment::ContainerEnvironment;
use model::passwords::{
    CheckedCredential, Credential, CredentialRole, MemberLogin, SecretText, ValueOrigin,
};
use observe::passwords::{check_credentials, check_login, read_server_environment};
use plan::engine::decision::passwords::AccountChange;
use plan::operations::passwords::statements::WantedLogin;
use sql::quote::quote_string;

/// SQL that is true if the server rejects a password that is given as a hash.
pub(crate) const VALIDATES_PASSWORDS: &str = "@@strict_password_validation AND EXISTS (SELECT 1 FROM information_schema.PLUGINS \
    WHERE PLUGIN_TYPE = 'PASSWORD VALIDATION' AND PLUGIN_STATUS = 'ACTIVE')";

pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(20);
const ER_PARSE_ERROR: u32 = 1064;

/// The checked credentials of a cluster. If its pods declare no root password, that of
/// `--password-from` stands in.
pub async fn read_settable_credentials(api: &Api, snapshot: &Snapshot) -> Vec<CheckedCredential> {
    let mut credentials = Box::pin(check_credentials(api, snapshot, READ_TIMEOUT))
        .await
        .credentials;
    let is_root = |it: &CheckedCredential| it.credential.role == CredentialRole::Root;
    let is_declared = credentials.iter().any(|it| {
        is_root(it)
            && !matches!(
                it.credential.origin,
                ValueOrigin::Random | ValueOrigin::Empty | ValueOrigin::Container
            )
    });
    let Some(given) = api
        .password()
        .filter(|_| !is_declared && api.db_user().is_none())
    else {
        return credentials;
    };

    let password = Fact::Known(SecretText::new(given.reveal()));
    let mut members = std::collections::BTreeMap::new();
    for member in snapshot.members.keys() {
        let check = Box::pin(check_login(
            api,
            snapshot,
            *member,
            "root",
            &password,
            READ_TIMEOUT,
        ))
        .await;
        members.insert(
            *member,
            MemberLogin {
                accounts: check.accounts,
                declared: check.outcome,
                running: Fact::Unknown(Why::NotRequested),
                is_container_outdated: Fact::Unknown(Why::NotRequested),
            },
        );
    }
    let credential = Credential {
        role: CredentialRole::Root,
        user: Fact::Known("root".to_owned()),
        origin: ValueOrigin::Flag,
        hash: password.clone().map(|it| it.native_hash()),
        password,
        is_origin_missing: false,
        uses: credentials
            .iter()
            .filter(|it| is_root(it) && it.credential.origin == ValueOrigin::Empty)
            .flat_map(|it| it.credential.uses.clone())
            .collect(),
    };
    credentials.retain(|it| !is_root(it));
    credentials.insert(
        0,
        CheckedCredential {
            credential,
            members,
        },
    );
    credentials
}

/// The change that adds the declared passwords of root, and of the accounts that the pods log in with.
pub(crate) async fn read_accounts_of_pods(
    api: &Api,
    snapshot: &Snapshot,
) -> Result<AccountChange, ChangeFailure> {
    let mut change = AccountChange {
        is_reset: true,
        ..AccountChange::default()
    };
    for CheckedCredential { credential, .. } in read_settable_credentials(api, snapshot).await {
        if credential.role != CredentialRole::Root && !credential.is_used_by_pods() {
            continue;
        }
        match (credential.user, credential.hash) {
            (_, Fact::Unknown(Why::Forbidden(permission))) => {
                return Err(ChangeFailure::Forbidden(permission));
            }
            (Fact::Known(user), Fact::Known(hash)) if hash.is_of_password() => {
                change.users.extend([user]);
            }
            _ => {}
        }
    }
    change.users_keeping_old.clone_from(&change.users);
    Ok(change)
}

pub struct DeclaredPasswords<'a> {
    change: &'a AccountChange,
    credentials: Vec<Credential>,
    database: Option<String>,
    root_host: Option<String>,
    user_host: Option<String>,
    pub(super) new_password: Option<SecretText>,
}

impl<'a> DeclaredPasswords<'a> {
    pub async fn read(
        api: &Api,
        snapshot: &Snapshot,
        change: &'a AccountChange,
    ) -> Result<Self, ChangeFailure> {
        let set = snapshot.target_workload();
        let workload = get_workload_json(api, &set.namespace, &set.name)
            .await
            .map_err(|it| ChangeFailure::NotRun(it.message))?;
        let pod_spec = &workload["spec"]["template"]["spec"];
        let settings = |environment: &mut ContainerEnvironment| {
            ["DATABASE", "ROOT_HOST", "USER_HOST"].map(|name| {
                ["MARIADB", "MYSQL"].iter().find_map(|prefix| {
                    Some(
                        environment
                            .setting(&format!("{prefix}_{name}"))?
                            .known_text()?
                            .to_owned(),
                    )
                })
            })
        };
        let [database, root_host, user_host] =
            read_server_environment(api, set, pod_spec, READ_TIMEOUT, settings).await;

        let mut credentials = Vec::from_iter(
            read_settable_credentials(api, snapshot)
                .await
                .into_iter()
                .map(|it| it.credential),
        );
        credentials.retain(|it| it.hash.as_result().is_ok_and(PasswordHash::is_of_password));
        let declared = Self {
            change,
            credentials,
            database,
            root_host,
            user_host,
            new_password: None,
        };
        match change
            .users
            .iter()
            .find(|it| declared.credentials_of(it).is_empty())
        {
            Some(user) => Err(ChangeFailure::NotRun(format!(
                "the declared password of {user} cannot be read"
            ))),
            None => Ok(declared),
        }
    }

    fn credentials_of(&self, user: &str) -> Vec<&Credential> {
        self.credentials
            .iter()
            .filter(|it| it.user.as_result().is_ok_and(|it| it == user))
            .collect()
    }

    /// The role, the user and the password of each.
    pub(super) fn logins(&self) -> impl Iterator<Item = (CredentialRole, &str, &str)> {
        self.change.users.iter().filter_map(|user| {
            let credential = *self.credentials_of(user).first()?;
            Some((
                credential.role,
                user.as_str(),
                credential.password.known()?.reveal(),
            ))
        })
    }

    pub(crate) async fn set_on(
        &self,
        connection: &mut SqlConnection,
        is_logged: bool,
    ) -> Result<(), ChangeFailure> {
        connection
            .execute("SET SESSION sql_log_off = 1, slow_query_log = 0, lock_wait_timeout = 10")
            .await?;
        let settings = connection
            .execute(&format!(
                "SELECT @@global.wsrep_on + 0, {VALIDATES_PASSWORDS}"
            ))
            .await?
            .concat();
        let [has_galera, needs_clear_text] = [0, 1].map(|index| {
            settings
                .get(index)
                .is_some_and(|it| it.as_deref() == Some("1"))
        });
        let logging = |is_on: bool| {
            format!(
                "SET SESSION sql_log_bin = {}, wsrep_on = {}",
                u8::from(is_on),
                u8::from(is_on && has_galera)
            )
        };
        connection.execute(&logging(false)).await?;

        for user in &self.change.users {
            let wanted = WantedLogin {
                user,
                credentials: self.credentials_of(user),
                new_password: self.new_password.as_ref(),
                keeps_old: self.change.users_keeping_old.contains(user),
                used_method: self.change.used_method_by_user.get(user).copied(),
                is_reset: self.change.is_reset,
                database: self.database.as_deref(),
                root_host: self.root_host.as_deref().unwrap_or("%"),
                user_host: self.user_host.as_deref().unwrap_or("%"),
                needs_clear_text,
            };
            // A rotation has set both passwords already.
            if wanted.keeps_old && !wanted.is_reset {
                continue;
            }
            for statement in wanted.statements(&read_accounts(connection, user).await?) {
                connection
                    .execute(&logging(is_logged && !statement.has_clear_text))
                    .await?;
                connection
                    .execute(statement.sql.reveal())
                    .await
                    .map_err(without_statement)?;
            }
        }
        connection.execute(&logging(false)).await?;
        // This also ends a block by max_password_errors.
        connection.execute("FLUSH LOCAL PRIVILEGES").await.map(drop)
    }
}

async fn read_accounts(
    connection: &mut SqlConnection,
    user: &str,
) -> Result<Vec<(ServerAccount, Vec<(String, SecretText)>)>, ChangeFailure> {
    let rows = connection
        .execute(&format!(
            "SELECT Host, Priv FROM mysql.global_priv WHERE User = {} AND {IS_LOADED_ACCOUNT}",
            quote_string(user)
        ))
        .await?;
    let parse = |row: &Vec<Option<String>>| {
        let fields: Value = serde_json::from_str(row.get(1)?.as_ref()?).ok()?;
        Some((
            ServerAccount::parse(user, row.first()?.as_ref()?, &fields, 0, 0)?,
            stored_methods(&fields),
        ))
    };
    Ok(rows.iter().filter_map(parse).collect())
}

/// Removes the parts of a statement, and so of a password, that an error may quote.
pub(super) fn without_statement(error: ChangeFailure) -> ChangeFailure {
    const ER_WRONG_VALUE_FOR_VAR: u32 = 1231;
    const ER_WRONG_STRING_LENGTH: u32 = 1470;
    match error {
        ChangeFailure::SqlError {
            code: code @ (ER_PARSE_ERROR | ER_WRONG_VALUE_FOR_VAR | ER_WRONG_STRING_LENGTH),
            ..
        } => ChangeFailure::SqlError {
            code,
            message: "the server does not take this password".to_owned(),
        },
        other => other,
    }
}

/// Turns `max_password_errors` off, and returns its value if it was on.
pub(super) async fn lift_error_limit(
    connection: &mut SqlConnection,
) -> Result<Option<String>, ChangeFailure> {
    let query = format!("SELECT NULLIF(@@max_password_errors, {})", u32::MAX);
    let limit = connection.execute(&query).await?.concat().pop().flatten();
    if limit.is_some() {
        connection
            .execute("SET GLOBAL max_password_errors = DEFAULT")
            .await?;
    }
    Ok(limit)
}
