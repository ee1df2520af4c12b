//! `MDB6xx`: backups, as mariadb-operator reports them. No backup file is read.

rules! {
    NO_BACKUPS = "MDB601", Info, "The operator makes no backups of this cluster",
    "No `Backup` or `PhysicalBackup` object names this cluster. Replicas and Galera members are no \
substitute: they copy a mistake at once.

`kubectl mariadb backup show NAME` also finds CronJobs and the backups of `backup create`. If \
there are none, create a schedule with `backup schedule`.";

    FAILED = "MDB602", Warning, "The newest run of a backup has failed",
    "The newest Job of this backup has failed. Usual causes: wrong credentials or address of the \
object store, a full volume, a timeout, or no replica to copy.

Read the log of the Job's pod, and correct the cause. Then run it again with `kubectl mariadb \
backup create NAME --to backup/BACKUP` (or `physicalbackup/BACKUP`).";

    FAILED_SHOWN_COMPLETE = "MDB603", Warning, "A failed backup is shown as complete",
    "mariadb-operator up to 26.6 sets the condition Complete even after a Job has failed. Alerts \
and pipelines that wait for it see a success, but this run cannot be restored.

Correct the failure and run the backup again (MDB602). In scripts, use `kubectl mariadb backup \
show NAME`, which exits with 3 after a failure.";

    LATE = "MDB604", Warning, "A scheduled backup is late",
    "This schedule has not succeeded for more than two intervals. The operator silently skips \
backups while the cluster is suspended, updating, switching over, resizing or recovering. Up to \
26.4, one failed Job can also stop the schedule.

Check `kubectl mariadb backup show NAME` and the other findings. Make a backup now with `kubectl \
mariadb backup create NAME`.";

    WAITS_FOR_READY = "MDB605", Warning, "A backup waits because the cluster is not Ready for the operator",
    "The operator starts this backup only when the `MariaDB` object is Ready. It is not Ready \
while a rollout is held halfway, for example.

Follow the other findings; the backup then starts by itself. `kubectl mariadb backup create NAME` \
makes one without the operator.";

    ARCHIVE_AHEAD = "MDB606", Warning, "The operator's binary log archive belongs to an earlier history",
    "The binary logs began anew, for example after `restore --method physical`. The operator \
silently skips logs whose numbers it has archived before, so recent changes are not archived. The \
fault remains even when this finding disappears.

Begin a new archive: create a `PointInTimeRecovery` object with an unused prefix, and name it in \
`spec.pointInTimeRecoveryRef`. Remove `status.pointInTimeRecovery` from the `MariaDB` object \
(`kubectl edit --subresource=status`), and make a new physical backup. Keep the old archive for \
times before the restore.";
}
