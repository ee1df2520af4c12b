//! The output of `password check`.

use serde::Serialize;

use diagnose::passwords::{login_findings, unchecked_logins};
use diagnose::report::finding::Severity;
use diagnose::{MissingFacts, verdict_exit_code};
use model::cluster::snapshot::Snapshot;
use model::failure::Exit;
use model::passwords::account::{LoginOutcome, ServerAccount};
use model::passwords::{CheckedCredential, CheckedCredentials, ProbeKind};

use crate::output::CommandOutput;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::UnreadFact;
use crate::verbs::status::screen::FindingStatus;

/// Whether the servers of a cluster accept the passwords that its pods name.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PasswordCheckReport {
    namespace: String,
    name: String,
    /// The result in one line, for display.
    headline: String,
    credentials: Vec<CredentialReport>,
    /// The most severe first.
    findings: Vec<FindingStatus>,
    /// What could not be checked.
    #[serde(rename = "unseen")]
    unread_facts: Vec<UnreadFact>,
    #[serde(skip)]
    #[cfg_attr(test, schemars(skip))]
    exit: Exit,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct CredentialReport {
    /// `root`, `application`, `replication`, `SST`, `probe` or `exporter`.
    role: &'static str,
    /// `null` if the name could not be read.
    user: Option<String>,
    /// Where the password is declared: `secret/NAME:KEY`, `configmap/NAME:KEY`, or a description.
    source: String,
    /// The probes that log in with it: `startup`, `liveness`, `readiness`.
    probes: Vec<&'static str>,
    servers: Vec<ServerLoginReport>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ServerLoginReport {
    pod: String,
    /// The user's accounts, as `user@host`. `null` if no administrator can log in.
    accounts: Option<Vec<String>>,
    /// The result for the password that a new pod would get. `null` if unknown.
    declared: Option<LoginOutcome>,
    /// The result for the password in the running container. `null` if unknown, or if it has none.
    running: Option<LoginOutcome>,
    /// Whether these two passwords differ. `null` if one is unknown.
    container_outdated: Option<bool>,
}

impl PasswordCheckReport {
    #[must_use]
    pub fn new(snapshot: &Snapshot, checked: &CheckedCredentials, flags: &InheritedFlags) -> Self {
        let findings = login_findings(snapshot, checked);
        let missing = MissingFacts {
            required: unchecked_logins(snapshot, checked),
            optional: Vec::new(),
        };
        let headline = match findings.len() {
            0 if !missing.required.is_empty() => "not all passwords could be checked".to_owned(),
            0 if !checked.declares_password() => "the pods declare no password".to_owned(),
            0 => "the declared passwords are accepted".to_owned(),
            1 => "1 problem with a password".to_owned(),
            count => format!("{count} problems with passwords"),
        };
        let target = &snapshot.target;
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            headline,
            credentials: checked
                .credentials
                .iter()
                .map(|it| CredentialReport::new(snapshot, it))
                .collect(),
            findings: findings
                .iter()
                .map(|it| FindingStatus::new(it, target, flags))
                .collect(),
            unread_facts: missing
                .required
                .iter()
                .map(|it| UnreadFact::new(it, true))
                .collect(),
            exit: verdict_exit_code(&findings, &missing, Some(Severity::Warning)),
        }
    }
}

impl CredentialReport {
    fn new(
        snapshot: &Snapshot,
        CheckedCredential {
            credential,
            members,
        }: &CheckedCredential,
    ) -> Self {
        let servers = members.iter().map(|(member, login)| ServerLoginReport {
            pod: snapshot.pod_name(*member),
            accounts: login
                .accounts
                .known()
                .map(|all| all.iter().map(ServerAccount::name).collect()),
            declared: login.declared.known().copied(),
            running: login.running.known().copied(),
            container_outdated: login.is_container_outdated.known().copied(),
        });
        Self {
            role: credential.role.name(),
            user: credential.user.known().cloned(),
            source: credential.origin.to_string(),
            probes: credential
                .probes()
                .into_iter()
                .map(ProbeKind::name)
                .collect(),
            servers: servers.collect(),
        }
    }

    /// One row for each server, or one for all if they agree.
    fn table_rows(&self, wide: bool) -> Vec<Vec<Span>> {
        let result = |it: &ServerLoginReport| (it.declared, it.running, it.container_outdated);
        let is_folded = !wide
            && self.servers.len() > 1
            && self
                .servers
                .windows(2)
                .all(|it| result(&it[0]) == result(&it[1]));
        let row = |server: &ServerLoginReport| {
            let declared = match server.declared {
                Some(LoginOutcome::Accepted) => Span::new(TextStyle::Good, "accepted"),
                other => Span::new(
                    TextStyle::Warning,
                    other.map_or("?", LoginOutcome::description),
                ),
            };
            let running = match server.container_outdated {
                Some(false) => Span::plain("same"),
                Some(true) => Span::new(TextStyle::Warning, "differs"),
                None => Span::plain(server.running.map_or("-", LoginOutcome::description)),
            };
            let mut cells = vec![
                Span::plain(self.user.as_deref().unwrap_or("?")),
                Span::plain(self.role),
                Span::plain(&self.source),
                Span::plain(if is_folded {
                    "all"
                } else {
                    server.pod.as_str()
                }),
                declared,
                running,
            ];
            cells.extend(wide.then(|| {
                Span::plain(
                    server
                        .accounts
                        .as_ref()
                        .map_or_else(|| "?".to_owned(), |it| it.join(" ")),
                )
            }));
            cells
        };
        self.servers
            .iter()
            .take(if is_folded { 1 } else { usize::MAX })
            .map(row)
            .collect()
    }
}

impl CommandOutput for PasswordCheckReport {
    const KIND: &'static str = "PasswordCheck";

    fn render(&self, wide: bool, out: &mut StyledText) {
        let title = format!("{}/{}: {}", self.namespace, self.name, self.headline);
        out.push_wrapped(Vec::new(), TextStyle::Heading, &title);
        for finding in &self.findings {
            out.end_line();
            finding.render_summary_and_evidence(out);
            finding.render_commands(out);
        }

        let rows = Vec::from_iter(self.credentials.iter().flat_map(|it| it.table_rows(wide)));
        if !rows.is_empty() {
            let headers = [
                "USER",
                "ROLE",
                "PASSWORD FROM",
                "POD",
                "LOGIN",
                "IN CONTAINER",
            ];
            let headers = headers.into_iter().chain(wide.then_some("ACCOUNTS"));
            let columns = Vec::from_iter(headers.map(|header| Column {
                header,
                drop_priority: u8::from(header == "ROLE"),
            }));
            out.end_line();
            out.push_table(&columns, &rows);
        }
        for unread in &self.unread_facts {
            let pod = unread.pod.as_deref().unwrap_or(&self.name);
            let text = format!("? {} of {pod}: {}", unread.information_kind, unread.message);
            out.push_wrapped(Vec::new(), TextStyle::Faint, &text);
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.name.clone()]
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}
