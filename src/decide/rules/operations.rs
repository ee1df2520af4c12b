//! `MDB7xx`: why commands that change something refuse to start, or stop.

rules! {
    UNFINISHED = "MDB701", Error, "Another operation on this cluster is unfinished",
    "Every command that changes a cluster in several steps records them in a journal, the ConfigMap `kubectl-mariadb.NAME`, which is also \
its lock. While an operation in it is unfinished, no other one can start: each would judge the cluster by what the other one is changing.

`kubectl mariadb operation show NAME` shows who started it, and its current step. If it is still running, wait, or stop it with `operation \
stop`. If not, complete it with `operation resume`, or revert it with `operation abort`. If neither is possible, `operation abort \
--give-up` removes the lock, changes nothing else, and prints how to finish by hand.";

    UNPAUSABLE_CONTROLLER = "MDB702", Error, "The StatefulSet has a controller that cannot be paused",
    "The StatefulSet has an owner, so a controller writes it. That controller would revert each step within a second or, worse, only part \
of it. Such a StatefulSet is changed through the object that owns it.

For mariadb-operator, that is the `MariaDB` object: the operator is suspended while members are stopped and started. This requires \
permission to read and change the object. Other controllers are not supported.";

    GITOPS = "MDB703", Error, "A GitOps controller writes the StatefulSet",
    "Labels or annotations show that Argo CD or Flux applies this StatefulSet from a repository. With automatic sync, it would set \
`replicas` back during an operation, while fewer members run than the repository says: members would start in the wrong order.

Pause it first with the command that is printed, then add `--gitops-paused`: the StatefulSet does not show whether it is really paused. \
Before every step, the operation checks whether another client has changed the StatefulSet, and overwrites no such change.";

    AUTOSCALED = "MDB704", Error, "An autoscaler changes the number of members, or evicts them",
    "A HorizontalPodAutoscaler (perhaps created by KEDA) or a VerticalPodAutoscaler targets this StatefulSet. The first raises `replicas` \
while members must stay down, the second evicts members during the operation. Scaling by load does not suit a Galera or replicating \
cluster anyway: each new member needs a copy of the data from another one.

Pause it with the command that is printed, and run the command again.";

    SET_BEING_DELETED = "MDB705", Error, "The StatefulSet is being deleted",
    "The StatefulSet has a deletion timestamp: Kubernetes is deleting it, and its pods with it. No operation starts on it. The PVCs stay, \
unless the retention policy says `whenDeleted: Delete`. If you create a StatefulSet with the same name, it uses them again.";

    TEMPLATE_BOOTSTRAPS = "MDB706", Error, "The pod template bootstraps a new cluster at every start",
    "The command, the arguments or the environment of the pod template contain a bootstrap switch: `--wsrep-new-cluster`, a `gcomm://` \
address without members, or a variable with the same effect. All pods share the template, so every container that restarts would bootstrap \
a second cluster beside the first one, with the same name and data that diverges.

Remove the switch from the template first, while the cluster runs. This plugin only ever sets such a switch in a temporary pod of its own.";

    ROLLOUT = "MDB707", Error, "A rollout of the StatefulSet is unfinished",
    "Not all pods are of the newest revision (`status.currentRevision` and `status.updateRevision` differ). Pods that are stopped now can \
return with another image or configuration than they had, and an older server must not open a data directory that a newer one has opened.

Let the rollout finish, or undo it, and run the command again.

If no server runs any more, the rollout cannot finish. A StatefulSet that is scaled to 0 forgets its older revision (Kubernetes 1.34), so \
every member returns as the pod template says. Decide which image that should be. For the newest one, release it to all pods with the \
command that is printed, then recover. For the older one, set it in the template first (`kubectl set image`), but only if no server of a \
newer series has opened a data directory yet.";

    NO_CLAIM = "MDB708", Error, "The data is not on a PersistentVolumeClaim",
    "The server writes to an `emptyDir` or to no volume at all. Kubernetes deletes that data together with the pod, so stopping the pod \
would lose it. The same is true if a PersistentVolumeClaim is mounted at a path where the server does not write. Nothing is stopped.

Take a backup, and move the data to PersistentVolumeClaims (`volumeClaimTemplates`) before anything else.

Data in a folder of the node (`hostPath`) stays there. `restart` and `upgrade` work if the pod can start on that node only (`nodeSelector` \
with `kubernetes.io/hostname`); on another node it would start with an empty database. Several pods cannot be tied to one node each in \
this way: move their data to local PersistentVolumes, which do that. The other operations read data directories through \
PersistentVolumeClaims.";

    CLAIM_BEING_DELETED = "MDB709", Error, "A PVC is being deleted while its pod exists",
    "The PVC was deleted. Kubernetes keeps it as long as the pod exists, and then deletes it, usually with the data. Stopping the pod \
would complete the deletion. Nothing is stopped.

Make another good copy first: all other members Synced or caught up, a backup taken, and the reclaim policy of the PersistentVolume set to \
`Retain`.";

    UNSUPPORTED_TOPOLOGY = "MDB710", Error, "The command does not support this kind of cluster",
    "The order in which members stop and start protects their data, and it depends on the kind of cluster. So each command supports \
certain kinds, and refuses the others before it changes anything. The refusal says what does not fit, and prints another command if there \
is one. Ordinals above 8 are not supported.

`stop` and `start` are for Galera clusters. A single server has no order: scale it to 0 and back. For GTID replication, stop the replicas \
before the primary, and start the primary first: by hand, one at a time.";

    UNHEALTHY_FOR_STOP = "MDB711", Error, "The cluster is not healthy, so it is not stopped",
    "A planned stop ends with one member that has all data. That is certain only if all members are Synced in one primary component before \
the first one stops, and no other node is in the group. A member that is behind, partitioned, or in another component may otherwise stop \
last, or have rows that the last one lacks.

`kubectl mariadb status` shows what is wrong. Correct that first. Stop an arbitrator (garbd) before the members: while it runs, no member \
is ever the last one of the group, so none would be safe to start first.";

    CHANGED_OUTSIDE = "MDB712", Error, "Another client changed the StatefulSet during the operation",
    "`replicas` or `ordinals.start` has neither the value that this operation read nor the one that it wrote: a user, a pipeline or a \
controller has changed it. Nothing was overwritten, and no further step is taken, because the plan was made for another state.

`operation resume` reads the cluster again and shows what it would do now. `operation abort` reverts what is still as this operation wrote \
it, and leaves the rest as it is.";

    LAST_MEMBER_UNVERIFIED = "MDB713", Error, "The member that stopped last may not have all data",
    "After the stop, the state files of all members were read. The member that stopped last should have the highest position of a single \
history, a known seqno, `safe_to_bootstrap: 1` and no `gvwstate.dat`. It does not, so starting it first could lose rows.

No row is lost yet: all volumes are as the servers left them. Compare the positions with `kubectl mariadb galera grastate` before any \
member is started.";

    NO_STOP_RECORD = "MDB714", Error, "It is unknown how the cluster was stopped",
    "`start` begins with exactly the member that stopped last. It knows that member from the record that `stop` writes to the ConfigMap \
`kubectl-mariadb.NAME`. There is no such record, so the cluster was stopped in another way, or the record was deleted.

`kubectl mariadb galera recover NAME --replicas N` reads the data of all members and bootstraps a Galera cluster from the most advanced \
one. A single server and a replicating cluster do not need the record: start them with `kubectl scale`.";

    FILES_CHANGED = "MDB715", Error, "The state files have changed since the stop",
    "The member that stopped last has another position now than the recorded one, or is no longer marked as safe to bootstrap. It was \
started in between: every start, even one that fails, changes `grastate.dat`. Another member may have accepted writes meanwhile.

Compare all members with `kubectl mariadb galera grastate` before you bootstrap one of them.";

    BOOTSTRAP_ENDED = "MDB716", Error, "The server of the bootstrap pod has ended",
    "The bootstrap pod runs the first member until the others have joined. Its server ended before that, and no other member was Primary. \
The command then read all members again and held a new election, because a decision that was made for an earlier state must not simply be \
repeated. The server of that member has ended, too. Something prevents it from running: its configuration, its memory, its volume, or a \
probe that kills it. Or the other members lost the primary component twice after they had joined: they were killed, or cannot reach each \
other.

Its log shows the reason. Correct it, then run `operation resume`: it deletes the ended pod, reads all state files again and continues.";

    SECOND_CLUSTER = "MDB717", Error, "A member bootstrapped a second cluster and was stopped",
    "Instead of joining, a member became Primary alone. Either its start script or its configuration bootstraps a cluster when it takes \
itself for the first member, or it could not reach the others. It would have accepted writes that the others never get, so its pod was \
stopped at once.

Check the start script, the address list of the members, and the network between the pods. Then continue with `operation resume`. What \
that member wrote in the few seconds in which it ran is only in its data directory.";

    IRREVERSIBLE = "MDB718", Error, "The operation cannot be undone any more",
    "Each operation has an irreversible step. When the last member has stopped, or the first one has started, the previous state cannot be \
restored by resetting fields. `operation show` names that step.

Complete the operation with `operation resume`. The opposite command then leads back: `start` after `stop`. If it cannot be completed, \
`operation abort --give-up` removes the lock, changes nothing else, and prints how to finish by hand.";

    PLAN_CHANGED = "MDB719", Error, "The remaining steps are not the ones that were confirmed",
    "The cluster has changed, and now requires other steps than those that were shown and confirmed. No step is taken without \
confirmation.

`operation resume` shows the new plan and asks again. With `-y` it continues without asking.";

    TAKEN_OVER = "MDB720", Error, "Another client has taken over this operation",
    "The journal names another holder. This program was stopped or disconnected for so long that its heartbeat expired, and another client \
continued the operation with `operation resume` or `operation abort`. This program sends no more requests.

`kubectl mariadb operation show NAME` shows who runs the operation now, and its current step.";

    RUN_BY_OTHER_CLIENT = "MDB721", Error, "Another client is running this operation",
    "The heartbeat in the journal is being renewed, so another run of this program is working on the operation. There must never be two: \
each would take the other's steps for changes from outside.

Wait for it, or stop it after its current step with `kubectl mariadb operation stop NAME`. An operation can be taken over only when its \
heartbeat has not changed for 60 seconds.";

    IMAGE_CHANGED = "MDB722", Error, "The image was changed while the cluster was stopped",
    "The pod template names another image than at the stop. An older server must not open a data directory that a newer one has opened, \
and a newer server converts the data irreversibly. That is an upgrade, and `start` does not do it silently.

Set the image back with the command that is printed, start the cluster, and upgrade it one member at a time while it runs.";

    MEMBERS_ELSEWHERE = "MDB767", Error, "The Galera cluster has members outside of this StatefulSet",
    "Other members are known from `wsrep_cluster_address`, from the last primary view, or from the state files: if all members shut \
down gracefully and none has `safe_to_bootstrap: 1`, another one stopped later. They may still be Primary, or have rows that no pod here \
has. A bootstrap in this StatefulSet would create a second cluster, or erase those rows when the others join.

`galera recover` stops and reads the other StatefulSets by itself, if `wsrep_cluster_address` names them. Otherwise the refusal prints \
the commands for the order that loses nothing. Other members, such as servers outside of Kubernetes, only you can check. If one of them is Primary or has the highest seqno, \
start the pods of this StatefulSet after it: they join. If none runs, `kubectl mariadb galera bootstrap POD` with the printed \
`--accept-data-loss` gives up what only they have.";

    OLDER_IMAGE = "MDB768", Error, "The pod template has an older server than the data",
    "A server of a newer release series has opened this data, and the pod template names an older image. MariaDB does not support that: the \
older server may start, and damage the data.

Set the newer image with the command that is printed, then run the command again.";

    NO_MEMBER_ELECTED = "MDB723", Error, "No member can be bootstrapped without possible data loss",
    "No data directory can be chosen: one of them could not be read, or it is unknown whether it has rows that the others lack; or they \
belong to different histories; or none of them is complete. Any choice could erase data of the others without a warning.

`galera grastate` shows every member, what each choice would lose, and why none is made. Make the volume that could not be read readable, \
and resume. If it is lost for good, run `operation abort`, which restores the StatefulSet, and then the command that is printed: `galera \
bootstrap` with `--accept-data-loss` and the words for that volume.";

    NEEDS_COPY = "MDB724", Error, "A member of a running cluster needs a full state transfer (SST)",
    "The cluster has a primary component, so there is nothing to recover. But a member is outside of it and does not return by itself: it \
was voted out, has left for good, or has another history. `kubectl mariadb rebuild POD` replaces its data by an SST from the others. It \
first lists what only this member has, because that is lost.";

    NO_DONOR = "MDB726", Error, "No other member can be the donor",
    "A rebuild deletes the data of one member and copies it again from the others. So the others must be exactly one primary component, \
with one history, and at least one of them must be Synced and not desynced by hand. They are not. The named member may be the last good \
copy, or it is unknown whose copy is the right one. Its data is left as it is.

`kubectl mariadb status` shows the state of the others. If no server is Primary, run `kubectl mariadb galera recover NAME` first. After a \
split brain with several members on each side, choose a side and stop the servers of the other one before you rebuild one of them.";

    CANNOT_STOP_MEMBER = "MDB727", Error, "The member cannot be stopped now",
    "The server of a member stops before it receives its copy. Meanwhile the others must keep the majority, even if it ends without a \
graceful shutdown. No other member may be down, and no state transfer may be running that this stop would interrupt: two members of a \
primary component never stop at once. With `OrderedReady`, Kubernetes creates no pod above one that is not Ready: repair that one first. \
The reasons are listed; most of them pass. A member that is already receiving a copy is left to finish.

`kubectl mariadb can-stop POD` does the same check, with a stricter limit for the load of the others.";

    HAS_UNIQUE_DATA = "MDB728", Error, "The member has data that no other member has",
    "A rebuild would delete this data for good. The member has another history than the others, or is ahead of them, or is a primary \
component of its own to which clients write.

Save the data first if you need it: dump it from that server, or copy its volume. Then run the command that is printed. The words that it \
accepts contain the position, so they fit no other loss. `-y` never implies them.";

    UNUSABLE_DIRECTORY = "MDB731", Error, "The chosen data directory must not be bootstrapped",
    "A data directory is never bootstrapped if it is an incomplete copy, if Galera marks it as not to be trusted (zero UUID), or if it has \
no database or no known position. The position that it reports is not what it contains, and all others would copy it. No flag changes \
that.

`galera grastate` shows every member. Choose another one, or restore a backup.";

    WOULD_LOSE_DATA = "MDB732", Error, "Data that only other members have would be erased",
    "The members that join receive the data of the bootstrap node. This erases write sets, histories and unknown positions that only \
others have, without a trace. It also erases whatever is on a volume that could not be read: before its server starts again, its data is \
marked as not to be trusted, and it receives a full state transfer (SST). Positions are an upper bound, because membership changes use up \
numbers, too.

Save the data first if you need it: copy those volumes, or dump the data from a server that you start alone on one. Then run the command \
that is printed. The words that it accepts contain the positions, or name the volume, so they fit no other loss. `-y` never implies them.";

    UNSAFE_TO_UNSUSPEND = "MDB733", Error, "mariadb-operator would harm the cluster in its present state",
    "When a suspended operator works again, it does everything at once that was requested or that it finds wrong. It starts stopped \
members in any order, bootstraps a Galera cluster without a primary component by its own choice, changes the number of pods, or uses a \
forced bootstrap that was left in the object. So correct what is wrong first, with the command that is printed.

Setting `spec.suspend` of the `MariaDB` object to false with kubectl skips this check, and can lose data.";

    UNHEALTHY_FOR_RESTART = "MDB734", Error, "The cluster is not healthy, so none of its pods is replaced",
    "A pod is replaced only while all others are healthy: every Galera member Synced in one component; every replica replicating from the \
primary, caught up and read-only; every pod Ready. Otherwise the restart of a healthy member could end the majority, or take the last good \
copy away.

`kubectl mariadb status` shows what is wrong. Correct that first. A single member that does not serve is restarted with `kubectl mariadb \
restart --pod POD`, and an image that does not start is replaced with `kubectl mariadb upgrade NAME --image ANOTHER`.";

    VERSION_PATH = "MDB735", Error, "The image skips a long-term series of a Galera cluster",
    "While a Galera cluster is upgraded, members of both versions replicate with each other. MariaDB describes and tests that from one \
long-term series to the next (10.6, 10.11, 11.4, 11.8, 12.3). A single server and a replicating cluster may skip a series.

Upgrade to each series in turn. If you have tested a larger step on a copy of the cluster, add `--allow-lts-skip`.";

    NO_PARTITION_CONTROL = "MDB736", Error, "Kubernetes would not hold the other pods back",
    "An upgrade uses the partition of a rolling update: pods below it keep their image, even if they are restarted. With the update \
strategy `OnDelete` there is no partition, and every pod that restarts for any reason gets the newest template. With `maxUnavailable` \
above 1, Kubernetes stops several pods at once.

On a cluster of mariadb-operator, the operator applies image and partition. It does not while it is suspended or has the update strategy \
`Never`.

Run the command that is printed. A new update strategy alone restarts no pod, as long as all pods are of the newest revision.";

    DOES_NOT_COME_UP = "MDB737", Error, "A pod that was replaced does not start",
    "The pod has the new image, and its container cannot be created or is crash-looping, or its server has another version than the image \
had when it was tried. The partition keeps all other pods on their image, and the cluster continues without this pod.

If the image is wrong, name another one: `kubectl mariadb upgrade NAME --image ANOTHER`. To return to the old image within the same \
series, run `kubectl mariadb operation abort NAME`. If the data or the configuration of this pod is wrong, its log says so: correct it, \
then run `kubectl mariadb operation resume NAME`.";

    IMAGE_UNUSABLE = "MDB738", Error, "The image cannot be used",
    "Before anything is changed, the image is started once in a pod without any volume, on the nodes where the servers may run, to read \
the version of its server. That failed: the image cannot be pulled, or contains no MariaDB server. Nothing was changed.";

    PRIMARY_NOT_LAST = "MDB739", Error, "The primary would be newer than its replicas",
    "A replica may be newer than its primary, not the other way round: an older server may not understand what a newer one writes. \
Kubernetes replaces pods from the highest ordinal down, so the primary must have the lowest ordinal, to be replaced after all of its \
replicas.

`upgrade` does a switchover to the lowest ordinal by itself, without loss, if it can move the clients as well: a Service must select the \
primary's pod by its name, its ordinal or its role, and every replica must replicate from the primary by GTID. \
What is missing is listed. Correct it, or make the pod with the lowest ordinal the primary by hand, move the clients to it, and run \
the command again.";

    IMAGE_OR_PARTITION_INVALID = "MDB740", Error, "The image or the partition is missing or invalid",
    "`--image` names the image that the database container is to run. You can omit it only to continue a rollout that is held by a \
partition. `--partition` names the lowest ordinal that gets the image: with pods db-0 to db-2, `--partition 2` replaces db-2 alone.";

    DOWNGRADE = "MDB741", Error, "An older server must not open the data of a newer one",
    "A server of a newer series converts the data that it opens, and an older server does not refuse to start on it (seen with 11.8 and \
10.11). What it does to the data is unknown. No flag changes that.

A pod whose data a newer series has opened returns to the older version only with an older backup, not with another image. Pods that were \
not upgraded yet stay as they are, and need nothing.";

    REPLICA_RESTARTS_WRITABLE = "MDB742", Error, "A read-only replica would accept writes after its restart",
    "Its configuration does not set `read_only`: it is ON only because it was set at runtime. After a restart the replica would accept \
writes, and what clients write there reaches no other server.

Earlier versions of the plugin refused `restart`, `upgrade` and `switchover` with this code. These commands now warn in their plan, and \
`restart` and `upgrade` make the replica read-only again after its start. `status` reports the risk as MDB343.";

    GRACE_PERIOD_EXCEEDED = "MDB743", Error, "A pod did not stop within its grace period",
    "Kubernetes asks a server to stop, and kills it at the end of its pod's grace period (`terminationGracePeriodSeconds`, default 30 s). \
A server that is killed has to recover at its next start, and a killed Galera member has lost its position. The pod that was replaced \
still existed at the end of its period. All members are back, but no other pod is replaced until you resume: the next ones would probably \
be killed, too.

A server mostly takes long because it still has to write to its data files. Let it write before it is stopped: run `SET GLOBAL \
innodb_max_dirty_pages_pct = 0` on the next server, until its status `Innodb_buffer_pool_pages_dirty` is low. The restart resets the \
setting. `kubectl mariadb operation resume NAME` continues, and stops again after the next pod that exceeds its period.

A longer period is set in the pod template of the StatefulSet, in the values of its chart, or in `spec.terminationGracePeriodSeconds` of \
the `MariaDB` object (mariadb-operator 25.10 has no such field). A running pod keeps the period that it was created with, so the new one \
applies only from its second stop on, and as a change of the template it replaces every pod once more. Change it when this operation has \
ended. On a StatefulSet of your own, set `updateStrategy.rollingUpdate.partition` to the number of replicas in the same change: then no \
pod is replaced by it, and `kubectl mariadb upgrade NAME` replaces them one at a time.";

    OPERATOR_SCALES = "MDB745", Error, "mariadb-operator does not accept this number of servers",
    "The StatefulSet belongs to a `MariaDB` object, and only changes to that object last. With Galera or replication, the operator requires \
at least two servers. An object without either has one: a second pod would be another database.

To turn a single server into a cluster, create a new `MariaDB` object with replication or Galera, and restore a backup into it. Never use \
`kubectl scale`, which skips the operator's checks and can leave it unable to reconcile.";

    TO_ZERO = "MDB746", Error, "Scaling to 0 is a stop",
    "With replicas at 0 the database is down, and the member that stopped last must start first. `scale` does not record which one that \
is, and `replicas: 0` alone lets several stop at once.

`kubectl mariadb stop NAME` stops the members in order, verifies that the last one has all data, and records it. `kubectl mariadb start \
NAME` starts exactly that one first.";

    REPLICAS_MISMATCH = "MDB747", Error, "The StatefulSet has another number of replicas than expected",
    "`--current-replicas` says how many replicas there must be now, as with `kubectl scale`. The number has been changed since the command \
was written. Nothing is changed.

Check the cluster, and run the command again with the current number, or without `--current-replicas`.

`--replicas` of `galera recover` and `galera bootstrap` is only for a StatefulSet that is scaled to 0. Any other one shows itself how many \
members it has.";

    NOT_SCALABLE = "MDB748", Error, "This cluster cannot be scaled by changing the number of pods",
    "A single server, or servers that do not replicate from each other, share no data. One more pod would be an empty, writable database \
beside the first, and clients that reach it through the same Service would write there. One pod less would remove rows that no other \
server has. Members above ordinal 8 are not supported either.

To turn it into a cluster, set up Galera or replication first. To remove one of several independent servers, move its data, and scale the \
StatefulSet by hand.";

    NO_SEED = "MDB749", Error, "A new replica cannot be given a copy of the data",
    "A new pod of a replicating cluster would start with an empty data directory. Unless the primary still has every binary log since its \
first day, such a replica stops with error 1236, or has less data than the others without any error. So each new replica first gets a \
volume with a copy of another server, before its pod exists: `mariadb-backup` streams the copy from pod to pod. That server is a \
replica that replicates over one channel, by GTID and without a delay, or else the primary. The replication account is taken from the \
`master.info` of a replica, so there must be one. The image must contain `mariadb-backup` and `mbstream`, as the official one does.

After its start, the new replica must replicate: with a `server_id` of its own (most start scripts derive it from the ordinal), both \
threads running, and no error. What is missing is listed. `kubectl mariadb operation abort NAME` removes the replica again.

If init containers of the StatefulSet copy the data of another pod to a new one, as in the Kubernetes tutorial for a replicated \
StatefulSet, `kubectl scale statefulset/NAME --replicas=N` adds a replica, and nothing of this is needed.

By hand: take a physical copy of a replica with `mariadb-backup --backup --slave-info` and prepare it; create the PVC of the new ordinal \
(the name of the claim template, then the name of the pod) and restore the copy into it; scale the StatefulSet by one; in the new server \
set `gtid_slave_pos` to the position of the copy, then `CHANGE MASTER TO … MASTER_USE_GTID=slave_pos`, `START SLAVE`, and `read_only=ON`. \
`kubectl mariadb status` shows whether it replicates from the primary, and `kubectl mariadb sql NAME --on all` shows rows side by side.";

    SCALE_NOT_NOW = "MDB750", Error, "The cluster cannot be scaled now",
    "A member is added or removed only when all members are Synced in one primary component, and no other node with data is in the group. \
A member that leaves takes a vote with it. One that joins has a vote before it has data, and takes a copy from one of the others. The \
member that leaves must not be a donor or a joiner, and the others must keep the majority without it.

The reasons are listed. Most of them pass: run the command again then. Correct the rest first; `kubectl mariadb status` shows how.";

    SERVER_NEEDED = "MDB754", Error, "A server that is needed would be removed",
    "The highest ordinals of a replicating cluster are removed first. Among them is the primary, a server that others replicate from, or \
the last replica that replicates from the primary. Without it, clients cannot write, other replicas stop, or only one copy is left.

Make a server with a lower ordinal the primary, let the others replicate from that one, or repair the replicas that are to stay. Then run \
the command again.";
    START_UNPROVEN = "MDB764", Error, "The cluster might not start again",
    "A Galera cluster that is down needs one member that bootstraps it. For that, the plugin starts a pod from the StatefulSet's own \
template and gives the server one more option, `wsrep_new_cluster`, in a `my.cnf` that `MYSQL_HOME` points to. Before anything stops, this \
is tried with the same containers, mounts and start program, but without the data and without a network name. In this trial the server did \
not read the option, or no server was started.

Usual causes: the start program calls the server with `--defaults-file` or `--no-defaults`, clears the environment, or first waits for \
other members. The output of the trial is quoted. Let the start program call `mariadbd` without these options, or stop and start the \
cluster with the means that the start program provides.";

    KILLED_AT_STOP = "MDB765", Error, "A server is killed instead of being shut down",
    "A member that shuts down gracefully tells the others and saves its position. One that is killed does neither. Either its start \
program does not pass SIGTERM on to the server (a shell script that calls `mariadbd` without `exec`), or the grace period is too short. To \
the others it has failed. If more members end that way, the rest loses the quorum.

Put `exec` in front of the call of the server in the start program, or raise `terminationGracePeriodSeconds`. If a stop has begun already, \
run `kubectl mariadb operation abort NAME` first: it starts the stopped members again.";

    BOOTSTRAPPED_APART = "MDB766", Error, "A restarted member bootstrapped a cluster of its own",
    "Instead of joining the others, the member is Primary alone. Its start program bootstraps a cluster when it finds no other member, or \
takes itself for the first one. Clients that reach it write rows that the other members never get. No other pod is restarted.

Correct the start program, and keep clients away from this pod. What was written there meanwhile is only in its data directory: read it \
before you run `kubectl mariadb rebuild POD`, which replaces it by a copy from the others. Then continue with `operation resume`.";

    OPERATOR_BUSY = "MDB774", Error, "mariadb-operator would not scale safely now",
    "mariadb-operator adds a replica safely only while nothing else is in progress: every pod Ready, no rollout, switchover, recovery, \
restore or expansion, and its object not suspended. It does not wait for that. If `spec.replicas` changes at another moment, it lets the \
StatefulSet grow at once, and the new server starts on an empty data directory. So this command changes the number by one each time, and \
only while the operator's conditions and all servers show that nothing else is in progress. It checks that again before each replica.

The reasons are listed. Most of them pass. If `spec.replicas` of the object already differs from the number of pods that run, the command \
that is printed sets it back; nothing is lost by that.";

    NOT_SEEDED = "MDB775", Error, "mariadb-operator did not add the new replica",
    "The operator takes a physical backup, restores it into a new volume and starts the new replica there. One of these steps failed, or \
something would have let the StatefulSet grow without a copy. The scale-out was cancelled at once: `spec.replicas` is the number of \
running replicas again, and no server was started. The operator itself would have retried forever.

The operator's own message is listed; `kubectl describe physicalbackup` and the log of the backup's job show more. `operation abort` ends \
the operation. `operation resume` tries again when you have corrected the cause. A PVC that the operator created for the new replica may \
be left: `kubectl mariadb pvc list NAME` shows it. Delete it before the next attempt.";

    NO_TEMPLATE = "MDB776", Error, "mariadb-operator has no backup template for a new replica",
    "A new replica needs a copy of the data. mariadb-operator makes one if `spec.replication.replica.bootstrapFrom` of the `MariaDB` \
object names a `PhysicalBackup` as a template for the backup that it then takes. Without that, it ends in ScaleOutError. A `scale` \
that begins without a template copies the data itself.

Create a `PhysicalBackup` that never runs by itself (`spec.schedule: {cron: '0 3 1 1 *', suspend: true}`, `spec.mariaDbRef` with the name \
of the cluster, `spec.storage` that every node can reach, preferably S3), name it in the object (`bootstrapFrom: \
{physicalBackupTemplateRef: {name: NAME}}`), and run the command again.";

    OPERATOR_LEFTOVERS = "MDB777", Error, "Left-over objects would stop mariadb-operator from adding a replica",
    "mariadb-operator adds no replica if a PVC of its ordinal exists, and every scale-in leaves one: the operator then ends in \
ScaleOutError. Objects of an earlier scale-out are in the way, too: the `PhysicalBackup` NAME-pb-scaleout and the PVC of that name. The \
operator would restore the old backup, and on local disks the PVC ties the next backup's pod to one node forever.

`kubectl mariadb pvc prune NAME` shows what volumes of earlier replicas contain, and deletes them; `scale` does the same with \
`--prune-pvcs`. What is left of a backup has nothing that the cluster lacks; the commands that are printed delete it.";

    CANNOT_HOLD_TRAFFIC = "MDB778", Error, "Clients cannot be kept away from the bootstrap node alone",
    "With --hold-traffic, the pod that bootstraps the cluster never becomes Ready, so no Service sends clients to it until you have \
checked its data. The other members must still find it through the StatefulSet's own Service (`spec.serviceName`), which must publish \
addresses of pods that are not Ready (`publishNotReadyAddresses: true`). No Service for clients may do that.

Change the Service that is named, or omit --hold-traffic: then clients reach the bootstrap node as soon as it is Ready.";

    NO_PROVIDER = "MDB790", Error, "The image has no Galera library",
    "Each Galera member loads the library that `wsrep_provider` names. The new image was started once in a pod without any volume, and has \
no file at that path. From MariaDB 12.3 on, Galera is a separate package, and some images do not contain it; others have it at another \
path. Nothing was changed.

Use an image that contains Galera (package `galera-4`). If the library is at another path there, change `wsrep_provider` in the \
configuration together with the image.";

    SEVERAL_BUDGETS = "MDB791", Error, "Several PodDisruptionBudgets select one pod",
    "`restart` evicts pods, so that a PodDisruptionBudget can refuse it. Kubernetes does not support eviction of a pod that more than one \
budget selects: every eviction fails, also during a node drain, whatever the budgets allow.

Keep one budget for the pods of the cluster: delete the other one, or change its selector. Then run the command again.";
}
