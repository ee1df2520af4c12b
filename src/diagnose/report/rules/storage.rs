//! `MDB4xx`: volumes and PVCs.

rules! {
    VOLUME_FILLING = "MDB401", Warning, "A data volume is 85 % full or more",
    "The data volume is filling up. When it is full, writes fail, and a Galera member leaves the \
cluster.

`kubectl mariadb pvc usage NAME` shows what uses the space. Delete old binary logs with `kubectl \
mariadb binlog purge NAME --free SIZE`, or expand the volumes with `kubectl mariadb pvc expand \
NAME --size SIZE`. If the volume of a single server cannot grow, use `pvc move` with `--size`.";

    VOLUME_FULL = "MDB402", Error, "A data volume is 95 % full or more",
    "The data volume is full, or nearly so. Then commits hang or fail, a replica stops, and a \
Galera member leaves the cluster.

Delete old binary logs with `kubectl mariadb binlog purge NAME --free SIZE`, or expand the volumes \
with `kubectl mariadb pvc expand NAME --size SIZE`. If the volume of a single server cannot grow, use \
`pvc move` with `--size`. `kubectl mariadb pvc usage NAME` shows what uses the space.

Do not restart the server: it may not start on a full volume. Do not delete `ib_logfile0`, \
`ibdata1`, `undo*` or `aria_log*`: they are the database.";

    CLAIM_DELETED = "MDB411", Error, "The PVC of a running pod is being deleted",
    "The PVC was deleted, and exists only as long as its pod. Then Kubernetes removes it, usually \
with the data. The deletion cannot be undone.

Run the printed commands now, and until then do not stop, drain or evict this pod. They set the \
reclaim policy of the PersistentVolume to `Retain`, and reserve it for the next PVC of this name. \
The old PVC then shows as `Lost`, and the server keeps running. After that, `status` prints how to \
restart it on a new PVC with the same data. This requires the permission to get and patch \
PersistentVolumes.";

    CLAIM_MISSING = "MDB412", Error, "A PVC that a pod needs does not exist",
    "The pod cannot start, because its PVC does not exist. Kubernetes creates a missing PVC only \
together with the pod.

First look for the old data: `kubectl get pv` may show its volume as `Released`. If you do not \
need it, delete the pod, which then starts on an empty volume. A Galera member takes an SST, and a \
replica needs `kubectl mariadb rebuild POD`. If it was the primary, run `failover` first. If all \
PVCs are gone, restore a backup.";

    CLAIM_PENDING = "MDB413", Error, "A PVC has no volume, and its pod waits for it",
    "The PVC is `Pending`. Usual causes: the storage class does not exist or has no provisioner, a \
quota is used up, or no volume fits the size, access mode or zone.

`kubectl describe pvc NAME` shows the reason. Correct it, or create a PersistentVolume if the \
class has no provisioner. The pod then starts by itself.";

    CLAIM_LOST = "MDB414", Error, "A PVC has lost its volume",
    "The PVC is `Lost`: its PersistentVolume object was deleted. The disk may still exist at the \
storage provider.

If the server still runs, do not stop it, and make a backup now. Then find the disk at the \
provider, and create a PersistentVolume for it with the old name.";

    LOST_WITH_POD = "MDB421", Warning, "The data is deleted together with its pod",
    "The data directory, or another folder that the database requires, is on an `emptyDir` or on \
no volume. It is lost with the pod or, without a volume, at any container restart. Either there is \
no PVC, or it is mounted at the wrong path, such as `/bitnami/mariadb` with the official image.

Do not restart, upgrade or scale. `kubectl mariadb pvc move NAME` puts the data of a single \
server on a PVC. Galera members can instead move one at a time, each by an SST.";

    MOVE_UNDONE = "MDB422", Error, "The server is back on the storage from before `pvc move`",
    "An old manifest, `helm upgrade` or rollback has removed the new PVC from the pod template. The \
server is empty, or has outdated data. The PVC still has all that was written until then.

Back up what clients have written since, mount the PVC again, and correct the manifest. Those rows \
are then only in that backup: load it with `restore --into`, and copy them over. If you have \
gone back on purpose, delete the PVC, or its annotation `kubectl-mariadb/moved-from`.";

    OLDER_DATADIR = "MDB425", Error, "The volume has an older data directory, which the server does not use",
    "Images keep their files in different places: the official one at the root of its volume, Bitnami's in the folder `data`. After a change \
of the chart or the image, the server has found nothing at its place, and has begun a new database. The earlier files are unharmed. This is \
reported while the new database has no tables, and otherwise for a week.

To go back, mount the older folder as the data directory, with `subPath`, and in the same change choose an image of the release series \
of its files. For a single server, `status` prints that patch. Make it in your chart or manifest, too. The server then has the earlier passwords.

To keep the new database, create an empty file `not-needed` in the older folder. Do not delete that folder: it may contain the new one.";

    VOLUME_REPLACED = "MDB423", Error, "A PVC was created again, and its earlier volume is not used",
    "The PVC was deleted, for example by `helm uninstall`, and its volume was retained. Kubernetes \
does not give that volume to the next PVC, so the server starts empty. This is reported for 30 days, \
to users who may list PersistentVolumes.

If you wanted a fresh start, or have restored a backup, annotate the PVC with \
`kubectl-mariadb/keep-volume=true`.

To go back, remove `spec.claimRef.uid` from the volume that you want, as printed. `status` then \
prints the rest, which deletes neither volume. A member's other new PVCs are replaced too, because they may be on another node. For a pod without a workload, finally delete the pod \
and the PVC, and apply their manifest. To get the rows that were written in between, load the \
backup with `restore --into`, and copy them over.";

    MOVED_AWAY = "MDB424", Error, "The server runs although its data has moved to another cluster",
    "`copy --final` has moved the data, and this server has only the old copy. Usually its manifest \
was applied again. What a client writes here does not reach the new cluster.

Stop it, and remove it from your manifests. If clients have written here since, back it up first. \
If you have gone back to it on purpose, `kubectl mariadb start NAME` forgets the move.";

    MOVE_IS_OPEN = "MDB426", Info, "A move has begun, and has not switched yet",
    "`copy --catch-up` has prepared a move, or `copy --final` is running or was interrupted. The \
source is in service. The target gets its changes only while such a command runs, so let no client \
write to the target, and keep the source's binary logs.

`copy SOURCE TARGET --final` applies the rest and switches; with `--catch-up` instead, it only \
applies and compares. `operation abort TARGET` removes the copy.

Once the copy is complete, the source accepts no writes. `operation resume TARGET` then switches the \
Services and stops it. `operation abort TARGET` makes it writable again, unless clients may have \
written to the target.";

    FLUSH_NOT_ONE = "MDB431", Info, "Acknowledged rows can be lost in a power failure",
    "`innodb_flush_log_at_trx_commit` is not 1, so commits are acknowledged before they are on \
disk. A power failure can lose the last second; with 0, so can a killed server. Other Galera \
members have these rows, unless all fail together.

Run `kubectl mariadb config set NAME innodb_flush_log_at_trx_commit=1`, unless you accept that risk for faster commits.";

    CLAIMS_GO_WITH_SET = "MDB432", Error, "The volumes are deleted together with the StatefulSet",
    "The StatefulSet or its `MariaDB` object is being deleted, and \
`persistentVolumeClaimRetentionPolicy.whenDeleted` is `Delete` (mariadb-operator: \
`spec.storage.pvcRetentionPolicy`). Kubernetes will delete the PVCs, usually with the data.

To keep the data, run the printed commands now. They keep each PVC or, if it is already marked for \
deletion, its PersistentVolume. Do not delete the pods first: such a PVC disappears with its pod \
(MDB411).";

    OTHER_VOLUME_FILLING = "MDB435", Warning, "A volume for logs or temporary files is 85 % full or more",
    "The server keeps binary, relay, redo or undo logs, its gcache or temporary files on a PVC \
other than its data volume, and that PVC is filling up. MDB436 says what happens when it is full.

`kubectl mariadb pvc usage NAME` shows what uses the space. `kubectl mariadb binlog purge NAME \
--free SIZE` deletes binary logs that no replica needs. To expand the volume, raise \
`spec.resources.requests.storage` of its PVC.";

    OTHER_VOLUME_FULL = "MDB436", Error, "A volume for logs or temporary files is 95 % full or more",
    "A volume outside of the data directory is full, or nearly so. Without room for binary or undo \
logs, writes hang or fail. Without room for relay logs, a replica receives nothing. Without room \
for the gcache or `tmpdir`, large transactions, sorts and `ALTER TABLE` fail.

`kubectl mariadb pvc usage NAME` shows what uses the space. Delete old binary logs with `kubectl \
mariadb binlog purge NAME --free SIZE`, or raise `spec.resources.requests.storage` of the PVC. An \
`emptyDir` shares the disk of its node: make room there.";

    INODES_USED_UP = "MDB437", Error, "A volume has used 95 % of its inodes or more",
    "Each file takes one inode, and a file system has a limited number of them. When none is left, \
the server cannot create tables, temporary files or its next binary log, although space is \
available.

`kubectl mariadb pvc usage NAME` counts the files. If most are binary logs, `kubectl mariadb \
binlog purge NAME --keep 3d` deletes old ones; a larger `max_binlog_size` makes fewer of them. \
Expanding an ext4 or XFS volume also adds inodes.";
}
