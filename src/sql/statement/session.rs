//! The settings of the plugin's own sessions, whose results must not depend on a default of the
//! server.
//!
//! Their statements contain no quotes, because the server's `sql_mode` decides how those are read.

/// Lifts the defaults that cut a result or a statement short, or leave a change uncommitted.
#[macro_export]
macro_rules! unlimited_session_sql {
    () => {
        "SET SESSION autocommit=1,completion_type=0,max_statement_time=0,\
         sql_select_limit=18446744073709551615,sql_big_selects=1,sql_safe_updates=0,\
         group_concat_max_len=16777216,max_error_count=64,lc_messages=en_US,wait_timeout=28800,\
         idle_transaction_timeout=0,idle_readonly_transaction_timeout=0,\
         idle_write_transaction_timeout=0"
    };
}

/// The further assignments that fix what a statement means. A user's SQL file is loaded without
/// them, as the client would load it.
#[macro_export]
macro_rules! dialect_assignments {
    () => {
        ",sql_mode=0,default_regex_flags=0,sql_auto_is_null=0,sql_quote_show_create=1,\
         NAMES utf8mb4 COLLATE utf8mb4_general_ci"
    };
}

pub use {dialect_assignments, unlimited_session_sql};

/// The first statement of each session of the plugin. `quote_string` relies on it.
pub const SESSION_SETUP_SQL: &str = concat!(unlimited_session_sql!(), dialect_assignments!());

/// One statement that ends the sessions of other clients for which `condition` holds. A session keeps the
/// `tx_read_only` with which it began.
#[must_use]
pub fn end_sessions_sql(condition: &str) -> String {
    let block = crate::quote::quote_string(&end_sessions_block(condition));
    format!("EXECUTE IMMEDIATE {block}")
}

/// The same, for use inside a compound statement.
#[must_use]
pub fn end_sessions_block(condition: &str) -> String {
    format!(
        "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 DO 0; \
 FOR km_s IN (SELECT ID FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() \
 AND USER <> 'system user' AND COMMAND NOT IN ('Daemon', 'Binlog Dump') AND {condition}) \
 DO KILL km_s.ID; END FOR; END"
    )
}
