//! The space and the inodes of a file system.

use serde::{Deserialize, Serialize};

use super::disk::DiskSpace;

/// The usage, in percent, from which a volume is filling up.
pub const FILLING_PERCENT: u64 = 85;
/// The usage, in percent, from which a volume is nearly full.
pub const NEARLY_FULL_PERCENT: u64 = 95;
/// InnoDB extends a file by this much at a time, so writes fail before the last byte is used.
const MIN_WRITABLE_BYTES: u64 = 4 << 20;

/// The format of `stat -f` that [`FileSystemUsage::parse`] reads.
pub const STAT_FORMAT: &str = "%S %b %f %a %c %d %n";

/// The usage of the file system that contains a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileSystemUsage {
    pub path: String,
    pub space: DiskSpace,
    /// `None` if the file system has no limit on the number of files, or it was not read.
    pub inodes: Option<Inodes>,
    /// The size of the binary and relay logs in the directory. It is measured only if the file
    /// system is filling up.
    pub log_bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inodes {
    pub total: u64,
    pub free: u64,
}

impl Inodes {
    #[must_use]
    pub const fn used_percent(self) -> u64 {
        (self.total.saturating_sub(self.free) as u128 * 100 / self.total as u128) as u64
    }
}

impl FileSystemUsage {
    /// Parses a line of `stat -f` in [`STAT_FORMAT`].
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.splitn(7, ' ');
        let mut number = || fields.next()?.parse::<u64>().ok();
        let (block_size, blocks, free, available) = (number()?, number()?, number()?, number()?);
        let inodes = Inodes {
            total: number()?,
            free: number()?,
        };

        Some(Self {
            path: fields.next()?.to_owned(),
            space: DiskSpace {
                total_bytes: blocks.checked_mul(block_size)?,
                used_bytes: blocks.saturating_sub(free) * block_size,
                available_bytes: available.min(blocks) * block_size,
            },
            inodes: (inodes.total > 0).then_some(inodes),
            log_bytes: None,
        })
    }

    /// Whether too little space is left for a server to write.
    #[must_use]
    pub fn is_out_of_space(&self) -> bool {
        self.space.used_percent() >= NEARLY_FULL_PERCENT
            && self.space.available_bytes < MIN_WRITABLE_BYTES
    }

    /// Whether no file can be created.
    #[must_use]
    pub fn is_out_of_inodes(&self) -> bool {
        self.inodes.is_some_and(|inodes| inodes.free == 0)
    }

    /// The usage of space or of inodes, whichever is higher.
    #[must_use]
    pub fn highest_used_percent(&self) -> u64 {
        let of_inodes = self.inodes.map_or(0, Inodes::used_percent);
        self.space.used_percent().max(of_inodes)
    }
}

#[cfg(test)]
mod tests;
