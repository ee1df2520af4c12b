use super::*;

#[test]
fn matching_words_are_listed_before_the_fallback_directive() {
    let candidates = vec![
        Suggestion::new("status", "what\tis\ntrue"),
        Suggestion::new("sql", ""),
        Suggestion::new("wait", ""),
    ];
    let answer = Completions::new(candidates, "s", CompletionFallback::Nothing);
    assert_eq!(answer.render(), "status\twhat is true\nsql\n:4\n");
    assert_eq!(
        Completions::new(Vec::new(), "", CompletionFallback::Files).render(),
        ":0\n"
    );
}
