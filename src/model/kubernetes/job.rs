//! Jobs, as the API server returns them.

use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    Succeeded,
    /// The Job failed, with the reason that Kubernetes gives.
    Failed(String),
}

impl JobOutcome {
    /// The outcome of a Job, or `None` if it has not finished.
    #[must_use]
    pub fn from_job(job: &Value) -> Option<Self> {
        let conditions = job["status"]["conditions"].as_array()?;
        let mut true_conditions = conditions
            .iter()
            .filter(|condition| condition["status"] == "True");
        true_conditions.find_map(|condition| match condition["type"].as_str()? {
            "Complete" => Some(Self::Succeeded),
            "Failed" => {
                let reason = condition["reason"].as_str().unwrap_or("no reason is given");
                Some(Self::Failed(reason.to_owned()))
            }
            _ => None,
        })
    }
}

#[must_use]
pub fn is_owned_by(object: &Value, owner: &Value) -> bool {
    let owners = object["metadata"]["ownerReferences"].as_array();
    owners.is_some_and(|owners| {
        owners
            .iter()
            .any(|reference| reference["uid"] == owner["metadata"]["uid"])
    })
}
