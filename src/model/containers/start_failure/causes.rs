//! The known causes of a failed start. `status`, waits, the timeline and `repair` share this table.

use serde::{Deserialize, Serialize};

use Recurrence::{Certain, Likely, Possible};

pub struct CauseEntry {
    /// Lines of a log; `*` matches any text. Notes never match, and warnings only if the pattern
    /// says so.
    pub(super) patterns: &'static [&'static str],
    /// `LINE` stands for the log line.
    pub(super) explanation: &'static str,
    /// One sentence without a final period.
    pub advice: &'static str,
    /// The code of the rule that explains more.
    pub code: &'static str,
    pub recurrence: Recurrence,
    pub cure: Cure,
}

/// Whether the next start fails in the same way, if the user corrects nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recurrence {
    Certain,
    /// Unless an operation or a state transfer replaces the data meanwhile.
    Likely,
    Possible,
}

/// What has to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cure {
    /// The user has to follow the advice.
    Manual,
    GaleraRecovery,
    Option,
    BufferPool,
    ProgramName,
    WritablePath,
    Owner,
    OtherImage,
    NewerImage,
    /// The image of the running Galera members.
    ImageOfOthers,
    /// The image that has written the redo log has to recover it.
    EarlierImage,
    Files(FileRepair),
    /// InnoDB's files cannot be repaired, but only read as far as possible.
    Salvage,
}

/// The files of a data directory that a repair changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FileRepair {
    AriaLog,
    CrashedTables,
    TcLog,
    BinaryLog,
    ReplicationIndex,
    PreparedTransactions,
    MissingSystemTables,
    HealthcheckAccount,
    /// All files of a first start that has not created any table of a user.
    FirstStart,
}

macro_rules! causes {
    ($($name:ident { $($field:tt)+ })+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum LoggedFailureCause { $($name),+ }

        impl LoggedFailureCause {
            pub const ALL: &[Self] = &[$(Self::$name),+];

            #[must_use]
            pub const fn entry(self) -> CauseEntry {
                match self { $(Self::$name => CauseEntry { $($field)+ }),+ }
            }
        }
    };
}

impl LoggedFailureCause {
    #[must_use]
    pub fn is_permanent(self) -> bool {
        self.entry().recurrence == Certain
    }

    /// Whether a Galera member has found no cluster to join.
    #[must_use]
    pub(crate) fn is_missing_galera_cluster(self) -> bool {
        self == Self::PeersNotResolved || matches!(self.entry().cure, Cure::GaleraRecovery)
    }
}

// The first cause with a match wins, so each stands before its consequences.
causes! {
    DiskFull {
        patterns: &[
            "No space left on device",
            "Errcode: 28",
            "failed with error 28",
            "error number 28",
            "Disk quota exceeded",
            "[Warning]*Disk is full writing",
        ],
        explanation: "its volume is full",
        advice: "Expand the PersistentVolumeClaim, or purge binary logs",
        code: "MDB171", recurrence: Likely, cure: Cure::Manual,
    }
    RestoreIncomplete {
        patterns: &["ddl_recovery.log' (Errcode: 21", "ibtmp1' is not a regular file"],
        explanation: "a physical restore has not finished replacing its data",
        advice: "Resume that restore, or repeat it if you gave it up",
        code: "MDB199", recurrence: Certain, cure: Cure::Manual,
    }
    // Recognized by the position of an error in the log.
    InitScriptFailed {
        patterns: &[],
        explanation: "an initialization script failed (LINE)",
        advice: "Correct the script; the next start does not run it again",
        code: "MDB169", recurrence: Likely, cure: Cure::Manual,
    }
    WrongArchitecture {
        patterns: &["exec format error"],
        explanation: "the node cannot execute its program (LINE)",
        advice: "Use an image for the CPU architecture of the node",
        code: "MDB170", recurrence: Certain, cure: Cure::OtherImage,
    }
    PathReadOnly {
        patterns: &["Read-only file system", "Errcode: 30"],
        explanation: "a path that it writes to is read-only (LINE)",
        advice: "Mount an emptyDir at this path; if it is on a volume, check that volume and its node",
        code: "MDB165", recurrence: Certain, cure: Cure::WritablePath,
    }
    DataNotWritable {
        patterns: &[
            "chown: *Operation not permitted",
            "chown: *Permission denied",
            "mkdir: cannot create directory*Permission denied",
            "Can't create/write to file*Errcode: 13",
            "Can't change dir to*Errcode: 13",
            "does not have the access rights to the directory",
            "must be writable",
            "File '*aria_log*Errcode: 13",
            "File '*.index'*Errcode: 13",
            "Can't * file' when trying to use aria control file",
            "InnoDB: Operating system error number 13",
            "find: *Permission denied",
        ],
        explanation: "no permission to write its data directory (LINE)",
        advice: "The files must belong to the user that the container runs as",
        code: "MDB165", recurrence: Certain, cure: Cure::Owner,
    }
    ConfigUnreadable {
        patterns: &[
            "Could not open required defaults file",
            "Found option without preceding group in config file",
            "Fatal error in defaults handling",
            "Can't read dir of '",
        ],
        explanation: "it cannot read its configuration (LINE)",
        advice: "Correct the option file or its mount",
        code: "MDB167", recurrence: Certain, cure: Cure::Option,
    }
    NoRootPassword {
        patterns: &["password option is not specified"],
        explanation: "the data directory is empty and no root password is set",
        advice: "If this is a new database, set MARIADB_ROOT_PASSWORD; if not, find out why the volume is empty",
        code: "MDB168", recurrence: Certain, cure: Cure::Manual,
    }
    DataDirInUse {
        patterns: &[
            "Unable to lock ./ibdata1 error: 11",
            "Can't lock aria control file",
            "file is probably in use by another process",
        ],
        explanation: "another server uses the same data directory",
        advice: "Find the other pod that mounts this volume; do not remove the lock",
        code: "MDB172", recurrence: Possible, cure: Cure::Manual,
    }
    PortInUse {
        patterns: &["Address already in use"],
        explanation: "its port is in use by another process",
        advice: "Stop that process or change the port",
        code: "MDB173", recurrence: Possible, cure: Cure::Manual,
    }
    NoMemory {
        patterns: &[
            "Cannot allocate memory for the buffer pool",
            "Cannot map innodb_buffer_pool_size",
            "Out of memory (Needed",
        ],
        explanation: "not enough memory for its buffer pool",
        advice: "Lower innodb_buffer_pool_size or raise the memory limit",
        code: "MDB174", recurrence: Likely, cure: Cure::BufferPool,
    }
    BufferPoolTooSmall {
        patterns: &["requires innodb_buffer_pool_size", "innodb_buffer_pool_size must be"],
        explanation: "its buffer pool is too small (LINE)",
        advice: "Raise or remove innodb_buffer_pool_size",
        code: "MDB166", recurrence: Certain, cure: Cure::BufferPool,
    }
    UpgradeAfterCrash {
        patterns: &["Upgrade after a crash is not supported"],
        explanation: "the previous version was not shut down cleanly before the upgrade",
        advice: "Start the previous image, shut it down cleanly, then upgrade",
        code: "MDB176", recurrence: Certain, cure: Cure::EarlierImage,
    }
    DataOfNewerVersion {
        patterns: &[
            "Unsupported redo log format",
            "has been removed on upgrade to MariaDB 11.0 or later",
            "Downgrade*is not supported",
        ],
        explanation: "its data was written by a newer version of MariaDB",
        advice: "Use the newer image again: a downgrade is not possible",
        code: "MDB177", recurrence: Certain, cure: Cure::NewerImage,
    }
    AriaLogDamaged {
        patterns: &[
            "Aria recovery failed",
            "Aria engine: log data error",
            "Aria engine: log initialization failed",
            "Aria engine: *phase failed",
            "when trying to use aria control file",
            "Cannot find checkpoint record at LSN",
        ],
        explanation: "its Aria log is damaged (LINE)",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB178", recurrence: Likely, cure: Cure::Files(FileRepair::AriaLog),
    }
    DataCorrupt {
        patterns: &[
            "should be [page id:",
            "Database page corruption",
            "is corrupted",
            "Data structure corruption",
            "Invalid log header checksum",
            "Missing FILE_CHECKPOINT",
            "ib_logfile0 was not found",
            "ib_logfile0 is empty",
            "Inconsistent tablespace ID",
            "of a different size 0 pages",
            "InnoDB: Tablespace * was not found at",
            "Failed to open the undo tablespace",
            "No valid checkpoint",
            "InnoDB: Missing FILE_",
            "Missing MLOG_CHECKPOINT",
            "Header page consists of zero bytes",
            "InnoDB: *ibdata1' was not found",
            "InnoDB: *is too small",
            "InnoDB: Assertion failure",
            "InnoDB: redo log file*exists",
        ],
        explanation: "its database files are corrupted (LINE)",
        advice: "Keep the volume, and do not delete the redo log",
        code: "MDB178", recurrence: Likely, cure: Cure::Salvage,
    }
    // Options of a missing plugin are unknown as well. A missing plugin alone does not prevent a start.
    LibraryMissing {
        patterns: &[
            "wsrep_load(): dlopen()",
            "Can't open shared library '",
            "Couldn't load plugins from '",
        ],
        explanation: "a plugin or the Galera provider cannot be loaded (LINE)",
        advice: "Correct the path, or use an image that contains the library",
        code: "MDB175", recurrence: Likely, cure: Cure::Manual,
    }
    UnknownSetting {
        patterns: &[
            "unknown variable '",
            "unknown option '",
            "ambiguous option '",
            "Error while setting value '",
            "option '*requires an argument",
            "Unknown suffix '",
            "Unknown collation: '",
            "Character set '*is not a compiled character set",
            "Illegal or unknown default time zone '",
        ],
        explanation: "LINE",
        advice: "Correct or remove this setting, or use a server version that supports it",
        code: "MDB166", recurrence: Certain, cure: Cure::Option,
    }
    Certificate {
        patterns: &["SSL error: Unable to get", "Failed to setup SSL"],
        explanation: "it cannot use its TLS certificate (LINE)",
        advice: "Correct the certificate, the key or the CA in their Secret",
        code: "MDB159", recurrence: Likely, cure: Cure::Manual,
    }
    PreparedTransactions {
        patterns: &["Found * prepared transactions!"],
        explanation: "the log of the commits that a crash interrupted is missing",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB157", recurrence: Likely, cure: Cure::Files(FileRepair::PreparedTransactions),
    }
    BinaryLogDamaged {
        patterns: &[
            "Failed to open log (file *bin",
            "reading the header from the binary log",
            "Binlog has bad magic number",
            "Error reading binlog GTID state",
            "] Could not open log file",
            "not found in binlog index, needed for recovery",
            "MYSQL_BIN_LOG::open_index_file failed",
        ],
        explanation: "a binary log or its index is damaged (LINE)",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB157", recurrence: Likely, cure: Cure::Files(FileRepair::BinaryLog),
    }
    // Its last pattern also follows each error of the binary log.
    TcLogDamaged {
        patterns: &["Bad magic header in tc log", "Can't init tc log"],
        explanation: "its file tc.log is damaged (LINE)",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB157", recurrence: Likely, cure: Cure::Files(FileRepair::TcLog),
    }
    SystemTablesMissing {
        patterns: &["Can't open and lock privilege tables: Table '*' doesn't exist"],
        explanation: "its system tables are incomplete, as after an interrupted first start (LINE)",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB158", recurrence: Likely, cure: Cure::Files(FileRepair::MissingSystemTables),
    }
    SystemTablesDamaged {
        patterns: &["Fatal error: Can't open and lock privilege tables"],
        explanation: "a system table is damaged (LINE)",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB178", recurrence: Likely, cure: Cure::Files(FileRepair::CrashedTables),
    }
    ReplicationIndexDamaged {
        patterns: &[
            "to master_info failed",
            "Failed to initialize multi master structures",
            "Reading of all Master_info entries failed",
        ],
        explanation: "its file multi-master.info is damaged (LINE)",
        advice: "Delete no file: a repair keeps a copy of all that it changes",
        code: "MDB157", recurrence: Likely, cure: Cure::Files(FileRepair::ReplicationIndex),
    }
    BootstrapRefused {
        patterns: &["It may not be safe to bootstrap the cluster from this node"],
        explanation: "it is configured to bootstrap the cluster, but other members may have newer data",
        advice: "Do not edit grastate.dat: `galera recover` finds the right member to bootstrap",
        code: "MDB179", recurrence: Likely, cure: Cure::GaleraRecovery,
    }
    OnlyArbitratorIsPrimary {
        patterns: &["Group requested repl_proto_ver: 127,"],
        explanation: "the primary component consists only of an arbitrator (garbd), which has no data",
        advice: "Stop the arbitrator, run `galera recover`, and start the arbitrator again",
        code: "MDB183", recurrence: Possible, cure: Cure::GaleraRecovery,
    }
    ProtocolTooOld {
        patterns: &["Group requested *_proto_ver: *max supported by this node"],
        explanation: "the running members use a newer Galera protocol than its image supports",
        advice: "Give it the image of those members",
        code: "MDB195", recurrence: Certain, cure: Cure::ImageOfOthers,
    }
    NodeAddressNotResolved {
        patterns: &["[Warning]*Failed to open IST listener*Host not found"],
        explanation: "its own host name (wsrep_node_address) is not in DNS",
        advice: "Set wsrep_node_address to the pod's IP address, or set publishNotReadyAddresses: true on the headless Service \
             and wait until the name resolves before the server starts",
        code: "MDB180", recurrence: Likely, cure: Cure::Manual,
    }
    PeersNotResolved {
        patterns: &["No address to connect"],
        explanation: "no host name in wsrep_cluster_address is in DNS",
        advice: "If that lasts, check the names, and that the headless Service has publishNotReadyAddresses: true",
        code: "MDB180", recurrence: Possible, cure: Cure::Manual,
    }
    // Only the donor's log shows this.
    SstLoginRejected {
        patterns: &[],
        explanation: "the donor rejects the login of the SST account",
        advice: "Correct wsrep_sst_auth, or create that account on a running member",
        code: "MDB181", recurrence: Likely, cure: Cure::Manual,
    }
    // Only the donor's log shows this.
    SstFileUnwritable {
        patterns: &[],
        explanation: "the state transfer (SST) cannot replace one of its files (LINE)",
        advice: "`rebuild` deletes that file, and copies the data again",
        code: "MDB182", recurrence: Likely, cure: Cure::Manual,
    }
    SstFailed {
        patterns: &[
            "Will never receive state",
            "failed mariadb-backup/SST on donor",
            "Application state transfer failed",
            "previous SST script still running",
            "SST request callback failed",
        ],
        explanation: "the state transfer (SST) to it failed (LINE)",
        advice: "The log of the donor may have the reason",
        code: "MDB182", recurrence: Likely, cure: Cure::Manual,
    }
    NoPrimaryComponent {
        patterns: &["failed to reach primary view"],
        explanation: "it found no primary component to join",
        advice: "If no member is in a primary component, run `galera recover`",
        code: "MDB183", recurrence: Possible, cure: Cure::GaleraRecovery,
    }
    ProgramMissing {
        patterns: &["mysql*: not found", "mysql*: command not found"],
        explanation: "its start command calls a program that the image lacks (LINE)",
        advice: "From MariaDB 11 on, the programs are called mariadb, mariadbd, mariadb-admin and so on",
        code: "MDB167", recurrence: Likely, cure: Cure::ProgramName,
    }
}
