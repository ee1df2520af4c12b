//! The confirmation that is required between showing a plan and applying it.

use model::failure::{Failure, FailureKind};

use crate::output::prompt::Confirmation;

/// Fails unless the user has answered yes.
pub fn ensure_confirmed(answer: Confirmation) -> Result<(), Failure> {
    match answer {
        Confirmation::Yes => Ok(()),
        Confirmation::No => Err(Failure::new(FailureKind::Declined, "nothing was changed")),
        Confirmation::NoTerminal => {
            let message = "confirmation requires a terminal; nothing was changed";
            Err(Failure::refused(message).with_hint("add -y to confirm"))
        }
    }
}
