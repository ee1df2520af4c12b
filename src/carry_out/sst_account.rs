//! Tests the SST account before a member is rebuilt: without a state transfer the member would stay down.

use std::time::Duration;

use futures::future::join_all;

use crate::api::script::{CLIENT, append};
use crate::api::{Api, PodRef};
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::rebuild::{account_rejected, donors_with_account};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::in_pod::{DONE, run, settings};

/// The refusal, if a possible donor for `member` rejects the login. A donor that does not respond is no reason to refuse.
pub(super) async fn rejected(
    api: &Api,
    seen: &Snapshot,
    member: Ordinal,
    limit: Duration,
) -> Option<Refusal> {
    let mut script = settings(&[("given_user", ""), ("given", "")]);
    [CLIENT, include_str!("sst_account.sh")]
        .iter()
        .for_each(|functions| append(&mut script, functions));
    script.push_str("sst_account\n--go\n");
    let logins = donors_with_account(seen, member).map(|donor| {
        let (pod, script) = (seen.pod_name(donor), script.as_bytes());
        let container = seen.objects.stateful_set.layout.container.clone();
        let place = PodRef {
            namespace: seen.target.namespace.clone(),
            name: pod.clone(),
            container,
        };
        async move {
            let output = run(api, &place, script, limit).await.ok()?;
            let output = String::from_utf8_lossy(&output);
            let error = output
                .lines()
                .find(|line| !line.is_empty() && *line != DONE)?;
            Some(account_rejected(&pod, error))
        }
    });
    join_all(logins).await.into_iter().flatten().next()
}
