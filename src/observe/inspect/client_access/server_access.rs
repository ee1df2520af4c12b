//! Reads what the servers know about the user of an application.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::client_access::accounts::{AccessGrant, ClientAccount, GrantScope, ServerAccess};
use model::client_access::settings::{ClientSettings, SettingField};
use model::client_access::{ClientFacts, TriedPassword};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::passwords::account::{LoginOutcome, ServerAccount};
use model::passwords::{Credential, SecretText};
use sql::quote::quote_string;

use crate::options::unknown_on_timeout;
use crate::passwords::{check_login, read_declared_credentials};

use super::application::{read_failure, read_operator_users};

const SERVER_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn add_server_facts(
    api: &Api,
    snapshot: &Snapshot,
    facts: ClientFacts,
    limit: Duration,
) -> ClientFacts {
    let mut servers = BTreeMap::new();
    let mut cluster_credentials = Vec::new();
    let mut users_of_password = Vec::new();
    let mut tried_password = None;
    if let Fact::Known(settings) = &facts.settings {
        let reads = snapshot.members.keys().map(async |member| {
            (
                *member,
                read_server(api, snapshot, *member, settings, limit)
                    .await
                    .into(),
            )
        });
        servers.extend(join_all(reads).await);
        cluster_credentials = Box::pin(read_declared_credentials(api, snapshot, limit)).await;
        if let Ok(password) = settings.text(SettingField::Password)
            && !password.is_empty()
        {
            let hash = Fact::Known(SecretText::new(password.trim()).native_hash());
            users_of_password.extend(
                cluster_credentials
                    .iter()
                    .filter(|it| it.hash == hash)
                    .filter_map(|it| it.user.known().cloned()),
            );
        }
        cluster_credentials.retain(|it| {
            it.user
                .as_result()
                .is_ok_and(|user| settings.text(SettingField::User) == Ok(user))
        });
        tried_password = Box::pin(try_password(
            api,
            snapshot,
            settings,
            &cluster_credentials,
            limit,
        ))
        .await;
    }
    ClientFacts {
        tried_password,
        servers,
        cluster_credentials,
        users_of_password,
        operator_users: read_operator_users(api, snapshot).await.into(),
        ..facts
    }
}

async fn try_password(
    api: &Api,
    snapshot: &Snapshot,
    settings: &ClientSettings,
    declared: &[Credential],
    limit: Duration,
) -> Option<TriedPassword> {
    let user = settings.text(SettingField::User).ok()?;
    let (member, _) =
        (snapshot.servers_by_member()).find(|it| it.1.limited_account.as_deref() == Some(user))?;
    let accepts = async |password: &Fact<SecretText>| match check_login(
        api, snapshot, member, user, password, limit,
    )
    .await
    .outcome
    {
        Fact::Known(LoginOutcome::Accepted) => Some(true),
        Fact::Known(LoginOutcome::Denied) => Some(false),
        _ => None,
    };

    let password = SecretText::new(settings.text(SettingField::Password).ok()?);
    let is_accepted = accepts(&Fact::Known(password)).await?;
    let mut working_origin = None;
    for credential in declared.iter().filter(|_| !is_accepted) {
        if accepts(&credential.password).await == Some(true) {
            working_origin = Some(credential.origin.clone());
        }
    }
    Some(TriedPassword {
        member,
        is_accepted,
        working_origin,
    })
}

async fn read_server(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    settings: &ClientSettings,
    limit: Duration,
) -> Result<ServerAccess, Why> {
    snapshot.members[&member].server.required()?;
    let user = settings.text(SettingField::User).unwrap_or("");
    let pod = PodRef::for_member(snapshot, member);
    let read = async { Fact::from(query_access(api, &pod, user).await.map_err(read_failure)) };
    let mut access = match Box::pin(unknown_on_timeout(SERVER_TIMEOUT, read)).await {
        Fact::Known(access) => access,
        Fact::Unknown(why) => return Err(why),
    };

    // A login in the server's pod says something about the client only if both get the same account.
    if let (Ok(password), [account]) = (
        settings.text(SettingField::Password).map(SecretText::new),
        &access.accounts[..],
    ) && (account
        .login
        .predict_login(&password.native_hash())
        .is_none()
        || access.blocked_accounts.known().is_none())
    {
        access.tried_login = Box::pin(check_login(
            api,
            snapshot,
            member,
            user,
            &Fact::Known(password),
            limit,
        ))
        .await
        .outcome;
    }
    Ok(access)
}

async fn query_texts<const N: usize>(
    connection: &mut SqlConnection,
    query: &str,
) -> Result<Vec<[String; N]>, ChangeFailure> {
    let rows = connection.execute(query).await?.into_iter();
    Ok(rows
        .filter_map(|row| row.into_iter().collect::<Option<Vec<_>>>()?.try_into().ok())
        .collect())
}

pub(super) async fn query_access(
    api: &Api,
    pod: &PodRef,
    user: &str,
) -> Result<ServerAccess, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let quoted_user = quote_string(user);
    let query = format!(
        "SELECT @@skip_name_resolve + 0, @@GLOBAL.max_user_connections, @@max_password_errors, \
         UNIX_TIMESTAMP(), @@default_password_lifetime, COUNT(*), COUNT(IF(COMMAND = 'Binlog \
         Dump', 1, NULL)), @@init_connect <> '' IS TRUE FROM information_schema.PROCESSLIST \
         WHERE USER = {quoted_user}"
    );
    let numbers = connection
        .execute(&query)
        .await?
        .into_iter()
        .flatten()
        .filter_map(|it| it?.parse::<i64>().ok());
    let [
        skips_names,
        max_user_connections,
        max_errors,
        now,
        lifetime,
        user_connections,
        replicas,
        init_connect,
    ] = Vec::from_iter(numbers)[..]
    else {
        return Err(ChangeFailure::NotRun(
            "the server's variables are not readable".to_owned(),
        ));
    };

    let grantees = format!("WHERE User IN ({quoted_user}, '') OR Host = ''");
    let mut accounts = Vec::new();
    let mut grants = Vec::new();
    let query =
        format!("SELECT User, Host, CONVERT(Priv USING utf8mb4) FROM mysql.global_priv {grantees}");
    for [name, host, row] in query_texts(&mut connection, &query).await? {
        let row: Value = serde_json::from_str(&row).unwrap_or_default();
        let login = ServerAccount::parse(&name, &host, &row, now, lifetime);
        accounts.extend(
            login
                .filter(|_| name == user || name.is_empty())
                .map(|it| ClientAccount::new(it, &row)),
        );
        let scope = GrantScope::Global(row["access"].as_u64().unwrap_or(0));
        grants.push(AccessGrant {
            user: name,
            host,
            scope,
        });
    }
    for (source, scope) in [
        (
            "Db FROM mysql.db",
            GrantScope::Databases as fn(String) -> GrantScope,
        ),
        ("Db FROM mysql.tables_priv", GrantScope::ObjectsOf),
        ("Db FROM mysql.procs_priv", GrantScope::ObjectsOf),
        ("Role FROM mysql.roles_mapping", GrantScope::Role),
    ] {
        let rows = query_texts(
            &mut connection,
            &format!("SELECT DISTINCT User, Host, {source} {grantees}"),
        )
        .await?;
        grants.extend(rows.into_iter().map(|[user, host, name]| AccessGrant {
            user,
            host,
            scope: scope(name),
        }));
    }

    let databases = query_texts::<1>(&mut connection, "SHOW DATABASES")
        .await?
        .concat();
    let blocked_accounts = if max_errors == i64::from(u32::MAX) {
        Ok(Vec::new())
    } else {
        query_blocked_accounts(&mut connection).await
    };
    let query = format!(
        "SELECT GRANTEE, TABLE_SCHEMA, PRIVILEGE_TYPE FROM information_schema.SCHEMA_PRIVILEGES \
         WHERE LOCATE({quoted_user}, GRANTEE) = 2"
    );
    let database_privileges = query_texts(&mut connection, &query).await?;
    let connected_hosts = query_connected_hosts(&mut connection, user).await?;
    connection.close();

    Ok(ServerAccess {
        accounts,
        grants,
        database_privileges,
        has_init_connect: init_connect != 0,
        databases,
        connected_hosts,
        resolves_names: skips_names == 0,
        max_user_connections,
        user_connections,
        is_used_by_replica: replicas > 0,
        blocked_accounts: blocked_accounts.into(),
        tried_login: Fact::Unknown(Why::Failed(
            "its authentication plugin requires a login from the client".to_owned(),
        )),
    })
}

async fn query_blocked_accounts(connection: &mut SqlConnection) -> Result<Vec<String>, Why> {
    let query =
        "SELECT USER FROM information_schema.USERS WHERE PASSWORD_ERRORS >= @@max_password_errors";
    let unknown = "this server does not show whether max_password_errors has blocked the account; \
                   FLUSH PRIVILEGES unblocks it";
    let rows = query_texts::<1>(connection, query).await;
    rows.map(|it| it.concat())
        .map_err(|_| Why::Failed(unknown.to_owned()))
}

pub(super) async fn query_connected_hosts(
    connection: &mut SqlConnection,
    user: &str,
) -> Result<Vec<String>, ChangeFailure> {
    let query = format!(
        "SELECT DISTINCT REGEXP_REPLACE(HOST, ':[0-9]+$', '') FROM information_schema.PROCESSLIST \
         WHERE USER = {} AND HOST <> ''",
        quote_string(user)
    );
    Ok(query_texts::<1>(connection, &query).await?.concat())
}
