//! The `database` commands.

pub mod args;
pub mod screen;

use std::time::Duration;

use api::process::{run_async, with_time_limit};
use api::sql::connection::SqlConnection;
use api::writes::{ChangeFailure, ResourceKind};
use api::{Api, PodRef};
use diagnose::operation::lock::{Conflict, ensure_unlocked};
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use execute::database::{DatabaseCreator, password_in};
use execute::operation::prepare::missing_information_failure;
use model::cluster::catalog::Catalog;
use model::cluster::service_address::ServiceAddress;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::failure::{Exit, Failure, FailureKind};
use model::kubernetes::target_name::TargetName;
use model::names::Ordinal;
use model::passwords::SecretText;
use model::passwords::account::LoginOutcome;
use observe::inspect::catalog::query_catalog;
use observe::passwords::check_login;
use observe::passwords::service_login::read_service_address;
use observe::{ObserveOptions, observe_named_cluster, observe_with_journal};
use plan::operations::database::NewDatabase;

use self::args::{DatabaseArgs, DatabaseCreateArgs, DatabaseVerb};
use self::screen::{CreatedDatabase, DatabaseList};
use crate::common::cluster::{connect_and_select, connect_with_password, select_target_to_change};
use crate::common::confirm::ensure_confirmed;
use crate::common::context::CommandContext;
use crate::flags::write::DryRun;
use crate::output::progress::with_spinner;
use crate::output::prompt::Prompter;

const ER_NOT_VALID_PASSWORD: u32 = 1819;
const REPEAT_HINT: &str = "repeat the command to complete it";

pub fn run_database(args: &DatabaseArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    match &args.verb {
        DatabaseVerb::List(args) => list_databases(args.target.as_ref(), context),
        DatabaseVerb::Create(args) => create_database(args, context),
    }
}

fn read_failure(failure: ChangeFailure) -> Failure {
    missing_information_failure(failure.into())
}

async fn read_catalog(api: &Api, pod: &PodRef) -> Result<Catalog, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let catalog = query_catalog(&mut connection).await?;
    connection.close();
    Ok(catalog)
}

fn list_databases(
    target: Option<&TargetName>,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let work = async {
        let (api, name) = connect_and_select(global, target, process).await?;
        let reading = async {
            let options = ObserveOptions::new(global.pod_timeout, process.clock);
            let snapshot = Box::pin(observe_named_cluster(&api, &name, options)).await?;
            let server = choose_server(&snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)?;
            let catalog = read_catalog(&api, &PodRef::for_member(&snapshot, server.ordinal))
                .await
                .map_err(read_failure)?;
            Ok(DatabaseList::new(&snapshot.target, &catalog))
        };
        let reading = with_time_limit(
            global.stall_timeout(),
            "the sizes were not read",
            Box::pin(reading),
        );
        with_spinner(process.terminal, "reading the databases", reading).await
    };
    let report = run_async(process.signals, work)?;
    Ok(printer.print_result(&report))
}

/// The member that takes the statements. After a switchover they would be errant transactions, and
/// a restore would undo them.
fn writable_member(snapshot: &Snapshot) -> Result<Ordinal, Failure> {
    ensure_unlocked(snapshot, Conflict::Running)?;
    Ok(choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ChangesData)?.ordinal)
}

async fn read_address(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
) -> Result<ServiceAddress, Failure> {
    let address = read_service_address(api, snapshot, member).await;
    address.map_err(read_failure)?.ok_or_else(|| {
        Failure::refused(format!(
            "no Service leads applications to {}; nothing was changed",
            snapshot.pod_name(member)
        ))
        .with_hint("create a Service that selects this pod and no replica, and repeat the command")
    })
}

/// The password of an earlier run, if there was one.
///
/// # Errors
/// One of the names belongs to something that this command has not made.
async fn check_names(
    creator: &DatabaseCreator<'_>,
    member: Ordinal,
    catalog: &Catalog,
    limit: Duration,
) -> Result<Option<SecretText>, Failure> {
    let new = creator.new;
    let accounts = catalog.accounts.required().map_err(|why| {
        Failure::refused(format!("{why}; nothing was changed")).with_hint(format!(
            "`kubectl mariadb password check {}` says why",
            new.cluster
        ))
    })?;
    for kind in creator.operator_kinds() {
        if let Some(object) = creator.find_object(kind).await.map_err(read_failure)? {
            new.ensure_own(&object)?;
        }
    }
    let Some(secret) = creator
        .find_object(ResourceKind::Secrets)
        .await
        .map_err(read_failure)?
    else {
        return new.ensure_names_are_free(catalog).map(|()| None);
    };
    new.ensure_own(&secret)?;

    let (user, password) = (&new.account.user, password_in(&secret));
    let mut is_usable = password.is_some();
    if let Some(password) = password
        .clone()
        .filter(|_| accounts.keys().any(|account| account.user == *user))
    {
        let login = check_login(
            creator.api,
            creator.snapshot,
            member,
            user,
            &Fact::Known(password),
            limit,
        )
        .await;
        is_usable = *login
            .outcome
            .required()
            .map_err(missing_information_failure)?
            == LoginOutcome::Accepted;
    }
    if !is_usable {
        return Err(Failure::refused(format!("the Secret {} does not have the password of {user}; nothing was changed", new.secret))
            .with_hint(format!("if that account is yours, `kubectl mariadb password reset {}` gives it the Secret's password", new.cluster)));
    }
    Ok(password)
}

fn describe_plan(creator: &DatabaseCreator<'_>, has_secret: bool) -> CreatedDatabase {
    let NewDatabase {
        cluster,
        database,
        account,
        secret,
    } = creator.new;
    let ServiceAddress { host, port } = creator.address;
    let has_objects = !creator.operator_kinds().is_empty();
    let steps = [
        Some(if has_secret {
            format!("keep the Secret {secret} of an earlier run")
        } else {
            format!("create the Secret {secret}, with a random password")
        }),
        Some(format!(
            "create {database} on {}, and {account} with all privileges on it alone",
            creator.primary.name
        )),
        has_objects.then(|| {
            format!("create the Database and the Grant {secret}; deleting them keeps the data")
        }),
        Some(format!("log in at {host}:{port}")),
    ];
    let notes = [
        (creator.snapshot.operator().is_some() && !has_objects).then(|| "mariadb-operator gets no objects for it, because it cannot handle quotes in a name.".to_owned()),
        creator.address.is_of_pod().then(|| "No Service follows the primary, so change the host in the Secret after a switchover.".to_owned()),
    ];
    CreatedDatabase {
        namespace: creator.primary.namespace.clone(),
        name: cluster.clone(),
        database: database.clone(),
        user: account.user.clone(),
        host: host.clone(),
        port: *port,
        secret: secret.clone(),
        dry_run: true,
        login_error: None,
        steps: steps.into_iter().flatten().collect(),
        notes: notes.into_iter().flatten().collect(),
    }
}

fn create_database(
    args: &DatabaseCreateArgs,
    context: &mut CommandContext,
) -> Result<Exit, Failure> {
    let CommandContext {
        global,
        process,
        printer,
    } = context;
    let (database, named) = args
        .words
        .split_last()
        .ok_or_else(|| Failure::usage("no database was given"))?;
    let parse = |name: &String| {
        name.parse::<TargetName>()
            .map_err(|error| Failure::usage(format!("{name} is no name of a cluster: {error}")))
    };
    let named = named.first().map(parse).transpose()?;
    let (mut prompter, mut has_begun) = (Prompter::new(process), false);

    let work = async {
        let api = connect_with_password(global, process, false)
            .await?
            .with_change_logging(args.write.show_requests);
        let target =
            select_target_to_change(&api, named.as_ref(), args.write.yes, process.terminal).await?;
        if named.is_none() && *database == target.name {
            return Err(Failure::usage(format!(
                "{database} is the cluster, and no database was given"
            ))
            .with_hint("add the name of the new database"));
        }
        let new = NewDatabase::new(
            &target.name,
            database,
            args.account.as_deref(),
            args.secret.as_deref(),
        )?;
        let options = ObserveOptions::new(global.pod_timeout, process.clock);
        let snapshot = Box::pin(observe_with_journal(&api, &target, options)).await?;
        let member = writable_member(&snapshot)?;
        let primary = PodRef::for_member(&snapshot, member);
        let (catalog, address) = tokio::join!(
            read_catalog(&api, &primary),
            read_address(&api, &snapshot, member)
        );
        let (catalog, address) = (catalog.map_err(read_failure)?, address?);
        let creator = DatabaseCreator {
            api: &api,
            snapshot: &snapshot,
            new: &new,
            primary: &primary,
            address: &address,
        };
        let mut known =
            Box::pin(check_names(&creator, member, &catalog, global.pod_timeout)).await?;

        let mut report = describe_plan(&creator, known.is_some());
        if args.write.dry_run != DryRun::None {
            return Ok(report);
        }
        printer.print_to_stderr(|out| report.render_plan(out));
        if !args.write.yes {
            ensure_confirmed(prompter.confirm("Create it?", printer).await)?;
            // The question may have been open for a long time.
            if writable_member(&Box::pin(observe_with_journal(&api, &target, options)).await?)?
                != member
            {
                return Err(
                    Failure::refused("the primary has changed; nothing was changed")
                        .with_hint("run the command again"),
                );
            }
            let catalog = read_catalog(&api, &primary).await.map_err(read_failure)?;
            known = Box::pin(check_names(&creator, member, &catalog, global.pod_timeout)).await?;
        }

        has_begun = true;
        let creation = async {
            let password = creator.store_password(known).await?;
            let collation = creator.create_on_server(&password).await?;
            creator.create_operator_objects(&collation).await?;
            Ok(password)
        };
        let password = Box::pin(creation).await.map_err(|failure| {
            let kind = if matches!(failure, ChangeFailure::Forbidden(_)) {
                FailureKind::Forbidden
            } else {
                FailureKind::Other
            };
            let advice = match failure {
                ChangeFailure::SqlError {
                    code: ER_NOT_VALID_PASSWORD,
                    ..
                } => {
                    format!(
                        "; put a password that the server accepts into the Secret {}",
                        new.secret
                    )
                }
                _ => String::new(),
            };
            Failure::new(
                kind,
                format!("{database} is not complete: {failure}{advice}"),
            )
        })?;
        (report.dry_run, report.login_error) = (false, creator.log_in(&password).await.err());
        Ok(report)
    };
    let work = with_time_limit(
        args.write.timeout,
        "the database may be incomplete",
        Box::pin(work),
    );
    let report = run_async(process.signals, work);
    let report = report.map_err(|failure| {
        if has_begun {
            failure.with_hint(REPEAT_HINT)
        } else {
            failure
        }
    })?;
    Ok(printer.print_result(&report))
}
