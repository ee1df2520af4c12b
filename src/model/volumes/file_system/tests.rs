use super::*;

#[test]
fn the_usage_is_that_of_df() {
    let line = "1024 186299 27868 23772 51200 50943 /var/lib/my sql";
    let usage = FileSystemUsage::parse(line).unwrap();

    assert_eq!(usage.path, "/var/lib/my sql");
    assert_eq!(usage.space.used_bytes, 158_431 << 10);
    assert_eq!(usage.highest_used_percent(), 87);
    assert!(!usage.is_out_of_space() && !usage.is_out_of_inodes());
}

#[test]
fn blocks_that_are_reserved_for_root_are_no_space() {
    let usage = FileSystemUsage::parse("1024 186299 4125 29 51200 50943 /data").unwrap();
    assert!(usage.is_out_of_space());
}

#[test]
fn a_file_system_without_a_limit_on_files_is_not_out_of_inodes() {
    let btrfs = FileSystemUsage::parse("4096 1000 900 900 0 0 /data").unwrap();
    let ext4 = FileSystemUsage::parse("4096 1000 900 900 512 0 /data").unwrap();

    assert!(!btrfs.is_out_of_inodes());
    assert!(ext4.is_out_of_inodes());
    assert_eq!(ext4.highest_used_percent(), 100);
}

#[test]
fn an_error_of_stat_is_no_usage() {
    let error = "stat: cannot read file system information for '/x': No such file or directory";
    assert_eq!(FileSystemUsage::parse(error), None);
}
