//! `MDB6xx`: backups, as mariadb-operator reports them. No backup file is read.

rules! {
    NO_BACKUPS = "MDB601", Info, "The operator makes no backups of this cluster",
    "No `Backup` and no `PhysicalBackup` object names this cluster. Backups may be made by other means, which this plugin cannot see.

Without a backup a dropped table or a lost volume of all members is final: replicas and cluster members copy mistakes within milliseconds.";

    FAILED = "MDB602", Warning, "The newest run of a backup has failed",
    "The newest finished job of this backup ended with an error. The logs of its pods show the reason, as long as they exist; usual causes \
are a wrong credential or address of the object store, a full volume, a timeout, or no replica that can be copied.

The age of the last good backup is shown. Correct the cause, then run the backup once.";

    FAILED_SHOWN_COMPLETE = "MDB603", Warning, "A failed backup is shown as complete",
    "The condition Complete of this backup is True, and its reason or its newest job says that it failed: mariadb-operator up to 26.6 sets \
Complete also for jobs that have failed. Alerts and pipelines that wait for Complete take it for a success, and so does the operator \
itself: a restore from it, or a new replica, cannot succeed.";

    LATE = "MDB604", Warning, "A scheduled backup is late",
    "The last success of this scheduled backup is older than two of its intervals, or it has never succeeded. The operator skips a \
scheduled backup without any message while the cluster is suspended, updating, switching over, resizing or recovering, and up to 26.4 a \
failed job could stop the schedule for good (43 days have been reported).

Check its newest job, and whether the operator is in one of these states.";

    WAITS_FOR_READY = "MDB605", Warning, "A backup waits because the cluster is not Ready for the operator",
    "The backup was requested and has not started: its condition says that the MariaDB is not ready. It starts by itself some seconds \
after Ready is True. Ready is also False for as long as a rollout is paused half way.";

    ARCHIVE_AHEAD = "MDB606", Warning, "The operator's binary log archive belongs to an earlier history",
    "The archive ends with a transaction that the primary has not reached: the binary logs began anew, for example after \
`restore --method physical`. mariadb-operator skips every log whose number it has archived before, and reports no error. Recent changes are \
not in the archive, and later it mixes two histories. This finding ends when the primary passes that transaction, but the fault remains.

Begin a new archive. Create a `PointInTimeRecovery` object with an empty prefix, name it in `spec.pointInTimeRecoveryRef`, remove \
`status.pointInTimeRecovery` from the `MariaDB` object (`kubectl edit --subresource=status`), and make a new physical backup. Keep the old \
archive for times before the restore.";
}
