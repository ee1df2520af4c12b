use super::*;

#[test]
fn a_password_is_one_line() {
    for (bytes, expected) in [
        ("s3cret!", Some("s3cret!")),
        ("it's $(x) \\ \"\n", Some("it's $(x) \\ \"")),
        ("", None),
        ("\n", None),
        ("a\n--go\nb", None),
    ] {
        assert_eq!(
            decode_password(&STANDARD.encode(bytes)).as_deref(),
            expected,
            "{bytes:?}"
        );
    }
    assert_eq!(decode_password("not base64!"), None);
}
