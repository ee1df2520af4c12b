//! Keeps the present accounts across a load that replaces the tables of the database `mysql`. A
//! server notices that only at its next start, when its probes would be denied.

use api::sql::connection::SqlConnection;
use api::sql::xml::SqlValue;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use sql::quote::quote_string;

const GRANT_TABLES: [&str; 6] = [
    "global_priv",
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "roles_mapping",
];

/// The statements that write the accounts and grants of a server again.
pub struct KeptAccounts(Vec<String>);

impl KeptAccounts {
    pub async fn read(api: &Api, server: &PodRef) -> Result<Self, ChangeFailure> {
        let mut connection = SqlConnection::open(api, server).await?;
        let mut statements = Vec::new();
        for table in GRANT_TABLES {
            for row in connection
                .execute(&format!("SELECT * FROM mysql.{table}"))
                .await?
            {
                let literal =
                    |value: &SqlValue| value.as_deref().map_or("NULL".into(), quote_string);
                let values: Vec<String> = row.iter().map(literal).collect();
                statements.push(format!(
                    "REPLACE INTO mysql.{table} VALUES ({})",
                    values.join(", ")
                ));
            }
        }
        connection.close();
        Ok(Self(statements))
    }

    pub async fn write(&self, api: &Api, server: &PodRef) -> Result<(), ChangeFailure> {
        let mut connection = SqlConnection::open(api, server).await?;
        // A grant may have a zero timestamp.
        connection.execute("SET SESSION sql_mode = ''").await?;
        for statement in &self.0 {
            connection.execute(statement).await?;
        }
        connection.execute("FLUSH LOCAL PRIVILEGES").await?;
        connection.close();
        Ok(())
    }
}
