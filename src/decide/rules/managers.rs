//! `MDB5xx`: mariadb-operator: its settings and its status, compared with the servers. Seen on
//! mariadb-operator 25.10.4 unless a text says otherwise.

rules! {
    SUSPENDED = "MDB501", Warning, "The operator is suspended: no failover, no recovery",
    "`spec.suspend` is true: mariadb-operator does nothing for this cluster. It does not fail over, does not recover a crashed Galera \
cluster, does not apply changes of its object, and starts no physical backup. Its status shows roles and replicas as they were before the \
suspension. Kubernetes still recreates pods.

`kubectl mariadb unsuspend NAME` resumes the operator. It refuses while the operator would do harm at once: all changes that were made to \
the object meanwhile take effect together (a switchover, a new replica count, a rollout), and a cluster that is not healthy is bootstrapped \
or scaled to 0. So do not set `spec.suspend` to false with kubectl.

An operation of this plugin suspends the operator while it runs, and resumes it afterwards: `kubectl mariadb operation show NAME`.";

    STOPPED = "MDB502", Error, "The operator has stopped: it cannot reconcile its own object",
    "The condition Ready says `Error reconciling Spec`. This is the operator's first step, and an error in it ends every reconciliation: \
Services, roles, failover, recovery, updates and backups of this cluster are not handled until it is solved. The servers continue to run.

The usual cause is a value that the operator's own webhook refuses, but that was set without it: `kubectl scale` is not checked, so \
`--replicas=1` on a replicated cluster is accepted, and then the webhook refuses the operator's own changes. Correct the value in the \
object (usually `spec.replicas`); the message names it.";

    STEP_FAILS = "MDB503", Warning, "A step of the operator fails repeatedly",
    "The condition Ready is False with the reason Failed for more than a minute. The operator's work on a cluster is a sequence of steps; \
the named one fails, and all later ones wait: the StatefulSet, Services, replication, labels, Galera recovery and SQL objects, in this \
order.

Read the message, and the operator's log for the same moment. For a tenth of a second after the first start this is normal.";

    BLOCKED = "MDB504", Error, "A step of the operator has failed and blocks all later ones",
    "A scale-out, the first initialisation or the rebuild of a replica ended in an error. The operator tries the same again every 30 s and \
does none of its later steps: no updates, no Service changes, no replication repair, no failover of roles.

`ScaleOutError` with `storage PVCs already exist`: PVCs of an earlier scale-in prevent the scale-out. Set `replicas` back to the number of \
running pods. `kubectl mariadb pvc prune NAME` then deletes the volumes of pods that no longer exist, if they have nothing that the \
cluster lacks. `InitError`: the PVCs of a new cluster exist already. `ReplicaRecoverError`: see the backup that the rebuild is made from.";

    FORCED_BOOTSTRAP_LEFT = "MDB505", Error, "A forced bootstrap is left in the object: the next crash can lose data",
    "`galera.recovery.forceClusterBootstrapInPod` is set while the cluster runs. Now it does nothing. At the next total crash the operator \
bootstraps from that pod without comparing positions, whatever the others have committed since: acknowledged rows that this pod lacks are \
gone, under a new state UUID, with Ready True and without an event. This was reproduced. The operator never clears the field.

Remove it now.";

    FORCED_BOOTSTRAP_PENDING = "MDB506", Warning, "The operator bootstraps from a pod that was chosen by hand",
    "The operator is recovering the cluster, and `galera.recovery.forceClusterBootstrapInPod` names the pod to bootstrap from. It reads no \
positions and compares nothing: what only other pods have is lost.

If you did not set it yourself just now, compare the positions of all pods before the bootstrap happens. Remove the field as soon as the \
cluster runs again.";

    RECOVERING = "MDB507", Warning, "The operator is recovering the Galera cluster",
    "The condition GaleraReady is False: the operator takes the cluster for lost, and recovers it. It reads the state files of all pods; \
if they do not decide, it scales the StatefulSet to 0 and runs a job per pod that recovers the position; it bootstraps one pod, restarts \
the others one after the other, and waits until all are Ready. Three small members took 107 s after a clean stop and 190 s after a crash.

Do not bootstrap by hand at the same time. It needs every ordinal: one pod that cannot be scheduled stops the recovery, and after 10 \
minutes it starts again from the beginning. `status.galeraRecovery` is kept after a success, so it proves nothing by itself.";

    MISLEADING_READY = "MDB508", Warning, "The operator shows Ready, although the servers have errors",
    "The condition Ready of the `MariaDB` object is True, but this check of the servers found an error. The operator checks readiness of \
pods and the size of a Galera cluster, and does not refresh Ready in several of its steps: it does not see a split brain, a cluster of one \
member of three, or a replica that replicates from the wrong server.

Trust the servers: the other findings show what is wrong. Alerts that use this condition do not fire.";

    PRIMARY_DIFFERS = "MDB509", Error, "The operator and the servers disagree on which pod is the primary",
    "`status.currentPrimary` names one pod, but the replicas replicate from another one. The operator uses `status.currentPrimary` for its \
Service for writers, its role labels, its failover and its next switchover.

If a server was promoted by SQL, the operator does not notice that. Suspend the operator before anything else changes, compare the GTIDs \
of both, and make the object agree (`replication.primary.podIndex`). During a switchover the two differ for some seconds.";

    PRIMARY_NOT_SERVING = "MDB510", Error, "The operator sends writers to a pod that does not serve clients",
    "`status.currentPrimary` of this Galera cluster is a pod whose server does not serve clients, while others do. Clients of the \
`-primary` Service reach no server, or one that refuses their statements.

The operator moves it by itself (`primary.autoFailover`) when the pod loses readiness, which takes some 35 s if the server hangs, and only \
while GaleraReady is True. If it does not: `kubectl mariadb failover NAME` sets `galera.primary.podIndex` to a pod that serves.";

    SWITCHING = "MDB511", Warning, "A switchover of the operator is in progress",
    "The condition PrimarySwitched is False: the operator has made the primary read-only, and waits until all replicas have everything. \
With default settings this takes 10 s, which is the acknowledgement timeout of semi-synchronous replication. Check again in half a minute.";

    SWITCHOVER_HANGS = "MDB512", Error, "A switchover of the operator hangs, and the primary may be read-only",
    "The condition PrimarySwitched has been False for more than a minute. The operator's switchover has no deadline: while one replica \
cannot reach the primary's position, the primary stays read-only (3 hours have been reported), and the operator tries again each time.

The message of Ready and the other findings name the replica: usually one that replicates from the wrong source or whose threads are \
stopped. To cancel the switchover, set `primary.podIndex` back to the current primary. If a rollout requested it, it requests it again at \
once: first suspend the operator, or set the update strategy to `OnDelete`.";

    SWITCHOVER_PENDING = "MDB513", Warning, "A switchover of the operator is pending",
    "`primary.podIndex` of the object differs from `status.currentPrimaryPodIndex`, and no switchover is in progress. It starts as soon as \
the operator's other steps allow it; if the operator is suspended, at the moment it is resumed.

If it is no longer needed, set `podIndex` back to the current primary.";

    ROLE_LABEL = "MDB514", Warning, "A role label does not match the role of the server",
    "The role in a label of the pod is not the role that its server has by SQL. The manager of the cluster writes these labels: the \
operator only on pods that are Ready, and only if its earlier steps succeed; scripts only when they are run.

A Service or a tool that selects by this label sends clients to the wrong server. Find out why the manager does not update the label, then \
correct it.";

    PRIMARY_SERVICE = "MDB515", Warning, "The operator's Service for writers selects another pod than its status names",
    "The `-primary` Service selects a pod that is not `status.currentPrimary`. After a change, the Service is updated within a second or \
two, unless an earlier step of the operator fails or waits.";

    UPDATE_PAUSED = "MDB516", Warning, "An unfinished rollout prevents backups and repairs",
    "Some pods run the new revision and some the old one, and the operator's condition Updated is False. For as long as this lasts it \
starts no backup (logical nor physical) and archives no binary logs, adds no new replicas safely, rebuilds none, resizes nothing, and \
moves no Galera primary. Failover of a replicating cluster still works. Ready shows False without the reason.

A partition or the strategy `OnDelete` holds the rollout forever. Complete it, or revert the template.";

    ROLLOUT_STUCK = "MDB517", Warning, "The operator's rollout is stuck",
    "The condition Updated has been False for more than ten minutes with the strategy `ReplicasFirstPrimaryLast`. Before the operator \
replaces a pod, all pods must be Ready. So a pod that cannot become Ready with the new template stops the rollout, and also the rollout of \
the correction. Correct the template, then delete the broken pod by hand, so that it starts with the newest one.";

    REPLICAS_DIFFER = "MDB518", Warning, "The StatefulSet and the `MariaDB` object have different numbers of replicas",
    "`spec.replicas` of the `MariaDB` object and of its StatefulSet differ. The operator applies the number only if it is not suspended, \
its earlier steps succeed, and its update strategy is not `Never` (then a scale-in is never done, and Ready stays True). A StatefulSet at \
0 may be part of a Galera recovery that reads positions.

Never scale the StatefulSet itself: the operator reverts that.";

    LEFTOVER_BACKUP_CLAIM = "MDB519", Warning, "A PVC of an earlier scale-out is left and can block the next one",
    "The operator's temporary backup for new or rebuilt replicas leaves its PVC behind (`-pb-scaleout`, `-pb-recovery`). The next one uses \
it again. On node-local storage it is bound to one node, and the next backup may have to run on another: then its pod is never scheduled, \
and the scale-out waits forever without an error.

Delete it when no scale-out and no rebuild is in progress.";

    OLD_CLAIMS = "MDB520", Info, "PVCs of removed pods are left",
    "There are PVCs of ordinals that the StatefulSet no longer has. With replication under mariadb-operator they make the next scale-out \
fail (`storage PVCs already exist`). With Galera, and on sets without an operator, a new pod starts on the old data, which is correct only \
if it has the same history.

`kubectl mariadb pvc list NAME` shows them. `kubectl mariadb pvc prune NAME` reads their data and deletes those that have nothing that the \
cluster lacks.";

    DELETED = "MDB521", Error, "The operator's object is being deleted",
    "The `MariaDB` object has a deletion timestamp. Kubernetes deletes the StatefulSet, Services and Secrets that it owns with it. The \
Secret of the root password stays.

The PersistentVolumeClaims stay, too, unless `spec.storage.pvcRetentionPolicy` says `whenDeleted: Delete` (mariadb-operator 25.10.4 and \
later): then the finding MDB432 shows how to keep them. A deletion cannot be undone. A new object of the same name and kind uses the PVCs \
that stayed.";

    NOT_OWNED = "MDB522", Warning, "A `MariaDB` object of this name does not own the StatefulSet",
    "There is a `MariaDB` object with the name of the StatefulSet, but the owner reference of the StatefulSet does not name it: the \
StatefulSet was created in another way, or by an older object that is gone. The operator changes the StatefulSet nevertheless if their \
templates differ.

Find out which of them should manage this cluster, and remove or suspend the other one.";

    STARTS_WRITABLE = "MDB523", Info, "The operator makes replicas read-only only after they have started",
    "The operator's configuration has no `read_only` and no `log_slave_updates`: a restarted server accepts writes until the operator has \
configured it again, and a promoted replica starts a binary log of its own. The operator is needed for every restart; while it is \
suspended or stuck, a restarted replica stays writable.";

    SCALE_OUT_HANGS = "MDB524", Error, "A scale-out of the operator is stuck",
    "The condition ScaledOut has been False for more than five minutes. The operator copies the data for the new replicas with a temporary \
backup; it waits for that for up to an hour, and does none of its later steps meanwhile: no updates, no Service changes, no replication \
repair.

On node-local storage, the usual cause is a PVC `-pb-scaleout` of an earlier scale-out: it is bound to another node than the one on which \
the backup has to run, so the backup's pod is never scheduled. Set `replicas` back to the number of running pods, delete that PVC, and \
scale out again.";

    NO_STATEFUL_SET = "MDB525", Error, "A `MariaDB` object has no StatefulSet: none of its servers runs",
    "The object exists, but no StatefulSet has its name. The operator creates the StatefulSet only after its first steps for the object \
have succeeded (secrets, configuration, service account, Services). So if one of them fails, no server runs and there is no pod, and \
monitoring that counts StatefulSets or pods does not notice that one is missing.

The condition Ready names the step that fails. If there is no condition at all, no operator has handled the object: none runs, it does not \
watch this namespace, or it uses another API group. A suspended object is not handled either. In the first seconds after the creation of \
the object, all this is normal. If the StatefulSet was deleted, the operator creates it again, with the old PVCs.";

    ARCHIVE_FAILS = "MDB526", Warning, "Binary logs are not archived",
    "The condition BinlogsArchived is False: the operator's agent could not copy the binary logs to the object store (mariadb-operator \
26.3 and later, with a `PointInTimeRecovery`). The cluster works. But a restore is only possible up to the last log that was archived, and \
the servers purge their binary logs when these expire, archived or not.

The message shows the reason: usually credentials, the address or the certificate of the object store, or a bucket that is full. The agent \
tries again by itself. When it succeeds before the oldest missing log expires (`binlog_expire_logs_seconds`), nothing is missing; \
otherwise take a new physical backup.";

    MAINTENANCE_BLOCKS_CLIENTS = "MDB527", Error, "The operator's maintenance mode blocks clients",
    "`spec.maintenance` of the `MariaDB` object is enabled with `cordon` (the Services select no pod) or `readOnly` (every server is \
read-only), so clients cannot connect or cannot write. This was requested in the object.

To end it, set `spec.maintenance.enabled` to false with the command that is printed. Do not change `read_only` or the Services by hand: \
the operator reverts that within 10 seconds.

If you do not know why it is on, ask first: it may be part of a switchover between two clusters, and the other cluster may accept the \
writes.";

    MAINTENANCE = "MDB528", Warning, "The operator's maintenance mode is on",
    "`spec.maintenance` of the `MariaDB` object is enabled. Clients can still connect and write, but with `drainConnections` the operator \
ends connections that are older than the grace period. While the operator is suspended, it does not enforce the mode; it does so as soon \
as it is resumed.

To end it, set `spec.maintenance.enabled` to false with the command that is printed.";

    RECOVERY_CHOICE = "MDB531", Info, "This operator's Galera recovery may choose the wrong pod",
    "Up to 26.6 the operator's recovery takes the first pod with `safe_to_bootstrap: 1` without comparing positions, and never compares \
state UUIDs: an old pod that was stopped gracefully wins over newer data. 26.10 takes the highest position, and still does not compare \
UUIDs. The version is that of the operator's Deployment or, if that cannot be read, of the operator image in the pods; then the operator \
itself may be newer.

When all members are down, compare the positions of all pods before the operator bootstraps one (`kubectl mariadb galera grastate NAME`), \
and suspend the operator if it would choose the wrong one.";

    SWITCHOVER_BUGS = "MDB532", Info, "This operator's switchover has known bugs",
    "Before 26.10 the operator can leave a new primary read-only after error 1948, wipes the binary log of a replica whose role it does \
not recognise, and leaves a replica that was not Ready during a failover on the old primary for good. The version is that of the \
operator's Deployment or, if that cannot be read, of the operator image in the pods; then the operator itself may be newer.

After each switchover and failover, check `Master_Host` of every replica and `read_only` of every server: `kubectl mariadb status` does \
that.";

    CERTIFICATE_EXPIRING = "MDB541", Warning, "The servers' certificate expires soon",
    "The certificate of the servers expires within two weeks, or is in the last third of a shorter validity. If mariadb-operator or \
cert-manager issues it, it should have been renewed long before; something prevents that (the operator is suspended or stuck in an earlier \
step, or an issuer does not respond). The operator's renewal restarts the pods, one after the other.

If you issue the certificate yourself, put the new one into its Secret, and let each server read it with `FLUSH SSL` or a restart. The \
dates shown are those of the file. A running server uses the certificate that was there when it started or when `FLUSH SSL` was last run.";

    CERTIFICATE_EXPIRED = "MDB542", Error, "The servers' certificate has expired",
    "The certificate of the servers is no longer valid. Clients that check it cannot connect; replication, state transfers and an \
operator's own connections that use TLS fail at their next attempt. Existing connections continue.

Find out why it was not renewed: the operator is suspended or stuck in an earlier step, an issuer does not respond, or it has to be \
renewed by hand. A server reads a new file at `FLUSH SSL` or at its start.";
}
