//! `MDB803` to `MDB806`: why a backup is not restored.

rules! {
    NEWER_BACKUP = "MDB803", Error, "The backup was made by a newer server",
    "A dump of a newer release series may use collations and functions that an older server does not know: it would stop halfway.

Upgrade the cluster first, or restore into one that runs at least the series of the backup.";

    NO_TARGET = "MDB804", Error, "The backup cannot be loaded into this cluster now",
    "A restore loads the dump into the primary, or into a Synced Galera member, and the other servers receive it from there. Every server \
must respond if the dump is loaded in place, because all are made read-only then, or if it has functions that require \
`log_bin_trust_function_creators`.

Repair the cluster first: `kubectl mariadb status` shows how. `--method physical` restores a physical backup or a snapshot \
also while servers are down. For a dump, create a new cluster and restore into it.";

    NOT_REPLACEABLE = "MDB805", Error, "The files of the cluster cannot be replaced by those of the backup",
    "`restore --method physical` requires a backup of the same release series with the same `lower_case_table_names`. Each server must have \
a PVC on a Ready node, with all of its files and binary logs in the data directory, and no binary log in InnoDB. No Galera member and no primary may be outside of the \
StatefulSet, and no replica may be delayed or have several sources. `--to-time` requires a running server with all binary logs since the \
backup.

`--method logical` loads the backup as SQL into a running cluster, wherever its files are.";

    STANDBY = "MDB806", Error, "The cluster is a standby of another one",
    "A server of this cluster replicates from outside of it. A restore would lose what replication writes meanwhile, and afterwards the data \
would differ from that of the source: replication would fail, or apply transactions a second time.

Restore the source instead: this cluster follows it. To make this cluster independent, run `STOP SLAVE; RESET SLAVE ALL` on the server that \
replicates, or with mariadb-operator set `spec.multiCluster.primary` to the name of this cluster. Then run the restore again.";
}
