//! Follows which release series open the data on each PVC, by watching the servers' processes.
//!
//! A server that opens a data directory leaves a mark there. An SST or a physical copy brings the
//! marks of its source, so the history stays with the data.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use super::installation::{NEW_SERIES, OLD_SERIES};
use super::site::Site;

/// Shorter than the life of `mariadbd --wsrep-recover`.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// mariadb-backup copies only files with the extensions that it knows.
const NEW_SERIES_MARK: &str = "mysql/opened-by-new-series.opt";

/// The pod whose server has opened data of the other series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeriesChange {
    Upgrade(String),
    Downgrade(String),
}

/// A server that has opened InnoDB's files on a PVC.
struct Opening {
    pod: String,
    is_new_series: bool,
    volume: String,
    data_directory: PathBuf,
}

#[derive(Default)]
struct VolumeHistory {
    has_run_old_series: bool,
    has_run_new_series: bool,
    is_downgraded: bool,
}

impl VolumeHistory {
    /// Reports each change once, also if the server starts again and again.
    fn record(&mut self, pod: &str, is_new_series: bool, is_marked: bool) -> Option<SeriesChange> {
        let is_upgrade = is_new_series && self.has_run_old_series && !self.has_run_new_series;
        let was_downgraded = self.is_downgraded;
        self.is_downgraded = !is_new_series && is_marked;
        self.has_run_new_series |= is_new_series;
        self.has_run_old_series |= !is_new_series;

        if is_upgrade {
            Some(SeriesChange::Upgrade(pod.to_owned()))
        } else if self.is_downgraded && !was_downgraded {
            Some(SeriesChange::Downgrade(pod.to_owned()))
        } else {
            None
        }
    }
}

/// Sends each change of series in the site's namespace, until the sender of `stop` is dropped.
pub fn watch_volumes(site: &Site, changes: &Sender<SeriesChange>, stop: &Receiver<()>) {
    let mut histories = BTreeMap::<String, VolumeHistory>::new();
    let mut handled = BTreeSet::new();
    let search_domain = format!(" {}.svc.", site.cluster.namespace);

    while stop.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let processes = processes_with_locks();
        handled.retain(|process| processes.contains(process));
        for process in &processes - &handled {
            let resolver = fs::read_to_string(process.join("root/etc/resolv.conf"));
            if !resolver.is_ok_and(|file| file.contains(&search_domain)) {
                handled.insert(process);
                continue;
            }
            let Some(opening) = find_opening(&process) else {
                continue;
            };
            let mark = opening.data_directory.join(NEW_SERIES_MARK);
            // A new data directory has no system database yet.
            if opening.is_new_series && write_mark(&mark, &opening.data_directory).is_err() {
                continue;
            }
            handled.insert(process);

            let Opening { pod, volume, .. } = &opening;
            let series = if opening.is_new_series {
                NEW_SERIES
            } else {
                OLD_SERIES
            };
            site.log(&format!("{series} in {pod} opens {volume}"));
            let history = histories.entry(volume.clone()).or_default();
            if let Some(change) = history.record(pod, opening.is_new_series, mark.exists()) {
                changes.send(change).ok();
            }
        }
    }
}

/// Their folders in `/proc`. A server locks `ibdata1`.
fn processes_with_locks() -> BTreeSet<PathBuf> {
    let locks = fs::read_to_string("/proc/locks").unwrap_or_default();
    locks
        .lines()
        .filter(|lock| lock.contains("POSIX"))
        .filter_map(|lock| lock.split_whitespace().nth(4))
        .map(|pid| Path::new("/proc").join(pid))
        .collect()
}

fn find_opening(process: &Path) -> Option<Opening> {
    let read = |file: &str| fs::read_to_string(process.join(file)).ok();
    if !fs::read_link(process.join("exe"))
        .ok()?
        .ends_with("mariadbd")
    {
        return None;
    }
    let tablespace = fs::read_dir(process.join("fd"))
        .ok()?
        .filter_map(|descriptor| fs::read_link(descriptor.ok()?.path()).ok())
        .find(|file| file.ends_with("ibdata1"))?;

    // The fourth and fifth field are the source and the mount point.
    let mounts = read("mountinfo")?;
    let (source, _) = mounts
        .lines()
        .filter_map(|mount| {
            let mut fields = mount.split(' ').skip(3);
            fields.next().zip(fields.next())
        })
        .filter(|(_, mount_point)| tablespace.starts_with(mount_point))
        .max_by_key(|(_, mount_point)| mount_point.len())?;
    let volume = source.split('/').find(|name| name.starts_with("pvc-"))?;

    Some(Opening {
        pod: read("root/etc/hostname")?.trim().to_owned(),
        // The images of 10.11 are built from Debian 12, and those of 11.8 from Debian 13.
        is_new_series: !read("root/etc/debian_version")?.starts_with("12"),
        volume: volume.to_owned(),
        data_directory: process
            .join("root")
            .join(tablespace.parent()?.strip_prefix("/").ok()?),
    })
}

fn write_mark(mark: &Path, data_directory: &Path) -> std::io::Result<()> {
    let tablespace = fs::metadata(data_directory.join("ibdata1"))?;
    fs::write(mark, "")?;
    chown(mark, Some(tablespace.uid()), Some(tablespace.gid()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_of_series_is_reported_once() {
        let mut history = VolumeHistory::default();
        let upgrade = Some(SeriesChange::Upgrade("db-0".to_owned()));
        let downgrade = Some(SeriesChange::Downgrade("db-0".to_owned()));
        for (is_new_series, is_marked, expected) in [
            (false, false, None),
            (true, true, upgrade),
            (true, true, None),
            // The data was copied again from a member that was held back.
            (false, false, None),
            (false, true, downgrade),
            (false, true, None),
        ] {
            assert_eq!(history.record("db-0", is_new_series, is_marked), expected);
        }
    }
}
