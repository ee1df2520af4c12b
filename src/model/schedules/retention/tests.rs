use super::*;

#[test]
fn a_retention_is_a_count_or_an_age() {
    for (text, kept) in [
        ("1", "the newest backup"),
        ("7", "the newest 7 backups"),
        ("36h", "the backups of the last 36 hours"),
        ("2w", "the backups of the last 14 days"),
    ] {
        assert_eq!(text.parse::<Retention>().unwrap().to_string(), kept);
    }
    for text in [
        "", "0", "0d", "-1", "+1", "3m", "1.5d", "d", "7 d", "99999w",
    ] {
        assert_eq!(text.parse::<Retention>(), Err(InvalidRetention), "{text}");
    }
}
