//! `MDB1xx`: the StatefulSet, its pods, their containers and nodes.

rules! {
    SCALED_TO_ZERO = "MDB101", Error, "The StatefulSet is scaled to 0: no server runs",
    "`spec.replicas` of the StatefulSet is 0, so Kubernetes runs no pod of it. The volumes stay unless \
`persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`.

This is either a planned stop, or part of a recovery that a colleague or an operator has started: ask before you scale up.

If `kubectl mariadb stop` has stopped a Galera cluster, `kubectl mariadb start NAME` starts it again, the last member first. If it was \
scaled to 0 in another way, run `kubectl mariadb galera recover NAME --replicas N`: it reads the volumes of the N members and bootstraps \
the cluster from the most advanced one. Do not just scale a Galera cluster up: that starts pod 0 first, whatever data the others have. \
Start a single server or a replicating cluster with `kubectl scale`.";

    NO_PODS = "MDB102", Error, "The StatefulSet has no pods",
    "The StatefulSet has `replicas` above 0, and not one of its pods exists. The controller could not create them, or has not tried yet.

Usual causes: a quota, an admission webhook or a pod security rule refuses the pod; the service account is missing; the controller manager \
does not run. The reason is in the events of the StatefulSet, not of a pod: `kubectl describe statefulset`.

The volumes are not touched by this. Do not delete PVCs or the StatefulSet to solve it.";

    POD_MISSING = "MDB103", Error, "A pod of the StatefulSet does not exist",
    "The StatefulSet should have a pod with this ordinal, and has none. Either the pod was just deleted and returns in seconds, or the \
controller cannot create it, or it waits: with `podManagementPolicy: OrderedReady` (the default) the controller creates a pod only when \
all lower ordinals are Ready, so one pod that never becomes Ready prevents all higher ones.

A missing member counts as lost for the quorum of Galera, unless its server was shut down gracefully, and serves no reads.

Check the events of the StatefulSet, and first the lowest pod that is not Ready.";

    SET_BEING_DELETED = "MDB104", Error, "The StatefulSet is being deleted",
    "The StatefulSet has a deletion timestamp. Its pods are being deleted, and the PVCs too if \
`persistentVolumeClaimRetentionPolicy.whenDeleted` is `Delete`.

A deletion cannot be undone. If it was a mistake, save the PVCs first, because they contain the data: remove the owner reference of the \
StatefulSet from each PVC, and set the reclaim policy of each PersistentVolume to `Retain`.";

    UNSCHEDULABLE = "MDB105", Error, "A pod cannot be scheduled on any node",
    "The scheduler finds no node for this pod; its message gives the reason for each group of nodes. Usual causes: no node has the \
requested CPU or memory left; a taint without toleration; anti-affinity with fewer nodes than pods; a volume that exists only on a node or \
in a zone that is cordoned or gone.

A pod whose volume is on a local disk of a lost node stays Pending until that node is back: its data is there and nowhere else. Do not \
delete the PVC to get the pod scheduled before you know that another member has all of the data.";

    IMAGE_PULL = "MDB106", Error, "An image cannot be pulled",
    "The node cannot get the image of this container: wrong name or tag, registry unreachable, or no permission to pull \
(`imagePullSecrets`).

During a rollout this stops the rollout at this pod, and the other members continue with the old image. Set the correct image in the \
template, then delete this one pod: with `OrderedReady`, the controller does not replace it by itself.";

    INIT_FAILING = "MDB107", Error, "An init container fails",
    "An init container of this pod ends with an error, so the database container has not been started. Nothing is wrong with the \
data because of this: the server did not run.

Read the log of that init container. Usual causes: a volume that cannot be written (ownership, full), a ConfigMap or Secret without \
the expected key, a peer that cannot be resolved.";

    POD_FAILED = "MDB108", Error, "A pod has failed",
    "The phase of the pod is `Failed`: its containers have ended and are not restarted in this pod. The usual cause is eviction, when the \
node runs out of memory or disk, or a node that was shut down. The StatefulSet controller deletes and recreates such a pod.

If it stays, check the pod's `status.reason` and the conditions of the node.";

    STARTING = "MDB109", Warning, "A pod is starting",
    "The pod or its server was started a short time ago and does not respond to SQL yet. Image pull, mounting, initialisation of an empty \
directory, InnoDB crash recovery and, with Galera, joining the others all happen in this time.

Check again in a minute. A large redo log can make crash recovery take long: 1.5 GB of it took 4.5 s on a fast disk. Make sure that the \
startup and liveness probes leave time for this; a probe that kills a server during recovery starts the work again.";

    CANNOT_START = "MDB110", Error, "A container cannot be created",
    "The node is not able to create or run the container; the reason and message of the kubelet are shown. Usual causes: a ConfigMap \
or Secret (or a key of one) named in the template does not exist, a bad command, a mount that fails, a security setting that the \
node refuses.

The server has not been started, so the data is as it was.";

    CRASH_LOOP = "MDB111", Error, "A container is crash-looping",
    "The container ends soon after each start, and Kubernetes waits longer and longer between the starts (10 s, 20 s, 40 s … 5 min). The \
exit code and the reason of the last run are shown; its log (`kubectl logs -p`) shows why it ended.

Exit code 137 is a SIGKILL: out of memory (then the reason is `OOMKilled`), a failed liveness probe, or a kill by hand. 134 and 139 are an \
abort or a crash of the server. With Galera, exit code 1 about 34 s after each start, with `failed to reach primary view` in the log, \
means that there is no primary component to join: the whole cluster is down, and this pod waits for the others, not the other way round.

With Galera a crash loop is not harmless: a start that fails replaces the saved position in `grastate.dat` by -1, and a member that is \
*ahead* of the others loses what only it has at its second restart. Find out why it ends before its next start, and do not delete the pod \
or its PVC on a guess.";

    CONTAINER_ENDED = "MDB112", Error, "The server's container has ended",
    "The database container is not running at this moment; Kubernetes restarts it. Exit code, signal and reason are shown. If it starts \
again, `status` shows it as starting or joining; if not, as crash-looping (MDB111).

A member that was killed has left no position in `grastate.dat`. The official image does not recover it at the next start, so such a \
member usually takes a full state transfer (SST) when it returns, even after a short absence.";

    OOM_LOOP = "MDB113", Error, "The server is OOMKilled and does not run",
    "The kernel killed the container because it used more memory than its limit (`OOMKilled`), and it is not running now. A restart does \
not help: the next run needs as much memory.

Compare `resources.limits.memory` with `innodb_buffer_pool_size` plus what connections and Galera's cache need; on a Galera member the \
applying of large transactions counts too. Raise the limit or lower the pool, in the template. Each kill is a crash: InnoDB recovers, \
Galera may need a full state transfer.";

    OOM_KILLED = "MDB114", Warning, "The server was OOMKilled within the last day",
    "The last run of this container ended as `OOMKilled`: the kernel killed it at its memory limit. It runs again, but what filled the \
memory can return, and every such kill is a crash for the cluster.

Compare `resources.limits.memory` with `innodb_buffer_pool_size`, the number of connections and their buffers.";

    RESTARTED = "MDB115", Info, "The server was restarted within the last hour",
    "The database container of this pod has ended and was started again. Exit code, signal and time are shown. Code 0 is a clean stop, 137 \
a SIGKILL, 134 or 139 a crash of the server.

The status counters of this server started at zero again, so do not compare its averages and sums with those of the others.";

    HEALTHY_BUT_NOT_READY = "MDB117", Warning, "A pod is not Ready, although its server is healthy",
    "The server responds to SQL and is healthy, but the pod is not Ready: Services send it no clients, and a rollout or an ordered start \
waits for it.

Either the pod needs a moment (the next probe makes it Ready), or something is wrong with the probe: a password that was changed, a client \
name that the image no longer has (`mysql` is missing in 11.x images), a timeout below the probe's own start time, a sidecar that is not \
Ready. The evidence has the probe and its last output.

`healthcheck.sh` of the official image logs in with `.my-healthcheck.cnf` in the data directory. An SST replaces the accounts with those \
of the donor, and may not copy that file. Copy it from the data directory of a Ready member.";

    READY_DOES_NOT_SERVE = "MDB118", Warning, "A pod is Ready, although its server cannot serve clients",
    "The pod is Ready, so Kubernetes sends clients to it, but its server refuses their statements or does not respond. The readiness probe \
checks too little: `SELECT 1`, `mysqladmin ping` and `mysqladmin status` all succeed on a Galera member that is non-Primary or partitioned \
(seen on 10.11).

Clients of the Service get error 1047 or hang on this pod. Use a probe that reads the state, for example `wsrep_ready` = ON and \
`wsrep_local_state` = 4, or `healthcheck.sh --galera_online` of the official image. Another finding shows why the server does not serve \
clients.";

    SLOW_START = "MDB119", Error, "A server has been starting for more than ten minutes",
    "The container has been running for more than ten minutes and its server still does not respond to SQL. No file shows that it receives \
a state transfer. It is in a very long recovery, waits for something in its start script, or hangs.

The log shows what it did last. Do not kill a server during InnoDB recovery: the recovery would start again. If the container has no \
server process, its start script is waiting.";

    SERVER_HANGS = "MDB120", Error, "A server process runs but does not respond",
    "The server accepts connections but does not respond within the deadline, or its process is stopped by a signal (state `T`). Usual \
causes: storage that does not respond (state `D`), a stopped or frozen process, no CPU.

In a Galera cluster a hung member delays the commits of all others until they evict it, after about 5 s with default timeouts; after that \
it is out until it has rejoined.

Check the node and its storage first, then restart the pod with the printed command. That is `kubectl delete pod` if the cluster is known \
to continue without this server, and otherwise `kubectl mariadb restart NAME --pod POD`, which checks more. Do not delete the primary of a replicating cluster before you know what its replicas have.";

    NODE_UNRESPONSIVE = "MDB121", Error, "A node of this cluster does not respond",
    "The kubelet of this node does not report any more, so the node is NotReady. Its pods are shown as last reported. That does not prove \
that the node is off: in a network partition its servers still run, and clients on that side may still write to them.

Kubernetes marks the pods for deletion after a while, but does not replace them until the node responds or is proven gone: this protects \
you from two servers on one volume. Bring the node back, and the cluster recovers by itself.

If the machine is certainly off, taint it `node.kubernetes.io/out-of-service=nodeshutdown:NoExecute` (or delete the Node object): then the \
pods move, with volumes that can. Never force-delete such a pod (`--grace-period=0`) while the machine may still run.";

    NODE_GONE = "MDB122", Error, "A pod is bound to a node that no longer exists",
    "The Node object that this pod runs on is gone: the machine was removed. The pod is deleted by Kubernetes in a short time and created \
again elsewhere; a volume on a local disk of that machine does not follow, and the new pod stays Pending.

With Galera and a primary component left, `kubectl mariadb rebuild POD --new-volume` gives this member a new volume and a full state \
transfer (SST) from the others. It refuses to do so for the last member that has the data.";

    NODE_NOT_READY = "MDB123", Error, "A node of this cluster reports that it is not ready",
    "The kubelet of this node responds and reports that the node is not ready; its message is shown (container runtime down, network \
plugin missing, disk or memory pressure). Running containers usually continue, but probes, exec and restarts on it do not work reliably.";

    NODE_CORDONED = "MDB124", Info, "A node of this cluster is cordoned",
    "The node accepts no new pods: running pods stay, but one that is deleted or evicted does not return to it. If its volume is on a \
local disk of that node, the pod then stays Pending until the node is uncordoned.

It is probably going to be drained. Before another member is stopped, this one must be Synced (or caught up) again.";

    TERMINATING_LONG = "MDB125", Error, "A pod still exists after its grace period",
    "The pod was deleted and its grace period is over, but it still exists. Usual causes: the node does not respond, a finalizer is left, \
a volume cannot be unmounted, or the container runtime hangs. No pod of this name is started until it is gone.

Do not force-delete it: its server may still run and write to the volume. Find out whether the process is gone first: a Ready node that \
reports the container as terminated is proof; a node that does not respond is not.";

    TERMINATING = "MDB126", Warning, "A pod is being deleted",
    "A user, a rollout, a drain or a scale-in has deleted this pod, and its grace period is not over. Its server shuts down. The \
controller creates the pod again, unless its ordinal was removed by a scale-in.

Do not stop another member before this one is back and Synced (or caught up): two of three Galera members that stop at the same moment, \
even gracefully, can leave the third without quorum (seen in 2 of 5 rounds).";

    VOLUME_NOT_ATTACHED = "MDB127", Error, "A pod waits for a volume that cannot be attached or mounted",
    "The pod is scheduled, but its node does not get the volume. `Multi-Attach error`: the volume is still attached to another node, where \
an older pod of this name ran; usually that node does not respond, or the pod there has not ended. Kubernetes detaches the volume after \
about six minutes if the node is gone for good.

Make sure that nothing runs on the volume any more before you force anything: two servers on one volume destroy it. If the node is proven \
dead (powered off), taint it with `node.kubernetes.io/out-of-service`, and Kubernetes detaches its volumes at once.";

    PROBE_KILLS = "MDB128", Error, "The kubelet ends the server because its probe fails",
    "An event of the kubelet says that it ended the container because its startup or liveness probe failed. A server that needs longer \
than the probe allows (crash recovery, a state transfer, a big redo log) never completes its start: the kubelet ends each one, and the \
next one starts again.

Give the startup probe more time (`failureThreshold`), rather than the liveness probe; with mariadb-operator in `spec.startupProbe`. If \
the server is up and the probe still fails, see what the probe checks: a Galera member outside of the primary component fails many probes, \
and a restart does not help it.";

    CONTROLLER_BEHIND = "MDB131", Warning, "The StatefulSet controller has not acted on the last change",
    "`status.observedGeneration` is behind `metadata.generation`: the StatefulSet was changed, and its controller has not processed the \
change yet. For a second after a change this is normal. If it stays like this, the controller manager is down or overloaded, and no \
rollout, scale-out or scale-in happens until it works again. The change then takes effect later, perhaps unexpectedly.";

    ROLLOUT_UNFINISHED = "MDB132", Warning, "A rollout has not finished",
    "Some pods still run an older revision of the pod template. The controller replaces them one by one from the highest ordinal down, and \
waits for each to be Ready. It is in progress, or waits for a pod that does not become Ready.

Kubernetes waits for *Ready* only, not for Synced or caught up. With a weak readiness probe, a rollout can stop the next member while the \
last one is still receiving data. Do not start other changes meanwhile. A rollout that waits for a broken pod continues only after you \
have corrected the template *and* deleted that pod.";

    PARTITION_PAUSED = "MDB133", Warning, "A rollout is held by its partition",
    "`rollingUpdate.partition` keeps some pods on the older revision: pods with an ordinal of at least start + partition run the new \
template, the others the old one. A rollout in steps works like this, and is easily forgotten.

While versions are mixed, make no schema changes: a statement that only the newer server understands has been seen to succeed on it, and \
to fail on the others without an error for the client (10.11 with 11.8). A held-back pod that is recreated gets the old template, as it \
should.

To continue, lower the partition when all members are healthy: `kubectl mariadb upgrade NAME --partition N`.";

    PARTITION_SET = "MDB134", Info, "A partition is set for the next rollout",
    "All pods run the newest revision, and `rollingUpdate.partition` is above 0: the next change of the template reaches only pods with \
an ordinal of at least start + partition. Set it to 0 if that is not wanted.";

    ON_DELETE_MIXED = "MDB135", Warning, "Pods run different revisions, and are updated only when they are deleted",
    "The update strategy is `OnDelete`: a pod gets the newest template only when it is deleted. Some pods still run an older revision, so \
any accidental deletion, eviction or node failure changes their version or configuration.

Complete the update yourself: delete the remaining pods one at a time, the highest ordinal first and the primary last, each only when all \
others are Synced (or caught up).";

    CLAIMS_DELETED_WHEN_SCALED = "MDB136", Warning, "A scale-in deletes the volumes",
    "`persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`: at every scale-in, Kubernetes deletes the PVCs of the removed pods \
and, with the usual reclaim policy, the data. Scaling to 0, the first step of many recovery recipes, then deletes *every* data directory: \
three volumes were gone 6 s after `replicas: 0` on Kubernetes 1.34.

Set it to `Retain` before this StatefulSet is scaled: `kubectl patch statefulset NAME --type=merge -p \
'{\"spec\":{\"persistentVolumeClaimRetentionPolicy\":{\"whenScaled\":\"Retain\"}}}'`.";

    EXTRA_POD = "MDB137", Warning, "A pod beyond the desired number of replicas still exists",
    "A pod has an ordinal that the StatefulSet no longer has. A scale-in has not finished: the controller deletes pods from the highest \
down and, with `OrderedReady`, stops at one that is not Ready. Such a pod is not created again when it is deleted.

Until it is gone, it counts as a member for Galera's quorum, and clients may write to it.";

    NO_SERVER_RUNS = "MDB138", Error, "No server of the StatefulSet runs",
    "Every container that should run a server is down, so the database is down. The other findings give the reason for each pod; the logs \
of the last runs (`kubectl logs -p`) say why the servers ended. Without a running server, it is unknown what kind of cluster this is.

If it is a Galera cluster (the log says `WSREP`, and `failed to reach primary view` about 34 s after each start), no member returns by \
itself, and a restart does not help: run `kubectl mariadb galera recover NAME`, which finds the member with the newest data and bootstraps \
the cluster from it. Do not bootstrap just any pod.

If it is replication, the primary is what matters: bring its pod back first. If it is one fault in all pods (a bad image, a wrong option, \
a missing Secret, full volumes), correct that first; the data has not been changed.";

    SERVICE_TO_BAD_POD = "MDB139", Warning, "A Service sends clients to a server that cannot serve them correctly",
    "A Service that clients use has a ready endpoint whose server is non-Primary, has left the cluster, is not Synced, or no longer \
replicates: clients there get errors, wait, or read old rows without noticing. Or it sends clients to both sides of a split brain, and \
they write to both. Kubernetes decides by the readiness probe of the pod and by `publishNotReadyAddresses`, not by the state of the \
server.

The best solution is a readiness probe that checks the state (with Galera `healthcheck.sh --galera_online`; for a replica its threads and \
its lag). Until then take the pod out of the Service: change a label that the Service selects by, on this one pod. A donor is not \
reported, because it serves clients. In a split brain stop the clients first, then see MDB203.";

    CONNECTIONS_USED_UP = "MDB140", Error, "A server refuses new clients: all its connections are in use",
    "`max_connections` clients are connected, so every further one gets error 1040 (Too many connections). Connected clients continue to \
work. One more connection is reserved for an account with CONNECTION ADMIN; if that is in use too, not even an administrator can connect.

Usual causes: an application that does not close its connections, a connection pool times its replicas that is larger than the limit, or \
statements that wait for a lock and pile up.

Find out which clients use them: `kubectl mariadb sql NAME --on POD -e 'SELECT user, host, command, time, state FROM \
information_schema.PROCESSLIST'`. If not even that connects, scale the application down or restart its pods: that frees them. `SET GLOBAL \
max_connections = N` raises the limit at once, until the next start; each connection costs memory.";

    ACCEPTS_NO_NETWORK = "MDB141", Error, "A server accepts connections from its own pod only",
    "The server runs and responds on its socket, but listens on no address that other pods can reach: `skip_networking` is on, or \
`bind_address` is a loopback address. Every client gets `Connection refused`. A readiness probe that uses the socket does not notice.

Usually the setting is left from an initialisation, or from a configuration for a single machine. Remove it from the configuration \
(ConfigMap, arguments) or set `bind_address=0.0.0.0`, and restart the server: `kubectl mariadb restart NAME`.";

    REJECTS_WRITES = "MDB142", Error, "A server accepts no writes because of a setting",
    "Clients can connect and read, and every write fails. `innodb_force_recovery` from 4 on and `innodb_read_only` make InnoDB read-only; \
`tx_read_only` makes transactions read-only unless the client asks for another kind. `read_only` on all members of a Galera cluster is left from \
maintenance, or from the configuration of a replica: `SET GLOBAL read_only = OFF` on each.

`innodb_force_recovery` is there to save rows from a damaged database, not to run one. Dump what can be read \
(`mariadb-dump --all-databases`), and restore that into an empty data directory. If the damage is repaired or never was there, remove \
the setting from the configuration and restart the server: `kubectl mariadb restart NAME`. `SET GLOBAL tx_read_only = OFF` works at \
once, for new connections.";

    FEW_CONNECTIONS_LEFT = "MDB143", Warning, "A server has few connections left",
    "No more than 5 % of `max_connections` are free. When none is left, new clients get error 1040 (Too many connections), and so do \
probes, backups and this plugin.

See which clients use them (`SHOW PROCESSLIST`): connections that sleep for hours belong to a pool that is too large, or to an application \
that does not close them. `SET GLOBAL max_connections = N` raises the limit until the next start.";

    SERVER_DIED = "MDB144", Error, "The server has died, but its container still runs",
    "No server process runs in the container, although one has run since the container was started. The main process of the container is \
another one, such as a script or `tail`, so Kubernetes sees a running container and restarts nothing.

Why it ended is in its error log; in the log of the pod only if the server writes there. The data is as after a crash: InnoDB recovers \
at the next start. A new pod starts the server again: `kubectl mariadb restart NAME --pod POD`.

To let Kubernetes notice the next time, start the server with `exec` as the last command of the start script, or add a liveness probe.";

    OPERATION_UNFINISHED = "MDB145", Warning, "An operation of `kubectl mariadb` is unfinished",
    "An operation was started on this cluster, and has not ended. Until it does, the cluster may intentionally be scaled down or run \
several versions, and no other operation can start. Only an unfinished `pvc prune` or `pvc expand` gives way to others.

If it is still running, wait for it. If it was interrupted (a closed laptop, a lost connection), complete it with `kubectl mariadb \
operation resume NAME`, or revert it with `kubectl mariadb operation abort NAME` while that is possible. `kubectl mariadb operation show \
NAME` lists its steps. Do not change the number of replicas by hand: that would stop the operation.

If the cluster has failed meanwhile, the operation would wait for it until its time limit. `status` then prints `operation abort --give-up`, \
which removes the lock so that the cluster can be repaired, and lists what the operation has left undone.";

    NO_POD_READY = "MDB146", Error, "No pod is Ready, although the servers run",
    "The readiness probe fails in every pod, so Services send clients nowhere. The evidence has the probe and its last output.

`Access denied` usually means that a password was changed in the database, but not in the Secret that the probe reads. Set the old password \
again. Or put the new one into the Secret and restart the pods, because a container reads its variables only when it starts. Until then, \
`--password-from` lets this plugin log in. A liveness probe with the same login restarts the server again and again (MDB128).";
}
