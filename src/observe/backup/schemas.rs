//! Lists the databases of a server. A server reports every folder of its data directory as a
//! schema, including folders that are not databases, such as `lost+found`.

use std::time::Duration;

use api::exec::in_pod;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::manifests::helper::SHARED_SHELL_FUNCTIONS;
use model::backup::Database;
use model::cluster::snapshot::Snapshot;
use sql::statement::database_name::{is_builtin_database, is_database_name};

/// Selects the name, the number of tables (without views) and the size of every schema.
pub const SCHEMAS_QUERY: &str = "SELECT km_s.SCHEMA_NAME, COUNT(km_t.TABLE_NAME), COALESCE(SUM(km_t.DATA_LENGTH), 0) FROM information_schema.SCHEMATA km_s LEFT JOIN \
                       information_schema.TABLES km_t ON km_t.TABLE_SCHEMA = km_s.SCHEMA_NAME AND km_t.TABLE_TYPE <> 'VIEW' \
                       GROUP BY km_s.SCHEMA_NAME ORDER BY km_s.SCHEMA_NAME";

/// Selects the schemas that contain routines or events, which have no files of their own.
const SCHEMAS_WITH_PROGRAMS_QUERY: &str = "SELECT ROUTINE_SCHEMA FROM information_schema.ROUTINES \
                                     UNION SELECT EVENT_SCHEMA FROM information_schema.EVENTS";

const LIST_NON_DATABASE_FOLDERS_SCRIPT: &str = r#"for folder in "$datadir"/*; do
  ! is_foreign_folder "$folder" || printf '%s\n' "${folder##*/}"
done
echo "$done""#;

const LIST_DATABASE_FOLDERS_SCRIPT: &str = r#"[ -r "$datadir" ] || fail "it cannot be read"
for folder in "$datadir"/*; do
  ! is_database_folder "$folder" || printf 'database %s\n' "${folder##*/}"
done
echo "$done""#;

const LISTING_TIMEOUT: Duration = Duration::from_secs(60);

/// What a server reports as its schemas.
pub struct ServerSchemas {
    pub databases: Vec<Database>,
    /// Folders in the data directory that the server lists as schemas although they are not
    /// databases. `DROP DATABASE` would delete some of their files, and then fail.
    pub non_database_folders: Vec<String>,
}

impl ServerSchemas {
    pub async fn read(
        api: &Api,
        pod: &PodRef,
        connection: &mut SqlConnection,
    ) -> Result<Self, ChangeFailure> {
        let rows = connection.execute(SCHEMAS_QUERY).await?;
        let schemas: Option<Vec<Database>> = rows.into_iter().map(parse_schema).collect();
        let mut databases = schemas.ok_or_else(|| {
            ChangeFailure::OutcomeUnknown("the list of databases is not readable".to_owned())
        })?;
        databases.retain(|database| is_database_name(&database.name));

        let mut non_database_folders: Vec<String> = databases
            .iter()
            .filter(|database| database.table_count == 0 && !is_builtin_database(&database.name))
            .map(|database| database.name.clone())
            .collect();
        if !non_database_folders.is_empty() {
            let listing =
                list_folders(api, pod, connection, LIST_NON_DATABASE_FOLDERS_SCRIPT).await?;
            non_database_folders.retain(|name| listing.lines().any(|folder| folder == name));
        }
        if !non_database_folders.is_empty() {
            let with_programs = connection
                .execute(SCHEMAS_WITH_PROGRAMS_QUERY)
                .await?
                .concat();
            non_database_folders
                .retain(|name| !with_programs.iter().flatten().any(|schema| schema == name));
        }

        databases.retain(|database| !non_database_folders.contains(&database.name));
        Ok(Self {
            databases,
            non_database_folders,
        })
    }

    /// Whether the server reports a schema of this name.
    pub fn contains(&self, name: &str) -> bool {
        self.databases.iter().any(|database| database.name == name)
            || self
                .non_database_folders
                .iter()
                .any(|folder| folder == name)
    }
}

fn parse_schema(row: Vec<Option<String>>) -> Option<Database> {
    let mut fields = row.into_iter().flatten();
    Some(Database {
        name: fields.next()?,
        table_count: fields.next()?.parse().ok()?,
        data_bytes: Some(fields.next()?.parse().ok()?),
    })
}

/// The folders of the databases that the server does not show to the account.
pub(super) async fn list_hidden_databases(
    api: &Api,
    pod: &PodRef,
    connection: &mut SqlConnection,
) -> Result<Vec<String>, ChangeFailure> {
    let query = "SELECT CAST(BINARY CONVERT(SCHEMA_NAME USING filename) AS CHAR) FROM information_schema.SCHEMATA";
    let visible = connection.execute(query).await?.concat();
    let listing = list_folders(api, pod, connection, LIST_DATABASE_FOLDERS_SCRIPT).await?;
    Ok(listing
        .lines()
        .filter_map(|line| line.strip_prefix("database "))
        .filter(|name| !is_builtin_database(name) && !visible.iter().flatten().any(|it| it == name))
        .map(str::to_owned)
        .collect())
}

/// Returns what `script` prints about the data directory.
async fn list_folders(
    api: &Api,
    pod: &PodRef,
    connection: &mut SqlConnection,
    script: &str,
) -> Result<String, ChangeFailure> {
    let datadir = connection
        .execute("SELECT @@datadir")
        .await?
        .concat()
        .pop()
        .flatten();
    let datadir = datadir.ok_or_else(|| {
        ChangeFailure::OutcomeUnknown("the server does not report its data directory".to_owned())
    })?;

    let script =
        in_pod::build_plain_script(&[("datadir", &datadir)], &[SHARED_SHELL_FUNCTIONS], script);
    let listing = in_pod::run_script(api, pod, &script, LISTING_TIMEOUT)
        .await
        .map_err(|error| {
            error.into_change_failure(&format!("listing {datadir} in {}", pod.name))
        })?;
    Ok(String::from_utf8_lossy(&listing).into_owned())
}

/// [`list_hidden_databases`] of a single server.
pub async fn read_hidden_databases(
    api: &Api,
    snapshot: &Snapshot,
) -> Result<Vec<String>, ChangeFailure> {
    let (member, _) = snapshot
        .servers_by_member()
        .next()
        .ok_or_else(|| ChangeFailure::NotRun("the server does not respond".to_owned()))?;
    let pod = PodRef::for_member(snapshot, member);
    let mut connection = SqlConnection::open_read_only(api, &pod).await?;
    let hidden = list_hidden_databases(api, &pod, &mut connection).await;
    connection.close();
    hidden
}
