//! `MDB792` to `MDB802`, and from `MDB810`: why a switchover, a failover or the rebuild of a
//! replica is refused.

rules! {
    OTHER_PRIMARY = "MDB792", Error, "Another server is the primary than expected",
    "The primary is not the pod in `--expected-primary`. A failover or another user may have moved \
it. Nothing was changed.

Check `kubectl mariadb status NAME`. If you still want the switchover, run it with the current \
primary.";

    REPLICAS_BEHIND = "MDB793", Error, "Not every replica has caught up with the primary",
    "A switchover requires that every Ready replica responds, replicates from the primary, and \
lags by at most `--max-lag` (1 s). Otherwise clients would wait longer to write.

Try again in a moment, or repair what `kubectl mariadb status NAME` shows. A higher `--max-lag` \
accepts a longer pause.";

    NO_PROMOTABLE_REPLICA = "MDB794", Error, "No replica can become the primary",
    "A new primary must have exactly the old one's data: one source, no filter, no delay, no \
skipped errors, and no transactions of its own. A switchover also requires a binary log that the \
other replicas can continue from. It promotes a replica without `log_bin` only if `--to` names it.

Correct the listed reasons, with the printed commands if there are any. Or choose another replica \
with `--to`.";

    CLIENTS_NOT_REROUTED = "MDB795", Error, "Clients would not reach the new primary",
    "No Service selects the primary by pod name, pod index or role label, so the plugin cannot \
move the clients. They would keep using the old, read-only primary.

Create a Service that selects the primary by `statefulset.kubernetes.io/pod-name`, and let clients \
use it. Or add `--routing external`, and move the clients yourself.";

    PRIMARY_BUSY = "MDB796", Error, "A statement on the primary would block all writes",
    "The primary can become read-only only after the listed statements and table locks have ended. \
All other writes would wait for that long.

Wait for them, or find them with `kubectl mariadb top NAME` and end them with `kill`. Then run the \
command again.";

    PRIMARY_RESPONDS = "MDB797", Error, "The primary responds, so no failover is done",
    "The primary still runs, and a failover could lose transactions that no replica has received. \
Run `kubectl mariadb switchover NAME` instead, which loses none. If clients cannot write, `kubectl \
mariadb status NAME` says why.

In a network partition, `failover` works once every replica reports that it cannot connect (after \
`slave_net_timeout`, 60 s by default).";

    PRIMARY_MAY_RUN = "MDB798", Error, "The old primary may still run",
    "The old primary or its node does not respond, but it may still accept writes. Promoting \
another server could leave two primaries, whose data cannot be merged.

Make sure that the machine is off. Then set the taint `node.kubernetes.io/out-of-service` with the \
printed command, or delete the Node, and run the command again. Remove the taint when the machine is \
back. If only the server hangs, the printed command deletes its pod.";

    PROMOTION_MAY_LOSE = "MDB799", Error, "The failover may lose transactions that another server has",
    "Another server may have transactions that the new primary lacks. For example, a replica does \
not respond or has received more, or the old primary still runs behind a network partition. The \
reasons are listed.

If you can, bring that server back, or choose the better replica with `--to`. Otherwise run the \
printed command, whose `--accept-data-loss` accepts exactly this loss. `-y` never does.";

    SERVER_DIVERGED = "MDB800", Error, "A server cannot replicate from the primary: its data differs",
    "The server has transactions that the primary lacks, has no GTID position, or needs binary \
logs that the primary has deleted. If it does not respond, it is unknown what it has.

Save its own transactions with `kubectl mariadb backup errant POD --to errant.sql`. Then run \
`kubectl mariadb rebuild POD`, which prints the `--accept-data-loss` that it requires.";

    OPERATOR_CANNOT_SWITCH = "MDB801", Error, "mariadb-operator cannot do a switchover now",
    "mariadb-operator has to adopt the new primary, and it is suspended or busy with an update, a \
restore, a recovery or a resize. Before 26.10, it also cannot move the primary of MariaDB 12.3 or \
later.

Wait, or run the printed command, then try again. If a MaxScale chooses the primary, the printed \
command moves it through MaxScale; that command is untested.";

    CANNOT_REBUILD_REPLICA = "MDB802", Error, "The replica cannot be rebuilt now",
    "`rebuild` requires a single primary with a binary log, a server to copy from, and room for \
the copy beside the old data. It does not rebuild the primary itself, or a replica of an external \
server.

Correct the listed reason, and run the command again. If mariadb-operator recovers this replica or \
waits for it, first run `kubectl mariadb suspend NAME`.";

    PRIMARY_UNDECIDED = "MDB810", Error, "It is not certain which server is the primary",
    "The replicas, `read_only`, the Services and the journal name different servers as the primary \
(MDB357). A command that took the wrong one could replace the only copy of acknowledged rows, so \
nothing was changed.

The evidence is listed. Choose the primary with `kubectl mariadb switchover NAME --to POD`, then \
run the command again.";

    REPLICA_WOULD_TAKE_WRITES = "MDB813", Error, "A replica would accept writes while it starts",
    "The configuration of this replica does not set `read_only`, and the only Service for writers \
selects it as well as the primary. Rows that clients write there after its start would reach no \
other server.

The printed command lets that Service select only the primary. Or set `read_only=ON` in the \
option file of the replicas. Then run the command again.";

    KEYS_IN_DATADIR = "MDB818", Error, "A member would be left without its encryption keys",
    "`file_key_management_filename` names a file on the volume of each server. A copy of the data does not \
bring that file to a new volume, and an SST deletes it from the data directory. The member could then not read its tables.

Copy the file into a Secret, mount that in the pods outside of the data directory, and let the option \
name it there. When the servers have restarted, run the command again. Keep a copy of the keys elsewhere, \
too: no backup has them.";

    TARGET_WRITABLE = "MDB811", Error, "A server that accepts writes is not rebuilt",
    "`read_only` is OFF on this server, so a rebuild could delete rows that clients are writing \
there. No flag overrides this. Only a replica that starts writable, and that no Service for writers \
selects, is made read-only by `rebuild` itself.

Make sure that your applications do not use it. Make it read-only with the printed command, and \
run `rebuild` again.";

    LOGIN_FAILS = "MDB812", Error, "A server could not replicate from the new primary",
    "`switchover` tests the replication login from each pod to the new primary, and one test \
failed. The old primary stays. Correct the error, and run the command again.

TLS error: add `*.SERVICE` for the headless Service to the certificate, and run `FLUSH SSL` on \
each server. Access denied: create the account on the primary for all pods, with `GRANT \
REPLICATION SLAVE`. No connection: let the NetworkPolicies allow traffic between all pods.";

    REPLICATION_BROKEN = "MDB815", Error, "A replica has stopped at an error that does not clear",
    "The operation was waiting for this replica, but its replication has stopped at an error. \
`kubectl mariadb status NAME` prints the repair, usually `kubectl mariadb rebuild POD`.

Error 1950 right after a start means that a start script or `postStart` hook writes on the \
replica, for example with `GRANT`. Let it run `SET sql_log_bin=0` first, or the error returns at \
the next start.";

    PRIMARY_UNWRITABLE = "MDB816", Error, "The server is the primary, but clients cannot write there",
    "`--to` names the current primary, but making it writable would not help, or is unsafe. It \
does not respond, its pod is not Ready, another setting blocks writes, mariadb-operator controls \
its role, or it has lost transactions (MDB356).

The reason is listed, and `kubectl mariadb status NAME` prints the repair.";

    PRIMARY_NOT_PROVEN_DOWN = "MDB817", Error, "The primary cannot be queried, but may be alive",
    "The plugin's own exec or login has failed, but the replicas do not confirm that the primary \
is down. A failover would delete the pod of a server that may be serving clients.

Check again with a longer `--pod-timeout`, and use `switchover` to move a primary that responds \
then. While a replica receives transactions, no failover is done. If the primary only responds to \
connections, it is idle or its commits hang. If clients cannot write, add the printed \
`--accept-data-loss`.";
}
