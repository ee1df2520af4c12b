use super::*;
use api::sql::parse_result_sets;
use model::testing::writable_server;

/// From MariaDB 11.8: a transaction is idle, and another one waits for its row.
const ROW_LOCK_OUTPUT: &str = "@\nsessions\n\
id\tuser\thost\tcommand\tstate\tms\tquery_id\tmemory_used\tbackup\tinfo\n\
66\troot\t127.0.0.1:52692\tQuery\tUpdating\t985\t142\t99360\tNULL\tupdate t\\nset v=2 where id=1\n\
65\troot\t127.0.0.1:52688\tSleep\t\t1304\t139\t95272\tNULL\tNULL\n\
@\ntransactions\n\
id\tsession\tage\twait\tmodified\tlocked\ttables\n\
26\t66\t1\t1\t1\t2\t1\n\
25\t65\t1\tNULL\t1\t1\t0\n\
18\t0\t40\tNULL\t1\t1\t0\n\
@\nrow-locks\nwaiting\tblocking\n26\t25\n\
@\nmetadata-locks\n\
@\nsessions-end\n";

fn parse(output: &str) -> Option<ServerSessions> {
    parse_sessions(&parse_result_sets("@", output), &writable_server(0), None)
}

#[test]
fn transactions_are_joined_to_their_sessions() {
    let list = parse(ROW_LOCK_OUTPUT).unwrap();
    let [holder, waiter] = &list.sessions[..] else {
        panic!("{list:?}");
    };

    assert!(holder.is_idle_in_transaction());
    assert_eq!(
        waiter.statement.as_deref(),
        Some("update t\nset v=2 where id=1")
    );
    assert_eq!(
        waiter.transaction.as_ref().unwrap().lock_wait,
        Some(Duration::from_secs(1))
    );
    assert_eq!(
        list.row_lock_waits,
        [RowLockWait {
            waiting: 26,
            blocking: 25
        }]
    );
    assert_eq!(list.detached_transactions[0].id, 18);
}

#[test]
fn an_incomplete_list_is_unknown() {
    assert_eq!(
        parse(&ROW_LOCK_OUTPUT.replace("@\nsessions-end\n", "")),
        None
    );
}
