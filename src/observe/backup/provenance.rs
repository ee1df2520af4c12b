//! Reads what a backup records about its server: which data it is of, and under which settings that
//! data is written.

use futures::future::join_all;
use jiff::Timestamp;
use std::collections::BTreeSet;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::backup::settings::{SETTINGS_QUERY, ServerSettings};
use model::cluster::snapshot::Snapshot;

/// Aria keeps this time within its files, so a physical copy has the same. `list_data_directories` in
/// `backup.sh` has the same two queries.
pub const CREATION_TIME_QUERY: &str = "SELECT /* backup */ UNIX_TIMESTAMP(MIN(CREATE_TIME)) FROM information_schema.TABLES \
    WHERE TABLE_SCHEMA = 'mysql' AND ENGINE IN ('Aria', 'MyISAM')";
/// An application's account sees only its own tables.
const TABLE_TIMES_QUERY: &str = "SELECT /* backup */ DISTINCT UNIX_TIMESTAMP(CREATE_TIME) FROM information_schema.TABLES \
    WHERE TABLE_SCHEMA <> 'information_schema' AND CREATE_TIME IS NOT NULL ORDER BY 1 LIMIT 20";

pub async fn read_values(
    connection: &mut SqlConnection,
    query: &str,
) -> Result<Vec<String>, ChangeFailure> {
    Ok(connection
        .execute(query)
        .await?
        .into_iter()
        .flatten()
        .flatten()
        .collect())
}

/// When the data directory was created. `None` for an account that does not see the system tables.
pub async fn read_creation_time(
    connection: &mut SqlConnection,
) -> Result<Option<Timestamp>, ChangeFailure> {
    let time = read_values(connection, CREATION_TIME_QUERY).await?.pop();
    Ok(time.and_then(|it| Timestamp::from_second(it.parse().ok()?).ok()))
}

/// Identifies the data directories of the cluster. A server that cannot be asked is left out, which
/// can only make retention keep more.
pub async fn read_data_directories(api: &Api, snapshot: &Snapshot) -> String {
    let queries = snapshot.servers_by_member().map(async |(member, server)| {
        let mut connection =
            SqlConnection::open_read_only(api, &PodRef::for_member(snapshot, member)).await?;
        let query = if server.limited_account.is_some() {
            TABLE_TIMES_QUERY
        } else {
            CREATION_TIME_QUERY
        };
        let times = read_values(&mut connection, query).await;
        connection.close();
        times
    });
    let times = BTreeSet::from_iter(join_all(queries).await.into_iter().flatten().flatten());
    Vec::from_iter(times).join(" ")
}

/// `None` if the server rejects the query. The backup is still needed, and its replay warns.
pub async fn read_server_settings(
    api: &Api,
    pod: &PodRef,
) -> Result<Option<ServerSettings>, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let lines = Vec::from_iter(SETTINGS_QUERY.lines().filter(|it| !it.starts_with("--")));
    let text = match read_values(&mut connection, &lines.join(" ")).await {
        Err(ChangeFailure::SqlError { .. }) => None,
        values => values?.pop(),
    };
    connection.close();
    Ok(text.map(ServerSettings))
}
