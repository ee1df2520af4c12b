//! What is read before and after a swap, on Galera from all members.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use api::PodRef;
use api::writes::ChangeFailure;
use plan::operations::restore::logical::swap_script::ER_NOT_SUPPORTED_YET;
use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::ObjectKind;
use sql::quote::quote_string;

use super::Restorer;
use super::session::RestoreSession;

/// How long to wait for the swap of an interrupted attempt to end.
const EARLIER_SCRIPT_TIMEOUT: Duration = Duration::from_mins(10);
/// A script that pauses for so long has lost its session to `wait_timeout`.
const LONGEST_SCRIPT_PAUSE: Duration = Duration::from_secs(11);

const CLUSTER_SIZE_QUERY: &str = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS \
    WHERE VARIABLE_NAME = 'wsrep_cluster_size'";

fn still_running() -> ChangeFailure {
    ChangeFailure::Rejected("an earlier attempt of the swap still runs".to_owned())
}

impl Restorer<'_> {
    fn other_galera_members(&self) -> impl Iterator<Item = PodRef> {
        (self.snapshot.servers_by_member())
            .filter(|(member, server)| *member != self.ordinal && server.galera.is_some())
            .map(|(member, _)| PodRef::for_member(self.snapshot, member))
    }

    /// Waits for a swap that still runs in a pod, although the connection to it has ended.
    pub(super) async fn wait_for_earlier_script(
        &self,
        session: &mut RestoreSession,
    ) -> Result<(), ChangeFailure> {
        let mut idle_count = u32::from(self.wait_for_script_lock(session).await?);
        if !self.is_galera() {
            return Ok(());
        }
        for pod in self.other_galera_members() {
            if let Ok(mut other) = RestoreSession::open_caught_up(self.api, &pod).await {
                idle_count += u32::from(self.wait_for_script_lock(&mut other).await?);
            }
        }
        if session.query_value(CLUSTER_SIZE_QUERY).await? == idle_count.to_string() {
            return Ok(());
        }

        // A member that cannot be asked may run the script. Its changes arrive here.
        let deadline = Instant::now() + EARLIER_SCRIPT_TIMEOUT;
        let mut previous = None;
        while Instant::now() < deadline {
            let catalog = self.read_catalog(session).await?;
            if !catalog.is_hiding() || previous.as_ref() == Some(&catalog) {
                return Ok(());
            }
            previous = Some(catalog);
            sleep(LONGEST_SCRIPT_PAUSE).await;
        }
        Err(still_running())
    }

    /// Returns `false` if the server has no user locks.
    async fn wait_for_script_lock(
        &self,
        session: &mut RestoreSession,
    ) -> Result<bool, ChangeFailure> {
        let name = quote_string(&self.job.scope.control_database);
        let query = format!(
            "SELECT 'busy' FROM DUAL WHERE NOT IF(GET_LOCK({name}, {}), RELEASE_LOCK({name}), 0)",
            EARLIER_SCRIPT_TIMEOUT.as_secs()
        );
        match session.query_column(&query).await {
            Ok(rows) if rows.is_empty() => Ok(true),
            Ok(_) => Err(still_running()),
            Err(ChangeFailure::SqlError {
                code: ER_NOT_SUPPORTED_YET,
                ..
            }) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    /// Reads back that the `expected` objects exist, and that nothing temporary is in use. A Galera
    /// member ignores a schema change that fails there, so each one is read.
    pub(super) async fn verify_objects(
        &self,
        session: &mut RestoreSession,
        expected: Vec<(&str, &ObjectKey)>,
    ) -> Result<(), ChangeFailure> {
        if let Some(fault) = self.find_fault(session, &expected).await? {
            return Err(ChangeFailure::Rejected(format!(
                "{} {fault} after the swap",
                self.pod.name
            )));
        }
        if !self.is_galera() {
            return Ok(());
        }
        let marker = self.read_progress_marker(session).await?;
        for pod in self.other_galera_members() {
            let reading = async {
                let mut other = RestoreSession::open_caught_up(self.api, &pod).await?;
                if self.read_progress_marker(&mut other).await? != marker {
                    return Ok(Some("has other tables".to_owned()));
                }
                self.find_fault(&mut other, &expected).await
            };
            let name = &pod.name;
            match reading.await {
                Ok(None) => {}
                Ok(Some(fault)) => {
                    return Err(ChangeFailure::Rejected(format!(
                        "{name} {fault} after the swap, unlike {}: run `rebuild {name}` first",
                        self.pod.name
                    )));
                }
                Err(why) => session
                    .side_notes
                    .push(format!("The swap was not checked on {name}: {why}.")),
            }
        }
        Ok(())
    }

    async fn find_fault(
        &self,
        session: &mut RestoreSession,
        expected: &[(&str, &ObjectKey)],
    ) -> Result<Option<String>, ChangeFailure> {
        let catalog = self.read_catalog(session).await?;
        // The server drops an event whose time has passed.
        let missing = expected.iter().find(|(database, key)| {
            key.kind != ObjectKind::Event && !catalog.contains(database, key)
        });
        Ok(match missing {
            Some((database, key)) => Some(format!("lacks {database}.{}", key.name)),
            None => catalog
                .find_leftover(&self.job.scope)
                .map(|name| format!("still uses {name}")),
        })
    }
}
