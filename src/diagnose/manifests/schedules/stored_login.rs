//! Keeps the login of a schedule working when passwords or accounts change.

use model::fact::Fact;
use model::passwords::account::LoginOutcome;
use model::passwords::{CheckedCredential, CheckedCredentials, ScheduleLogin, SecretText};

use super::login::ScheduleAccount;
use super::request::ScheduleName;
use crate::report::command::Verb;
use crate::report::finding::Finding;
use crate::report::rules::logins::SCHEDULE_DENIED;

/// A change of what `backup schedule` has created.
#[derive(Debug)]
pub enum LoginRenewal {
    /// Its Secret gets the password that the pods declare.
    CopyPassword(SecretText),
    /// Its account is created again, as after a restore of older accounts.
    CreateAccount(ScheduleAccount),
}

impl LoginRenewal {
    #[must_use]
    pub fn find(login: &ScheduleLogin, checked: &CheckedCredentials) -> Option<Self> {
        let name: ScheduleName = login.schedule.parse().ok()?;
        let stored = login.password.known()?;
        if login.secret.name != name.secret_name() {
            return None;
        }
        if login.user == name.account_name() {
            login.refusal()?;
            return Some(Self::CreateAccount(ScheduleAccount {
                user: login.user.clone(),
                password: stored.reveal().to_owned(),
            }));
        }

        let works = |checked: &&CheckedCredential| {
            let accepted = Fact::Known(LoginOutcome::Accepted);
            checked.credential.user.known() == Some(&login.user)
                && checked
                    .members
                    .values()
                    .any(|member| member.declared == accepted)
        };
        let declared = checked
            .credentials
            .iter()
            .find(works)?
            .credential
            .password
            .known()?;
        (declared != stored).then(|| Self::CopyPassword(declared.clone()))
    }

    #[must_use]
    pub fn describe(&self, login: &ScheduleLogin) -> String {
        let ScheduleLogin { schedule, user, .. } = login;
        match self {
            Self::CopyPassword(_) => {
                format!("The backup schedule {schedule} gets the present password of {user}.")
            }
            Self::CreateAccount(_) => {
                format!("The backup schedule {schedule} gets its account {user} again.")
            }
        }
    }
}

pub(crate) fn denied_schedule_findings(checked: &CheckedCredentials) -> Vec<Finding> {
    let finding = |login: &ScheduleLogin| {
        let ScheduleLogin {
            schedule,
            cluster,
            user,
            secret,
            ..
        } = login;
        let summary = format!(
            "the backup schedule {schedule} cannot log in as {user} with {secret}: {}",
            login.refusal()?.description()
        );
        let mut finding = Finding::new(&SCHEDULE_DENIED, summary);
        if LoginRenewal::find(login, checked).is_some() {
            let refresh = format!("backup schedule {cluster} --name {schedule} --refresh");
            finding = finding.suggest_plugin_command(&refresh);
        } else {
            finding
                .next_commands
                .push(Verb::Explain.command(SCHEDULE_DENIED.code));
        }
        Some(finding)
    };
    checked.schedules.iter().filter_map(finding).collect()
}
