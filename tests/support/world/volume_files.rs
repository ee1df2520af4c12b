//! The files on a member's volume: four binary logs that can be purged, beside its tables.

use super::backups::script_variable;
use super::binary_logs::{BinaryLogFile, world_time};
use super::{SimCluster, SimMember};

/// How many hours ago each binary log was last written.
const LOG_AGES: [i64; 4] = [120, 96, 48, 0];
const LOG_KIB: u64 = 50 << 10;

/// The output of a script that measures, lists or deletes files; `None` for any other script.
pub(super) fn run_file_script(
    cluster: &mut SimCluster,
    ordinal: u32,
    script: &[String],
) -> Option<String> {
    let datadir = cluster.datadir().to_owned();
    let member = cluster.member(ordinal);

    let output = match script.last()?.as_str() {
        "measure_folders" => measure_folders(member, &datadir),
        "print_start_options" => String::new(),
        "print_usage_alone" => super::sample::render_usage(),
        "list_binlog_files" => list_binlog_files(member, &datadir),
        call if call.contains("rm -f -- \"$f\" \"$f.idx\"") => {
            let files = script.iter().filter(|line| line.contains("/binlog.0"));
            member.purged_log_count += files.count();
            return Some("kubectl-mariadb: done\n".to_owned());
        }
        _ => return None,
    };
    Some(format!("{output}{}\n", script_variable(script, "end")))
}

/// The row that a statement of `binlog purge` returns; `None` for any other statement.
pub(super) fn run_purge_statement(member: &mut SimMember, text: &str) -> Option<Vec<String>> {
    if let Some((_, number)) = text.split_once(" FOR PURGE BINARY LOGS TO 'binlog.") {
        member.purged_log_count = number.trim_end_matches('\'').parse::<usize>().unwrap() - 1;
        Some(Vec::new())
    } else if text.contains("LIKE 'Binlog Dump%' AND state NOT LIKE") {
        Some(vec!["0".to_owned(); 3])
    } else {
        let count = text.matches("BINLOG_GTID_POS('binlog.").count();
        (count > 0).then(|| vec![String::new(); count])
    }
}

fn remaining_logs(member: &SimMember) -> impl Iterator<Item = (String, i64)> {
    let logs = (1..).zip(LOG_AGES).skip(member.purged_log_count);
    logs.map(|(number, age)| (format!("binlog.{number:06}"), age))
}

fn measure_folders(member: &SimMember, datadir: &str) -> String {
    let logs: String = remaining_logs(member)
        .map(|(name, _)| format!("{LOG_KIB}\t./{name}\n"))
        .collect();
    format!(
        "folder 1 {datadir}\nsubfolder mysql\nsubfolder shop\nsizes\n{logs}3000\t./mysql\n\
         450000\t./shop\n98304\t./ib_logfile0\n12288\t./ibdata1\n12288\t./ibtmp1\n10240\t./undo001\n"
    )
}

fn list_binlog_files(member: &SimMember, datadir: &str) -> String {
    let now = world_time("04:00:00").as_second();
    let free = (100 - member.used_percent) * 10_000 + member.purged_log_count as u64 * LOG_KIB;
    let mut output = format!("now {now}\nindex 1024 1000000 {free} {free} 0 0 {datadir}\n");

    for (name, age) in remaining_logs(member) {
        let written_at = now - age * 3600;
        let checkpoint = [&(name.len() as u32).to_le_bytes(), name.as_bytes()].concat();
        let mut head = BinaryLogFile::new("00:00:00", "").add_event(161, &checkpoint);
        head.bytes[4..8].copy_from_slice(&(written_at as u32 - 86_400).to_le_bytes());
        let head: String = head.bytes.iter().map(|it| format!("{it:02x}")).collect();
        output += &format!(
            "file {} {written_at} {datadir}/{name}\nhead {head}\n",
            LOG_KIB << 10
        );
    }
    output
}
