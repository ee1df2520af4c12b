//! The arguments of `upgrade`.

use model::version::Version;

/// What the user requests with `upgrade`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpgradeRequest {
    /// The image to upgrade to. `None` uses the image in the pod template.
    pub image: Option<String>,
    /// The lowest ordinal that gets the new image. `None`: all pods get it.
    pub partition: Option<u32>,
    /// Whether a long-term series may be skipped.
    pub allows_lts_skip: bool,
    /// The newest version of an unfinished upgrade that this one replaces.
    pub attempted_version: Option<Version>,
}

impl UpgradeRequest {
    pub(crate) fn command_line_flags(&self) -> String {
        let image = self
            .image
            .as_ref()
            .map_or_else(String::new, |image| format!(" --image {image}"));
        let partition = self
            .partition
            .map_or_else(String::new, |partition| format!(" --partition {partition}"));
        let lts_flag = if self.allows_lts_skip {
            " --allow-lts-skip"
        } else {
            ""
        };

        format!("{image}{partition}{lts_flag}")
    }
}
