use super::*;

#[test]
fn an_estimate_is_given_only_while_it_can_be_true() {
    let line = |size: u64| {
        progress_line(
            size << 20,
            Duration::from_secs(10),
            ExpectedSize::Approximate(400 << 20),
        )
    };
    assert!(
        line(100).ends_with(&format!("about {} left", format_duration(30))),
        "{}",
        line(100)
    );
    assert!(line(500).ends_with("/s") && line(1).ends_with("/s"));

    let compressed = progress_line(
        100 << 20,
        Duration::from_secs(10),
        ExpectedSize::Uncompressed(5 << 30),
    );
    assert!(!compressed.contains("left"), "{compressed}");
}
