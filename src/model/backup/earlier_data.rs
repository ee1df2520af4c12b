//! Backups from before a cluster was created again or emptied.

use super::BackupDescription;
use crate::backup::BackupCreationMethod;

/// Why a backup is not replaced by a newer one: the cluster may have been created again
/// or emptied in between. `may_replace` in `backup.sh` has the same rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlierData {
    OtherDataDirectory,
    MuchLarger,
    /// The owner may have only the key of the older one.
    OtherKey,
}

impl EarlierData {
    #[must_use]
    pub fn find(older: &BackupDescription, newer: &BackupDescription) -> Option<Self> {
        let times = |backup: &BackupDescription| {
            let words = backup.contents.data_directories.as_ref()?.split(' ');
            Some(Vec::from_iter(
                words
                    .filter_map(|it| it.parse::<i64>().ok())
                    .filter(|it| *it > 0),
            ))
        };
        let is_same_directory = match (times(older), times(newer)) {
            (Some(old), Some(new)) => old.iter().any(|it| new.contains(it)),
            // An earlier release made it, while the present directory existed or before.
            (None, Some(new)) => new.iter().any(|it| *it <= older.started_at.as_second()),
            (_, None) => true,
        };
        if !is_same_directory {
            return Some(Self::OtherDataDirectory);
        }

        let key_id = |it: &BackupDescription| it.encryption.as_ref()?.key_id.clone();
        if key_id(older)
            .zip(key_id(newer))
            .is_some_and(|(old, new)| old != new)
        {
            return Some(Self::OtherKey);
        }
        let format = |it: &BackupDescription| (it.method, it.file.compression);
        let compares_files =
            format(older) == format(newer) && older.method == BackupCreationMethod::Logical;
        let size = |it: &BackupDescription| {
            if compares_files {
                it.file.size_bytes
            } else {
                it.contents.data_bytes()
            }
        };
        (size(older) > size(newer).saturating_mul(2)).then_some(Self::MuchLarger)
    }

    #[must_use]
    pub const fn describe(self) -> &'static str {
        match self {
            Self::OtherDataDirectory => "may be of another data directory",
            Self::OtherKey => "was encrypted with another key",
            Self::MuchLarger => "is more than twice as large",
        }
    }
}
