//! The backups that the owner relies on, and what each of them must contain.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use bed::testing::faults::FaultInjector;
use jiff::Timestamp;
use serde_json::Value;

use super::contents::Contents;
use super::site::Site;
use super::{name_of, text};

/// The owner's local folder for backups, and the end of the names of PVCs for them.
pub const BACKUP_FOLDER: &str = "backups";

pub struct Backup {
    /// The argument for `restore --from`.
    pub place: String,
    pub found_at: Timestamp,
    /// It must have one of these; there are several if it was made during a restore.
    pub contents: Vec<Contents>,
    /// The release series of the server that it was made of.
    pub series: String,
    generation: u32,
}

#[derive(Default)]
pub struct Backups {
    /// The oldest comes first.
    present: Vec<Backup>,
    /// How often the data was lost, and the application has begun anew.
    newest_generation: u32,
    /// Which of these the server has now.
    generation: u32,
    /// The folder of each volume, by its name.
    volume_folders: BTreeMap<String, PathBuf>,
}

impl Backups {
    /// A backup that was found after `since` may be of the upgraded server.
    pub fn note_upgrade(&mut self, since: Timestamp, series: &str) {
        for backup in self.present.iter_mut().filter(|it| it.found_at > since) {
            series.clone_into(&mut backup.series);
        }
    }

    pub fn newest(&self) -> Option<&Backup> {
        self.present.last()
    }

    pub fn at(&self, place: &str) -> Option<&Backup> {
        // An object of mariadb-operator stands for its newest file.
        if place.starts_with("backup/") {
            return self
                .present
                .iter()
                .rfind(|backup| backup.place.contains("/backup."));
        }
        self.present.iter().find(|backup| backup.place == place)
    }

    /// Whether a backup is of other data than the server has now.
    pub fn has_other_data(&self) -> bool {
        self.present
            .iter()
            .any(|backup| backup.generation != self.generation)
    }

    pub const fn begin_generation(&mut self) {
        self.generation = self.newest_generation + 1;
        self.newest_generation = self.generation;
    }

    /// After a restore of `place`, new backups continue its data.
    pub fn continue_generation_of(&mut self, place: &str) {
        if let Some(backup) = self.at(place) {
            self.generation = backup.generation;
        }
    }

    /// Records new backups as having `contents`, and forgets deleted ones. Returns a deleted one
    /// that was the last of its data.
    pub fn update(
        &mut self,
        places: &BTreeSet<String>,
        contents: &[Contents],
        series: &str,
    ) -> Option<String> {
        for place in places {
            if self.at(place).is_none() {
                self.present.push(Backup {
                    place: place.clone(),
                    found_at: Timestamp::now(),
                    contents: contents.to_vec(),
                    series: series.to_owned(),
                    generation: self.generation,
                });
            }
        }

        let is_deleted = |backup: &mut Backup| !places.contains(&backup.place);
        let deleted: Vec<_> = self.present.extract_if(.., is_deleted).collect();
        let kept: BTreeSet<_> = self.present.iter().map(|kept| kept.generation).collect();
        let mut deleted = deleted.into_iter();
        Some(
            deleted
                .rfind(|backup| !kept.contains(&backup.generation))?
                .place,
        )
    }

    /// Lists the backups whose description says that they are complete, and has their size.
    pub fn find_places(&mut self, site: &Site) -> Result<BTreeSet<String>> {
        let mut places = complete_backups(&site.folder.join(BACKUP_FOLDER), BACKUP_FOLDER)?;
        for claim in site.list("pvc")? {
            let (name, volume) = (name_of(&claim), text(&claim["spec"]["volumeName"]));
            if !name.ends_with(BACKUP_FOLDER) || volume.is_empty() {
                continue;
            }
            if !self.volume_folders.contains_key(volume) {
                let folder = volume_folder(site, volume)?;
                self.volume_folders.insert(volume.to_owned(), folder);
            }
            places.extend(complete_backups(
                &self.volume_folders[volume],
                &format!("pvc/{name}"),
            )?);
        }
        Ok(places)
    }
}

fn volume_folder(site: &Site, volume: &str) -> Result<PathBuf> {
    let spec = &site.cluster.get_object(&format!("pv/{volume}"))?["spec"];
    let node = spec
        .pointer("/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values/0")
        .context("the volume is on no node")?;
    FaultInjector::new(&site.cluster.bed)
        .host_path(text(node), Path::new(text(&spec["local"]["path"])))
}

fn complete_backups(folder: &Path, prefix: &str) -> Result<BTreeSet<String>> {
    let mut places = BTreeSet::new();
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_complete = match fs::read(folder.join(format!("{name}.json"))) {
            Ok(description) => serde_json::from_slice::<Value>(&description).is_ok_and(|it| {
                let file = folder.join(&name).metadata();
                it["incomplete"] != true && file.is_ok_and(|file| it["sizeBytes"] == file.len())
            }),
            // mariadb-operator writes no description.
            Err(_) => name.starts_with("backup.") && name.contains(".sql"),
        };
        if is_complete {
            places.insert(format!("{prefix}/{name}"));
        }
    }
    Ok(places)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keep_only(backups: &mut Backups, places: &[&str]) -> Option<String> {
        let places = places.iter().map(ToString::to_string).collect();
        backups.update(&places, &[], "11.8")
    }

    #[test]
    fn only_a_backup_of_the_same_data_displaces_another() {
        let mut backups = Backups::default();
        assert_eq!(keep_only(&mut backups, &["a"]), None);
        assert_eq!(keep_only(&mut backups, &["b"]), None);

        backups.begin_generation();
        backups.continue_generation_of("b");
        assert_eq!(keep_only(&mut backups, &["c"]), None);

        backups.begin_generation();
        assert_eq!(keep_only(&mut backups, &["c", "d"]), None);
        assert_eq!(keep_only(&mut backups, &["d"]).unwrap(), "c");
    }
}
