//! The findings of `password check`, and the accounts that have no password.

use diagnose::passwords::{login_findings, unchecked_logins};
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit::OPEN_ACCOUNTS;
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

pub(super) fn check_open_accounts(context: &AuditContext) -> Result<CheckOutcome, Why> {
    context.variables()?;
    let accounts = context.facts.open_accounts.required()?;
    let finding = (!accounts.is_empty()).then(|| {
        let finding = Finding::new(&OPEN_ACCOUNTS, "some accounts log in without a password").with_evidence("accounts", accounts.join(", "));
        let fix = "Give each a password with ALTER USER, after its clients and probes have it. Drop those that nothing uses.";
        AuditFinding::new(finding, fix)
    });
    Ok(CheckOutcome::from_findings(
        finding,
        "none is open without a password",
    ))
}
