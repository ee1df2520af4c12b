//! The numbers with which a command reports its steps. They only grow, whatever becomes of the plan.

use crate::engine::decision::Step;

/// Counts the steps of one command. A step has the number with which the confirmed plan showed it,
/// plus one for each earlier step that was unforeseen or repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepCounter {
    last_number: usize,
    /// How many steps of the confirmed plan were begun or skipped.
    passed_count: usize,
}

/// The place of a step among those of its command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepNumber {
    pub number: usize,
    pub total: usize,
    /// Whether the user has read this step in the confirmed plan.
    pub is_planned: bool,
}

impl StepCounter {
    /// Begins to count the steps of a plan that follows the step `last_number`.
    #[must_use]
    pub const fn after(last_number: usize) -> Self {
        Self {
            last_number,
            passed_count: 0,
        }
    }

    #[must_use]
    pub const fn last_number(self) -> usize {
        self.last_number
    }

    /// Counts `step`, which the current plan follows with `later_count` more steps.
    pub fn count(&mut self, confirmed: &[Step], step: &Step, later_count: usize) -> StepNumber {
        let is_same = |other: &Step| other.id == step.id;
        let ahead = confirmed.get(self.passed_count..).unwrap_or_default();
        let advance = ahead.iter().position(is_same).map_or(0, |index| index + 1);
        self.passed_count += advance;
        self.last_number += advance.max(1);

        StepNumber {
            number: self.last_number,
            total: self.last_number + later_count.max(ahead.len() - advance),
            is_planned: confirmed.iter().any(is_same),
        }
    }
}

#[cfg(test)]
mod tests;
