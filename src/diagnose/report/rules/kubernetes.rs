//! `MDB1xx`: the StatefulSet, its pods, their containers and nodes.

rules! {
    TABLES_NOT_UPGRADED = "MDB129", Warning, "mariadb-upgrade has not run after a change of the version",
    "The system tables still have the format of an earlier series. Routines, events, statistics \
and dumps can fail on them.

`kubectl mariadb repair NAME` runs `mariadb-upgrade`, without a restart.";

    SCALED_TO_ZERO = "MDB101", Error, "The cluster is scaled to 0: no server runs",
    "`spec.replicas` is 0, so no pod runs. This may be a planned stop, or part of a recovery: ask \
before you start it. The PVCs stay, unless `persistentVolumeClaimRetentionPolicy.whenScaled` is \
`Delete`.

Galera: after `kubectl mariadb stop`, run `kubectl mariadb start NAME`. Otherwise run `kubectl \
mariadb galera recover NAME --replicas N` with the number of members (with mariadb-operator: \
without `--replicas`). Do not just scale up: pod 0 would start first, even if other members have \
newer data.

A single server or a replication cluster: run `kubectl mariadb start NAME`.";

    NO_PODS = "MDB102", Error, "The cluster has no pods",
    "`replicas` is above 0, but no pod exists. Usual causes: a quota, an admission webhook or a \
pod security rule rejects the pod, the service account is missing, or the controller manager is \
down.

`kubectl describe statefulset NAME` shows the reason in its events. Correct it, and the pods are \
created. The data is intact: do not delete the PVCs or the StatefulSet.";

    POD_NOT_SELECTED = "MDB155", Error, "A pod runs outside of its StatefulSet",
    "The pod has the name and the PVC of a member, but lacks a label of the StatefulSet's selector. \
That happens when a StatefulSet is deleted with `--cascade=orphan`, and created again with another \
selector. Its server may still serve clients. But the pod gets no update, and blocks the one that \
the StatefulSet would create.

Add the label with `kubectl label pod`. The StatefulSet then adopts the pod, and restarts it with \
its present template on the same PVC.";

    POD_MISSING = "MDB103", Error, "A pod of the cluster does not exist",
    "The pod was just deleted, or the controller cannot create it. With `podManagementPolicy: \
OrderedReady` (the default), it is created only when all pods with a lower ordinal are Ready.

Check again in a few seconds. If it is still missing, repair the lowest pod that is not Ready, or \
read the events: `kubectl describe statefulset NAME`.";

    SET_BEING_DELETED = "MDB104", Error, "The cluster is being deleted",
    "Kubernetes is deleting the StatefulSet and its pods. This cannot be undone. The PVCs stay, \
unless `persistentVolumeClaimRetentionPolicy.whenDeleted` is `Delete`.

If it was a mistake and that policy is `Delete`, save the PVCs now (MDB432). Then create the \
StatefulSet again with the same name: it uses the PVCs that are left.";

    UNSCHEDULABLE = "MDB105", Error, "A pod cannot be scheduled on any node",
    "The scheduler finds no node for this pod, and its message says why. Usual causes: too little \
CPU or memory, a taint, anti-affinity with fewer nodes than pods, or a volume on a node or in a \
zone that is cordoned or gone.

Remove that cause, for example by adding or uncordoning a node. If a local volume is lost with its \
node, `kubectl mariadb rebuild POD --new-volume` copies the data from another server. Do not \
delete the PVC by hand: it may be the only complete copy.";

    IMAGE_PULL = "MDB106", Error, "An image cannot be pulled",
    "The node cannot pull the image: the name or tag is wrong, the registry is unreachable, or \
`imagePullSecrets` is missing. A rollout stops at this pod, and the others keep the old image.

Correct the pod template, then delete this pod: with `OrderedReady`, Kubernetes does not replace \
it by itself.";

    INIT_FAILING = "MDB107", Error, "An init container fails",
    "An init container ends with an error, so the server has not started. Usual causes: a volume \
that is full or not writable, a missing key in a ConfigMap or Secret, or a host name that does not \
resolve.

Read its log with the printed command, and correct the cause. Kubernetes retries by itself.";

    POD_FAILED = "MDB108", Error, "A pod has failed",
    "The pod is in phase `Failed`, and its containers are not restarted. Usually it was evicted \
because the node ran out of memory or disk, or the node was shut down.

Kubernetes replaces the pod by itself. If it does not, or if this repeats, read the reason in \
`kubectl describe pod POD`, and check the node.";

    STARTING = "MDB109", Warning, "A pod is starting",
    "The pod or its server has just started, and does not accept SQL yet. It may be pulling its \
image, creating a database, running InnoDB's crash recovery, or joining Galera.

Check again in a minute, or follow its log. Do not restart it: a crash recovery would begin again.";

    CANNOT_START = "MDB110", Error, "A container cannot be created",
    "The kubelet cannot create or run the container, so the server has not started. Usual causes: \
a missing ConfigMap, Secret or key, a wrong command, a failed mount, or a security setting that \
the node rejects.

Correct what the kubelet's message names. If you change the pod template, delete this pod \
afterwards.";

    CRASH_LOOP = "MDB111", Error, "A container is crash-looping",
    "The container ends soon after each start, and Kubernetes waits up to 5 minutes before the \
next one. `status` shows the cause if it finds one in the log. Exit code 137 is a SIGKILL, for \
example after a failed liveness probe; 134 and 139 are crashes of the server. `failed to reach \
primary view` in the log means that a Galera member finds no cluster to join (MDB183).

Read the cause in the log, and correct it. Do not delete the pod or its PVC before that. With \
Galera, act soon: a member that is ahead of the others loses its extra transactions at its second \
restart (MDB256).";

    CONTAINER_ENDED = "MDB112", Error, "The server's container has ended",
    "The database container has ended, and Kubernetes is about to restart it. A Galera member that \
was killed has saved no position, so it usually rejoins by a full state transfer (SST).

Read why it ended with `kubectl logs POD --previous`, and check again in a minute. If it keeps \
ending, `status` reports a crash loop (MDB111).";

    OOM_LOOP = "MDB113", Error, "The server is OOMKilled and does not run",
    "The container exceeded its memory limit, and the kernel killed it. A restart does not help, \
because the server needs as much memory again.

Raise `resources.limits.memory`, or lower `innodb_buffer_pool_size`. Leave room beside the buffer \
pool for connections and, with Galera, for its cache and large transactions.";

    OOM_KILLED = "MDB114", Warning, "The server was OOMKilled within the last day",
    "The container exceeded its memory limit, and the kernel killed it. The server runs again, but \
this can repeat, and each kill is a crash.

Raise `resources.limits.memory`, or lower `innodb_buffer_pool_size` or `max_connections`. `kubectl \
mariadb doctor NAME` checks whether the limit leaves enough room.";

    RESTARTED = "MDB115", Info, "The server was restarted within the last hour",
    "The database container ended and was started again. Exit code 0 is a clean stop, 137 a \
SIGKILL, and 134 or 139 a crash of the server. Its status counters began at zero again.

If you did not expect the restart, `kubectl mariadb logs NAME --timeline` shows what happened.";

    HEALTHY_BUT_NOT_READY = "MDB117", Warning, "A pod is not Ready, although its server is healthy",
    "The server works, but its pod is not Ready: Services send it no clients, and a rollout waits \
for it. The evidence has the readiness probe and its last output.

If it stays so, correct the probe. Usual causes: a changed password, a call of `mysql` (11.x \
images have only `mariadb`), too short a timeout, or a sidecar that is not Ready.

After an SST, `healthcheck.sh` of the official image may have the wrong password. Copy \
`.my-healthcheck.cnf` from the data directory of a Ready member.";

    READY_DOES_NOT_SERVE = "MDB118", Warning, "A pod is Ready, although its server cannot serve clients",
    "Kubernetes sends clients to this pod, but they get errors or hang. The readiness probe checks \
too little: `SELECT 1` and `mariadb-admin ping` succeed even on a non-Primary Galera member.

First repair the server; another finding says how. Then use a probe that checks the state, such as \
`healthcheck.sh --galera_online` of the official image.";

    SLOW_START = "MDB119", Error, "A server has been starting for more than ten minutes",
    "The container has been running for more than ten minutes, its server accepts no SQL, and no \
state transfer is visible. It may be in a long crash recovery, or hang. If there is no server \
process, the start script is waiting.

Read `kubectl logs POD`. If it shows an InnoDB recovery, wait: a restart would begin it again. \
Otherwise correct what it waits for.";

    START_STUCK = "MDB196", Error, "A pod is stuck before its server starts",
    "An init container or a start script has printed the same line for a minute, or has run for ten \
minutes, and no server has started. Kubernetes does not end it. The finding shows the last line of \
its log. Or the container runs a command such as `sleep` instead of the server, as in the diagnostic mode of a chart: then `repair` returns \
to the previous template.

If the pod has just got a new image, `kubectl mariadb upgrade NAME --undo` brings the previous one \
back. If the script copies data, wait. Otherwise correct what it waits for.";

    SERVER_HANGS = "MDB120", Error, "A server process runs but does not respond",
    "The server process exists, but does not respond in time. Usual causes: storage that hangs \
(process state `D`), a stopped process (state `T`), or no CPU. A hung Galera member delays all \
commits until the others evict it, by default after about 5 s.

Check the node and its storage, then run the printed command. It is `kubectl delete pod` if the \
cluster can continue without this server, and otherwise `kubectl mariadb restart NAME --pod POD`.

Do not delete the pod of a primary by hand. To promote a replica instead, run `kubectl mariadb \
failover NAME`.";

    NODE_UNRESPONSIVE = "MDB121", Error, "A node of this cluster does not respond",
    "The node's kubelet has stopped reporting. The machine may be off, or only unreachable: then \
its servers still run, and may accept writes. So Kubernetes does not replace its pods.

Bring the node back if you can. If the machine is certainly off, run `kubectl taint node NODE \
node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`, or delete the Node. Its pods then move, \
unless their volumes are local. If it had the primary, run `kubectl mariadb failover NAME`. When the \
machine is back, remove the taint: `kubectl taint node NODE node.kubernetes.io/out-of-service-`.

Never force-delete the pods while the machine may run: two servers could use one volume.";

    NODE_GONE = "MDB122", Error, "A pod is bound to a node that no longer exists",
    "The pod's Node object was deleted. Kubernetes soon creates the pod on another node.

If its volume was on a local disk, the new pod stays Pending: `kubectl mariadb rebuild POD \
--new-volume` gives it a new volume with a copy of another server. If it was the primary, run \
`kubectl mariadb failover NAME` first.";

    NODE_NOT_READY = "MDB123", Error, "A node of this cluster reports that it is not ready",
    "The kubelet reports a problem, such as a failed container runtime or network plugin. Running \
containers usually continue, but probes, exec and restarts are unreliable.

`kubectl describe node NODE` shows the condition. Repair the node. If the primary runs there and \
does not respond, run `kubectl mariadb failover NAME`.";

    NODE_CORDONED = "MDB124", Info, "A node of this cluster is cordoned",
    "The node accepts no new pods, probably because it is about to be drained. A pod whose volume \
is on its local disk stays Pending after an eviction, until the node is uncordoned.

Before the drain, run `kubectl mariadb can-stop --node NODE`. After the maintenance, run `kubectl \
uncordon NODE`.";

    TERMINATING_LONG = "MDB125", Error, "A pod still exists after its grace period",
    "The pod was deleted, but has not ended, so Kubernetes cannot replace it. Usual causes: an \
unresponsive node, a finalizer, a volume that cannot be unmounted, or a hung container runtime.

`kubectl describe pod POD` shows which. The finalizer `kubectl-mariadb/parked` belongs to an \
unfinished `rebuild`, `repair`, `password reset` or `upgrade --undo`: resume or abort that. \
Do not force-delete the pod unless a Ready node \
reports its container as terminated: the server may still write to the volume.

If the StatefulSet or the namespace of such a pod is being deleted, remove the finalizer: \
`kubectl patch pod POD --type=merge -p '{\"metadata\":{\"finalizers\":null}}'`. Otherwise that \
would start a server on data that may be incomplete.";

    TERMINATING = "MDB126", Warning, "A pod is being deleted",
    "A user, a rollout, a drain or a scale-in has deleted this pod, and its server is shutting \
down. Kubernetes creates it again, unless a scale-in has removed its ordinal.

Wait until it is back and Synced, or has caught up, before you stop another pod. If two of three \
Galera members stop at once, even gracefully, the third can lose the quorum.";

    VOLUME_NOT_ATTACHED = "MDB127", Error, "A pod waits for a volume that cannot be attached or mounted",
    "The pod is scheduled, but its node cannot get the volume. `Multi-Attach error` means that the \
volume is still attached to the node of the previous pod. For other errors, `kubectl describe pod \
POD` has the driver's message.

If that previous node is certainly off, taint it (MDB121), and Kubernetes detaches the volume at \
once. Otherwise do not force anything: two servers on one volume destroy the data.";

    PROBE_KILLS = "MDB128", Error, "The kubelet ends the server because its probe fails",
    "The startup or liveness probe fails, so the kubelet restarts the container. There are three \
usual causes. A crash recovery or a state transfer takes longer than the probe allows. The probe \
itself takes longer than its `timeoutSeconds`, which is 1 by default. Or it tests something wrong.

`status` prints the patch for the cause that it sees. For a slow start, raise the \
`failureThreshold` of the startup probe. For a slow probe, raise `timeoutSeconds`. Otherwise check \
what the probe tests: a restart does not help a Galera member outside of the primary component.";

    CONTROLLER_BEHIND = "MDB131", Warning, "Kubernetes has not acted on the last change",
    "The StatefulSet was changed, and its controller has not processed that yet \
(`status.observedGeneration` is behind). This is normal for a second.

If it lasts, ask the administrator of the Kubernetes cluster to check kube-controller-manager. \
Revert a change that you no longer want: it takes effect as soon as the controller works again.";

    ROLLOUT_UNFINISHED = "MDB132", Warning, "A rollout has not finished",
    "Some pods still run an older pod template. The rollout is in progress, or waits for a pod \
that is not Ready. Kubernetes checks only readiness, not whether a server is Synced or has caught \
up.

Watch it with `kubectl mariadb status NAME --watch`, and start no other change. If a new pod is \
broken, correct the template, and then delete that pod.

With `podManagementPolicy: Parallel`, Kubernetes 1.37 also replaces an old pod as soon as it is not \
Ready, such as a donor. If the rollout changes the release series, the printed patch holds the old \
pods with a partition, and `kubectl mariadb upgrade NAME` continues it.";

    PARTITION_PAUSED = "MDB133", Warning, "A rollout is held by its partition",
    "`rollingUpdate.partition` keeps the pods with lower ordinals on the old template. This is \
normal during an upgrade in steps, but easy to forget.

`kubectl mariadb upgrade NAME` updates the remaining pods; add `--partition N` to stop at an \
ordinal. Until then, change no tables: a statement that only the newer version knows can fail on \
the older servers without an error for the client.";

    PARTITION_SET = "MDB134", Info, "A partition is set for the next rollout",
    "All pods run the newest template, but `rollingUpdate.partition` is above 0. So the next \
change of the template does not reach the pods with lower ordinals.

If that is not intended, set the partition to 0. This restarts no pod.";

    ON_DELETE_MIXED = "MDB135", Warning, "Pods run different revisions, and are updated only when they are deleted",
    "With the update strategy `OnDelete`, a pod gets the newest template only when it is deleted. \
So any eviction or node failure can change the version or configuration of the remaining pods.

Delete them one at a time, the primary last. Before each one, run `kubectl mariadb can-stop POD`.";

    CLAIMS_DELETED_WHEN_SCALED = "MDB136", Warning, "A scale-in deletes the volumes",
    "`persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`: Kubernetes deletes the PVCs of \
removed pods, usually with their data. Scaling to 0, the first step of many recovery guides, \
deletes all data within seconds.

Set it to `Retain` before you scale by hand: `kubectl patch statefulset NAME --type=merge -p \
'{\"spec\":{\"persistentVolumeClaimRetentionPolicy\":{\"whenScaled\":\"Retain\"}}}'`.";

    EXTRA_POD = "MDB137", Warning, "A pod beyond the desired number of replicas still exists",
    "A scale-in has not removed this pod yet. Until it is gone, clients may write to it, and it \
counts for Galera's quorum.

Check again in a minute. With `OrderedReady`, Kubernetes waits while other pods are not Ready: \
repair those. Or run `kubectl mariadb can-stop POD` and delete the pod; it is not created again.";

    SERVERS_SHARE_DATA = "MDB148", Error, "Several pods of a Deployment have the same data directory",
    "Only one server can use a data directory. The others wait or exit, and clients that reach them \
fail. Where file locks do not work, as on some network storage, two servers destroy the data.

With `replicas` above 1, scale the Deployment to 1. With one replica, the strategy `RollingUpdate` \
keeps the old pod until the new one is ready, which it never becomes. `kubectl mariadb upgrade NAME` \
rehearses the new template, and completes the rollout. `kubectl rollout undo` takes it back; after \
several changes, add `--to-revision`. The strategy `Recreate` prevents this.";

    SERVERS_DIVERGE = "MDB149", Error, "Each pod of a Deployment has its own data",
    "The replicas of a Deployment are independent servers. A Service sends each connection to any of \
them, so each has only a part of the rows. Scaling in loses the part of the removed pods.

Stop the clients, and save each pod with `kubectl mariadb backup create NAME --from POD`. Then run \
one replica with a PVC, restore one backup, and merge what you need from the others.";

    NO_SERVER_RUNS = "MDB138", Error, "No server of the StatefulSet runs",
    "All database containers are down. The other findings, or `kubectl logs POD --previous`, give \
the reasons. First correct a fault that all pods share, such as a wrong image or option, a missing \
Secret, or full volumes.

With replication, bring the primary back first. A Galera cluster (`WSREP` in the log) does not \
return by itself: run `kubectl mariadb galera recover NAME`, and do not bootstrap a pod by hand.";

    SERVICE_TO_BAD_POD = "MDB139", Warning, "A Service sends clients to a server that cannot serve them correctly",
    "The Service selects a Ready pod whose server does not respond, is not Synced, or has stopped \
replicating. Clients there get errors, hang, or read old rows. Or it selects both sides of a split \
brain: then stop the clients first (MDB203).

Repair that server; another finding says how. To keep clients away until then, change a label of \
the pod that only this Service selects. A readiness probe that checks the state prevents this, \
such as `healthcheck.sh --galera_online`.";

    CONNECTIONS_USED_UP = "MDB140", Error, "A server refuses new clients: all its connections are in use",
    "`max_connections` is reached, so new clients get error 1040 (Too many connections). Usual \
causes: connection pools that are too large, an application that does not close its connections, \
or statements that queue behind a lock.

`kubectl mariadb top NAME --by client` shows who uses them, and `kill` ends a client's sessions. \
If the plugin cannot connect either, scale down or restart the application. `kubectl mariadb config \
set NAME max_connections=N` raises the limit; each connection needs memory.";

    ACCEPTS_NO_NETWORK = "MDB141", Error, "A server accepts connections from its own pod only",
    "The server runs and responds on its socket, but listens on no address that other pods can \
reach: `skip_networking` is on, or `bind_address` is a loopback address or of another IP \
version than the pod's, such as `::` for IPv4. Every client gets `Connection refused`. A readiness probe that uses the socket does not notice.

Usually the setting is left from an initialisation, or from a configuration for a single machine. \
`kubectl mariadb config set NAME skip_networking=OFF 'bind_address=*'` corrects it, with a restart.";

    REJECTS_WRITES = "MDB142", Error, "A server accepts no writes because of a setting",
    "Clients can connect and read, but their writes fail. The evidence names the setting.

`read_only` on all Galera members, or `tx_read_only`: set it to OFF with `SET GLOBAL` on each \
server. `innodb_read_only`: remove it from the configuration, and run `kubectl mariadb restart \
NAME`.

After `copy --final`, the source rejects writes on purpose. The printed command opens it again; it \
then lacks what clients have written to the copy.

`innodb_force_recovery` of 4 or more is only for saving rows from a damaged database: dump them, \
and restore the dump into an empty server. If there is no damage, remove the setting and restart.";

    FEW_CONNECTIONS_LEFT = "MDB143", Warning, "A server has few connections left",
    "At most 5 % of `max_connections` are free. When none is left, new clients, probes and backups \
get error 1040 (Too many connections).

`kubectl mariadb top NAME --by client` shows who uses them. Reduce that client's connection pool, \
or raise the limit with `kubectl mariadb config set NAME max_connections=N`.";

    SERVER_DIED = "MDB144", Error, "The server has died, but its container still runs",
    "The server process has ended, but the container's main process, such as a script, still runs. \
So Kubernetes restarts nothing.

Read the reason in its log, then restart it; `kubectl mariadb status NAME -o wide` prints the \
commands. To let Kubernetes notice the next time, start the server \
with `exec`, or add a liveness probe.";

    GITOPS_PAUSED = "MDB197", Info, "The plugin keeps Argo CD or Flux paused",
    "An operation has changed a field that a repository sets. Until the pause ends, no commit is \
deployed for any object of that Application, Kustomization or HelmRelease.

`kubectl mariadb operation resume NAME` shows the lines to commit, and ends the pause once the \
repository has them. After `stop`, `start` ends it.";

    SERVER_OLDER_THAN_DATA = "MDB198", Error, "A server is older than its data",
    "A server of a later release series has upgraded this data directory. MariaDB does not support \
a downgrade: the older server may run, but misread the system tables or damage data. Usually Helm, \
Argo CD or Flux has set the image back after an upgrade.

Upgrade again, to an image of the series of the data, and change the image in the repository or \
the values. To stay on the older series, restore a logical backup into an empty server.

While a canary is held, Galera can give an older member its SST from that canary. `kubectl mariadb \
rebuild POD` then copies the data again, from a member of its own series.";

    OPERATION_UNFINISHED = "MDB145", Warning, "An operation of `kubectl mariadb` is running or unfinished",
    "An operation has begun on this cluster, and has not ended. It may explain other findings, and \
it blocks other operations (`pvc prune` and `pvc expand` do not).

`kubectl mariadb operation show NAME` shows who runs it, and its steps. If it was interrupted, run \
`kubectl mariadb operation resume NAME` or `kubectl mariadb operation abort NAME`. Do not scale \
the cluster by hand meanwhile.

If the cluster has failed and the operation cannot continue, `status` prints `operation abort \
--give-up`. That removes the lock, and lists what is left undone.";

    NO_POD_READY = "MDB146", Error, "No pod is Ready, although the servers run",
    "The readiness probe fails in every pod, so Services have no server for clients.

The evidence has the probe and its last output: correct what that names. If the server denies the \
login of the probe, MDB150 has the repair.";

    CLIENTS_DENIED = "MDB147", Error, "Clients are denied, and the declared password does not work",
    "The server has denied this user from other hosts in the last five minutes, and does not accept the \
password that the pod declares for it. Usually a chart has generated a new one in the Secret.

`kubectl mariadb password reset` gives the server that password. It keeps the old one \
for the clients that still use it.";

    PROBE_DENIED = "MDB150", Error, "The server denies the login of a probe",
    "A probe gets `Access denied`, so the pod is not Ready, or the kubelet ends its server. Usually the \
password was changed only in the Secret, or only in the server: most images set it only when the data \
directory is empty. Do not delete the volume.

`kubectl mariadb password reset` gives the server the password of the Secret. If the Secret was \
changed by mistake, put the old value back instead; a restarted container reads it.

A probe without a password has to be corrected in the pod template. `healthcheck.sh` of the official \
image reads `.my-healthcheck.cnf` in the data directory. If that file or its account is missing or \
outdated, `kubectl mariadb repair NAME` creates them.";
}
