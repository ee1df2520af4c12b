//! The token with which the user accepts one specific loss of data.

use serde::{Deserialize, Serialize};

/// A value for `--accept-data-loss`. It names exactly which data may be lost, so it cannot approve
/// any other loss.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataLossToken(pub String);

impl DataLossToken {
    /// Joins several losses into one value for the command line.
    #[must_use]
    pub fn join<'a>(losses: impl IntoIterator<Item = &'a Self>) -> Self {
        Self(
            losses
                .into_iter()
                .map(|loss| loss.0.as_str())
                .collect::<Vec<_>>()
                .join("+"),
        )
    }

    /// The individual losses in this value.
    pub fn individual_losses(&self) -> impl Iterator<Item = &str> {
        self.0.split('+')
    }

    /// Whether both tokens name exactly the same losses, in any order. A token that names
    /// additional losses does not match, because it was issued for another state of the cluster.
    #[must_use]
    pub fn is_same_loss(&self, loss: &Self) -> bool {
        let is_subset = |one: &Self, other: &Self| {
            one.individual_losses().all(|part| {
                other
                    .individual_losses()
                    .any(|other_part| other_part == part)
            })
        };
        is_subset(self, loss) && is_subset(loss, self)
    }
}
