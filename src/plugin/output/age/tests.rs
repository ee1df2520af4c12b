use super::*;

#[test]
fn ages_are_those_of_kubectl() {
    for (seconds, text) in [
        (0, "0s"),
        (119, "119s"),
        (120, "2m"),
        (200, "3m20s"),
        (600, "10m"),
        (10_799, "179m"),
        (11_520, "3h12m"),
        (28_800, "8h"),
        (172_799, "47h"),
        (273_600, "3d4h"),
        (691_200, "8d"),
        (34_560_000, "400d"),
        (63_072_000, "2y"),
        (63_158_400, "2y1d"),
        (252_288_000, "8y"),
    ] {
        assert_eq!(format_duration(seconds), text, "{seconds}");
    }
}

#[test]
fn a_clock_that_is_behind_makes_no_negative_age() {
    let at = |second| Timestamp::from_second(second).unwrap();
    assert_eq!(format_age(at(100), at(98)), "0s");
    assert_eq!(format_age(at(100), at(105)), "5s");
}
