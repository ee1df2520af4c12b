//! Whether a program fits beside the server. They share the memory limit of the container, at which
//! the kernel kills the server.

const MIB: u64 = 1 << 20;
/// For the code of the programs, the kernel's own needs, and what clients do meanwhile.
const RESERVE_BYTES: u64 = 24 * MIB;
/// A client with statements of the usual size, and its compressor.
const SMALL_CLIENT_BYTES: u64 = 16 * MIB;
/// Servers that accept larger rows rarely have them.
pub const LARGEST_EXPECTED_ROW_BYTES: u64 = 64 * MIB;
/// Up to this size, a statement costs a server no more than its daily work.
pub const ORDINARY_STATEMENT_BYTES: u64 = 4 * MIB;
/// What a server with few connections uses beside its buffer pool.
pub(crate) const BASE_MEMORY_BYTES: u64 = 128 * MIB;
/// For a small database: 52 MiB of `mariadb-backup`, 9 MiB of the server, and the compressor.
const SMALL_COPY_BYTES: u64 = 64 * MIB;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientProgram {
    Dump,
    PhysicalCopy,
    Load {
        largest_statement_bytes: u64,
        total_bytes: u64,
    },
}

/// The memory of a server's container, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct ContainerMemory {
    pub limit: u64,
    /// What the kernel cannot reclaim.
    pub used: u64,
    /// The part of the buffer pool that takes memory only when pages are read into it.
    pub unfilled_pool: u64,
    pub pool_size: u64,
    pub data_on_disk: u64,
    /// The pages that a dump is known to read.
    pub dumped_bytes: u64,
    /// Measured, or estimated from the types and sizes of the tables.
    pub largest_possible_row: u64,
    /// Whether it has a binary log, or is a member of Galera.
    pub logs_changes: bool,
    pub loses_data_with_pod: bool,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server could be OOMKilled at its memory limit of {}Mi: {}", .limit / MIB, self.advice())]
pub struct MemoryShortage {
    /// Whether the buffer pool outgrows the limit, whatever the size of the rows.
    is_pool_too_large: bool,
    limit: u64,
    required: u64,
    loses_data_with_pod: bool,
}

impl MemoryShortage {
    /// The words between "it has" and "that the server could be OOMKilled".
    pub const fn cause(&self) -> &'static str {
        if self.is_pool_too_large {
            "so much data"
        } else {
            "rows so large"
        }
    }

    fn advice(&self) -> String {
        if self.loses_data_with_pod {
            return "lower innodb_buffer_pool_size with SET GLOBAL; until `pvc move` is done, a new limit would delete the data with the pod".to_owned();
        }
        format!(
            "raise that to {}Mi or more, or lower innodb_buffer_pool_size",
            self.required.div_ceil(MIB)
        )
    }
}

impl ContainerMemory {
    /// What the server uses once the program has filled its buffer pool.
    fn used_after(self, program: ClientProgram) -> u64 {
        let pages = match program {
            ClientProgram::Dump => self.data_on_disk,
            ClientProgram::PhysicalCopy => 0,
            // With indexes and undo logs.
            ClientProgram::Load { total_bytes, .. } => 3 * total_bytes,
        };
        self.used + self.unfilled_pool.min(pages)
    }

    pub fn free_for(self, program: ClientProgram) -> u64 {
        self.limit
            .saturating_sub(self.used_after(program) + RESERVE_BYTES)
    }

    /// What logging a statement adds: the server copies its rows into an event, and keeps freed buffers.
    fn logging_need(self, statement_bytes: u64) -> u64 {
        if self.logs_changes {
            5 * statement_bytes
        } else {
            0
        }
    }

    /// What the program and its session may take. Each side holds several copies of a row.
    fn generous_need(self, program: ClientProgram) -> u64 {
        SMALL_CLIENT_BYTES
            + match program {
                ClientProgram::Dump => 8 * self.largest_possible_row,
                ClientProgram::PhysicalCopy => 2 * SMALL_COPY_BYTES,
                ClientProgram::Load {
                    largest_statement_bytes,
                    ..
                } => 10 * largest_statement_bytes + self.logging_need(largest_statement_bytes),
            }
    }

    pub fn has_ample_room(self, program: ClientProgram) -> bool {
        self.free_for(program) >= self.generous_need(program)
    }

    /// Measuring the rows takes a client and one copy of a row, which the server may keep.
    pub fn can_measure_rows(self) -> bool {
        let copy = if self.loses_data_with_pod {
            self.largest_possible_row.min(LARGEST_EXPECTED_ROW_BYTES)
        } else {
            0
        };
        self.used + copy + RESERVE_BYTES <= self.limit
            && !self.does_pool_outgrow_limit(ClientProgram::Dump)
    }

    /// The size at which a dump in the container is to fail. It holds three copies of a row, and the
    /// server two.
    pub fn dump_allowance(self) -> u64 {
        (self.free_for(ClientProgram::Dump) * 3 / 5).max(SMALL_CLIENT_BYTES)
    }

    /// Fails if a dump in the container could end at its allowance.
    pub fn ensure_dump_completes_in_container(self) -> Result<(), MemoryShortage> {
        if self.largest_possible_row < ORDINARY_STATEMENT_BYTES {
            return self.ensure_server_survives(ClientProgram::Dump, true);
        }
        self.ensure_room(
            ClientProgram::Dump,
            RESERVE_BYTES + SMALL_CLIENT_BYTES + 5 * self.largest_possible_row,
        )
    }

    /// `pvc move` sends the files from the container, and then counts all rows, which fills the buffer pool.
    pub fn ensure_move_fits(self) -> Result<(), MemoryShortage> {
        self.ensure_room(
            ClientProgram::PhysicalCopy,
            SMALL_CLIENT_BYTES + RESERVE_BYTES,
        )?;
        self.ensure_server_survives(ClientProgram::Dump, true)
    }

    /// Judges by the likely number of new pages, whereas [`Self::used_after`] takes the highest.
    fn does_pool_outgrow_limit(self, program: ClientProgram) -> bool {
        let filled = self.pool_size.saturating_sub(self.unfilled_pool);
        let growth = self.unfilled_pool.min(match program {
            ClientProgram::Dump => self
                .dumped_bytes
                .min(self.data_on_disk.saturating_sub(filled)),
            ClientProgram::PhysicalCopy => 0,
            ClientProgram::Load { total_bytes, .. } => total_bytes + total_bytes / 2,
        });
        // The free pages of dropped tables are in `used` already, so a pool that suits the limit is
        // trusted, unless a kill would erase the data.
        let is_trusted =
            self.pool_size + BASE_MEMORY_BYTES <= self.limit && !self.loses_data_with_pod;
        !is_trusted
            && growth > ORDINARY_STATEMENT_BYTES
            && self.used + growth + RESERVE_BYTES > self.limit
    }

    /// Fails if what the program is likely to take does not fit. A server keeps six copies of a
    /// statement, and needs two more when a backup or a client next reads that row.
    pub fn ensure_server_survives(
        self,
        program: ClientProgram,
        is_in_container: bool,
    ) -> Result<(), MemoryShortage> {
        let need = match program {
            ClientProgram::PhysicalCopy if is_in_container => SMALL_COPY_BYTES + RESERVE_BYTES,
            ClientProgram::Load {
                largest_statement_bytes: bytes @ ORDINARY_STATEMENT_BYTES..,
                ..
            } => {
                RESERVE_BYTES
                    + self.logging_need(bytes)
                    + bytes * if is_in_container { 9 } else { 8 }
            }
            // The server keeps two copies of the largest row, and probes must still fit beside them.
            ClientProgram::Dump
                if is_in_container || self.largest_possible_row >= ORDINARY_STATEMENT_BYTES =>
            {
                SMALL_CLIENT_BYTES + 2 * self.largest_possible_row.min(LARGEST_EXPECTED_ROW_BYTES)
            }
            _ if self.does_pool_outgrow_limit(program) => SMALL_CLIENT_BYTES,
            _ => return Ok(()),
        };
        self.ensure_room(program, need)
    }

    fn ensure_room(self, program: ClientProgram, need: u64) -> Result<(), MemoryShortage> {
        let is_pool_too_large = self.does_pool_outgrow_limit(program);
        let used = self.used_after(program);
        if used + need <= self.limit && !is_pool_too_large {
            return Ok(());
        }
        let advised_room = if program == ClientProgram::Dump {
            2 * need
        } else {
            self.generous_need(program)
        };
        Err(MemoryShortage {
            is_pool_too_large,
            limit: self.limit,
            loses_data_with_pod: self.loses_data_with_pod,
            required: used + RESERVE_BYTES + advised_room,
        })
    }
}

#[cfg(test)]
mod tests;
