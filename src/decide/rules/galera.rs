//! `MDB2xx`: Galera. Observations were made on MariaDB 10.11.19 and 11.8.6 with provider 26.4.23,
//! unless a text says otherwise.

rules! {
    NO_PRIMARY = "MDB201", Error, "No primary component: no server accepts statements",
    "The servers respond, but each of them reports `non-Primary` and refuses statements with error 1047, because it cannot tell whether it \
belongs to the majority. This happens when half of the members or more disappear without a graceful shutdown, or when two of three are \
stopped at the same moment, even gracefully (2 of 5 rounds on 10.11).

If the missing members can come back (a network partition, pods that restart), wait: the members are Primary again within 2 s of seeing \
each other.

If they cannot, run `kubectl mariadb galera recover NAME`. It checks that the missing members are dead, compares the data of all members, \
the dead ones included, and bootstraps the cluster from the most advanced one. It shows its steps and asks first.

Do not run `pc.bootstrap`: the missing members may have continued without these, which only their files show. On both sides of a network \
partition, it causes a split brain. Do not restart the members that still respond: a restarted \
one waits for the missing members without opening its SQL port.";

    ALL_DOWN = "MDB202", Error, "The whole Galera cluster is down",
    "No member responds to SQL, and the files show that this is a Galera cluster. There is no primary component that a member could join, \
so each one waits or crashes, and none returns before one of them is bootstrapped.

Run `kubectl mariadb galera recover NAME`. It reads the state files of all members, recovers the positions that no file shows, chooses the \
most advanced member, bootstraps the cluster from it and lets the others join. It asks first, and refuses where rows could be lost. \
`kubectl mariadb galera grastate NAME` compares the members without starting any.

Do not edit or delete `grastate.dat`, do not start a pod with `--wsrep-new-cluster`, and do not delete PersistentVolumeClaims: a cluster \
that is bootstrapped from the wrong member erases the newer rows of all others without a warning. Restarting pods does not help: a member \
that starts without a primary component overwrites the position it had saved.

If all members crashed and restart with `gvwstate.dat` present, they may form a cluster by themselves, with a zero UUID and without \
comparing positions (MDB207).";

    SPLIT_BRAIN = "MDB203", Error, "Split brain: two primary components without a common member",
    "Two groups of members are Primary at the same time, and no member is in both. Each accepts writes, and their data diverges. The cause \
is a bootstrap (`pc.bootstrap`, `--wsrep-new-cluster`, a bare `gcomm://`) on both sides of a network partition.

No number shows it: state UUID, `wsrep_cluster_conf_id` and `wsrep_last_committed` were equal on both sides while the rows differed \
(10.11). Only the lists of members differ. The two sides do not reconnect by themselves.

Stop the clients of one side now (take its pods out of the Service), and decide which side to keep. Save what only the other side has, for \
example with a dump. Then replace the data of each member of the losing side: `kubectl mariadb rebuild POD`. It lists what is lost and \
requires that you accept it. It works on one member at a time. If the losing side has several, first run `SET GLOBAL \
wsrep_cluster_address=''` on all of them except the one that you rebuild, so that only one other primary component is left.

Do not just restart the losing side: it rejoins by IST, keeps its own rows, and everything shows Synced. Do not delete `grastate.dat` \
either: without that file a member may bootstrap one more cluster.";

    RENEGOTIATING = "MDB204", Warning, "Membership is being renegotiated",
    "The members do not agree on who is in the primary component at this moment, or say themselves that they are negotiating it \
(`wsrep_evs_state` other than `OPERATIONAL`). A member has just failed, lost its network, stopped or started.

For about 6.3 s after a network partition begins (default timeouts), both sides still report Primary with the full size. So this proves \
neither that there is a split brain nor that there is none. Check again in ten seconds, and do nothing destructive after a single check.";

    TWO_CLUSTERS = "MDB205", Error, "Two clusters: primary components with different state UUIDs",
    "Members of this StatefulSet are Primary in clusters with different state UUIDs: a person, a start script or a forgotten bootstrap \
switch has bootstrapped a second cluster. The positions of the two cannot be compared, and each of them accepts writes.

A member that joins the other cluster loses its whole data directory to the state transfer, without a warning: a database that existed \
only there vanished (10.11). So restart nothing.

Stop the clients of the wrong cluster, dump what only it has, and remove the bootstrap switch. Then replace the data of its members, one \
at a time: `kubectl mariadb rebuild POD` lists what is lost and requires that you accept it.";

    PRIMARY_UNCERTAIN = "MDB206", Error, "No member that responds is Primary, and some could not be queried",
    "Each member that responds is `non-Primary` and refuses statements. Others could not be queried from here. They may be the primary \
component, on the other side of a network partition, with clients that write to them; or they may be down.

Do not run `pc.bootstrap` here: if the others are Primary, it makes a split brain. First find out whether the others run: check their \
nodes, connect from another place, or prove that they are dead (container terminated as reported by a Ready node, or the Node object \
gone). A NotReady node proves nothing.

When the network partition ends, the members here rejoin by themselves within seconds.";

    ZERO_UUID = "MDB207", Error, "The cluster has a zero UUID: the data of its members was never compared",
    "The state UUID of the cluster is all zeros. All members crashed together and formed the cluster again from `gvwstate.dat`; none knew \
its position, so Galera formed the old component *without comparing the data*. Everything else looks healthy: Primary, Synced, ready, full \
size. Yet the members had 2325, 1083 and 1133 rows (seen on 10.11 and on 11.8).

The official image and charts that do not recover positions at start lead here after every crash of all members at once.

Stop the clients that write. Compare the members (`kubectl mariadb sql NAME --on all` shows their results side by side): row counts, \
checksums, newest rows. Choose the one to keep, and dump what only others have. Then dump the chosen member, load the dump into a new \
cluster, and move the clients there. `galera recover` and `rebuild` refuse on this cluster, because no position of it can be compared.

Until then do not scale, upgrade or restart members, and do not trust a backup of this cluster. State transfers fail in this state \
(`Failed to parse uuid:seqno pair`), so a member that leaves may not come back.";

    STATE_DIFFERS = "MDB208", Error, "A member has another state UUID than its cluster",
    "`wsrep_local_state_uuid` of this member is not `wsrep_cluster_state_uuid`, and it is not receiving a state transfer. Its data does \
not belong to the history that the cluster replicates: reads from it are wrong, and so are backups.

Take it out of the Service, and run `kubectl mariadb rebuild POD`: the member receives a full state transfer (SST) from one of the others. \
The command first checks that there is a donor, and lists what only this member has.

Do not delete `grastate.dat` to force the SST: without that file a member may bootstrap a cluster of its own.";

    NOT_ACCEPTING = "MDB209", Error, "A member is in the primary component but accepts no statements",
    "The member reports Primary, and at the same time `wsrep_ready` or `wsrep_connected` is OFF: statements on it fail with error 1047. \
This is normal for a moment while it joins. If it stays, the server is stuck between leaving and joining; its log shows what it waits for.

If the other members are Primary and Synced, delete this pod: its server starts again and joins. `kubectl mariadb can-stop POD` shows \
whether the cluster can continue without it.";

    WITHOUT_GALERA = "MDB210", Error, "A server of a Galera cluster runs without Galera",
    "This server runs with Galera switched off (`wsrep_on=OFF` or no provider), while other servers of the StatefulSet are a Galera \
cluster. What clients write to it reaches no other server, and it gets nothing from the others. Usual causes: a configuration file that is \
not mounted in this pod, or a rescue start (`--wsrep-on=OFF`) that was forgotten.

Take it out of the Service, and dump what clients have written to it. Correct its configuration. Then run `kubectl mariadb rebuild POD`: \
the member receives a full state transfer (SST) from one of the others, which replaces its own rows.

Do not delete `grastate.dat` to force the SST: without that file a member may bootstrap a cluster of its own.";

    PARTITIONED = "MDB211", Error, "A member cannot reach the primary component",
    "The member runs and responds, but is `non-Primary` while other members are Primary. It cannot reach them (network policy, node \
network, a hung peer), or was evicted because it did not respond in time. It refuses statements with error 1047; the other members \
continue to work.

Do nothing to the data: as soon as the members see each other again it rejoins by itself, within seconds, usually by IST. Find out why \
pod-to-pod traffic on ports 4567, 4568 and 4444 is blocked; SQL and probes may work although these ports do not.

Never run `pc.bootstrap` on it: while there is a primary component, that makes a split brain.";

    DISCONNECTED = "MDB212", Error, "A member has left the cluster for good, but its server still runs",
    "`wsrep_cluster_status` is `Disconnected` although the server process runs: the Galera provider has given up (a failed join, an \
inconsistency, an abort), and this server does not rejoin by itself. It looks alive: `SELECT 1` works, and most probes stay green (10.11).

Run `kubectl mariadb rebuild POD`: it checks that there is a donor, then restarts the server, which receives a full state transfer (SST). \
If no member is Primary, run `kubectl mariadb galera recover NAME` instead: this data directory may be the one that is needed.";

    INCONSISTENT = "MDB213", Error, "A member was voted out: its data differs",
    "A write set failed on this member and succeeded on the others, so the group expelled it (`Inconsistent`). Its rows differ from \
theirs, and the server has zeroed the UUID in its `grastate.dat`. Its process is still running, and responds to `SELECT 1`.

Usual causes: writes with `wsrep_on=0`, the loser of an earlier split brain that rejoined, tables without a primary key, different \
versions or settings.

Save its error log (it names the table and the row) and, if rows there may matter, a dump. Then run `kubectl mariadb rebuild POD`: the \
member receives a full state transfer (SST) from one of the others. Find out how its data became different, or it will happen again.";

    WAITS_FOR_MEMBERS = "MDB214", Error, "A server waits for missing members",
    "The server process runs, but opens no SQL socket and listens only on the group port: it was restarted without a graceful shutdown, \
found `gvwstate.dat`, and waits for *all* members of its last primary view. It neither gives up nor crashes; Kubernetes shows the pod as \
running. It continues within 3 s once the last missing member is there (10.11).

Bring the missing members back: their pods are named below or in other findings. If one of them cannot come back, run `kubectl mariadb \
galera recover NAME`: it stops the servers that wait and bootstraps the cluster from the most advanced member.

Do not delete `gvwstate.dat` on one pod in the hope that it starts: it then ends after 34 s because there is no primary component.";

    NEEDS_RECOVERY = "MDB215", Error, "A member finds no primary component and is crash-looping",
    "The server has no `gvwstate.dat`, no member is Primary, and so each of its starts ends after about 34 s (`failed to reach primary \
view`); the container is crash-looping. It cannot heal by itself: the cluster has to be bootstrapped from one member.

Run `kubectl mariadb galera recover NAME`. The first such start has already replaced the position in `grastate.dat` by -1, so that file \
does not show any more which member is the most advanced; the command recovers the positions of all members before it chooses one.";

    JOINING = "MDB216", Warning, "A member is joining and receives data",
    "The member is not Synced yet: it receives a full state transfer (SST) or the missing write sets (IST), or applies what came in \
meanwhile. During an SST it opens no SQL socket, which is normal.

It already counts for the quorum: if its donor dies now and it gives up, the remaining member of three is non-Primary. So do not restart, \
scale or upgrade anything until it is Synced. Do not kill it because it takes long: with mariadb-backup its old data is gone already and \
the next attempt starts from zero; an incomplete copy reports the donor's position as if it were complete.";

    DONOR = "MDB217", Info, "A member is the donor of a joining member",
    "The member sends its data to a joining one and is not Synced meanwhile. With mariadb-backup it stays writable; with rsync it blocks \
writes for the copy. It must not be stopped before the joiner is Synced: the joiner then aborts and its old data may be gone.";

    DESYNCED = "MDB218", Warning, "A member is desynced, and no member is joining",
    "The state is Donor/Desynced without a joiner: `wsrep_desync` is ON, or a client holds `FLUSH TABLES WITH READ LOCK` (a backup). The \
member may fall behind without slowing the others, serves old rows, and cannot be relied on as a copy.

If no backup is running: `SET GLOBAL wsrep_desync=OFF` on it, and wait for Synced.

A member that crashes while it is paused by a read lock keeps a valid seqno in `grastate.dat`. In the next recovery it looks like the most \
advanced one although it is behind; four acknowledged rows were lost that way (10.11). Do not leave it like this.";

    NOT_SYNCED = "MDB219", Warning, "A member of the primary component is not Synced",
    "The member is in the primary component, and its `wsrep_local_state` is none of the usual ones for a running member (Synced, Donor, \
Joining, Joined). Statements on it may be refused. Check again in some seconds. If it stays like this, read its log.";

    PROBE_WILL_KILL = "MDB220", Warning, "A probe will interrupt the state transfer to a joining member",
    "A joiner accepts no statements until its copy is complete, so a probe that uses SQL fails all that time, and the kubelet ends the \
container when `failureThreshold` is reached. At the pace seen since the transfer began, the copy takes longer than that, not counting the \
time to apply it. The next run then starts the copy from zero, and so on: a big enough cluster never gets this member back, and each \
attempt keeps a donor busy. With mariadb-backup the joiner's old data is gone with the first attempt.

Give the startup probe more time: `failureThreshold` × `periodSeconds` has to outlast the copy, twice over to be safe; the figure is in \
the evidence. Where there is only a liveness probe, add a startup probe. With mariadb-operator this is `spec.startupProbe`, with the \
Bitnami chart `startupProbe`.

A change of the template starts a rollout, and a rollout restarts members from the highest ordinal down, perhaps a Synced one while this \
one is down. So on a StatefulSet of your own first set `updateStrategy` to `OnDelete`, then change the probe, then delete only the \
joiner's pod; its copy starts again, with enough time.";

    NOT_IN_VIEW = "MDB221", Error, "A pod could not be queried, and the cluster runs without it",
    "This pod's container runs and did not respond, and the primary component does not list it as a member. So it is not only unreachable \
for you: the cluster has lost it, too.

Find out why it does not respond (the finding MDB9xx beside this one shows how it was queried), then check again.";

    OUTSIDE_MEMBER = "MDB222", Warning, "The cluster has a member that is not a pod of this StatefulSet",
    "The view of the primary component lists a member that belongs to none of the pods of this StatefulSet: another StatefulSet, a server \
elsewhere, a pod that was started by hand for a bootstrap, or the last incarnation of a pod that was just restarted. It counts for the \
quorum and accepts writes.

If it is intended (members in another namespace), nothing is wrong, but the counts here include what is not shown. If you do not know it, \
find it by its address.";

    NO_QUORUM_MARGIN = "MDB223", Warning, "One more loss stops all writes",
    "The primary component is so small that the loss of one more member without a graceful shutdown leaves no majority: the others become \
non-Primary, and every write fails. Quorum counts the members of the last view, joining ones and arbitrators included: of two, one is not \
more than half.

Bring the missing members back first. Until then restart, drain and upgrade nothing, not even gracefully: two of three stopped at the same \
moment lost the quorum in 2 of 5 rounds.";

    EVEN_SIZE = "MDB224", Info, "The cluster has an even number of votes",
    "With an even number of members a network partition into halves leaves no majority on either side, and both stop. Two members tolerate \
no loss at all; four tolerate one, as three do. An odd number, or an arbitrator (garbd), is safer at the same cost.";

    ARBITRATOR = "MDB225", Info, "An arbitrator is part of the cluster",
    "The view contains a member without a client address: an arbitrator (garbd). It votes and counts in `wsrep_cluster_size`, and holds no \
data. It adds a vote, not a copy of the data.";

    RECV_QUEUE = "MDB231", Warning, "A member applies write sets too slowly",
    "The receive queue of a Synced member holds more write sets than the flow-control limit allows (`gcs.fc_limit`): it applies more \
slowly than the others write. When the queue grows over the limit the member makes the whole cluster pause.

Reads from it are old. Usual causes: slow storage, less CPU than its peers, a long DDL, tables without a primary key, too few \
`wsrep_slave_threads`.";

    FLOW_CONTROL = "MDB232", Warning, "Writes are paused by flow control",
    "Flow control is active at this moment: a member has asked all others to stop committing until it has caught up, and writes on the \
whole cluster wait. The member with the growing `wsrep_flow_control_sent` and the full receive queue is the slow one.

Find out why this one is slow (storage, CPU, a backup, a long DDL). Setting `wsrep_desync=ON` on it lets the others continue, while this \
member falls behind; do not forget to set it back.";

    PAUSED_OFTEN = "MDB233", Info, "Flow control has paused writes for more than 5 % of the time",
    "Since this server started, flow control has paused replication for more than 5 % of the time (`wsrep_flow_control_paused_ns` over \
the uptime). It says nothing about now. Clients saw it as slow commits; the member that applies slowest sets the pace for all.";

    SEND_QUEUE = "MDB234", Warning, "A member sends write sets too slowly",
    "Many write sets wait in the send queue of this member: the network between the members is slower than its commits. Look at packet \
loss and bandwidth between the nodes, and at very large transactions.";

    MIXED_VERSIONS = "MDB241", Warning, "The servers run different versions",
    "The members or replicas of this cluster do not run the same server version. During a rolling upgrade this is normal, and it should be \
short.

Make no schema changes meanwhile: a statement that only 11.8 understands succeeded there, and failed on two members with 10.11 without an \
error for the client; from then on the schemas differed. A member of an older version may not be able to take a full state transfer from a \
newer one.

If no upgrade is in progress, a floating image tag with `imagePullPolicy: Always` is the usual reason.";

    BOOTSTRAP_SWITCH = "MDB243", Error, "A bootstrap switch is left on: the next restart bootstraps a second cluster",
    "This container, as it is configured now, starts its server with `--wsrep-new-cluster`, `wsrep_new_cluster=ON`, a bare `gcomm://` or \
the image's own variable for it. It was meant for one start. At its next restart, planned or not, the server bootstraps a cluster of its \
own instead of joining, and accepts writes there. As the only member of a component its `grastate.dat` may even say that this is safe.

Remove the switch now, while the members are together, in a way that does not restart this pod first: check which pods a change of the \
template restarts. If an init container or a start script writes the file at every start, change that script: it may bootstrap only where \
the data directory is empty and no other member runs. `restart`, `upgrade` and `rebuild` refuse such a pod until then. mariadb-operator \
leaves such a file (`1-bootstrap.cnf`) behind when its clean-up fails.";

    BOOTSTRAP_IN_TEMPLATE = "MDB244", Error, "The pod template bootstraps a new cluster at every start",
    "The command, arguments or environment of the pod template contain a bootstrap switch (`--wsrep-new-cluster`, a bare `gcomm://`, a \
bootstrap variable) that no condition guards. All pods share it, and each start uses it again: a container that crashes and restarts \
bootstraps a cluster of its own, and so does every new pod after a scale-out. On a fresh volume Galera does not refuse.

It was put there for one bootstrap, or by a chart value: `galera.bootstrap.forceBootstrap` (Bitnami) or `galera.forceSafeToBootstrap` \
(CloudPirates). Set that value to false with `helm upgrade`, or remove the switch from the template, while the members are \
together. With an update strategy of RollingUpdate this restarts the pods one by one; check with `status` that each one joins the others, \
and stop it at once if it does not.";

    GCACHE_UNKNOWN = "MDB246", Info, "No member reports how far back it can send write sets",
    "No Synced member reports `wsrep_local_cached_downto`, so it is unknown whether a member that leaves now returns by IST (seconds) or \
needs a full state transfer (SST). Directly after a start this is normal: the cache fills with the next writes.";

    GCACHE_SHORT = "MDB247", Info, "The write-set cache (gcache) keeps few write sets",
    "Even the best donor keeps fewer than 1000 write sets in its cache (`gcache.size`), and older ones have been dropped. A member that is \
down for more write sets than that needs a full state transfer (SST) instead of IST. IST is possible exactly when the joiner's seqno + 1 \
is at least `wsrep_local_cached_downto` of a donor, and the UUIDs are equal.

A larger `gcache.size` costs disk space only. Think of the time a node reboot or an upgrade step takes, times your write rate.";

    INCOMPLETE_COPY = "MDB251", Error, "A data directory is an incomplete copy",
    "The files show a state transfer that was interrupted: a 0-byte `grastate.dat`, or marks such as `sst_in_progress` or `.sst`, and no \
transfer is running. The data may be incomplete, whatever the files report: such a directory reported exactly the donor's position and \
exit code 0 when asked with `--wsrep-recover` (10.11).

If there is a primary component, just let the member join: it receives a new copy (SST). If there is none, never bootstrap this member, \
and ignore its position.";

    GRASTATE_MISSING = "MDB252", Warning, "A Galera data directory has no `grastate.dat`, and no member is Primary",
    "The directory contains a database but no `grastate.dat`. Galera takes a missing file as `safe_to_bootstrap: 1` with an unknown \
history (seen in its log: `Found saved state: 0000…:-1, safe_to_bootstrap: 1`): it would let this server bootstrap a cluster with a new \
UUID, and the data of all others would be replaced.

The file is missing if it was deleted to force a full state transfer, or if the volume was restored or has just been initialised. Do not \
start this server alone.";

    GVWSTATE_BROKEN = "MDB253", Error, "`gvwstate.dat` is empty or damaged and blocks the start",
    "Galera cannot read the saved view and refuses to start (`invalid UUID: 00000000`). Usually the volume was full or the node lost power \
while the file was written. The file holds no data, only the member list of the last primary view.

If there is a primary component, `kubectl mariadb rebuild POD` replaces the data of the member by a full state transfer (SST). If there is \
none, `kubectl mariadb galera recover NAME` recovers the cluster. Make room on the volume first if it is full.";

    SEVERAL_SAFE_TO_BOOTSTRAP = "MDB254", Error, "More than one member claims to be safe to bootstrap",
    "Two or more data directories have `safe_to_bootstrap: 1`, and no member is Primary. Only the last member of a planned stop, or the \
only member of its component, gets this flag, so at least one of them was forced or edited, or there was a split brain.

Ignore the flag. `kubectl mariadb galera grastate NAME` compares UUIDs and positions. After a split brain equal positions do not prove \
equal rows: compare the data before you delete one of them.";

    STATE_UUIDS_DIFFER = "MDB255", Error, "The data directories have different state UUIDs",
    "`grastate.dat` of the members names different, non-zero UUIDs. Their positions cannot be compared: a higher number means nothing. \
When a member with one UUID joins a cluster with another, its whole data directory is replaced without a warning; a database that existed \
only there vanished (10.11).

Do not start the member that differs before you have checked its data. A volume left over from an older cluster of the same name is \
harmless; a second cluster that accepted writes is not.";

    STOPPED_MEMBER_AHEAD = "MDB256", Error, "A member that is down is ahead of the cluster",
    "The position saved on this pod is higher than what the primary component has committed, on the same history: it has transactions that \
the cluster lacks. The wrong member was bootstrapped.

When it joins, it aborts (`Reversing history … Data loss is possible`), and its saved state is zeroed. At the restart after that, it \
receives a full state transfer (SST), and the extra transactions are gone forever. Kubernetes does this restart by itself within seconds.

Stop all members now, before its next start, with the commands that are printed. They retain the PVCs (MDB136), suspend the operator, \
scale the StatefulSet to 0, and delete pods that the controller leaves.

Then decide which data to keep:

To keep the data of the member that is ahead, run `kubectl mariadb galera recover NAME --replicas N`, with the number of members (on a \
cluster of mariadb-operator: without `--replicas`). It bootstraps the cluster from the most advanced member, and erases what the primary \
component has written since its bootstrap: save that first if it may matter. The files show who was in that component only after a \
graceful shutdown. If its servers were killed, run `kubectl mariadb rebuild POD` for each of them afterwards.

To keep the data of the primary component, save what only the member that is ahead has, and start the StatefulSet again as it was: that \
member then receives an SST.";

    UNTRUSTED_DIRECTORY = "MDB257", Error, "A data directory is marked as not to be trusted",
    "`grastate.dat` of this member has a zero UUID, and its server does not run. Galera writes it when the data may be wrong: the member \
was voted out (MDB213), it aborted because it was ahead of the group, a state transfer over old data was interrupted, or it belonged to a \
cluster with a zero UUID (MDB207).

If there is a primary component, the member receives a full state transfer (SST) at its next start, which replaces its data. If it was \
ahead or voted out, this deletes rows that only it has: save the files or a dump first if they may matter.

If there is no primary component, do not bootstrap this member before you have checked its data: the position that `--wsrep-recover` \
reports for it cannot be compared with others.";

    INIT_CONTAINER_BLOCKS = "MDB820", Error, "The member to bootstrap does not start while no other member runs",
    "The bootstrap pod is made from the pod template, with its init containers. One of them fails, or the start program does not start the \
server. Usually it waits for a running member, which does not exist during an outage. The refusal names the container and quotes its log.

If only the first ordinal can start alone, the bootstrap pod takes that host name by itself. That requires three members or more, and a \
data directory that does not depend on the pod name. Otherwise change the pod template so that the container succeeds, run the printed \
commands, and restore the template when the cluster is healthy. No data is lost by this refusal.";

    STALE_BOOTSTRAP_SWITCH = "MDB258", Info, "A pod still has the bootstrap switch of an earlier start",
    "An init container or a start script wrote a bootstrap switch into an `emptyDir` for one start. It decides again for a new pod, so \
`restart`, `upgrade` and evictions are possible.

The file stays as long as the pod. If only the container restarts, after a crash, the server may read it again. Galera then refuses to \
start (MDB179) until the pod is deleted. `kubectl mariadb restart NAME --pod POD` removes the file now.";
}
