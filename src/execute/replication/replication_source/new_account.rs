//! Gives a cluster a replication account when no server knows the password of the old one.

use api::PodRef;
use api::exec::in_pod::{build_sql_script, run_script};
use api::writes::ChangeFailure;
use model::cluster::folders::find_mount;
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{selected_pod, writer_services};
use model::kubernetes::Workload;
use model::names::Ordinal;
use model::passwords::SecretText;
use model::replication::replica_login::NEW_REPLICATION_USER;
use plan::operations::replication::primary_move::logins::pod_host_names;
use plan::operations::replication::primary_move::replication_source_host_name;

use super::master_info::{MasterInfo, SourceTls};
use super::{MASTER_INFO_SCRIPT, MASTER_INFO_TIMEOUT, master_info_script};
use crate::executor::StepExecutor;
use crate::executor::server::{SqlConnection, with_statements_timeout};
use crate::passwords::own_account::replace_own_account;
use crate::passwords::random_password::generate_password;
use crate::replication::source_host::PlannedReplicaLogin;
use crate::require_datadir;

impl StepExecutor<'_> {
    /// Saves a new account where a promoted server keeps its old one, unless there is one. No
    /// replica uses it before it is saved, so a repetition may replace the password.
    pub(crate) async fn provide_replication_account(
        &self,
        snapshot: &Snapshot,
        primary: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let pod = PodRef::for_member(snapshot, primary);
        let run = async |script: String| {
            let result = run_script(self.api, &pod, &script, MASTER_INFO_TIMEOUT).await;
            result
                .map_err(|error| error.into_change_failure(&format!("master.info of {}", pod.name)))
        };
        let report = run(master_info_script(self.api, snapshot, primary, "has_kept")?).await?;
        if report.starts_with(b"yes") {
            return Ok(());
        }

        let rejected = |why: &str| ChangeFailure::Rejected(format!("{why} for {}", pod.name));
        let host = host_of(snapshot, primary).ok_or_else(|| rejected("there is no Service"))?;
        let password =
            generate_password().ok_or_else(|| rejected("no password can be generated"))?;
        let mut settings = Vec::new();
        with_statements_timeout(async {
            let mut connection = SqlConnection::open(self.api, &pod).await?;
            let (user, secret) = (NEW_REPLICATION_USER, SecretText::new(&password));
            replace_own_account(&mut connection, user, &secret, "REPLICATION SLAVE").await?;
            settings = connection
                .execute("SELECT @@port, @@have_ssl = 'YES', NULLIF(@@ssl_ca, '')")
                .await?
                .concat();
            connection.close();
            Ok(())
        })
        .await?;
        let [Some(port), Some(has_tls), ca_file] = &settings[..] else {
            return Err(rejected("no port was reported"));
        };

        let login = (NEW_REPLICATION_USER, password.as_str());
        let tls = if has_tls == "1" {
            SourceTls::Unverified
        } else {
            SourceTls::Off
        };
        let mut account = MasterInfo::of_new_account((&host, port), login, tls);
        if let (Some(ca_file), SourceTls::Unverified) = (ca_file, tls) {
            let verifying = |host: &str| {
                MasterInfo::of_new_account((host, port), login, SourceTls::VerifiedBy { ca_file })
            };
            match self.find_certified_host(snapshot, primary, (&verifying(&host), ca_file)).await {
                Some(host) => account = verifying(&host),
                None => self.api.log_notice(&format!(
                    "replicas will not verify the certificate of {}: that requires {ca_file} in each pod, and a name of the server in the certificate",
                    pod.name
                )),
            }
        }

        let text = String::from_utf8_lossy(account.as_bytes());
        let variables = [
            ("home", require_datadir(snapshot, primary)?),
            ("source_text", &text),
        ];
        run(build_sql_script(
            self.api,
            &pod,
            &variables,
            &[MASTER_INFO_SCRIPT],
            "keep_new",
        ))
        .await
        .map(drop)
    }

    /// The first name of the primary under which `account` can log in. It is tried from the primary's
    /// own pod, because the replica may not exist yet; so all pods must get `ca_file` alike.
    async fn find_certified_host(
        &self,
        snapshot: &Snapshot,
        primary: Ordinal,
        (account, ca_file): (&MasterInfo, &str),
    ) -> Option<String> {
        let mount_in =
            |set: &'_ Workload| find_mount(&set.pod_layout.mounts, ca_file, None).cloned();
        let of_primary = mount_in(snapshot.workload_of(primary));
        if snapshot.workloads().any(|set| mount_in(set) != of_primary) {
            return None;
        }

        let login = PlannedReplicaLogin {
            api: self.api,
            snapshot,
            replica: primary,
            source: primary,
            account,
        };
        let namespace = &snapshot.target.namespace;
        let mut hosts = pod_host_names(snapshot, "", primary);
        if let Some(service) = service_of(snapshot, primary) {
            hosts.push(service.to_owned());
            let domains = ["", ".svc", ".svc.cluster.local"];
            hosts.extend(domains.map(|domain| format!("{service}.{namespace}{domain}")));
        }
        for host in hosts {
            if login.log_in_to_source(&host, true).await.is_ok() {
                return Some(host);
            }
        }
        None
    }
}

fn host_of(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    replication_source_host_name(snapshot, "", primary)
        .or_else(|| service_of(snapshot, primary).map(str::to_owned))
}

fn service_of(snapshot: &Snapshot, primary: Ordinal) -> Option<&str> {
    let mut services = writer_services(snapshot).into_iter();
    let service = services.find(|service| selected_pod(snapshot, service) == Some(primary))?;
    Some(&service.name)
}
