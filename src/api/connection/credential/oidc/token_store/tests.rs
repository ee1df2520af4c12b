use super::*;

/// A kubeconfig in which the token of another user begins like that of `me`.
fn kubeconfig_with(token: &str) -> String {
    format!(
        "# old is a word, too
users:
- name: me
  user:
    auth-provider:
      name: oidc
      config:
        refresh-token: {token}
        client-id: old
- name: other
  user: {{auth-provider: {{name: oidc, config: {{refresh-token: older}}}}}}
"
    )
}

#[test]
fn only_the_token_is_replaced() {
    for written in ["old", "'old'", "\"old\"", ">-\n          old"] {
        let replaced = replace_token(&kubeconfig_with(written), "me", REFRESH_TOKEN_KEY, "$1: \"");

        assert_eq!(replaced.unwrap(), kubeconfig_with(r#""$1: \"""#));
    }
}

#[test]
fn a_token_that_is_not_found_in_the_text_is_an_error() {
    let replaced = replace_token(&kubeconfig_with("&a old"), "me", REFRESH_TOKEN_KEY, "new");

    assert_eq!(
        replaced.unwrap_err().to_string(),
        "its refresh-token cannot be replaced"
    );
}
