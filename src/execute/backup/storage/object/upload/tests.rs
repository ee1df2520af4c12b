use super::*;

#[test]
fn equal_parts_hold_twice_the_expected_size() {
    for gib in [0, 1, 20, 100, 1000, 5000] {
        let expected = gib << 30;
        let size = part_size(expected, 0);
        assert_eq!(size, part_size(expected, MAX_REGULAR_SIZE_PARTS - 1));
        assert!(size * MAX_REGULAR_SIZE_PARTS >= 2 * expected, "{gib} GiB");
    }
    assert_eq!(part_size(10 << 30, 0), 8 * MIB);
}

#[test]
fn a_wrong_estimate_does_not_end_the_upload_early() {
    let capacity: u64 = (0..10_000).map(|index| part_size(0, index)).sum();
    assert!(capacity > 190 << 30);
    assert_eq!(part_size(u64::MAX / 4, 9999), MAX_PART_SIZE);
}
