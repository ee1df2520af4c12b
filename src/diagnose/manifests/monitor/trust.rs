//! What an exporter needs to verify the certificate of its server.

use serde_json::{Value, json};

use model::cluster::folders::find_mount;
use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::kubernetes::json::items;
use model::names::Ordinal;
use model::volumes::disk::Certificate;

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
    /// A member that is down is taken to have the certificate of another one.
    fn certificate_of(&self, member: Ordinal) -> Option<&Certificate> {
        let mut members = std::iter::once(member).chain(self.snapshot.desired_ordinals());
        let running = members.find(|member| responding_server(self.snapshot, *member).is_some())?;
        member_datadir_state(self.snapshot, running)?
            .certificate
            .as_ref()
    }

    pub(super) fn has_ca(&self, member: Ordinal) -> bool {
        (self.certificate_of(member)).is_some_and(|certificate| certificate.authority.is_some())
    }

    /// `None` unless the server's CA is in a Secret or ConfigMap, and proves a form of `host`.
    pub(super) fn find_trust(&self, member: Ordinal, host: &str) -> Option<ServerTrust> {
        let certificate = self.certificate_of(member)?;
        let authority = certificate.authority.as_ref()?;
        let is_loaded =
            (certificate.loaded_not_after).is_none_or(|end| end == certificate.not_after);
        if authority.has_signed != Some(true)
            || !is_loaded
            || certificate.not_after < self.snapshot.taken_at
        {
            return None;
        }

        let namespace = &self.snapshot.target.namespace;
        let longer =
            ["", ".svc", ".svc.cluster.local"].map(|domain| format!("{host}.{namespace}{domain}"));
        let mut hosts = std::iter::once(host.to_owned()).chain(longer);
        let host = hosts.find(|host| {
            authority
                .server_names
                .iter()
                .any(|name| is_valid_for(name, host))
        })?;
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
fn is_valid_for(name: &str, host: &str) -> bool {
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, of_host))) => domain.eq_ignore_ascii_case(of_host),
        _ => name.eq_ignore_ascii_case(host),
    }
}
