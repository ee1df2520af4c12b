//! Which statements change only the server that runs them: settings and replication, nothing that is replicated itself.

use super::guard::only_reads;
use super::piece::{Piece, PieceKind, Quoting, pieces};

/// Whether the statement changes at most this server: a guard against mistakes, not against intent, like [`only_reads`].
#[must_use]
pub fn only_configures(statement: &str, quoting: Quoting) -> bool {
    let read: Vec<Piece> = pieces(statement, quoting)
        .filter(|piece| piece.counts() || piece.open)
        .collect();
    if read
        .iter()
        .any(|piece| piece.open || piece.kind == PieceKind::OpenCode || piece.is_symbol(";"))
    {
        return false;
    }
    let is = |at: usize, words: &[&str]| {
        read.get(at)
            .is_some_and(|piece| words.iter().any(|word| piece.is(word)))
    };
    let of_replica =
        is(1, &["slave", "replica"]) || (is(1, &["all"]) && is(2, &["slaves", "replicas"]));
    (is(0, &["start", "stop"]) && of_replica)
        || (is(0, &["reset"]) && is(1, &["slave", "replica"]))
        || (is(0, &["change"]) && is(1, &["master"]))
        || (is(0, &["purge"]) && is(1, &["binary", "master"]))
        || (is(0, &["flush"]) && is(1, &["local", "no_write_to_binlog"]))
        || is(0, &["kill"])
        || (is(0, &["set"]) && sets_variables(&read[1..]))
        || only_reads(statement, quoting).is_ok()
}

/// `SET` of variables. Passwords and roles are data, and `SET STATEMENT … FOR` runs another statement.
fn sets_variables(list: &[Piece]) -> bool {
    const OTHERS: [&str; 8] = [
        "password",
        "role",
        "default",
        "statement",
        "names",
        "character",
        "charset",
        "transaction",
    ];
    let mut depth = 0_i32;
    let mut assignments = list.split(|piece| {
        depth += i32::from(piece.is_symbol("(")) - i32::from(piece.is_symbol(")"));
        depth == 0 && piece.is_symbol(",")
    });
    assignments.all(|assignment| {
        assignment
            .first()
            .is_some_and(|first| !OTHERS.iter().any(|other| first.is(other)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_replication_are_of_one_server_and_data_is_not() {
        for (text, expected) in [
            ("SET GLOBAL read_only=1", true),
            (
                "set global read_only=1, max_connections = (select 3, 4)",
                true,
            ),
            ("SET @@global.slave_skip_errors='OFF'", true),
            ("SET SESSION sql_log_bin=0", true),
            ("STOP SLAVE", true),
            ("stop replica 'second'", true),
            ("START ALL SLAVES", true),
            ("RESET SLAVE ALL", true),
            ("CHANGE MASTER TO MASTER_USE_GTID=slave_pos", true),
            ("PURGE BINARY LOGS BEFORE NOW()", true),
            ("FLUSH LOCAL TABLES", true),
            ("KILL 12", true),
            ("SELECT 1", true),
            ("", false),
            ("RESET MASTER", false),
            ("FLUSH TABLES", false),
            ("START TRANSACTION", false),
            ("SET PASSWORD = ''", false),
            ("SET @a = 1, password = ''", false),
            ("SET STATEMENT sql_log_bin=0 FOR DELETE FROM t", false),
            ("SET GLOBAL read_only=0; DELETE FROM t", false),
            ("/*!50000 STOP SLAVE */", false),
            ("STOP SLAVE 'open", false),
            ("DELETE FROM t", false),
            ("CREATE TABLE t (a INT)", false),
        ] {
            assert_eq!(
                only_configures(text, Quoting::default()),
                expected,
                "{text}"
            );
        }
    }
}
