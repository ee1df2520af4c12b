use super::*;

fn context_at_end(line: &str) -> CursorContext {
    parse_to_cursor(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
}

fn suggested_words(line: &str) -> Vec<String> {
    match context_at_end(line).expected_word {
        ExpectedWord::OneOf(words) => words.into_iter().map(|candidate| candidate.word).collect(),
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn the_first_word_is_a_verb() {
    assert!(suggested_words("").contains(&"status".to_owned()));
    assert!(suggested_words("-n shop ").contains(&"status".to_owned()));
    assert!(!suggested_words("").contains(&"__complete".to_owned()));
    assert_eq!(
        context_at_end("").expected_word,
        parse_to_cursor(&[]).expected_word
    );
}

#[test]
fn completion_is_requested_by_program_name_or_first_word() {
    let words_of =
        |line: &str| words_to_complete(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
    assert_eq!(
        words_of("/home/me/bin/kubectl_complete-mariadb status "),
        Some(vec!["status".to_owned(), String::new()])
    );
    assert_eq!(words_of("kubectl_complete-mariadb.exe"), Some(Vec::new()));
    assert_eq!(
        words_of("kubectl-mariadb __complete sta"),
        Some(vec!["sta".to_owned()])
    );
    assert_eq!(words_of("kubectl-mariadb status __complete"), None);
}

#[test]
fn positionals_are_names() {
    for line in [
        "status ",
        "status d",
        "status -n shop ",
        "status -o json d",
        "-n shop status --no-exec ",
        "status -- ",
    ] {
        assert_eq!(
            context_at_end(line).expected_word,
            ExpectedWord::Names(NameKind::Clusters),
            "{line}"
        );
    }
    assert_eq!(
        context_at_end("explain M").expected_word,
        ExpectedWord::Names(NameKind::ExplainCodes)
    );
    assert_eq!(context_at_end("status d").typed_prefix, "d");
    assert_eq!(
        context_at_end("status db ").expected_word,
        ExpectedWord::FreeText
    );
    assert_eq!(
        context_at_end("no-such-verb ").expected_word,
        ExpectedWord::FreeText
    );
}

#[test]
fn values_of_flags_are_known_in_every_form() {
    for line in [
        "status -n ",
        "-n ",
        "status --namespace ",
        "status --namespace=sh",
        "status -A -n ",
    ] {
        assert_eq!(
            context_at_end(line).expected_word,
            ExpectedWord::Names(NameKind::Namespaces),
            "{line}"
        );
    }
    assert_eq!(context_at_end("status --namespace=sh").typed_prefix, "sh");
    assert_eq!(
        context_at_end("--context ").expected_word,
        ExpectedWord::Names(NameKind::Contexts)
    );
    assert_eq!(
        context_at_end("--kubeconfig ").expected_word,
        ExpectedWord::Files
    );
    assert_eq!(
        context_at_end("--token ").expected_word,
        ExpectedWord::FreeText
    );
    assert_eq!(
        suggested_words("status -o "),
        ["table", "wide", "json", "yaml", "jsonl", "name"]
    );
    assert_eq!(
        suggested_words("status --fail-on="),
        ["info", "warning", "error", "never"]
    );
    // The value of this flag is never a separate word.
    assert_eq!(
        context_at_end("status --insecure-skip-tls-verify ").expected_word,
        ExpectedWord::Names(NameKind::Clusters)
    );
}

#[test]
fn flags_are_offered_once() {
    let offered = suggested_words("status --no-exec -n shop --as-group a -");
    assert!(
        offered.contains(&"--selector".to_owned()) && offered.contains(&"--as-group".to_owned())
    );
    assert!(
        !offered.contains(&"--no-exec".to_owned()) && !offered.contains(&"--namespace".to_owned())
    );
}

#[test]
fn connection_flags_before_the_cursor_are_obeyed() {
    let parsed = context_at_end(
        "-n shop status --context=prod --kubeconfig /k -Al app=db --as-group a --as-group b ",
    );
    let ConnectionArgs {
        namespace,
        context,
        kubeconfig,
        impersonate_groups,
        ..
    } = parsed.connection.unwrap();
    assert_eq!(
        (namespace.as_deref(), context.as_deref()),
        (Some("shop"), Some("prod"))
    );
    assert_eq!(kubeconfig.as_deref(), Some(std::path::Path::new("/k")));
    assert_eq!(impersonate_groups, ["a", "b"]);
    for line in ["status -nshop ", "status -n=shop "] {
        assert_eq!(
            context_at_end(line)
                .connection
                .unwrap()
                .namespace
                .as_deref(),
            Some("shop"),
            "{line}"
        );
    }
    assert!(
        context_at_end("status --request-timeout soon ")
            .connection
            .is_none()
    );
}

/// A new argument requires an entry in `NAME_KINDS_BY_ARG` or `FREE_TEXT_ARGS`, unless clap
/// knows its values.
#[test]
fn every_argument_is_accounted_for() {
    let mut command = CommandLine::command();
    command.build();
    let mut pending = vec![&command];
    while let Some(command) = pending.pop() {
        pending.extend(command.get_subcommands());
        for arg in command
            .get_arguments()
            .filter(|arg| takes_value(arg) && !arg.is_hide_set())
        {
            let known = expected_value(arg) != ExpectedWord::FreeText
                || FREE_TEXT_ARGS.iter().any(|id| arg.get_id() == id);
            assert!(
                known,
                "completion does not know what {} of {} takes",
                arg.get_id(),
                command.get_name()
            );
        }
    }
}
