use super::*;

#[test]
fn pods_are_named_as_in_kubectl() {
    for text in ["db-0", "pod/db-0", "pods/db-0", "po/db-0"] {
        assert_eq!(text.parse(), Ok(PodName("db-0".to_owned())), "{text}");
    }
    for text in ["", "pod/", "sts/db", "DB-0", "pod/a/b"] {
        assert!(text.parse::<PodName>().is_err(), "{text}");
    }
}
