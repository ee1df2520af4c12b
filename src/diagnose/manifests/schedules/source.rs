//! Where the CronJob of a schedule stores its backups, for the place `cronjob/NAME`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use model::backup::StoredBackupFile;
use model::backup::earlier_data::EarlierData;
use model::backup::place::{BackupLocation, BucketSettings, BucketSettingsSource};
use model::names::secret_key::SecretKey;
use model::schedules::STORAGE_ANNOTATION;

use super::bucket::{CA_VOLUME, ENDPOINT_VARIABLE, KEY_VARIABLES, REGION_VARIABLE};
use super::objects::job_variable;
use crate::manifests::helper::variables::array_items;

#[derive(Debug)]
pub struct ScheduledBackups {
    pub folder: BackupLocation,
    pub bucket_settings: BucketSettings,
    schedule: String,
    /// The cluster, as `NAMESPACE/NAME`.
    cluster: String,
}

#[derive(Debug)]
pub struct NewestScheduledBackup {
    pub location: BackupLocation,
    /// The last backup that this one does not replace.
    pub earlier_data: Option<(BackupLocation, EarlierData)>,
}

impl ScheduledBackups {
    /// Returns `None` if `backup schedule` did not create the CronJob.
    #[must_use]
    pub fn from_cron_job(cron_job: &Value) -> Option<Self> {
        let metadata = &cron_job["metadata"];
        let storage = metadata["annotations"][STORAGE_ANNOTATION].as_str()?;
        let mut folder = BackupLocation::parse(storage.into()).ok()?;
        match &mut folder {
            BackupLocation::Bucket { bucket, .. } => {
                let name = metadata["name"].as_str()?.to_owned();
                bucket.configured_by = Some(BucketSettingsSource::CronJob(name));
            }
            BackupLocation::Pvc(_) => {}
            BackupLocation::Local(_) | BackupLocation::Snapshot(_) => return None,
        }

        let namespace = metadata["namespace"].as_str()?;
        Some(Self {
            folder,
            bucket_settings: read_bucket_settings(cron_job),
            schedule: job_variable(cron_job, "SCHEDULE")?.to_owned(),
            cluster: format!("{namespace}/{}", job_variable(cron_job, "CLUSTER")?),
        })
    }

    /// Whether this schedule has made the file, and of this cluster.
    #[must_use]
    pub fn has_made(&self, file: &StoredBackupFile) -> bool {
        let schedule = file.name.rsplit_once('-').map(|(schedule, _)| schedule);
        let description = file.description.as_ref();
        schedule == Some(self.schedule.as_str())
            && description.is_some_and(|it| it.describe_cluster() == self.cluster)
    }

    /// The newest backup of this schedule among `files` that is not after `until`.
    #[must_use]
    pub fn newest_backup(
        &self,
        files: &[StoredBackupFile],
        until: Option<Timestamp>,
    ) -> Option<NewestScheduledBackup> {
        let mut backups: BTreeMap<_, _> = files
            .iter()
            .filter(|file| self.has_made(file))
            .filter_map(|file| Some((&file.name, file.description.as_ref()?)))
            .filter(|(_, backup)| until.is_none_or(|until| backup.as_of() <= until))
            .collect();
        let (name, newest) = backups.pop_last()?;
        let earlier_data = backups.into_iter().rev().find_map(|(name, older)| {
            EarlierData::find(older, newest).map(|why| (self.folder.join(name), why))
        });
        Some(NewestScheduledBackup {
            location: self.folder.join(name),
            earlier_data,
        })
    }
}

fn read_bucket_settings(cron_job: &Value) -> BucketSettings {
    let pod = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    let secret_key = |name: &Value, key: &Value| -> Option<SecretKey> {
        format!("secret/{}:{}", name.as_str()?, key.as_str()?)
            .parse()
            .ok()
    };

    let literals = [
        (ENDPOINT_VARIABLE, "AWS_ENDPOINT_URL_S3"),
        (REGION_VARIABLE, "AWS_REGION"),
    ]
    .into_iter()
    .filter_map(|(of_rclone, name)| Some((name, job_variable(cron_job, of_rclone)?.to_owned())));
    let keys = KEY_VARIABLES.into_iter().filter_map(|(of_rclone, name)| {
        let variable =
            array_items(&pod["containers"][0]["env"]).find(|it| it["name"] == of_rclone)?;
        let source = &variable["valueFrom"]["secretKeyRef"];
        Some((name, secret_key(&source["name"], &source["key"])?))
    });
    let authority = array_items(&pod["volumes"]).find(|it| it["name"] == CA_VOLUME);

    BucketSettings {
        env_variables: literals.collect(),
        env_variables_from_secrets: keys.collect(),
        ca_secret: authority.and_then(|it| {
            secret_key(
                &it["secret"]["secretName"],
                &it["secret"]["items"][0]["key"],
            )
        }),
    }
}
