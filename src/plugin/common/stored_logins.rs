//! After a command that may have changed accounts: whether the stored logins still work.

use std::time::Duration;

use api::Api;
use diagnose::manifests::schedules::LoginRenewal;
use diagnose::passwords::login_findings;
use diagnose::report::rules::logins as rule;
use execute::schedules::account::renew_login;
use model::cluster::snapshot::Snapshot;
use model::passwords::{CheckedCredentials, ScheduleLogin};
use observe::passwords::check_stored_logins;

use crate::output::command_line::InheritedFlags;

/// A slow server must not hide a login that has stopped working.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

pub struct StoredLogins<'a> {
    api: &'a Api,
    snapshot: &'a Snapshot,
    pub checked: CheckedCredentials,
}

impl<'a> StoredLogins<'a> {
    pub async fn check(api: &'a Api, snapshot: &'a Snapshot) -> Self {
        let checked = Box::pin(check_stored_logins(api, snapshot, READ_TIMEOUT)).await;
        Self {
            api,
            snapshot,
            checked,
        }
    }

    pub fn renewals(&self) -> impl Iterator<Item = (&ScheduleLogin, LoginRenewal)> {
        let logins = self.checked.schedules.iter();
        logins.filter_map(|login| Some((login, LoginRenewal::find(login, &self.checked)?)))
    }

    /// Renews the logins of the schedules, and returns a sentence for each, and for each problem that remains.
    pub async fn renew_and_describe(self, flags: &InheritedFlags) -> Vec<String> {
        let mut remarks = Vec::new();
        for (login, renewal) in self.renewals() {
            remarks.push(
                match renew_login(self.api, self.snapshot, login, &renewal).await {
                    Ok(()) => renewal.describe(login),
                    Err(why) => format!(
                        "The login of the backup schedule {} is outdated: {why}.",
                        login.schedule
                    ),
                },
            );
        }
        let mut checked = self.checked;
        if !remarks.is_empty() {
            checked.schedules = Self::check(self.api, self.snapshot).await.checked.schedules;
        }
        remarks.extend(Self { checked, ..self }.describe_problems(flags));
        remarks
    }

    pub fn describe_problems(&self, flags: &InheritedFlags) -> Vec<String> {
        let failures = [
            &rule::PASSWORD_REJECTED,
            &rule::RESTART_LOCKS_OUT,
            &rule::ACCOUNT_UNUSABLE,
            &rule::SCHEDULE_DENIED,
        ];
        let findings = login_findings(self.snapshot, &self.checked).into_iter();
        let namespace = &self.snapshot.target.namespace;
        findings
            .filter(|finding| failures.contains(&finding.rule))
            .filter_map(|finding| {
                let command = flags.format_command(finding.next_commands.first()?, namespace);
                Some(format!("Warning: {}. Run `{command}`.", finding.summary))
            })
            .collect()
    }
}
