//! Finds the host name by which a replica can log in to its new source, by trying it from the pod of
//! the replica with its account and TLS options.

use std::time::Duration;

use futures::future::join_all;

use crate::api::script::{CLIENT, quoted};
use crate::api::{Api, PodRef};
use crate::decide::operation::formation::server;
use crate::decide::operation::primary_move::logins::{FailedLogin, pod_host_names};
use crate::model::names::Ordinal;
use crate::model::replica_login::{LOGIN_STATEMENTS, LoginError, ReplicaLogin};
use crate::model::snapshot::Snapshot;
use crate::model::source::service_at;

use super::follow::Follows;
use super::in_pod::{plain_script, printed};

const TRY_SOURCE: &str = include_str!("try_source.sh");
const LOGIN_TIMEOUT: Duration = Duration::from_secs(8);

/// The value for `MASTER_HOST`.
pub(super) struct SourceHost {
    pub(super) name: String,
    /// It names a Service that does not lead to the source yet.
    pub(super) awaits_service: bool,
}

/// A connection that a replica will make.
pub(super) struct PlannedLogin<'a> {
    pub(super) api: &'a Api,
    pub(super) seen: &'a Snapshot,
    pub(super) replica: Ordinal,
    pub(super) source: Ordinal,
    pub(super) account: &'a Follows,
}

impl PlannedLogin<'_> {
    /// A name of the pod if one works. Otherwise the Service that the account uses now, if it is
    /// among `services`, which will select the source: a certificate may have no other name.
    pub(super) async fn find_host(&self, services: &[String]) -> Result<SourceHost, FailedLogin> {
        let current = self.account.source().map_or("", |(host, _)| host);
        let names = pod_host_names(self.seen, current, self.source);
        let failed = |error| FailedLogin {
            replica: self.replica,
            host: names.first().map_or(current, String::as_str).to_owned(),
            error,
        };
        let found = |name: &str, awaits_service| SourceHost {
            name: name.to_owned(),
            awaits_service,
        };
        let Some((usual, others)) = names.split_first() else {
            return Err(failed(LoginError::Unknown(
                "the pod has no DNS name".to_owned(),
            )));
        };

        let error = match self.log_in_to_source(usual, true).await {
            Ok(_) => return Ok(found(usual, false)),
            Err(error) if error.depends_on_host_name() => error,
            Err(error) => return Err(failed(error)),
        };
        let logins = join_all(others.iter().map(|name| self.log_in_to_source(name, true))).await;
        if let Some((name, _)) = others.iter().zip(logins).find(|(_, login)| login.is_ok()) {
            return Ok(found(name, false));
        }

        let service = service_at(self.seen, current);
        if service.is_none_or(|service| !services.contains(&service.name)) {
            return Err(failed(error));
        }
        // The Service leads to the old primary until it is moved. So the name is verified there, and
        // the account on the new primary, which must present the same certificate.
        let (direct, by_service) = tokio::join!(
            self.log_in_to_source(usual, false),
            self.log_in(current, true)
        );
        match (direct.map_err(failed)?, by_service) {
            (direct, Ok(login)) if login.certificate == direct.certificate => {
                Ok(found(current, login.server_id != direct.server_id))
            }
            // After a failure of the primary, the Service leads nowhere.
            (_, Err(other)) if !other.depends_on_host_name() => Ok(found(current, true)),
            _ => Err(failed(error)),
        }
    }

    async fn log_in_to_source(&self, host: &str, verify: bool) -> Result<ReplicaLogin, LoginError> {
        let login = self.log_in(host, verify).await?;
        match server(self.seen, self.source) {
            Some(source) if source.server_id != login.server_id => {
                Err(LoginError::OtherServer(login.server_id))
            }
            _ => Ok(login),
        }
    }

    /// `verify`: the certificate of the server is verified if the account's options say so.
    async fn log_in(&self, host: &str, verify: bool) -> Result<ReplicaLogin, LoginError> {
        let (options, password) = self
            .account
            .client_options(host, verify)
            .ok_or_else(|| LoginError::Unknown("master.info cannot be read".to_owned()))?;
        let arguments: Vec<String> = options.iter().map(|option| quoted(option)).collect();
        let script = plain_script(
            &[("password", password), ("statements", LOGIN_STATEMENTS)],
            &[CLIENT, TRY_SOURCE],
            &format!("try_source {}", arguments.join(" ")),
        );

        let pod = PodRef::of(&self.seen.objects.stateful_set, self.replica);
        let output = printed(self.api, &pod, &script, LOGIN_TIMEOUT).await;
        ReplicaLogin::parse(&output.map_err(|why| LoginError::Unknown(why.to_string()))?)
    }
}
