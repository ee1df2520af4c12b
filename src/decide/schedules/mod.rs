//! Schedules of backups: their objects, and whether they work.

mod cron_job;
mod health;
mod login;
pub mod on_demand;
mod operator;
mod plan;
mod request;

pub use cron_job::{cron_job_manifests, job_from_cron_job};
pub use health::{Schedule, ScheduleState};
pub use on_demand::manual_job_name;
pub use operator::{claim_storage, job_spec_for, operator_manifests};
pub use plan::{
    ObjectChange, ScheduleManifests, SchedulePlan, object_reference, plan_changes, plan_claim,
    update_operations,
};
pub use request::{
    BucketAccess, LogSchedule, NewClaim, ScheduleError, ScheduleName, ScheduleRequest,
    ScheduleStorage, StorageAddress,
};
