//! Keeps an unfinished restore, and its abort, away from data for which it was not confirmed.

use super::journal::Operation;
use crate::decide::data_volume::{DataVolume, may_have_data_from, mounted_claims};
use crate::decide::finding::Verb;
use crate::decide::goal::Goal;
use crate::decide::refusal::Refusal;
use crate::decide::rules::operations::CHANGED_OUTSIDE;
use crate::model::cluster::snapshot::Snapshot;

impl Operation {
    /// The refusal if no member is on a volume on which the restore began. It may start over on new
    /// volumes that replace lost ones.
    pub(super) fn other_volume_refusal(&self, snapshot: &Snapshot) -> Option<Refusal> {
        let (original, range) = (&self.memo.data_volumes, self.memo.original_ordinal_range);
        original.first()?;
        let present = DataVolume::of_members(snapshot, range)?;
        let (set, claims) = (
            snapshot.target_workload(),
            snapshot
                .objects
                .claims
                .known()
                .map_or(&[][..], Vec::as_slice),
        );
        let is_original = |volume: &DataVolume| original.iter().any(|it| it.is_same(volume));

        // Without a server, the path of the data directory is a guess.
        let may_be_original = snapshot.servers_by_member().next().is_none()
            && mounted_claims(set, range, claims)
                .iter()
                .any(|claim| original.iter().any(|it| it.is_bound_to(claim)));
        let keeps_claim = |volume: &DataVolume| {
            original
                .iter()
                .any(|it| it.claim_name() == volume.claim_name())
        };
        let is_lost = present.iter().all(keeps_claim)
            && !may_have_data_from(set, range, claims, self.started_at);
        let can_start_over = self.goal == Goal::PhysicalRestore || self.can_abort();
        if present.iter().any(is_original) || may_be_original || is_lost && can_start_over {
            return None;
        }

        let [before, now] = [original, &present]
            .map(|it| Vec::from_iter(it.iter().map(ToString::to_string)).join(", "));
        let name = &snapshot.target.name;
        let summary = format!("the restore began on {before}, but {name} is now on {now}");
        let advice =
            "to resume or abort it, put the former volume back; to keep the present data, give up";
        Some(
            Refusal::new(&CHANGED_OUTSIDE, summary)
                .with_evidence([advice.to_owned()])
                .suggest(Verb::GiveUp, name),
        )
    }
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;

    use super::*;
    use crate::decide::operation::lifecycle::intent::Intent;
    use crate::decide::operation::testing::begin_test_operation;
    use crate::model::fact::Fact;
    use crate::model::kubernetes::Claim;
    use crate::model::testing::{bound_claim, healthy_galera, noon};

    /// The PVCs are newer than the operation. The volume `own` was provisioned for its PVC.
    fn on_volumes(volumes: [&str; 3]) -> Snapshot {
        let mut snapshot = healthy_galera();
        let claims = (0..).zip(volumes).map(|(ordinal, volume)| Claim {
            uid: "own".to_owned(),
            unconfirmed_since: Some(noon() + 1.hours()),
            volume_name: Some(volume.to_owned()),
            ..bound_claim(ordinal)
        });
        snapshot.objects.claims = Fact::Known(claims.collect());
        snapshot
    }

    #[test]
    fn only_volumes_that_may_all_have_other_data_are_refused() {
        let before = on_volumes(["a", "b", "c"]);
        let mut operation = begin_test_operation(&Intent::Stop, &healthy_galera()).into_operation();
        operation.memo.data_volumes =
            DataVolume::of_members(&before, before.ordinal_range()).unwrap();
        let is_refused = |volumes| {
            operation
                .other_volume_refusal(&on_volumes(volumes))
                .is_some()
        };

        assert!(!is_refused(["x", "a", "z"]));
        assert!(!is_refused(["own"; 3]));
        assert!(is_refused(["x", "y", "z"]));
        assert!(is_refused(["x", "own", "own"]));
    }
}
