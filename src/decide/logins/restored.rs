//! The application's account after a restore. On an empty server, mariadb-operator creates it hours
//! late, so it may come from the backup, with an earlier password.

use std::collections::BTreeSet;

use crate::model::credentials::account::{LoginOutcome, ServerAccount};
use crate::model::credentials::{CheckedCredential, CredentialRole};
use crate::model::dump::meaning::Account;
use crate::model::fact::Fact;

#[derive(Debug, PartialEq, Eq)]
pub enum RestoredLogin {
    /// No client could use the account before the restore, so a reset locks none out.
    NeedsPassword,
    /// The server had another password before. Only the owner knows which one is right.
    Rejected,
}

/// `None` if there is nothing to do. `created` are the accounts that the restore has created.
#[must_use]
pub fn judge_restored_login(
    checked: &CheckedCredential,
    created: &BTreeSet<Account>,
) -> Option<RestoredLogin> {
    use LoginOutcome::{Accepted, AccountWithoutPassword, NoAccount, WrongPassword};

    let mut outcomes = checked.members.values().map(|it| &it.declared);
    if checked.credential.role != CredentialRole::Application
        || outcomes.clone().any(|it| *it == Fact::Known(Accepted))
    {
        return None;
    }

    let is_new = |account: &&ServerAccount| {
        let is_created = created
            .iter()
            .any(|it| it.user == account.user && it.host == account.host);
        account.is_placeholder() || is_created && !account.is_locked
    };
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
