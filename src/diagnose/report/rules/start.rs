//! Why a server does not start, according to its log. All but `MDB184` appear as the cause of
//! another finding.

rules! {
    BOOKKEEPING_DAMAGED = "MDB157", Error, "A bookkeeping file of the server is damaged",
    "The server cannot read `tc.log`, a binary log, its index or `multi-master.info`. Usual \
reasons: a full volume, a power loss, binary logs that were deleted with `rm`. The tables are not \
in these files.

`kubectl mariadb repair NAME` sets the damaged files aside, and says first what that can cost.";

    SYSTEM_TABLES_MISSING = "MDB158", Error, "The system tables are incomplete",
    "Usually a probe or a memory limit has ended the first start while the image created the \
database. The image does not try again, because the data directory is not empty.

`kubectl mariadb repair NAME` lets the image begin again if no table of a user exists. Otherwise it \
adds the missing system tables.";

    CERTIFICATE_UNUSABLE = "MDB159", Error, "The server cannot use its TLS certificate",
    "A file that `ssl_cert`, `ssl_key` or `ssl_ca` names is missing or unreadable, or the key does \
not belong to the certificate.

Correct the Secret or its mount. The data has not been changed.";

    DATA_NOT_WRITABLE = "MDB165", Error, "The server has no permission to write its data directory",
    "The volume belongs to another user than the server, or the path is mounted read-only. The \
official image corrects the owner only if it starts as root with the capability `CHOWN`, and the \
storage allows it (NFS with `root_squash` does not).

`kubectl mariadb repair NAME` changes the owner. Or set `securityContext.fsGroup: 999` in the pod template (1001 for Bitnami's images), and \
`runAsUser: 999` where root is not allowed. If the storage ignores `fsGroup`, change the owner on \
the storage itself. For a read-only path outside of the data volume, mount an `emptyDir` there.";

    UNKNOWN_SETTING = "MDB166", Error, "The server does not accept a configuration setting",
    "The server stops at a setting that it does not know or whose value is invalid. Usual reasons: \
the setting belongs to a newer version, it was removed in this version (see its release notes), or \
it is misspelled. Settings come from the mounted ConfigMap, from `args` of the container, and with \
mariadb-operator from `spec.myCnf`.

`kubectl mariadb repair NAME` finds the setting and disables it. With the prefix `loose_` the server ignores a setting that it does \
not know. The data has not been changed.";

    CONFIG_UNREADABLE = "MDB167", Error, "The server cannot read its configuration",
    "An option file that the server has to read does not exist in the container, is not readable \
for the user `mysql`, or is not a valid option file: each setting must be in a group such as \
`[mariadb]`.

Compare `volumeMounts` and `subPath` of the container with the keys of the ConfigMap, and check \
`defaultMode` of the volume (0644 lets every user read it). A ConfigMap mounted at `/etc/mysql` \
hides the files of the image. The data has not been changed.";

    NO_ROOT_PASSWORD = "MDB168", Error, "The data directory is empty and no root password is set",
    "The image creates a database in an empty data directory only if it has a root password.

If this is a new database, set `MARIADB_ROOT_PASSWORD` (from a Secret), \
`MARIADB_ROOT_PASSWORD_HASH` or `MARIADB_RANDOM_ROOT_PASSWORD`.

If the database had data before, do not set a password yet. An empty data directory then means \
that the pod has another volume, or that the volume is mounted where the server does not look. \
Compare `kubectl mariadb pvc list` with the mounts of the container.";

    INIT_SCRIPT_FAILED = "MDB169", Error, "An initialization script failed",
    "When the image creates a database, it runs the files of `/docker-entrypoint-initdb.d`. One of \
them failed, and the container ended.

The next start finds a database and does not run these files again: users, databases or tables \
that they should have created are missing. Correct the file. Then either execute the missing \
statements by hand, or, if the database is new and empty, delete its PersistentVolumeClaim and the \
pod so that the image creates it again.";

    RESTORE_INCOMPLETE = "MDB199", Error, "A physical restore has not replaced all data",
    "While `restore --method physical` replaces the files, folders named `ibtmp1` and \
`ddl_recovery.log` keep the server from starting. Do not delete them: \
tables may be missing or truncated, or other members may \
still have the old data.

If the restore is unfinished, run `kubectl mariadb operation resume`. If you gave it up, repeat \
it. To get the old data back instead, find its PVC with `kubectl get pvc -l kubectl-mariadb/restore`, \
and restore `pvc/POD-before-TIME/data`, also with `--method physical`. Each of \
these replaces the data of all members: if some have served clients since, back those up first.";

    WRONG_ARCHITECTURE = "MDB170", Error, "The image does not fit the CPU architecture of the node",
    "The node cannot execute the program of the image (`exec format error`). The image was built \
for another CPU architecture (amd64 or arm64), or the start script has no first line such as \
`#!/bin/bash`.

Use an image for this architecture, or limit the pod to fitting nodes with `nodeSelector: \
{kubernetes.io/arch: amd64}`.";

    DISK_FULL = "MDB171", Error, "The volume is full",
    "The server cannot write to its volume, so it does not start. Delete old binary logs with \
`kubectl mariadb binlog purge NAME --free SIZE`, which needs no running server. Or expand the \
volume with `kubectl mariadb pvc expand NAME --size SIZE`.

Do not delete `ibdata1`, `ib_logfile0`, `undo*` or other files of the data directory by hand.";

    DATA_IN_USE = "MDB172", Error, "Another server uses the same data directory",
    "Another server process has locked the files of the data directory. Either two pods use the \
same volume (one PersistentVolumeClaim for all pods instead of `volumeClaimTemplates`, or the same \
hostPath), or the server of a previous pod is still running, often on a node that does not \
respond.

Never remove the lock: two servers on the same files destroy the database. `kubectl mariadb pvc \
list` and `kubectl get pods -o wide` show which pods use the volume. Give each server a volume of \
its own.";

    PORT_IN_USE = "MDB173", Error, "A port of the server is in use",
    "Another process in the same network namespace already listens on the port: a second container \
of the pod that also runs a server or, with `hostNetwork: true`, another pod or a server on the \
node itself.

Change `port` (Galera also uses 4567, 4568 and 4444), or keep the pods on different nodes with \
anti-affinity. The data has not been changed.";

    NO_MEMORY = "MDB174", Error, "Not enough memory for the InnoDB buffer pool",
    "The server cannot allocate `innodb_buffer_pool_size`.

Lower it, or raise \
`resources.limits.memory`. The buffer pool should have at most about 70 % of the limit, because \
connections and Galera's cache need memory too. The data has not been changed.";

    LIBRARY_MISSING = "MDB175", Error, "A plugin or the Galera provider cannot be loaded",
    "The configuration names a library that is not in the image, or that does not fit this \
version. The path of the Galera provider (`wsrep_provider`) differs between images: \
`/usr/lib/galera/libgalera_smm.so`, `/usr/lib/libgalera_smm.so`, \
`/opt/bitnami/mariadb/lib/libgalera_smm.so`. From MariaDB 12.3 on Galera is a separate package, \
and some images do not include it.

Correct the path, or use an image that includes the library.";

    UPGRADE_AFTER_CRASH = "MDB176", Error, "The previous version was not shut down cleanly before the upgrade",
    "The redo log contains changes of the previous version, and the new version cannot recover \
them. The data has not been changed.

`kubectl mariadb repair NAME` recovers them with the previous image, and continues with the new \
one. Do not delete the redo \
log: the last transactions are only there.";

    DATA_OF_NEWER_VERSION = "MDB177", Error, "The data was written by a newer version",
    "A newer version of MariaDB has already started on this data directory. Older versions cannot \
read it, and MariaDB does not support a downgrade in place.

Use the newer image again. To return to the older version, restore a backup from before the \
upgrade, or load a logical dump into an empty server. A Galera member can receive an SST from \
members that still run the older version: `kubectl mariadb rebuild POD`.";

    DATA_CORRUPT = "MDB178", Error, "Database files are corrupted",
    "InnoDB or Aria found a corrupted page or log. Usual reasons: storage that lost acknowledged \
writes, files that were copied while the server ran, two servers on one volume, a deleted redo \
log.

Keep the volume, and take a snapshot of it before you try anything. If another member or replica \
is healthy, replace this copy: `kubectl mariadb rebuild POD`. If this is the only copy, `kubectl mariadb \
repair NAME` repairs the files of Aria, or saves what InnoDB can still read from a copy. Do not set \
`innodb_force_recovery` yourself: values of 4 and above can do further damage.";

    BOOTSTRAP_REFUSED = "MDB179", Error, "Galera refuses to bootstrap the cluster from this member",
    "The member is configured to bootstrap the cluster, and its `grastate.dat` has \
`safe_to_bootstrap: 0`: other members left later and may have newer transactions.

Do not edit the file. `kubectl mariadb galera recover NAME` compares all members and bootstraps \
the one with the newest data. If other members are running, remove the bootstrap option \
(`--wsrep-new-cluster`, an empty `gcomm://`) so that this member joins them.";

    NAME_NOT_RESOLVED = "MDB180", Error, "A host name of the cluster is not in DNS when the server starts",
    "The server cannot resolve its own name (`wsrep_node_address`) or those of the other members \
(`wsrep_cluster_address`). By default, DNS has only Ready pods, and a joining member is not Ready.

Set `publishNotReadyAddresses: true` on the StatefulSet's headless Service. A new name can still \
take 30 s to resolve. So let the start script wait for it, or set `wsrep_node_address` to the \
pod's IP address (`status.podIP`).";

    TRANSFER_REFUSED = "MDB181", Error, "The donor rejects the login of the SST account",
    "The donor's server rejects the account in `wsrep_sst_auth`. So every start of the joining \
member fails, and `rebuild` would fail too.

On a running member, create the account with that password: `CREATE USER mariabackup@localhost \
IDENTIFIED BY '…'; GRANT RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR ON *.* TO \
mariabackup@localhost`. Or correct `wsrep_sst_auth`, in the configuration and with `SET GLOBAL` on \
the running members. Then delete the joining pod, so that it retries at once.";

    TRANSFER_FAILED = "MDB182", Error, "The state transfer to the member failed",
    "The full state transfer (SST) to this member failed. Its data is incomplete, and the next \
start tries again. Usual causes: the donor stopped, a NetworkPolicy blocks port 4444, a volume is \
full, the image lacks `socat` or `rsync`, or a probe killed the container.

Find the cause in the logs of both sides: `kubectl mariadb logs NAME` includes those of the SST. \
If they say `previous SST script still running`, remove `wsrep_sst.pid` from the data directory. \
If rsync may not open a file of this member, `kubectl mariadb rebuild POD` deletes that file.";

    NO_PRIMARY_COMPONENT = "MDB183", Error, "The member found no primary component to join",
    "The server searched for a primary component for about 30 s, and ended.

If no member is Primary, restarts do not help: run `kubectl mariadb galera recover NAME`. If \
others are Primary and the next start fails too, check `wsrep_cluster_address`, and whether a \
NetworkPolicy blocks port 4567.";

    JOB_FAILS = "MDB184", Error, "A Job of mariadb-operator fails",
    "mariadb-operator uses Jobs to create the first data directory of a Galera cluster \
(`NAME-init`), to read positions for a recovery (`POD-recovery`) and to copy data to new replicas \
(`POD-pb-init`). The operator waits until the Job succeeds; its conditions only say that it is in \
progress.

The reason is in the log of the Job's pod. Correct it in the `MariaDB` object (settings are in \
`spec.myCnf`), then delete the Job: the operator creates it again.";

    PROTOCOL_TOO_OLD = "MDB195", Error, "The server lacks the Galera protocol of its cluster",
    "When the last older member leaves, even for a restart, the others switch to the newest \
protocol that they all know. They do not switch back. Even a patch release, such as 11.8.10, can \
bring such a protocol, and a later series can lack it, as 12.3.3 does. `upgrade` asks the new image first. \
A member that has failed to join has its data, and needs the image of the others: `kubectl mariadb \
status NAME` prints that upgrade.

Choose a release that has the protocol. Or install a second cluster TARGET with this image, and \
move there with `kubectl mariadb copy NAME TARGET --final`.";
}
