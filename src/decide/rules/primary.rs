//! `MDB792` to `MDB802`, and from `MDB810`: why a switchover, a failover or the rebuild of a
//! replica is refused.

rules! {
    OTHER_PRIMARY = "MDB792", Error, "Another server is the primary than expected",
    "`--expected-primary` names the server that was the primary when the command was written. Another one is the primary now: an automatic \
failover or another person may have moved it since. Nothing was changed.

`kubectl mariadb status` shows which server is the primary. Decide again.";

    REPLICAS_BEHIND = "MDB793", Error, "Not every replica has caught up with the primary",
    "Before a switchover, every server in a Ready pod must respond, and every replica must replicate from the primary and be no further behind than \
`--max-lag` (1 s). While the primary is read-only, no client can write until the replicas have applied everything, so a replica that is \
behind would make that time longer.

`kubectl mariadb status` shows what is wrong with which server. A large transaction may also hold a replica up for a moment: then run the \
command again.";

    NO_PROMOTABLE_REPLICA = "MDB794", Error, "No replica can become the primary",
    "The new primary must have exactly the data of the old one: one source, no filter, no delay, no skipped errors and no transactions of \
its own. In a switchover, a replica without a binary log is promoted only if `--to` names it, because that ends all replication. Its log \
must go back to the position of every delayed replica. A replica by file and position must have applied a transaction.

`failover` requires only the data: it promotes a replica with any configuration, and its plan says what that costs.

The reasons are listed, with the statements that correct them at runtime. A replica by file and position can change to GTID when it has \
applied at least one transaction and, if the primary is down, its whole relay log. Or name another server with `--to`.";

    CLIENTS_NOT_REROUTED = "MDB795", Error, "Clients would not reach the new primary",
    "A switchover also moves the clients: it changes every Service that selects the pod of the old primary by the label \
`statefulset.kubernetes.io/pod-name` or `apps.kubernetes.io/pod-index`, and moves a label such as `role=primary` that a Service selects. \
There is no such Service, so clients find the primary by other means: by the DNS name of its pod, \
through a proxy, or by an address in their configuration. After a switchover they would still write to the old primary, which is read-only \
then.

Best: create a Service that selects the primary's pod by its name, and let clients use it. If you move the clients yourself, run the \
command again with `--routing external`.";

    PRIMARY_BUSY = "MDB796", Error, "A statement on the primary would block all writes",
    "Before a server becomes read-only, MariaDB waits for the statements that change data or tables, and all later writes wait as well. A \
statement that runs for a long time (`ALTER TABLE`, a large `UPDATE`, `LOAD DATA`) would block all writes until it ends, and so would \
`LOCK TABLES … WRITE`.

Wait for the statements that are listed, or end them with `KILL`, then run the command again.";

    PRIMARY_RESPONDS = "MDB797", Error, "The primary responds, so no failover is done",
    "`failover` replaces a primary that does not run any more. As long as the primary responds, `switchover` promotes another server \
without losing a transaction; a failover could lose transactions that no replica has received yet. The exception is a network \
partition: once every replica reports that it cannot connect (after `slave_net_timeout`, 60 s by default), `failover` names the loss.

If clients cannot write although the primary responds, `kubectl mariadb status` says why.";

    PRIMARY_MAY_RUN = "MDB798", Error, "The old primary may still run",
    "Two servers that accept writes at the same time diverge, and their data cannot be merged. So another server is promoted only when it \
is proven that the old primary does not run: its node reports that the container has ended, or confirms that the pod was deleted, or the \
node does not exist any more, or it has the taint `node.kubernetes.io/out-of-service`. A node that does not respond proves nothing: it may \
have lost only its connection to the API server, and clients may still reach it.

Make sure that the machine is switched off. Then set the taint with the command that is printed, or delete the node, and run the command \
again.";

    PROMOTION_MAY_LOSE = "MDB799", Error, "The failover may lose transactions that another server has",
    "What the new primary has not received is lost for clients. The reasons are listed: a replica does not respond; a replica that was not \
chosen, or cannot be promoted, has received more; replication was stopped with an unapplied relay log; the old primary still runs behind a \
network partition; or its data is deleted with its pod.

Bring that server back first, or choose the better replica, if you can. Otherwise run the command that is printed: what you accept names pods \
and positions, so that it fits no other loss. `-y` never implies it.";

    SERVER_DIVERGED = "MDB800", Error, "A server cannot replicate from the primary: its data differs",
    "The server has transactions that the primary does not have, or no GTID position. That happens when a primary fails before a replica \
has received everything, or when clients write to a replica. Replication would stop at the first row that differs, or would leave the \
difference there without an error. The same holds if the binary log of the primary does not go back to the position of the server.

If you need the transactions that only this server has, save them: `kubectl mariadb backup errant POD --to FILE`. Then \
replace its data by a copy: `kubectl mariadb rebuild POD`.";

    OPERATOR_CANNOT_SWITCH = "MDB801", Error, "mariadb-operator cannot do a switchover now",
    "On a cluster of mariadb-operator, the operator does the switchover. It does none while it is suspended for the cluster, or if \
MaxScale does it. While it changes the cluster in another way (an update, a restore, a recovery, a resized volume), its switchover can \
stop halfway, with the primary read-only.

The reason is listed. Wait until the operator has finished, or run the command that is printed, then run this one again.

With a MaxScale, the printed command has MaxScale move the primary instead. It follows the operator's source, and was not tested against \
a MaxScale.";

    CANNOT_REBUILD_REPLICA = "MDB802", Error, "The replica cannot be rebuilt now",
    "`rebuild` gives a replica a new copy of the data. The copy comes from another replica, or from the primary if there is none, by \
`mariadb-backup` from pod to pod. Until the copy is complete, the old data stays on the volume as well, so the volume needs \
free space for both. Then the server stops, the copy replaces the old data, and the server starts again.

The reasons are listed, with what to do first. mariadb-operator must not work on the same replica at the same time: suspend it first if it \
recovers replicas itself, or if it is moving the primary and waits for this replica.";

    PRIMARY_UNDECIDED = "MDB810", Error, "It is not certain which server is the primary",
    "The replicas, `read_only`, the Services and the journal name different servers as the primary (MDB357). A command that took the wrong \
one could replace the only copy of acknowledged rows, so nothing was changed.

The evidence is listed. Choose the primary with `kubectl mariadb switchover NAME --to POD`, then run the command again.";

    TARGET_WRITABLE = "MDB811", Error, "A server that accepts writes is not rebuilt",
    "The server has `read_only` OFF, so clients that reach it through a Service or by the name of its pod can commit there at any moment. \
A rebuild would delete those rows. No flag overrides this check.

Make sure that this server is not the one that your applications use. Then make it read-only with the printed command, and run `rebuild` \
again: it names the transactions that only this server has before it deletes them.";

    LOGIN_FAILS = "MDB812", Error, "A server could not replicate from the new primary",
    "Before writes stop, the client in the pod of each future replica, the old primary included, logs in to the new primary with the \
replication account and its TLS options. One of these logins failed, so that server would get no more transactions after the switchover.

For a TLS error, every DNS name of the pod was tried, and the Service through which the replicas connect now. Add a name such as \
`*.SERVICE` for the headless Service to the certificate, and run `FLUSH SSL` on each server. If access is denied, the account may exist on \
the old primary only, or for some addresses only: create it on the primary for all pods, with `GRANT REPLICATION SLAVE`, so that it \
replicates. Without a connection, check the NetworkPolicies: every pod must reach every other one.";

    REPLICATION_BROKEN = "MDB815", Error, "A replica has stopped at an error that does not clear",
    "The operation was waiting for this replica, but an error has ended one of its replication threads, and the server does not retry. So \
the operation does not wait any longer.

Error 1950 right after a start means that a start script or a `postStart` hook has written on the replica, for example with `GRANT`. \
`kubectl mariadb rebuild POD` repairs the replica, and removes the account statements of a hook from its new binary log. So that the next \
start does not break it again, let the script run `SET sql_log_bin=0` first. For other errors, `kubectl mariadb status` prints the repair.";

    PRIMARY_UNWRITABLE = "MDB816", Error, "The server is the primary, but clients cannot write there",
    "`switchover --to` names the current primary, which makes it the only writable server. Here that would not help, or would not be safe: \
the server does not respond, another setting than `read_only` blocks writes, its pod is not Ready, or mariadb-operator controls its role. \
Or it lacks transactions that a replica has received from it: its volume was lost or restored, and new writes would hide that (MDB356).

The reason is listed, and `kubectl mariadb status` prints the repair.";
}
