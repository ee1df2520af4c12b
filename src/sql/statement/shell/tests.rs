use super::*;

#[test]
fn commands_are_whole_lines_and_everything_else_is_sql() {
    let text = |text: &str| ShellInput::Sql(text.to_owned());
    for (before, line, expected) in [
        ("", "\\q", ShellInput::Quit),
        ("", " EXIT ; ", ShellInput::Quit),
        ("", "help", ShellInput::Help),
        ("", "  ", ShellInput::Empty),
        ("", ";", ShellInput::Empty),
        ("select 1\n", "oops \\c", ShellInput::Clear),
        ("", "use shop", text("use shop;\n")),
        ("", "use shop;", text("use shop;\n")),
        ("", "use blog\\G", text("use blog\\G\n")),
        ("", "select 1;", text("select 1;\n")),
        ("select\n", "exit", text("exit\n")),
    ] {
        assert_eq!(
            parse_shell_line(before, line),
            expected,
            "{before:?} {line:?}"
        );
    }
}
