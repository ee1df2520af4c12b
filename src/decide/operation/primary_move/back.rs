//! The way back of a switchover: the old primary is made writable again, as long as the new one was not promoted.

use crate::decide::operation::action::{Action, PrimaryMove};
use crate::decide::operation::formation::server;
use crate::decide::operation::plan::Begun;
use crate::decide::operation::plan::Step;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::{Following, asked, following, is_writable, noted};

impl PrimaryMove {
    /// The remaining steps when the operation is aborted.
    ///
    /// # Errors
    /// What is waited for.
    pub fn taken_back(&self, seen: &Snapshot, begun: &[Begun]) -> Result<Vec<Step>, String> {
        if !self.has_begun(begun) {
            return Ok(Vec::new());
        }
        // It may have been promoted by hand meanwhile.
        if self.promoting || self.is_promoted(seen) {
            return self.ended(seen);
        }
        // The old primary was not changed: so far, the failover has only moved the clients.
        if server(seen, self.from).is_none() && !self.may_be_read_only(begun) {
            return Ok(self.reversed().lead(seen)?.into_iter().collect());
        }
        self.given_back(seen)
    }

    /// The same in the opposite direction.
    #[must_use]
    pub fn reversed(&self) -> Self {
        Self {
            from: self.to,
            to: self.from,
            ..self.clone()
        }
    }

    /// Whether the old primary may have been made read-only.
    fn may_be_read_only(&self, begun: &[Begun]) -> bool {
        begun
            .iter()
            .any(|step| step.act == Action::MakeReadOnly { ordinal: self.from })
    }

    /// The old primary has every transaction: it is made writable before anything else, whatever state the others are in.
    fn given_back(&self, seen: &Snapshot) -> Result<Vec<Step>, String> {
        let old = asked(seen, self.from)?;
        self.may_be_writable(seen, self.from)?;
        let back = self.reversed();
        let lead = back.lead(seen);
        let mut steps: Vec<Step> = lead.iter().flatten().cloned().collect();
        if is_writable(old) {
            lead?;
        } else {
            // Also while the Services cannot be read: they may still select this server.
            steps.push(self.promote(seen, self.from));
        }
        let others = seen
            .expected()
            .map(|(ordinal, _)| ordinal)
            .filter(|ordinal| *ordinal != self.from);
        let strays = |ordinal: &Ordinal| {
            server(seen, *ordinal).is_some()
                && following(seen, *ordinal, self.from) == Following::No
        };
        let follows: Vec<Ordinal> = others.filter(strays).collect();
        if !follows.is_empty() {
            steps.push(back.follow(seen, follows));
        }
        steps.push(noted(seen, self.from, self.to));
        Ok(steps)
    }

    /// What makes the old primary writable again after a time-out. Empty: it is writable, or must not be.
    #[must_use]
    pub fn called_off(&self, seen: &Snapshot, begun: &[Begun]) -> Vec<Step> {
        if !self.has_begun(begun)
            || self.promoting
            || self.may_be_writable(seen, self.from).is_err()
        {
            return Vec::new();
        }
        match server(seen, self.from) {
            Some(old) if !old.read_only => Vec::new(),
            None if self.may_be_read_only(begun) => vec![self.promote(seen, self.from)],
            None => Vec::new(),
            Some(_) => {
                let steps = self.given_back(seen).unwrap_or_default();
                steps
                    .into_iter()
                    .filter(|step| matches!(step.act, Action::Lead { .. } | Action::Promote { .. }))
                    .collect()
            }
        }
    }

    /// The warning when the command ends while neither of the two servers was seen writable.
    #[must_use]
    pub fn closed(&self, seen: &Snapshot, begun: &[Begun]) -> Option<String> {
        let (old, new) = (seen.pod_name(self.from), seen.pod_name(self.to));
        if self.promoting && !self.is_promoted(seen) {
            return Some(format!(
                "{new} was not seen to be writable: no client can write until `operation resume` has promoted it"
            ));
        }
        let closed = !self.called_off(seen, begun).is_empty();
        closed.then(|| {
            format!("{old} was not seen to be writable again: no client can write until `operation abort` has made it writable")
        })
    }

    /// Whether anything but the journal was changed.
    fn has_begun(&self, begun: &[Begun]) -> bool {
        let changes = |act: &Action| match act {
            Action::MakeReadOnly { ordinal } | Action::Promote { ordinal, .. } => {
                *ordinal == self.from || *ordinal == self.to
            }
            Action::Follow { .. } | Action::Lead { .. } => true,
            _ => false,
        };
        begun.iter().any(|step| changes(&step.act))
    }
}
