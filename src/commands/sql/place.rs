//! The target of the statements: cluster, account and server.

use crate::api::connect::connect;
use crate::api::sql::client::Login;
use crate::api::{Api, PodRef, secret};
use crate::cli::{self, Request};
use crate::commands::missing_password;
use crate::decide::sql::{ChosenRole, On, SqlEffect, choose};
use crate::failure::{Failure, Kind};
use crate::model::names::set_of_pod;
use crate::model::snapshot::Snapshot;
use crate::observe::{self, Depth};
use crate::output::prompt;
use crate::process::Process;

use super::super::cluster;

/// Everything that is known before a server is queried.
pub struct SqlContext {
    pub api: Api,
    pub login: Login,
    pub seen: Snapshot,
}

/// One server.
pub struct SqlServer {
    pub pod: PodRef,
    pub role: ChosenRole,
    /// What the statements may do.
    pub effect: SqlEffect,
}

impl SqlContext {
    /// Connects, and checks the cluster.
    ///
    /// # Errors
    /// There is no single cluster to query, it cannot be read, or a password is missing.
    pub async fn find(
        request: &Request,
        args: &cli::Sql,
        process: &Process,
    ) -> Result<Self, Failure> {
        let api = connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        let target = cluster::target(&api, named(args), process.terminal).await?;
        let (api, login) = login(api, request, args, process).await?;
        // A pod that the user names is queried whatever its role is, unless statements may write.
        let exec = args.write || !matches!(args.on, On::Pod(_));
        let depth = Depth {
            exec,
            pod_timeout: request.pod_timeout,
            clock: process.clock,
        };
        let seen = observe::cluster(&api, &target, depth).await?;
        if login.user.is_some() {
            return Ok(Self { api, login, seen });
        }
        let Some(password) = missing_password::ask(&seen, request, process)? else {
            return Ok(Self { api, login, seen });
        };
        let login = Login {
            password: Some(password.reveal().to_owned()),
            ..login
        };
        let api = api.with_password(password);
        let seen = observe::cluster(&api, &target, depth).await?;
        Ok(Self { api, login, seen })
    }

    /// The server that is queried.
    ///
    /// # Errors
    /// There is none, or not one only.
    pub fn server(&self, args: &cli::Sql, effect: SqlEffect) -> Result<SqlServer, Failure> {
        let choice = choose(&self.seen, &args.on, effect)?;
        Ok(SqlServer {
            pod: self.pod(self.seen.pod_name(choice.ordinal)),
            role: choice.role,
            effect,
        })
    }

    /// The database container of a pod of the cluster.
    #[must_use]
    pub fn pod(&self, name: String) -> PodRef {
        let container = self.seen.objects.stateful_set.layout.container.clone();
        PodRef {
            namespace: self.seen.target.namespace.clone(),
            name,
            container,
        }
    }
}

/// The name of the cluster, or of that of the pod.
fn named(args: &cli::Sql) -> Option<String> {
    let of_pod = || {
        if let On::Pod(pod) = &args.on {
            set_of_pod(pod).map(str::to_owned)
        } else {
            None
        }
    };
    args.target
        .as_ref()
        .map(|target| target.name().to_owned())
        .or_else(of_pod)
}

/// The account and password for the statements (safety G5: a password never comes from argv). With `--db-user`, the given password
/// belongs to that account, and the check of the cluster uses the account of the container.
async fn login(
    api: Api,
    request: &Request,
    args: &cli::Sql,
    process: &Process,
) -> Result<(Api, Login), Failure> {
    let named = secret::with_password(api.clone(), request.password_from.as_ref(), false).await?;
    let password = named
        .password()
        .map(|password| password.reveal().to_owned());
    let database = args.database.clone();
    let Some(user) = &args.db_user else {
        return Ok((
            named,
            Login {
                user: None,
                password,
                database,
            },
        ));
    };
    let password = match password {
        Some(password) => password,
        None if process.terminal.stdin_is && process.terminal.stderr_is => {
            prompt::password(&format!("Password of {user}")).map_err(|problem| {
                Failure::new(
                    Kind::Other,
                    format!("the password cannot be read: {problem}"),
                )
            })?
        }
        None => {
            return Err(Failure::new(
                Kind::Usage,
                "--db-user requires a password, and there is no terminal to enter it",
            )
            .hint("use --password-from secret/NAME:KEY"));
        }
    };
    Ok((
        api,
        Login {
            user: Some(user.clone()),
            password: Some(password),
            database,
        },
    ))
}
