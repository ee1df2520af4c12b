//! `MDB4xx`: volumes and PVCs.

rules! {
    VOLUME_FILLING = "MDB401", Warning, "A data volume is 85 % full or more",
    "The file system of the data directory is filling up. When it is full, writes fail, and a Galera member leaves the cluster.

`kubectl mariadb pvc usage NAME` shows what uses the space: binary logs without expiry (`binlog_expire_logs_seconds`), \
extra `gcache.page.*` files after large \
transactions (128 MB and more each; they can stay after a crash), old `system_mysql_backup_*.sql.zst` of upgrades, a large `ibtmp1`. A \
state transfer needs room for a whole copy on the joiner.

`kubectl mariadb pvc expand NAME --size SIZE` makes the volumes larger while the servers run, if the storage class allows it. The template \
of a StatefulSet cannot be changed for that; each PersistentVolumeClaim is.";

    VOLUME_FULL = "MDB402", Error, "A data volume is 95 % full or more",
    "The file system of the data directory is nearly full, and the server is about to fail: a replica stops with an error, a Galera member \
leaves the cluster (the others continue), a primary blocks or refuses writes.

Make room before it is full: `kubectl mariadb pvc expand NAME --size SIZE` makes the volumes larger if the storage class allows it. \
`kubectl mariadb binlog purge NAME --free SIZE` deletes binary logs that no replica needs, also when the volume is full. \
Do not delete `ib_logfile0`, `ibdata1`, `undo*` or \
`aria_log*`: they are the database. After space was freed a Galera member restarts and rejoins.

A full volume can leave state files of 0 bytes. A member with such files may not start by itself (MDB253).";

    CLAIM_DELETED = "MDB411", Error, "The PVC of a running pod is being deleted",
    "The PVC was deleted while its pod runs. Kubernetes keeps it as long as the pod exists (finalizer `pvc-protection`), and then deletes \
it and, with the usual reclaim policy, the data. The deletion cannot be undone.

So this server must not be stopped, restarted, drained or evicted before another good copy exists. Make sure that the others are Synced or \
caught up, take a backup, and set the reclaim policy of the PersistentVolume to `Retain` now: `kubectl patch pv NAME -p \
'{\"spec\":{\"persistentVolumeReclaimPolicy\":\"Retain\"}}'`. Then the data remains when the PVC is deleted.";

    CLAIM_MISSING = "MDB412", Error, "A PVC that a pod needs does not exist",
    "The pod names a PVC that does not exist, so it cannot start. The StatefulSet controller creates missing PVCs only when it creates the \
pod.

If the PVC was deleted, its data may be on a PersistentVolume in phase `Released`. Check that before a new, empty volume replaces it. A \
Galera member with an empty volume receives a state transfer, if there is a healthy primary component. If *all* PVCs are gone, an empty \
database would be created: restore a backup instead.";

    CLAIM_PENDING = "MDB413", Error, "A PVC has no volume, and its pod waits for it",
    "The PVC is `Pending`: no PersistentVolume was provisioned for it, and no existing one fits. Usual causes: the storage class does not \
exist or has no provisioner, the quota is used up, the requested size or access mode fits no volume, the zone of the node has none. The \
events of the PVC show the reason.

A class without provisioner (`kubernetes.io/no-provisioner`) needs a PersistentVolume that an administrator creates.";

    CLAIM_LOST = "MDB414", Error, "A PVC has lost its volume",
    "The phase of the PVC is `Lost`: the PersistentVolume it was bound to no longer exists as an object. The disk behind it may still \
exist at the storage provider.

Search for the disk there first. A server that still runs on it continues to work until it is stopped, so do not stop it before another \
good copy exists.";

    LOST_WITH_POD = "MDB421", Warning, "The data is deleted together with its pod",
    "The data directory, or another folder without which the database cannot be opened (redo log, undo logs, system tablespace), is on an \
`emptyDir` or on no volume at all. Kubernetes deletes it together with the pod: at every deletion, eviction, drain, rollout and node \
failure. On no volume it is gone even when only the container restarts.

The usual causes: there is no PersistentVolumeClaim, or it is mounted at a path where the server does not write (`/bitnami/mariadb` in the \
official image, which writes to `/var/lib/mysql`).

Do not restart, stop, upgrade or scale this StatefulSet: take a backup first (`mariadb-dump --all-databases`), mount a \
PersistentVolumeClaim at the data directory, and restore. Galera members can be moved one at a time, each taking a full state transfer \
(SST) from the others.";

    FLUSH_NOT_ONE = "MDB431", Info, "Acknowledged rows can be lost in a power failure",
    "`innodb_flush_log_at_trx_commit` is not 1: a commit is acknowledged before it is on disk, and the last second of commits can be lost \
when the node loses power (with 0 also when only the server is killed). Many Galera guides recommend it, because the other members have \
the rows. But if all members fail together, no member has them. After such a crash members with 0 differed by about 1240 transactions \
(10.11).

The safe value is 1. It makes commits slower.";

    CLAIMS_GO_WITH_SET = "MDB432", Error, "The volumes are deleted together with the StatefulSet",
    "The StatefulSet, or the `MariaDB` object that owns it, is being deleted, and `persistentVolumeClaimRetentionPolicy.whenDeleted` is \
`Delete`: Kubernetes then deletes the PVCs of the StatefulSet too and, with the usual reclaim policy, the data. With mariadb-operator \
25.10.4 and later this policy comes from `spec.storage.pvcRetentionPolicy`.

If you want to keep the data, run the printed commands now. As long as the StatefulSet itself is not being deleted, setting `whenDeleted` \
to `Retain` on it is enough. After that, each PVC is kept by removing its `ownerReferences`. A PVC that is already marked for deletion \
cannot be kept, but its volume stays if the reclaim policy of the PersistentVolume is `Retain`, and an administrator can bind a new PVC to \
it.

Do not delete the pods before that: a PVC that is marked for deletion exists only as long as its pod does (MDB411).";

    OTHER_VOLUME_FILLING = "MDB435", Warning, "A volume for logs or temporary files is 85 % full or more",
    "The server keeps binary, relay, redo or undo logs, its gcache or temporary files on a PVC other than its data volume, and that PVC \
is filling up. MDB436 says what happens when it is full.

`kubectl mariadb pvc usage NAME` shows what uses the space. `kubectl mariadb binlog purge NAME --free SIZE` deletes binary logs that no \
replica needs. To expand the volume, raise `spec.resources.requests.storage` of its PVC.";

    OTHER_VOLUME_FULL = "MDB436", Error, "A volume for logs or temporary files is 95 % full or more",
    "The server writes to a directory outside of its data volume, and the file system of that directory is nearly full. Without space for \
binary logs, every commit hangs. Without space for undo logs, writes fail. Without space for relay logs, a replica receives nothing. Without \
space for the gcache, a Galera member stops at a large transaction. Without space in `tmpdir`, large transactions, sorts and `ALTER TABLE` \
fail.

`kubectl mariadb pvc usage NAME` shows what uses the space. `kubectl mariadb binlog purge NAME --free SIZE` deletes binary logs that no \
replica needs. Temporary files disappear when their statement ends. To expand a PVC, raise its `spec.resources.requests.storage`. A \
directory on an `emptyDir` or on no volume shares the disk of its node.";

    INODES_USED_UP = "MDB437", Error, "A volume has used 95 % of its inodes or more",
    "Each file takes one inode, and a file system has a limited number of them. When none is left, the server cannot create tables, \
temporary files or its next binary log, although space is available.

`kubectl mariadb pvc usage NAME` counts the files. If most are binary logs, `kubectl mariadb binlog purge NAME --keep 3d` deletes old ones; \
a larger `max_binlog_size` makes fewer of them. Expanding an ext4 or XFS volume also adds inodes.";
}
