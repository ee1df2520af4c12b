//! Reads whether the option file of a former primary makes it restart read-only.

use std::path::Path;
use std::time::Duration;

use tokio::time::timeout;

use api::Api;
use api::writes::{ResourceKind, read_object};
use model::cluster::replica_option::{PrimaryOptionFile, declared_primary, has_replica_lines};
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::kubernetes::json::items;

pub(crate) async fn add_primary_option_file(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    let Ok(Some(file)) = timeout(limit, read_primary_option_file(api, snapshot)).await else {
        return;
    };
    if file.has_replica_lines
        && let Some(member) = snapshot.members.get_mut(&file.member)
        && let Fact::Known(files) = &mut member.data_dir
    {
        files.starts_read_only = Some(true);
    }
    snapshot.objects.primary_option_file = Some(file);
}

async fn read_primary_option_file(api: &Api, snapshot: &Snapshot) -> Option<PrimaryOptionFile> {
    let member = declared_primary(snapshot)?;
    // Certificates are mounted among the option files, too.
    let is_option_file = |key: &str| Path::new(key).extension().is_some_and(|end| end == "cnf");
    let mut mounts = snapshot.layout_of(member).option_files.iter();
    let mounted = mounts.find(|files| files.key.as_deref().is_none_or(is_option_file))?;
    let (namespace, name) = (&snapshot.target.namespace, &mounted.config_map);
    let object = (read_object(api, ResourceKind::ConfigMaps, namespace, name).await).ok()?;
    let has_controller = (items(&object["metadata"]["ownerReferences"]).iter())
        .any(|owner| owner["controller"] == true);
    if has_controller || object["immutable"] == true {
        return None;
    }

    let mut files = object["data"].as_object()?.iter();
    let (key, text) = files.rfind(|(key, _)| mounted.has_key(key))?;
    Some(PrimaryOptionFile {
        member,
        config_map: name.clone(),
        key: key.clone(),
        has_replica_lines: has_replica_lines(text.as_str()?),
    })
}
