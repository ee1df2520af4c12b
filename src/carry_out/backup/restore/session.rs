//! A connection for the short statements of a restore.

use crate::api::sql::connection::Connection;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::model::sql::literal;

/// Without checks of foreign keys, scratch databases can be dropped in any order.
const SETUP: &str = "SET SESSION sql_mode = '', foreign_key_checks = 0, lock_wait_timeout = 60, max_statement_time = 0, \
    group_concat_max_len = 1048576, autocommit = 1, sql_quote_show_create = 1";

pub(super) struct Session {
    pub connection: Connection,
}

impl Session {
    pub(super) async fn open(api: &Api, pod: &PodRef) -> Result<Self, Denied> {
        let mut connection = Connection::open(api, pod).await?;
        connection.tell(SETUP).await?;
        Ok(Self { connection })
    }

    pub(super) async fn execute(&mut self, statement: &str) -> Result<(), Denied> {
        self.connection.tell(statement).await.map(drop)
    }

    /// The rows of a query with `N` columns, none of which is NULL.
    pub(super) async fn rows<const N: usize>(
        &mut self,
        query: &str,
    ) -> Result<Vec<[String; N]>, Denied> {
        let rows = self.connection.tell(query).await?.into_iter();
        rows.map(|row| {
            row.into_iter()
                .flatten()
                .collect::<Vec<_>>()
                .try_into()
                .ok()
        })
        .collect::<Option<_>>()
        .ok_or_else(|| unreadable(query))
    }

    pub(super) async fn column(&mut self, query: &str) -> Result<Vec<String>, Denied> {
        Ok(self
            .rows(query)
            .await?
            .into_iter()
            .map(|[value]| value)
            .collect())
    }

    pub(super) async fn value(&mut self, query: &str) -> Result<String, Denied> {
        self.column(query)
            .await?
            .pop()
            .ok_or_else(|| unreadable(query))
    }

    /// Ends the sessions whose ids `query` returns.
    pub(super) async fn kill_sessions(&mut self, query: &str) -> Result<(), Denied> {
        for id in self.column(query).await? {
            // An error of the server means that the session has ended meanwhile.
            if let Err(lost @ Denied::Lost(_)) = self.execute(&format!("KILL {id}")).await {
                return Err(lost);
            }
        }
        Ok(())
    }

    /// The tables and sequences of a database; none if it does not exist.
    pub(super) async fn tables(&mut self, database: &str) -> Result<Vec<String>, Denied> {
        let query = format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_TYPE <> 'VIEW'",
            literal(database)
        );
        self.column(&query).await
    }

    /// Character set, collation and comment of a database, as SQL. `None`: it does not exist.
    pub(super) async fn database_options(
        &mut self,
        database: &str,
    ) -> Result<Option<String>, Denied> {
        let query = format!(
            "SELECT CONCAT('CHARACTER SET ', DEFAULT_CHARACTER_SET_NAME, ' COLLATE ', DEFAULT_COLLATION_NAME, ' COMMENT ', \
             QUOTE(SCHEMA_COMMENT)) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {}",
            literal(database)
        );
        Ok(self.column(&query).await?.pop())
    }
}

pub(super) fn unreadable(query: &str) -> Denied {
    Denied::Lost(format!("the result of `{query}` is not readable"))
}
