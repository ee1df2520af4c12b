//! `MDB165` to `MDB184`: why a server does not start, according to its log. All but the last appear
//! as the cause of another finding.

rules! {
    DATA_NOT_WRITABLE = "MDB165", Error, "The server has no permission to write its data directory",
    "The volume belongs to another user than the container runs as. The official image starts as root, changes the owner of the data \
directory and continues as `mysql` (uid and gid 999). That fails without the capability `CHOWN`, and on storage that does not allow it: \
NFS with `root_squash`, some hostPath and CIFS volumes.

Set `securityContext.fsGroup: 999` in the pod template (1001 for Bitnami's images), and `runAsUser: 999` where root is not allowed. If \
the storage ignores `fsGroup`, change the owner once on the storage itself. The data has not been changed.";

    UNKNOWN_SETTING = "MDB166", Error, "The server does not accept a configuration setting",
    "The server stops at a setting that it does not know or whose value is invalid. Usual reasons: the setting belongs to a newer version, \
it was removed in this version (see its release notes), or it is misspelled. Settings come from the mounted ConfigMap, from `args` of the \
container, and with mariadb-operator from `spec.myCnf`.

Correct or remove the setting. With the prefix `loose_` the server ignores a setting that it does not know. The data has not been changed.";

    CONFIG_UNREADABLE = "MDB167", Error, "The server cannot read its configuration",
    "An option file that the server has to read does not exist in the container, is not readable for the user `mysql`, or is not a valid \
option file: each setting must be in a group such as `[mariadb]`.

Compare `volumeMounts` and `subPath` of the container with the keys of the ConfigMap, and check `defaultMode` of the volume (0644 lets \
every user read it). A ConfigMap mounted at `/etc/mysql` hides the files of the image. The data has not been changed.";

    NO_ROOT_PASSWORD = "MDB168", Error, "The data directory is empty and no root password is set",
    "The image creates a database in an empty data directory only if it has a root password.

If this is a new database, set `MARIADB_ROOT_PASSWORD` (from a Secret), `MARIADB_ROOT_PASSWORD_HASH` or `MARIADB_RANDOM_ROOT_PASSWORD`.

If the database had data before, do not set a password yet. An empty data directory then means that the pod has another volume, or that \
the volume is mounted where the server does not look. Compare `kubectl mariadb pvc list` with the mounts of the container.";

    INIT_SCRIPT_FAILED = "MDB169", Error, "An initialization script failed",
    "When the image creates a database, it runs the files of `/docker-entrypoint-initdb.d`. One of them failed, and the container ended.

The next start finds a database and does not run these files again: users, databases or tables that they should have created are missing. \
Correct the file. Then either execute the missing statements by hand, or, if the database is new and empty, delete its \
PersistentVolumeClaim and the pod so that the image creates it again.";

    WRONG_ARCHITECTURE = "MDB170", Error, "The image does not fit the CPU architecture of the node",
    "The node cannot execute the program of the image (`exec format error`). The image was built for another CPU architecture (amd64 or \
arm64), or the start script has no first line such as `#!/bin/bash`.

Use an image for this architecture, or limit the pod to fitting nodes with `nodeSelector: {kubernetes.io/arch: amd64}`.";

    DISK_FULL = "MDB171", Error, "The volume is full",
    "The server cannot write to its volume, so it does not start. Expand the volume: `kubectl mariadb pvc expand NAME --size SIZE`, if its \
StorageClass allows that.

Do not delete `ibdata1`, `ib_logfile0`, `undo*` or other files of the data directory. `kubectl mariadb binlog purge NAME --free SIZE` \
deletes old binary logs without a running server, and the setting `binlog_expire_logs_seconds` limits them.";

    DATA_IN_USE = "MDB172", Error, "Another server uses the same data directory",
    "Another server process has locked the files of the data directory. Either two pods use the same volume (one PersistentVolumeClaim for \
all pods instead of `volumeClaimTemplates`, or the same hostPath), or the server of a previous pod is still running, often on a node that \
does not respond.

Never remove the lock: two servers on the same files destroy the database. `kubectl mariadb pvc list` and `kubectl get pods -o wide` show \
which pods use the volume. Give each server a volume of its own.";

    PORT_IN_USE = "MDB173", Error, "A port of the server is in use",
    "Another process in the same network namespace already listens on the port: a second container of the pod that also runs a server or, \
with `hostNetwork: true`, another pod or a server on the node itself.

Change `port` (Galera also uses 4567, 4568 and 4444), or keep the pods on different nodes with anti-affinity. The data has not been \
changed.";

    NO_MEMORY = "MDB174", Error, "Not enough memory for the InnoDB buffer pool",
    "The server cannot allocate `innodb_buffer_pool_size`. Lower it, or raise `resources.limits.memory`. The buffer pool should have at \
most about 70 % of the limit, because connections and Galera's cache need memory too. The data has not been changed.";

    LIBRARY_MISSING = "MDB175", Error, "A plugin or the Galera provider cannot be loaded",
    "The configuration names a library that is not in the image, or that does not fit this version. The path of the Galera provider \
(`wsrep_provider`) differs between images: `/usr/lib/galera/libgalera_smm.so`, `/usr/lib/libgalera_smm.so`, \
`/opt/bitnami/mariadb/lib/libgalera_smm.so`. From MariaDB 12.3 on Galera is a separate package, and some images do not include it.

Correct the path, or use an image that includes the library.";

    UPGRADE_AFTER_CRASH = "MDB176", Error, "The previous version was not shut down cleanly before the upgrade",
    "The redo log contains changes of the previous version, and the new version cannot recover them. The data has not been changed.

Start the previous image again, let the server recover, shut it down cleanly (`terminationGracePeriodSeconds` must be long enough) and \
then upgrade. Do not delete the redo log: the last transactions are only there.";

    DATA_OF_NEWER_VERSION = "MDB177", Error, "The data was written by a newer version",
    "A newer version of MariaDB has already started on this data directory. Older versions cannot read it, and MariaDB does not support a \
downgrade in place.

Use the newer image again. To return to the older version, restore a backup from before the upgrade, or load a logical dump into an empty \
server. A Galera member can receive an SST from members that still run the older version: `kubectl mariadb rebuild POD`.";

    DATA_CORRUPT = "MDB178", Error, "Database files are corrupted",
    "InnoDB or Aria found a corrupted page or log. Usual reasons: storage that lost acknowledged writes, files that were copied while the \
server ran, two servers on one volume, a deleted redo log.

Keep the volume, and take a snapshot of it before you try anything. If another member or replica is healthy, replace this copy: `kubectl \
mariadb rebuild POD`. If this is the only copy, restore a backup. `innodb_force_recovery` is only for reading the data that is left; \
values of 4 and above can do further damage.";

    BOOTSTRAP_REFUSED = "MDB179", Error, "Galera refuses to bootstrap the cluster from this member",
    "The member is configured to bootstrap the cluster, and its `grastate.dat` has `safe_to_bootstrap: 0`: other members left later and \
may have newer transactions.

Do not edit the file. `kubectl mariadb galera recover NAME` compares all members and bootstraps the one with the newest data. If other \
members are running, remove the bootstrap option (`--wsrep-new-cluster`, an empty `gcomm://`) so that this member joins them.";

    NAME_NOT_RESOLVED = "MDB180", Error, "A host name of the cluster is not in DNS when the server starts",
    "At start the server resolves its own name (`wsrep_node_address`) and those of the other members (`wsrep_cluster_address`). The \
headless Service of a StatefulSet publishes a pod only when it is Ready, unless `publishNotReadyAddresses: true` is set, and a joining \
member is not Ready yet.

Set `publishNotReadyAddresses: true` on the Service that `serviceName` of the StatefulSet names. A new pod can still start some seconds \
before its name is published, and DNS servers cache the missing name for up to 30 s. So either let the start script wait until the name \
resolves, or do not depend on DNS: set `wsrep_node_address` to the pod's IP address (the field `status.podIP` as an environment variable).";

    TRANSFER_REFUSED = "MDB181", Error, "The donor rejects the login of the SST account",
    "On the donor, `mariadb-backup` (or `mariadb-dump`) logs in with the account in `wsrep_sst_auth`, and the server rejects it. Only the \
donor's log says so. Every start of the joining member fails in the same way, and `rebuild` would fail too.

On a running member, create the account with the password in `wsrep_sst_auth`: `CREATE USER mariabackup@localhost IDENTIFIED BY '…'; GRANT \
RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR ON *.* TO mariabackup@localhost;`. Or correct the setting in the configuration, and on the \
running members with `SET GLOBAL wsrep_sst_auth = 'USER:PASSWORD'`, which needs no restart. Then delete the pod of the joining member, so \
that it does not wait for its back-off time.";

    TRANSFER_FAILED = "MDB182", Error, "The state transfer to the member failed",
    "The joining member needs a full state transfer (SST) from another member, and the transfer ended with an error. Its data directory is \
incomplete; the next start replaces it.

Read the logs of both sides: `kubectl logs POD --previous` of this member, and the log of the donor, where `mariadb-backup` also writes \
`mariabackup.backup.log` in the data directory. Usual reasons: the donor stopped, a NetworkPolicy blocks port 4444, a volume is full, \
`socat` or `rsync` is missing in the image, a probe stopped the container. If the log says `previous SST script still running`, remove \
`wsrep_sst.pid` from the data directory: it is left over from a transfer that was interrupted.";

    NO_PRIMARY_COMPONENT = "MDB183", Error, "The member found no primary component to join",
    "The server searched for a primary component for about 30 seconds. If the other members are running, its `wsrep_cluster_address` is \
wrong, a NetworkPolicy blocks port 4567, or the members were not up yet and the next start succeeds.

If no member is in a primary component, restarts do not help. `kubectl mariadb galera recover NAME` finds the member with the newest data \
and bootstraps the cluster from it.";

    JOB_FAILS = "MDB184", Error, "A Job of mariadb-operator fails",
    "mariadb-operator uses Jobs to create the first data directory of a Galera cluster (`NAME-init`), to read positions for a recovery \
(`POD-recovery`) and to copy data to new replicas (`POD-pb-init`). The operator waits until the Job succeeds; its conditions only say that \
it is in progress.

The reason is in the log of the Job's pod. Correct it in the `MariaDB` object (settings are in `spec.myCnf`), then delete the Job: the \
operator creates it again.";
}
