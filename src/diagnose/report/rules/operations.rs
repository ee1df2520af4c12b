//! `MDB7xx`: why commands that change something refuse to start, or stop.

rules! {
    PASSWORD_UNCHANGEABLE = "MDB788", Error, "The password cannot be changed in this way",
    "`password reset` needs a declared password that is not empty. `password rotate` needs one in \
a Secret that no controller or repository sets back, and that every server accepts now.

Change the password at its source, and run `kubectl mariadb password reset NAME` before the pods \
restart.";

    NOT_REPAIRABLE = "MDB787", Error, "This fault needs another command, or a decision",
    "`repair` does not change files that a running member can replace, does not disable an option \
that protects data or connections, and does not guess a missing Secret or image. The refusal names \
the cause.

Correct that by hand. `kubectl mariadb repair NAME --shell` holds the server, and gives you a pod with its \
volume.";

    UNFINISHED = "MDB701", Error, "Another operation on this cluster is running or unfinished",
    "Only one operation can run on a cluster at a time. `kubectl mariadb operation show NAME` \
shows who started the other one, and its current step.

If it is still running, wait, or run `operation stop`. Otherwise complete it with `operation \
resume`, or revert it with `operation abort`. If neither works, `operation abort --give-up` \
removes only the lock, and prints how to finish by hand.";

    UNPAUSABLE_CONTROLLER = "MDB702", Error, "The StatefulSet has a controller that cannot be paused",
    "The StatefulSet belongs to a controller that would revert the plugin's steps. The only \
controller that the plugin can pause is mariadb-operator.

With mariadb-operator, ask for the permission to get and patch the `MariaDB` object. With any \
other controller, make the change through the object that owns the StatefulSet.";

    GITOPS = "MDB703", Error, "Argo CD or Flux has to be paused by hand",
    "The command changes a field that a repository sets, and a sync would revert it.

The plugin pauses the sync itself if it may get and patch the Application, Kustomization or \
HelmRelease, and if that is in the same Kubernetes cluster. Otherwise pause it with the printed \
commands, and add `--gitops-paused`. First pause an Application that applies this one. In an \
ApplicationSet, add `{name: APPLICATION, jsonPointers: [/spec/syncPolicy/automated]}` to \
`spec.ignoreApplicationDifferences`. Commit lasting changes before you resume.";

    NOT_COMMITTED = "MDB789", Error, "A sync would undo the result of an operation",
    "Argo CD or Flux would set the image, the number of members or the primary back.

Commit the lines that the refusal shows, and wait until the tool has fetched the commit. Then run \
`kubectl mariadb operation resume NAME --committed`. The plugin does not read the repository. \
`--committed` is your word for it where the tool does not show what it would apply. It does not \
override evidence of such an old value; if the repository has had the new value all along, resume \
the tool by hand. A stopped cluster requires `start`, which also ends the pause.";

    AUTOSCALED = "MDB704", Error, "An autoscaler changes the number of members, or evicts them",
    "A HorizontalPodAutoscaler, KEDA or a VerticalPodAutoscaler targets this StatefulSet. It could \
add or evict members during the operation.

Run the printed command, which pauses it or deletes a plain HorizontalPodAutoscaler. Then run this \
command again. Consider removing it for good: each new member needs a copy of all data.";

    SET_BEING_DELETED = "MDB705", Error, "The StatefulSet is being deleted",
    "Kubernetes is deleting the StatefulSet or its `MariaDB` object, so no operation can start. \
The PVCs stay, unless the retention policy has `whenDeleted: Delete` (MDB432).

To get the cluster back, create it again with the same name: it uses the PVCs that are left.";

    TEMPLATE_BOOTSTRAPS = "MDB706", Error, "The pod template bootstraps a new cluster at every start",
    "The pod template has a bootstrap switch (`--wsrep-new-cluster`, an empty `gcomm://`, or a \
variable). Any pod that this operation starts could create a second cluster.

Remove the switch from the template as MDB244 describes, then run the command again.";

    ROLLOUT = "MDB707", Error, "A rollout of the StatefulSet is unfinished",
    "Some pods run an older template. If they stopped now, they could return with another image or \
configuration.

Finish the rollout with `kubectl mariadb upgrade NAME`, or undo it with `--undo`. Then run the \
command again. The commands that end an outage, `restart`, `rebuild`, `password`, backups and \
logical restores also work while a partition holds the rollout.";

    NO_CLAIM = "MDB708", Error, "The data is not on a PersistentVolumeClaim",
    "Data on an `emptyDir` or on no volume is deleted with its pod, so no pod is stopped. The \
same applies if the PVC is mounted at the wrong path.

`kubectl mariadb pvc move NAME` puts the data of a single server on a PVC. With `hostPath`, only \
`restart` and `upgrade` work, and only for one pod that a `nodeSelector` ties to its node. For \
anything else, move the data to local PersistentVolumes.";

    UNFIT_WORKLOAD = "MDB769", Error, "This Deployment or pod does not allow the operation",
    "A Deployment runs one server: its pods have neither lasting names nor volumes of their own. While \
it is paused, it replaces no pod. A pod without a Deployment or StatefulSet can be read, backed up \
and restored from a dump, but nothing would start it again after a stop.

Resume a paused Deployment. Otherwise make a backup, and restore it into a fitting workload.";

    CLAIM_BEING_DELETED = "MDB709", Error, "A PVC is being deleted while its pod exists",
    "The PVC is marked for deletion, or belongs to its pod. Stopping the pod would delete it, \
usually with the data, so no pod is stopped.

The printed commands keep the volume for the next pod (MDB411). No helper pod can mount such a PVC, \
so abort an operation that needs one, and repeat it after the restart.";

    UNSUPPORTED_TOPOLOGY = "MDB710", Error, "The command does not support this kind of cluster",
    "The command does not apply to this cluster, and has changed nothing. The refusal says why, \
and prints another command if there is one. Ordinals above 8 are not supported.

Check that this is the cluster that you meant. If it is, make the change through its manifest, \
chart or operator.";

    UNHEALTHY_FOR_STOP = "MDB711", Error, "The cluster is not healthy, so it is not stopped",
    "`stop` requires that all members are Synced in one primary component. Otherwise the member \
that stops last might lack rows of the others. Other commands use this code if the cluster is \
changing while they check it.

Repair what `kubectl mariadb status NAME` shows, or wait, then run the command again. Stop an \
arbitrator (garbd) before the members.";

    CHANGED_OUTSIDE = "MDB712", Error, "Another client changed the StatefulSet during the operation",
    "A user, a pipeline or a controller has changed something that the plan relies on, such as \
`replicas`, the pod template or the `MariaDB` object. The operation has stopped, and has \
overwritten nothing.

Find out who made the change. Then `kubectl mariadb operation resume NAME` shows a new plan, or \
`kubectl mariadb operation abort NAME` reverts what the operation itself has changed. If the cluster has \
another volume than at the start of a restore, both are refused: put that volume back, or add `--give-up` to the abort. \
If the refusal calls that unknown, and you know that volume and folder are the same, add `--same-data`.";

    LAST_MEMBER_UNVERIFIED = "MDB713", Error, "The member that stopped last may not have all data",
    "The state files of the member that stopped last do not show a clean stop at the highest \
position. Starting it first could lose rows. Nothing is lost yet.

Compare the members with `kubectl mariadb galera grastate NAME` before you start any of them.";

    NO_STOP_RECORD = "MDB714", Error, "It is unknown how the cluster was stopped",
    "`start` requires the record that `stop` writes to the ConfigMap `kubectl-mariadb.NAME`. The \
cluster was stopped in another way, or the record was deleted.

For Galera, run `kubectl mariadb galera recover NAME --replicas N`, which finds the most advanced \
member. Without Galera, give `start` the number of servers with `--replicas`.";

    PVC_GONE = "MDB786", Error, "The PVC of a stopped server does not exist",
    "The server may be the primary, and would wait for its PVC or start empty. Kubernetes deletes the \
PVCs at a `kubectl scale` if `persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`.

If `kubectl get pv` still shows the volume, remove its `spec.claimRef.uid`, and create a PVC of the same name with that \
`volumeName`. If the server has run since that volume was released, a backup may be newer.

If the volume is gone, start \
empty servers, and restore a backup.";

    FILES_CHANGED = "MDB715", Error, "The state files have changed since the stop",
    "The member that stopped last has been started since `stop`: its `grastate.dat` differs from \
the record. Another member may have newer data now.

Compare the members with `kubectl mariadb galera grastate NAME`, then follow the printed commands.";

    BOOTSTRAP_ENDED = "MDB716", Error, "The server of the bootstrap pod has ended",
    "The cluster was bootstrapped twice, and both times it lost its primary component before all \
members had joined. Usual causes: a wrong configuration, too little memory, a faulty volume, a \
probe that kills the server, or a network problem.

Read the log of the bootstrap pod, and correct the cause. Then run `kubectl mariadb operation \
resume NAME`.";

    SECOND_CLUSTER = "MDB717", Error, "A member bootstrapped a second cluster and was stopped",
    "Instead of joining, a member became Primary alone, so its pod was stopped at once. Its start \
script bootstraps a cluster by itself, or it cannot reach the other members. Anything that clients \
wrote there is only on its volume.

Check the start script, `wsrep_cluster_address` and the network between the pods. Then run \
`kubectl mariadb operation resume NAME`.";

    IRREVERSIBLE = "MDB718", Error, "The operation cannot be undone any more",
    "The operation has begun an irreversible step, which the refusal names. So it cannot be \
aborted.

Complete it with `kubectl mariadb operation resume NAME`. Afterwards another command may lead \
back, such as `start` after `stop`. If it cannot be completed, `operation abort --give-up` removes \
only the lock, and prints how to finish by hand.";

    PLAN_CHANGED = "MDB719", Error, "The remaining steps are not the ones that were confirmed",
    "The cluster has changed, and now requires other steps than those that you confirmed. So the \
operation has stopped.

Run `kubectl mariadb operation resume NAME`: it shows the new plan, and asks again.";

    TAKEN_OVER = "MDB720", Error, "Another client has taken over this operation",
    "This command was paused or disconnected for so long that another client has resumed or \
aborted the operation. This command changes nothing more.

`kubectl mariadb operation show NAME` shows who runs the operation now, and its current step.";

    RUN_BY_OTHER_CLIENT = "MDB721", Error, "Another client is running this operation",
    "Another client is working on this operation, and only one may do so at a time.

Wait for it, or stop it after its current step with `kubectl mariadb operation stop NAME`. If that \
client has died, try again in 60 s, when its heartbeat has expired.";

    IMAGE_CHANGED = "MDB722", Error, "The image was changed while the cluster was stopped",
    "The pod template has another image than at the stop. A newer server would convert the data \
irreversibly, and an older one could damage it.

Set the image back with the printed command, and run `start` again. Then change the image with \
`upgrade`.";

    MEMBERS_ELSEWHERE = "MDB767", Error, "The Galera cluster has members outside of this StatefulSet",
    "The cluster has members in another StatefulSet or outside of Kubernetes. They may still be \
Primary, or have newer rows. A bootstrap here could create a second cluster, or erase those rows.

Run the printed commands in their order. Check servers that the plugin cannot read yourself: if \
one is Primary or has the highest seqno, start it first, and these pods join it.

If those members are lost, `kubectl mariadb galera bootstrap POD` prints the `--accept-data-loss` \
that gives up their data.";

    OLDER_IMAGE = "MDB768", Error, "The pod template has an older server than the data",
    "A server of a newer release series has opened this data, and the pod template names an older \
image. MariaDB does not support that: the older server may start, and damage the data.

Set the newer image with the command that is printed, then run the command again.";

    NO_MEMBER_ELECTED = "MDB723", Error, "No member can be bootstrapped without possible data loss",
    "No member is certain to have all rows: a volume could not be read, a position is unknown, the \
state UUIDs differ, or no copy is complete. `kubectl mariadb galera grastate NAME` shows what each \
choice would lose.

Bring the missing volume or node back, then run `kubectl mariadb operation resume NAME`. Or run \
`operation abort`, and choose a member with `galera bootstrap`, which requires that you accept the \
loss.";

    NEEDS_COPY = "MDB724", Error, "A member of a running cluster needs a full state transfer (SST)",
    "The cluster has a primary component, so it needs no recovery. But this member does not rejoin \
by itself: it was voted out, has disconnected, or has another state UUID.

Run `kubectl mariadb rebuild POD`. It first lists what only this member has.";

    NO_DONOR = "MDB726", Error, "No other member can be the donor",
    "`rebuild` requires that the other members form exactly one primary component, with at least \
one Synced member. They do not, so this member may be the last good copy. Its data is unchanged.

Check `kubectl mariadb status NAME`. If no member is Primary, run `kubectl mariadb galera recover \
NAME`. After a split brain, follow MDB203.";

    CANNOT_STOP_MEMBER = "MDB727", Error, "The member cannot be stopped now",
    "`rebuild` stops this member, and the cluster cannot afford that now: it could lose the \
quorum, another member is down, or a state transfer is running. With `OrderedReady`, a lower pod \
that is not Ready would also keep this pod from returning.

The reasons are listed. Wait, or repair the other member, then run the command again. `kubectl \
mariadb can-stop POD` makes a similar check.";

    HAS_UNIQUE_DATA = "MDB728", Error, "The member has data that no other member has",
    "A rebuild would delete data that only this member has. It is ahead of the others, has another \
state UUID, or is a primary component of its own.

If you need that data, dump it or copy the volume. Then run the printed command, whose \
`--accept-data-loss` accepts exactly this loss. `-y` never does.";

    UNUSABLE_DIRECTORY = "MDB731", Error, "The chosen data directory must not be bootstrapped",
    "This member's data is missing, incomplete, marked as invalid (zero UUID), or at an unknown \
position. All other members would copy it, so no flag allows this bootstrap.

Choose another member from `kubectl mariadb galera grastate NAME`, or restore a backup.";

    WOULD_LOSE_DATA = "MDB732", Error, "Data that only other members have would be erased",
    "All members would get the data of the pod that you chose. That erases the listed transactions \
of other members, and everything on volumes that could not be read. A range of seqnos is an upper \
bound: membership changes use numbers, too.

Choose a better member, or copy those volumes if you need their data. Then run the printed \
command, whose `--accept-data-loss` accepts exactly this loss. `-y` never does.";

    UNSAFE_TO_UNSUSPEND = "MDB733", Error, "mariadb-operator would harm the cluster in its present state",
    "A resumed operator acts at once. Here it would start stopped members in any order, bootstrap \
a pod of its own choice, change the number of pods, or use a left-over forced bootstrap.

Run the printed command, then `unsuspend` again. Do not set `spec.suspend` to false with kubectl: \
that skips this check, and can lose data.";

    UNHEALTHY_FOR_RESTART = "MDB734", Error, "The cluster is not healthy, so none of its pods is replaced",
    "`restart` and `upgrade` replace a pod only while all others are Ready, and Synced or caught \
up, and only if it can start again on its node. Otherwise the cluster could lose its quorum or its \
last good copy.

Repair what `kubectl mariadb status NAME` shows. To restart only a broken pod, run `kubectl \
mariadb restart NAME --pod POD`. To replace an image that does not start, run `kubectl mariadb \
upgrade NAME --image IMAGE`.";

    VERSION_PATH = "MDB735", Error, "The image skips a long-term series of a Galera cluster",
    "While a Galera cluster is upgraded, members of both versions replicate with each other. \
MariaDB describes and tests that from one long-term series to the next (10.6, 10.11, 11.4, 11.8, \
12.3). A single server and a replicating cluster may skip a series.

Upgrade to each series in turn. If you have tested a larger step on a copy of the cluster, add \
`--allow-lts-skip`.";

    NO_PARTITION_CONTROL = "MDB736", Error, "Kubernetes would not hold the other pods back",
    "`upgrade` requires a partition to hold the other pods back. That does not work with the \
update strategy `OnDelete`, with `maxUnavailable` above 1, or while mariadb-operator is suspended \
or has the strategy `Never`.

Run the printed command, then `upgrade` again. Changing the strategy restarts no pod that already \
has the newest template.";

    DOES_NOT_COME_UP = "MDB737", Error, "A pod that was replaced does not start",
    "The replaced pod does not start, or runs another version than the image had in the test. No \
other pod is replaced.

`kubectl mariadb upgrade NAME --undo` brings the previous image back, and `--image` tries another \
one. Or correct what the pod's log shows, delete the pod, and run `kubectl mariadb operation resume \
NAME`.";

    REHEARSAL_FAILED = "MDB772", Error, "A pod would not work after its next start",
    "Before it replaces a running pod, the command starts the pod template on scratch volumes, with \
the current ConfigMaps and Secrets. The server rejected an option or a file, would use another data \
directory, or something that the pod requires is missing. Or a policy or a quota rejects the pod (MDB564). Nothing was changed.

Correct it, and run the command again. An option with the prefix `loose-` is ignored by versions \
that lack it. The official images have no `mysql*` programs since 11.0; the `mariadb*` names work \
since 10.5. If only the rehearsal has the fault, add `--skip-rehearsal`.";

    DEFINITIONS_REJECTED = "MDB780", Error, "The new version rejects definitions of the server",
    "Before an upgrade to another series, a temporary server of the new version gets the tables \
without rows, and the views, routines, triggers, events, plugins and accounts. It has rejected some \
that the present version accepts, or a program would call another function there. After the upgrade, \
which cannot be undone, they would fail or be missing from a restore. Such a trigger fails each write \
to its table. Nothing was changed.

Create them anew as the refusal says, usually with backticks around a name. \
`kubectl mariadb sql NAME -e 'SHOW CREATE TRIGGER db.name'` shows a definition. If your application \
owns them, upgrade that first. `--allow-rejected` upgrades all the same.";

    RESTART_CHANGES_SERIES = "MDB773", Error, "A restart would change the release series",
    "The new pod would get another series of MariaDB: a tag such as `latest` has moved. \
A newer series converts the data, and an older one may damage it. \
Nothing was changed.

Run `kubectl mariadb upgrade NAME --image IMAGE` with an exact version: the running one to keep it, \
or the new one to upgrade. Both replace the pods.";

    IMAGE_UNUSABLE = "MDB738", Error, "The image cannot be used",
    "`upgrade` first tests the image in a pod without volumes. That failed: the image cannot be \
pulled, or has no MariaDB server. Nothing was changed.

Check its name, its tag and `imagePullSecrets`, then run the command again.";

    PRIMARY_NOT_LAST = "MDB739", Error, "The primary would be newer than its replicas",
    "A primary must not be newer than its replicas. Kubernetes replaces the lowest ordinal last, \
so `upgrade` first moves the primary there. That switchover is not possible now.

Correct the listed reason, and run the command again. It requires a Service that selects the \
primary, and replicas that all replicate from it by GTID. If you move the clients yourself, first \
run `switchover` with `--routing external`.";

    IMAGE_OR_PARTITION_INVALID = "MDB740", Error, "The image or the partition is missing or invalid",
    "`--image` is required, unless you continue a rollout that a partition holds. `--partition` is \
the lowest ordinal that gets the image: with pods db-0 to db-2, `--partition 2` replaces only \
db-2.

Correct the flag, and run the command again.";

    DOWNGRADE = "MDB741", Error, "An older server must not open the data of a newer one",
    "A newer series has converted this data. An older server may start on it without an error, and \
damage it. No flag allows that.

While a primary or a Galera member still has the older series, `kubectl mariadb upgrade NAME --undo` \
copies the data again from there. Otherwise keep the newer series, or restore a backup into a \
cluster of the older one.";

    GRACE_PERIOD_EXCEEDED = "MDB743", Error, "A pod did not stop within its grace period",
    "The last pod did not stop within `terminationGracePeriodSeconds`, so Kubernetes killed it. It \
is back, but the operation has paused, because the next servers would probably be killed, too.

On the next server, run `SET GLOBAL innodb_max_dirty_pages_pct = 0`, and wait until \
`Innodb_buffer_pool_pages_dirty` is low. The restart resets the setting. Then run `kubectl mariadb \
operation resume NAME`.

After the operation, raise the grace period in the pod template, the chart's values or the \
`MariaDB` object (mariadb-operator 25.10 has no such field). That replaces every pod again, still \
with the old period. On your own StatefulSet, set the partition to the number of replicas in the \
same change, then run `kubectl mariadb upgrade NAME`.";

    OPERATOR_SCALES = "MDB745", Error, "mariadb-operator does not accept this number of servers",
    "The StatefulSet belongs to a `MariaDB` object, and only changes to that object last. With \
Galera or replication, the operator requires at least two servers. An object without either has \
one: a second pod would be another database.

To turn a single server into a cluster, create a new `MariaDB` object with replication or Galera, \
and restore a backup into it. Never use `kubectl scale`, which skips the operator's checks and can \
leave it unable to reconcile.";

    TO_ZERO = "MDB746", Error, "Scaling to 0 is a stop",
    "`scale` does not stop a cluster: the member that stops last must start first, and `scale` \
does not record which one that is.

For Galera, run `kubectl mariadb stop NAME`, and later `kubectl mariadb start NAME`. For other \
clusters, see MDB710.";

    REPLICAS_MISMATCH = "MDB747", Error, "The StatefulSet has another number of replicas than expected",
    "The number in `--current-replicas` or `--replicas` does not fit the cluster. Nothing was \
changed.

`scale`: the StatefulSet was scaled meanwhile. Check it, then use the current number.

`galera recover` and `galera bootstrap`: run the printed command. `--replicas` is only for a \
StatefulSet that is scaled to 0, and must cover all members that have a PVC.";

    NOT_SCALABLE = "MDB748", Error, "This cluster cannot be scaled by changing the number of pods",
    "A new pod would be a separate, empty and writable database, and removing one would lose rows. \
The servers do not replicate, or this StatefulSet is for the primary only. Ordinals above 8 are \
not supported either.

If the replicas have their own StatefulSet, scale that one. If the pods set up replication \
themselves, and the primary has never purged a binary log, `kubectl scale` adds a replica. \
Otherwise install a new cluster, and move the data with `copy`. To remove an independent server, move its data, and use `kubectl scale`.";

    NO_SEED = "MDB749", Error, "A new replica cannot be given a copy of the data",
    "A new replica needs a copy of another server, and the listed reason prevents that, or keeps \
it from replicating. `scale` requires `mariadb-backup` and `mbstream` in the image, an existing \
replica from which it takes the replication account, and a `server_id` of its own for each pod.

Correct that, and run the command again. `kubectl mariadb operation abort NAME` removes a replica \
that was already added. If your init containers copy the data themselves, use `kubectl scale` \
instead.

By hand: copy a replica with `mariadb-backup --backup --slave-info`, and prepare the copy. Create \
the new pod's PVC (`TEMPLATE-POD`), restore the copy into it, and scale up by one. On the new \
server, set `read_only=ON` and `gtid_slave_pos` to the position of the copy. Then run `CHANGE \
MASTER TO … MASTER_USE_GTID=slave_pos` and `START SLAVE`.";

    SCALE_NOT_NOW = "MDB750", Error, "The cluster cannot be scaled now",
    "`scale` requires that all members are Synced or have caught up, and that no state transfer is \
running. The members that stay must keep the quorum.

The reasons are listed. Wait, or repair what `kubectl mariadb status NAME` shows, then run the \
command again.";

    SERVER_NEEDED = "MDB754", Error, "A server that is needed would be removed",
    "A scale-in removes the highest ordinals. One of them is the primary, the source of another \
replica, or the last working replica.

Move the primary to a pod that stays with `kubectl mariadb switchover NAME --to POD`, or repair \
the replicas that stay. Then run the command again.";

    START_UNPROVEN = "MDB764", Error, "The cluster might not start again",
    "To start a Galera cluster, the plugin adds `wsrep_new_cluster` in a `my.cnf` that \
`MYSQL_HOME` points to. In a test without data, the server did not read that option, or did not \
start. The test's output is quoted.

Change the start script: it must not use `--defaults-file` or `--no-defaults`, clear the \
environment, or wait for other members. Or stop and start the cluster in the way that your image \
or chart provides.";

    KILLED_AT_STOP = "MDB765", Error, "A server is killed instead of being shut down",
    "The start script does not pass SIGTERM to the server, or the grace period is too short. A \
killed member saves no position, and the others may lose the quorum.

Start the server with `exec` in the script, or raise `terminationGracePeriodSeconds`. If a stop \
has already begun, first run `kubectl mariadb operation abort NAME`, which starts the stopped \
members again.";

    BOOTSTRAPPED_APART = "MDB766", Error, "A restarted member bootstrapped a cluster of its own",
    "Instead of joining, the restarted member is Primary alone: its start script has bootstrapped \
a second cluster. What clients write there reaches no other member. No other pod is restarted.

Keep clients away from this pod, dump what they wrote there, and correct the start script. Then \
end this operation (`operation abort`, if necessary with `--give-up`), and run `kubectl mariadb \
rebuild POD`.";

    OPERATOR_BUSY = "MDB774", Error, "mariadb-operator would not scale safely now",
    "The operator is suspended or busy, has the update strategy `Never`, or a pod is not healthy. \
If `spec.replicas` changed now, a new server could start with an empty database.

The reasons are listed. Wait, or run the printed command, then run `scale` again.";

    NOT_SEEDED = "MDB775", Error, "mariadb-operator did not add the new replica",
    "The operator could not back up a server, or restore that backup for the new replica. The \
scale-out was cancelled, and no server was started.

Find the cause in the listed message, or with `kubectl describe physicalbackup`. Delete a PVC that \
is left for the new replica (`kubectl mariadb pvc list NAME`). Then run `operation resume` to try \
again, or `operation abort`.";

    NO_TEMPLATE = "MDB776", Error, "mariadb-operator has no backup template for a new replica",
    "mariadb-operator copies the data for a replica only if the `MariaDB` object names a \
`PhysicalBackup` as a template.

Create one with `spec.mariaDbRef`, a `spec.storage` that every node can reach, and `spec.schedule: \
{cron: '0 3 1 1 *', suspend: true}`. Name it in \
`spec.replication.replica.bootstrapFrom.physicalBackupTemplateRef`, and run the command again. A \
new `scale` needs no template: it copies the data itself.";

    OPERATOR_LEFTOVERS = "MDB777", Error, "Left-over objects would stop mariadb-operator from adding a replica",
    "An earlier scale-in or scale-out has left a PVC or the `PhysicalBackup` NAME-pb-scaleout. The \
operator would fail, hang, or restore the old backup.

Run the printed commands, then `scale` again. `kubectl mariadb pvc prune NAME` and `--prune-pvcs` \
read the volumes of earlier replicas before they delete them.";

    CANNOT_HOLD_TRAFFIC = "MDB778", Error, "Clients cannot be kept away from the bootstrap node alone",
    "`--hold-traffic` keeps the bootstrap pod NotReady. This works only if the StatefulSet's \
headless Service has `publishNotReadyAddresses: true`, and no Service for clients has it.

Change the Service that the refusal names, or omit `--hold-traffic`.";

    NO_PROVIDER = "MDB790", Error, "The image has no Galera library",
    "The new image has no file at the path in `wsrep_provider`, so no member could start with it. \
From MariaDB 12.3 on, Galera is a separate package. Nothing was changed.

Use an image that contains Galera (`galera-4`). If it has the library at another path, change \
`wsrep_provider` together with the image.";

    SEVERAL_BUDGETS = "MDB791", Error, "Several PodDisruptionBudgets select one pod",
    "`restart` evicts pods, so that a PodDisruptionBudget can refuse it. Kubernetes does not \
support eviction of a pod that more than one budget selects: every eviction fails, also during a \
node drain, whatever the budgets allow.

Keep one budget for the pods of the cluster: delete the other one, or change its selector. Then \
run the command again.";
}
