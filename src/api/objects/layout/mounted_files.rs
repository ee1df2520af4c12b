//! Finds the files of a container that come from Secrets and ConfigMaps.

use std::collections::BTreeSet;

use serde_json::Value;

use model::kubernetes::{OptionFiles, SecretMount};

use super::{TemplateVolume, VolumeMount};

const OPTION_PATHS: [&str; 4] = [
    "/etc/mysql",
    "/etc/my.cnf",
    "/opt/bitnami/mariadb/conf",
    "/bitnami/conf",
];

pub(super) fn find_option_files(
    mounts: &[VolumeMount],
    volumes: &[TemplateVolume],
) -> Vec<OptionFiles> {
    let mut found = Vec::new();
    for mount in mounts.iter().filter(|mount| {
        OPTION_PATHS
            .iter()
            .any(|it| mount.mount_path.starts_with(it))
    }) {
        let volumes = volumes.iter().filter(|it| it.name == mount.name);
        for (name, source) in volumes.flat_map(|it| sources_of(it, "configMap")) {
            let is_mounted =
                |item: &&Value| mount.sub_path.as_ref().is_none_or(|it| item["path"] == *it);
            let keys = match source["items"].as_array() {
                Some(items) => items
                    .iter()
                    .filter(is_mounted)
                    .map(|it| it["key"].as_str().map(str::to_owned))
                    .collect(),
                None => vec![mount.sub_path.clone()],
            };
            found.extend(keys.into_iter().map(|key| OptionFiles {
                config_map: name.to_owned(),
                key,
            }));
        }
    }
    found
}

pub(super) fn find_config_maps(volumes: &[TemplateVolume]) -> BTreeSet<String> {
    let sources = volumes.iter().flat_map(|it| sources_of(it, "configMap"));
    sources.map(|(name, _)| name.to_owned()).collect()
}

pub(super) fn find_secret_mounts(
    mounts: &[VolumeMount],
    volumes: &[TemplateVolume],
) -> Vec<SecretMount> {
    let mut found = Vec::new();
    for mount in mounts {
        let is_updated = mount.sub_path.is_none() && mount.sub_path_expr.is_none();
        let folder = mount.mount_path.trim_end_matches('/');
        let volumes = volumes.iter().filter(|volume| volume.name == mount.name);

        for (secret, source) in volumes.flat_map(|it| sources_of(it, "secret")) {
            let paths = match source["items"].as_array().filter(|_| is_updated) {
                Some(items) => (items.iter())
                    .filter_map(|item| Some(format!("{folder}/{}", item["path"].as_str()?)))
                    .collect(),
                None => vec![folder.to_owned()],
            };
            found.extend(paths.into_iter().map(|path| SecretMount {
                path,
                secret: secret.to_owned(),
                is_updated,
            }));
        }
    }
    found
}

/// The objects of one kind in a volume, which may be projected: the name of each, and its JSON.
fn sources_of<'a>(
    volume: &'a TemplateVolume,
    kind: &'a str,
) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let kinds = &volume.source_by_kind;
    let projected = kinds
        .get("projected")
        .and_then(|it| it["sources"].as_array());
    (projected.into_iter().flatten())
        .map(move |source| &source[kind])
        .chain(kinds.get(kind))
        .filter_map(|it| Some((it["secretName"].as_str().or(it["name"].as_str())?, it)))
}
