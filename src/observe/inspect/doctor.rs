//! Reads the configuration that `doctor` audits, with parallel requests, and then the load.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnose::servers::logs::LogSelection;
use futures::future::{join_all, try_join_all};
use jiff::SignedDuration;

use api::exec::line_stream::LogRange;
use api::lookup::disruption::list_disruption_budgets;
use api::lookup::helm::read_release;
use api::lookup::other_writers::find_other_controllers;
use api::objects::NamespaceScope;
use api::process::Clock;
use api::sql::connection::SqlConnection;
use api::sql::xml::SqlValue;
use api::writes::{ChangeFailure, read_object};
use api::{Api, PodRef};
use model::cluster::audit::{
    AuditFacts, GlobalVariables, ProvisioningClass, SetDefinition, UnusualTable, UnusualTables,
};
use model::cluster::dropped_clients::DroppedClient;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::programs::ServerPrograms;
use model::cluster::settings::ConfigSources;
use model::cluster::snapshot::Snapshot;
use model::containers::logs::LogKind;
use model::declared::{HelmRelease, StoredRelease};
use model::fact::{Fact, Why};
use model::kubernetes::{Node, Workload};
use model::names::Ordinal;
use model::passwords::account::IS_LOADED_ACCOUNT;

use crate::ObserveOptions;
use crate::config::read_config_sources;
use crate::inspect::load::read_load;
use crate::inspect::logs::{LogQuery, LogUpdate, MergedLogs};
use crate::next_start::read_server_settings;

use crate::inspect::programs::query_programs;
use crate::objects::cron_jobs::list_backup_cron_jobs;
use crate::options::unknown_on_timeout;
use crate::passwords::check_stored_logins;

/// Lists the tables outside InnoDB or without a primary key, from their definitions alone. A join
/// of the two lists would take quadratic time. The first column of each table is selected so that a
/// table which is dropped meanwhile does not seem to lack its key.
const UNUSUAL_TABLES_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, MAX(ENGINE), MAX(km_has_key) \
    FROM (SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE, NULL AS km_has_key FROM information_schema.TABLES \
    WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') \
    AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
    UNION ALL SELECT TABLE_SCHEMA, TABLE_NAME, NULL, COLUMN_KEY = 'PRI' \
    FROM information_schema.COLUMNS \
    WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') \
    AND (COLUMN_KEY = 'PRI' OR ORDINAL_POSITION = 1)) AS km_definitions \
    GROUP BY BINARY TABLE_SCHEMA, BINARY TABLE_NAME \
    HAVING MAX(ENGINE) IS NOT NULL AND (MAX(ENGINE) <> 'InnoDB' OR MAX(km_has_key) = 0)";

const OPEN_ACCOUNTS_QUERY: &str = "SELECT CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.global_priv \
    WHERE IFNULL(JSON_VALUE(Priv, '$.plugin'), '') IN ('', 'mysql_native_password') \
    AND IFNULL(JSON_VALUE(Priv, '$.authentication_string'), '') = '' AND IFNULL(JSON_VALUE(Priv, '$.ssl_type'), '0') IN ('0', '1') \
    AND IFNULL(JSON_VALUE(Priv, '$.account_locked'), '0') IN ('0', 'false') AND Host <> ''";

/// Of each server. A TCP probe alone writes 43,000 a day.
const MAX_LOG_LINES: u32 = 10_000;

const ER_STATEMENT_TIMEOUT: u32 = 1969;

/// Reads what an audit requires beside `snapshot`. What is not read within `limit` is unknown.
/// `nodes` and `classes` are shared by all clusters.
pub async fn read_audit_facts(
    api: &Api,
    snapshot: &Snapshot,
    nodes: impl Future<Output = Fact<Vec<Node>>>,
    classes: impl Future<Output = Fact<Vec<ProvisioningClass>>>,
    limit: Duration,
) -> AuditFacts {
    let scope = NamespaceScope::Namespace(&snapshot.target.namespace);
    let of_servers = async {
        let queries = snapshot.servers_by_member().map(async |(member, _)| {
            (
                member,
                read_within(limit, query_variables(api, snapshot, member)).await,
            )
        });
        let variables = BTreeMap::from_iter(join_all(queries).await);
        let settings = variables.iter().map(async |(member, variables)| {
            let settings = match variables {
                Fact::Known(_) => read_server_settings(api, snapshot, *member, limit).await,
                Fact::Unknown(why) => Fact::Unknown(why.clone()),
            };
            (*member, settings)
        });
        let dropped = read_dropped_clients(api, snapshot, &variables, limit);
        let (settings, dropped) = tokio::join!(
            join_all(settings),
            Box::pin(unknown_on_timeout(limit, dropped))
        );
        (variables, BTreeMap::from_iter(settings), dropped)
    };
    let of_sources = async {
        let sources = read_within(limit, read_config_sources(api, snapshot)).await;
        let release = unknown_on_timeout(limit, read_release_of(api, &sources)).await;
        (sources, release)
    };

    let (
        unusual_tables,
        (variables, settings, dropped_clients),
        definitions,
        budgets,
        backup_cron_jobs,
        nodes,
        provisioning_classes,
        credentials,
        (config_sources, release),
        programs,
        open_accounts,
    ) = tokio::join!(
        Box::pin(read_unusual_tables(api, snapshot, limit)),
        Box::pin(of_servers),
        Box::pin(read_within(limit, read_definitions(api, snapshot))),
        Box::pin(unknown_on_timeout(
            limit,
            list_disruption_budgets(api, scope)
        )),
        Box::pin(unknown_on_timeout(
            limit,
            list_backup_cron_jobs(api, snapshot)
        )),
        nodes,
        classes,
        Box::pin(check_stored_logins(api, snapshot, limit)),
        Box::pin(of_sources),
        Box::pin(read_programs(api, snapshot, limit)),
        Box::pin(read_within(limit, query_open_accounts(api, snapshot))),
    );
    AuditFacts {
        dropped_clients,
        release,
        credentials,
        open_accounts,
        load: Box::pin(read_load(api, snapshot, limit)).await,
        programs,
        definitions,
        memory_limits: Fact::Known(
            snapshot
                .members
                .keys()
                .filter_map(|it| Some((*it, snapshot.memory_limit_of(*it)?)))
                .collect(),
        ),
        hidden_databases: Fact::Unknown(Why::NotRequested),
        missing_backup_keys: Vec::new(),
        helper_rejection: Fact::Unknown(Why::NotRequested),
        next_pod_rejection: Fact::Unknown(Why::NotRequested),
        budgets,
        nodes,
        provisioning_classes,
        backup_cron_jobs,
        variables,
        settings,
        config_sources,
        unusual_tables,
    }
}

async fn read_release_of(
    api: &Api,
    sources: &Fact<BTreeMap<String, ConfigSources>>,
) -> Fact<StoredRelease> {
    let mut sources = sources.known().into_iter().flat_map(BTreeMap::values);
    match sources.find_map(|it| HelmRelease::of_object(it.declared_object())) {
        Some(release) => read_release(api, &release).await.into(),
        None => Fact::Known(StoredRelease::default()),
    }
}

async fn read_dropped_clients(
    api: &Api,
    snapshot: &Snapshot,
    variables: &BTreeMap<Ordinal, Fact<GlobalVariables>>,
    limit: Duration,
) -> Fact<Vec<DroppedClient>> {
    let mut servers = variables.values().filter_map(Fact::known);
    let has_file = servers.any(|server| {
        server
            .text("log_error")
            .is_some_and(|path| !path.is_empty())
    });
    let summary = snapshot.objects.journal_summary.known();
    let a_day_ago = snapshot
        .taken_at
        .checked_sub(SignedDuration::from_hours(24))
        .ok();
    let query = LogQuery {
        selection: LogSelection {
            files: Vec::from_iter(has_file.then_some(LogKind::ErrorFile)),
            ..LogSelection::default()
        },
        range: LogRange {
            since: a_day_ago.max(summary.and_then(|it| it.settings_changed_at)),
            tail: Some(MAX_LOG_LINES),
            should_follow: false,
        },
    };
    let options = ObserveOptions::new(limit, Clock::Fixed(snapshot.taken_at));
    let mut logs = MergedLogs::open(api, snapshot, query, options).await;
    let mut dropped = Vec::new();
    while let Some(update) = logs.next_update().await {
        match update {
            LogUpdate::Lines(lines) => dropped.extend(
                lines
                    .iter()
                    .filter_map(|line| DroppedClient::parse(line.at, &line.text)),
            ),
            LogUpdate::Unread(missing) => return Fact::Unknown(missing.why),
        }
    }
    Fact::Known(dropped)
}

async fn read_within<T>(
    limit: Duration,
    read: impl Future<Output = Result<T, ChangeFailure>>,
) -> Fact<T> {
    let reason = |failure| match failure {
        ChangeFailure::SqlError {
            code: ER_STATEMENT_TIMEOUT,
            ..
        } => Why::TimedOut(limit),
        ChangeFailure::OutcomeUnknown(reason) => Why::Failed(reason),
        failure => Why::from(failure),
    };
    unknown_on_timeout(limit, async { read.await.map_err(reason).into() }).await
}

async fn read_definitions(
    api: &Api,
    snapshot: &Snapshot,
) -> Result<BTreeMap<String, SetDefinition>, ChangeFailure> {
    let sets = snapshot.workloads();
    let definitions = try_join_all(sets.map(|set| read_definition(api, set))).await?;
    Ok(definitions.into_iter().collect())
}

async fn read_definition(
    api: &Api,
    set: &Workload,
) -> Result<(String, SetDefinition), ChangeFailure> {
    let object = read_object(api, set.kind.into(), &set.namespace, &set.object_name).await?;
    let definition = SetDefinition {
        controllers: find_other_controllers(api, &set.namespace, &object).await,
        pod_template: object["spec"].get("template").unwrap_or(&object).clone(),
    };
    Ok((set.name.clone(), definition))
}

async fn query_variables(
    api: &Api,
    snapshot: &Snapshot,
    ordinal: Ordinal,
) -> Result<GlobalVariables, ChangeFailure> {
    let pod = PodRef::for_member(snapshot, ordinal);
    let mut connection = SqlConnection::open_read_only(api, &pod).await?;
    let rows = connection.execute("SHOW GLOBAL VARIABLES").await?;
    connection.close();

    let variables = rows.into_iter().filter_map(|row| {
        let [name, value]: [SqlValue; 2] = row.try_into().ok()?;
        Some((name?, value.unwrap_or_default()))
    });
    Ok(GlobalVariables(variables.collect()))
}

async fn query_open_accounts(api: &Api, snapshot: &Snapshot) -> Result<Vec<String>, ChangeFailure> {
    let (member, _) = (snapshot.servers_by_member().next())
        .ok_or_else(|| ChangeFailure::NotRun("no server responds".to_owned()))?;
    let mut connection =
        SqlConnection::open_read_only(api, &PodRef::for_member(snapshot, member)).await?;
    let rows = connection
        .execute(&format!("{OPEN_ACCOUNTS_QUERY} AND {IS_LOADED_ACCOUNT}"))
        .await?;
    connection.close();
    Ok(rows.into_iter().flatten().flatten().collect())
}

/// The server would otherwise continue a query after this command has given up.
async fn open_with_limit(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    limit: Duration,
) -> Result<SqlConnection, ChangeFailure> {
    let pod = PodRef::for_member(snapshot, member);
    let set_limit = format!("SET SESSION max_statement_time = {}", limit.as_secs_f64());
    SqlConnection::open_read_only_with(api, &pod, Some(&set_limit)).await
}

async fn read_programs(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> BTreeMap<Ordinal, Fact<ServerPrograms>> {
    let reads = snapshot.servers_by_member().map(async |(member, _)| {
        let read = async {
            let mut connection = open_with_limit(api, snapshot, member, limit).await?;
            let programs = query_programs(&mut connection).await;
            connection.close();
            programs
        };
        (member, read_within(limit, read).await)
    });
    join_all(reads).await.into_iter().collect()
}

/// Reads the tables of one Synced member: Galera gives all members the same definitions. The last
/// one is chosen, because writers usually go to the first.
async fn read_unusual_tables(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> Fact<UnusualTables> {
    let is_synced = |ordinal: &Ordinal| {
        galera_state_of(snapshot, *ordinal).is_some_and(|galera| galera.status.is_synced())
    };
    let Some(member) = snapshot.members.keys().copied().rfind(is_synced) else {
        return Fact::Unknown(Why::NotRunning("no member is Synced".to_owned()));
    };

    read_within(limit, async {
        let mut connection = open_with_limit(api, snapshot, member, limit).await?;
        let rows = connection.execute(UNUSUAL_TABLES_QUERY).await?;
        connection.close();

        let tables = rows.into_iter().filter_map(parse_unusual_table).collect();
        Ok(UnusualTables { member, tables })
    })
    .await
}

fn parse_unusual_table(row: Vec<SqlValue>) -> Option<UnusualTable> {
    let [database, name, engine, has_key]: [SqlValue; 4] = row.try_into().ok()?;
    Some(UnusualTable {
        database: database?,
        name: name?,
        engine: engine?,
        lacks_primary_key: has_key.as_deref() == Some("0"),
    })
}
