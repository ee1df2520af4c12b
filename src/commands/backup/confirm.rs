//! The question between a plan and its changes.

use crate::failure::{Failure, Kind};
use crate::output::prompt::Confirmation;

/// Turns the answer of the user into the end of the command, unless it is yes.
pub(super) fn ensure_confirmed(answer: Confirmation) -> Result<(), Failure> {
    match answer {
        Confirmation::Yes => Ok(()),
        Confirmation::No => Err(Failure::new(Kind::Declined, "nothing was changed")),
        Confirmation::NoTerminal => {
            let message = "confirmation requires a terminal; nothing was changed";
            Err(Failure::new(Kind::Refused, message).hint("add -y to confirm"))
        }
    }
}
