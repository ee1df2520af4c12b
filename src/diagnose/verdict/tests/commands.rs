//! The conditions under which a finding prints a command that has no checks of its own.

use model::cluster::snapshot::Snapshot;
use model::fact::SqlObstacle;
use model::testing::{healthy_galera, healthy_replication, member_files_mut};

use crate::compute_verdict;
use crate::report::command::NextCommand;
use crate::report::command::Verb;
use crate::report::rules::kubernetes::SERVER_HANGS;

use super::obstruct_sql;

fn first_command_for_hung(mut snapshot: Snapshot, hung: &[u32]) -> NextCommand {
    for ordinal in hung {
        obstruct_sql(&mut snapshot, *ordinal, SqlObstacle::Unresponsive);
    }
    let mut findings = compute_verdict(&snapshot).findings.into_iter();
    let finding = findings.find(|finding| finding.rule == &SERVER_HANGS);
    finding.unwrap().next_commands.remove(0)
}

#[test]
fn a_hung_pod_is_only_deleted_if_the_cluster_continues_without_it() {
    let delete = NextCommand::delete_pods(["db-1"]);
    assert_eq!(first_command_for_hung(healthy_galera(), &[1]), delete);
    assert_eq!(first_command_for_hung(healthy_replication(), &[1]), delete);

    let mut bootstraps = healthy_galera();
    let switch = "file /etc/mysql/conf.d/bootstrap.cnf".to_owned();
    member_files_mut(&mut bootstraps, 1)
        .bootstrap_settings
        .push(switch);
    let mut starts_writable = healthy_replication();
    member_files_mut(&mut starts_writable, 1).starts_read_only = Some(false);

    for (case, snapshot, hung) in [
        ("the quorum depends on it", healthy_galera(), &[1, 2][..]),
        ("it would bootstrap a second cluster", bootstraps, &[1]),
        ("it is the primary", healthy_replication(), &[0]),
        ("it would accept writes", starts_writable, &[1]),
    ] {
        let restart = Verb::Restart.command(&format!("db --pod db-{}", hung[0]));
        assert_eq!(first_command_for_hung(snapshot, hung), restart, "{case}");
    }
}
