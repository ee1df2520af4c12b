//! Tests the SST account before a member is rebuilt: without a state transfer the member would stay
//! down.

use std::time::Duration;

use futures::future::join_all;

use api::exec::script::append_minified;
use api::{Api, PodRef};
use diagnose::report::refusal::Refusal;
use model::cluster::snapshot::Snapshot;
use model::containers::shell::CLIENT_SHELL_FUNCTIONS;
use model::names::Ordinal;
use plan::operations::rebuild::{donors_using_sst_account, sst_login_refusal};

use api::exec::in_pod::{DONE_LINE, run_script, script_variable_assignments};

/// Returns a refusal if a server that could be the SST donor for `member` rejects the SST account's
/// login. Servers that do not respond are skipped.
pub(crate) async fn sst_account_refusal(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    limit: Duration,
) -> Option<Refusal> {
    let mut script = script_variable_assignments(&[("given_user", ""), ("given", "")]);
    append_minified(&mut script, CLIENT_SHELL_FUNCTIONS);
    append_minified(&mut script, include_str!("sst_account.sh"));
    script.push_str("sst_account\n--go\n");

    let logins = donors_using_sst_account(snapshot, member).map(|donor| {
        let pod = snapshot.pod_name(donor);
        let script = script.as_str();
        let container = snapshot.layout_of(member).server_container.clone();
        let pod_ref = PodRef {
            namespace: snapshot.target.namespace.clone(),
            name: pod.clone(),
            container,
        };
        async move {
            let output = run_script(api, &pod_ref, script, limit).await.ok()?;
            let output = String::from_utf8_lossy(&output);
            let error = output
                .lines()
                .find(|line| !line.is_empty() && *line != DONE_LINE)?;
            Some(sst_login_refusal(&pod, error))
        }
    });

    join_all(logins).await.into_iter().flatten().next()
}
