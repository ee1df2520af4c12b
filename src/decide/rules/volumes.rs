//! `MDB7xx`: why a command leaves a volume unchanged, or cannot use it.

rules! {
    VOLUME_NOT_REPLACEABLE = "MDB729", Error, "The volume is not lost, or it would not be replaced",
    "`--new-volume` deletes the PVC and, with most storage classes, the data. It is for a volume on the disk of a node that is gone: the \
Node object no longer exists, or has the taint `node.kubernetes.io/out-of-service`. A volume that can still be mounted is kept: run \
`rebuild` without `--new-volume`, and the member receives its copy there.

A PVC whose storage class has no provisioner is not deleted either, because nothing would create the next volume. Create a \
PersistentVolume first, then delete PVC and pod by hand.";

    NODE_UNAVAILABLE = "MDB730", Error, "The node with the member's volume is not available",
    "The data is on the disk of a node that is gone or does not respond. If the node is gone for good, the member needs a new volume for \
its copy. A node that does not respond is not proven to be gone: it may be back in a minute, and its server may still run.

If you know that the machine is off, delete its Node object or set the taint that is printed, and run the command with `--new-volume`.";

    ONE_POD_ONLY = "MDB744", Error, "No second pod can mount the volume of the member",
    "The command needs a helper pod that mounts the volume while the pod of the member exists. The PVC has the access mode \
`ReadWriteOncePod`: only one pod at a time can use it, and a second one waits until the first is gone. Nothing was changed.

Commands that stop the pods (`stop`, `galera recover`) read and write such volumes like any other. To give one member of a running cluster \
a new copy nevertheless, take a backup, then delete its PVC and its pod: the StatefulSet creates a new volume, and the member receives a \
full state transfer (SST) into it. The reclaim policy decides what happens to the old volume.";

    STALE_VOLUME = "MDB751", Error, "A volume of an earlier member exists at a new ordinal",
    "A scale-in keeps the volumes. A pod with the same ordinal gets the same volume again, with whatever is on it: the same history, from \
which its server fetches only what it lacks; an incomplete copy; or another history, which a full state transfer (SST) erases without a \
warning.

`--reuse-pvcs` reads the volumes first, and starts new members on them if they have nothing that the cluster lacks. `--prune-pvcs` reads \
them, too, and deletes the PVCs. Without either flag, no member is started on them.

For a replica, the last positions in its binary log show what its volume has. A server writes them when it stops cleanly. If every server \
has logged these positions, the replica can continue on the volume, or the volume can be deleted. Otherwise it is left as it is, and \
deleted only if you accept its loss by name (`--prune-pvcs --accept-data-loss`, or `pvc prune`).";

    VOLUME_FOREIGN = "MDB752", Error, "A volume may have data that the cluster never had",
    "Its data directory has another history (state UUID) than the cluster, or a database of unknown history. Or its server was alone in a \
primary component when it ended (`safe_to_bootstrap: 1`, or a last view without other members), and the others continued without it. It \
may be all that is left of another cluster, or of the side of a split brain that was given up. A server that starts on it joins by a full \
state transfer (SST), which erases the data without a warning, or by IST, and keeps rows that no other member has. So it is never reused.

Save the data first if you need it: mount the PVC in a pod of its own and dump it, or take a snapshot of the volume. Then run the command \
that is printed. The words that it accepts contain the positions, so they fit no other loss. `-y` never implies them.";

    VOLUME_AHEAD = "MDB753", Error, "A volume is ahead of the cluster",
    "Its data directory has the same history as the cluster and a higher position: write sets that were acknowledged there and that no \
member has. A server that starts on it aborts (\"Reversing history\"), and receives a full state transfer (SST) one restart later: then \
the rows are gone. So it is neither reused nor deleted, whatever you accept.

Read those rows from that volume (mount the PVC in a pod of its own, and start a server without Galera on a copy of it), write them to the \
cluster, and delete the PVC by hand. Or find out why the cluster runs without them: it may have been bootstrapped from a member that was \
behind.";

    DESIRED_MEMBERS_NOT_RUNNING = "MDB755", Error, "The desired number of members does not run, so no volume counts as left over",
    "A volume is left over if the StatefulSet no longer has its ordinal. That is unknown while the cluster is stopped or scaled to 0, \
while Kubernetes has not acted on the last change of the StatefulSet, or while `spec.replicas` of the `MariaDB` object is higher than the \
number of members: the volumes may be the only data there is, or be needed in the next minute.

Start the cluster, or wait until the change is complete, and run the command again.";

    MEMBERS_UNHEALTHY = "MDB756", Error, "The remaining members are not all healthy, so no left-over volume is deleted",
    "A left-over volume may be deleted if the members have all of its data. Two checks 8 s apart must show that: every member responds, is \
Ready and, with Galera, Synced in one primary component without other nodes, and `status` reports no error. While a member is down, a \
left-over volume may be the best copy there is.

Repair the cluster first. What is wrong with it is listed.";

    NO_DELETABLE_VOLUME = "MDB757", Error, "No left-over volume can be deleted",
    "A helper pod read each volume, and there is a reason to keep each of them: its position is unknown, it has another history, it is \
ahead of the members, or a pod mounts it. The files of a killed Galera member contain no seqno, and those of a killed replica no GTIDs \
(one that stops cleanly writes them beside its binary log). Deleting such a volume may delete rows that no other server has, for example \
the last trace of a split brain.

Save the data first if you need it: take a VolumeSnapshot, or a dump from a server that you start alone on a copy. Then run the command \
that is printed. The words that it accepts contain the PVC and its position, so they fit no other loss. `-y` never implies them.";

    CLASS_NOT_EXPANDABLE = "MDB758", Error, "The storage class does not allow volume expansion",
    "Kubernetes accepts a larger request for a PVC only if its StorageClass has `allowVolumeExpansion: true`, and the storage driver must \
support it. If the driver does, an administrator can enable it on the class. It then applies to existing PVCs, too.

Otherwise move the members to another storage class one at a time: a claim template with the new class, and a new copy of the data for \
each member.";

    NEVER_SHRINKS = "MDB759", Error, "A volume cannot shrink",
    "The requested size is smaller than what a PVC already requests. Kubernetes refuses that, and no storage driver supports it.

For smaller volumes, give each member a new, smaller volume and a new copy of the data.";

    SIZE_OF_OPERATOR = "MDB760", Error, "mariadb-operator sets the size of the volumes",
    "On a cluster of mariadb-operator, the size is set in the `MariaDB` object (`spec.storage.size`). When it is raised, the operator \
patches every PVC with the label of its storage, also those of ordinals that are gone, deletes the StatefulSet without its pods, and \
creates it again with the larger template. A PVC that was expanded in another way would have another size than the object says.

Only earlier releases of this plugin refuse for that reason. `kubectl mariadb pvc expand NAME --size SIZE` now expands the PVCs one at a \
time, and then raises the size in the object.";

    CLAIM_NOT_EXPANDABLE = "MDB761", Error, "A PVC cannot be expanded now",
    "Before anything changes, every PVC of the cluster's members must exist, be bound to a volume, have a storage class, not be marked for \
deletion, and have no failed earlier expansion. Otherwise the command would end halfway, with volumes of different sizes.";

    CHANGED_MEANWHILE = "MDB762", Error, "The cluster has changed, so the remaining volumes were not touched",
    "Before each volume, the command writes its journal, and checks the StatefulSet, its members and the pods that mount the volume again. \
Another client scaled the StatefulSet or started an operation, a member is not healthy any more, or the PVC was replaced. What was done \
before remains; nothing more is done.

Check the cluster with `status` and `operation show`, and run the command again.";

    NOT_EXPANDED = "MDB763", Error, "A volume was not expanded, so the remaining ones were not touched",
    "Kubernetes accepted the larger request, but the storage driver reported an error, or did not expand the volume in time. The request \
stays, and Kubernetes keeps trying. If the storage can never meet the request, you can lower it again to anything above the present size \
of the volume (Kubernetes 1.34 and later).

The events of the PVC show what the driver reports. Correct the cause and run the command again: it continues with the volumes that are \
not expanded yet.";
}
