//! Reads what the cluster has before a restore changes it.

use futures::future::join_all;

use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::carry_out::backup::schemas::Schemas;
use crate::decide::restore::survey::{LiveDatabase, LiveObject, ServerSettings, Survey};
use crate::model::dump::inventory::{ObjectKey, is_user_database};
use crate::model::dump::meaning::{Account, ObjectKind};
use crate::model::dump::tokens::Tokens;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::sql::Quoting;
use crate::model::sql::literal;

use super::session::{Session, unreadable};

const ACCOUNTS: &str =
    "SELECT CONVERT(User USING utf8mb4), LOWER(CONVERT(Host USING utf8mb4)) FROM mysql.global_priv";
const SETTINGS: &str = "SELECT @@GLOBAL.max_allowed_packet, @@log_bin AND NOT @@GLOBAL.log_bin_trust_function_creators";

/// What the server `target` contains, and the settings of all that respond. `objects_of`: the
/// databases whose objects are listed.
///
/// # Errors
/// `target` cannot be queried.
pub async fn survey(
    api: &Api,
    seen: &Snapshot,
    target: Ordinal,
    objects_of: &[&str],
) -> Result<Survey, Denied> {
    let pod = PodRef::of(&seen.objects.stateful_set, target);
    let contents = async {
        let mut session = Session::open(api, &pod).await?;
        read_contents(api, &pod, &mut session, objects_of).await
    };
    let responding = seen
        .members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.server.known().ok()?)));
    let settings = responding.map(async |(ordinal, server)| {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        Ok((
            ordinal,
            read_settings(api, &pod, server.galera.is_some()).await?,
        ))
    });

    let (contents, settings) = tokio::join!(contents, join_all(settings));
    Ok(Survey {
        settings: settings.into_iter().collect::<Result<_, Denied>>()?,
        ..contents?
    })
}

async fn read_contents(
    api: &Api,
    pod: &PodRef,
    session: &mut Session,
    objects_of: &[&str],
) -> Result<Survey, Denied> {
    let schemas = Schemas::read(api, pod, &mut session.connection).await?;
    let mut survey = Survey {
        foreign_folders: schemas.foreign_folders,
        ..Survey::default()
    };

    for database in schemas
        .databases
        .into_iter()
        .filter(|it| is_user_database(&it.name))
    {
        survey.has_tables |= database.tables > 0;
        let objects = if objects_of.contains(&database.name.as_str()) {
            read_objects(session, &database.name).await?
        } else {
            LiveDatabase::new()
        };
        survey.databases.insert(database.name, objects);
    }

    let accounts = session.rows(ACCOUNTS).await?.into_iter();
    survey.accounts = accounts
        .map(|[user, host]| Account { user, host })
        .collect();
    let status = session.connection.rows("SHOW MASTER STATUS").await?;
    let filters = status
        .iter()
        .flat_map(|row| [row.get("Binlog_Do_DB"), row.get("Binlog_Ignore_DB")]);
    survey.filters_binary_log = filters.flatten().flatten().any(|names| !names.is_empty());
    Ok(survey)
}

/// The objects of one database; none if it does not exist.
pub(super) async fn read_objects(
    session: &mut Session,
    database: &str,
) -> Result<LiveDatabase, Denied> {
    let name = literal(database);
    let query = format!(
        "SELECT IF(TABLE_TYPE = 'VIEW', 'VIEW', 'TABLE'), CAST(TABLE_NAME AS CHAR), CAST(COALESCE(ENGINE, '') AS CHAR), 0 \
         FROM information_schema.TABLES WHERE TABLE_SCHEMA = {name} \
         UNION ALL SELECT 'TRIGGER', CAST(TRIGGER_NAME AS CHAR), CAST(EVENT_OBJECT_TABLE AS CHAR), ACTION_ORDER \
         FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {name} \
         UNION ALL SELECT CAST(type AS CHAR), CAST(name AS CHAR), \
         IF(is_deterministic = 'NO' AND sql_data_access IN ('CONTAINS_SQL', 'MODIFIES_SQL_DATA'), 'unsafe', ''), 0 \
         FROM mysql.proc WHERE db = {name} \
         UNION ALL SELECT 'EVENT', CAST(name AS CHAR), '', 0 FROM mysql.event WHERE db = {name}"
    );

    let parse = |[kind, name, detail, position]: [String; 4]| {
        let kind = ObjectKind::parse(&mut Tokens::new(kind.as_bytes(), Quoting::default()))?;
        let object = LiveObject {
            position: position.parse().ok()?,
            is_innodb: kind == ObjectKind::Table && detail == "InnoDB",
            needs_trust: kind == ObjectKind::Function && detail == "unsafe",
            table: (kind == ObjectKind::Trigger).then_some(detail),
        };
        Some((ObjectKey::new(kind, &name), object))
    };
    let rows = session.rows(&query).await?.into_iter();
    rows.map(parse)
        .collect::<Option<_>>()
        .ok_or_else(|| unreadable(&query))
}

async fn read_settings(api: &Api, pod: &PodRef, is_galera: bool) -> Result<ServerSettings, Denied> {
    let mut session = Session::open(api, pod).await?;
    let [packet, distrusts] = session
        .rows(SETTINGS)
        .await?
        .pop()
        .ok_or_else(|| unreadable(SETTINGS))?;

    // MariaDB 10.5 does not have it.
    let mode = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_VARIABLES WHERE VARIABLE_NAME = 'wsrep_mode'";
    let wsrep_mode = if is_galera {
        session.column(mode).await?.pop()
    } else {
        None
    };
    Ok(ServerSettings {
        max_allowed_packet: packet.parse().map_err(|_| unreadable(SETTINGS))?,
        distrusts_functions: distrusts == "1",
        wsrep_mode,
    })
}
