use super::*;
use diagnose::report::command::Verb;

fn plugin_command(args: &[&str]) -> NextCommand {
    NextCommand::from_words(args.iter().map(|arg| (*arg).to_owned()))
}

#[test]
fn the_users_flags_are_given_again_and_the_token_is_not() {
    let connection = ConnectionArgs {
        namespace: Some("shop".to_owned()),
        context: Some("prod eu".to_owned()),
        kubeconfig: Some("/etc/it's".into()),
        token: Some("secret".to_owned()),
        ..ConnectionArgs::default()
    };
    let secret = "secret/db-root:password".parse().unwrap();
    let flags = InheritedFlags::new(&connection, Some(&secret), false);
    assert_eq!(
        flags
            .format_command(&plugin_command(&["explain", "MDB201"]), "shop")
            .line,
        "kubectl mariadb explain MDB201"
    );
    assert_eq!(
        flags
            .format_command(&plugin_command(&["status", "db"]), "shop")
            .line,
        r#"kubectl mariadb status db -n shop --kubeconfig "/etc/it's" --context 'prod eu' --password-from secret/db-root:password"#
    );
    let logs = ["logs", "db-0"].map(str::to_owned).to_vec();
    assert_eq!(
        flags
            .format_command(&NextCommand::Kubectl(logs), "shop")
            .line,
        r#"kubectl logs db-0 -n shop --kubeconfig "/etc/it's" --context 'prod eu'"#
    );
}

#[test]
fn flags_go_before_the_words_of_another_program() {
    let flags = InheritedFlags::new(
        &ConnectionArgs {
            context: Some("c".to_owned()),
            ..ConnectionArgs::default()
        },
        None,
        true,
    );
    let exec = ["exec", "db-0", "--", "df", "-h"]
        .map(str::to_owned)
        .to_vec();
    assert_eq!(
        flags
            .format_command(&NextCommand::Kubectl(exec), "shop")
            .line,
        "kubectl exec db-0 -n shop --context c -- df -h"
    );
}

fn flags_of_shop() -> InheritedFlags {
    let connection = ConnectionArgs {
        namespace: Some("shop".to_owned()),
        context: Some("prod eu".to_owned()),
        ..ConnectionArgs::default()
    };
    InheritedFlags::new(&connection, None, false)
}

#[test]
fn a_redirection_follows_the_flags_and_is_not_quoted() {
    let save = NextCommand::kubectl_to_file("get statefulset db -o yaml", "my db.yaml");
    assert_eq!(
        flags_of_shop().format_command(&save, "shop").line,
        "kubectl get statefulset db -o yaml -n shop --context 'prod eu' > 'my db.yaml'"
    );
}

#[test]
fn commands_within_a_message_get_the_flags_too() {
    for (text, expected) in [
        (
            "Run `kubectl mariadb rebuild db-1`, not `rm`.",
            "Run `kubectl mariadb rebuild db-1 -n shop --context 'prod eu'`, not `rm`.",
        ),
        (
            "`kubectl exec db-0 -- df` or `kubectl get pvc -n other`",
            "`kubectl exec db-0 -n shop --context 'prod eu' -- df` or \
             `kubectl get pvc -n other --context 'prod eu'`",
        ),
        (
            "`kubectl mariadb status -A`",
            "`kubectl mariadb status -A --context 'prod eu'`",
        ),
    ] {
        assert_eq!(flags_of_shop().add_to_quoted_commands(text), expected);
    }

    for unchanged in [
        "db was stopped with `kubectl mariadb stop`",
        "`kubectl mariadb explain MDB201`",
        "a log line with `kubectl and no end",
    ] {
        assert_eq!(flags_of_shop().add_to_quoted_commands(unchanged), unchanged);
    }
}

#[test]
fn without_flags_nothing_is_added() {
    let flags = InheritedFlags::new(&ConnectionArgs::default(), None, false);
    assert_eq!(
        flags
            .format_command(&plugin_command(&["status", "db"]), "shop")
            .line,
        "kubectl mariadb status db"
    );
    assert_eq!(
        flags
            .format_command(&plugin_command(&["sql", "-e", ""]), "shop")
            .line,
        "kubectl mariadb sql -e ''"
    );
}

#[test]
fn the_flag_for_gitops_is_repeated_where_the_same_command_accepts_it() {
    let mut flags = InheritedFlags::default();
    flags.repeat_gitops_flag("upgrade", "--follow");
    let printed = |arguments: &str| {
        flags
            .format_command(&NextCommand::plugin(arguments), "shop")
            .line
    };

    assert_eq!(
        printed("upgrade db --partition 1"),
        "kubectl mariadb upgrade db --partition 1 --follow"
    );
    for arguments in ["upgrade db --image old", "status db"] {
        assert_eq!(printed(arguments), format!("kubectl mariadb {arguments}"));
    }
}

#[test]
fn a_statement_with_a_string_is_in_double_quotes_unless_the_shell_would_expand_it() {
    assert_eq!(shell_quote_if_needed("SET a='b'"), r#""SET a='b'""#);
    assert_eq!(shell_quote_if_needed("SET a='$b'"), r"'SET a='\''$b'\'''");
}

#[test]
fn a_formatted_command_does_not_get_its_flags_again_when_it_is_quoted() {
    let flags = InheritedFlags {
        namespace: Some("shop".to_owned()),
        impersonation: vec!["--as".to_owned(), "viewer".to_owned()],
        ..InheritedFlags::default()
    };
    let text = format!(
        "run `{}`",
        flags
            .format_command(&Verb::Status.command("db"), "shop")
            .line
    );
    assert_eq!(
        flags.add_to_quoted_commands(&text),
        "run `kubectl mariadb status db -n shop --as viewer`"
    );
}

#[test]
fn a_stored_command_gets_the_flags_of_its_reader_once() {
    let connection = ConnectionArgs {
        context: Some("prod".to_owned()),
        ..ConnectionArgs::default()
    };
    let secret = "secret/db:root".parse().unwrap();
    let flags = InheritedFlags::new(&connection, Some(&secret), false);
    let line = flags
        .format_command(&Verb::Start.command("db"), "shop")
        .line;
    assert_eq!(flags.remove_from_command(&line), "kubectl mariadb start db");
}
