//! A session, as `top` and `kill` show it.

use serde::Serialize;

use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::sessions::{Session, SessionKind};

/// A session of one server.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionDetails {
    /// The pod and the session's id, as `POD:N`. `kill --id` accepts it.
    pub id: String,
    pub user: String,
    /// The client's workload, such as `deploy/web` or `NAMESPACE/deploy/web`, or else its address.
    /// `replication` or `server` for the server's own threads.
    pub client: String,
    /// The client's pod. `null` if no pod is known to have the address.
    pub client_pod: Option<String>,
    pub address: String,
    /// The command that the server lists, such as `Query` or `Sleep`.
    pub command: String,
    pub state: String,
    /// For how long the statement has been running, or the session has been idle.
    pub time_seconds: u64,
    /// The beginning of the running statement, with `?` for its values.
    pub statement: Option<String>,
    /// The age of the open InnoDB transaction. `null` if there is none.
    pub transaction_seconds: Option<u64>,
    pub rows_to_roll_back: u64,
}

impl SessionDetails {
    pub fn new(pod: &str, session: &Session, clients: &ClientDirectory) -> Self {
        Self {
            id: format!("{pod}:{}", session.id),
            user: session.user.clone(),
            client: match session.kind() {
                SessionKind::Client => clients.client_of(session),
                SessionKind::Replication => "replication".to_owned(),
                SessionKind::Internal => "server".to_owned(),
            },
            client_pod: clients.pod_of(session).map(|pod| pod.name.clone()),
            address: session.address().to_owned(),
            command: session.command.clone(),
            state: session.state.clone(),
            time_seconds: session.time.as_secs(),
            statement: session.statement_without_values(),
            transaction_seconds: session.transaction.as_ref().map(|it| it.age.as_secs()),
            rows_to_roll_back: session.rows_to_roll_back(),
        }
    }
}
