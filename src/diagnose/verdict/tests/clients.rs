use crate::report::rules::kubernetes as rule;
use crate::verdict::ClusterState;
use model::cluster::journal_summary::{
    ClientIdentity, GitOpsPauseSummary, JournalSummary, StopRecord, UnfinishedOperation,
};
use model::cluster::snapshot::Snapshot;
use model::fact::SqlObstacle;
use model::kubernetes::VolumeSource;
use model::testing::{
    healthy_galera, healthy_replication, member_files_mut, server_report_mut,
    single_server_snapshot,
};

use super::*;

pub(super) fn client_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::CONNECTIONS_USED_UP,
            base: single_server_snapshot,
            // Our own connection is the additional one, which is reserved for administrators.
            trigger: |snapshot| server_report_mut(snapshot, 0).connections.connected = 152,
            near_miss: |snapshot| server_report_mut(snapshot, 0).connections.connected = 151,
        },
        RuleCase {
            rule: &rule::FEW_CONNECTIONS_LEFT,
            base: single_server_snapshot,
            trigger: |snapshot| server_report_mut(snapshot, 0).connections.connected = 145,
            near_miss: |snapshot| server_report_mut(snapshot, 0).connections.connected = 140,
        },
        RuleCase {
            rule: &rule::ACCEPTS_NO_NETWORK,
            base: single_server_snapshot,
            trigger: |snapshot| {
                let access = &mut server_report_mut(snapshot, 0).client_access;
                access.bind_address = Some("::".to_owned());
                access.refusing_address = Some("10.0.0.7".to_owned());
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 0).client_access.bind_address = Some("::".to_owned());
            },
        },
        RuleCase {
            rule: &rule::ACCEPTS_NO_NETWORK,
            base: healthy_replication,
            trigger: |snapshot| {
                server_report_mut(snapshot, 1).client_access.bind_address =
                    Some("127.0.0.1".to_owned());
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 1).client_access.bind_address =
                    Some("127.0.0.1".to_owned());
                snapshot.target_workload_mut().pod_layout.has_sql_proxy = true;
            },
        },
        RuleCase {
            rule: &rule::REJECTS_WRITES,
            base: single_server_snapshot,
            trigger: |snapshot| {
                server_report_mut(snapshot, 0)
                    .client_access
                    .innodb_force_recovery = 4;
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 0)
                    .client_access
                    .innodb_force_recovery = 3;
            },
        },
        RuleCase {
            rule: &rule::SERVER_DIED,
            base: single_server_snapshot,
            trigger: kill_server_process,
            near_miss: |snapshot| close_sql_socket(snapshot, 0),
        },
        RuleCase {
            rule: &rule::GITOPS_PAUSED,
            base: healthy_galera,
            trigger: |snapshot| {
                let pause = GitOpsPauseSummary {
                    workload: "db".to_owned(),
                    owners: vec!["Flux Kustomization apps".to_owned()],
                    paused_at: snapshot.taken_at,
                    holds_pods: false,
                };
                snapshot.objects.journal_summary = Fact::Known(JournalSummary {
                    gitops_pauses: vec![pause],
                    ..JournalSummary::default()
                });
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::OPERATION_UNFINISHED,
            base: healthy_galera,
            trigger: |snapshot| {
                snapshot.objects.journal_summary = Fact::Known(unfinished_recovery(None));
            },
            near_miss: no_change,
        },
    ]
}

/// Ends the only server, while its container keeps running.
fn kill_server_process(snapshot: &mut Snapshot) {
    close_sql_socket(snapshot, 0);
    let files = member_files_mut(snapshot, 0);
    (files.process, files.has_server_exited) =
        (model::volumes::disk::ServerProcess::NotRunning, true);
}

fn unfinished_recovery(holder: Option<&str>) -> JournalSummary {
    let executing_client = holder.map(|who| ClientIdentity {
        user_at_host: who.to_owned(),
    });
    let unfinished = UnfinishedOperation {
        name: "recover".to_owned(),
        started_at: time_at(-300),
        last_heartbeat_at: time_at(-5),
        executing_client,
    };
    JournalSummary {
        unfinished_operation: Some(unfinished),
        ..JournalSummary::default()
    }
}

/// The headline, and the first command of the first finding.
fn headline_and_command(snapshot: &Snapshot) -> (String, String) {
    let result = compute_verdict(snapshot);
    let words = result.findings[0].next_commands[0].words();
    (result.headline, words.join(" "))
}

#[test]
fn a_cluster_that_refuses_all_clients_is_critical() {
    type Change = fn(&mut Snapshot);
    let client_cases: [(Change, &str); 5] = [
        (
            |snapshot| server_report_mut(snapshot, 0).connections.connected = 152,
            "db-0 refuses new clients: all 151 connections are in use",
        ),
        (
            |snapshot| obstruct_sql(snapshot, 0, SqlObstacle::TooManyConnections),
            "db-0 refuses new clients: all its connections are in use",
        ),
        (
            |snapshot| server_report_mut(snapshot, 0).client_access.skip_networking = true,
            "db-0 accepts connections from its own pod only, so no client can connect (skip_networking: ON)",
        ),
        (
            |snapshot| {
                server_report_mut(snapshot, 0)
                    .client_access
                    .innodb_read_only = true;
            },
            "db-0 accepts no writes (innodb_read_only: ON)",
        ),
        (
            kill_server_process,
            "the server of db-0 has died, but its container still runs",
        ),
    ];

    for (change, expected) in client_cases {
        let mut snapshot = single_server_snapshot();
        change(&mut snapshot);
        let result = compute_verdict(&snapshot);
        assert_eq!(result.state, ClusterState::Critical, "{result:#?}");
        assert!(
            result
                .headline
                .starts_with(&format!("Critical: {expected}")),
            "{}",
            result.headline
        );
    }

    // The others serve.
    let mut snapshot = healthy_galera();
    server_report_mut(&mut snapshot, 1)
        .client_access
        .skip_networking = true;
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Degraded);
}

#[test]
fn while_an_image_prepares_its_database_the_server_is_starting() {
    let mut snapshot = single_server_snapshot();
    server_report_mut(&mut snapshot, 0)
        .client_access
        .skip_networking = true;
    member_files_mut(&mut snapshot, 0).is_temporary_init_server = true;
    pod_of(&mut snapshot, 0).is_ready = false;
    assert_eq!(warning_codes(&snapshot), ["MDB109"]);
}

#[test]
fn the_command_for_a_dead_server_never_deletes_its_data() {
    let commands_after = |change: fn(&mut Snapshot)| {
        let mut snapshot = single_server_snapshot();
        kill_server_process(&mut snapshot);
        change(&mut snapshot);
        let found = compute_verdict(&snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::SERVER_DIED)
            .unwrap();
        format!("{:?}", found.next_commands)
    };

    assert!(
        commands_after(no_change).contains(r#"Restart, ["db", "--pod", "db-0"]"#),
        "{}",
        commands_after(no_change)
    );

    let lost = commands_after(|snapshot| {
        snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
    });
    assert!(
        !lost.contains("restart") && lost.contains("db-0.tar"),
        "{lost}"
    );
}

#[test]
fn a_stateful_set_at_0_shows_the_reason() {
    let with_undertaking = |undertaking: JournalSummary| {
        let mut snapshot = single_server_snapshot();
        kubernetes::scale_to_zero(&mut snapshot);
        snapshot.objects.journal_summary = Fact::Known(undertaking);
        headline_and_command(&snapshot)
    };

    let (headline, next) = with_undertaking(unfinished_recovery(None));
    assert_eq!(
        headline,
        "Critical: StatefulSet db is scaled to 0: no server runs; `galera recover`, started 5 min ago, is unfinished"
    );
    assert_eq!(next, "operation resume db");

    let (headline, next) = with_undertaking(unfinished_recovery(Some("eve@laptop")));
    assert!(
        headline.contains("started 5 min ago by eve@laptop, is running"),
        "{headline}"
    );
    assert_eq!(next, "operation show db", "it is still running");

    let stopped = StopRecord {
        stopped_at: time_at(-7200),
        stopped_by: "eve@laptop".to_owned(),
    };
    let (headline, next) = with_undertaking(JournalSummary {
        stop_record: Some(stopped),
        ..JournalSummary::default()
    });
    assert!(
        headline.ends_with("db is stopped on purpose: eve@laptop ran `stop` 2 h ago"),
        "{headline}"
    );
    assert_eq!(next, "start db");
}
