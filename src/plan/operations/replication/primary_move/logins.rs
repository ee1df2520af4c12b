//! The connections that the replicas need to the new primary.

use diagnose::report::command::NextCommand;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::primary::LOGIN_FAILS;
use model::cluster::replication_source::{service_for_host, upstream_channel};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::replica_login::LoginError;

use crate::engine::decision::action::PrimaryMove;

use super::replication_source_host_name;

const REPLICATION_ACCOUNTS_QUERY: &str =
    "SELECT user, host, ssl_type FROM mysql.user WHERE Repl_slave_priv = 'Y'";

/// A future replica that cannot log in to the new primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedReplicaLogin {
    pub replica: Ordinal,
    /// The first host name of the new primary at which the replica tried to log in.
    pub primary_host_name: String,
    pub error: LoginError,
}

impl FailedReplicaLogin {
    #[must_use]
    pub fn describe(&self, snapshot: &Snapshot) -> String {
        let Self {
            replica,
            primary_host_name,
            error,
        } = self;
        format!(
            "login from {} to {primary_host_name}: {error}",
            snapshot.pod_name(*replica)
        )
    }
}

/// All DNS names of the pod `source`, since a TLS certificate may contain any of them. The name
/// with the same form as `example_host` comes first.
#[must_use]
pub fn pod_host_names(snapshot: &Snapshot, example_host: &str, source: Ordinal) -> Vec<String> {
    let Some(preferred) = replication_source_host_name(snapshot, example_host, source) else {
        return Vec::new();
    };

    let service = &snapshot.workload_of(source).service_name;
    let namespace = &snapshot.target.namespace;
    let short = format!("{}.{service}", snapshot.pod_name(source));
    let others = ["", ".svc", ".svc.cluster.local"]
        .map(|domain| format!("{short}.{namespace}{domain}"))
        .into_iter()
        .chain([short])
        .filter(|name| *name != preferred);
    std::iter::once(preferred.clone()).chain(others).collect()
}

impl PrimaryMove {
    /// The servers that will replicate from the new primary, the old primary among them.
    #[must_use]
    pub fn future_replicas(&self, snapshot: &Snapshot) -> Vec<Ordinal> {
        self.participating_servers_except(snapshot, self.to)
    }

    /// Whether the replicas connect to the primary through one of the Services that the switchover
    /// repoints. If so, they are repointed after the promotion and that Service, because they may
    /// need it to reach the new primary.
    pub(super) fn replicates_through_service(&self, snapshot: &Snapshot) -> bool {
        upstream_channel(snapshot, self.to)
            .and_then(|channel| service_for_host(snapshot, &channel.source_host))
            .is_some_and(|service| self.primary_service_names.contains(&service.name))
    }

    /// Returns a refusal if any future replica failed to log in to the new primary. The refusal
    /// tells the user what to correct.
    #[must_use]
    pub fn failed_login_refusal(
        &self,
        snapshot: &Snapshot,
        failed: &[FailedReplicaLogin],
    ) -> Option<Refusal> {
        let first = failed.first()?;
        let name = &snapshot.target.name;
        let old = snapshot.pod_name(self.from);
        let new = snapshot.pod_name(self.to);
        let pods: Vec<String> = failed
            .iter()
            .map(|login| snapshot.pod_name(login.replica))
            .collect();
        let summary = format!(
            "{} could not replicate from {new}; {old} stays the primary",
            pods.join(" and ")
        );
        let refusal = Refusal::new(&LOGIN_FAILS, summary)
            .with_evidence(failed.iter().map(|login| login.describe(snapshot)));

        Some(if first.error.depends_on_host_name() {
            refusal
                .with_evidence([format!(
                    "required: {} resolves, and is a subjectAltName of the certificate of {new}",
                    first.primary_host_name
                )])
                .suggest_kubectl(&format!("describe pod {new}"))
        } else {
            let list_accounts = [
                "sql",
                name,
                "--on",
                "all",
                "--execute",
                REPLICATION_ACCOUNTS_QUERY,
            ];
            refusal
                .with_evidence([format!(
                    "required: every pod can connect to {new}, and the replication account exists there for every pod"
                )])
                .with_commands(vec![NextCommand::from_words(list_accounts)])
        })
    }
}
