//! The application's account after a restore. On an empty server, mariadb-operator creates it hours
//! late, so it may come from the backup, with an earlier password.

use model::fact::Why;
use model::names::Ordinal;
use model::passwords::account::{LoginOutcome, ServerAccount};
use model::passwords::{CheckedCredential, CredentialRole};

#[derive(Debug, PartialEq, Eq)]
pub enum RestoredLogin {
    /// No client could use the account before the restore, so a reset locks none out.
    NeedsPassword,
    /// The server had another password before. Only the owner knows which one is right.
    Rejected,
    /// The account is locked, for example. That may be intended.
    Restricted(LoginOutcome),
    Unchecked(Why),
    /// Other members accept the login. These do not, or could not be asked.
    UnconfirmedOn(Vec<Ordinal>),
}

/// `None` if there is nothing to do. `is_created` tells whether the restore has created an account.
#[must_use]
pub fn judge_restored_login(
    checked: &CheckedCredential,
    is_created: impl Fn(&ServerAccount) -> bool,
) -> Option<RestoredLogin> {
    use LoginOutcome::{Accepted, AccountWithoutPassword, NoAccount, WrongPassword};

    if checked.credential.role != CredentialRole::Application {
        return None;
    }
    let results = checked
        .members
        .values()
        .map(|it| it.accounts.required().and(it.declared.required().copied()));
    let outcomes = Vec::from_iter(results.clone().flatten());
    let Some(&first) = outcomes.first() else {
        let why = results.into_iter().find_map(Result::err);
        return Some(RestoredLogin::Unchecked(why.unwrap_or_else(|| {
            Why::NotRunning("no server responds".to_owned())
        })));
    };

    let is_accepted = outcomes.contains(&Accepted);
    let is_new = |it: &&ServerAccount| it.is_placeholder() || is_created(it) && !it.is_locked;
    let accounts = checked.accounts();
    // A backup from the middle of a rotation has a password that may have been ended since.
    if !accounts.is_empty()
        && accounts.iter().all(is_new)
        && (!is_accepted || checked.has_second_password())
    {
        return Some(RestoredLogin::NeedsPassword);
    }
    if is_accepted {
        let others = checked
            .members
            .keys()
            .zip(results)
            .filter(|(_, it)| *it != Ok(Accepted));
        let others = Vec::from_iter(others.map(|(member, _)| *member));
        return (!others.is_empty()).then_some(RestoredLogin::UnconfirmedOn(others));
    }
    Some(match first {
        WrongPassword | AccountWithoutPassword | NoAccount => RestoredLogin::Rejected,
        other => RestoredLogin::Restricted(other),
    })
}
