//! A user who knows nothing but what is printed.
//!
//! The user runs the one command that `status` prints below its first finding. If a command prints
//! commands of its own, those come next. After a change that prints none, the user runs `status`.
//! Where all commands only show something, the text must name a real obstacle, which the user then
//! removes. So every session has to end with a healthy cluster.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::support::program::RunOutput;
use crate::support::world::ClusterEngine;

use super::rows::{Ledger, Row};
use super::shell::{self, Invocation};
use super::site::{Obstacle, ObstacleKind, Site};
use super::{kubectl, screen};

const STATUS: &str = "kubectl mariadb status db -n shop --context prod";
const ACCEPT_LOSS: &str = "--accept-data-loss=";
const MAX_COMMANDS: usize = 50;

/// How the printed commands have failed the user.
#[derive(Debug)]
#[allow(dead_code, reason = "the fields are for the message of a failed test")]
pub enum Defect {
    /// No command changes anything, and the text names no real obstacle.
    DeadEnd,
    /// `status` shows the same screen again, or the commands never end.
    Loop,
    /// A command waits for something that does not happen, and names no real obstacle.
    EndlessWait,
    /// The command of `status` is refused, and the screen has announced no decision.
    Refused(String),
    /// A command does not work as it is printed.
    Unusable(String),
    /// The screen of `status` does not fit the terminal, or has several commands.
    TooLong,
    /// The world contradicts the text.
    Untrue(String),
    RowsLost(Vec<Row>),
    /// The user is told to replace the data of the server that clients write to.
    DiscardsPrimary,
}

/// The part of an output that tells what to do.
struct Advice {
    text: String,
    commands: Vec<String>,
    /// It follows a success, so it need not lead anywhere.
    is_optional: bool,
}

/// What the user does after a command.
enum Next {
    /// The next command of the same advice.
    Continue {
        has_changed: bool,
    },
    Follow(Advice),
    Status,
}

pub struct User {
    site: Site,
    ledger: Ledger,
    commands_run: usize,
    /// Since the last `status`.
    last_refusal: String,
    pub transcript: String,
    /// For tests of this test: each command that contains the first text reads as the second.
    pub wrong_hint: Option<(&'static str, &'static str)>,
}

impl User {
    pub fn new(site: Site) -> Self {
        Self {
            ledger: Ledger::new(&site),
            site,
            commands_run: 0,
            last_refusal: String::new(),
            transcript: String::new(),
            wrong_hint: None,
        }
    }

    pub async fn follow_hints(&mut self) -> Result<(), Defect> {
        let mut visited = BTreeSet::new();
        loop {
            let status = self.parse(STATUS)?.remove(0);
            let screen = self.run_plugin(&status).await?.stdout;
            let pod_count = screen
                .lines()
                .filter(|line| line.starts_with("db-"))
                .count();
            if screen::height(&screen) > 20 + pod_count.max(3)
                || screen::listed_commands(&screen).len() > 1
            {
                return Err(Defect::TooLong);
            }
            if screen.starts_with("Healthy") {
                return self.ledger.check_healthy(&self.site);
            }
            let obstacles = self.site.surroundings().obstacles.len();
            let refusal = std::mem::take(&mut self.last_refusal);
            if !visited.insert((screen.clone(), obstacles)) {
                // The way back to `status` is only right if the refusal named a real obstacle.
                let obstacle = self.obstacle_named_in(&refusal, |_| true);
                self.remove_obstacle(obstacle.ok_or(Defect::Loop)?)?;
                continue;
            }

            self.follow_first_finding(&screen).await?;
            self.let_time_pass()?;
        }
    }

    async fn follow_first_finding(&mut self, screen: &str) -> Result<(), Defect> {
        let findings = screen::findings(screen);
        let first = findings.first().ok_or(Defect::DeadEnd)?;
        let verdict = screen::verdict(screen);
        let mut advice = Advice {
            text: format!("{verdict}{}", first.text),
            commands: screen::listed_commands(first.text),
            is_optional: false,
        };

        let mut may_be_refused = screen.contains("A decision is required");
        loop {
            match self.follow_advice(&advice).await? {
                Next::Follow(next) => {
                    let is_first = !std::mem::replace(&mut may_be_refused, true);
                    if next.text.starts_with("refused") {
                        if is_first && next.text.contains("Nothing was changed") {
                            return Err(Defect::Refused(next.text));
                        }
                        self.last_refusal.clone_from(&next.text);
                    }
                    advice = next;
                }
                Next::Status | Next::Continue { has_changed: true } => return Ok(()),
                Next::Continue { .. } if advice.is_optional => return Ok(()),
                Next::Continue { .. } => break,
            }
        }

        // Nothing was changed. `status` must have reported the obstacle for what it is.
        let is_reported = |obstacle: &Obstacle| {
            let mut reports = findings
                .iter()
                .filter(|it| it.code == obstacle.finding_code());
            reports.any(|finding| format!("{verdict}{}", finding.text).contains(&obstacle.pod()))
        };
        let obstacle = self.obstacle_named_in(&advice.text, is_reported);
        self.remove_obstacle(obstacle.ok_or(Defect::DeadEnd)?)
    }

    async fn follow_advice(&mut self, advice: &Advice) -> Result<Next, Defect> {
        let lines: Vec<&str> = (advice.commands.iter())
            .map(|line| match self.wrong_hint {
                Some((printed, instead)) if line.contains(printed) => instead,
                _ => line,
            })
            .filter(|line| !line.starts_with("kubectl mariadb explain"))
            .collect();
        if lines.is_empty() && !advice.is_optional {
            return Err(Defect::DeadEnd);
        }

        // A loss is the user's decision. This user accepts it, after the commands that prepare it.
        let offers_loss = lines.iter().any(|line| line.contains(ACCEPT_LOSS));
        let mut has_changed = false;
        for line in lines {
            if offers_loss && line.contains("operation resume") {
                continue;
            }
            let prepares_loss = offers_loss
                && (line.contains("operation abort") || line.contains("galera grastate"));

            for invocation in self.parse(line)? {
                match self.run(&invocation).await? {
                    Next::Continue { has_changed: now } => has_changed |= now,
                    _ if prepares_loss => {}
                    next => return Ok(next),
                }
            }
        }
        Ok(Next::Continue { has_changed })
    }

    fn parse(&mut self, line: &str) -> Result<Vec<Invocation>, Defect> {
        writeln!(self.transcript, "$ {line}").unwrap();
        self.commands_run += 1;
        if self.commands_run > MAX_COMMANDS {
            return Err(Defect::Loop);
        }
        parse_printed(line)
    }

    async fn run(&mut self, invocation: &Invocation) -> Result<Next, Defect> {
        let words: Vec<&str> = invocation.words.iter().map(String::as_str).collect();
        let args = match words[1..] {
            ["mariadb", "status", ..] => return Ok(Next::Status),
            ["mariadb", "repair", ..] => return self.plan_repair(invocation).await,
            ["mariadb", ..] => &words[2..],
            ["taint", "node", node, ..] => return self.decide_about_node(node, invocation),
            _ => {
                let has_changed = kubectl::run(&self.site, invocation)?;
                self.let_time_pass()?;
                return Ok(Next::Continue { has_changed });
            }
        };

        let only_reads = only_reads(args);
        if !only_reads && args[0] != "operation" {
            self.begin_operation(args)?;
        }
        let run = self.run_plugin(invocation).await?;
        if self.site.has_stalled() {
            let obstacle = self.obstacle_named_in(screen::last_wait(&run.stderr), |_| true);
            self.remove_obstacle(obstacle.ok_or(Defect::EndlessWait)?)?;
            return Ok(Next::Status);
        }
        self.let_time_pass()?;

        let mut commands = screen::listed_commands(&run.stdout);
        commands.extend(screen::hinted_command(&run.stderr));
        Ok(match run.exit_code {
            2 => return Err(Defect::Unusable(run.stderr)),
            0 | 3 | 5 if only_reads && commands.is_empty() => Next::Continue { has_changed: false },
            0 if commands.is_empty() && args[0] == "sql" => Next::Continue { has_changed: true },
            0 if commands.is_empty() => Next::Status,
            exit => Next::Follow(Advice {
                text: if run.stdout.is_empty() {
                    run.stderr
                } else {
                    run.stdout
                },
                commands,
                is_optional: exit == 0,
            }),
        })
    }

    /// The simulated servers have no option files, so `repair` only shows its plan, and the user
    /// removes the obstacle. The trials `repair::` carry such plans out.
    async fn plan_repair(&mut self, invocation: &Invocation) -> Result<Next, Defect> {
        let args = [&invocation.words[2..], &["--dry-run".to_owned()]].concat();
        let run = self.site.run_plugin(&args).await;
        let output = format!("{}{}", run.stderr, run.stdout);
        writeln!(self.transcript, "{output}[exit {}]", run.exit_code).unwrap();
        if run.exit_code != 0 {
            return Err(Defect::Unusable(output));
        }
        Ok(Next::Continue { has_changed: false })
    }

    fn begin_operation(&mut self, args: &[&str]) -> Result<(), Defect> {
        let loss = args.iter().find_map(|arg| arg.strip_prefix(ACCEPT_LOSS));
        let primary = self.site.with_cluster(|cluster| {
            let ClusterEngine::Gtid(replication) = &mut cluster.engine else {
                return None;
            };
            let selected = cluster.client_service_target?;
            let server = replication.server(selected);
            let is_primary = server.is_running && !server.read_only && server.channel.is_none();
            is_primary.then(|| cluster.pod_name(selected))
        });

        if loss.is_some() && args[0] == "rebuild" && primary.as_deref() == Some(args[1]) {
            return Err(Defect::DiscardsPrimary);
        }
        self.ledger.accept(&self.site, loss)
    }

    async fn run_plugin(&mut self, invocation: &Invocation) -> Result<RunOutput, Defect> {
        // The program shares the working directory of the tests, so paths are made absolute.
        let in_folder = |word: &String| match word.strip_suffix(".sql") {
            Some(_) => self.site.folder().join(word).display().to_string(),
            None => word.clone(),
        };
        let args: Vec<String> = invocation.words[2..].iter().map(in_folder).collect();
        let run = self.site.run_plugin(&args).await;
        remove_saved_transactions(&run.stdout);
        run.assert_progress_is_readable();

        let output = format!("{}{}", run.stderr, run.stdout);
        writeln!(self.transcript, "{output}[exit {}]", run.exit_code).unwrap();
        let listed = screen::listed_commands(&output);
        for line in screen::quoted_commands(&output).chain(listed.iter().map(String::as_str)) {
            parse_printed(line)?;
        }
        Ok(run)
    }

    /// Only the user can find out whether a machine is off for good.
    fn decide_about_node(&mut self, node: &str, taint: &Invocation) -> Result<Next, Defect> {
        let obstacles = self.site.surroundings().obstacles.clone();
        let obstacle = (obstacles.into_iter())
            .find(|obstacle| obstacle.failed_node() == Some(node))
            .ok_or_else(|| Defect::Untrue(format!("{node} has not failed")))?;

        if obstacle.kind == ObstacleKind::NodeReboots {
            self.remove_obstacle(obstacle)?;
            return Ok(Next::Status);
        }
        kubectl::run(&self.site, taint)?;
        self.remove_obstacle(obstacle)?;
        Ok(Next::Continue { has_changed: true })
    }

    fn obstacle_named_in(&self, text: &str, fits: impl Fn(&Obstacle) -> bool) -> Option<Obstacle> {
        let obstacles = self.site.surroundings().obstacles.clone();
        (obstacles.into_iter()).find(|obstacle| obstacle.is_named_in(text) && fits(obstacle))
    }

    fn remove_obstacle(&mut self, obstacle: Obstacle) -> Result<(), Defect> {
        writeln!(self.transcript, "# the user deals with {obstacle:?}").unwrap();
        self.site.remove_obstacle(obstacle);
        self.let_time_pass()
    }

    fn let_time_pass(&mut self) -> Result<(), Defect> {
        self.site.let_time_pass();
        self.ledger.check_rows(&self.site)
    }
}

/// The programs of a printed line, each of which must reach the cluster that the user has named.
fn parse_printed(line: &str) -> Result<Vec<Invocation>, Defect> {
    let invocations = shell::parse_line(line);
    let invocations =
        invocations.map_err(|error| Defect::Unusable(format!("{line}: {error:?}")))?;

    for Invocation { words, .. } in &invocations {
        let has = |pair: [&str; 2]| words.windows(2).any(|window| window == pair);
        let reaches_cluster = has(["-n", "shop"]) && has(["--context", "prod"]);
        if !reaches_cluster && !has(["mariadb", "explain"]) {
            return Err(Defect::Unusable(format!("{line}: the flags are missing")));
        }
    }
    Ok(invocations)
}

fn only_reads(args: &[&str]) -> bool {
    match args {
        ["sql", ..] => !args.contains(&"--write"),
        _ => matches!(
            args,
            ["backup" | "can-stop", ..]
                | ["galera", "grastate", ..]
                | ["operation", "show", ..]
                | ["pvc", "list", ..]
        ),
    }
}

/// `failover` saves the transactions that only the old primary has in the working directory.
fn remove_saved_transactions(stdout: &str) {
    for word in stdout.split_whitespace() {
        let file = word.trim_end_matches(['.', ',', ':']);
        if file.starts_with("db-") && file.ends_with("Z.sql") {
            // A concurrent session may have removed a file of the same name.
            let _ = std::fs::remove_file(file);
        }
    }
}
