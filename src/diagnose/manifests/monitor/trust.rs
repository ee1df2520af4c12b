//! What an exporter needs to verify the certificate of its server.

use serde_json::{Value, json};

use model::cluster::folders::find_mount;
use model::cluster::member_lookup::member_datadir_state;
use model::kubernetes::json::items;
use model::names::Ordinal;

use super::MonitorFacts;

pub(super) const CA_FILE: &str = "ca.crt";

#[derive(Clone, Debug)]
pub(super) struct ServerTrust {
    /// A name of the server that its certificate has.
    pub host: String,
    /// The source of a projected volume with only the CA, which so follows its renewals.
    pub ca_source: Value,
}

impl MonitorFacts<'_> {
    pub(super) fn has_ca(&self, member: Ordinal) -> bool {
        member_datadir_state(self.snapshot, member)
            .and_then(|files| files.certificate.as_ref()?.authority.as_ref())
            .is_some()
    }

    /// `None` unless the server's CA is in a Secret or ConfigMap, and proves a form of `host`.
    pub(super) fn find_trust(&self, member: Ordinal, host: &str) -> Option<ServerTrust> {
        let files = member_datadir_state(self.snapshot, member)?;
        let certificate = files.certificate.as_ref()?;
        let authority = certificate.authority.as_ref()?;
        if authority.has_signed != Some(true) || certificate.not_after < self.snapshot.taken_at {
            return None;
        }

        let namespace = &self.snapshot.target.namespace;
        let longer =
            ["", ".svc", ".svc.cluster.local"].map(|domain| format!("{host}.{namespace}{domain}"));
        let mut hosts = std::iter::once(host.to_owned()).chain(longer);
        let host =
            hosts.find(|host| authority.server_names.iter().any(|name| covers(name, host)))?;
        let ca_source = self.find_source_of(member, &authority.path)?;
        Some(ServerTrust { host, ca_source })
    }

    fn find_source_of(&self, member: Ordinal, path: &str) -> Option<Value> {
        let set = self.snapshot.workload_of(member);
        let mount = find_mount(&set.pod_layout.mounts, path, None)?;
        let below_mount = path.strip_prefix(&mount.path)?.trim_start_matches('/');
        let file = mount.sub_path.as_deref().unwrap_or(below_mount);
        let volumes = items(&self.pod_templates.get(&set.name)?["spec"]["volumes"]);
        let volume = volumes
            .iter()
            .find(|volume| volume["name"] == mount.volume)?;

        let sources = std::iter::once(volume).chain(items(&volume["projected"]["sources"]));
        let objects =
            sources.flat_map(|source| ["secret", "configMap"].map(|kind| (kind, &source[kind])));
        let mut candidates = objects.filter_map(|(kind, object)| {
            let name = object["name"].as_str().or(object["secretName"].as_str())?;
            let key = match items(&object["items"]) {
                [] => file,
                listed => listed.iter().find(|item| item["path"] == file)?["key"].as_str()?,
            };
            Some(json!({kind: {"name": name, "items": [{"key": key, "path": CA_FILE}]}}))
        });
        let only = candidates.next()?;
        candidates.next().is_none().then_some(only)
    }
}

/// Whether a name in a certificate is valid for `host`.
fn covers(name: &str, host: &str) -> bool {
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, of_host))) => domain.eq_ignore_ascii_case(of_host),
        _ => name.eq_ignore_ascii_case(host),
    }
}
