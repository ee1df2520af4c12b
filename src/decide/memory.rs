//! Whether a program fits beside the server. They share the memory limit of the container, at which
//! the kernel kills the server.

const MIB: u64 = 1 << 20;
/// For the code of the programs, the kernel's own needs, and what clients do meanwhile.
const RESERVE_BYTES: u64 = 24 * MIB;
/// A client with statements of the usual size, and its compressor.
const SMALL_CLIENT_BYTES: u64 = 16 * MIB;
/// Servers that accept larger rows rarely have them.
const LARGEST_EXPECTED_ROW_BYTES: u64 = 64 * MIB;
/// Up to this size, a statement costs a server no more than its daily work.
pub const ORDINARY_STATEMENT_BYTES: u64 = 4 * MIB;
/// `mariadb-backup` and its compressor, for a small database.
const SMALL_COPY_BYTES: u64 = 40 * MIB;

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
    pub data_on_disk: u64,
    /// Measured, or estimated from the types and sizes of the tables.
    pub largest_possible_row: u64,
    /// Whether it has a binary log, or is a member of Galera.
    pub logs_changes: bool,
    pub loses_data_with_pod: bool,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server could be OOMKilled at its memory limit of {}Mi: {}", .limit / MIB, self.advice())]
pub struct MemoryShortage {
    limit: u64,
    required: u64,
    loses_data_with_pod: bool,
}

impl MemoryShortage {
    fn advice(&self) -> String {
        if self.loses_data_with_pod {
            return "lower innodb_buffer_pool_size with SET GLOBAL, because a new limit would delete the pod with its data".to_owned();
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
                ClientProgram::PhysicalCopy => 3 * SMALL_COPY_BYTES,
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
    pub const fn can_measure_rows(self) -> bool {
        self.used + RESERVE_BYTES <= self.limit
    }

    /// The size at which a dump in the container is to fail. The rest is for the server's copies of a row.
    pub fn dump_allowance(self) -> u64 {
        (self.free_for(ClientProgram::Dump) / 2).max(SMALL_CLIENT_BYTES)
    }

    /// `pvc move` sends the files from the container, and then counts all rows, which fills the buffer pool.
    pub fn ensure_move_fits(self) -> Result<(), MemoryShortage> {
        self.ensure_server_survives(ClientProgram::PhysicalCopy, true)?;
        self.ensure_server_survives(ClientProgram::Dump, true)
    }

    /// Fails if what the program is likely to take does not fit. A server holds six copies of a statement.
    pub fn ensure_server_survives(
        self,
        program: ClientProgram,
        is_in_container: bool,
    ) -> Result<(), MemoryShortage> {
        let need = match program {
            ClientProgram::PhysicalCopy if is_in_container => SMALL_COPY_BYTES,
            ClientProgram::Load {
                largest_statement_bytes: bytes @ ORDINARY_STATEMENT_BYTES..,
                ..
            } => {
                RESERVE_BYTES
                    + self.logging_need(bytes)
                    + bytes * if is_in_container { 9 } else { 6 }
            }
            // The server keeps two copies of the largest row, and probes must still fit beside them.
            ClientProgram::Dump
                if is_in_container || self.largest_possible_row >= ORDINARY_STATEMENT_BYTES =>
            {
                SMALL_CLIENT_BYTES + 2 * self.largest_possible_row.min(LARGEST_EXPECTED_ROW_BYTES)
            }
            _ => return Ok(()),
        };
        let used = self.used_after(program);
        if used + need <= self.limit {
            return Ok(());
        }
        Err(MemoryShortage {
            limit: self.limit,
            loses_data_with_pod: self.loses_data_with_pod,
            required: used + RESERVE_BYTES + self.generous_need(program),
        })
    }
}

#[cfg(test)]
mod tests;
