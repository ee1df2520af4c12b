use super::*;

#[test]
fn a_secret_and_its_key_are_named_together() {
    let read = |text: &str| text.parse::<SecretKey>().map(|key| key.to_string());
    assert_eq!(
        read("secret/db-root:password").as_deref(),
        Ok("secret/db-root:password")
    );
    assert_eq!(read("secrets/db:a.b_c").as_deref(), Ok("secret/db:a.b_c"));
    for text in [
        "",
        "db-root",
        "db-root:password",
        "secret/db-root",
        "secret/:password",
        "secret/db:",
        "secret/a/b:c",
        "hunter2",
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.ends_with("secret/NAME:KEY"), "{text}: {error}");
    }
}
