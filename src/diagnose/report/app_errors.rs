//! The errors that applications get from a server, and their usual causes.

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
}

#[derive(Debug, PartialEq, Eq)]
pub struct AppError {
    /// The first one is its code.
    pub numbers: &'static [u32],
    pub message: &'static str,
    /// What drivers print for it, in lower case, separated by `|`.
    phrases: &'static str,
    pub meaning: &'static str,
    /// A title, and a path relative to `docs/runbooks`.
    pub page: (&'static str, &'static str),
    pub causes: &'static [Cause],
}

const CANNOT_CONNECT: (&str, &str) = (
    "Cannot connect",
    "access-denied.md#the-application-cannot-connect",
);
const HANGS: (&str, &str) = ("The application hangs", "application-hangs.md");
const FAILING: (&str, &str) = ("Slow or failing", "slow.md");

/// The first row with a phrase of the text counts.
const APP_ERRORS: &[AppError] = {
    use Cause::{
        Account, CharacterSets, Collations, ColumnLength, Conflicts, Connections, Database,
        Deadlocks, DroppedPackets, Locks, PacketLimit, Passwords, Privileges, Programs, Replica,
        Restart, Status, StrictMode, Table, TimeZones, Timeouts,
    };
    &[
        AppError {
            numbers: &[1044],
            message: "Access denied for user … to database",
            phrases: "' to database '|er_dbaccess_denied",
            meaning: "The login has worked, but the account has no privilege on this database. The server says the same if the database does not exist.",
            page: CANNOT_CONNECT,
            causes: &[Database, Privileges],
        },
        AppError {
            numbers: &[1142, 1143],
            message: "… command denied to user",
            phrases: "command denied to user|er_tableaccess_denied",
            meaning: "The account lacks the privilege for this kind of statement. That often shows at a migration, which creates or alters tables.",
            page: FAILING,
            causes: &[Privileges],
        },
        AppError {
            numbers: &[1045, 1698],
            message: "Access denied for user",
            phrases: "access denied for user|er_access_denied",
            meaning: "The server has no account for this user and host, or another password. A changed Secret does not change the server's password. \
`password check NAME --client KIND/NAME` checks one application.",
            page: ("Access denied", "access-denied.md"),
            causes: &[Status, Passwords, Account],
        },
        AppError {
            numbers: &[1049],
            message: "Unknown database",
            phrases: "unknown database|er_bad_db",
            meaning: "The server has no database of this name. An image creates the database of its variables only at the first start.",
            page: CANNOT_CONNECT,
            causes: &[Status, Database],
        },
        AppError {
            numbers: &[1040],
            message: "Too many connections",
            phrases: "too many connections|er_con_count",
            meaning: "All connections that max_connections allows are in use: clients pile up behind a lock, or their pools are too large.",
            page: HANGS,
            causes: &[Status, Connections],
        },
        AppError {
            numbers: &[1205],
            message: "Lock wait timeout exceeded",
            phrases: "lock wait timeout|er_lock_wait_timeout|waiting for table metadata lock",
            meaning: "Another session has held a row or a table for too long, usually in a transaction that it has left open.",
            page: HANGS,
            causes: &[Status, Locks],
        },
        AppError {
            numbers: &[1213],
            message: "Deadlock found",
            phrases: "deadlock found|er_lock_deadlock",
            meaning: "Two transactions have waited for each other, or have written the same row on two Galera members. The application must repeat its transaction.",
            page: FAILING,
            causes: &[Conflicts, Deadlocks],
        },
        AppError {
            numbers: &[1449],
            message: "The user specified as a definer … does not exist",
            phrases: "specified as a definer|er_no_such_user",
            meaning: "A view, trigger or routine runs as an account that this server lacks. That usually follows an import.",
            page: FAILING,
            causes: &[Programs],
        },
        AppError {
            numbers: &[1419, 1418],
            message: "You do not have the SUPER privilege and binary logging is enabled",
            phrases: "log_bin_trust_function_creators|er_binlog_create_routine_need_super",
            meaning: "With binary logs, only an administrator may create triggers and functions. `config set NAME log_bin_trust_function_creators=ON` \
allows it again.",
            page: ("To the second", "../backup.md#to-the-second"),
            causes: &[],
        },
        AppError {
            numbers: &[1153, 2020],
            message: "Got a packet bigger than 'max_allowed_packet'",
            phrases: "max_allowed_packet|maxallowedpacket|packet for query is too large|er_net_packet_too_large",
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
            message: "Field … doesn't have a default value",
            phrases: "have a default value|data too long|data truncated|out of range value|incorrect integer value|incorrect decimal value|incorrect date|er_no_default_for_field",
            meaning: "The statement omits a value, or has one that does not fit its column. A strict sql_mode rejects that; an old application may expect the server to adjust it.",
            page: FAILING,
            causes: &[ColumnLength, StrictMode],
        },
        AppError {
            numbers: &[1267, 1270, 1271],
            message: "Illegal mix of collations",
            phrases: "illegal mix of collations|er_cant_aggregate",
            meaning: "The statement compares texts with different sort rules: tables from before and after an upgrade or an import, or a routine's variable and a column.",
            page: FAILING,
            causes: &[Programs, Collations],
        },
        AppError {
            numbers: &[1298],
            message: "Unknown or incorrect time zone",
            phrases: "incorrect time zone|time zone definitions|er_unknown_time_zone",
            meaning: "The name is misspelt, or the server's time zone tables are empty. Then CONVERT_TZ also returns NULL, without an error.",
            page: FAILING,
            causes: &[TimeZones],
        },
        AppError {
            numbers: &[1273],
            message: "Unknown collation",
            phrases: "unknown collation|er_unknown_collation",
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
            numbers: &[1114, 1021],
            message: "The table … is full",
            phrases: "' is full|no space left|disk full|er_record_file_full",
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
            numbers: &[1146],
            message: "Table … doesn't exist",
            phrases: "' doesn't exist|er_no_such_table",
            meaning: "The table was dropped, the application's migrations have not run, or its name has another case, which counts on Linux.",
            page: ("Restore", "../restore.md#undo-a-mistake"),
            causes: &[Status, Table],
        },
        AppError {
            numbers: &[2002, 2003, 2005, 1130],
            message: "Can't connect to server",
            phrases: "can't connect to|connection refused|econnrefused|enotfound|getaddrinfo|no such host|unknown server host|not allowed to connect|error establishing a database connection|socket fail to connect",
            meaning: "The client does not reach a server: it is down, the host or the port is wrong, or a Service or a NetworkPolicy is in the way.",
            page: CANNOT_CONNECT,
            causes: &[Status],
        },
        AppError {
            numbers: &[2006, 2013, 4031],
            message: "Server has gone away",
            phrases: "gone away|lost connection|connection lost|protocol_connection_lost|communications link failure|invalid connection|bad connection|econnreset|broken pipe|connection reset",
            meaning: "The connection has ended. The server does that after a statement that is too large, or when a connection is idle for too long. Or it has restarted.",
            page: FAILING,
            causes: &[Status, DroppedPackets, Timeouts, Restart],
        },
    ]
};

/// An error as a driver has printed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedError {
    pub error: &'static AppError,
    text: String,
}

impl ReportedError {
    /// The words count before a number, which may be that of a connection or a port.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        // Python prints the message with escapes.
        let text = text.replace("\\'", "'").replace("\\\"", "\"");
        let lower = text.to_lowercase();
        let by_phrase = APP_ERRORS.iter().find(|error| {
            error
                .phrases
                .split('|')
                .any(|phrase| lower.contains(phrase))
        });
        let mut numbers = text
            .split(|letter: char| !letter.is_ascii_alphanumeric())
            .filter_map(|word| word.parse().ok());
        let by_number = || {
            numbers.find_map(|number| {
                APP_ERRORS
                    .iter()
                    .find(|error| error.numbers.contains(&number))
            })
        };
        Some(Self {
            error: by_phrase.or_else(by_number)?,
            text,
        })
    }

    /// The number in the text, or else the first of this error.
    #[must_use]
    pub fn number(&self) -> u32 {
        let mut numbers = self.error.numbers.iter().copied();
        numbers
            .find(|number| self.text.contains(&number.to_string()))
            .unwrap_or(self.error.numbers[0])
    }

    /// The column for which a value was too long.
    #[must_use]
    pub fn short_column(&self) -> Option<&str> {
        self.names_after("too long for column ").pop()
    }

    /// The quoted names after `word`, joined by `.` or `@`.
    fn names_after(&self, word: &str) -> Vec<&str> {
        let mut rest = self.text.split_once(word).map_or("", |(_, rest)| rest);
        let mut names = Vec::new();
        while let Some(quote) = rest
            .chars()
            .next()
            .filter(|first| ['\'', '`'].contains(first))
            && let Some((name, after)) = rest[1..].split_once(quote)
        {
            names.push(name);
            rest = after.strip_prefix(['.', '@']).unwrap_or_default();
        }
        names
    }

    #[must_use]
    pub fn user_and_host(&self) -> Option<(&str, &str)> {
        match self.names_after("user ")[..] {
            [user, host] => Some((user, host)),
            _ => None,
        }
    }

    #[must_use]
    pub fn database_and_table(&self) -> Option<(&str, &str)> {
        match (
            &self.names_after("able ")[..],
            &self.names_after("column ")[..],
        ) {
            ([database, table], _) | (_, [database, table, _]) => Some((database, table)),
            ([both], _) => both.split_once('.'),
            _ => None,
        }
    }

    #[must_use]
    pub fn database(&self) -> Option<&str> {
        let named = self.names_after("database ").first().copied();
        named.or_else(|| Some(self.database_and_table()?.0))
    }

    /// The privilege that error 1142 names, such as `CREATE VIEW`.
    #[must_use]
    pub fn denied_privilege(&self) -> Option<String> {
        const WORDS: &str =
            "ALTER CREATE DELETE DROP INDEX INSERT REFERENCES SELECT SHOW TRIGGER UPDATE VIEW";
        let words = self
            .text
            .split_once(" command denied")?
            .0
            .rsplit([' ', '"', '\'']);
        let mut words = Vec::from_iter(words.take_while(|word| {
            WORDS
                .split(' ')
                .any(|known| known == word.trim_end_matches(','))
        }));
        words.reverse();
        (!words.is_empty()).then(|| words.join(" "))
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_each_driver_leads_to_its_error() {
        for (text, number) in [
            ("2013", 2006),
            (
                "SQLSTATE[HY000] [1044] Access denied for user 'shop'@'%' to database 'blog'",
                1044,
            ),
            (
                "java.sql.SQLException: (conn=1045) Lock wait timeout exceeded; try restarting transaction",
                1205,
            ),
            (
                "django.db.utils.OperationalError: (2006, 'Server has gone away')",
                2006,
            ),
            ("Error: connect ECONNREFUSED 10.96.0.7:3306", 2002),
            (
                "Error 1366 (22007): Incorrect integer value: '' for column `shop`.`t`.`n` at row 1",
                1364,
            ),
            ("[mysql] packets.go:37: invalid connection", 2006),
            ("ERROR 1153 (08S01) at line 1040", 1153),
        ] {
            assert_eq!(
                ReportedError::parse(text).unwrap().error.numbers[0],
                number,
                "{text}"
            );
        }
        assert_eq!(ReportedError::parse("MDB1045"), None);
    }

    #[test]
    fn the_names_in_a_text_are_read() {
        let denied = ReportedError::parse(r#"(1142, "CREATE VIEW command denied to user 'shop'@'10.0.0.7' for table `my.shop`.`v`")"#).unwrap();
        assert_eq!(denied.user_and_host(), Some(("shop", "10.0.0.7")));
        assert_eq!(denied.database_and_table(), Some(("my.shop", "v")));
        assert_eq!(denied.denied_privilege().unwrap(), "CREATE VIEW");
        let emoji = ReportedError::parse(
            r"Incorrect string value: '\xF0\x9F' for column `shop`.`notes`.`body` at row 1",
        )
        .unwrap();
        assert_eq!(emoji.database_and_table(), Some(("shop", "notes")));
        assert_eq!(
            ReportedError::parse("Table 'shop.Orders' doesn't exist")
                .unwrap()
                .database(),
            Some("shop")
        );
    }
}
