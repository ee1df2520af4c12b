//! The findings of `doctor`: what works today, and will go wrong in an incident. Their codes are in
//! the family of their subject.

use super::{backup, galera, managers, replication, storage};
use crate::report::finding::Rule;

/// The rules of the verdict that are advice, and no present fault. The screen of `status` leaves
/// them to `doctor`. All are of severity Info, so they do not affect the state of a cluster.
pub const ADVICE_RULES: &[&Rule] = &[
    &galera::EVEN_SIZE,
    &galera::GCACHE_SHORT,
    &replication::PRIMARY_STARTS_WRITABLE,
    &storage::FLUSH_NOT_ONE,
    &managers::STARTS_WRITABLE,
    &managers::RECOVERY_CHOICE,
    &managers::SWITCHOVER_BUGS,
    &backup::NO_BACKUPS,
];

#[must_use]
pub fn is_advice(code: &str) -> bool {
    ADVICE_RULES.iter().any(|rule| rule.code == code)
}

rules! {
    MEMORY_LIMIT_LOW = "MDB185", Warning, "The memory limit leaves too little room beside the buffer pool",
    "A server uses its InnoDB buffer pool, about a tenth more to manage it, and at least 128 MiB for code, caches and connections. The \
container's limit is below that sum. The buffer pool fills only as data is read, so the server may run for weeks before it is OOMKilled.

Raise the limit, or lower `innodb_buffer_pool_size`. Many connections that sort or use temporary tables require more than this minimum.";

    ROLLING_UPDATE_OVERLAPS = "MDB194", Warning, "A rolling update starts a second server on the same volume",
    "With the default strategy, `RollingUpdate`, a Deployment starts the new pod while the old one still runs. On the same node, the new \
server cannot lock the files and crash-loops. On another node, its volume cannot be attached. On shared storage without working locks, \
both servers write, and damage the data. `maxSurge: 0` is not enough: it does not wait for a terminating pod.

Set `spec.strategy.type` to `Recreate`. Even then, a pod that is deleted is replaced at once: use `kubectl mariadb restart` instead.";

    SHARED_FAILURE_DOMAIN = "MDB186", Warning, "The loss of one node or zone stops the cluster",
    "So many members run on one node or in one zone that the others cannot continue without them: a Galera cluster loses its quorum, and \
replication has no server left to promote. Zones are checked only if the nodes are in enough of them.

Topology spread constraints make the scheduler prefer other nodes. They are suggested with `ScheduleAnyway`, because a volume that is \
bound to its node or zone would otherwise keep its pod Pending. Such a member moves only with `kubectl mariadb rebuild POD --new-volume`.";

    NO_DISRUPTION_BUDGET = "MDB187", Warning, "Drains may evict too many members at once",
    "No PodDisruptionBudget covers these pods, or it allows so many evictions that no quorum or no server remains. An upgrade of the nodes \
or a cluster autoscaler then evicts the next member before the last one is back.

Use one budget with `maxUnavailable: 1` for all pods of the cluster. mariadb-operator creates its budget once and never updates it, so \
that one is patched directly.";

    BUDGET_BLOCKS_DRAINS = "MDB188", Warning, "A PodDisruptionBudget blocks every drain",
    "A budget requires all of its pods, or several budgets cover the same pod. Kubernetes then refuses every eviction, also while the \
cluster is healthy. A drain of the node waits until its time limit, after which managed Kubernetes services kill the pod.

Use one budget with `maxUnavailable: 1`. For a single server this means a short outage at each drain; keep the budget if you prefer to \
restart that server yourself.";

    UNCLEAN_SHUTDOWN = "MDB189", Warning, "A server may be killed before it has shut down",
    "At a shutdown, InnoDB writes its modified pages to disk. `doctor` allows 10 s, and 1 s for each 100 MiB of data in the buffer pool. \
Either `terminationGracePeriodSeconds` is shorter, or the container's first process does not pass SIGTERM on to the server.

A killed server requires crash recovery, a killed Galera member counts as failed and loses its position, and an upgrade to another series \
may refuse its data. A long grace period costs nothing: the pod ends as soon as its server has.";

    RECOVERY_REFUSED = "MDB270", Error, "`galera recover` would be refused after an outage",
    "`doctor` has asked the checks of `galera recover` what they would decide if all servers crashed now, and they refuse. The evidence \
has the code of that refusal, which `kubectl mariadb explain` explains.

Remove the cause while the cluster runs: most changes are harder during an outage. No helper pod is started for this check, so admission \
policies and start scripts are not tested.";

    PROBE_SHORTER_THAN_SST = "MDB271", Warning, "A probe may kill a member during its SST",
    "A joiner accepts no connections until its SST is complete. A startup or liveness probe that requires one kills the container, and the \
next SST starts from the beginning: the member never returns. `doctor` allows 60 s, and 1 s for each 25 MiB in the data directory.

Give the container a startup probe that allows hours. It ends with its first success, so it delays no normal start.";

    NO_PRIMARY_KEY = "MDB272", Warning, "Tables of a Galera cluster have no primary key",
    "Galera identifies rows by their primary key. Without one, each changed row makes the other members scan the table, so that one large \
DELETE pauses all writers by flow control. Rows may also be in a different order on each member. A unique key of NOT NULL columns counts as \
a primary key.

Add a key of existing columns. A new AUTO_INCREMENT column is numbered by each member on its own: run `kubectl mariadb verify-data` after \
adding one. ALTER TABLE blocks the writes of the whole cluster while it runs.";

    NOT_INNODB = "MDB273", Error, "Galera does not replicate the rows of some tables",
    "Galera replicates the rows of InnoDB tables. Rows of MyISAM, Aria, MEMORY and other local engines stay on the member that wrote them, \
unless `wsrep_mode` has `REPLICATE_MYISAM` or `REPLICATE_ARIA`. The next SST replaces them with those of the donor.

Compare the members with `kubectl mariadb verify-data` first. If a table is the same everywhere, convert it with ALTER TABLE, which blocks \
the writes of the whole cluster while it runs. If it differs, dump it on each member, and load the correct rows into a new InnoDB table: a \
conversion would keep the differences.";

    FAILOVER_REFUSED = "MDB370", Error, "`failover` would be refused if the primary failed",
    "`doctor` has asked the checks of `failover` what they would decide if the primary crashed now, and they refuse, or require that you \
accept a loss of data. The evidence has the code of that refusal, which `kubectl mariadb explain` explains.

Repair or rebuild the replicas while the primary runs: afterwards there is no server to copy from.";

    NO_PRIMARY_SERVICE = "MDB371", Warning, "A failover could not move the clients",
    "No Service selects only the primary, so `failover` and `switchover` cannot send clients to a new one. They work with `--routing \
external`, which leaves that to you.

Create a Service that selects the primary's pod by name, and let the writers connect to it. If a proxy already finds the writable server \
by itself, nothing has to change.";

    BINLOGS_NEVER_EXPIRE = "MDB460", Warning, "Binary logs never expire",
    "The server writes a binary log, and neither `binlog_expire_logs_seconds` nor `max_binlog_total_size` limits it. That is the default of \
MariaDB and of mariadb-operator. Unless another program purges the logs, they fill the volume, and then all commits hang.

Keep them for longer than a replica may be down, and than the time between two backups. Older logs are deleted when the server begins its \
next log file.";

    UPGRADE_REFUSED = "MDB545", Warning, "`upgrade` would be refused",
    "`doctor` has asked the checks of `upgrade` what they would decide about another image now, and they refuse. The evidence has the code \
of that refusal, which `kubectl mariadb explain` explains. What depends on the new image is not checked: use `upgrade --dry-run` for that.

Until the cause is removed, other findings show a change of the pod template without a command, because replacing the pods may be unsafe.";

    SETTINGS_DIFFER = "MDB546", Warning, "Settings differ between the servers",
    "The servers have different values of a variable that decides how statements behave, how they replicate, or how much load a server \
takes. Clients notice that when they reach another member, or after a failover. The usual causes are a `SET GLOBAL` on one server, a \
changed configuration that only some servers have read, and separate files for the primary and the replicas.

The suggested value is that of the primary, or with Galera that of most members. `lower_case_table_names` cannot be changed for existing data: such a \
server has to be rebuilt with the correct setting.";

    SETTING_NOT_PERSISTED = "MDB549", Warning, "The next start reverts a SET GLOBAL",
    "A variable was changed with `SET GLOBAL`, and the option files and arguments of the server have another value. MariaDB does not \
store such a change, so any restart reverts it.

Run the printed command, or set the variable back. The check reads the files in the running container: a ConfigMap \
arrives there after about a minute, and with `subPath` only in a new pod. It does not see that a hook or a sidecar repeats the statement. \
Variables of a role, such as `read_only`, and passwords are left out. Free text is not shown.";

    CPU_THROTTLED = "MDB570", Warning, "The CPU limit slows a server down",
    "The kernel stops the container whenever it has used up its share of 100 ms, even if the node is idle. Queries, logins and probes \
then take several times as long. It is reported if that happens in 30 % of the time: now and for much of the time since the start, or on \
average over half an hour or more.

Raise or remove `resources.limits.cpu`. `kubectl mariadb top NAME --by statement` shows what takes the time; a missing index is common.";

    BUFFER_POOL_SMALL = "MDB571", Warning, "The buffer pool is far too small for what is read",
    "InnoDB reads the same pages from disk repeatedly. It is reported if the server has filled its pool 20 times, has read five \
times the size of its data, and fills the pool at least once a minute: now, or on average over half an hour or more. The default is \
128 MiB, whatever the memory limit.

Raise `innodb_buffer_pool_size`. A query without a suitable index reads a whole table each time, and can be the real cause.";

    WRITE_CONFLICTS = "MDB572", Warning, "Writes on several Galera members conflict",
    "Galera does not lock rows across members. Of two transactions that change the same row on different members, one fails with error \
1213 (Deadlock found). On one member, the second would wait. It is reported from 20 conflicts on, while several members take writes.

Send all writes to one member, or let the application repeat a transaction after error 1213. A Service that selects one pod does not \
follow a failure of that pod, unless mariadb-operator manages it: `kubectl mariadb switchover NAME` moves it.";

    DEFINER_MISSING = "MDB573", Warning, "Views or programs fail, because their definer does not exist",
    "A view, routine, trigger or event runs as the account that has defined it. If that is missing, as after an import from another \
host, each use fails with error 1449, or 1446 from MariaDB 12 on. With a trigger, so does each write to its table.

Create the account, with privileges on the database. The printed command locks it, so that no client can log in with it. If one \
should, run `ALTER USER … IDENTIFIED BY … ACCOUNT UNLOCK`.";

    MIXED_COLLATIONS = "MDB575", Warning, "Routines or triggers compare texts of different collations",
    "A text variable has the collation that its database had when the routine or trigger was created. Comparing it with a column of \
another collation fails with error 1267. With a trigger, so does the write to its table. This usually follows an import from another \
version.

Give the database the collation of its tables, and then create these routines and triggers again. Repeating the import does that, but \
also replaces the rows. Otherwise run each one's statement from `SHOW CREATE`, with `OR REPLACE`.";

    LARGE_PACKETS = "MDB576", Info, "The server drops clients whose statement is too large",
    "The server's log shows that it has ended a connection for a statement above `max_allowed_packet`. The application sees error 1153, or \
only 2006. `doctor` reads the last 10,000 lines of the last day, and only those since the last `config set`.

Raise the limit. A connection uses that much memory only for such a statement. Open connections keep the old limit.";

    CLIENTS_TIMED_OUT = "MDB577", Info, "The server drops clients after a time-out",
    "The server's log shows that it has ended an idle connection after `wait_timeout`, or one that did not fetch its result within \
`net_write_timeout`. The application sees error 2006 or 2013 when it uses the connection again.

Raise the time-out, or let the application renew its connections sooner. Open connections keep the old time-out.";

    CAUSE_OF_ERROR = "MDB578", Info, "A cause of the application's error",
    "`explain ERROR NAME` has found one of the usual causes of this error on the cluster. The cluster itself may be healthy.

Read the fix before you run its command: some change settings or privileges.";

    OPEN_ACCOUNTS = "MDB579", Warning, "An account has no password",
    "Any client on a matching host can log in with this account. For the host `%`, that is every pod that no NetworkPolicy \
keeps out. For `localhost`, it is every user who may run a command in the pod, or forward its port.

Give the password to the account's clients first, and then to the server: `ALTER USER 'NAME'@'HOST' IDENTIFIED BY '…'`. For root, also \
replace a variable such as `MARIADB_ALLOW_EMPTY_ROOT_PASSWORD` with the password.";

    SCHEDULER_OFF = "MDB574", Warning, "Enabled events do not run",
    "The database has enabled events, but `event_scheduler` is off, which is the default. A dump does not contain that setting.

Turn the scheduler on, or disable the events with `ALTER EVENT … DISABLE`. Read them first with `SHOW CREATE EVENT`: those that are due \
run at once. In a cluster, an event runs on each server where it is enabled, so only one should have it enabled.";

    SETTING_WITHOUT_EFFECT = "MDB553", Warning, "A configured setting is not in effect",
    "A ConfigMap, the arguments or `spec.myCnf` have a value with which the server does not run. The server reads its options only \
when it starts. It also ignores a file that is mounted elsewhere, does not end in `.cnf`, is unreadable for it or writable for all, and a group of another \
program or version. It adjusts some numbers to its limits.

`kubectl mariadb config show NAME` lists all settings with their sources. `kubectl mariadb config set NAME KEY=VALUE` puts a value where \
the server reads it.";

    SETTING_OVERRIDDEN = "MDB554", Info, "A configured setting is overridden",
    "A setting has two values, and the server uses the last that it reads. It reads the files of a folder in alphabetical order, and \
its arguments after all files. An edit of the earlier value has no effect.

`kubectl mariadb config set NAME KEY=VALUE` gives all places the same value.";

    END_OF_LIFE = "MDB547", Warning, "The release series gets no more fixes",
    "The MariaDB Foundation no longer maintains this series, so it gets no security fixes. A series without long-term support ends with the \
release of the next one. The dates are built into the plugin; a vendor may support a series for longer.

Upgrade to the next long-term series. If its image has another name in your registry, change the printed command.";

    END_OF_LIFE_SOON = "MDB548", Info, "The release series gets fixes for less than six months",
    "The MariaDB Foundation maintains this series for less than 180 more days. After that it gets no security fixes. The dates are built \
into the plugin; a vendor may support a series for longer.

Plan the upgrade to the next long-term series.";

    HELPERS_REJECTED = "MDB563", Warning, "Helper pods would not be admitted",
    "An admission policy or a quota rejects a helper pod in a dry run. `repair`, `galera recover` and backups on a PVC would then be refused \
when you need them.

If the policy requires labels or annotations, annotate the StatefulSet or Deployment with `kubectl-mariadb/helper-labels` or \
`kubectl-mariadb/helper-annotations`. The value is a list such as `team=shop,tier=db`. Refresh your backup schedules afterwards. \
Otherwise leave room for one small pod in the quota, or exempt the pods with the label `kubectl-mariadb/helper`.";

    NEXT_POD_REJECTED = "MDB564", Warning, "A policy or a quota would keep the server's next pod from running",
    "An admission policy or a quota rejects the pod template in a dry run. The running pod is older than that rule. Once it is deleted or \
evicted, Kubernetes cannot replace it. A LimitRange can also give the next pod less memory than the server uses.

Add what the message asks for to the pod template, in your manifest or Helm values; this restarts the server. Or change the policy, or \
raise the quota. The dry run is made in your name: a policy that only forbids you to create pods does no harm here.";

    DECLARATION_DIFFERS = "MDB581", Warning, "The next helm upgrade or kubectl apply would undo a change",
    "The image, the resources, the number of replicas or an option differs from what the Helm release holds, or from the manifest of the \
last `kubectl apply`. Applying that again sets it back, and restarts the servers if the pod template changes. A release that Helm 4 \
applies on the server may fail with a conflict instead. Any other sets a field of a `MariaDB` object only when its value changes. \
Values and files that \
you have changed, but not applied, cannot be seen.

Put the printed lines into your values or your manifest, and apply them.";

    UNPARSED_PROGRAMS = "MDB582", Warning, "The server cannot parse routines, triggers or events",
    "The server keeps a stored program as it was typed, and mariadb-upgrade does not check it. If a later version reserves one of its \
names, as 12.3 does with `to_date`, each use fails. With a trigger, so does each write to its table. A logical backup is incomplete, \
and has the text of such a program only as a comment.

Put the name in backticks, drop the program, and create it again. A trigger must keep its definer, and a routine its grants.";

    NO_BACKUP_KNOWN = "MDB610", Warning, "No backup of the cluster is known",
    "No backup of `kubectl mariadb`, of mariadb-operator or of a CronJob in the namespace has succeeded. Backups by other means, such as \
Velero or a program outside of Kubernetes, cannot be seen. In `doctor`, this finding takes the place of MDB601.

Replicas and Galera members are no backup: they repeat a mistake within milliseconds.";

    BACKUP_OLD = "MDB611", Warning, "The last backup is old",
    "The newest known backup is older than two intervals of its schedule, or older than seven days if no schedule is active. A restore \
would lose everything since then, unless the binary logs have survived.

`kubectl mariadb backup show NAME` lists the schedules, and the result of their last runs.";

    SCHEDULE_FAILS = "MDB612", Warning, "A backup schedule fails",
    "The last Job of a CronJob of `backup schedule` has failed or is overdue, or a schedule is suspended. What clients have written \
since its last success may be lost with the cluster.

The log of the Job has the cause, such as a full PVC, or an object store that rejects the keys. The finding ends with the next Job that \
succeeds; `kubectl create job NAME --from cronjob/CRONJOB` starts one at once.";

    SCHEDULE_OUTDATED = "MDB614", Warning, "A backup schedule is outdated",
    "The CronJobs of `backup schedule` keep the script, the image and the list of servers with which they were created. An older script \
rounds `FLOAT` values, and misses schema changes during its dump. With another image or other servers, the Job may fail or miss the primary. Without the labels and \
annotations that you have chosen for helper pods, a policy may reject it. If it does not know the present memory limit, it may \
refuse a dump that fits, or fill a buffer pool that is too large and get the server OOMKilled.

`kubectl mariadb backup schedule NAME --refresh` renews all these, and keeps all other settings.";

    SCHEDULE_PARTIAL = "MDB615", Warning, "A backup schedule leaves something out",
    "The server had no known root password, so the Jobs log in with the account of the application. That account sees neither other \
databases nor accounts, and no backup has them.

Give root a password (MDB910), and repeat `backup schedule` with its options and `--password-from`.

The dumps of mariadb-operator round `FLOAT` values, have no position in the binary log, and with Galera no accounts. It deletes them \
by age, also when the newer ones are of an empty server. `backup schedule` with `--by cronjob` has none of these faults.";

    RESTORE_TEST_FAILS = "MDB616", Error, "The restore test of a schedule fails",
    "The Job of `backup schedule --verify-cron` could not load the newest backup into a temporary server, has found other tables than \
the backup records, or is overdue. Until a test passes, do not rely on that backup. `status` reports this as MDB612.

The log of the Job has the cause. After a damaged or incomplete backup, repeat `backup schedule` with its options and `--run-now`, which \
makes a backup and tests it. If the node has no room for the temporary server, add `--verify-size`.";
}
