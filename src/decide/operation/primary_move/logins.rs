//! The connections that the replicas need to the new primary.

use crate::decide::finding::NextCommand;
use crate::decide::operation::action::PrimaryMove;
use crate::decide::operation::plan::Refusal;
use crate::decide::rules::primary::LOGIN_FAILS;
use crate::model::names::Ordinal;
use crate::model::replica_login::LoginError;
use crate::model::snapshot::Snapshot;
use crate::model::source::{service_at, upstream};

use super::host_of;

const REPLICATION_ACCOUNTS: &str =
    "SELECT user, host, ssl_type FROM mysql.user WHERE Repl_slave_priv = 'Y'";

/// A future replica that cannot log in to the new primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedLogin {
    pub replica: Ordinal,
    /// The first name that was tried.
    pub host: String,
    pub error: LoginError,
}

impl FailedLogin {
    #[must_use]
    pub fn describe(&self, seen: &Snapshot) -> String {
        let Self {
            replica,
            host,
            error,
        } = self;
        format!("login from {} to {host}: {error}", seen.pod_name(*replica))
    }
}

/// The DNS names of the pod of `source`, beginning with the one in the form of `like`. A certificate
/// may contain any one of them.
#[must_use]
pub fn pod_host_names(seen: &Snapshot, like: &str, source: Ordinal) -> Vec<String> {
    let Some(usual) = host_of(seen, like, source) else {
        return Vec::new();
    };

    let (service, namespace) = (
        &seen.objects.stateful_set.service_name,
        &seen.target.namespace,
    );
    let short = format!("{}.{service}", seen.pod_name(source));
    let others = ["", ".svc", ".svc.cluster.local"]
        .map(|domain| format!("{short}.{namespace}{domain}"))
        .into_iter()
        .chain([short])
        .filter(|name| *name != usual);
    std::iter::once(usual.clone()).chain(others).collect()
}

impl PrimaryMove {
    /// The servers that will replicate from the new primary, the old primary among them.
    #[must_use]
    pub fn future_replicas(&self, seen: &Snapshot) -> Vec<Ordinal> {
        self.others(seen, self.to)
    }

    /// Whether the replicas reach their source through a Service that is moved. They may need that
    /// name for the new primary, too, so the Service is moved before their source is changed.
    pub(super) fn replicates_through_service(&self, seen: &Snapshot) -> bool {
        upstream(seen, self.to)
            .and_then(|channel| service_at(seen, &channel.source_host))
            .is_some_and(|service| self.services.contains(&service.name))
    }

    /// The refusal if any login has failed, with what to correct.
    #[must_use]
    pub fn login_refusal(&self, seen: &Snapshot, failed: &[FailedLogin]) -> Option<Refusal> {
        let first = failed.first()?;
        let (name, old, new) = (
            &seen.target.name,
            seen.pod_name(self.from),
            seen.pod_name(self.to),
        );
        let pods: Vec<String> = failed
            .iter()
            .map(|login| seen.pod_name(login.replica))
            .collect();
        let summary = format!(
            "{} could not replicate from {new}; {old} stays the primary",
            pods.join(" and ")
        );
        let refusal = Refusal::new(&LOGIN_FAILS, summary)
            .because(failed.iter().map(|login| login.describe(seen)));

        Some(if first.error.depends_on_host_name() {
            refusal
                .because([format!(
                    "required: {} resolves, and is a subjectAltName of the certificate of {new}",
                    first.host
                )])
                .kubectl(&format!("describe pod {new}"))
        } else {
            let list_accounts = [
                "sql",
                name,
                "--on",
                "all",
                "--execute",
                REPLICATION_ACCOUNTS,
            ];
            refusal
                .because([format!(
                    "required: every pod can connect to {new}, and the replication account exists there for every pod"
                )])
                .commands(vec![NextCommand::Plugin(list_accounts.map(str::to_owned).to_vec())])
        })
    }
}
