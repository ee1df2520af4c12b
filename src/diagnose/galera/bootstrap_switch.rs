//! Whether the next start of a Galera member would use the bootstrap switch that its pod has now.
//!
//! Many start scripts write a switch into an option file for one start, and decide again at the
//! next one. Such a script is recognized by keywords. If that is wrong, Galera still refuses to
//! bootstrap from a member that was not the last to leave, unless a script edits `grastate.dat`.

#[cfg(test)]
mod tests;

use model::cluster::folders::is_within_folder;
use model::galera::bootstrap_switch::{
    OPERATOR_BOOTSTRAP_FILE, ScriptedBootstrap, SwitchFileOrigins,
};
use model::kubernetes::{PodLayout, VolumeSource};
use model::volumes::disk::DataDirState;

/// The bootstrap switches of one pod that matter for a later start.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PodSwitches<'a> {
    /// The switches that a new pod would have, too.
    pub lasting: Vec<&'a str>,
    /// The switches that were written for one start, but stay until the pod is deleted.
    pub until_pod_is_deleted: Vec<&'a str>,
}

impl<'a> PodSwitches<'a> {
    #[must_use]
    pub fn new(layout: &PodLayout, disk: &'a DataDirState) -> Self {
        let mut switches = Self::default();
        // A start script chose the flags of the running server for that start only.
        let settings = disk.bootstrap_settings.iter();
        for setting in settings.filter(|setting| !setting.starts_with("flag ")) {
            let lifetime = setting
                .strip_prefix("file ")
                .map(|path| switch_file_lifetime(layout, &disk.switch_file_origins, path));
            match lifetime {
                Some(SwitchLifetime::Container) => {}
                Some(SwitchLifetime::Pod) => switches.until_pod_is_deleted.push(setting),
                Some(SwitchLifetime::Lasting) | None => switches.lasting.push(setting),
            }
        }
        switches
    }
}

enum SwitchLifetime {
    Container,
    Pod,
    Lasting,
}

fn switch_file_lifetime(
    layout: &PodLayout,
    origins: &SwitchFileOrigins,
    path: &str,
) -> SwitchLifetime {
    let mount = (layout.mounts.iter())
        .filter(|mount| is_within_folder(path, &mount.path))
        .max_by_key(|mount| mount.path.len());
    let scripts = &layout.start_scripts;
    let is_written_by_container = origins.written_by_container.contains(path);

    let is_for_one_start = match scripts.inline_bootstrap.max(origins.script_file_bootstrap) {
        ScriptedBootstrap::Conditional => true,
        ScriptedBootstrap::Unconditional | ScriptedBootstrap::Forced => false,
        // A program of an image wrote the file, and could see that there was no database yet.
        ScriptedBootstrap::Unseen => {
            let writer_sees_data = is_written_by_container
                || mount
                    .is_some_and(|mount| scripts.volumes_written_with_data.contains(&mount.volume));
            writer_sees_data && origins.older_than_database.contains(path)
        }
    };

    match mount {
        _ if !is_for_one_start || path.ends_with(OPERATOR_BOOTSTRAP_FILE) => {
            SwitchLifetime::Lasting
        }
        None if is_written_by_container => SwitchLifetime::Container,
        Some(mount) if mount.source == VolumeSource::EmptyDir => SwitchLifetime::Pod,
        _ => SwitchLifetime::Lasting,
    }
}
