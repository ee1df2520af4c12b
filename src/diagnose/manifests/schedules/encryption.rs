//! What the Jobs of a schedule need to encrypt.

use serde_json::{Value, json};

use model::backup::encryption::KEEP_KEY_NOTE;
use model::names::secret_key::SecretKey;

use super::bucket::add_rclone;
use super::objects::{extend_pod, job_variable, literal_env_variable};
use super::request::ScheduleEncryption;
use super::scripts::script_items;

impl ScheduleEncryption {
    /// The Secret with which an existing CronJob encrypts.
    #[must_use]
    pub fn key_of(cron_job: &Value) -> Option<SecretKey> {
        job_variable(cron_job, "KEY_SECRET")?.parse().ok()
    }

    pub(super) fn add_to(&self, pod: &mut Value, server_pod: Option<&Value>) {
        if pod["initContainers"].is_null() {
            add_rclone(pod, self.rclone_image.as_deref(), server_pod);
        }
        let SecretKey { name, key } = &self.key;
        let env = vec![
            literal_env_variable("KEY_SECRET", &self.key.to_string()),
            json!({"name": "ENCRYPTION_KEY", "valueFrom": {"secretKeyRef": {"name": name, "key": key}}}),
        ];
        extend_pod(pod, env, Vec::new(), Vec::new());
        // The pod does not start with the scripts of an earlier release, which would not encrypt.
        for volume in pod["volumes"]
            .as_array_mut()
            .into_iter()
            .flatten()
            .filter(|it| it["name"] == "backup-script")
        {
            volume["configMap"]["items"] = script_items();
        }
    }

    pub(super) fn note(&self) -> String {
        format!(
            "New dumps and binary logs are encrypted with {}; earlier ones stay as they are. {KEEP_KEY_NOTE}",
            self.key
        )
    }
}
