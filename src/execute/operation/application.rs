//! The application has the last word (safety N4): each login that works before the first step of an
//! operation is tried again after the last.

use std::time::{Duration, Instant};

use futures::future::join_all;

use api::Api;
use diagnose::servers::server_choice::{ServerSelector, SqlEffect, choose_server};
use model::cluster::service_address::{LoginResult, ServiceAddress, WorkingLogin};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::passwords::Credential;
use observe::inspect::client_access::probe_tests::find_newly_failing_probe;
use observe::passwords::service_login::{read_service_address, try_declared_login};
use observe::passwords::{keep_accepted, read_application_credentials};
use plan::lifecycle::application::{ApplicationVerdict, judge_login};
use plan::lifecycle::events::OperationEnd;
use plan::lifecycle::journal::Operation;

use super::OperationRunner;
use super::journal::JournalHandle;
use super::steps::journal_error_to_operation_end;

/// The member in whose pod the client runs.
fn choose_member(snapshot: &Snapshot) -> Result<Ordinal, Why> {
    let chosen = choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly);
    chosen
        .map(|server| server.ordinal)
        .map_err(|_| Why::Failed("no primary responds".to_owned()))
}

async fn log_in(
    api: &Api,
    snapshot: &Snapshot,
    credential: &Credential,
    address: &ServiceAddress,
) -> Result<LoginResult, Why> {
    try_declared_login(
        api,
        (snapshot, choose_member(snapshot)?),
        credential,
        address,
    )
    .await
}

/// The logins of applications that work now. What cannot be tried is left out.
pub async fn find_working_logins(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> Vec<WorkingLogin> {
    let Ok(member) = choose_member(snapshot) else {
        return Vec::new();
    };
    let declared = Box::pin(read_application_credentials(api, snapshot, limit)).await;
    if declared.is_empty() {
        return Vec::new();
    }
    let (accepted, address) = tokio::join!(
        Box::pin(keep_accepted(api, snapshot, member, declared, limit)),
        read_service_address(api, snapshot, member)
    );
    let Some(address) = address.ok().flatten().filter(|it| !it.is_of_pod()) else {
        return Vec::new();
    };
    let logins = accepted.iter().map(async |credential| {
        match log_in(api, snapshot, credential, &address).await {
            Ok(LoginResult::Works { can_write }) => Some(WorkingLogin {
                user: credential.user.known()?.clone(),
                address: address.clone(),
                can_write,
            }),
            _ => None,
        }
    });
    let mut logins = Vec::from_iter(join_all(logins).await.into_iter().flatten());
    logins.dedup();
    logins
}

impl OperationRunner<'_> {
    /// Checks the application, and begins to take the change back if it fails. `None` if steps follow for that.
    pub(super) async fn heed_application(
        &self,
        handle: &mut JournalHandle<'_>,
        operation: &Operation,
        snapshot: &Snapshot,
    ) -> Result<Option<ApplicationVerdict>, OperationEnd> {
        let checking = Box::pin(self.check_application(operation, snapshot));
        let verdict = self.run_with_heartbeat(handle, checking).await?;
        let mut task = operation.task.clone();
        if !matches!(&verdict, ApplicationVerdict::Fails(fault) if task.take_back(fault)) {
            return Ok(Some(verdict));
        }
        let write = handle.write(|journal| {
            if let Some(current) = &mut journal.current_operation {
                current.task.clone_from(&task);
            }
        });
        write
            .await
            .map(|()| None)
            .map_err(journal_error_to_operation_end)
    }

    /// Tries the logins that have worked before `operation`, until all work or its patience ends.
    async fn check_application(
        &self,
        operation: &Operation,
        snapshot: &Snapshot,
    ) -> ApplicationVerdict {
        let limit = self.observe_options.pod_timeout;
        let declared = Box::pin(read_application_credentials(self.api, snapshot, limit)).await;
        let patience = operation.patience_with_application(snapshot, self.pace.settle);
        let (began, mut pause) = (Instant::now(), self.pace.check);
        loop {
            let verdicts = operation.memo.working_logins.iter().map(async |before| {
                let own = declared
                    .iter()
                    .filter(|it| it.user.known() == Some(&before.user));
                let results =
                    join_all(own.map(|it| log_in(self.api, snapshot, it, &before.address))).await;
                let best = results
                    .iter()
                    .map(|result| judge_login(before, result))
                    .min();
                best.unwrap_or_else(|| {
                    judge_login(
                        before,
                        &Err(Why::Failed("its password is no longer declared".to_owned())),
                    )
                })
            });
            let mut worst = join_all(verdicts).await.into_iter().max();
            if operation.has_set_variables() && !matches!(worst, Some(ApplicationVerdict::Fails(_)))
            {
                let probe = Box::pin(find_newly_failing_probe(self.api, snapshot, limit)).await;
                worst = probe.map(ApplicationVerdict::Fails).or(worst);
            }
            match worst.unwrap_or(ApplicationVerdict::Works) {
                ApplicationVerdict::Fails(_)
                    if began.elapsed() < patience && self.interrupt_count.get() == 0 => {}
                verdict => return verdict,
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(self.pace.settle / 2);
        }
    }
}
