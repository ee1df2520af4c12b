//! The application's account after a restore. On an empty server, mariadb-operator creates it hours
//! late, so it may come from the backup, with an earlier password.

use crate::model::credentials::account::{LoginOutcome, ServerAccount};
use crate::model::credentials::{CheckedCredential, CredentialRole};
use crate::model::fact::Fact;

#[derive(Debug, PartialEq, Eq)]
pub enum RestoredLogin {
    /// No client could use the account before the restore, so a reset locks none out.
    NeedsPassword,
    /// The server had another password before. Only the owner knows which one is right.
    Rejected,
}

/// `None` if there is nothing to do. `is_created` tells whether the restore has created an account.
#[must_use]
pub fn judge_restored_login(
    checked: &CheckedCredential,
    is_created: impl Fn(&ServerAccount) -> bool,
) -> Option<RestoredLogin> {
    use LoginOutcome::{Accepted, AccountWithoutPassword, NoAccount, WrongPassword};

    let mut outcomes = checked.members.values().map(|it| &it.declared);
    // A backup from the middle of a rotation has a password that may have been ended since.
    let is_right =
        outcomes.clone().any(|it| *it == Fact::Known(Accepted)) && !checked.has_second_password();
    if checked.credential.role != CredentialRole::Application || is_right {
        return None;
    }

    let is_new = |it: &&ServerAccount| it.is_placeholder() || is_created(it) && !it.is_locked;
    let accounts = checked.accounts();
    if !accounts.is_empty() && accounts.iter().all(is_new) {
        return Some(RestoredLogin::NeedsPassword);
    }
    outcomes
        .any(|it| {
            matches!(
                it,
                Fact::Known(WrongPassword | AccountWithoutPassword | NoAccount)
            )
        })
        .then_some(RestoredLogin::Rejected)
}
