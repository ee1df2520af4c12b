//! What the journal keeps of an upgrade that has ended, and what the next one takes over from it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use model::names::Ordinal;

use super::{ImageChange, Upgrade};
use crate::engine::decision::memo::Memo;

/// Empty for any other operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeRecord {
    /// The original update strategy of mariadb-operator, to be restored when the rollout completes.
    /// Set only for an upgrade that paused at a partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "strategy")]
    pub update_strategy_to_restore: Option<String>,
    /// Whether the StatefulSet originally had no `updateStrategy.rollingUpdate`. Set only for an
    /// upgrade that paused at a partition, in a cluster without an operator.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "noRollingUpdate")]
    pub lacked_rolling_update_field: bool,
    /// Whether an upgrade has left the Galera recovery of mariadb-operator disabled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_disabled_operator_recovery: bool,
    /// The members that an upgrade has left as the preferred donors.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub preferred_donors: BTreeSet<Ordinal>,
    /// For an upgrade that has set an image, and was not reverted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_change: Option<ImageChange>,
}

impl UpgradeRecord {
    /// Whether the upgrade has left settings that the next one has to restore.
    pub(crate) fn has_settings_to_restore(&self) -> bool {
        self.update_strategy_to_restore.is_some()
            || self.lacked_rolling_update_field
            || self.has_disabled_operator_recovery
            || !self.preferred_donors.is_empty()
    }
}

impl Upgrade {
    /// Without the change of the image, which only the started steps show.
    pub(crate) fn record(&self, memo: &Memo, is_done: bool, is_replaced: bool) -> UpgradeRecord {
        let is_paused = self.to.partition > 0 || is_replaced || (self.is_undo && !is_done);
        let mut record = UpgradeRecord {
            has_disabled_operator_recovery: self.has_disabled_operator_recovery,
            preferred_donors: self.preferred_donors.clone(),
            ..UpgradeRecord::default()
        };
        if is_paused {
            record.lacked_rolling_update_field = memo.original_spec_details.omits_rolling_update;
            record.update_strategy_to_restore = self.original_operator_update_strategy.clone();
        }
        record
    }

    /// Takes over the settings that a paused upgrade has left changed, or an unfinished one that
    /// this one replaces.
    pub(crate) fn inherit_settings(&mut self, paused: &UpgradeRecord, replaced: Option<&Self>) {
        self.has_disabled_operator_recovery = paused.has_disabled_operator_recovery
            || replaced.is_some_and(|replaced| replaced.has_disabled_operator_recovery);
        let donors = replaced.map_or(&paused.preferred_donors, |replaced| {
            &replaced.preferred_donors
        });
        // Only the option files show what is left of them, and the step reads those.
        self.preferred_donors = possibly_preferred(donors);

        let strategy = replaced
            .and_then(|replaced| replaced.original_operator_update_strategy.clone())
            .or_else(|| paused.update_strategy_to_restore.clone());
        if strategy.is_some() {
            if self.to.partition == 0 {
                self.to.operator_update_strategy.clone_from(&strategy);
            }
            self.original_operator_update_strategy = strategy;
        }
    }
}

/// Stands for donors that may be set or not. A preference has at least two, so this equals neither a
/// wanted one nor none, and a step follows in any case.
pub(super) fn possibly_preferred(donors: &BTreeSet<Ordinal>) -> BTreeSet<Ordinal> {
    donors.iter().copied().take(1).collect()
}

/// The first of `changes`, which are the latest first, each with whether it was completed. If it has
/// followed changes that were not, it begins where the first of them began.
pub(crate) fn merge_image_changes(
    mut changes: impl Iterator<Item = (ImageChange, bool)>,
) -> Option<ImageChange> {
    let (mut last, _) = changes.next()?;
    for (earlier, was_completed) in changes {
        if was_completed || earlier.is_undo || earlier.to != last.from {
            break;
        }
        (last.from, last.from_series) = (earlier.from, earlier.from_series);
    }
    Some(last)
}
