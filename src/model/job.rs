//! Jobs, as the API server returns them.

use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobEnd {
    Succeeded,
    /// With the reason of Kubernetes.
    Failed(String),
}

impl JobEnd {
    /// `None`: it has not ended.
    #[must_use]
    pub fn of(job: &Value) -> Option<Self> {
        let conditions = job["status"]["conditions"].as_array()?;
        let mut true_conditions = conditions.iter().filter(|it| it["status"] == "True");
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
            .any(|it| it["uid"] == owner["metadata"]["uid"])
    })
}
