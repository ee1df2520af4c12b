//! Reads what the cluster has before a restore changes it.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::{join_all, try_join_all};

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::backup::privileges::obstacles_to_replacing;
use observe::backup::provenance::{CREATION_TIME_QUERY, read_creation_time};
use observe::backup::schemas::{SCHEMAS_QUERY, ServerSchemas};
use observe::inspect::programs::find_unparsed;
use plan::operations::restore::logical::portability::DefaultCollations;
use plan::operations::restore::logical::survey::{
    ExistingDatabaseObject, LiveDatabaseObjects, PreRestoreState, RestoreServerSettings,
};
use sql::dump::inventory::{ObjectKey, is_user_database};
use sql::dump::meaning::{Account, ObjectKind};
use sql::dump::references::{ColumnName, ColumnReference};
use sql::dump::substitutions::similar_collations;
use sql::dump::tokens::Tokens;
use sql::quote::quote_string;
use sql::statement::Quoting;

use super::session::{RestoreSession, unreadable_result_error};

const ACCOUNTS_QUERY: &str =
    "SELECT CONVERT(User USING utf8mb4), LOWER(CONVERT(Host USING utf8mb4)) FROM mysql.global_priv";
const BINLOG_QUERY: &str = "SHOW MASTER STATUS";
const REFERENCES_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, REFERENCED_TABLE_SCHEMA, REFERENCED_TABLE_NAME, \
    REFERENCED_COLUMN_NAME FROM information_schema.KEY_COLUMN_USAGE WHERE REFERENCED_COLUMN_NAME IS NOT NULL";
const SETTINGS_QUERY: &str = "SELECT @@GLOBAL.max_allowed_packet, @@log_bin AND NOT @@GLOBAL.log_bin_trust_function_creators, \
    @@GLOBAL.binlog_format = 'ROW' AND @@GLOBAL.binlog_annotate_row_events, @@automatic_sp_privileges, \
    @@GLOBAL.default_storage_engine";

/// Reads what the server `target` contains, and the settings of all servers that respond. Objects
/// are listed only for `detailed_databases`. `reads_references` opens every table of the server.
///
/// # Errors
/// If `target` cannot be queried.
pub async fn survey_cluster(
    api: &Api,
    snapshot: &Snapshot,
    target: Ordinal,
    detailed_databases: &[&str],
    reads_references: bool,
) -> Result<PreRestoreState, ChangeFailure> {
    let pod = PodRef::for_member(snapshot, target);
    let contents = async {
        let mut session = RestoreSession::open(api, &pod).await?;
        let mut contents =
            read_server_contents(api, &pod, &mut session, detailed_databases).await?;
        if reads_references {
            for [
                database,
                table,
                column,
                parent_database,
                parent,
                parent_column,
            ] in session.query_rows(REFERENCES_QUERY).await?
            {
                contents.column_references.push(ColumnReference {
                    child: ColumnName::new(&database, &table, &column),
                    parent: ColumnName::new(&parent_database, &parent, &parent_column),
                });
            }
        }
        Ok::<_, ChangeFailure>(contents)
    };

    let responding = snapshot.servers_by_member();
    let settings = responding.map(async |(ordinal, server)| {
        let pod = PodRef::for_member(snapshot, ordinal);
        Ok((
            ordinal,
            read_settings(api, &pod, server.galera.is_some()).await?,
        ))
    });

    let diverged = Box::pin(async {
        // A client's schema change may fall between the readings of two members.
        let first = find_diverged_objects(api, snapshot, detailed_databases).await?;
        let suspects = BTreeSet::from_iter(first.iter().map(|it| it[0].as_str()));
        let second = find_diverged_objects(api, snapshot, &Vec::from_iter(suspects)).await?;
        Ok::<_, ChangeFailure>(
            first
                .intersection(&second)
                .map(|it| it[0].clone())
                .collect(),
        )
    });
    let (contents, settings, diverged) = tokio::join!(contents, join_all(settings), diverged);
    Ok(PreRestoreState {
        diverged_databases: diverged?,
        server_settings: settings.into_iter().collect::<Result<_, ChangeFailure>>()?,
        ..contents?
    })
}

/// Those of `names` that the server lacks, each with the nearest collation that it has.
pub async fn find_unknown_collations(
    api: &Api,
    pod: &PodRef,
    names: BTreeSet<String>,
) -> Result<BTreeMap<String, Option<String>>, ChangeFailure> {
    const ER_UNKNOWN_COLLATION: u32 = 1273;
    /// More than any server has. The load would report a further one.
    const MAX_CHECKED: usize = 2000;

    let mut unknown = BTreeMap::new();
    if names.is_empty() {
        return Ok(unknown);
    }
    // The server's lists lack its aliases.
    let query = |name: &str| format!("SELECT '' COLLATE {name}");
    let mut session = RestoreSession::open_read_only(api, pod).await?;
    let checked = names.iter().take(MAX_CHECKED);
    session.read_ahead(checked.map(|name| query(name))).await?;
    let mut is_known = async |name: &str| match session.execute(&query(name)).await {
        Err(ChangeFailure::SqlError { code, .. }) => Ok(code != ER_UNKNOWN_COLLATION),
        other => other.map(|()| true),
    };
    for name in names.into_iter().take(MAX_CHECKED) {
        if is_known(&name).await? {
            continue;
        }
        let mut nearest = None;
        for similar in similar_collations(&name) {
            if nearest.is_none() && is_known(&similar).await? {
                nearest = Some(similar);
            }
        }
        unknown.insert(name, nearest);
    }
    Ok(unknown)
}

pub async fn read_default_collations(
    api: &Api,
    pod: &PodRef,
) -> Result<DefaultCollations, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let of_databases =
        "SELECT SCHEMA_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA";
    let of_sets = "SELECT @@global.collation_server, COLLATION(CONVERT('' USING utf8mb4)), COLLATION(CONVERT('' USING utf8))";
    connection.read_ahead(&[of_databases, of_sets]).await?;
    let databases = connection.query_texts::<2>(of_databases).await?;
    let sets = connection.query_texts(of_sets).await?.pop();
    let [of_server, of_utf8mb4, of_utf8] = sets.ok_or_else(|| unreadable_result_error(of_sets))?;
    Ok(DefaultCollations {
        by_database: databases.into_iter().map(Into::into).collect(),
        of_server,
        of_utf8mb4,
        of_utf8,
    })
}

/// Returns `[database, table, trigger]` for each table or trigger that some Galera members lack. A
/// member that is not Synced is left to the check after the swap.
async fn find_diverged_objects(
    api: &Api,
    snapshot: &Snapshot,
    databases: &[&str],
) -> Result<BTreeSet<[String; 3]>, ChangeFailure> {
    let members = snapshot.servers_by_member().filter(|(_, server)| {
        !databases.is_empty()
            && server
                .galera
                .as_ref()
                .is_some_and(|it| it.status.is_synced())
    });
    let readings = members.map(async |(member, _)| {
        let mut session =
            RestoreSession::open_caught_up(api, &PodRef::for_member(snapshot, member)).await?;
        let mut objects = BTreeSet::new();
        for database in databases {
            let query = format!(
                "SELECT TRIGGER_SCHEMA, EVENT_OBJECT_TABLE, TRIGGER_NAME \
                 FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {0} \
                 UNION ALL SELECT TABLE_SCHEMA, TABLE_NAME, '' FROM information_schema.TABLES \
                 WHERE TABLE_SCHEMA = {0} AND TABLE_TYPE <> 'VIEW'",
                quote_string(database)
            );
            objects.extend(session.query_rows::<3>(&query).await?);
        }
        Ok::<_, ChangeFailure>(objects)
    });
    let lists = try_join_all(readings).await?;
    Ok((lists.windows(2))
        .flat_map(|pair| pair[0].symmetric_difference(&pair[1]))
        .cloned()
        .collect())
}

async fn read_server_contents(
    api: &Api,
    pod: &PodRef,
    session: &mut RestoreSession,
    detailed_databases: &[&str],
) -> Result<PreRestoreState, ChangeFailure> {
    let queries = [
        SCHEMAS_QUERY,
        ACCOUNTS_QUERY,
        CREATION_TIME_QUERY,
        BINLOG_QUERY,
    ];
    session.connection.read_ahead(&queries).await?;
    let schemas = ServerSchemas::read(api, pod, &mut session.connection).await?;
    let mut survey = PreRestoreState {
        non_database_folders: schemas.non_database_folders,
        ..PreRestoreState::default()
    };

    for database in schemas
        .databases
        .into_iter()
        .filter(|it| is_user_database(&it.name))
    {
        survey.has_tables |= database.table_count > 0;
        let objects = if detailed_databases.contains(&database.name.as_str()) {
            let queries = size_queries(&database.name).into_iter();
            (session.read_ahead(queries.chain([objects_query(&database.name)]))).await?;
            let sizes = read_table_bytes(session, &database.name).await?;
            survey.table_bytes.insert(database.name.clone(), sizes);
            read_database_objects(session, &database.name).await?
        } else {
            LiveDatabaseObjects::new()
        };
        if objects.keys().any(|key| key.kind == ObjectKind::Trigger) {
            let unparsed = match find_unparsed(&mut session.connection, Some(&database.name)).await
            {
                Err(error) if is_of_old_routine_table(&error) => Vec::new(),
                unparsed => unparsed?,
            };
            let triggers = unparsed.into_iter().filter(|it| it.kind == "trigger");
            (survey.unparsed_triggers).extend(triggers.map(|it| (it.database, it.name)));
        }
        survey.databases.insert(database.name, objects);
    }

    let accounts = match session.query_rows(ACCOUNTS_QUERY).await {
        Err(error) if error.is_missing_privilege() => {
            let name = session.query_value("SELECT CURRENT_USER()").await?;
            let (user, host) = name.rsplit_once('@').unwrap_or((&name, ""));
            survey.limited_account = Some(Account {
                user: user.to_owned(),
                host: host.to_owned(),
            });
            survey.accounts.extend(survey.limited_account.clone());
            for database in detailed_databases {
                let obstacles = obstacles_to_replacing(&mut session.connection, database).await?;
                survey
                    .account_obstacles
                    .insert((*database).to_owned(), obstacles);
            }
            return Ok(survey);
        }
        rows => rows?.into_iter(),
    };
    survey.accounts = accounts
        .map(|[user, host]| Account { user, host })
        .collect();

    survey.created_at = read_creation_time(&mut session.connection).await?;
    let status = session.connection.query_named_rows(BINLOG_QUERY).await?;
    let filters = status
        .iter()
        .flat_map(|row| [row.get("Binlog_Do_DB"), row.get("Binlog_Ignore_DB")]);
    survey.has_binlog_database_filter = filters.flatten().flatten().any(|names| !names.is_empty());

    Ok(survey)
}

fn tables_and_triggers_query(literal: &str) -> String {
    format!(
        "SELECT IF(TABLE_TYPE IN ('VIEW', 'SEQUENCE'), CAST(TABLE_TYPE AS CHAR), 'TABLE'), \
         CAST(TABLE_NAME AS CHAR), CAST(COALESCE(ENGINE, '') AS CHAR), 0 \
         FROM information_schema.TABLES WHERE TABLE_SCHEMA = {literal} \
         UNION ALL SELECT 'TRIGGER', CAST(TRIGGER_NAME AS CHAR), CAST(EVENT_OBJECT_TABLE AS CHAR), ACTION_ORDER \
         FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {literal}"
    )
}

pub(super) fn objects_query(database: &str) -> String {
    let name = quote_string(database);
    let tables = tables_and_triggers_query(&name);
    format!(
        "{tables} UNION ALL SELECT CAST(type AS CHAR), CAST(name AS CHAR), \
         IF(is_deterministic = 'NO' AND sql_data_access IN ('CONTAINS_SQL', 'MODIFIES_SQL_DATA'), 'unsafe', ''), 0 \
         FROM mysql.proc WHERE db = {name} \
         UNION ALL SELECT 'EVENT', CAST(name AS CHAR), '', 0 FROM mysql.event WHERE db = {name}"
    )
}

/// Lists the objects of one database. The list is empty if the database does not exist.
pub(super) async fn read_database_objects(
    session: &mut RestoreSession,
    database: &str,
) -> Result<LiveDatabaseObjects, ChangeFailure> {
    let name = quote_string(database);
    let tables = tables_and_triggers_query(&name);
    let unprivileged_query = format!(
        "{tables} UNION ALL SELECT CAST(ROUTINE_TYPE AS CHAR), CAST(ROUTINE_NAME AS CHAR), '', 0 \
         FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = {name} \
         UNION ALL SELECT 'EVENT', CAST(EVENT_NAME AS CHAR), '', 0 FROM information_schema.EVENTS WHERE EVENT_SCHEMA = {name}"
    );
    let query = objects_query(database);

    let parse_object = |[kind, name, detail, position]: [String; 4]| {
        let is_sequence = kind == "SEQUENCE";
        let kind = ObjectKind::parse(&mut Tokens::new(kind.as_bytes(), Quoting::default()))?;
        let object = ExistingDatabaseObject {
            trigger_order: position.parse().ok()?,
            is_sequence,
            is_innodb: kind == ObjectKind::Table && detail == "InnoDB",
            needs_trust_function_creators: kind == ObjectKind::Function && detail == "unsafe",
            trigger_table: (kind == ObjectKind::Trigger).then_some(detail),
        };
        Some((ObjectKey::new(kind, &name), object))
    };
    let rows = match session.query_rows(&query).await {
        Err(error) if error.is_missing_privilege() => {
            session.query_rows(&unprivileged_query).await?
        }
        rows => rows?,
    };
    rows.into_iter()
        .map(parse_object)
        .collect::<Option<_>>()
        .ok_or_else(|| unreadable_result_error(&query))
}

/// InnoDB's statistics lag behind its files, which only an account with the `PROCESS` privilege may
/// list.
fn size_queries(database: &str) -> [String; 2] {
    let name = quote_string(database);
    let statistics_query = format!(
        "SELECT CAST(TABLE_NAME AS CHAR), COALESCE(DATA_LENGTH + INDEX_LENGTH, 0) \
         FROM information_schema.TABLES WHERE TABLE_SCHEMA = {name}"
    );
    // The file of a partition is named `database/table#P#partition`.
    let files_query = format!(
        "SELECT CAST(CONVERT(km_file USING filename) AS CHAR), SUM(FILE_SIZE) FROM (\
         SELECT BINARY SUBSTRING_INDEX(SUBSTRING_INDEX(NAME, '/', -1), '#', 1) AS km_file, FILE_SIZE \
         FROM information_schema.INNODB_SYS_TABLESPACES \
         WHERE BINARY SUBSTRING_INDEX(NAME, '/', 1) = BINARY CONVERT({name} USING filename)\
         ) AS km_files GROUP BY km_file"
    );
    [statistics_query, files_query]
}

/// The size of each table of a database.
async fn read_table_bytes(
    session: &mut RestoreSession,
    database: &str,
) -> Result<BTreeMap<ObjectKey, u64>, ChangeFailure> {
    let [statistics_query, files_query] = size_queries(database);
    let statistics = session.query_rows(&statistics_query).await?;
    let files = match session.query_rows(&files_query).await {
        Err(ChangeFailure::SqlError { .. }) => Vec::new(),
        files => files?,
    };
    let sizes = statistics.into_iter().chain(files);
    Ok(sizes
        .filter_map(|[table, bytes]| Some((ObjectKey::table(&table), bytes.parse().ok()?)))
        .collect())
}

/// Whether `mysql.proc` has other columns than the server expects.
const fn is_of_old_routine_table(error: &ChangeFailure) -> bool {
    matches!(
        error,
        ChangeFailure::SqlError {
            code: 1558 | 1805,
            ..
        }
    )
}

async fn read_settings(
    api: &Api,
    pod: &PodRef,
    is_galera: bool,
) -> Result<RestoreServerSettings, ChangeFailure> {
    let mut session = RestoreSession::open_read_only(api, pod).await?;
    let [packet_size, distrusts, annotates, revokes, engine] = session
        .query_rows(SETTINGS_QUERY)
        .await?
        .pop()
        .ok_or_else(|| unreadable_result_error(SETTINGS_QUERY))?;

    // MariaDB 10.5 does not have `wsrep_mode`.
    let mode_query = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_VARIABLES WHERE VARIABLE_NAME = 'wsrep_mode'";
    let wsrep_mode = if is_galera {
        session.query_column(mode_query).await?.pop()
    } else {
        None
    };

    let routines_query = "SELECT 1 FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = 'mysql'";
    let has_old_routine_table =
        (session.execute(routines_query).await).is_err_and(|error| is_of_old_routine_table(&error));

    Ok(RestoreServerSettings {
        has_old_routine_table,
        max_allowed_packet: packet_size
            .parse()
            .map_err(|_| unreadable_result_error(SETTINGS_QUERY))?,
        rejects_unsafe_functions: distrusts == "1",
        annotates_logged_rows: annotates == "1",
        revokes_with_routines: revokes == "1",
        defaults_to_innodb: engine == "InnoDB",
        wsrep_mode,
    })
}
