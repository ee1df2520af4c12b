//! `MDB3xx`: GTID replication. Roles come from SQL. Seen on MariaDB 10.11.19 and 11.8.6 unless a
//! text says otherwise.

rules! {
    NO_PRIMARY = "MDB301", Error, "No primary: no server accepts writes",
    "The primary is down, or a switchover stopped halfway. Another finding may say why.

If the primary can return soon, let it: nothing is lost, and the replicas reconnect. Otherwise run \
`kubectl mariadb failover NAME`, which promotes the most advanced replica. Commits that no replica \
received are then missing until the old primary returns.

mariadb-operator may fail over by itself (`autoFailover`). If it does not, use `failover` as well. \
Never promote one of its servers by SQL.";

    PRIMARY_READ_ONLY = "MDB302", Error, "The primary is read-only: no server accepts writes",
    "`read_only` is ON on the primary or the only server, so writes fail with error 1290 (except \
with `READ_ONLY ADMIN`). Usual causes: a restart with `read_only=1` in the configuration, an \
interrupted switchover, or a stuck operator.

Run the printed command: `kubectl mariadb switchover NAME --to POD` with the primary's own pod, or \
on a single server `SET GLOBAL read_only=OFF`. Never make an old primary writable after another \
server has accepted writes.";

    TWO_WRITABLE = "MDB303", Error, "More than one server accepts writes",
    "Several servers are writable and act as primaries, so their data diverges. Usually the old \
primary has returned writable after a failover.

Run `kubectl mariadb switchover NAME --to POD` with the server that the replicas and clients use. \
The others become its read-only replicas. If one has transactions of its own, save them with \
`kubectl mariadb backup errant POD --to errant.sql`, then run `kubectl mariadb rebuild POD`.";

    INDEPENDENT = "MDB304", Error, "Independent servers in one StatefulSet: nothing replicates",
    "The servers use neither replication nor Galera. Each has its own data, and a Service may send \
clients to any of them. Usually a single server was scaled up.

Stop the clients, and compare the servers with `kubectl mariadb sql NAME --on all`: each may have \
acknowledged rows. Save each with `kubectl mariadb backup create NAME --from POD`. Then scale down to one server, keeping the PVCs, and load \
the missing rows there.";

    IO_STOPPED = "MDB311", Error, "A replica no longer receives: its IO thread is stopped by an error",
    "The IO thread has stopped at the error shown, so the replica receives no new transactions and \
serves old rows. It cannot be promoted until it has caught up.

Correct the cause, then run `kubectl mariadb sql NAME --on POD --write -e 'START SLAVE'`.";

    SQL_STOPPED = "MDB312", Error, "A replica no longer applies: its SQL thread is stopped by an error",
    "A replicated statement failed on this replica, so its data probably differs from the \
primary's. It applies nothing more, and serves old rows.

Run `kubectl mariadb rebuild POD`, unless you can correct the exact cause that the error names. Do \
not skip the event with `sql_slave_skip_counter` or `gtid_slave_pos`: the difference would stay.";

    PURGED = "MDB313", Error, "A replica needs binary logs that its source has purged",
    "Error 1236: the source has deleted binary logs that this replica still needs. The replica was \
down for too long, or the logs expire too early.

Run `kubectl mariadb rebuild POD`, and consider raising `binlog_expire_logs_seconds`. Do not move \
`gtid_slave_pos` forward: that skips transactions.";

    DIVERGED = "MDB314", Error, "A replica has transactions that its source does not have",
    "Error 1236: the replica has transactions that its source never had. Usually it is an old \
primary, whose last commits reached no replica before a failover. Or mariadb-operator has deleted \
the binary logs of such a server, and with them its position.

Save them with `kubectl mariadb backup errant POD --to errant.sql`, then run `kubectl mariadb \
rebuild POD`. Do not set `gtid_slave_pos` back: the different rows would stay, and stop \
replication later.";

    CREDENTIALS = "MDB315", Error, "A replica cannot log in to its source",
    "The source refuses the replica's account (error 1045 and the like): wrong password, no such \
account, or not allowed from this address. The password was changed on one side, or the new \
primary came from a backup without the account.

Correct it on the primary, or give the replica the new password: `STOP SLAVE; CHANGE MASTER TO \
MASTER_PASSWORD='…'; START SLAVE`. Type it in a session, not on a command line.";

    OUT_OF_ORDER = "MDB316", Error, "A replica stopped at a GTID out of order",
    "Error 1950: a client or a script wrote directly to this replica, and `gtid_strict_mode` \
stopped it at the next replicated transaction.

Save those writes with `kubectl mariadb backup errant POD --to errant.sql`, then run `kubectl \
mariadb rebuild POD`. Set `read_only=1` in the configuration of replicas. Do not turn strict mode \
off: that only hides the difference.";

    DUPLICATE_KEY = "MDB317", Error, "A replica stopped at a row that it already has",
    "Error 1062: a replicated insert has met a row with the same key. A client wrote it on this \
replica, or replication was started from too early a position.

Run `kubectl mariadb rebuild POD`. It first lists transactions that only this replica has. Do not \
skip the event: other rows may differ, too.";

    ROW_MISSING = "MDB318", Error, "A replica stopped at a row or table that it lacks",
    "Errors 1032 and 1146: a replicated update or delete does not find its row, or its table does \
not exist. The data of this replica differs from the primary's: a direct write, skipped events, an \
incomplete copy, a filter.

Run `kubectl mariadb rebuild POD`. `slave_exec_mode=IDEMPOTENT` and skipping only hide the \
difference.";

    STOPPED = "MDB319", Error, "A replica's threads are stopped without an error",
    "A replication thread is stopped without an error: a user or a tool ran `STOP SLAVE`, or the \
server started with `skip_slave_start`. The replica serves old rows.

Unless maintenance or a backup is in progress, run the printed command, usually `START SLAVE` on \
this replica. On a Galera member whose source is its own cluster, the channel is left over: remove it with `RESET SLAVE ALL`.";

    CONNECTING = "MDB320", Error, "A replica cannot reach its source",
    "The IO thread keeps trying to connect to its source, which is running. Meanwhile the replica \
receives nothing.

The last IO error gives the reason. Check DNS, NetworkPolicies, the port, and the source's \
connection limit. From MariaDB 11.4 on, a replica requires TLS by default, which an older source \
may not offer. The replica reconnects by itself once this is corrected.";

    LAG = "MDB331", Warning, "A replica is more than 30 s behind",
    "The replica applies transactions that are more than 30 s old, not counting an intended delay. \
Reads there return old rows, and a failover to it has to wait.

The printed command shows what it is applying. Wait for a large transaction or DDL statement. If \
the lag keeps growing, check its storage, add missing primary keys, or raise \
`slave_parallel_threads`.";

    DELAYED = "MDB333", Info, "A replica is delayed on purpose",
    "`MASTER_DELAY` keeps this replica behind the primary, as a protection against mistakes. It is \
never promoted, and does not count as an up-to-date copy.

No action is needed. To end the delay, run `STOP SLAVE; CHANGE MASTER TO MASTER_DELAY=0; START \
SLAVE` on it.";

    CHAINED = "MDB334", Warning, "A replica replicates from another replica",
    "This replica gets the primary's transactions through another replica, and receives nothing if \
that one fails. It may have missed a failover or switchover.

If the chain is not intended, run `kubectl mariadb switchover NAME --to POD` with the primary's \
own pod, which attaches it to the primary. With mariadb-operator, run `kubectl mariadb rebuild \
POD` on the replica instead.";

    WRONG_SOURCE = "MDB335", Error, "A replica replicates from a server that is not the primary",
    "The replica's source is not the primary, and does not pass on the primary's writes. So it \
serves old rows, even if both threads run and the lag is 0. Usually it missed a failover or \
switchover.

Run `kubectl mariadb switchover NAME --to POD` with the primary's own pod, which attaches it. If \
it has transactions of its own, run `kubectl mariadb rebuild POD` on it instead. With \
mariadb-operator, do that soon: its next switchover would hang with the primary read-only.";

    EXTERNAL_SOURCE = "MDB336", Info, "A server replicates from outside of this StatefulSet",
    "The source of this server is not a pod or Service of this cluster. It may be another cluster, \
or a proxy. For a standby cluster, no action is needed.

The plugin cannot check that source. If you do not expect it, check `Master_Host` in the evidence.";

    NOT_REPLICATING = "MDB337", Error, "A server does not replicate from any other one",
    "This server is read-only, and has no replication source, so it serves old rows. It was never \
attached, or `RESET SLAVE ALL` was run on it.

Run `kubectl mariadb switchover NAME --to POD` with the primary's own pod, which attaches it. If \
that is refused, if the server is empty, or with mariadb-operator, run `kubectl mariadb rebuild \
POD` on it.";

    SERVER_ID_DIFFERS = "MDB338", Warning, "A replica is connected to another server than `Master_Host` names",
    "`Master_Host` now leads to another server than the one that this replica is connected to \
(`Master_Server_Id`). The name or Service has moved since it connected, or a `server_id` has \
changed.

Run `STOP SLAVE IO_THREAD; START SLAVE IO_THREAD` on the replica to reconnect. To prevent this, \
use the DNS name of the primary's pod as the source.";

    PRIMARY_HAS_SOURCE = "MDB339", Warning, "The primary itself replicates from a server of this StatefulSet",
    "The primary is also configured as a replica of another pod, so writes on that pod can reach \
it. This is left from an interrupted switchover, unless you use multi-primary replication.

If it is not intended, check with `kubectl mariadb status NAME` that no server has transactions \
that the primary lacks. Then run `STOP SLAVE; RESET SLAVE ALL` on the primary.";

    NOT_COMPARABLE = "MDB340", Warning, "Positions of a replica and the primary cannot be compared",
    "The replica has a GTID domain that the primary lacks, and no binary log that shows where it \
comes from. It may be left from an earlier source, or the replica may have transactions of its \
own.

Compare the rows with `kubectl mariadb verify-data NAME`. If they differ, run `kubectl mariadb \
rebuild POD`. Do not promote this replica before that.";

    PRIMARY_LOST_DATA = "MDB356", Error, "The primary has lost transactions that it wrote",
    "Replicas have transactions that the primary wrote and no longer has. Its volume was lost, \
replaced or restored. The replicas have the good data: do not rebuild them yet.

Stop your applications, and back up a replica with the printed command. Check that backup, and \
load it with `kubectl mariadb restore NAME --from FILE`. Only then run `kubectl mariadb rebuild \
POD` for each replica.";

    ERRANT = "MDB341", Error, "A server has transactions that the primary does not have",
    "This server has errant transactions: a client wrote to it, or it is an old primary whose last \
commits reached no replica. Its data differs from the primary's, and replication may stop (error \
1950 or 1236).

Save them with `kubectl mariadb backup errant POD --to errant.sql`, then run `kubectl mariadb \
rebuild POD`. Do not promote this server, and do not hide them by setting `gtid_slave_pos`.";

    WRITABLE_REPLICA = "MDB342", Warning, "A replica accepts writes",
    "`read_only` is OFF on this replica. Anything that a client writes there reaches no other \
server, and the replica then needs a rebuild.

Run the printed command, which sets `read_only` now. Also set `read_only=1` in its configuration, \
or the next restart undoes it.";

    WRITE_LOCKED = "MDB350", Warning, "A former primary is still locked",
    "A switchover stops the writes of all accounts on the old primary with the global read lock, \
because `read_only` does not stop `root`. That lock has not ended, so this replica applies nothing, \
and its readers see old rows. With `--routing external`, it stays until you have moved the clients. \
Otherwise the switchover was interrupted, or a client of such an account keeps connecting there to write.

Send all writers to the primary. Then resume the operation if it is unfinished, or run \
`kubectl mariadb switchover NAME --to POD` with the primary's pod. Do not kill the session with the lock: what such a \
client then writes reaches no other server.";

    HELD_BY_FAILOVER = "MDB358", Error, "A failed primary is kept stopped",
    "A failover has replaced this primary. If it started, it could accept writes that would reach no \
other server: its configuration is not known to set `read_only`, or clients still have its address. \
So a finalizer keeps its pod Terminating. Meanwhile, a StatefulSet with the policy `OrderedReady` \
replaces no later pod, and its node cannot be drained.

Send all clients to the new primary. Then run `kubectl mariadb switchover NAME --to POD` with the new \
primary's pod, which starts the old one and makes it a replica. It also creates the new primary's pod \
if that is missing. To start the old one although no server was promoted, remove the finalizer as \
MDB125 shows.";

    REPLICA_OPTION_LEFT = "MDB359", Warning, "The primary would be read-only after a restart",
    "A switchover or failover has set `read_only` in the ConfigMap of this server, which was a replica \
from then on. It is the primary again, but the option is still there. After its next restart, \
writes would fail.

Run `kubectl mariadb switchover NAME --to POD` with the primary's own pod. It removes the option, and \
restarts nothing.";

    RESTARTS_WRITABLE = "MDB343", Warning, "A replica would be writable after a restart",
    "The replica is read-only now, but its configuration does not set `read_only`. After a \
restart, clients could write to it, and an old primary could return as a second one.

Set `read_only=1` in the configuration of all servers. Until then, `restart` and `upgrade` restore \
the roles themselves. After any other restart, run `kubectl mariadb switchover NAME --to POD` with \
the primary's own pod.";

    PRIMARY_STARTS_WRITABLE = "MDB344", Info, "The primary would be writable after a restart",
    "The primary's configuration does not set `read_only`. After a crash it accepts writes again \
by itself. But after a failover, it returns as a second writable server.

To prevent that, set `read_only=1` in its configuration. `restart` and `upgrade` then make it \
writable again. After any other restart, writes fail until you run the command that `status` \
prints.";

    NOT_A_CANDIDATE = "MDB345", Warning, "A replica is a poor candidate for promotion: its binary log is off or incomplete",
    "`log_bin` or `log_slave_updates` is OFF on this replica. If `failover` promotes it, the \
replicas that are behind need a rebuild. Without `log_bin`, all of them do, and the new primary \
needs a restart.

Run `kubectl mariadb config set NAME log_bin=ON log_slave_updates=ON`. A replica that is never to be promoted can stay as \
it is.";

    NO_GTID = "MDB346", Warning, "A replica replicates by file and offset, not by GTID",
    "`Using_Gtid` is `No`. A file position is valid on one source only, so a failover takes \
longer, and a replica that misses it may read the wrong binary log.

When the replica has caught up, check that `gtid_slave_pos` is not empty. Then run `STOP SLAVE; \
CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE` on it.";

    MULTI_SOURCE = "MDB347", Info, "A server replicates from several sources",
    "The server has several replication channels. Each one is checked; the table shows the one \
from this cluster's primary. Such a server is never promoted.

No action is needed if this is intended. `SHOW ALL SLAVES STATUS` lists the channels.";

    OLDER_THAN_SOURCE = "MDB348", Warning, "A replica is older than its primary",
    "The replica runs an older release series than the primary, which MariaDB does not support. It \
can stop at an event that it does not know, or apply it differently.

Upgrade the replica with `kubectl mariadb upgrade NAME --image IMAGE`, or switch over to a server \
of the older series before clients use new features.";

    MIXED_VERSIONS = "MDB349", Warning, "The servers run different versions",
    "The servers run different versions. This is normal during an upgrade: complete it with \
`kubectl mariadb upgrade NAME`, and change no tables until then.

If there is no upgrade, a floating image tag is the usual cause: use an exact one.";

    SERVICE_ELSEWHERE = "MDB351", Error, "The Service for writers sends clients to other servers than the primary",
    "A Service for writers selects a replica, or no pod at all. Writes fail, or create errant \
transactions on a writable replica. Usually the primary was changed by SQL, and the Service or a \
role label was not. With Galera, it selects one member, whose pod is not Ready.

Point the Service to the primary; `status` prints the patch where that is safe. If the Service is \
right and the wrong server was promoted, compare their GTIDs first, then run `kubectl mariadb \
switchover NAME --to POD`.";

    SKIPS_ERRORS = "MDB352", Warning, "A replica skips replication errors: its rows may differ",
    "`slave_skip_errors`, `slave_exec_mode=IDEMPOTENT` or `sql_slave_skip_counter` lets this \
replica skip changes that fail. It looks healthy, but its rows may differ. It is never promoted or \
copied.

Remove the setting from its configuration, and restart it. Then run `kubectl mariadb verify-data \
NAME`, and `kubectl mariadb rebuild POD` if the rows differ.";

    WRITABLE_RING = "MDB353", Warning, "Writable servers replicate in a ring",
    "Each server accepts writes and replicates from the next one. Conflicting writes make the rows \
differ or stop replication, and one failed server breaks the ring. Commands that require a single \
primary refuse, and `sql --write` requires `--on POD`.

To get one primary, send all clients to one server, and run `SET GLOBAL read_only=1` on the \
others. When all have the same `gtid_current_pos`, run `STOP SLAVE; RESET SLAVE ALL` on the \
writable one, and let the others replicate from it.";

    LOST_GTID = "MDB354", Warning, "A replica no longer replicates by GTID",
    "`Using_Gtid` is `No`, although other replicas use GTID, or the server runs 12.3.2, whose \
upgrade resets it (MDEV-39788, fixed in 12.3.3). Its file position is of no use on another \
primary.

When the replica has caught up, check that `gtid_slave_pos` is not empty. Then run `STOP SLAVE; \
CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE` on it.";

    REPLICAS_ELSEWHERE = "MDB355", Info, "Servers outside of this StatefulSet replicate from the primary",
    "The primary has replicas that are not among the pods shown, for example in another namespace \
or cluster. The plugin does not check or change them.

Upgrade them before this cluster: a replica must not be older than its primary. After a switchover \
or failover, check that they follow the new primary.";

    PRIMARY_DISPUTED = "MDB357", Error, "The evidence disagrees about which server is the primary",
    "The replicas, `read_only`, the Services and the last recorded promotion do not name the same \
primary. Usually an old primary has returned writable, or Helm or GitOps has pointed a Service \
back to it. Commands that require the primary refuse.

Choose it with `kubectl mariadb switchover NAME --to POD`; `status` offers a server that has all \
transactions first. The others become read-only, and the Services select POD. No data is deleted, \
but clients no longer see transactions that only another server has.";

    PRIMARY_WITHOUT_BINARY_LOG = "MDB361", Error, "The primary has no binary log: nothing replicates",
    "`log_bin` is OFF on the primary, usually because a failover promoted a replica without it. \
New rows exist on this server only, and the others serve old rows.

Run the commands that `status` prints, one at a time. They rebuild pods that are down, set \
`log_bin`, `log_slave_updates` and `read_only` for all pods, make the restarted primary writable, \
and rebuild the other servers. Writes stop from the restart until the primary is writable.

If a script starts the server, or the StatefulSet comes from Helm or Git, set the three options \
there instead of using the printed patch.";
}
