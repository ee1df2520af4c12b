//! The manual of each command, without its flags. `--help`, the man pages and `docs/commands.md` are made from it.

use clap::{Command, CommandFactory as _};

use super::Request;
use crate::failure::Exit::{self, Declined, Forbidden, Refused, TimedOut, Unhealthy, Unobserved};

/// The command that lists the options of all commands.
pub const OPTIONS: &str = "options";

/// Of one command.
pub struct ManualPage {
    /// The words after `kubectl mariadb`.
    pub command: &'static str,
    /// What an example does, and what is typed after `kubectl mariadb`.
    pub examples: &'static [(&'static str, &'static str)],
    /// How it can end, beside [`ALWAYS`].
    pub exits: &'static [Exit],
}

/// How every command can end.
pub const ALWAYS: [Exit; 4] = [Exit::Ok, Exit::Failed, Exit::Usage, Exit::Interrupted];

/// How a command can end that changes a cluster, or creates pods.
const CHANGES: &[Exit] = &[Unobserved, Refused, TimedOut, Declined, Forbidden];

pub const PAGES: &[ManualPage] = &[
    ManualPage {
        command: "status",
        examples: &[
            (
                "All clusters that you may see, the worst first",
                "status -A",
            ),
            ("One cluster: what is wrong, and what to do", "status db"),
        ],
        exits: &[Unhealthy, Unobserved, Forbidden],
    },
    ManualPage {
        command: "wait",
        examples: &[
            (
                "Wait until all members of a Galera cluster are Synced",
                "wait db --for=synced --timeout=10m",
            ),
            (
                "Wait until db-0 is the primary",
                "wait db --for=primary=db-0",
            ),
        ],
        exits: &[TimedOut, Declined, Forbidden],
    },
    ManualPage {
        command: "can-stop",
        examples: &[
            ("Can this pod be stopped now?", "can-stop db-2"),
            ("Can this node be drained now?", "can-stop --node n1"),
        ],
        exits: &[Unobserved, Refused, Forbidden],
    },
    ManualPage {
        command: "sql",
        examples: &[
            (
                "Run a statement on all servers, and mark differences",
                "sql db -e 'SELECT COUNT(*) FROM shop.orders' --on all",
            ),
            (
                "Values for a script",
                "sql db -e 'SELECT COUNT(*) FROM shop.orders' -o json",
            ),
        ],
        exits: &[Unobserved, Refused, Declined, Forbidden],
    },
    ManualPage {
        command: "galera grastate",
        examples: &[
            ("What each member has on disk", "galera grastate db"),
            (
                "Also find positions that the files do not contain",
                "galera grastate db --recover-positions",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "galera recover",
        examples: &[
            (
                "Only show what would be done",
                "galera recover db --dry-run",
            ),
            (
                "Bootstrap the cluster from the most advanced member",
                "galera recover db",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "galera bootstrap",
        examples: &[
            (
                "Only show what would be done, and what would be lost",
                "galera bootstrap db-1 --dry-run",
            ),
            (
                "Bootstrap the cluster from this pod",
                "galera bootstrap db-1",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "stop",
        examples: &[
            ("Stop all servers; no data is lost", "stop db"),
            ("Only show what would be done", "stop db --dry-run"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "start",
        examples: &[
            ("Start a cluster that was stopped with `stop`", "start db"),
            ("Only show what would be done", "start db --dry-run"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "suspend",
        examples: &[
            (
                "Let mariadb-operator change nothing until `unsuspend`",
                "suspend db",
            ),
            ("Only show what would be done", "suspend db --dry-run"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "unsuspend",
        examples: &[
            (
                "Let mariadb-operator manage the cluster again",
                "unsuspend db",
            ),
            ("Only check whether that is safe", "unsuspend db --dry-run"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "upgrade",
        examples: &[
            (
                "Upgrade only the pod with the highest ordinal",
                "upgrade db --image mariadb:11.8.9 --partition 2",
            ),
            ("Then the others", "upgrade db --partition 0"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "restart",
        examples: &[
            ("Restart all pods, one at a time", "restart db"),
            ("Restart a pod whose server hangs", "restart db --pod db-2"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "switchover",
        examples: &[
            ("Only show what would be done", "switchover db --dry-run"),
            ("Make db-0 the primary", "switchover db --to db-0"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "failover",
        examples: &[
            (
                "Replace the primary by the replica that has received most",
                "failover db",
            ),
            (
                "Only show what would be done if db-2 were promoted",
                "failover db --to db-2 --dry-run",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "scale",
        examples: &[
            ("Add members until there are four", "scale db --replicas 4"),
            (
                "Remove the member with the highest ordinal, and keep its volume",
                "scale db --replicas 3",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "rebuild",
        examples: &[
            (
                "Replace the data of a member by a copy from another one",
                "rebuild db-2",
            ),
            (
                "The volume is lost with its node",
                "rebuild db-2 --new-volume",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup create",
        examples: &[
            (
                "A dump of all databases, in a local file",
                "backup create db --to db.sql",
            ),
            (
                "A copy of all files, on a PVC",
                "backup create db --to pvc/backups/monday --method physical",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup schedule",
        examples: &[
            (
                "A backup every night on a new PVC, kept for two weeks",
                "backup schedule db --cron @daily --to pvc/nightly --size 20Gi --keep 14d",
            ),
            (
                "The manifests for a Git repository",
                "backup schedule db --cron @daily --to pvc/backups --keep 7 --dry-run -o yaml",
            ),
            (
                "Remove the schedule, and keep its backups",
                "backup schedule db --remove",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup list",
        examples: &[
            (
                "The backups on a PVC, the newest first",
                "backup list pvc/backups",
            ),
            ("Only their names", "backup list pvc/backups -o name"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup prune",
        examples: &[
            (
                "Only show which backups are older than two weeks",
                "backup prune pvc/backups --keep 14d --dry-run",
            ),
            (
                "Keep only the newest backup of each cluster",
                "backup prune pvc/backups --keep 1",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup logs",
        examples: &[
            (
                "Copy the binary logs that are new since the last copy",
                "backup logs db.sql",
            ),
            ("The same for a script", "backup logs db.sql -o json"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup show",
        examples: &[
            (
                "Is there a backup, and do the schedules work?",
                "backup show db",
            ),
            (
                "Which times can be restored from one backup?",
                "backup show db --from pvc/backups/monday",
            ),
        ],
        exits: &[Exit::Unhealthy, Exit::Unobserved, Exit::Forbidden],
    },
    ManualPage {
        command: "backup verify",
        examples: &[
            ("Is the file as it was made?", "backup verify db.sql"),
            (
                "Does a server start on it, and can every table be read?",
                "backup verify db.sql --level start",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup extract",
        examples: &[
            (
                "A dump of one database from a backup of all",
                "backup extract db.sql --to shop.sql -D shop",
            ),
            (
                "The same for a script",
                "backup extract db.sql --to shop.sql -D shop -o json",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "backup errant",
        examples: &[
            (
                "Save what only db-2 has, before it is rebuilt",
                "backup errant db-2 --to db-2-errant.sql",
            ),
            (
                "The same for a script",
                "backup errant db-2 --to db-2-errant.sql -o json",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "restore",
        examples: &[
            (
                "Only show the plan that replaces all files",
                "restore db --from pvc/backups/monday --method physical --dry-run",
            ),
            (
                "Replace the databases by those of the backup",
                "restore db --from db.sql",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "verify-data",
        examples: &[
            ("Compare all rows of all servers", "verify-data db"),
            (
                "The same, but give up after 30 minutes",
                "verify-data db --timeout 30m",
            ),
        ],
        exits: &[
            Unhealthy, Unobserved, Refused, TimedOut, Declined, Forbidden,
        ],
    },
    ManualPage {
        command: "pvc list",
        examples: &[
            (
                "The PVCs of a cluster, and which of them are needed",
                "pvc list db",
            ),
            (
                "Also read the volumes that no pod mounts",
                "pvc list db --inspect",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "pvc prune",
        examples: &[
            ("Delete PVCs left by a scale-in", "pvc prune db"),
            ("Only show what would be deleted", "pvc prune db --dry-run"),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "pvc expand",
        examples: &[
            ("Expand the data volumes", "pvc expand db --size 2Gi"),
            (
                "Only show what would be done",
                "pvc expand db --size 2Gi --dry-run",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "operation list",
        examples: &[
            ("The latest operation on each cluster", "operation list"),
            ("Without the header", "operation list --no-headers"),
        ],
        exits: &[Forbidden],
    },
    ManualPage {
        command: "operation show",
        examples: &[
            ("Who started it, and its current step", "operation show db"),
            (
                "The same for the only cluster of the namespace",
                "operation show",
            ),
        ],
        exits: &[Declined, Forbidden],
    },
    ManualPage {
        command: "operation stop",
        examples: &[
            ("Let it end after its current step", "operation stop db"),
            ("The same in another namespace", "operation stop db -n crm"),
        ],
        exits: &[Declined, Forbidden],
    },
    ManualPage {
        command: "operation resume",
        examples: &[
            (
                "Complete an operation whose command was killed",
                "operation resume db",
            ),
            (
                "Only show the remaining steps",
                "operation resume db --dry-run",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "operation abort",
        examples: &[
            ("Revert its steps", "operation abort db"),
            (
                "Only remove the lock, and print how to finish by hand",
                "operation abort db --give-up",
            ),
        ],
        exits: CHANGES,
    },
    ManualPage {
        command: "explain",
        examples: &[
            ("What a finding means, and what to do", "explain MDB120"),
            ("An exit code", "explain 5"),
        ],
        exits: &[],
    },
    ManualPage {
        command: "completion",
        examples: &[
            (
                "For `kubectl mariadb`, in every shell",
                "completion --install",
            ),
            ("For `kubectl-mariadb`, in this shell", "completion bash"),
        ],
        exits: &[],
    },
    ManualPage {
        command: "version",
        examples: &[
            (
                "Of the plugin, Kubernetes, mariadb-operator and the servers",
                "version",
            ),
            (
                "Only of the plugin, without any request",
                "version --client",
            ),
        ],
        exits: &[],
    },
    ManualPage {
        command: OPTIONS,
        examples: &[("Connection, credentials, output format", "options")],
        exits: &[],
    },
];

/// The command line with its manual. The options of all commands are in the text of one command, and not in that of each.
#[must_use]
pub fn command(width: usize) -> Command {
    let options = Command::new(OPTIONS)
        .about("List the options that all commands accept")
        .defer(list_options);
    let whole = Request::command().mut_args(|arg| {
        if arg.is_global_set() {
            arg.hide(true)
        } else {
            arg
        }
    });
    let start = format!(
        "Start with: kubectl mariadb status\nExit codes and findings: kubectl mariadb explain\n{MORE}"
    );
    let whole = whole
        .subcommand(options)
        .term_width(width)
        .after_help(start);
    whole.mut_subcommands(|command| explained(command, ""))
}

/// Makes the list of the global options the help of a command that has inherited them.
fn list_options(command: Command) -> Command {
    let listed = command
        .clone()
        .disable_help_flag(true)
        .help_template("{all-args}")
        .mut_args(|arg| arg.hide(false))
        .render_help();
    command.override_help(listed)
}

const MORE: &str = "Options of all commands, such as -n and -o: kubectl mariadb options";

/// Adds the examples.
fn explained(command: Command, above: &str) -> Command {
    let name = format!("{above}{}", command.get_name());
    let command = command.mut_subcommands(|command| explained(command, &format!("{name} ")));
    let Some(page) = PAGES.iter().find(|page| page.command == name) else {
        return command.after_help(MORE);
    };
    let examples = page
        .examples
        .iter()
        .map(|(does, line)| format!("  # {does}\n  kubectl mariadb {line}\n"));
    command.after_help(MORE).after_long_help(format!(
        "Examples:\n{}\n{MORE}",
        examples.collect::<String>()
    ))
}
