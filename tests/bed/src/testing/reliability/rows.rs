//! The lines of `docs/reliability.md`: what happens, what the plugin does, and the trials that show
//! it.

pub struct ReliabilityRow {
    pub heading: &'static str,
    pub scenario: &'static str,
    pub plugin_behavior: &'static str,
    /// Names of trials, without source and version.
    trials: &'static [&'static str],
}

impl ReliabilityRow {
    /// Whether `trial` (`recover::all_killed::11.8`) is one of this row's trials.
    pub fn covers_trial(&self, trial: &str) -> bool {
        self.trials.iter().any(|name| {
            trial
                .strip_prefix(name)
                .is_some_and(|rest| rest.starts_with("::"))
        })
    }
}

const OUTAGE_HEADING: &str = "The whole Galera cluster is down";
const MEMBERS_HEADING: &str = "Some members are in trouble";
const PLANNED_WORK_HEADING: &str = "Planned work";
const BACKUPS_HEADING: &str = "Backup and restore";

pub const ROWS: &[ReliabilityRow] = &[
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "All servers are killed at once, also while one is behind or during `ALTER TABLE`",
        plugin_behavior: "`galera recover` stops the crash-looping pods, recovers every position, elects the most advanced member, bootstraps from it and lets the others join",
        trials: &[
            "recover::all_killed",
            "recover::rounds",
            "recover::one_behind",
            "recover::who_lives_knows_less",
            "recover::killed_in_ddl",
        ],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "Positions are only read: after a crash, a clean stop or an interrupted SST, or with a foreign or lost volume",
        plugin_behavior: "`galera grastate` names the member to bootstrap from and what every other choice would lose, or says why there is none",
        trials: &[
            "grastate::crash",
            "grastate::crash_loop",
            "grastate::clean_stop",
            "grastate::simultaneous_stop",
            "grastate::half_copy",
            "grastate::foreign_history",
            "grastate::lost_node",
            "grastate::volume_gone",
        ],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "The user chooses the member that is behind",
        plugin_behavior: "`galera bootstrap` lists the transactions that the member lacks and refuses; it does so only with `--accept-data-loss` and these words",
        trials: &["recover::chosen_behind"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "The servers ran with `innodb_flush_log_at_trx_commit` 0 or 2",
        plugin_behavior: "`galera recover` announces that up to one second of writes may be lost, and some acknowledged rows can be missing",
        trials: &["recover::not_flushed"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "A server dies during an SST, and the others with it",
        plugin_behavior: "`galera recover` finds the half-copied data directory and never bootstraps from it",
        trials: &["recover::half_copy", "recover::donor_killed"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "One volume holds another history, with the highest seqno",
        plugin_behavior: "`galera recover` refuses until it is decided which history counts",
        trials: &["recover::foreign_history"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "One member is lost with its node and its volume",
        plugin_behavior: "`galera recover` refuses until the user accepts that what only this volume held is lost; then the member gets a new volume",
        trials: &["recover::with_its_node"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "The bootstrap node is killed or evicted during the recovery",
        plugin_behavior: "`galera recover` reads and elects again, or continues with the members that have joined",
        trials: &[
            "recover::bootstrap_node_killed",
            "recover::bootstrap_node_evicted",
        ],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "Another client scales the set during the recovery",
        plugin_behavior: "`galera recover` stops and overwrites nothing; `operation resume` completes it",
        trials: &[
            "recover::scaled_from_outside",
            "recover::scaled_to_zero",
            "recover::scaled_and_back",
        ],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "A quota or a policy rejects helper pods, or the pod template contains `--wsrep-new-cluster`",
        plugin_behavior: "`galera recover` refuses before it stops anything",
        trials: &["recover::helpers_refused", "recover::switch_left"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "Clients must not connect before the data was checked",
        plugin_behavior: "`galera recover --hold-traffic` stops with one member that no Service selects; `operation resume` continues",
        trials: &["recover::on_hold"],
    },
    ReliabilityRow {
        heading: OUTAGE_HEADING,
        scenario: "mariadb-operator would bootstrap from a member that is behind",
        plugin_behavior: "`galera recover` suspends the operator, elects, and bootstraps the most advanced member",
        trials: &["steering::would_lose", "steering::chosen"],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "Writers wait for a row, table or metadata lock, a global read lock, a backup stage, a DDL statement in Galera, or a semi-sync acknowledgement",
        plugin_behavior: "`status` names the blocker, and its command lets the writers continue; `kill` refuses a DDL statement in Galera",
        trials: &[
            "sessions::locks",
            "sessions::galera_ddl",
            "sessions::semi_sync",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "A server crash-loops, a node is dead, or the PVC of a running pod is being deleted",
        plugin_behavior: "`status` names the cause within its time limit",
        trials: &[
            "status::member_killed",
            "status::dead_node",
            "status::claim_deleted",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "The network between pods is partitioned",
        plugin_behavior: "`status` shows which members are in the primary component, and Services that select members outside it",
        trials: &["status::network_partition_of_pods"],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "Two primary components exist (split brain)",
        plugin_behavior: "`status` names the members of both sides; `rebuild` gives the losing side a full state transfer",
        trials: &["status::split_brain", "rebuild::split_brain_loser"],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "`pc.bootstrap` was run on the wrong side of a network partition",
        plugin_behavior: "`galera recover` refuses to continue with it, and recovers the side that holds more",
        trials: &[
            "recover::wrong_one_bootstrapped",
            "recover::wrong_one_killed",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "A short network partition, a frozen server, or members that outvote the dead ones",
        plugin_behavior: "`galera recover` forces nothing: the cluster heals by itself",
        trials: &[
            "recover::two_halves",
            "recover::frozen",
            "recover::heavy_member",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "A member's data is damaged or differs from that of the others",
        plugin_behavior: "`rebuild` replaces its data by an SST",
        trials: &[
            "status::zombie",
            "rebuild::zombie",
            "rebuild::limbo",
            "rebuild::live_member",
            "rebuild::killed_and_resumed",
            "rebuild::crash_loop",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "A node is lost, and a member's volume with it",
        plugin_behavior: "`rebuild --new-volume` brings the member back on a new volume",
        trials: &["rebuild::lost_volume", "rebuild::node_out_of_service"],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "The primary hangs, crash-loops, is deleted or partitioned from its replicas, or its node is off",
        plugin_behavior: "`failover` promotes the replica that has received most. Transactions that no replica received are missing, and exactly these are saved to a file",
        trials: &[
            "failover::hung",
            "failover::killed",
            "failover::deleted",
            "failover::partitioned",
            "failover::node_off",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "A replica or a former primary has transactions of its own, follows the wrong server, or has lost its volume",
        plugin_behavior: "`rebuild` gives it a copy of another server, or names the commands that must come first",
        trials: &[
            "replica::diverged",
            "replica::lost_volume",
            "replica::follows_the_wrong_server",
            "replica::holds_a_switchover_up",
            "replica::holds_an_update_up",
            "failover::of_two",
        ],
    },
    ReliabilityRow {
        heading: MEMBERS_HEADING,
        scenario: "A volume is full: commits hang while a replica is stopped, or the server is crash-looping",
        plugin_behavior: "`status` prints a `binlog purge`, which makes room and keeps what the replica needs",
        trials: &["disk::primary_full", "disk::crash_loop"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "`stop`, also by two users at once, then `start`",
        plugin_behavior: "stops the members in order and checks that the last one holds everything; `start` bootstraps from exactly that one",
        trials: &["operations::stop_and_start", "operations::two_at_once"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "The plugin is killed during `stop`, `start`, `upgrade`, `switchover` or `scale`",
        plugin_behavior: "`operation resume` completes it, `operation abort` reverts it",
        trials: &[
            "operations::killed_and_resumed",
            "operations::killed_and_taken_back",
            "operations::asleep_and_taken_over",
            "upgrade::killed",
            "upgrade::interrupted_switchover",
            "switchover::killed",
            "scale::killed",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "The API server is killed, or the server's container or pod is replaced, while a command keeps a shell in it",
        plugin_behavior: "`config set` continues with the server that runs afterwards; a write that was running fails, and is not sent again",
        trials: &[
            "kept_shells::api_server_killed",
            "kept_shells::container_restarted",
            "kept_shells::pod_replaced",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "`restart`, or `upgrade` with partition 2, 1, 0",
        plugin_behavior: "replaces one pod at a time, the primary last",
        trials: &[
            "upgrade::by_partition",
            "upgrade::next_series",
            "upgrade::strategies",
            "upgrade::restart",
            "disturbed::outstayed",
            "upgrade::primary_elsewhere",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "The new image does not start, or its server hangs",
        plugin_behavior: "stops at the first pod; `operation abort` brings the old image back",
        trials: &["upgrade::does_not_come_up", "disturbed::never_synced"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "During an upgrade a node dies or is drained, pods are deleted, or another client changes the set",
        plugin_behavior: "waits until all servers are healthy, or stops without overwriting anything, and can be resumed",
        trials: &[
            "disturbed::node_lost",
            "disturbed::drained",
            "disturbed::pods_deleted",
            "disturbed::image_set_back",
            "disturbed::scaled",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "Services select a role label; replication is semi-synchronous and has two domains; a replica is delayed, has two sources, or was rebuilt",
        plugin_behavior: "`switchover` moves labels, semi-sync and scheduled events, and promotes only a replica with the same data and the required binary log",
        trials: &[
            "switchover::labels_and_semi_sync",
            "switchover::other_replicas",
            "switchover::rebuilt_primary",
            "switchover::events_and_services",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "The primary has a locked table or a long statement, or another user runs `switchover`",
        plugin_behavior: "`switchover` refuses before clients have to wait",
        trials: &["switchover::busy_primary", "switchover::two_at_once"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "`switchover`, repeatedly under load",
        plugin_behavior: "moves the primary and its clients and keeps every acknowledged row; writes [pause briefly](performance.md)",
        trials: &["switchover::in_turn", "switchover::fifty_times"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "Clients of a Galera cluster keep their connections to the old member after a `switchover`",
        plugin_behavior: "`--drain` closes them, each after its transaction; they connect to the new member",
        trials: &["switchover::drained"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "`scale` up to 5 members, down to 1, and back",
        plugin_behavior: "adds and removes one member at a time, copies the data for a new replica, and keeps every volume",
        trials: &[
            "scale::out_and_in",
            "scale::when_scaled_delete",
            "scale::new_replica",
            "scale::replicas_come_and_go",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "`scale` from 3 to 4 to 3 to 4, with replication and a backup template",
        plugin_behavior: "lets the operator add and remove one replica at a time; the other pods keep running",
        trials: &["scale::operated"],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "A volume of an earlier member holds transactions that the cluster lacks",
        plugin_behavior: "`scale` and `pvc prune` refuse to use or delete it, and list them",
        trials: &[
            "scale::stale_volumes",
            "scale::half_left_over",
            "scale::former_primary",
        ],
    },
    ReliabilityRow {
        heading: PLANNED_WORK_HEADING,
        scenario: "`kubectl set image` instead of `upgrade`, for comparison",
        plugin_behavior: "Galera: failed statements; replication: the primary comes back read-only and stays so until you change it",
        trials: &["upgrade::plain_way"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A backup is made under load and restored; the plugin is killed during a restore",
        plugin_behavior: "the backup has every row that was acknowledged before it began; what a restore replaces is saved, and `operation abort` brings it back",
        trials: &["backup::there_and_back", "backup::killed"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A database has emojis, values of 12 MB, versioned tables, events, MyISAM tables and a view that cannot be read",
        plugin_behavior: "a restore brings everything back on every server, except the view, which `backup create` names",
        trials: &["contents::unusual"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A dump in the layout of another program, one table, or a copy of a database is restored",
        plugin_behavior: "the result is that of `mariadb < file` on every server, and writers of other databases see no error",
        trials: &[
            "dumps::as_the_client_loads_them",
            "dumps::parts_of_a_backup",
        ],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "The cluster rejects a statement of a dump; a restore is interrupted before or after its swap",
        plugin_behavior: "names the line and reverts; `operation abort` needs no local file; every server is as before",
        trials: &["dumps::rejected", "dumps::interrupted"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A database is restored while clients write to it, and a transaction is open",
        plugin_behavior: "every acknowledged row is in use or in the saved file; writers wait briefly for the swap",
        trials: &["dumps::under_writers"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A schedule is created, also while a pod is down, with only the [documented roles](rbac.md)",
        plugin_behavior: "a server starts on its backup; an old backup is deleted only after a new one; no objects pile up",
        trials: &["backup_schedule"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A schedule writes to a bucket; the store fails, and later the namespace is deleted",
        plugin_behavior: "neither the failed Job nor the new cluster deletes a backup; a point in time is restored",
        trials: &["backup_off_site"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "A table is dropped, and an earlier physical backup or snapshot is restored",
        plugin_behavior: "with binary logs, restores every row that was acknowledged until the second before",
        trials: &["backup::to_a_second", "restore::snapshot"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "The server, the plugin, the Job, its node or the object store is killed during a backup; the volume is full, the key wrong, the certificate expired, or a dump cut",
        plugin_behavior: "no partial backup counts or is restored, and no lock remains",
        trials: &["backup::cut", "backup_faults", "restore::dump_by_hand"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "mariadb-operator is asked for a backup that one of its objects describes",
        plugin_behavior: "waits for its end, reports a failure, and restores its dumps, physical backups and snapshots",
        trials: &["backup::by_the_operator"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "Rows are changed on one server only, while clients write",
        plugin_behavior: "`verify-data` names exactly these rows",
        trials: &["verify::differences"],
    },
    ReliabilityRow {
        heading: BACKUPS_HEADING,
        scenario: "The files of a backup are restored under load, or while no server starts and the plugin is killed",
        plugin_behavior: "`restore --method physical` replaces all data directories; the archive of the old data has every row that was acknowledged until the stop",
        trials: &["restore::there_and_back", "restore::destroyed"],
    },
];
