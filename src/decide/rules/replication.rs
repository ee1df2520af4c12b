//! `MDB3xx`: GTID replication. Roles come from SQL. Seen on MariaDB 10.11.19 and 11.8.6 unless a
//! text says otherwise.

rules! {
    NO_PRIMARY = "MDB301", Error, "No primary: no server accepts writes",
    "The replicas have no primary: there is no server with `read_only` OFF that is not a replica itself. Either the primary is down \
(another finding says why), or a switchover stopped halfway.

If the primary can come back soon, let it: nothing is lost. Kubernetes restarts it in place, and the replicas reconnect. Otherwise \
`kubectl mariadb failover NAME` promotes the replica that has received most, once it is certain that the old primary does not run. What \
only the old primary has committed is missing then, until it is read there.

mariadb-operator may do this itself (`autoFailover`). If it does not, `failover` works on its clusters, too. Never change their primary by \
SQL.";

    PRIMARY_READ_ONLY = "MDB302", Error, "The primary is read-only: no server accepts writes",
    "The server that the replicas replicate from (or the only server) responds and has `read_only` ON, so writes of ordinary accounts fail \
with error 1290. Usual causes: a switchover that stopped halfway, a configuration with `read_only=1` after a restart (a promotion at \
runtime does not survive it), an operator that is stuck.

`kubectl mariadb switchover NAME --to POD` with the pod of the primary makes it the only writable server, and attaches the others. On a \
single server, run `SET GLOBAL read_only=0`. Never make an old primary writable again after another one has accepted writes.

Replicas that accept writes do not help: what is written on them reaches no other server.

Accounts with `READ_ONLY ADMIN` or all privileges can write all the time.";

    TWO_WRITABLE = "MDB303", Error, "More than one server accepts writes",
    "Two or more servers have `read_only` OFF and do not replicate from another one, and there are replicas: there are two primaries. Each \
write goes to one history only, and the two cannot be merged by replication. Usual cause: after a failover the old primary came back \
writable, because `read_only` was not in its configuration.

The correct one is the server that the replicas replicate from and the clients use. `kubectl mariadb switchover NAME --to POD` with its pod \
makes the others read-only, moves their Services, and attaches them. A server with transactions of its own is not attached: save them with \
`kubectl mariadb backup errant POD --to errant.sql`, and run `kubectl mariadb rebuild POD`.";

    INDEPENDENT = "MDB304", Error, "Independent servers in one StatefulSet: nothing replicates",
    "The StatefulSet has several servers. Each of them accepts writes, and none replicates from another or is in a Galera cluster. A \
Service sends the writes of each client to a random server, and every server has other rows. A single-server template was scaled up, or \
replication (or Galera) was never configured.

Stop the clients, find the server with the data that you need, scale the StatefulSet so that only this server stays (with the PVCs \
retained), and set up replication from a backup of it. Compare the data before you delete the others: each may have acknowledged rows.";

    IO_STOPPED = "MDB311", Error, "A replica no longer receives: its IO thread is stopped by an error",
    "The IO thread ended with the shown error, so this replica gets no new transactions and falls further and further behind. \
`Seconds_Behind_Master` is then NULL, not a number.

Correct the cause of the error, then run `START SLAVE IO_THREAD`. The replica cannot be promoted until it has caught up.";

    SQL_STOPPED = "MDB312", Error, "A replica no longer applies: its SQL thread is stopped by an error",
    "A replicated statement failed on this replica, and its SQL thread stopped at it. Its data has not changed since, and probably differs \
from the primary's already: a statement that succeeded there fails here.

The error names the statement or row. Do not skip the event (`sql_slave_skip_counter`, `gtid_slave_pos` by hand) to make the thread run: \
the difference stays and grows. Replace the data of the replica (`kubectl mariadb rebuild POD`), unless you know exactly which row is \
missing and why.";

    PURGED = "MDB313", Error, "A replica needs binary logs that its source has purged",
    "Error 1236: the replica asks for a position that is older than the oldest binary log of its source. It was down too long, or the logs \
expire too early.

It cannot catch up from this source. If another server still has the logs, it can replicate from that one. Otherwise run `kubectl mariadb \
rebuild POD`. Do not set `gtid_slave_pos` forward: that skips all transactions in between. Raise `binlog_expire_logs_seconds` so that it \
outlasts your longest repair.";

    DIVERGED = "MDB314", Error, "A replica has transactions that its source does not have",
    "Error 1236: the replica's position is not in the binary log of its source. It executed or received transactions that the source never \
had, typically because it is an old primary that returned after a failover with commits that no other server had. The server refuses in \
strict mode and without it.

Save what only this replica has (`mariadb-binlog` from the last common GTID), then run `kubectl mariadb rebuild POD`. Forcing \
`gtid_slave_pos` back to the common point seems to work until the first key collision (1062), and keeps the rows that differ (seen on \
10.11).";

    CREDENTIALS = "MDB315", Error, "A replica cannot log in to its source",
    "The source refuses the replica's account (error 1045 and the like): wrong password, no such account, or not allowed from this \
address. The password was changed on one side, or the new primary came from a backup without the account.

Correct it on the primary, or give the replica the new password: `STOP SLAVE; CHANGE MASTER TO MASTER_PASSWORD='…'; START SLAVE`. \
Type it in a session, not on a command line.";

    OUT_OF_ORDER = "MDB316", Error, "A replica stopped at a GTID out of order",
    "Error 1950: a transaction arrives whose sequence number is not higher than one that is already in this replica's binary log, and \
`gtid_strict_mode` is ON. A client wrote directly to this replica, which looked healthy until the next replicated transaction.

The local transactions are errant: they are in `gtid_binlog_state` under this server's own id. Save them if they matter, then run `kubectl \
mariadb rebuild POD`. Without strict mode the replica would continue with different data, and nothing would report it. Keep `read_only=1` \
in the configuration of replicas.";

    DUPLICATE_KEY = "MDB317", Error, "A replica stopped at a row that it already has",
    "Error 1062: a replicated insert meets a row with the same key. The row was written on this replica directly, or the position was set \
back by hand, or the replica was configured a second time on data that was already ahead (mariadb-operator has been seen to do this when \
two replicas were added at once under writes).

Compare the row with the primary's. Run `kubectl mariadb rebuild POD`, unless you know where this one row comes from. Skipping the event \
hides one row, and the cause remains.";

    ROW_MISSING = "MDB318", Error, "A replica stopped at a row or table that it lacks",
    "Errors 1032 and 1146: a replicated update or delete does not find its row, or its table does not exist. The data of this replica \
differs from the primary's: a direct write, skipped events, an incomplete copy, a filter.

Run `kubectl mariadb rebuild POD`. `slave_exec_mode=IDEMPOTENT` and skipping only hide the difference.";

    STOPPED = "MDB319", Error, "A replica's threads are stopped without an error",
    "The IO or SQL thread is not running, and no error is recorded: `STOP SLAVE` was run, or the server was started with \
`skip_slave_start`. The replica falls behind without any error.

Find out whether maintenance or a backup is in progress. If not, run `START SLAVE`.";

    CONNECTING = "MDB320", Error, "A replica cannot reach its source",
    "The IO thread is `Connecting`: it retries every `Connect_Retry` seconds to reach its source, without success, \
although that server runs. The last IO error says more. Usual causes: the name does not resolve, a network policy, the port, TLS (an \
11.8 replica that is newly configured demands it from a 10.11 source), too many connections there.

Meanwhile it receives nothing, and its lag is unknown.";

    LAG = "MDB331", Warning, "A replica is more than 30 s behind",
    "`Seconds_Behind_Master` is above 30: the replica applies transactions that are more than 30 s old. Reads from it return old rows, and \
a failover to it has to wait until it has applied what it received.

Usual causes: a large transaction or DDL, tables without a primary key, slow storage, a single applier under a parallel load \
(`slave_parallel_threads`). A value of 0 does not prove that it has everything: the number compares only with what it has received.";

    DELAYED = "MDB333", Info, "A replica is delayed on purpose",
    "`MASTER_DELAY` is set, so this replica stays behind by that time: a safety net against mistakes. Its lag is intended. It cannot be \
promoted, and does not count as an up-to-date copy.";

    CHAINED = "MDB334", Warning, "A replica replicates from another replica",
    "The source of this replica is itself a working replica of the primary and logs what it replicates, so the primary's transactions \
arrive, with one more step. If the replica in between fails, this one receives nothing.

A chain made on purpose is fine. Otherwise it is left from a failover or switchover during which this replica was not reachable: let it \
replicate from the primary when it has caught up (`STOP SLAVE; CHANGE MASTER TO MASTER_HOST='…', MASTER_USE_GTID=slave_pos; START SLAVE`).";

    WRONG_SOURCE = "MDB335", Error, "A replica replicates from a server that is not the primary",
    "Both threads may say Yes with a lag of 0, and yet this replica does not replicate from the primary: its `Master_Host` names another \
server of the StatefulSet. It gets the primary's writes only as long as that server passes them on, and not at all if that server is an \
old primary whose own replication stopped.

It happens when a replica was not reachable during a failover or switchover and was left out. mariadb-operator 25.10.4 has been seen to \
leave such a replica, to report nothing, and to block at the next switchover with the primary read-only.

`kubectl mariadb switchover NAME --to POD` with the pod of the primary lets it replicate from the primary. If it has transactions of its \
own, or if mariadb-operator manages the cluster, `kubectl mariadb rebuild POD` gives it a new copy of the data. An intended chain is \
harmless; tell your colleagues about it.";

    EXTERNAL_SOURCE = "MDB336", Info, "A server replicates from outside of this StatefulSet",
    "The source host of this server is none of the StatefulSet's pods or Services: another cluster, another namespace, or a proxy. For a \
standby cluster this is intended. This plugin cannot check whether it is the correct source.";

    NOT_REPLICATING = "MDB337", Error, "A server does not replicate from any other one",
    "There is a primary, and this server replicates neither from it nor from another server. It is read-only, so nothing diverges, but it \
gets no data and serves only old rows. It was never attached, or `RESET SLAVE ALL` was run on it.

`kubectl mariadb switchover NAME --to POD` with the pod of the primary attaches it, unless it has transactions of its own. An empty server, \
or one that needs binary logs that the primary has deleted, must get a copy of the data instead: `kubectl mariadb rebuild POD`.";

    SERVER_ID_DIFFERS = "MDB338", Warning, "A replica is connected to another server than `Master_Host` names",
    "`Master_Host` names the primary, but the server id that the IO thread connected to (`Master_Server_Id`) is another one. When it \
connected, the name or a Service led to a different server. The connection stays, although the name now leads to the primary.

`STOP SLAVE IO_THREAD; START SLAVE IO_THREAD` makes it connect again. Use the pod's own DNS name as source, not a Service that moves. Two \
servers with the same or a changed `server_id` also look like this.";

    PRIMARY_HAS_SOURCE = "MDB339", Warning, "The primary itself replicates from a server of this StatefulSet",
    "The server that others replicate from, and that accepts writes, is itself a replica of a pod of this StatefulSet: a ring. It is left \
from an unfinished switchover, or is intentional multi-primary replication. A transaction can return to the server where it was made, and \
it is unclear which server has the correct data.

If it is not intended, compare the GTIDs, then run `STOP SLAVE; RESET SLAVE ALL` on the primary.";

    NOT_COMPARABLE = "MDB340", Warning, "Positions of a replica and the primary cannot be compared",
    "The replica's position has a replication domain that the primary's lacks, and the replica logs too little to distinguish its own \
transactions from replicated ones (binary log or `log_slave_updates` off). So it is unknown whether it is behind or has transactions of \
its own.

The domain may come from an earlier source or from `gtid_domain_id` settings that differ. Do not promote it before this is clear.";

    PRIMARY_LOST_DATA = "MDB356", Error, "The primary has lost transactions that it wrote",
    "Replicas have transactions with the server id of the primary that the primary itself does not have. Its volume was lost, replaced or \
restored from an old snapshot, and its start script may have created an empty database there. The replicas have the good data: do not rebuild \
them.

Stop your applications. Save the data with the command that is printed, and look at it. Then `kubectl mariadb restore NAME --from FILE` brings it \
back to the primary, and `kubectl mariadb rebuild POD` gives the replicas its new history.";

    ERRANT = "MDB341", Error, "A server has transactions that the primary does not have",
    "In `gtid_binlog_state` of this server there are sequence numbers, under some domain and server id, above what the primary has: \
transactions that exist only here. A client wrote to a replica, or an old primary returned with commits that no other server received.

With `gtid_strict_mode`, replication stops at the next replicated transaction (error 1950, or 1236 when it reconnects). Without it, \
replication continues with different data and without an error. Promoted, it would make the others diverge.

The GTIDs are listed. Read them with `mariadb-binlog` and decide whether to keep them; then run `kubectl mariadb rebuild POD`. Never hide \
them by setting `gtid_slave_pos`.";

    WRITABLE_REPLICA = "MDB342", Warning, "A replica accepts writes",
    "This replica has `read_only` OFF. Nothing is wrong until a client or a script writes to it: then it has errant transactions, stops or \
diverges without an error, and has to be rebuilt.

Run `SET GLOBAL read_only=1` now, and set `read_only=1` in its configuration: a value that is set at runtime is gone after a restart. \
`super_read_only` does not exist in MariaDB.";

    RESTARTS_WRITABLE = "MDB343", Warning, "A replica would be writable after a restart",
    "The server is read-only now, but only because that was set at runtime: its own start configuration has `read_only` off, so its next \
start makes it writable. If it was the primary before, it would restart as a primary, and with a start script or Service that chooses by \
ordinal, clients would write to it: two primaries.

`kubectl mariadb restart` and `upgrade` make it read-only again. After any other restart, `kubectl mariadb switchover NAME --to POD` with \
the pod of the primary restores the roles. To remove the risk, set `read_only=1` in the configuration of all servers, or switch over to the \
server that the configuration makes the primary.";

    PRIMARY_STARTS_WRITABLE = "MDB344", Info, "The primary would be writable after a restart",
    "The start configuration of the primary has `read_only` off, so after a crash it comes back as a primary, which is what you want as \
long as it is the only one. After a failover it is not: the old primary then returns writable while the new one is writable, too, and \
accepts writes of clients that still reach it (seen on 10.11).

To prevent that, set `read_only=1` in its configuration. With that setting, `kubectl mariadb restart` and `upgrade` make it writable again after its restart. After any other \
restart, `status` prints the command that does.";

    NOT_A_CANDIDATE = "MDB345", Warning, "A replica is a poor candidate for promotion: its binary log is off or incomplete",
    "`log_bin` or `log_slave_updates` is OFF on this replica. `failover` can promote it, at a cost. Without `log_slave_updates`, servers \
that are behind it have to be rebuilt. Without `log_bin`, nothing replicates until it is restarted and all others are rebuilt, and whether it \
has transactions of its own cannot be checked.

Set both in the configuration and restart it. For a replica that only serves reads or backups, this may be intended.";

    NO_GTID = "MDB346", Warning, "A replica replicates by file and offset, not by GTID",
    "`Using_Gtid` is `No`. It works as long as the source stays the same. In a failover, the replica must apply its whole relay log before \
it can be compared with others, and is changed to GTID. If it is down then and follows a Service, it would read the wrong binary log later.

When it has caught up: `STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE`, after checking that `gtid_slave_pos` is not \
empty.";

    MULTI_SOURCE = "MDB347", Info, "A server replicates from several sources",
    "There is more than one replication channel on this server. Each one is checked by itself. The row of the pod shows the one that \
replicates from the primary of this StatefulSet, if there is one.";

    OLDER_THAN_SOURCE = "MDB348", Warning, "A replica is older than its primary",
    "The replica runs an older release series than the primary. Replicating from a newer server to an older one is not supported: it works \
until the older server receives a statement or event that it does not understand. Then it stops or, worse, applies it differently.

In an upgrade the replicas go first and the primary last. Upgrade the replica, or switch back to a primary of its version before clients \
use new features.";

    MIXED_VERSIONS = "MDB349", Warning, "The servers run different versions",
    "The servers do not run the same version. During a rolling upgrade this is normal, with replicas newer than the primary. It should be \
short, and no schema changes should be made meanwhile.

If no upgrade is in progress, a floating image tag with `imagePullPolicy: Always` is the usual reason.";

    SERVICE_ELSEWHERE = "MDB351", Error, "The Service for writers sends clients to other servers than the primary",
    "A Service that is meant for writers (by its name, its selector, or because it selects one single pod) has ready endpoints that are \
not the primary. Writers that use it reach a replica: their writes fail with error 1290 if that is read-only, and make errant transactions \
if it is not.

It happens when the primary was changed by SQL but the Service was not, or when a role label was not moved. Point its selector to the pod \
that is the primary by SQL. If the Service is correct and the primary is not, the wrong server was promoted: compare GTIDs before you \
change anything.";

    SKIPS_ERRORS = "MDB352", Warning, "A replica skips replication errors: its rows may differ",
    "`slave_skip_errors`, `slave_exec_mode=IDEMPOTENT` or `sql_slave_skip_counter` let this replica continue when a replicated change \
fails on it. Both threads say Yes and the lag is 0, but the change is missing: its rows may differ from the primary's. It cannot be \
promoted, and cannot be the source of a copy.

Compare its rows: `kubectl mariadb sql --on all -e 'CHECKSUM TABLE …'`. If they differ, run `kubectl mariadb rebuild POD`. Then remove the \
setting from the configuration and restart the replica: `slave_skip_errors` cannot be changed at runtime.";

    WRITABLE_RING = "MDB353", Warning, "Writable servers replicate in a ring",
    "Each of these servers accepts writes and replicates from the next one, and the last from the first: multi-primary replication. Every \
write reaches every server as long as all links run. Two servers that change the same row at the same time end up with different rows or \
with a stopped replica, and when one server fails, the others no longer get everything.

There is no single primary, so commands that need one are refused; to change data, name the server: `kubectl mariadb sql --on POD \
--write`. To get one primary: send all clients to one server, make the others read-only (`SET GLOBAL read_only=1`), wait until all have \
the same `gtid_current_pos`, then end the replication of the one that stays writable (`STOP SLAVE; RESET SLAVE ALL`) and let the others \
replicate from it.";

    LOST_GTID = "MDB354", Warning, "A replica no longer replicates by GTID",
    "`Using_Gtid` is `No` on this replica, although others use GTID, or its server runs 12.3.2: an upgrade to that version resets \
`master_use_gtid` (MDEV-39788, fixed in 12.3.3). It continues by file and offset. After a failover it cannot replicate from another \
primary.

When it has caught up, on this replica: `STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE`, after checking that \
`gtid_slave_pos` is not empty.";

    REPLICAS_ELSEWHERE = "MDB355", Info, "Servers outside of this StatefulSet replicate from the primary",
    "`SHOW REPLICA HOSTS` on the primary lists replicas that are not pods of this StatefulSet: the replicas have a StatefulSet of their \
own, as in the Bitnami chart, or another cluster. While the primary is down they get no new data.

Upgrade them before this StatefulSet: a replica must not be older than its primary.";

    PRIMARY_DISPUTED = "MDB357", Error, "The evidence disagrees about which server is the primary",
    "The primary is determined from four sources: where the replicas replicate from, `read_only`, the Services for writers, and the last \
promotion in the journal. Here they name different servers. Usual causes: an old primary has returned writable after a failover, Helm or \
GitOps has pointed a Service back to it, or a pod has started writable on a new volume.

Commands that depend on the primary change nothing until you choose it: `kubectl mariadb switchover NAME --to POD`. That makes the other \
servers read-only, points the Services to POD, and attaches the servers that can replicate from it. It deletes no data. Compare \
`gtid_binlog_state` first: transactions that only another server has are not visible to clients afterwards.";

    PRIMARY_WITHOUT_BINARY_LOG = "MDB361", Error, "The primary has no binary log: nothing replicates",
    "`log_bin` is OFF on the primary, usually because a failover has promoted a replica that was configured without it. No server can \
replicate from it: new rows exist on its volume only, and the others serve old rows.

Set `log_bin`, `log_slave_updates` and `read_only` for every pod, and restart the primary. The printed patch adds them to the arguments of the server; if \
a script starts it, or the StatefulSet comes from Helm or Git, set them there. Pods that are down must run first, because Kubernetes \
replaces no pod until then: `kubectl mariadb rebuild POD` gives them a copy to start on. Writes stop until the roles are restored.

Afterwards, `kubectl mariadb status` prints the command that restores the roles, as after every later restart of the primary, and a `rebuild` for every other server. They cannot \
continue from their old positions, because no binary log has the writes in between.";
}
