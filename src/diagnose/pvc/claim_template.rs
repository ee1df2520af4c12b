//! The commands that change the size in a claim template, which is immutable in a StatefulSet.

use serde::{Deserialize, Serialize};
use serde_json::json;

use model::cluster::snapshot::Snapshot;
use model::volumes::quantity::Quantity;

use crate::report::command::NextCommand;
use crate::volumes::data_volume::data_claim_template;

/// An entry of `spec.volumeClaimTemplates`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimTemplate {
    index: usize,
    name: String,
}

impl ClaimTemplate {
    /// The template that provides the data directory.
    #[must_use]
    pub fn for_data_directory(snapshot: &Snapshot) -> Option<Self> {
        let name = data_claim_template(snapshot)?.to_owned();
        let templates = &snapshot.target_workload().claim_template_names;
        let index = templates.iter().position(|template| *template == name)?;
        Some(Self { index, name })
    }

    /// Returns the commands that change the size in this claim template. They save the StatefulSet
    /// `set` to a file, patch a copy, and replace the StatefulSet by that copy while its pods keep
    /// running.
    ///
    /// The commands are safe to paste together: if one fails, it leaves an empty file, and
    /// `replace` then deletes nothing. The file names avoid `NAME.yaml`, which may be the user's
    /// own manifest.
    #[must_use]
    pub fn resize_commands(&self, set: &str, size: &Quantity) -> Vec<NextCommand> {
        let saved = format!("statefulset-{set}-before-{size}.yaml");
        let resized = format!("statefulset-{set}-with-{size}.yaml");

        let template = format!("/spec/volumeClaimTemplates/{}", self.index);
        let patch = json!([
            {"op": "test", "path": format!("{template}/metadata/name"), "value": self.name},
            {
                "op": "replace",
                "path": format!("{template}/spec/resources/requests/storage"),
                "value": size.to_string(),
            },
        ]);

        vec![
            NextCommand::kubectl_to_file(&format!("get statefulset {set} -o yaml"), &saved),
            NextCommand::kubectl_to_file(
                &format!("patch --local -f {saved} --type=json -p {patch} -o yaml"),
                &resized,
            ),
            NextCommand::kubectl(&format!("replace --force --cascade=orphan -f {resized}")),
        ]
    }
}
