use crate::report::command::Verb;
use crate::report::rules::all_rules;

use super::Refusal;

#[test]
fn explain_is_never_the_only_command_of_a_refusal() {
    for rule in all_rules() {
        let bare = Refusal::new(rule, "refused");
        let explained = bare.clone().suggest(Verb::Explain, rule.code);

        for refusal in [bare, explained] {
            assert!(!refusal.next_commands("db")[0].is_explain(), "{refusal:?}");
        }
    }
}

#[test]
fn a_refusal_with_a_command_of_its_own_gets_no_other() {
    let refusal = Refusal::new(all_rules()[0], "refused").suggest(Verb::Start, "db");
    assert_eq!(refusal.next_commands("db"), [Verb::Start.command("db")]);
}
