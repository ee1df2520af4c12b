//! Compares what a failover would lose now with what the user has accepted.

use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::ErrantRange;

use super::election::incomparable_replicas;
use crate::engine::decision::action::PrimaryMove;

/// The token for transactions that the replica `pod` has received, and the new primary lacks.
pub(super) fn range_token(pod: &str, gtids: &ErrantRange) -> DataLossToken {
    DataLossToken(format!(
        "{pod}:{}-{}-{}..{}",
        gtids.domain, gtids.server, gtids.first_sequence, gtids.last_sequence
    ))
}

/// The reverse of [`range_token`]. The journal stores only the tokens.
fn parse_range_token(pod: &str, token: &DataLossToken) -> Option<ErrantRange> {
    let range = token.0.strip_prefix(pod)?.strip_prefix(':')?;
    let (domain, rest) = range.split_once('-')?;
    let (server, sequences) = rest.split_once('-')?;
    let (first, last) = sequences.split_once("..")?;
    Some(ErrantRange {
        domain: domain.parse().ok()?,
        server: server.parse().ok()?,
        first_sequence: first.parse().ok()?,
        last_sequence: last.parse().ok()?,
    })
}

/// The losses that the user has accepted for a failover.
#[derive(Clone, Copy)]
pub struct AcceptedLosses<'a> {
    pub snapshot: &'a Snapshot,
    pub primary_move: &'a PrimaryMove,
    pub tokens: &'a [DataLossToken],
}

impl AcceptedLosses<'_> {
    /// Whether `replica` still cannot be compared, and the user has given up whatever it has.
    #[must_use]
    pub fn is_given_up(self, replica: Ordinal) -> bool {
        let pod = self.snapshot.pod_name(replica);
        let has_range = |token| parse_range_token(&pod, token).is_some();
        // A member that has never started needs no token.
        let was_unread = self
            .tokens
            .contains(&DataLossToken(format!("{pod}:unread")))
            || !self.tokens.iter().any(has_range);

        was_unread
            && (self.primary_move.replicas_with_accepted_loss).contains(&replica)
            && incomparable_replicas(self.snapshot, self.primary_move.from)
                .any(|(other, _)| other == replica)
    }

    /// Whether the user has accepted the loss of all of `gtids`, which `replica` has received.
    #[must_use]
    pub fn covers(self, replica: Ordinal, gtids: &ErrantRange) -> bool {
        let pod = self.snapshot.pod_name(replica);
        let mut ranges = (self.tokens.iter()).filter_map(|token| parse_range_token(&pod, token));
        self.is_given_up(replica)
            || ranges.any(|accepted| {
                (accepted.domain, accepted.server) == (gtids.domain, gtids.server)
                    && accepted.first_sequence <= gtids.first_sequence
                    && gtids.last_sequence <= accepted.last_sequence
            })
    }
}
