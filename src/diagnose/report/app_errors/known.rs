//! The errors that applications get most often, and their usual causes.

/// What can be checked on a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// All that `status` finds, also about clients, Services and locks.
    Status,
    Passwords,
    Account,
    Database,
    Table,
    Privileges,
    Connections,
    Locks,
    Conflicts,
    Deadlocks,
    Programs,
    Parsing,
    PacketLimit,
    DroppedPackets,
    Timeouts,
    Restart,
    ColumnLength,
    StrictMode,
    CharacterSets,
    Collations,
    TimeZones,
    Replica,
    /// A variable of the server, and the value that ends the error.
    Setting(&'static str, &'static str),
    /// An application that crashes, although nothing is wrong with its connection.
    Clients,
    Jobs,
}

#[derive(Debug, PartialEq, Eq)]
pub struct AppError {
    /// The first one is its code.
    pub numbers: &'static [u32],
    pub message: &'static str,
    /// What drivers print for it, in lower case, separated by `|`.
    pub(super) phrases: &'static str,
    pub meaning: &'static str,
    /// A title, and a path relative to `docs/runbooks`.
    pub page: (&'static str, &'static str),
    pub causes: &'static [Cause],
}

impl AppError {
    /// What is checked on a cluster. Without a known cause, that is all of it.
    #[must_use]
    pub const fn causes_to_check(&self) -> &'static [Cause] {
        if self.causes.is_empty() {
            ALL_OF_A_CLUSTER
        } else {
            self.causes
        }
    }
}

const CANNOT_CONNECT: (&str, &str) = (
    "Cannot connect",
    "access-denied.md#the-application-cannot-connect",
);
const HANGS: (&str, &str) = ("The application hangs", "application-hangs.md");
const FAILING: (&str, &str) = ("Slow or failing", "slow.md");

const fn general(
    message: &'static str,
    meaning: &'static str,
    causes: &'static [Cause],
) -> AppError {
    AppError {
        numbers: &[],
        message,
        phrases: "",
        meaning,
        page: FAILING,
        causes,
    }
}

const ALL_OF_A_CLUSTER: &[Cause] = &[Cause::Status, Cause::Passwords, Cause::Clients, Cause::Jobs];

pub(super) const OF_APPLICATION: AppError = general(
    "the server rejects a statement",
    "The application has to change: its statement, its values or its schema. After an upgrade of the application, check that its migrations have run.",
    &[],
);
pub(super) const OF_SERVER: AppError = general(
    "the server cannot do the work",
    "The server has to change: its files, its limits or its settings. `logs NAME` shows what it has logged at that time.",
    &[Cause::Status],
);
pub(super) const UNKNOWN: AppError = general(
    "",
    "The text is no known error of MariaDB or of a driver, so the server, its clients and its Jobs were checked.",
    ALL_OF_A_CLUSTER,
);

/// The first row with a phrase of the text counts.
pub(super) const APP_ERRORS: &[AppError] = {
    use Cause::{
        Account, CharacterSets, Collations, ColumnLength, Conflicts, Connections, Database,
        Deadlocks, DroppedPackets, Locks, PacketLimit, Parsing, Passwords, Privileges, Programs,
        Replica, Restart, Setting, Status, StrictMode, Table, TimeZones, Timeouts,
    };
    &[
        AppError {
            numbers: &[1062, 1451, 1452, 1048],
            message: "Duplicate entry, or another broken constraint",
            phrases: "duplicate entry '|a foreign key constraint fails|' cannot be null",
            meaning: "The row breaks a rule of its table: a unique key, a foreign key or NOT NULL. The application has to change, or the rows that it sends.",
            page: FAILING,
            causes: &[],
        },
        AppError {
            numbers: &[1457],
            message: "Failed to load routine, or Trigger … has an error in its body",
            phrases: "failed to load routine|has an error in its body",
            meaning: "The server cannot parse a stored program. After an upgrade, it usually has a name that is now a reserved word.",
            page: FAILING,
            causes: &[Parsing],
        },
        AppError {
            numbers: &[1064, 1054, 1050],
            message: "You have an error in your SQL syntax, or Unknown column",
            phrases: "error in your sql syntax|unknown column '|' already exists",
            meaning: "The statement does not fit the schema or this version. What sends it has to change. With an application, its migrations have often not run to their end, or it is set up for MySQL.",
            page: FAILING,
            causes: &[],
        },
        AppError {
            numbers: &[1005],
            message: "Can't create table",
            phrases: "constraint is incorrectly formed",
            meaning: "With errno 150 or 121, the migration has to change: a foreign key differs from its target in type, sign or collation, or its name is taken. Any other errno is about the server's files.",
            page: FAILING,
            causes: &[],
        },
        AppError {
            numbers: &[1317, 1969],
            message: "Query execution was interrupted",
            phrases: "query execution was interrupted|query was interrupted",
            meaning: "The statement ran longer than max_statement_time, or KILL has ended it. Drivers send that after a time-out of their own. `top NAME --since 1h` shows what was slow.",
            page: FAILING,
            causes: &[Status],
        },
        AppError {
            numbers: &[1226, 1203],
            message: "User … has exceeded the 'max_user_connections' resource",
            phrases: "has exceeded the '|more than 'max_user_connections'",
            meaning: "The account has a limit of its own; mariadb-operator gives each one 10 or 20 connections. `password check NAME --client KIND/NAME` prints the command that raises it.",
            page: HANGS,
            causes: &[Status],
        },
        AppError {
            numbers: &[3159, 2026],
            message: "TLS/SSL error",
            phrases: "insecure transport|tls/ssl error|ssl connection error|ssl is required|does not support ssl|does not support secure conn|server does not support tls",
            meaning: "Client and server disagree on TLS: one requires it and the other has none, or the client does not trust the certificate. Clients of 11.4 and later require it by default.",
            page: CANNOT_CONNECT,
            causes: &[Status],
        },
        AppError {
            numbers: &[1129],
            message: "Host … is blocked because of many connection errors",
            phrases: "blocked because of many connection errors",
            meaning: "More than max_connect_errors connections from this address have ended without a login, as those of a TCP probe do. `FLUSH HOSTS` ends the block.",
            page: CANNOT_CONNECT,
            causes: &[Status],
        },
        AppError {
            numbers: &[1227],
            message: "Access denied; you need … privilege(s) for this operation",
            phrases: "access denied; you need",
            meaning: "Only an administrator may run this statement. Often it names another DEFINER, or sets a global variable. Change the application, or run that step as root.",
            page: FAILING,
            causes: &[],
        },
        AppError {
            numbers: &[1044],
            message: "Access denied for user … to database",
            phrases: "' to database '",
            meaning: "The login has worked, but the account has no privilege on this database. The server says the same if the database does not exist.",
            page: CANNOT_CONNECT,
            causes: &[Database, Privileges],
        },
        AppError {
            numbers: &[1142, 1143, 1370],
            message: "… command denied to user",
            phrases: "command denied to user",
            meaning: "The account lacks the privilege for this kind of statement. That often shows at a migration, which creates or alters tables.",
            page: FAILING,
            causes: &[Privileges],
        },
        AppError {
            numbers: &[1045, 1698, 1130],
            message: "Access denied for user",
            phrases: "access denied for user|not allowed to connect",
            meaning: "The server has no account for this user and host, or another password. A changed Secret does not change the server's password. \
`password check NAME --client KIND/NAME` checks one application.",
            page: ("Access denied", "access-denied.md"),
            causes: &[Status, Passwords, Account],
        },
        AppError {
            numbers: &[1049],
            message: "Unknown database",
            phrases: "unknown database",
            meaning: "The server has no database of this name. An image creates the database of its variables only at the first start.",
            page: CANNOT_CONNECT,
            causes: &[Status, Database],
        },
        AppError {
            numbers: &[1040],
            message: "Too many connections",
            phrases: "too many connections",
            meaning: "All connections that max_connections allows are in use: clients pile up behind a lock, or their pools are too large.",
            page: HANGS,
            causes: &[Status, Connections],
        },
        AppError {
            numbers: &[1205],
            message: "Lock wait timeout exceeded",
            phrases: "lock wait timeout|waiting for table metadata lock",
            meaning: "Another session has held a row or a table for too long, usually in a transaction that it has left open.",
            page: HANGS,
            causes: &[Status, Locks],
        },
        AppError {
            numbers: &[1213],
            message: "Deadlock found",
            phrases: "deadlock found",
            meaning: "Two transactions have waited for each other, or have written the same row on two Galera members. The application must repeat its transaction.",
            page: FAILING,
            causes: &[Conflicts, Deadlocks],
        },
        AppError {
            numbers: &[1020],
            message: "Record has changed since last read",
            phrases: "record has changed since last read",
            meaning: "Since 11.6.2, a transaction fails if it changes a row that another one has changed since its start. The application must repeat it, or the server must behave as earlier versions did.",
            page: FAILING,
            causes: &[Setting("innodb_snapshot_isolation", "OFF")],
        },
        AppError {
            numbers: &[1792],
            message: "Cannot execute statement in a READ ONLY transaction",
            phrases: "in a read only transaction",
            meaning: "The session has been declared read-only, usually by the application or its pool of connections.",
            page: FAILING,
            causes: &[Setting("tx_read_only", "OFF")],
        },
        AppError {
            numbers: &[1449, 1446],
            message: "The user specified as a definer … does not exist",
            phrases: "specified as a definer",
            meaning: "A view, trigger or routine runs as an account that this server lacks. That usually follows an import.",
            page: FAILING,
            causes: &[Programs],
        },
        AppError {
            numbers: &[1419, 1418],
            message: "You do not have the SUPER privilege and binary logging is enabled",
            phrases: "log_bin_trust_function_creators",
            meaning: "With binary logs, only an administrator may create triggers and functions.",
            page: ("To the second", "../backup.md#to-the-second"),
            causes: &[Setting("log_bin_trust_function_creators", "ON")],
        },
        AppError {
            numbers: &[1153, 2020],
            message: "Got a packet bigger than 'max_allowed_packet'",
            phrases: "max_allowed_packet|maxallowedpacket|packet for query is too large",
            meaning: "A statement or a row is larger than max_allowed_packet. Some drivers have a limit of their own, too.",
            page: FAILING,
            causes: &[PacketLimit],
        },
        AppError {
            numbers: &[1366],
            message: "Incorrect string value",
            phrases: "incorrect string value",
            meaning: "A character, such as an emoji, does not fit the character set of the column. If the column has utf8mb4, set that in the application's connection.",
            page: FAILING,
            causes: &[CharacterSets],
        },
        AppError {
            numbers: &[1364, 1406, 1292, 1265, 1264],
            message: "Field … doesn't have a default value, or a value does not fit",
            phrases: "have a default value|data too long|data truncated|out of range value|incorrect integer value|incorrect decimal value|incorrect date",
            meaning: "The statement omits a value, or has one that does not fit its column. A strict sql_mode rejects that; an old application may expect the server to adjust it.",
            page: FAILING,
            causes: &[ColumnLength, StrictMode],
        },
        AppError {
            numbers: &[1267, 1270, 1271],
            message: "Illegal mix of collations",
            phrases: "illegal mix of collations",
            meaning: "The statement compares texts with different sort rules: tables from before and after an upgrade or an import, or a routine's variable and a column.",
            page: FAILING,
            causes: &[Programs, Collations],
        },
        AppError {
            numbers: &[1298],
            message: "Unknown or incorrect time zone",
            phrases: "incorrect time zone|time zone definitions",
            meaning: "The name is misspelt, or the server's time zone tables are empty. Then CONVERT_TZ also returns NULL, without an error.",
            page: FAILING,
            causes: &[TimeZones],
        },
        AppError {
            numbers: &[1273],
            message: "Unknown collation",
            phrases: "unknown collation",
            meaning: "The statement names a collation of MySQL or of a later version. For a dump, `restore --map-collations` takes the nearest one. Otherwise change the application's setting.",
            page: (
                "Dumps from other hosts",
                "../restore.md#dumps-from-other-hosts",
            ),
            causes: &[],
        },
        AppError {
            numbers: &[1047],
            message: "WSREP has not yet prepared node for application use",
            phrases: "not yet prepared node",
            meaning: "This Galera member is in no primary component, or is still joining.",
            page: ("Galera outage", "galera-outage.md"),
            causes: &[Status],
        },
        AppError {
            numbers: &[1290],
            message: "… running with the --read-only option",
            phrases: "--read-only|--read_only",
            meaning: "The application writes to a replica, or the primary is read-only.",
            page: ("Wrong roles", "primary.md#the-roles-are-wrong"),
            causes: &[Status, Replica],
        },
        AppError {
            numbers: &[1290],
            message: "… running with another option",
            phrases: "so it cannot execute this statement",
            meaning: "The option that the text names forbids this statement. With --secure-file-priv, use LOAD DATA LOCAL, or the folder that it allows.",
            page: FAILING,
            causes: &[],
        },
        AppError {
            numbers: &[1114, 1021],
            message: "The table … is full",
            phrases: "' is full|no space left|disk full",
            meaning: "The volume is full, or the place for temporary tables.",
            page: ("Disk full", "disk-full.md"),
            causes: &[Status],
        },
        AppError {
            numbers: &[1194, 1195, 1558],
            message: "Table … is marked as crashed",
            phrases: "marked as crashed|mariadb-upgrade|mysql_upgrade",
            meaning: "A MyISAM or Aria table was not closed properly, or the system tables are those of an earlier version. `repair` cures both.",
            page: ("Repair", "does-not-start.md"),
            causes: &[Status],
        },
        AppError {
            numbers: &[1932],
            message: "Table … doesn't exist in engine",
            phrases: "doesn't exist in engine",
            meaning: "The table is defined, but InnoDB lacks its file or its entry, as after files were copied or removed by hand. Restore it from a backup.",
            page: ("Restore", "../restore.md#undo-a-mistake"),
            causes: &[Status],
        },
        AppError {
            numbers: &[1146],
            message: "Table … doesn't exist",
            phrases: "' doesn't exist",
            meaning: "The table was dropped, the application's migrations have not run, or its name has another case, which counts on Linux.",
            page: ("Restore", "../restore.md#undo-a-mistake"),
            causes: &[Status, Table],
        },
        AppError {
            numbers: &[2002, 2003, 2005],
            message: "Can't connect to server",
            phrases: "can't connect to|connection refused|econnrefused|enotfound|getaddrinfo|no such host|unknown server host|error establishing a database connection|socket fail to connect\
|i/o timeout|etimedout|can't reach database server|unable to connect to any|unknownhostexception|connection is not available|has not received any packets",
            meaning: "The client does not reach a server: it is down, the host or the port is wrong, or a Service or a NetworkPolicy is in the way.",
            page: CANNOT_CONNECT,
            causes: &[Status],
        },
        AppError {
            numbers: &[2006, 2013, 1927],
            message: "Server has gone away",
            phrases: "gone away|lost connection|connection lost|protocol_connection_lost|communications link failure|invalid connection|bad connection|econnreset|broken pipe|connection reset|connection was killed",
            meaning: "The connection has ended. The server does that after a statement that is too large, or when a connection is idle for too long. Or it has restarted.",
            page: FAILING,
            causes: &[Status, DroppedPackets, Timeouts, Restart],
        },
    ]
};

/// The table of `docs/runbooks/README.md`.
#[must_use]
pub fn app_errors_table() -> String {
    let mut errors = Vec::from_iter(APP_ERRORS);
    errors.sort_by_key(|error| error.numbers[0]);
    let rows = errors.iter().map(|error| {
        let numbers = Vec::from_iter(error.numbers.iter().map(u32::to_string)).join(", ");
        format!(
            "| {numbers} | `{}` | [{}]({}) |\n",
            error.message, error.page.0, error.page.1
        )
    });
    format!(
        "| error | your application says | see |\n|---|---|---|\n{}",
        String::from_iter(rows)
    )
}
