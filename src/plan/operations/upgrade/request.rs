//! The arguments of `upgrade`.

use serde::{Deserialize, Serialize};

use model::version::{Series, Version};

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
    /// Whether the previous image is to come back.
    pub is_undo: bool,
    /// What the journal knows about the last upgrade.
    pub last_change: Option<ImageChange>,
    /// Whether that upgrade has changed settings for its canary, which still have to be restored.
    pub has_settings_to_restore: bool,
}

/// The images of an upgrade, which the journal keeps so that it can be undone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageChange {
    pub from: String,
    pub to: String,
    pub from_series: Option<Series>,
    pub to_series: Option<Series>,
    /// Whether it has undone an earlier one.
    pub is_undo: bool,
}

impl UpgradeRequest {
    pub(crate) fn command_line_flags(&self) -> String {
        if self.is_undo {
            return " --undo".to_owned();
        }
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
