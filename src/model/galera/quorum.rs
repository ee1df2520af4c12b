//! Quorum arithmetic of Galera: a component stays Primary if and only if `weight(present) > ½ ·
//! (weight(last view) − weight(left gracefully))`. The weight of a member is its `pc.weight`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::names::Ordinal;

/// The votes of one Primary view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    total_weight: u32,
    weights_by_member: BTreeMap<Ordinal, u32>,
}

impl Quorum {
    /// Creates the quorum of a Galera view from its weights. `total_weight` is
    /// `wsrep_cluster_weight`, which counts every member. `weights_by_member` has the `pc.weight`
    /// of each member that responds. The difference belongs to arbitrators, joiners and members
    /// that do not respond.
    #[must_use]
    pub fn new(total_weight: u32, weights_by_member: BTreeMap<Ordinal, u32>) -> Self {
        let known_weight: u32 = weights_by_member.values().sum();
        Self {
            total_weight: total_weight.max(known_weight),
            weights_by_member,
        }
    }

    #[must_use]
    pub const fn total_weight(&self) -> u32 {
        self.total_weight
    }

    /// The weight of the members that do not respond, including arbitrators and joiners.
    #[must_use]
    pub fn unresponsive_members_weight(&self) -> u32 {
        self.total_weight - self.weights_by_member.values().sum::<u32>()
    }

    /// Whether the cluster keeps its quorum if all `lost` members disappear at once, without a
    /// graceful shutdown.
    ///
    /// Use this for members that are killed or partitioned. Use it also for members that are
    /// stopped together, because simultaneous graceful shutdowns may fail. A member whose weight is
    /// unknown is assumed to have all of [`Self::unresponsive_members_weight`].
    #[must_use]
    pub fn survives_loss(&self, lost: impl IntoIterator<Item = Ordinal>) -> bool {
        self.has_majority(self.combined_weight(lost), 0)
    }

    /// Whether the cluster keeps its quorum if only the member `leaving` shuts down, and does so
    /// gracefully.
    #[must_use]
    pub fn survives_graceful_leave(&self, leaving: Ordinal) -> bool {
        let leaving_weight = self.combined_weight([leaving]);
        self.has_majority(leaving_weight, leaving_weight)
    }

    /// The votes after the graceful shutdown of one member.
    #[must_use]
    pub fn without_member(&self, leaving: Ordinal) -> Self {
        let mut weights_by_member = self.weights_by_member.clone();
        weights_by_member.remove(&leaving);
        Self {
            total_weight: self.total_weight - self.combined_weight([leaving]),
            weights_by_member,
        }
    }

    /// The votes after one more member has joined, with the default weight.
    #[must_use]
    pub fn with_member(&self, joined: Ordinal) -> Self {
        let mut weights_by_member = self.weights_by_member.clone();
        weights_by_member.insert(joined, 1);
        Self {
            total_weight: self.total_weight + 1,
            weights_by_member,
        }
    }

    /// How many members can fail at once without the cluster losing its quorum. This assumes the
    /// worst case, both for which members fail and for the weights of members that do not respond.
    #[must_use]
    pub fn tolerated_failures(&self) -> usize {
        let mut weights: Vec<u32> = self
            .weights_by_member
            .values()
            .copied()
            .chain([self.unresponsive_members_weight()])
            .collect();
        weights.sort_unstable_by_key(|weight| Reverse(*weight));

        (1..=self.weights_by_member.len())
            .take_while(|count| self.has_majority(weights[..*count].iter().sum(), 0))
            .count()
    }

    fn combined_weight(&self, members: impl IntoIterator<Item = Ordinal>) -> u32 {
        let mut known_weight = 0;
        let mut unknown = 0;
        for member in members {
            match self.weights_by_member.get(&member) {
                Some(weight) => known_weight += weight,
                None => unknown = self.unresponsive_members_weight(),
            }
        }
        known_weight + unknown
    }

    /// Whether the remaining members stay Primary. `absent_weight` counts all members that are
    /// gone, and `graceful_weight` those among them that shut down gracefully.
    const fn has_majority(&self, absent_weight: u32, graceful_weight: u32) -> bool {
        2 * (self.total_weight - absent_weight) as u64
            > (self.total_weight - graceful_weight) as u64
    }
}

#[cfg(test)]
mod tests;
