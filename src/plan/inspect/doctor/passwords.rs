//! The findings of `password check`.

use diagnose::passwords::{login_findings, unchecked_logins};
use diagnose::report::check::CheckOutcome;
use model::fact::Why;

use super::context::AuditContext;

pub(super) fn check_passwords(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let checked = &context.facts.credentials;
    let findings = login_findings(context.snapshot, checked);
    if findings.is_empty()
        && let Some(gap) = unchecked_logins(context.snapshot, checked)
            .into_iter()
            .next()
    {
        return Err(gap.why);
    }
    let note = if checked.declares_password() {
        "the declared passwords are accepted"
    } else {
        "the pods declare no password"
    };
    Ok(CheckOutcome::from_findings(
        findings.into_iter().map(Into::into),
        note,
    ))
}
