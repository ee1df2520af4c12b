use super::*;

#[test]
fn bare_numbers_are_seconds_and_units_add_up() {
    for (text, milliseconds) in [
        ("0", 0),
        ("3", 3_000),
        ("3s", 3_000),
        ("0.5", 500),
        ("500ms", 500),
        ("1.5m", 90_000),
        ("2m", 120_000),
        ("1h30m", 5_400_000),
        ("1m30s500ms", 90_500),
    ] {
        assert_eq!(
            parse(text),
            Ok(Duration::from_millis(milliseconds)),
            "{text}"
        );
    }
}

#[test]
fn anything_else_is_refused() {
    for text in [
        "",
        "s",
        "-1",
        "-1s",
        "+3",
        "1e3",
        "inf",
        "NaN",
        "3 s",
        "3S",
        "3d",
        "1..5s",
        "3s4",
        "99999999999999999999h",
        "5m s",
    ] {
        assert!(parse(text).is_err(), "{text}");
    }
}
