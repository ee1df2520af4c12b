//! What the commands share that read volumes through helper pods, after a confirmation.

use execute::{Consent, RunMode};

use crate::flags::write::DryRun;
use crate::output::Printer;
use crate::output::prompt::{Confirmation, Prompter};

/// Asks the user whether the planned helper pods may be created. With `--yes`, consent is given
/// without asking.
pub async fn ask_to_create_helpers(
    prompter: &mut Prompter,
    printer: &mut Printer,
    has_yes_flag: bool,
) -> Consent {
    if has_yes_flag {
        return Consent::Given;
    }

    match prompter.confirm("Create these helper pods?", printer).await {
        Confirmation::Yes => Consent::Given,
        Confirmation::No => Consent::Declined,
        Confirmation::NoTerminal => Consent::NoTerminal,
    }
}

pub const fn run_mode_from_dry_run(dry_run: DryRun) -> RunMode {
    match dry_run {
        DryRun::None => RunMode::Execute,
        DryRun::Client => RunMode::ClientDryRun,
        DryRun::Server => RunMode::ServerDryRun,
    }
}
