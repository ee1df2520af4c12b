//! Backup schedules: their Kubernetes objects, and whether they work.

pub mod address;
mod bucket;
mod cron_job;
mod encryption;
mod health;
mod login;
mod objects;
pub mod on_demand;
mod operator;
mod plan;
mod pool_room;
mod refresh;
mod request;
mod restore_test;
mod scripts;
pub mod source;
mod stored_login;
#[cfg(test)]
mod tests;

pub use cron_job::{cron_job_manifests, job_from_cron_job, job_without_retention};
pub(crate) use health::schedule_findings;
pub use health::{
    BackupSchedule, ScheduleState, describe_restore_proof, failed_job_finding, suspended_schedules,
};
pub use login::{RootAccess, ScheduleAccount, ServerAccess, uses_own_account};
pub use on_demand::manual_job_name;
pub use operator::operator_manifests;
pub(crate) use operator::{common_job_spec, existing_pvc_storage_spec};
pub use plan::{ScheduleManifests, SchedulePlan, plan_changes, plan_pvc};
pub use refresh::{OutdatedSchedule, plan_refresh};
pub(crate) use request::OWN_SERVICE_PREFIX;
pub use request::{
    CronOrNone, NewPvcSpec, RestoreTestRequest, S3BucketAccess, ScheduleEncryption, ScheduleError,
    ScheduleName, ScheduleRequest, ScheduleStorage, StorageAddress,
};
pub use scripts::script_files;
pub use stored_login::LoginRenewal;
pub(crate) use stored_login::denied_schedule_findings;
