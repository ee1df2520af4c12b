//! The completion scripts, each in its own shell: they call the program and offer its completions.

use std::path::Path;
use std::process::Command;

use bed::testing::prerequisites::has_program;

use super::{TIMEOUT, fleet};
use crate::support::terminal::{PLUGIN_BINARY, PseudoTerminal};

/// The first word on a line that is typed.
fn program() -> &'static str {
    Path::new(PLUGIN_BINARY)
        .file_name()
        .unwrap()
        .to_str()
        .unwrap()
}

/// A search path that leads to the program.
fn path() -> String {
    format!(
        "{}:/usr/bin:/bin",
        Path::new(PLUGIN_BINARY).parent().unwrap().display()
    )
}

/// What a shell prints that runs this script with these arguments.
fn printed(shell: &mut Command, kubeconfig: &Path) -> String {
    let ended = shell
        .env("PATH", path())
        .env("KUBECONFIG", kubeconfig)
        .env(TIMEOUT, "1m")
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&ended.stderr), "", "{shell:?}");
    String::from_utf8(ended.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn bash_offers_what_the_program_says() {
    let (_world, server) = fleet().await;
    let kubeconfig = server.kubeconfig();
    let person = move || {
        // As bash calls it: words parted at blanks and at `=`.
        let driver = r#"
            source <("$1" completion bash)
            read -ra COMP_WORDS <<< "${2//=/ = }"
            [[ $2 == *' ' ]] && COMP_WORDS+=('')
            COMP_WORDS=("$1" "${COMP_WORDS[@]}")
            COMP_CWORD=$(( ${#COMP_WORDS[@]} - 1 )) COMP_TYPE=$3
            _kubectl_mariadb && printf '%s\n' "${COMPREPLY[@]}"
        "#;
        for (line, kind, offers) in [
            ("status ", 9, "db\norders\n"),
            ("status o", 63, "orders\n"),
            (
                "status ",
                63,
                "db  (StatefulSet, 2 replicas)\norders  (StatefulSet, 1 replica)\n",
            ),
            ("status --namespace=dep", 9, "depot\n"),
            ("status --namespace=depot ", 9, "stock\n"),
            ("status db ", 9, "\n"),
        ] {
            let mut bash = Command::new("bash");
            bash.args([
                "--norc",
                "-c",
                driver,
                "driver",
                PLUGIN_BINARY,
                line,
                &kind.to_string(),
            ]);
            assert_eq!(printed(&mut bash, &kubeconfig), offers, "{line}");
        }
    };
    tokio::task::spawn_blocking(person).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn fish_offers_what_the_program_says() {
    if !has_program("fish") {
        return;
    }
    let (_world, server) = fleet().await;
    let kubeconfig = server.kubeconfig();
    let person = move || {
        let file = kubeconfig.display().to_string();
        let begun = &file[..file.len() - 1];
        for (line, offers) in [
            (
                "status ",
                "db\tStatefulSet, 2 replicas\norders\tStatefulSet, 1 replica\n".to_owned(),
            ),
            ("status o", "orders\tStatefulSet, 1 replica\n".to_owned()),
            ("status --namespace=dep", "--namespace=depot\n".to_owned()),
            (
                "status --namespace=depot ",
                "stock\tStatefulSet, 1 replica\n".to_owned(),
            ),
            ("status db ", String::new()),
            (&format!("status --kubeconfig {begun}"), format!("{file}\n")),
            (
                &format!("status --kubeconfig={begun}"),
                format!("--kubeconfig={file}\n"),
            ),
        ] {
            let mut fish = Command::new("fish");
            let driver = format!(
                "{} completion fish | source; complete -C \"{} {line}\"",
                program(),
                program()
            );
            fish.args(["--no-config", "-c", &driver]);
            assert_eq!(printed(&mut fish, &kubeconfig), offers, "{line}");
        }
    };
    tokio::task::spawn_blocking(person).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn zsh_offers_what_the_program_says() {
    if !has_program("zsh") {
        return;
    }
    let (_world, server) = fleet().await;
    let person = move || {
        let program = program();
        let mut zsh = PseudoTerminal::with_program("zsh", &["-fi"], &server.kubeconfig());
        zsh.wait_for_text("prompt> ");
        let path = path();
        zsh.send_keys(&format!(
            "export PATH={path} {TIMEOUT}=1m; autoload -Uz compinit; compinit -uD\r"
        ));
        zsh.send_keys(&format!(
            "source <({program} completion zsh); echo be''gin\r"
        ));
        zsh.wait_for_text("begin\r\n");
        zsh.send_keys(&format!("{program} status \t"));
        zsh.wait_for_text("-- StatefulSet, 2 replicas");
        zsh.wait_for_text("-- StatefulSet, 1 replica");
        // One word that fits is typed; then the line is thrown away.
        for (line, completed) in [
            ("status o\t", "status orders "),
            ("status --namespace=dep\t", "--namespace=depot "),
        ] {
            zsh.send_keys(&format!("\x15{program} {line}"));
            zsh.wait_for_screen(completed, |screen| {
                screen.contents().contains(completed.trim_end())
            });
        }
        zsh.send_keys("\x15exit\r");
        assert_eq!(zsh.wait_for_exit(), 0);
    };
    tokio::task::spawn_blocking(person).await.unwrap();
}
