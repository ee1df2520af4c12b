//! `MDB5xx`: mariadb-operator: its settings and its status, compared with the servers. Seen on
//! mariadb-operator 25.10.4 unless a text says otherwise.

rules! {
    SUSPENDED = "MDB501", Warning, "The operator is suspended: no failover, no recovery",
    "`spec.suspend` is true, so mariadb-operator does no failover, recovery, rollout or physical \
backup, and its status is out of date. An operation of this plugin may have suspended it: `kubectl \
mariadb operation show NAME` shows that.

Otherwise run `kubectl mariadb unsuspend NAME`, which first checks that the operator would do no \
harm. Do not change `spec.suspend` with kubectl: all pending changes take effect at once, and the \
operator may bootstrap an unhealthy cluster or scale it to 0.";

    STOPPED = "MDB502", Error, "The operator has stopped: it cannot reconcile its own object",
    "The operator fails at its first step (`Error reconciling Spec`), so it does no failover, \
recovery, update or backup for this cluster. The servers keep running.

Correct the value in the `MariaDB` object that the message names. Usually it is `spec.replicas` \
after a `kubectl scale`, which skips the operator's validation.";

    STEP_FAILS = "MDB503", Warning, "A step of the operator fails repeatedly",
    "One of the operator's steps has been failing for more than a minute, and all later ones wait. \
That can include Services, replication, role labels and Galera recovery.

Correct what the message of the condition Ready names. `kubectl mariadb logs NAME --operator` \
shows more. The operator retries by itself.";

    BLOCKED = "MDB504", Error, "A step of the operator has failed and blocks all later ones",
    "A scale-out, the first initialisation or the rebuild of a replica has failed. The operator \
keeps retrying, and does no update, repair or failover meanwhile.

`ScaleOutError` with `storage PVCs already exist`: set `spec.replicas` back to the number of \
running pods, run `kubectl mariadb pvc prune NAME`, and scale again.

`InitError`: the new cluster's PVCs exist already; `kubectl mariadb pvc list NAME` shows them. \
`ReplicaRecoverError`: check the backup for the rebuild with `kubectl describe physicalbackup`.";

    FORCED_BOOTSTRAP_LEFT = "MDB505", Error, "A forced bootstrap is left in the object: the next crash can lose data",
    "`spec.galera.recovery.forceClusterBootstrapInPod` is still set; the operator never clears it. \
After the next outage, it bootstraps that pod without comparing positions, and silently erases \
newer rows of the other members.

Remove the field now with the printed command.";

    FORCED_BOOTSTRAP_PENDING = "MDB506", Warning, "The operator bootstraps from a pod that was chosen by hand",
    "The operator is recovering the cluster from the pod in \
`spec.galera.recovery.forceClusterBootstrapInPod`. It compares no positions, so rows that only \
other members have are lost.

Unless you are sure of that pod, run `kubectl mariadb galera recover NAME` now: it interrupts the \
operator if data could be lost. Remove the field with the printed command when the cluster runs \
again.";

    RECOVERING = "MDB507", Warning, "The operator is recovering the Galera cluster",
    "GaleraReady is False, and the operator is recovering the cluster. It may scale the \
StatefulSet to 0 to read the positions, then bootstraps one pod and restarts the others. This \
takes minutes, and makes no progress while a pod cannot be scheduled.

Do not bootstrap by hand meanwhile. `kubectl mariadb galera recover NAME` waits while the operator \
recovers correctly, and interrupts it if data could be lost.";

    MISLEADING_READY = "MDB508", Warning, "The operator shows Ready, although the servers have errors",
    "The `MariaDB` object says Ready, but the servers have errors. The operator does not detect a \
split brain or a replica with the wrong source, for example, so alerts on that condition stay \
silent.

Trust the servers, and follow the other findings.";

    PRIMARY_DIFFERS = "MDB509", Error, "The operator and the servers disagree on which pod is the primary",
    "`status.currentPrimary` is not the server that the replicas replicate from. Usually a server \
was promoted by SQL. The operator's Service for writers, its failover and its next switchover use \
the wrong pod.

Run `kubectl mariadb suspend NAME` before anything else changes. Compare the GTIDs of both \
servers, and set `spec.replication.primary.podIndex` to the right one.";

    PRIMARY_NOT_SERVING = "MDB510", Error, "The operator sends writers to a pod that does not serve clients",
    "The `-primary` Service selects a Galera member that cannot serve clients, although other \
members can. Writes through that Service fail.

With `autoFailover`, the operator moves the Service when the pod becomes NotReady, but only while \
GaleraReady is True. To move it now, run `kubectl mariadb failover NAME`.";

    SWITCHING = "MDB511", Warning, "A switchover of the operator is in progress",
    "The operator is moving the primary (PrimarySwitched is False). Clients cannot write until the \
replicas have caught up, which takes about 10 s with default settings.

Check again in half a minute.";

    SWITCHOVER_HANGS = "MDB512", Error, "A switchover of the operator hangs, and the primary may be read-only",
    "The operator has been moving the primary for more than a minute, or reports an error. It has \
no time limit, and clients cannot write meanwhile. Usually a replica is stopped or has the wrong \
source (MDB335); with `pointInTimeRecoveryRef`, a server has rejected its new position (error 1947).

Run `kubectl mariadb failover NAME`. It completes the switchover if the requested server is proven \
to have every transaction, and otherwise keeps the old primary. Do not set `primary.podIndex` back \
by hand: the operator would then attach the others at wrong positions.";

    SWITCHOVER_PENDING = "MDB513", Warning, "A switchover of the operator is pending",
    "`primary.podIndex` of the `MariaDB` object names another pod than the current primary. The \
operator switches over as soon as it can, or as soon as it is resumed.

If you do not want that, set `podIndex` back to the current primary.";

    ROLE_LABEL = "MDB514", Warning, "A role label does not match the role of the server",
    "The pod's role label is wrong, so a Service that selects by it sends clients to the wrong \
server.

mariadb-operator updates the label only on Ready pods, and only while it is not suspended or \
blocked: follow the other findings. Without an operator, correct it with `kubectl label pod POD \
KEY=VALUE --overwrite`.";

    PRIMARY_SERVICE = "MDB515", Warning, "The operator's Service for writers selects another pod than its status names",
    "The `-primary` Service does not select `status.currentPrimary`. This is normal for a few \
seconds after a change.

If it lasts, the operator is suspended, or blocked at an earlier step. Follow the other findings, \
or read `kubectl mariadb logs NAME --operator`.";

    UPDATE_PAUSED = "MDB516", Warning, "An unfinished rollout prevents backups and repairs",
    "A partition or the strategy `OnDelete` holds a rollout halfway. Until it ends, the operator \
makes no backups, archives no binary logs, rebuilds no replica, resizes no volume, and moves no \
Galera primary. Failover with replication still works.

Complete the rollout with `kubectl mariadb upgrade NAME`, or revert the change in the `MariaDB` \
object.";

    ROLLOUT_STUCK = "MDB517", Warning, "The operator's rollout is stuck",
    "The rollout has been unfinished for more than ten minutes. The operator replaces a pod only \
while all are Ready, so one broken pod also blocks the rollout of its fix.

Correct the `MariaDB` object, then delete the broken pod, so that it starts with the newest \
template.";

    REPLICAS_DIFFER = "MDB518", Warning, "The StatefulSet and the `MariaDB` object have different numbers of replicas",
    "The operator has not applied `spec.replicas`. It is suspended, is blocked at an earlier step, \
or has the update strategy `Never`. During a Galera recovery, it also scales the StatefulSet to 0.

Follow the other findings, or set `spec.replicas` of the `MariaDB` object back. Never scale the \
StatefulSet itself: the operator reverts that.";

    LEFTOVER_BACKUP_CLAIM = "MDB519", Warning, "A PVC of an earlier scale-out is left and can block the next one",
    "The operator has left the PVC of a temporary backup (`-pb-scaleout` or `-pb-recovery`), and \
will use it again. On local disks, it can keep the next backup from being scheduled, and the \
scale-out then hangs.

While no scale-out or rebuild runs, delete it with `kubectl delete pvc NAME`.";

    OLD_CLAIMS = "MDB520", Info, "PVCs of removed pods are left",
    "A scale-in has left these PVCs. With replication, they make the operator's next scale-out \
fail (`storage PVCs already exist`). With Galera, new members would start on the old data.

`kubectl mariadb pvc prune NAME` reads them, and deletes those that have nothing that the cluster \
lacks.";

    DELETED = "MDB521", Error, "The operator's object is being deleted",
    "Kubernetes is deleting the `MariaDB` object with its StatefulSet and Services. This cannot be \
undone. The Secret of the root password stays.

The PVCs stay too, unless `spec.storage.pvcRetentionPolicy` has `whenDeleted: Delete`: then save \
them now (MDB432). To get the cluster back, create the object again with the same name; it uses \
the PVCs that are left.";

    NOT_OWNED = "MDB522", Warning, "A `MariaDB` object of this name does not own the StatefulSet",
    "There is a `MariaDB` object with the name of the StatefulSet, but the owner reference of the \
StatefulSet does not name it: the StatefulSet was created in another way, or by an older object \
that is gone. The operator changes the StatefulSet nevertheless if their templates differ.

Find out which of them should manage this cluster, and remove or suspend the other one.";

    STARTS_WRITABLE = "MDB523", Info, "The operator makes replicas read-only only after they have started",
    "The operator's configuration does not set `read_only`. A restarted replica accepts writes \
until the operator configures it, and stays writable while the operator is suspended or stuck.

No action is needed while the operator works. Otherwise run `kubectl mariadb status NAME` after \
each restart: it prints the command that makes the replica read-only.";

    SCALE_OUT_HANGS = "MDB524", Error, "A scale-out of the operator is stuck",
    "The scale-out has been running for more than five minutes. The operator waits up to an hour \
for its temporary backup, and does no update or repair meanwhile. For a large database, this may \
be normal.

If the backup's pod is Pending, the usual cause is an old PVC `-pb-scaleout` on another node. Set \
`spec.replicas` back to the number of running pods, delete that PVC, and scale again.";

    NO_STATEFUL_SET = "MDB525", Error, "A `MariaDB` object has no StatefulSet: none of its servers runs",
    "The operator has not created the StatefulSet, so no server runs. This is normal for a few \
seconds after the object is created.

`kubectl describe mariadb NAME` shows the step that fails in the condition Ready. Without any \
condition, check that the operator runs, watches this namespace and uses this API group, and that \
the object is not suspended. A deleted StatefulSet is created again, with its old PVCs.";

    ARCHIVE_FAILS = "MDB526", Warning, "Binary logs are not archived",
    "The operator's agent cannot copy binary logs to the object store (BinlogsArchived is False). \
The cluster works, but the operator makes no backups meanwhile, and a point-in-time restore ends at the last archived log.

Correct what the message names: usually the credentials, address or certificate of the store, or a \
full bucket. The agent retries by itself. If logs have expired meanwhile \
(`binlog_expire_logs_seconds`), make a new physical backup.";

    MAINTENANCE_BLOCKS_CLIENTS = "MDB527", Error, "The operator's maintenance mode blocks clients",
    "`spec.maintenance` of the `MariaDB` object has `cordon` (clients cannot connect) or \
`readOnly` (they cannot write).

If you do not know why, ask first: during a switchover between two clusters, the other one may \
accept the writes. The printed command ends the mode. Do not change `read_only` or the Services by \
hand: the operator reverts that.";

    MAINTENANCE = "MDB528", Warning, "The operator's maintenance mode is on",
    "`spec.maintenance` of the `MariaDB` object is enabled. Clients can still connect and write, \
but with `drainConnections` the operator ends connections that are older than the grace period. \
While the operator is suspended, it does not enforce the mode; it does so as soon as it is \
resumed.

To end it, set `spec.maintenance.enabled` to false with the command that is printed.";

    RECOVERY_CHOICE = "MDB531", Info, "This operator's Galera recovery may choose the wrong pod",
    "Before 26.10, the operator bootstraps the first pod with `safe_to_bootstrap: 1`, even if \
others have newer data. No version up to 26.10 compares state UUIDs.

Upgrade the operator. After an outage, run `kubectl mariadb galera recover NAME`: it interrupts \
the operator if data could be lost. If the evidence is the agent's image, the operator itself may \
already be newer.";

    SWITCHOVER_BUGS = "MDB532", Info, "This operator's switchover has known bugs",
    "Before 26.10, the operator can leave a new primary read-only (error 1948), delete a replica's \
binary logs, or leave a NotReady replica on the old primary.

Upgrade the operator. Until then, use `kubectl mariadb switchover`, `restart` and `upgrade`, which \
move the primary themselves, and run `status` after each switchover or failover by the operator. If the evidence is the agent's image, the operator itself may already be newer.";

    CERTIFICATE_EXPIRING = "MDB541", Warning, "The servers' certificate expires soon",
    "The certificate expires within two weeks, or is in the last third of a shorter validity.

If mariadb-operator or cert-manager issues it, the renewal is overdue: check that the operator is \
not suspended or blocked, and that the issuer works. Otherwise put a new certificate into its \
Secret. A server uses the new file only after `FLUSH SSL` or a restart.";

    CERTIFICATE_EXPIRED = "MDB542", Error, "The servers' certificate has expired",
    "Clients that verify the certificate cannot connect. Replication, state transfers and the \
operator fail at their next TLS connection. Open connections continue.

Renew it: check that the operator is not suspended or blocked and that the issuer works, or put a \
new one into its Secret. Then run `FLUSH SSL` on each server, or restart it.";

    CERTIFICATE_REJECTED = "MDB555", Error, "The servers reject each other's certificates",
    "A Galera member cannot join, or a replica cannot connect to its source. A server reads its \
certificate and its CA only at its start and at `FLUSH SSL`, so after a change of the Secret a restarted \
server has other ones than the rest. Do not restart more pods: they would be locked out, too.

If the files are valid, the printed command loads them on the running servers. Open connections \
continue, but clients that verify the certificate must trust the new CA. If the certificate has \
expired or is not signed by the CA beside it, correct the Secret first, or its issuer if it has one.

Files that are mounted with `subPath` never change in a running container. Put the previous content \
back, and change the CA in two rolling restarts: first with both CAs, then with the new certificate.";

    PENDING_DOWNGRADE = "MDB580", Warning, "The declared image is older than the data",
    "The cluster was upgraded, but its Helm release or its last applied manifest still has the earlier series. Applying that again \
starts an old server on newer data, which fails or damages it. Helm 4 may stop at a conflict instead: do not force it.

Put the present image into your values or your manifest, and apply them. `kubectl mariadb doctor NAME` prints the lines, also for \
other changes that would be undone.";
}
