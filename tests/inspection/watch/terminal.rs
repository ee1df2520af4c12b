//! `status --watch` in a terminal: the screen is drawn, changes in place, and is given back as it
//! was.

use std::path::Path;
use std::time::Duration;

use kubectl_mariadb::internal::output::{LiveScreen, exit_on_panic};
use kubectl_mariadb::process::Process;
use kubectl_mariadb::process::keys::KeyReader;

use super::galera;
use crate::support::server::FakeApiServer;
use crate::support::terminal::{PLUGIN_BINARY, PseudoTerminal};
use crate::support::world::{ExecBehavior, SharedWorld};

/// Runs what a person does, beside the event loop of the fake API server.
async fn sit_down(person: impl FnOnce(SharedWorld, FakeApiServer) + Send + 'static) {
    let world = galera();
    let server = world.serve().await;
    tokio::task::spawn_blocking(move || person(world, server))
        .await
        .unwrap();
}

/// The program's own screen, without a cursor.
fn is_live(screen: &vt100::Screen) -> bool {
    screen.alternate_screen() && screen.hide_cursor()
}

/// The screen that was there before the program.
fn is_given_back(screen: &vt100::Screen) -> bool {
    !screen.alternate_screen() && !screen.hide_cursor()
}

fn shows(screen: &vt100::Screen, words: &str) -> bool {
    screen.contents().contains(words)
}

/// A shell with job control and without line editing of its own: it leaves the terminal's modes as
/// it finds them.
fn shell(kubeconfig: &Path) -> PseudoTerminal {
    let mut terminal = PseudoTerminal::with_program("sh", &["-im"], kubeconfig);
    terminal.wait_for_text("prompt> ");
    terminal
}

fn watch() -> String {
    format!("{PLUGIN_BINARY} status db -n shop -w\r")
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_drawn_in_place_and_q_leaves_the_last_state() {
    sit_down(|world, server| {
        let mut terminal = PseudoTerminal::open(&server, &["status", "db", "-n", "shop", "-w"]);
        terminal.resize(50, 80);
        terminal.wait_for_screen("healthy", |screen| {
            is_live(screen) && shows(screen, "Healthy") && shows(screen, "q: end")
        });
        terminal.take_text();
        world.lock().cluster("db").as_galera().disconnect(2);
        // A check may have read some of the members before the change and the others after it.
        terminal.wait_for_screen("degraded", |screen| {
            shows(screen, "Degraded: 2 of 3 members Synced") && shows(screen, "MDB212")
        });
        assert!(
            !shows(terminal.screen(), "Healthy:"),
            "{}",
            terminal.screen().contents()
        );
        let drawn = terminal.take_text();
        assert!(
            !drawn.contains("\x1b[2J") && !drawn.contains("\x1b[?1049"),
            "it began anew: {drawn:?}"
        );
        terminal.send_keys("q");
        assert_eq!(terminal.wait_for_exit(), 3);
        assert!(is_given_back(terminal.screen()));
        assert!(
            shows(terminal.screen(), "Degraded: 2 of 3 members Synced"),
            "{}",
            terminal.screen().contents()
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_gives_the_terminal_back_and_ends_with_130() {
    sit_down(|_world, server| {
        let mut terminal = shell(&server.kubeconfig());
        terminal.send_keys(&watch());
        terminal.wait_for_screen("healthy", |screen| {
            is_live(screen) && shows(screen, "q: end")
        });
        // Keys are not echoed into the screen.
        terminal.send_keys("xyz\x03");
        terminal.wait_for_screen("back", |screen| {
            is_given_back(screen) && screen.contents().trim_end().ends_with("prompt>")
        });
        assert!(
            shows(terminal.screen(), "Healthy: 3 of 3 members Synced"),
            "{}",
            terminal.screen().contents()
        );
        assert!(
            !shows(terminal.screen(), "xyz"),
            "{}",
            terminal.screen().contents()
        );
        terminal.take_text();
        terminal.send_keys("echo exit code $?\r");
        // What is typed is shown again, and a whole line is read.
        terminal.wait_for_text("echo exit code $?");
        terminal.wait_for_text("exit code 130\r\n");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn before_anything_was_seen_nothing_is_claimed() {
    sit_down(|world, server| {
        world.lock().cluster("db").member(1).exec = ExecBehavior::Hangs;
        let mut terminal = PseudoTerminal::open(
            &server,
            &["status", "db", "-n", "shop", "-w", "--pod-timeout=1s"],
        );
        while world.sample_count() == 0 {
            std::thread::sleep(Duration::from_millis(5));
        }
        terminal.resize(40, 80);
        terminal.wait_for_screen("the first look", |screen| shows(screen, "q: end"));
        let drawn = terminal.take_text();
        assert!(!drawn.contains("no cluster"), "{drawn:?}");
        terminal.send_keys("q");
        assert_eq!(terminal.wait_for_exit(), 4);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_has_changed_is_wrapped_and_not_cut() {
    sit_down(|world, server| {
        let mut terminal = PseudoTerminal::open(&server, &["status", "db", "-n", "shop", "-w"]);
        terminal.resize(60, 60);
        terminal.wait_for_screen("healthy", |screen| is_live(screen) && shows(screen, "q: end"));
        world.lock().cluster("db").as_galera().disconnect(2);
        // A check in the middle of the change may have reported something else first.
        let whole = "+MDB223 one more loss stops all writes: 2 of 3 members are left in the primary component";
        let spoken = |screen: &vt100::Screen| screen.contents().split_whitespace().collect::<Vec<_>>().join(" ");
        terminal.wait_for_screen("told to its end", |screen| spoken(screen).contains(whole) && shows(screen, "q: end"));
        assert!(shows(terminal.screen(), "Healthy → Degraded;"), "{}", terminal.screen().contents());
        terminal.send_keys("q");
        assert_eq!(terminal.wait_for_exit(), 3);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_size_draws_all_of_it_anew() {
    sit_down(|_world, server| {
        let mut terminal = PseudoTerminal::open(&server, &["status", "db", "-n", "shop", "-w"]);
        terminal.wait_for_screen("healthy", |screen| {
            is_live(screen) && shows(screen, "q: end")
        });
        terminal.take_text();
        terminal.resize(30, 60);
        terminal.wait_for_text("\x1b[2J");
        terminal.wait_for_screen("drawn again", |screen| shows(screen, "q: end"));
        for words in ["Healthy", "POD", "db-0", "db-1", "db-2"] {
            assert!(
                shows(terminal.screen(), words),
                "{words}:\n{}",
                terminal.screen().contents()
            );
        }
        // Lines are cut and not wrapped on that screen: none may need it.
        let lines: Vec<String> = terminal.take_text().split("\x1b[2K").map(plain).collect();
        let widest = lines.iter().map(|line| line.chars().count()).max();
        assert!(lines.len() > 5 && widest <= Some(60), "{lines:#?}");
        terminal.resize(6, 60);
        terminal.wait_for_screen("what fits", |screen| {
            shows(screen, "more lines") && shows(screen, "q: end")
        });
        terminal.send_keys("q");
        assert_eq!(terminal.wait_for_exit(), 0);
    })
    .await;
}

/// Up to the next control sequence that moves the cursor.
fn plain(line: &str) -> String {
    line.split('\x1b')
        .next()
        .unwrap_or_default()
        .trim_end()
        .to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_z_gives_the_terminal_back_until_fg() {
    sit_down(|world, server| {
        let mut terminal = shell(&server.kubeconfig());
        terminal.send_keys(&watch());
        terminal.wait_for_screen("healthy", |screen| {
            is_live(screen) && shows(screen, "q: end")
        });
        terminal.take_text();
        terminal.send_keys("\x1a");
        terminal.wait_for_text("prompt> ");
        assert!(
            is_given_back(terminal.screen()),
            "{}",
            terminal.screen().contents()
        );
        terminal.send_keys("echo typed\r");
        terminal.wait_for_text("echo typed");
        terminal.wait_for_text("typed\r\n");
        world.lock().cluster("db").as_galera().disconnect(2);
        terminal.send_keys("fg\r");
        // A check may have read some of the members before the change and the others after it.
        let is_degraded = |screen: &vt100::Screen| {
            is_live(screen)
                && shows(screen, "Degraded: 2 of 3 members Synced")
                && shows(screen, "q: end")
        };
        terminal.wait_for_screen("the screen again", is_degraded);
        assert!(
            !shows(terminal.screen(), "typed"),
            "{}",
            terminal.screen().contents()
        );
        // Once more, and keys are still read one by one.
        terminal.take_text();
        terminal.send_keys("\x1a");
        terminal.wait_for_text("prompt> ");
        terminal.send_keys("fg\r");
        terminal.wait_for_screen("the screen once more", is_degraded);
        terminal.send_keys("q");
        terminal.wait_for_screen("the end", is_given_back);
        terminal.wait_for_text("Degraded");
        // What is typed before the shell has the terminal again may be thrown away.
        terminal.wait_for_text("prompt> ");
        terminal.send_keys("echo exit code $?\r");
        terminal.wait_for_text("exit code 3\r\n");
    })
    .await;
}

/// No input makes the program panic, so this test starts itself in a terminal, and there panics on
/// a live screen.
#[test]
fn a_panic_gives_the_terminal_back_and_stays_readable() {
    if std::env::var_os("PANICS").is_some() {
        exit_on_panic();
        let mut process = Process::real();
        let _keys = KeyReader::new(process.terminal, &mut process.stdin);
        print!("{}", LiveScreen::default().render_update("Healthy", None));
        panic!("a bug");
    }
    let program = std::env::current_exe().unwrap();
    let test = std::thread::current().name().unwrap().to_owned();
    let mut terminal = shell(Path::new("/dev/null"));
    terminal.send_keys(&format!(
        "PANICS=1 {} --nocapture {test}; echo exit $?\r",
        program.display()
    ));
    terminal.wait_for_screen("ended", |screen| shows(screen, "exit 101"));
    assert!(
        terminal.take_text().contains("Healthy"),
        "there was no live screen"
    );
    let screen = terminal.screen();
    assert!(
        is_given_back(screen) && shows(screen, "a bug") && shows(screen, "operation list"),
        "{}",
        screen.contents()
    );
    terminal.send_keys("typed");
    terminal.wait_for_screen("echoing keys", |screen| shows(screen, "typed"));
}
