//! Writes that do not get through, and why `kill` refuses.

rules! {
    ROW_LOCK_WAIT = "MDB190", Error, "Clients wait for a row lock",
    "A transaction has changed or locked rows and has not ended, and other sessions wait for these rows. Often its client is idle: it has \
hung or lost its connection between `BEGIN` and `COMMIT`. The finding appears after a wait of 5 s, or of 2 s if the holder has been idle \
for 10 s.

`kubectl mariadb top` shows the holder and its workload. `kubectl mariadb kill --blockers` ends the holder's session, and the server rolls \
back its transaction. No committed row is lost.";

    TABLE_LOCK_WAIT = "MDB191", Error, "Clients wait for a table lock",
    "Sessions have been waiting for a table's metadata lock for 5 s. Either a session holds `LOCK TABLES` or runs a DDL statement, or a \
DDL statement waits for an open transaction, and all later statements on the table queue behind it. In Galera, a blocked applier stops the \
writes of all members.

`kubectl mariadb kill --blockers` ends the holder's session. To keep the holder, cancel the waiting DDL statement with `kubectl mariadb kill \
--id POD:N --query`. With its default settings, the server does not name the holder: `status` and `top` then list candidates, and `kill` \
loads the plugin `metadata_lock_info` for one query to get proof.";

    GLOBAL_LOCK_WAIT = "MDB192", Error, "Clients wait for a global read lock or a backup stage",
    "A session has run `FLUSH TABLES WITH READ LOCK` or `BACKUP STAGE`, and writes on this server have been waiting for 5 s. A backup holds \
such a lock briefly; a forgotten session or a backup that hangs holds it until it disconnects.

`kubectl mariadb kill --blockers` ends the holder's session unless it belongs to a backup or an SST. The server names the holder only with \
the plugin `metadata_lock_info` or `performance_schema`. Otherwise, if several sessions may hold the lock, `kill` lists them for you to choose.";

    COMMIT_WAIT = "MDB193", Error, "Commits do not complete",
    "Clients have been waiting for a commit for 10 s, and no lock explains it. The storage may hang or be full, a very large transaction may \
be written to the binary log, or a Galera member may hold back the others by flow control.

`kubectl mariadb top` shows the sessions and the member that causes flow control. Check the node and the volume of that pod. Do not kill the \
sessions: their clients would not learn whether the commit succeeded. `kubectl mariadb failover` can replace a primary whose storage hangs.";

    GALERA_DDL_WAIT = "MDB260", Error, "A DDL statement stops the writes of the Galera cluster",
    "Galera runs `ALTER TABLE` and other DDL statements on all members at the same position, and no member commits until the statement ends, \
whichever table it changes. Clients have been waiting for 10 s.

Wait: `kubectl mariadb top --watch` shows the statement. Do not kill it or restart a member: the other members would complete it, and the \
one that did not would have to leave the cluster. Change large tables with an online schema change tool, or in a maintenance window.";

    SEMI_SYNC_WAIT = "MDB365", Error, "Commits wait for a semi-sync acknowledgement",
    "The primary confirms a commit only after a replica has received it, and no replica has acknowledged for 10 s. The replicas are down, \
disconnected, or have `rpl_semi_sync_slave_enabled=OFF`. The commits wait until `rpl_semi_sync_master_timeout` has passed.

Bring a replica back. If it had received the commits before it began to acknowledge, switch `rpl_semi_sync_master_enabled` off and on again \
on the primary; `status` prints both statements. Without any replica, leaving it off lets the commits complete without a second copy: a \
failover would then lose them. Do not kill the waiting sessions: that also commits without a copy.";

    PROTECTED_SESSION = "MDB825", Error, "The session must not be killed",
    "`kill` never ends replication, Galera appliers, an SST, a backup, a DDL statement in Galera, a commit that is under way, or the sessions \
of an unfinished operation. That would stop replication, leave an unusable backup, or make the members differ.

Wait for it with `kubectl mariadb top --watch`. If the writes matter more than a backup, stop the backup's program or Job.";

    NO_BLOCKING_SESSION = "MDB826", Error, "No session causes the waits",
    "Sessions wait, but not for a session that could be killed: for a replica's acknowledgement, flow control, the storage, an SST, or a \
prepared XA transaction, which outlives its session.

`kubectl mariadb status` names the cause and the next command. `XA RECOVER FORMAT='SQL'` lists the prepared transactions; their coordinator \
decides between `XA COMMIT` and `XA ROLLBACK`.";

    UNPROVEN_HOLDER = "MDB828", Error, "The holder of the lock is unknown",
    "`kill --blockers` ends only sessions that are proven to hold the lock, also with `-y`. The plugin `metadata_lock_info` gives that proof, \
but it is not loaded in a dry run, and cannot be during a global read lock or a backup stage. InnoDB does not tell apart transactions that \
have only read rows with a shared lock.

Choose among the listed candidates, and end one with `kubectl mariadb kill --id POD:N`. With `plugin_load_add=metadata_lock_info` in its \
configuration, a server always names the holders of table locks and global locks.";
}
