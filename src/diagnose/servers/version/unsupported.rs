//! Names servers that the plugin does not work with, and keeps commands away from them.

use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, Why};
use model::failure::Failure;
use model::version::unsupported::UnsupportedServer;

use crate::evidence::exit::database_container;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::unreadable as rules;

/// Dumps an old server with the programs and the root password of its container.
const DUMP_SCRIPT: &str = "f=${MARIADB_ROOT_PASSWORD_FILE:-$MYSQL_ROOT_PASSWORD_FILE}; \
    MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-${MYSQL_ROOT_PASSWORD:-${f:+$(cat \"$f\")}}} \
    mysqldump -uroot -A -R -E --single-transaction --hex-blob --default-character-set=utf8mb4";

/// The finding for MySQL or Percona Server. The name of the image counts only if no container has
/// shown what it runs.
#[must_use]
pub fn other_product_finding(snapshot: &Snapshot) -> Option<Finding> {
    let reported = reported_servers(snapshot)
        .find(|(_, _, server)| matches!(server, UnsupportedServer::OtherProduct(_)));
    if let Some((pod, _, server)) = reported {
        return Some(reported_server_finding(pod, server));
    }

    let is_read = |it: &Member| it.server.as_result().is_ok() || it.data_dir.as_result().is_ok();
    if snapshot.members.values().any(is_read) {
        return None;
    }
    let workload = snapshot.target_workload();
    let (name, image) = (&workload.name, &workload.pod_layout.image);
    let server = UnsupportedServer::from_image_name(image)?;
    let finding = Finding::new(&rules::NOT_MARIADB, format!("{name} runs {server}"));
    Some(finding.with_evidence(format!("image of {name}"), image))
}

/// The finding for an old MariaDB, with the commands that move its data to a new server.
#[must_use]
pub fn old_version_finding(snapshot: &Snapshot) -> Option<Finding> {
    let (pod, member, server) = reported_servers(snapshot)
        .find(|(_, _, server)| matches!(server, UnsupportedServer::OldMariaDb(_)))?;
    let container = &database_container(snapshot, member)?.name;
    let file = format!("{pod}.sql");
    let restore = Verb::Restore.command(&format!("new-server --from {file}"));
    let args = ["exec", &pod, "-c", container, "--", "sh", "-c", DUMP_SCRIPT]
        .map(str::to_owned)
        .to_vec();

    let mut finding = reported_server_finding(pod, server);
    finding.next_commands = vec![NextCommand::KubectlToFile { args, file }, restore];
    Some(finding)
}

/// The finding that rules out every command which depends on the state of a server. An old member
/// beside a supported one is only a member that cannot be read.
#[must_use]
pub fn unsupported_cluster_finding(snapshot: &Snapshot) -> Option<Finding> {
    let has_supported = snapshot
        .members
        .values()
        .any(|it| it.server.as_result().is_ok());
    other_product_finding(snapshot)
        .or_else(|| old_version_finding(snapshot).filter(|_| !has_supported))
}

/// Fails for MySQL and Percona Server.
pub fn ensure_is_mariadb(snapshot: &Snapshot) -> Result<(), Failure> {
    other_product_finding(snapshot).map_or(Ok(()), |finding| {
        Err(Failure::refused(finding.summary)
            .with_hint("nothing was changed; use the tools of that product"))
    })
}

/// Fails for MySQL, Percona Server and old versions of MariaDB.
pub fn ensure_is_supported(snapshot: &Snapshot) -> Result<(), Failure> {
    ensure_is_mariadb(snapshot)?;
    unsupported_cluster_finding(snapshot).map_or(Ok(()), |finding| {
        let name = &snapshot.target.name;
        Err(Failure::unobserved(finding.summary).with_hint(format!(
            "`kubectl mariadb doctor {name}` prints the commands that save its data and move it to a new server"
        )))
    })
}

/// Fails if the script of a schedule cannot dump the servers. It requires only `mysql.global_priv`,
/// which 10.4 has as well.
pub fn ensure_can_run_schedule(snapshot: &Snapshot) -> Result<(), Failure> {
    let has_global_priv = reported_servers(snapshot).all(|(_, _, server)| {
matches!(server, UnsupportedServer::OldMariaDb(it) if (it.major, it.minor) >= (10, 4))
});
    if has_global_priv {
        ensure_is_mariadb(snapshot)
    } else {
        ensure_is_supported(snapshot)
    }
}

fn reported_servers(
    snapshot: &Snapshot,
) -> impl Iterator<Item = (String, &Member, &UnsupportedServer)> {
    snapshot
        .members
        .iter()
        .filter_map(|(ordinal, member)| match &member.server {
            Fact::Unknown(Why::Unsupported(server)) => {
                Some((snapshot.pod_name(*ordinal), member, &**server))
            }
            _ => None,
        })
}

fn reported_server_finding(pod: String, server: &UnsupportedServer) -> Finding {
    let (rule, version) = match server {
        UnsupportedServer::OldMariaDb(version) => (&rules::VERSION_TOO_OLD, &version.text),
        UnsupportedServer::OtherProduct(product) => (&rules::NOT_MARIADB, product),
    };
    Finding::new(rule, format!("{pod} runs {server}"))
        .with_evidence(format!("mysqld --version in {pod}"), version)
        .with_pods([pod])
}

#[cfg(test)]
mod tests;
