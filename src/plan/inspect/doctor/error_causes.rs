//! `explain ERROR NAME`: checks each usual cause of an application's error.

use std::collections::BTreeMap;

use diagnose::MissingFacts;
use diagnose::report::age::format_age;
use diagnose::report::app_errors::{Cause, ReportedError};
use diagnose::report::check::{AuditFinding, Check, CheckOutcome};
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::finding::{Finding, Rule};
use diagnose::report::rules::audit::{
    CAUSE_OF_ERROR, DEFINER_MISSING, MIXED_COLLATIONS, SCHEDULE_FAILS, UNPARSED_PROGRAMS,
};
use diagnose::report::rules::on_request::CLIENT_CRASHES;
use diagnose::verdict::compute_verdict;
use model::cluster::audit::AuditFacts;
use model::cluster::catalog::{ErrorFacts, TextColumn, find_account, grant_statement};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::cluster::writer_service::writer_services;
use model::fact::{Fact, Why};
use model::passwords::CheckedCredential;
use model::passwords::account::LoginOutcome;
use sql::dump::meaning::Account;

use super::context::AuditContext;
use super::dropped_clients::{find_large_packets, find_timeouts, lowest_value, raise_packet_limit};
use super::fix::fix_by_options;
use super::programs::sql_command;
use super::{Audit, conflicts, passwords, programs, status_findings};

const MAX_NAMESAKES: usize = 3;
const MAX_NAMED_COLUMNS: usize = 10;

type Outcome = Result<CheckOutcome, Why>;

struct Inquiry<'a> {
    context: AuditContext<'a>,
    reported: &'a ReportedError,
    facts: &'a Fact<ErrorFacts>,
}

/// One check for each cause. One that has passed is ruled out.
#[must_use]
pub fn find_causes(
    snapshot: &Snapshot,
    facts: &AuditFacts,
    reported: &ReportedError,
    error_facts: &Fact<ErrorFacts>,
) -> Audit {
    let context = AuditContext {
        snapshot,
        facts,
        topology: Topology::from_snapshot(snapshot),
        verdict: compute_verdict(snapshot),
        can_replace_pods: false,
    };
    let inquiry = Inquiry {
        context,
        reported,
        facts: error_facts,
    };
    let checks = reported
        .error
        .causes_to_check()
        .iter()
        .filter_map(|cause| inquiry.check(*cause));
    Audit {
        checks: checks
            .map(|(name, result)| Check { name, result })
            .collect(),
        missing: MissingFacts::default(),
    }
}

fn ruled_out(note: impl Into<String>) -> Outcome {
    Ok(CheckOutcome::Passed(note.into()))
}

fn found_cause(
    summary: impl Into<String>,
    fix: impl Into<String>,
    commands: impl IntoIterator<Item = NextCommand>,
) -> Outcome {
    let found = AuditFinding::new(Finding::new(&CAUSE_OF_ERROR, summary), fix);
    Ok(CheckOutcome::Found(vec![found.with_commands(commands)]))
}

fn unnamed(what: &str) -> Why {
    Why::Failed(format!(
        "the error does not name the {what}; give its whole text, in quotes"
    ))
}

impl Inquiry<'_> {
    /// `None` if this topology, or this text, cannot have the cause.
    fn check(&self, cause: Cause) -> Option<(&'static str, Outcome)> {
        let context = &self.context;
        Some(match cause {
            Cause::Conflicts if context.topology != Topology::Galera => return None,
            Cause::Replica if context.primary().is_none() => return None,
            Cause::Status => ("status", Ok(status_findings::check_status(context))),
            Cause::Passwords => ("passwords", passwords::check_passwords(context)),
            Cause::Conflicts => ("conflicts", conflicts::check_conflicts(context)),
            Cause::Programs | Cause::Parsing => ("programs", self.check_programs()),
            Cause::Account => ("account", self.check_account()),
            Cause::Database => ("database", self.check_database()),
            Cause::Table => ("table", self.check_table()),
            Cause::Privileges => ("privileges", self.check_privileges()),
            Cause::Connections => ("limit", self.check_connections()),
            Cause::Locks => ("locks", self.check_locks()),
            Cause::Deadlocks => ("deadlocks", self.check_deadlocks()),
            Cause::PacketLimit => {
                let finding = Finding::new(
                    &CAUSE_OF_ERROR,
                    "a statement was larger than the server allows",
                );
                (
                    "packets",
                    raise_packet_limit(context, finding)
                        .map(|found| CheckOutcome::Found(vec![found])),
                )
            }
            Cause::DroppedPackets => (
                "packets",
                find_large_packets(context).map(|found| {
                    CheckOutcome::from_findings(
                        found,
                        "the log has no statement that was too large",
                    )
                }),
            ),
            Cause::Timeouts => (
                "timeouts",
                find_timeouts(context, true).map(|found| {
                    CheckOutcome::from_findings(found, "the log has no client that has timed out")
                }),
            ),
            Cause::Restart => ("restart", self.check_restart()),
            Cause::ColumnLength => (
                "column",
                self.check_column_length(self.reported.short_column()?),
            ),
            Cause::StrictMode => ("sql_mode", self.check_strict_mode()),
            Cause::CharacterSets => ("columns", self.check_character_sets()),
            Cause::Collations => ("tables", self.check_collations()),
            Cause::TimeZones => ("zones", self.check_time_zones()),
            Cause::Replica => ("replica", self.check_replica()),
            Cause::Setting(name, value) => ("setting", self.check_setting(name, value)),
            Cause::Clients => ("clients", self.check_clients()),
            Cause::Jobs => ("jobs", self.check_jobs()),
        })
    }

    fn command(&self, verb: Verb, flags: &str) -> NextCommand {
        verb.command(format!("{} {flags}", self.context.cluster_name()).trim_end())
    }

    fn write_command(&self, statement: &str) -> NextCommand {
        sql_command(&self.context, &["--write", "-e", statement])
    }

    fn counter(&self, name: &str) -> Result<u64, Why> {
        let value = self.facts.required()?.counters.number(name);
        value.ok_or_else(|| Why::Failed(format!("the server does not report {name}")))
    }

    /// The findings of `rule`. Their absence rules nothing out if something was `unread`.
    fn check_finding(&self, rule: &Rule, unread: Option<Why>, if_absent: &str) -> Outcome {
        let findings = self
            .context
            .verdict
            .findings
            .iter()
            .filter(|it| it.rule == rule);
        match (
            CheckOutcome::from_findings(findings.cloned().map(Into::into), if_absent),
            unread,
        ) {
            (CheckOutcome::Passed(_), Some(why)) => Err(why),
            (outcome, _) => Ok(outcome),
        }
    }

    fn check_clients(&self) -> Outcome {
        let survey = &self.context.snapshot.clients;
        let no_survey = || {
            survey
                .objects
                .is_none()
                .then(|| Why::Failed("no server is Ready".to_owned()))
        };
        let unread = survey.unread.values().next().cloned().or_else(no_survey);
        self.check_finding(&CLIENT_CRASHES, unread, "no client or Job is known to fail")
    }

    fn check_jobs(&self) -> Outcome {
        let unread = self.context.facts.backup_cron_jobs.required().err();
        self.check_finding(&SCHEDULE_FAILS, unread, "no backup Job is known to fail")
    }

    fn check_setting(&self, name: &str, harmless: &str) -> Outcome {
        let variables = self.context.variables()?;
        let mut values = variables.iter().filter_map(|(_, it)| it.text(name));
        let Some(value) = values.find(|it| *it != harmless) else {
            return ruled_out(format!("no server has {name} other than {harmless}"));
        };
        Ok(CheckOutcome::Found(vec![fix_by_options(
            &self.context,
            self.context.snapshot.target_workload(),
            Finding::new(&CAUSE_OF_ERROR, format!("{name} is {value}")),
            "Unless the application can change, change the server, for all its clients",
            vec![format!("{name}={harmless}")],
        )]))
    }

    fn check_programs(&self) -> Outcome {
        let causes = self.reported.error.causes;
        let rule = if causes.contains(&Cause::Collations) {
            &MIXED_COLLATIONS
        } else if causes.contains(&Cause::Parsing) {
            &UNPARSED_PROGRAMS
        } else {
            &DEFINER_MISSING
        };
        let check = Check {
            name: "",
            result: Ok(programs::check_programs(&self.context)?),
        };
        let findings = check
            .findings()
            .iter()
            .filter(|found| found.finding.rule == rule);
        Ok(CheckOutcome::from_findings(
            findings.cloned(),
            "no view, trigger or routine is known to cause it",
        ))
    }

    fn check_account(&self) -> Outcome {
        if let Some(host) = self.reported.rejected_host() {
            return self.check_host(host);
        }
        let (user, host) = self
            .reported
            .user_and_host()
            .ok_or_else(|| unnamed("user"))?;
        let accounts = self.facts.required()?.catalog.accounts.required()?;
        let summary = match find_account(accounts.keys(), user, host) {
            Some(account) => return Ok(self.blame_password(account)),
            None if accounts.keys().any(|account| account.user == user) => {
                format!("{user} may not log in from {host}")
            }
            None => format!("the server has no account {user}"),
        };
        let fix = format!(
            "Correct the application's user, or create the account with `kubectl mariadb password set {} --client KIND/NAME`.",
            self.context.cluster_name()
        );
        found_cause(summary, fix, [self.command(Verb::ListDatabases, "")])
    }

    fn check_host(&self, host: &str) -> Outcome {
        let accounts = self.facts.required()?.catalog.accounts.required()?;
        match accounts
            .keys()
            .find_map(|it| find_account(accounts.keys(), &it.user, host))
        {
            Some(account) => ruled_out(format!("{account} may log in from {host} now")),
            None => found_cause(
                format!("no account may log in from {host}"),
                format!(
                    "Create that of the application with `kubectl mariadb password set {} --client KIND/NAME`.",
                    self.context.cluster_name()
                ),
                [self.command(Verb::ListDatabases, "")],
            ),
        }
    }

    fn blame_password(&self, account: &Account) -> CheckOutcome {
        let mut declared = self.context.facts.credentials.credentials.iter();
        let own = declared.find(|checked| checked.credential.user.known() == Some(&account.user));
        let is_accepted = |checked: &CheckedCredential| {
            checked
                .members
                .values()
                .all(|login| login.declared == Fact::Known(LoginOutcome::Accepted))
        };
        let fix = match own {
            Some(checked) if !is_accepted(checked) => {
                return CheckOutcome::Passed(format!("{account} exists"));
            }
            Some(checked) => format!(
                "The server accepts the password in {}. Give the application that one, and restart it.",
                checked.credential.origin
            ),
            None => format!(
                "Correct the application's password. Or give it to the server, with `kubectl mariadb password set {} --client KIND/NAME`.",
                self.context.cluster_name()
            ),
        };
        let finding = Finding::new(
            &CAUSE_OF_ERROR,
            format!("{account} exists, so the application has probably sent another password"),
        );
        CheckOutcome::Found(vec![AuditFinding::new(finding, fix)])
    }

    fn check_column_length(&self, name: &str) -> Outcome {
        let tables = self.facts.required()?.text_columns.iter();
        let namesakes = tables.filter_map(|(table, columns)| {
            Some((table, columns.iter().find(|column| column.name == name)?))
        });
        let findings = namesakes.filter_map(|((database, table), column)| {
            let length = column.data_type.strip_prefix("varchar(")?.strip_suffix(')')?;
            let finding = Finding::new(&CAUSE_OF_ERROR, format!("{database}.{table}.{name} takes only {length} characters"));
            Some(AuditFinding::new(finding, "If that is the table, shorten the value, or widen the column by a migration of the application."))
        });
        Ok(CheckOutcome::from_findings(
            findings.take(MAX_NAMESAKES),
            format!("no VARCHAR column is called {name}"),
        ))
    }

    fn check_database(&self) -> Outcome {
        let name = self
            .reported
            .database()
            .ok_or_else(|| unnamed("database"))?;
        let mut databases = self.facts.required()?.catalog.databases.keys();
        match databases
            .clone()
            .find(|other| *other == name)
            .or_else(|| databases.find(|other| other.eq_ignore_ascii_case(name)))
        {
            Some(other) if other == name => ruled_out(format!("{name} exists")),
            Some(other) => found_cause(
                format!("the database is called {other}, and not {name}"),
                "Correct its name in the application.",
                [],
            ),
            None => found_cause(
                format!("the server has no database {name}"),
                "Correct its name in the application. If it has had data, restore a backup. For a new application, use `database create`.",
                [self.command(Verb::ListDatabases, "")],
            ),
        }
    }

    fn check_table(&self) -> Outcome {
        let (database, name) = self
            .reported
            .database_and_table()
            .ok_or_else(|| unnamed("table"))?;
        let tables = self
            .facts
            .required()?
            .catalog
            .databases
            .get(database)
            .map_or(&[][..], Vec::as_slice);
        if tables.iter().any(|table| table.name == name) {
            return ruled_out(format!("{database}.{name} exists now"));
        }
        match tables
            .iter()
            .find(|table| table.name.eq_ignore_ascii_case(name))
        {
            Some(other) => found_cause(
                format!(
                    "the table is called {}, and the case of a name counts",
                    other.name
                ),
                "Correct the name in the statement that fails.",
                [],
            ),
            None => found_cause(
                format!(
                    "{database} has {} tables and views, and none is called {name}",
                    tables.len()
                ),
                "If the table is new, run the application's migrations. If it was dropped, restore it from a backup.",
                [self.command(Verb::ShowBackup, "")],
            ),
        }
    }

    fn check_privileges(&self) -> Outcome {
        let (user, host) = self
            .reported
            .user_and_host()
            .ok_or_else(|| unnamed("user"))?;
        let database = self
            .reported
            .database()
            .ok_or_else(|| unnamed("database"))?;
        let catalog = &self.facts.required()?.catalog;
        if !catalog.databases.contains_key(database) {
            return Err(Why::Failed(format!(
                "{database} is no database of an application"
            )));
        }
        let accounts = catalog.accounts.required()?;
        let account = find_account(accounts.keys(), user, host);
        let account = account
            .ok_or_else(|| Why::Failed(format!("the server has no account for {user}@{host}")))?;

        let needed = self.reported.denied_privilege();
        let has = |name: Option<&str>| {
            let mut privileges = accounts[account].iter().filter(|it| it.covers(database));
            privileges.any(|it| name.is_none_or(|name| it.name == name && it.table.is_none()))
        };
        let needed = match needed.as_deref() {
            Some(names) if !names.split(", ").all(|name| has(Some(name))) => names,
            None if !has(None) => "ALL",
            _ => {
                return ruled_out(format!(
                    "{account} has that privilege now; open connections get it when they connect again"
                ));
            }
        };
        let lacked = if needed == "ALL" {
            "has no privilege".to_owned()
        } else {
            format!("lacks {needed}")
        };
        let mut others = accounts.iter().filter(|(other, _)| *other != account);
        let owner = others.find(|(_, privileges)| {
            privileges
                .iter()
                .any(|it| it.database.is_some() && it.covers(database))
        });
        let fix = match owner.filter(|_| needed == "ALL") {
            Some((owner, _)) => format!(
                "{owner} uses this database, so the application may have the wrong name. Only if both are to share it, grant it."
            ),
            None => "If the application is meant to do that, grant it, and let it connect again."
                .to_owned(),
        };
        found_cause(
            format!("{account} {lacked} on {database}"),
            fix,
            [self.write_command(&grant_statement(needed, database, account))],
        )
    }

    fn check_connections(&self) -> Outcome {
        let (used, limit) = (
            self.counter("max_used_connections")?,
            lowest_value(&self.context, "max_connections")?,
        );
        if used < limit {
            return ruled_out(format!(
                "at most {used} of {limit} connections were in use since the start"
            ));
        }
        let raise = self.command(
            Verb::SetConfig,
            &format!("max_connections={}", (2 * limit).max(151)),
        );
        let fix = "Raise the limit, or shrink the pools of the clients. Each connection takes some memory.";
        found_cause(
            format!("all {limit} connections have been in use since the start"),
            fix,
            [raise, self.command(Verb::Top, "--by client")],
        )
    }

    fn check_locks(&self) -> Outcome {
        match self.counter("innodb_row_lock_time_max")? / 1000 {
            0 => ruled_out("no session has waited a second for a row since the start"),
            seconds => found_cause(
                format!("a session has waited {seconds} s for a row since the start"),
                "While it happens, this shows the blocker, and how to end it.",
                [self.command(Verb::Top, "")],
            ),
        }
    }

    fn check_deadlocks(&self) -> Outcome {
        match self.counter("innodb_deadlocks")? {
            0 => ruled_out("none since the start"),
            count => found_cause(
                format!(
                    "transactions lock rows in different orders; deadlocks since the start: {count}"
                ),
                "Let the application repeat such a transaction. LATEST DETECTED DEADLOCK shows the two statements.",
                [sql_command(
                    &self.context,
                    &["-e", "SHOW ENGINE INNODB STATUS\\G"],
                )],
            ),
        }
    }

    fn check_restart(&self) -> Outcome {
        let snapshot = self.context.snapshot;
        let youngest = snapshot
            .servers_by_member()
            .min_by_key(|(_, server)| server.uptime);
        let (member, server) = youngest.ok_or_else(|| self.context.why_no_server())?;
        let ago = format_age(
            snapshot.taken_at,
            snapshot
                .taken_at
                .checked_sub(server.uptime)
                .unwrap_or(snapshot.taken_at),
        );
        // An application that has used the server since then has new connections.
        let has_served_since = self
            .context
            .facts
            .dropped_clients
            .known_items()
            .next()
            .is_some();
        if has_served_since || server.uptime.as_secs() > 3600 {
            return ruled_out(format!("the last start was {ago} ago"));
        }
        let summary = format!(
            "the server of {} has started {ago} ago, which has ended earlier connections",
            snapshot.pod_name(member)
        );
        found_cause(
            summary,
            "If the error is older, let the application connect again.",
            [self.command(Verb::Logs, "--timeline")],
        )
    }

    fn check_strict_mode(&self) -> Outcome {
        let variables = self.context.variables()?;
        let modes = variables
            .iter()
            .find_map(|(_, variables)| variables.text("sql_mode"))
            .unwrap_or_default();
        let is_strict = |mode: &&str| {
            mode.starts_with("STRICT_") || mode.starts_with("NO_ZERO_") || *mode == "TRADITIONAL"
        };
        let (strict, others): (Vec<&str>, Vec<&str>) = modes.split(',').partition(is_strict);
        if strict.is_empty() {
            return ruled_out(
                "the server's sql_mode is not strict, so the application sets its own",
            );
        }
        let finding = Finding::new(
            &CAUSE_OF_ERROR,
            format!("sql_mode has {}", strict.join(",")),
        );
        let action = "Best correct the value or the column. Without that mode, the server CUTS OR CHANGES such values without an error, for all applications";
        let set = self.context.snapshot.target_workload();
        Ok(CheckOutcome::Found(vec![fix_by_options(
            &self.context,
            set,
            finding,
            action,
            vec![format!("sql_mode={}", others.join(","))],
        )]))
    }

    fn check_character_sets(&self) -> Outcome {
        let named = self.reported.database_and_table();
        // ASCII is a choice, as for a token.
        let is_narrow = |database: &str, table: &str, column: &TextColumn| {
            named.is_none_or(|named| named == (database, table))
                && !["utf8mb4", "ascii"]
                    .iter()
                    .any(|set| column.collation.starts_with(set))
        };
        let columns = name_columns(self.facts.required()?, is_narrow).map(|columns| {
            let finding = Finding::new(&CAUSE_OF_ERROR, "some columns cannot store every character");
            let fix = "The column of the error needs utf8mb4. Convert it by a migration of the application, after a backup.";
            AuditFinding::new(finding.with_evidence("columns", columns), fix)
        });
        Ok(CheckOutcome::from_findings(
            columns,
            "the columns have utf8mb4 or, by choice, ASCII; so set utf8mb4 in the application's connection",
        ))
    }

    fn check_collations(&self) -> Outcome {
        let facts = self.facts.required()?;
        let findings = facts.catalog.databases.keys().filter_map(|database| {
            let usual = usual_collation(facts, database)?;
            let columns = name_columns(facts, |other, _, column| {
                other == database && column.can_clash() && column.collation != *usual
            })?;
            let summary = format!("some columns of {database} lack its usual collation, {usual}");
            let fix = "Columns that are compared need one collation. Add COLLATE to the statement that fails, or convert them by a migration of the application.";
            Some(AuditFinding::new(Finding::new(&CAUSE_OF_ERROR, summary).with_evidence("columns", columns), fix))
        });
        Ok(CheckOutcome::from_findings(
            findings,
            "the utf8mb4 tables of each database have one collation",
        ))
    }

    fn check_time_zones(&self) -> Outcome {
        if self.facts.required()?.has_time_zones {
            return ruled_out("the time zone tables are loaded, so the name may be misspelt");
        }
        let snapshot = self.context.snapshot;
        let (member, _) = snapshot
            .servers_by_member()
            .next()
            .ok_or_else(|| self.context.why_no_server())?;
        let (pod, container) = (
            snapshot.pod_name(member),
            &snapshot.layout_of(member).server_container,
        );
        let args = [
            "exec",
            &pod,
            "-c",
            container,
            "--",
            "mariadb-tzinfo-to-sql",
            "/usr/share/zoneinfo",
        ];
        let save = NextCommand::KubectlToFile {
            args: args.map(str::to_owned).into(),
            file: "zones.sql".to_owned(),
        };
        let load = sql_command(
            &self.context,
            &["--write", "-D", "mysql", "-f", "zones.sql"],
        );
        found_cause(
            "the time zone tables are empty",
            "Load them from the server's image.",
            [save, load],
        )
    }

    fn check_replica(&self) -> Outcome {
        let services = writer_services(self.context.snapshot);
        let fix = services.first().map_or_else(
            || "No Service leads to the primary alone: create one, and give the application its name.".to_owned(),
            |service| format!("Give the application the host {}, which leads to the primary.", service.name),
        );
        found_cause("the cluster has replicas, which accept no writes", fix, [])
    }
}

/// The collation of utf8mb4 that most columns of a database have.
fn usual_collation<'a>(facts: &'a ErrorFacts, database: &str) -> Option<&'a String> {
    let own = facts
        .text_columns
        .iter()
        .filter(|((other, _), _)| other == database);
    let mut counts = BTreeMap::new();
    for column in own
        .flat_map(|(_, columns)| columns)
        .filter(|column| column.can_clash())
    {
        *counts.entry(&column.collation).or_insert(0_usize) += 1;
    }
    Some(counts.into_iter().max_by_key(|(_, count)| *count)?.0)
}

/// The first columns that `is_wanted` selects by database and table, each with its collation.
fn name_columns(
    facts: &ErrorFacts,
    is_wanted: impl Fn(&str, &str, &TextColumn) -> bool,
) -> Option<String> {
    let mut names = Vec::new();
    for ((database, table), columns) in &facts.text_columns {
        let wanted = columns
            .iter()
            .filter(|column| is_wanted(database, table, column));
        names
            .extend(wanted.map(|column| {
                format!("{database}.{table}.{} ({})", column.name, column.collation)
            }));
    }
    if let more @ 1.. = names.len().saturating_sub(MAX_NAMED_COLUMNS) {
        names.splice(MAX_NAMED_COLUMNS.., [format!("and {more} more")]);
    }
    (!names.is_empty()).then(|| names.join(", "))
}
