//! Reads the databases of a server, their sizes and their accounts.

use std::collections::BTreeMap;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::audit::GlobalVariables;
use model::cluster::catalog::{Catalog, ErrorFacts, Privilege, TableSize, TextColumn};
use model::fact::{Fact, Why};
use sql::dump::inventory::is_user_database;
use sql::dump::meaning::Account;

const OF_USERS: &str =
    "TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";

/// `procs_priv` can name accounts that do not exist: the server garbles names that are not ASCII there.
const PRIVILEGES_QUERY: &str = "SELECT GRANTEE, PRIVILEGE_TYPE, NULL, NULL FROM information_schema.USER_PRIVILEGES \
    UNION ALL SELECT GRANTEE, PRIVILEGE_TYPE, TABLE_SCHEMA, NULL FROM information_schema.SCHEMA_PRIVILEGES \
    UNION ALL SELECT GRANTEE, PRIVILEGE_TYPE, TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLE_PRIVILEGES \
    UNION ALL SELECT DISTINCT GRANTEE, PRIVILEGE_TYPE, TABLE_SCHEMA, TABLE_NAME FROM information_schema.COLUMN_PRIVILEGES \
    UNION ALL SELECT CONCAT('''', User, '''@''', Host, ''''), UPPER(Proc_priv), Db, Routine_name \
    FROM mysql.procs_priv JOIN mysql.global_priv USING (User, Host)";

const DATABASES_QUERY: &str = "SHOW DATABASES";
const FILES_QUERY: &str = "SELECT NAME, FILE_SIZE FROM information_schema.INNODB_SYS_TABLESPACES";
const ADMINISTRATOR_QUERY: &str = "SELECT 1 FROM mysql.global_priv LIMIT 1";

pub async fn query_catalog(connection: &mut SqlConnection) -> Result<Catalog, ChangeFailure> {
    let sizes = format!(
        "SELECT TABLE_SCHEMA, TABLE_NAME, IFNULL(DATA_LENGTH + INDEX_LENGTH, 0) FROM information_schema.TABLES WHERE {OF_USERS}"
    );
    let queries = [
        DATABASES_QUERY,
        FILES_QUERY,
        &sizes,
        ADMINISTRATOR_QUERY,
        PRIVILEGES_QUERY,
    ];
    connection.read_ahead(&queries).await?;

    let names = connection
        .execute(DATABASES_QUERY)
        .await?
        .into_iter()
        .flatten()
        .flatten();
    let mut databases = BTreeMap::from_iter(
        names
            .filter(|name| is_user_database(name))
            .map(|name| (name, Vec::new())),
    );
    // The statistics of a table can be far behind its file.
    let files = connection.query_or_fall_back(FILES_QUERY, "DO 0").await?;
    let file_sizes = BTreeMap::from_iter(files.into_iter().filter_map(
        |row| match <[_; 2]>::try_from(row) {
            Ok([Some(path), Some(bytes)]) => Some((path, bytes.parse::<u64>().ok()?)),
            _ => None,
        },
    ));
    for row in connection.execute(&sizes).await? {
        if let Ok([Some(database), Some(name), Some(bytes)]) = <[_; 3]>::try_from(row)
            && let (Some(tables), Ok(bytes)) = (databases.get_mut(&database), bytes.parse())
        {
            let bytes = file_sizes
                .get(&format!("{database}/{name}"))
                .copied()
                .unwrap_or(bytes);
            tables.push(TableSize { name, bytes });
        }
    }
    for tables in databases.values_mut() {
        tables.sort_by_key(|table| std::cmp::Reverse(table.bytes));
    }

    // Another account would be shown only its own privileges.
    let accounts = match connection.execute(ADMINISTRATOR_QUERY).await {
        Err(error) if error.is_missing_privilege() => {
            Fact::Unknown(Why::Failed("no administrator can log in".to_owned()))
        }
        Err(error) => return Err(error),
        Ok(_) => Fact::Known(query_privileges(connection).await?),
    };
    Ok(Catalog {
        databases,
        accounts,
    })
}

async fn query_privileges(
    connection: &mut SqlConnection,
) -> Result<BTreeMap<Account, Vec<Privilege>>, ChangeFailure> {
    let mut accounts: BTreeMap<Account, Vec<Privilege>> = BTreeMap::new();
    for row in connection.execute(PRIVILEGES_QUERY).await? {
        if let Ok([Some(grantee), Some(name), database, table]) = <[_; 4]>::try_from(row)
            && let Some((user, host)) = grantee
                .strip_prefix('\'')
                .and_then(|rest| rest.strip_suffix('\'')?.rsplit_once("'@'"))
        {
            let privileges = accounts
                .entry(Account {
                    user: user.to_owned(),
                    host: host.to_owned(),
                })
                .or_default();
            privileges.extend((name != "USAGE").then_some(Privilege {
                name,
                database,
                table,
            }));
        }
    }
    Ok(accounts)
}

pub async fn read_error_facts(api: &Api, pod: &PodRef) -> Result<ErrorFacts, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let catalog = query_catalog(&mut connection).await?;

    let query = format!(
        "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, COLUMN_TYPE, COLLATION_NAME \
         FROM information_schema.COLUMNS WHERE {OF_USERS} AND COLLATION_NAME IS NOT NULL"
    );
    let mut text_columns: BTreeMap<_, Vec<TextColumn>> = BTreeMap::new();
    for row in connection.execute(&query).await? {
        if let Ok(
            [
                Some(database),
                Some(table),
                Some(name),
                Some(data_type),
                Some(collation),
            ],
        ) = <[_; 5]>::try_from(row)
        {
            text_columns
                .entry((database, table))
                .or_default()
                .push(TextColumn {
                    name,
                    data_type,
                    collation,
                });
        }
    }
    let views =
        format!("SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.VIEWS WHERE {OF_USERS}");
    for row in connection.execute(&views).await? {
        if let Ok([Some(database), Some(view)]) = <[_; 2]>::try_from(row) {
            text_columns.remove(&(database, view));
        }
    }

    let status = connection.execute("SHOW GLOBAL STATUS").await?.into_iter();
    let counters = status.filter_map(|row| match <[_; 2]>::try_from(row) {
        Ok([Some(name), Some(value)]) => Some((name.to_lowercase(), value)),
        _ => None,
    });
    let counters = GlobalVariables(counters.collect());
    let converted = connection
        .execute("SELECT CONVERT_TZ(NOW(), '+00:00', 'Europe/Paris')")
        .await?;
    connection.close();
    let has_time_zones = converted.into_iter().flatten().flatten().next().is_some();
    Ok(ErrorFacts {
        catalog,
        text_columns,
        counters,
        has_time_zones,
    })
}
