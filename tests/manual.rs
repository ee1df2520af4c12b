//! `docs/commands.md`: the manual of each command, and what its examples print. They run against a
//! simulated cluster, so the page shows no output that does not exist.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::Command;
use futures::stream::{self, StreamExt as _};
use kubectl_mariadb::internal::cli::{COMMON_EXITS, MANUAL_PAGES, ManualPage, command_with_manual};

use crate::permissions::{
    controlled, crashed, diverged, fleet, hangs, led_by_another, operated, replicating, scaled_in,
    without_node,
};
use crate::support::program::{RunOutput, run_quickly, start_plugin};
use crate::support::server::{FakeApiServer, FakeResponse};
use crate::support::world::client::SqlReply;
use crate::support::world::{SharedWorld, SimCluster, World};
use crate::{backup_schedule, doctor, screens, sessions};

/// The simulated cluster of an example, and what was done before.
struct Scene {
    line: &'static str,
    world: fn() -> SharedWorld,
    before: &'static [&'static str],
}

const fn scene(line: &'static str, world: fn() -> SharedWorld) -> Scene {
    Scene {
        line,
        world,
        before: &[],
    }
}

const fn after(
    before: &'static [&'static str],
    line: &'static str,
    world: fn() -> SharedWorld,
) -> Scene {
    Scene {
        line,
        world,
        before,
    }
}

const BACKUP: &str = "backup create db --to db.sql";
const ON_PVC: &str = "backup create db --to pvc/backups/monday --method physical";
const SCHEDULE: &str = "backup schedule db --cron @daily --to pvc/nightly --size 20Gi --keep 14d";
/// Its command is killed in the middle.
const KILLED: &str = "killed: stop db";

/// Examples that are not here are shown without output: they print a script, change this machine,
/// or stop another command.
const SCENES: &[Scene] = &[
    scene("status -A", screens::fleet),
    scene("status db", screens::hung_member),
    scene("doctor db", doctor::neglected),
    scene("doctor -A --fail-on warning", doctor::fleet),
    scene("wait db --for=synced --timeout=10m", controlled),
    scene("wait db --for=primary=db-0", replicating),
    scene("can-stop db-2", controlled),
    scene("can-stop --node n1", screens::node),
    scene("top db", sessions::blocked),
    scene("top db --by client", sessions::blocked),
    scene("kill db --blockers", sessions::blocked),
    scene(
        "kill db --idle-in-transaction 5m --dry-run",
        sessions::blocked,
    ),
    scene(
        "logs db --timeline --since 12h",
        crate::logs::with_incidents,
    ),
    scene("logs db --grep ERROR", crate::logs::with_incidents),
    scene(
        "sql db -e 'SELECT COUNT(*) FROM shop.orders' --on all",
        answering,
    ),
    scene(
        "sql db -e 'SELECT COUNT(*) FROM shop.orders' -o json",
        answering,
    ),
    scene("galera grastate db", controlled),
    scene("galera grastate db --recover-positions", screens::killed),
    scene("galera recover db --dry-run", crashed),
    scene("galera recover db", crashed),
    scene("galera bootstrap db-1 --dry-run", crashed),
    scene("galera bootstrap db-1", crashed),
    scene("stop db", controlled),
    scene("stop db --dry-run", controlled),
    after(&["stop db"], "start db", controlled),
    after(&["stop db"], "start db --dry-run", controlled),
    scene("suspend db", operated),
    scene("suspend db --dry-run", operated),
    after(&["suspend db"], "unsuspend db", operated),
    after(&["suspend db"], "unsuspend db --dry-run", operated),
    scene(
        "upgrade db --image mariadb:11.8.9 --partition 2",
        controlled,
    ),
    after(
        &["upgrade db --image mariadb:11.8.9 --partition 2"],
        "upgrade db --partition 0",
        controlled,
    ),
    scene("restart db", controlled),
    scene("restart db --pod db-2", controlled),
    scene("switchover db --dry-run", led_by_another),
    scene("switchover db --to db-0", led_by_another),
    scene("failover db", hangs),
    scene("failover db --to db-2 --dry-run", hangs),
    scene("scale db --replicas 4", controlled),
    after(
        &["scale db --replicas 4"],
        "scale db --replicas 3",
        controlled,
    ),
    scene("rebuild db-2", controlled),
    scene("rebuild db-2 --new-volume", without_node),
    scene(BACKUP, replicating),
    scene(SCHEDULE, backup_schedule::replicating),
    after(
        &[SCHEDULE],
        "backup schedule db --remove",
        backup_schedule::replicating,
    ),
    scene(ON_PVC, replicating),
    after(&[ON_PVC], "backup list pvc/backups", replicating),
    after(
        &[ON_PVC],
        "backup prune pvc/backups --keep 14d --dry-run",
        replicating,
    ),
    after(
        &[ON_PVC, "backup create db --to pvc/backups/tuesday"],
        "backup prune pvc/backups --keep 1",
        replicating,
    ),
    after(&[ON_PVC], "backup list pvc/backups -o name", replicating),
    after(&[BACKUP], "backup verify db.sql", replicating),
    after(&[BACKUP], "backup verify db.sql --level start", replicating),
    after(
        &[BACKUP],
        "backup extract db.sql --to shop.sql -D shop",
        replicating,
    ),
    after(
        &[BACKUP],
        "backup extract db.sql --to shop.sql -D shop -o json",
        replicating,
    ),
    scene("backup errant db-2 --to db-2-errant.sql", diverged),
    scene("backup errant db-2 --to db-2-errant.sql -o json", diverged),
    after(
        &[ON_PVC],
        "restore db --from pvc/backups/monday --method physical --dry-run",
        replicating,
    ),
    after(&[BACKUP], "backup logs db.sql", replicating),
    after(&[BACKUP], "backup logs db.sql -o json", replicating),
    after(&[BACKUP], "backup show db", replicating),
    after(
        &[ON_PVC],
        "backup show db --from pvc/backups/monday",
        replicating,
    ),
    after(&[BACKUP], "restore db --from db.sql", replicating),
    scene("verify-data db", replicating),
    scene("verify-data db --timeout 30m", replicating),
    scene("pvc list db", scaled_in),
    scene("pvc list db --inspect", scaled_in),
    scene("pvc usage db", replicating),
    scene("binlog purge db --keep 3d", replicating),
    scene("pvc prune db", scaled_in),
    scene("pvc prune db --dry-run", scaled_in),
    scene("pvc expand db --size 2Gi", controlled),
    scene("pvc expand db --size 2Gi --dry-run", controlled),
    after(&["stop db"], "operation list", controlled),
    after(&["stop db"], "operation list --no-headers", controlled),
    after(&[KILLED], "operation show db", controlled),
    after(&[KILLED], "operation show", controlled),
    after(&[KILLED], "operation resume db", controlled),
    after(&[KILLED], "operation resume db --dry-run", controlled),
    after(&[KILLED], "operation abort db", controlled),
    after(&[KILLED], "operation abort db --give-up", controlled),
    scene("explain MDB120", fleet),
    scene("explain 5", fleet),
    scene("version", fleet),
    scene("version --client", fleet),
];

fn answering() -> SharedWorld {
    let world = World::with_clusters([SimCluster::replication("shop", "db", 3)]);
    world.lock().set_reply(
        "SELECT COUNT(*) FROM shop.orders",
        SqlReply::rows(&["COUNT(*)"], &[&[Some("48210")]]),
    );
    world
}

/// The words of a line, as a shell has them.
fn words(line: &str) -> Vec<String> {
    let parts = line.split('\'').enumerate();
    parts
        .flat_map(|(at, part)| {
            if at % 2 == 1 {
                vec![part]
            } else {
                part.split_whitespace().collect()
            }
        })
        .map(str::to_owned)
        .collect()
}

/// The command of a line.
fn command_of<'c>(whole: &'c Command, words: &[String]) -> &'c Command {
    let next = words.first().and_then(|word| whole.find_subcommand(word));
    next.map_or(whole, |next| command_of(next, &words[1..]))
}

/// What is typed: with the answer to the question that the command would ask.
fn typed(whole: &Command, line: &str) -> String {
    let asks = command_of(whole, &words(line))
        .get_arguments()
        .any(|arg| arg.get_id() == "yes");
    if asks && !line.contains("--dry-run") {
        format!("{line} -y")
    } else {
        line.to_owned()
    }
}

async fn run(whole: &Command, world: &SharedWorld, line: &str, folder: &Path) -> RunOutput {
    let in_folder = |word: String| {
        if word.ends_with(".sql") {
            folder.join(word).display().to_string()
        } else {
            word
        }
    };
    let (killed, line) = line
        .strip_prefix("killed: ")
        .map_or((false, line), |line| (true, line));
    let args: Vec<String> = words(&typed(whole, line))
        .into_iter()
        .map(in_folder)
        .collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let world = world.clone();
    let changes = AtomicUsize::new(0);
    let server = FakeApiServer::start(move |request| {
        let is_change = request.method == "PATCH" && !request.path.contains("dryRun");
        let changed = changes.fetch_add(usize::from(is_change), Ordering::Relaxed);
        if killed && changed > 3 {
            FakeResponse::error(401, "Unauthorized")
        } else {
            world.respond(request)
        }
    })
    .await;
    // The second check of these comes after eight seconds.
    if ["wait", "can-stop", "pvc"].contains(&args[0]) {
        start_plugin(&server, &args, false).wait_for_exit().await
    } else {
        run_quickly(&server, &args).await
    }
}

/// What the terminal shows of an example.
async fn shown(whole: &Command, does: &str, line: &str) -> String {
    let Some(scene) = SCENES.iter().find(|scene| scene.line == line) else {
        return format!("# {does}\n$ kubectl mariadb {line}\n");
    };
    let world = (scene.world)();
    let folder = tempfile::tempdir().unwrap();
    for line in scene.before {
        run(whole, &world, line, folder.path()).await;
    }
    let run = run(whole, &world, line, folder.path()).await;
    let text = format!(
        "{}\n{}",
        without_progress(&crate::operations::without_waits(&run.stderr)),
        run.stdout
    );
    let text = text.replace(&format!("{}/", folder.path().display()), "");
    let text: Vec<&str> = text.lines().map(str::trim_end).collect();
    let exit = if run.exit_code == 0 {
        String::new()
    } else {
        format!("(exit code {})\n", run.exit_code)
    };
    format!(
        "# {does}\n$ kubectl mariadb {}\n{}\n{exit}",
        typed(whole, line),
        text.join("\n").trim_matches('\n')
    )
}

/// Without the steps as they are done: the plan has the same words.
fn without_progress(text: &str) -> String {
    let mut is_step = false;
    let rest = text.lines().filter(|line| {
        is_step =
            line.starts_with('[') && line.contains("] ") || is_step && line.starts_with("      ");
        !is_step
    });
    rest.collect::<Vec<_>>().join("\n")
}

/// Options that many commands have; the head of the page explains them.
const COMMON: [&str; 4] = ["help", "yes", "dry_run", "show_requests"];

/// Its text, its own options, examples and exit codes.
async fn section(whole: &Command, page: &ManualPage) -> String {
    let mut command = command_of(whole, &words(page.command)).clone();
    let about = command
        .get_long_about()
        .or(command.get_about())
        .unwrap()
        .to_string();
    let name = format!("kubectl mariadb {}", page.command);
    command = command.mut_args(|arg| {
        if COMMON.contains(&arg.get_id().as_str()) {
            arg.hide(true)
        } else {
            arg
        }
    });
    command = command
        .bin_name(&name)
        .help_template("{usage-heading} {usage}\n\n{all-args}")
        .after_help("")
        .after_long_help("");
    let help = command.render_help().to_string();
    let help: Vec<&str> = help.lines().map(str::trim_end).collect();
    let mut text = format!(
        "\n## {}\n\n{about}\n\n```\n{}\n```\n",
        page.command,
        help.join("\n").trim_matches('\n')
    );
    for (does, line) in page.examples {
        write!(text, "\n```\n{}```\n", shown(whole, does, line).await).unwrap();
    }
    let mut codes: Vec<u8> = COMMON_EXITS
        .iter()
        .chain(page.exit_codes)
        .map(|exit| exit.code())
        .collect();
    codes.sort_unstable();
    let codes: Vec<String> = codes.iter().map(u8::to_string).collect();
    writeln!(text, "\n[Exit codes](exit-codes.md): {}", codes.join(", ")).unwrap();
    text
}

const HEAD: &str = "<!-- Written by a test from the code and its output: UPDATE_DOCS=1 cargo test --test hermetic manual -->
# Commands

Commands take the name of a cluster (`db`, `sts/db` or `mariadb/db`) or, if they are about one pod, of a pod (`db-2`). Without a name,
`status` shows every cluster of the namespace; other commands use the only cluster there is, or let you choose from a list.

Commands that change something show their plan and ask first ([how operations work](operations.md), [what each command checks and
refuses](safety.md)). All of them accept these options:

| option | what it does |
|---|---|
| `-y`, `--yes` | answers yes to all questions, as in the examples below |
| `--dry-run` | only shows the plan; `--dry-run=server` also asks the API server whether it would accept each request |
| `--show-requests` | shows each request that changes something before it is sent, without secrets |

The examples were run against a simulated cluster. The progress of each step is left out.

";

#[tokio::test]
async fn the_page_shows_what_the_commands_print() {
    let mut whole = command_with_manual(100);
    whole.build();
    let mut text = String::from(HEAD);
    text.push_str("| command | what it does |\n|---|---|\n");
    for page in MANUAL_PAGES {
        let about = command_of(&whole, &words(page.command))
            .get_about()
            .unwrap()
            .to_string();
        writeln!(
            text,
            "| [`{}`](#{}) | {about} |",
            page.command,
            page.command.replace(' ', "-")
        )
        .unwrap();
    }
    let sections = stream::iter(MANUAL_PAGES)
        .map(|page| section(&whole, page))
        .buffered(8)
        .collect::<Vec<_>>()
        .await;
    text.push_str(&sections.concat());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/commands.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    let differs = timeless(&written)
        .lines()
        .zip(timeless(&text).lines())
        .find(|(old, new)| old != new)
        .map(|(old, new)| format!("- {old}\n+ {new}"));
    let update = "UPDATE_DOCS=1 cargo test --test hermetic manual";
    assert!(
        timeless(&written) == timeless(&text),
        "docs/commands.md is not what the program prints; run: {update}\n{differs:?}"
    );
}

/// Without the seconds that something took.
fn timeless(text: &str) -> String {
    let mut result = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(|letter: char| letter.is_ascii_digit()) {
        let (before, number) = rest.split_at(at);
        let end = number
            .find(|letter: char| !letter.is_ascii_digit() && letter != '.')
            .unwrap_or(number.len());
        result.push_str(before);
        result.push_str(
            if number[end..].starts_with(" s") || number[end..].starts_with(" ms") {
                "N"
            } else {
                &number[..end]
            },
        );
        rest = &number[end..];
    }
    result + rest
}
