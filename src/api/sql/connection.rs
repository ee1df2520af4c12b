//! A connection to the server of a pod, for statements whose results are small.

use std::time::Duration;

use super::Row;
use super::client::{Login, Session, StatementOutput, Warning};
use super::xml::Value;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::model::sql::Quoting;

/// The time limit for a connection.
const OPENING: Duration = Duration::from_secs(20);

/// With the default `sql_mode`, `\` escapes characters in strings. [`literal`](crate::model::sql::literal) relies on that.
pub const PLAIN: &str = "SET SESSION sql_mode = ''";

/// Another client holds a lock for longer than the time limit (`ER_LOCK_WAIT_TIMEOUT`): the beginning of [`Denied::Refused`].
pub const LOCKED: &str = "1205 ";

/// A connection of the root account, or of the one that the container has.
pub struct Connection {
    session: Session,
    quoting: Quoting,
}

impl Connection {
    /// For changes.
    ///
    /// # Errors
    /// [`Denied::Lost`]: there is no connection.
    pub async fn open(api: &Api, pod: &PodRef) -> Result<Self, Denied> {
        Self::begin(api, pod, false).await
    }

    /// For reading only: the server rejects every change.
    ///
    /// # Errors
    /// [`Denied::Lost`]: there is no connection.
    pub async fn reading(api: &Api, pod: &PodRef) -> Result<Self, Denied> {
        Self::begin(api, pod, true).await
    }

    async fn begin(api: &Api, pod: &PodRef, read_only: bool) -> Result<Self, Denied> {
        let login = Login {
            password: api.password().map(|password| password.reveal().to_owned()),
            ..Login::default()
        };
        let opened = Session::open(api, pod, &login, read_only, OPENING).await;
        let (session, standing) = opened.map_err(|why| Denied::Lost(why.to_string()))?;
        Ok(Self {
            session,
            quoting: standing.quoting,
        })
    }

    /// The rows that a statement returns.
    ///
    /// # Errors
    /// [`Denied::Refused`]: the server reports an error. [`Denied::Lost`]: whether it was carried out is not known.
    pub async fn tell(&mut self, statement: &str) -> Result<Vec<Vec<Value>>, Denied> {
        self.table(statement).await.map(|(_, rows)| rows)
    }

    /// The same rows, with the names of their columns.
    ///
    /// # Errors
    /// As [`Self::tell`].
    pub async fn rows(&mut self, statement: &str) -> Result<Vec<Row>, Denied> {
        let (columns, rows) = self.table(statement).await?;
        Ok(rows
            .into_iter()
            .map(|row| columns.iter().cloned().zip(row).collect())
            .collect())
    }

    /// Names of columns, and rows.
    async fn table(&mut self, statement: &str) -> Result<(Vec<String>, Vec<Vec<Value>>), Denied> {
        self.session.run(statement, self.quoting);
        let (mut names, mut rows) = (Vec::new(), Vec::new());
        loop {
            match self
                .session
                .next()
                .await
                .map_err(|why| Denied::Lost(why.to_string()))?
            {
                StatementOutput::Row(row) => rows.push(row),
                StatementOutput::Done(done) => {
                    self.quoting = done.now.quoting;
                    let refused = |error: Warning| {
                        Denied::Refused(format!("{} {}", error.code, error.message))
                    };
                    return done
                        .error
                        .map_or(Ok((names, rows)), |error| Err(refused(error)));
                }
                StatementOutput::Columns(columns) => names = columns,
                StatementOutput::EndOfSet => {}
            }
        }
    }

    pub fn end(mut self) {
        self.session.end();
    }
}
