//! Finds the applications that a server denies because its password differs from the declared one.

use std::time::Duration;

use futures::future::join_all;

use super::check_credentials;
use crate::api::pod_log::LogPart;
use crate::api::{Api, PodRef};
use crate::model::cluster::snapshot::Snapshot;
use crate::model::credentials::account::LoginOutcome;
use crate::model::denied_login::{DeniedLogin, LOCAL_HOSTS};
use crate::observe::objects::logs::read_log_with_timeout;

const RECENT: Duration = Duration::from_secs(300);

/// Reads a log only if its server has denied anything, and Secrets only if the log shows a client.
pub async fn add_denied_clients(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    let denying = snapshot
        .members
        .iter()
        .filter(|(_, it)| it.server.as_result().is_ok_and(|it| it.has_denied_access));
    let reads = denying.map(async |(member, _)| {
        let pod = PodRef::for_member(snapshot, *member);
        let log = read_log_with_timeout(
            api,
            &pod,
            LogPart::Since(snapshot.taken_at - RECENT),
            limit,
            None,
        )
        .await;
        let denials = log
            .as_result()
            .into_iter()
            .flat_map(|it| it.lines())
            .filter_map(DeniedLogin::parse);
        Vec::from_iter(
            denials
                .filter(|it| it.has_password && !LOCAL_HOSTS.contains(&it.host.as_str()))
                .map(|it| (*member, it)),
        )
    });
    let mut denials = join_all(reads).await.concat();
    if denials.is_empty() {
        return;
    }

    let checked = Box::pin(check_credentials(api, snapshot, limit)).await;
    denials.retain(|(member, denial)| {
        checked.credentials.iter().any(|it| {
            it.credential.user.as_result() == Ok(&denial.user)
                && !it.is_absent_as_usual(*member)
                && it.members.get(member).is_some_and(|it| {
                    matches!(
                        it.best_known_outcome(),
                        Ok(LoginOutcome::WrongPassword | LoginOutcome::NoAccount)
                    )
                })
        })
    });
    snapshot.denied_clients = denials.into_iter().collect();
}
