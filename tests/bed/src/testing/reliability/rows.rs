//! The lines of `docs/reliability.md`: what happens, what the plugin does, and the trials that show it.

pub struct Row {
    pub heading: &'static str,
    pub what: &'static str,
    pub does: &'static str,
    /// Names of trials, without source and version.
    trials: &'static [&'static str],
}

impl Row {
    /// Whether `trial` (`recover::all_killed::11.8`) shows what this row says.
    pub fn is_of(&self, trial: &str) -> bool {
        self.trials.iter().any(|name| trial.strip_prefix(name).is_some_and(|rest| rest.starts_with("::")))
    }
}

const OUTAGE: &str = "The whole Galera cluster is down";
const MEMBERS: &str = "Some members are in trouble";
const PLANNED: &str = "Planned work";

pub const ROWS: &[Row] = &[
    Row {
        heading: OUTAGE,
        what: "All servers are killed at once and have no saved view of the cluster",
        does: "`galera recover` stops the crash-looping pods, recovers every position, elects the most advanced member, bootstraps from it and lets the others join",
        trials: &["recover::all_killed", "recover::rounds"],
    },
    Row {
        heading: OUTAGE,
        what: "The same, while positions are only read",
        does: "`galera grastate` names the member to bootstrap from, its seqno, and what every other choice would lose",
        trials: &["grastate::crash", "grastate::crash_loop", "grastate::clean_stop", "grastate::simultaneous_stop"],
    },
    Row {
        heading: OUTAGE,
        what: "All servers are killed while one of them is behind",
        does: "`galera recover` does not elect the one that is behind",
        trials: &["recover::one_behind", "recover::who_lives_knows_less"],
    },
    Row {
        heading: OUTAGE,
        what: "All servers are killed during `ALTER TABLE`: no state file has a state UUID",
        does: "`galera recover` recovers the positions, and the others receive an SST",
        trials: &["recover::killed_in_ddl"],
    },
    Row {
        heading: OUTAGE,
        what: "The user chooses the member that is behind",
        does: "`galera bootstrap` lists the transactions that the member lacks and refuses; it does so only with `--accept-data-loss` and these words",
        trials: &["recover::chosen_behind"],
    },
    Row {
        heading: OUTAGE,
        what: "The servers ran with `innodb_flush_log_at_trx_commit` 0 or 2",
        does: "`galera recover` announces that up to one second of writes may be lost; this is the one case where acknowledged rows were missing (at most 79 of 4712)",
        trials: &["recover::not_flushed"],
    },
    Row {
        heading: OUTAGE,
        what: "A server dies during an SST, and the others with it",
        does: "`galera recover` finds the half-copied data directory and never bootstraps from it",
        trials: &["recover::half_copy", "recover::donor_killed", "grastate::half_copy"],
    },
    Row {
        heading: OUTAGE,
        what: "One volume holds another history, with the highest seqno",
        does: "`galera recover` refuses until it is decided which history counts",
        trials: &["recover::foreign_history", "grastate::foreign_history"],
    },
    Row {
        heading: OUTAGE,
        what: "One member is lost with its node and its volume",
        does: "`galera recover` refuses until the user accepts that what only this volume held is lost; then the member gets a new volume",
        trials: &["recover::with_its_node", "grastate::lost_node", "grastate::volume_gone"],
    },
    Row {
        heading: OUTAGE,
        what: "The bootstrap node is killed or evicted during the recovery",
        does: "`galera recover` reads and elects again, or continues with the members that have joined",
        trials: &["recover::bootstrap_node_killed", "recover::bootstrap_node_evicted"],
    },
    Row {
        heading: OUTAGE,
        what: "Another client scales the set during the recovery",
        does: "`galera recover` stops and overwrites nothing; `operation resume` completes it",
        trials: &["recover::scaled_from_outside", "recover::scaled_to_zero", "recover::scaled_and_back"],
    },
    Row {
        heading: OUTAGE,
        what: "A quota or an admission policy rejects helper pods",
        does: "`galera recover` says so before it stops anything",
        trials: &["recover::helpers_refused"],
    },
    Row {
        heading: OUTAGE,
        what: "Clients must not connect before the data was checked",
        does: "`galera recover --hold-traffic` stops with one member that no Service selects; `operation resume` continues",
        trials: &["recover::on_hold"],
    },
    Row {
        heading: OUTAGE,
        what: "The pod template still contains `--wsrep-new-cluster`",
        does: "`galera recover` refuses until it is removed",
        trials: &["recover::switch_left"],
    },
    Row {
        heading: OUTAGE,
        what: "mariadb-operator would bootstrap from a member that is behind",
        does: "`galera recover` suspends the operator, elects, and names the right pod to it",
        trials: &["steering::would_lose", "steering::chosen"],
    },
    Row {
        heading: OUTAGE,
        what: "The same recovery by hand, for comparison",
        does: "scaling to 0, a pod for each volume that recovers its position, marking one as safe, scaling to 3",
        trials: &["recover::by_hand"],
    },
    Row {
        heading: MEMBERS,
        what: "A server crash-loops",
        does: "`status` shows the crash loop and how many more members may fail",
        trials: &["status::member_killed"],
    },
    Row {
        heading: MEMBERS,
        what: "A node is dead",
        does: "`status` answers within its time limit and names the node",
        trials: &["status::dead_node"],
    },
    Row {
        heading: MEMBERS,
        what: "The network between pods is partitioned",
        does: "`status` shows which members are in the primary component, and Services that select members outside it",
        trials: &["status::network_partition_of_pods"],
    },
    Row {
        heading: MEMBERS,
        what: "Two primary components exist (split brain)",
        does: "`status` names the members of both sides; `rebuild` gives the losing side a full state transfer",
        trials: &["status::split_brain", "rebuild::split_brain_loser"],
    },
    Row {
        heading: MEMBERS,
        what: "`pc.bootstrap` was run on the wrong side of a network partition",
        does: "`galera recover` refuses to continue with it, and recovers the side that holds more",
        trials: &["recover::wrong_one_bootstrapped", "recover::wrong_one_killed"],
    },
    Row {
        heading: MEMBERS,
        what: "A short network partition, a frozen server, or members that outvote the dead ones",
        does: "`galera recover` forces nothing: the cluster heals by itself",
        trials: &["recover::two_halves", "recover::frozen", "recover::heavy_member"],
    },
    Row {
        heading: MEMBERS,
        what: "A member was voted out because its data differs, and its server still runs",
        does: "`status` reports it although its probes are green; `rebuild` replaces its data by an SST",
        trials: &["status::zombie", "rebuild::zombie", "rebuild::limbo"],
    },
    Row {
        heading: MEMBERS,
        what: "A Synced member holds a row that the others lack",
        does: "`rebuild` replaces its data by an SST",
        trials: &["rebuild::live_member", "rebuild::killed_and_resumed"],
    },
    Row {
        heading: MEMBERS,
        what: "A member crash-loops on damaged data",
        does: "`rebuild` replaces its data by an SST",
        trials: &["rebuild::crash_loop"],
    },
    Row {
        heading: MEMBERS,
        what: "A node is lost, and a member's volume with it",
        does: "`rebuild --new-volume` brings the member back on a new volume",
        trials: &["rebuild::lost_volume", "rebuild::node_out_of_service"],
    },
    Row {
        heading: MEMBERS,
        what: "The PVC of a running pod is being deleted",
        does: "`status` warns that the data goes with the pod",
        trials: &["status::claim_deleted"],
    },
    Row {
        heading: PLANNED,
        what: "`stop`, then `start`",
        does: "stops the members in order and checks that the last one holds everything; `start` bootstraps from exactly that one",
        trials: &["operations::stop_and_start"],
    },
    Row {
        heading: PLANNED,
        what: "Two users run `stop` at once",
        does: "one stops the cluster, the other one is told who does",
        trials: &["operations::two_at_once"],
    },
    Row {
        heading: PLANNED,
        what: "The plugin is killed during `stop` or `start`",
        does: "`operation resume` completes it, `operation abort` starts the stopped members again",
        trials: &["operations::killed_and_resumed", "operations::killed_and_taken_back", "operations::asleep_and_taken_over"],
    },
    Row {
        heading: PLANNED,
        what: "`restart` of all pods",
        does: "evicts one pod at a time, each only when all servers are together again",
        trials: &["upgrade::restart", "disturbed::outstayed"],
    },
    Row {
        heading: PLANNED,
        what: "`upgrade` with partition 2, 1, 0",
        does: "replaces one pod at a time; clients cannot write for 2 to 7 s at most",
        trials: &["upgrade::by_partition", "upgrade::next_series", "upgrade::strategies"],
    },
    Row {
        heading: PLANNED,
        what: "`upgrade` while the primary is not the pod that is replaced last",
        does: "makes that pod the primary first, without losing a write",
        trials: &["upgrade::primary_elsewhere"],
    },
    Row {
        heading: PLANNED,
        what: "The new image does not start, or its server hangs",
        does: "stops at the first pod; `operation abort` brings the old image back",
        trials: &["upgrade::does_not_come_up", "disturbed::never_synced"],
    },
    Row {
        heading: PLANNED,
        what: "During an upgrade a node dies or is drained, or other pods are deleted",
        does: "waits until all servers are together again, or stops at the time limit and can be resumed",
        trials: &["disturbed::node_lost", "disturbed::drained", "disturbed::pods_deleted"],
    },
    Row {
        heading: PLANNED,
        what: "During an upgrade another client changes the set",
        does: "stops and overwrites nothing",
        trials: &["disturbed::image_set_back", "disturbed::scaled"],
    },
    Row {
        heading: PLANNED,
        what: "The plugin is killed during an upgrade or a switchover",
        does: "`operation resume` completes it, `operation abort` reverts it",
        trials: &["upgrade::killed", "upgrade::interrupted_switchover", "switchover::killed"],
    },
    Row {
        heading: PLANNED,
        what: "The primary hangs, crash-loops, is deleted or partitioned from its replicas, or its node is off",
        does: "`failover` promotes the replica that has received most (time: until it is writable). The transactions that it saves to a file are exactly those that are missing",
        trials: &["failover::hung", "failover::killed", "failover::deleted", "failover::partitioned", "failover::node_off"],
    },
    Row {
        heading: PLANNED,
        what: "Services select a role label; replication is semi-synchronous and has two domains; a replica is delayed, has two sources, or was rebuilt",
        does: "`switchover` moves labels and semi-sync, and promotes only a replica that has the same data and the binary log that the others need",
        trials: &["switchover::labels_and_semi_sync", "switchover::other_replicas", "switchover::rebuilt_primary"],
    },
    Row {
        heading: PLANNED,
        what: "The primary has a locked table or a long statement, or another user runs `switchover`",
        does: "`switchover` refuses before clients have to wait",
        trials: &["switchover::busy_primary", "switchover::two_at_once"],
    },
    Row {
        heading: PLANNED,
        what: "A replica has transactions of its own, or its node is gone with its volume",
        does: "`rebuild` gives it a copy of another server; `switchover` can move the primary meanwhile",
        trials: &["replica::diverged", "replica::lost_volume"],
    },
    Row {
        heading: PLANNED,
        what: "A replica follows the wrong server, and mariadb-operator waits for it with a read-only primary",
        does: "`rebuild` names the commands that make the primary writable and let the operator continue",
        trials: &["replica::follows_the_wrong_server", "replica::holds_a_switchover_up", "replica::holds_an_update_up"],
    },
    Row {
        heading: PLANNED,
        what: "`switchover`, fifty times in a row under load",
        does: "moves the primary and its clients and keeps every acknowledged row; clients cannot write for about a second at most each time",
        trials: &["switchover::in_turn", "switchover::fifty_times"],
    },
    Row {
        heading: PLANNED,
        what: "Clients of a Galera cluster keep their connections to the old member after a `switchover`",
        does: "`--drain` closes them, each after its transaction; they connect to the new member",
        trials: &["switchover::drained"],
    },
    Row {
        heading: PLANNED,
        what: "A backup is made under load and restored; the plugin is killed during a restore",
        does: "the backup has every row that was acknowledged before it began; what a restore replaces is saved, and `operation abort` loads it",
        trials: &["backup::there_and_back", "backup::killed"],
    },
    Row {
        heading: PLANNED,
        what: "The primary runs scheduled events of an administrator, and every pod has a Service of its own",
        does: "`switchover` moves the events with the primary, and leaves these Services as they are",
        trials: &["switchover::events_and_services"],
    },
    Row {
        heading: PLANNED,
        what: "Of two servers the primary hangs, and comes back with transactions of its own",
        does: "`failover` promotes the other one, and `rebuild` makes the old one its replica",
        trials: &["failover::of_two"],
    },
    Row {
        heading: PLANNED,
        what: "A database has emojis, values of 12 MB, versioned tables, events, MyISAM tables and a view that cannot be read",
        does: "a restore brings everything back on every server, except the view, which `backup create` names",
        trials: &["contents::unusual"],
    },
    Row {
        heading: PLANNED,
        what: "A table is dropped, and a physical backup from before is restored",
        does: "applies the changes since the backup, up to the second before: every row that was acknowledged until then is there",
        trials: &["backup::to_a_second"],
    },
    Row {
        heading: PLANNED,
        what: "The server or the plugin is killed while a backup is made, or its volume is full",
        does: "reports the failure; no part of a backup has the name of one",
        trials: &["backup::cut"],
    },
    Row {
        heading: PLANNED,
        what: "mariadb-operator is asked for a backup that one of its objects describes",
        does: "waits for its end; the exit code says whether it succeeded",
        trials: &["backup::by_the_operator"],
    },
    Row {
        heading: PLANNED,
        what: "Rows of one server are changed behind the back of the others, while clients write",
        does: "`verify-data` names exactly these rows",
        trials: &["verify::differences"],
    },
    Row {
        heading: PLANNED,
        what: "`scale` from 3 to 5 to 3 to 1 and back",
        does: "adds and removes one member at a time and keeps every volume",
        trials: &["scale::out_and_in", "scale::when_scaled_delete", "scale::operated"],
    },
    Row {
        heading: PLANNED,
        what: "`scale` adds a replica",
        does: "copies the data of another replica before the new one starts",
        trials: &["scale::new_replica", "scale::replicas_come_and_go"],
    },
    Row {
        heading: PLANNED,
        what: "A volume of an earlier member holds transactions that the cluster lacks",
        does: "`scale` and `pvc prune` refuse to use or delete it, and list them",
        trials: &["scale::stale_volumes", "scale::half_left_over", "scale::former_primary"],
    },
    Row {
        heading: PLANNED,
        what: "The plugin is killed while it scales",
        does: "`operation resume` completes it, `operation abort` reverts it",
        trials: &["scale::killed"],
    },
    Row {
        heading: PLANNED,
        what: "`kubectl set image` instead of `upgrade`, for comparison",
        does: "Galera: failed statements; replication: the primary comes back read-only and stays so until you change it",
        trials: &["upgrade::plain_way"],
    },
];
