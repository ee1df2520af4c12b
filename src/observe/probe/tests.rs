use super::*;
use model::volumes::claims::StoredData;

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

fn probe_output(sql: &str, sql_end: &str) -> Vec<u8> {
    format!(
            "\n{SECTION_MARK} process\n17 S\nlisten 0CEA\nlisten 11D7\nlisten 0CEA\n\
             \n{SECTION_MARK} datadir\n/var/lib/mysql\ninitialised\n\
             \n{SECTION_MARK} markers\nsst_in_progress\n\
             \n{SECTION_MARK} grastate.dat present\n# GALERA saved state\nversion: 2.1\n\
             uuid:    2ec812f1-e4f6-11f1-ad8a-7a5c33de3170\nseqno:   -1\nsafe_to_bootstrap: 0\n   \
             \n{SECTION_MARK} gvwstate.dat absent\n\
             \n{SECTION_MARK} mariadb_upgrade_info present\n11.8.6-MariaDB\0\n\
             \n{SECTION_MARK} space\n/dev/my disk 1000 600 350 64% /var/lib/mysql\n\
             \n{SECTION_MARK} mount\n/var/lib/mysql/\n\n{SECTION_MARK} size\n580\t/var/lib/mysql\n\n{SECTION_MARK} switches\nfile /etc/mysql/conf.d/1-bootstrap.cnf\n\
             \n{SECTION_MARK} sql\n{sql}\n{SECTION_MARK} sql-end client\n{sql_end}\n\
             \n{SECTION_MARK} end\n"
        )
        .into_bytes()
}

fn sql_output() -> String {
    format!(
        "{SECTION_MARK}\nvariables\njson\n{{\"gtid_binlog_pos\":\"0-100-7\",\"gtid_binlog_state\":\"0-100-7\",\"gtid_current_pos\":\"0-100-7\",\
             \"gtid_domain_id\":\"0\",\"gtid_slave_pos\":\"\",\"gtid_strict_mode\":\"ON\",\"hostname\":\"db-0\",\
             \"innodb_flush_log_at_trx_commit\":\"1\",\"log_bin\":\"ON\",\"log_slave_updates\":\"ON\",\"max_connections\":\"151\",\
             \"read_only\":\"OFF\",\"server_id\":\"100\",\"version\":\"11.8.6-MariaDB-log\"}}\n\
             {SECTION_MARK}\nstatus\njson\n{{\"slaves_connected\":\"2\",\"threads_connected\":\"3\",\"uptime\":\"60\"}}\n\
             {SECTION_MARK}\nreplicas\n{SECTION_MARK}\nend\nsentinel\nend\n"
    )
}

#[test]
fn a_whole_sample_is_read() {
    let sample = parse_sample(&probe_output(&sql_output(), "exit 0"), NOW);
    let disk = sample.files.as_result().expect("files");
    assert_eq!(
        disk.process,
        ServerProcess::Running {
            pid: 17,
            proc_stat_state: 'S',
            listening_ports: vec![3306, 4567]
        }
    );
    assert_eq!(
        disk.disk_space,
        DiskSpace {
            total_bytes: 1_024_000,
            used_bytes: 614_400,
            available_bytes: 358_400
        }
    );
    assert_eq!(
        (disk.mount_path.as_deref(), disk.data_bytes),
        (Some("/var/lib/mysql/"), Some(593_920))
    );
    assert_eq!(disk.sst_marker_files, ["sst_in_progress"]);
    assert_eq!(
        disk.upgrade_info_file_text.as_deref(),
        Some("11.8.6-MariaDB")
    );
    assert_eq!(
        disk.bootstrap_settings,
        ["file /etc/mysql/conf.d/1-bootstrap.cnf"]
    );
    assert!(matches!(&disk.grastate, StateFile::Parsed(state) if state.seqno.is_none()));
    assert_eq!(disk.gvwstate, StateFile::Absent);

    let server = sample.server.as_result().expect("server");
    assert_eq!(
        (
            server.server_id,
            server.read_only,
            server.connected_replica_count
        ),
        (100, false, 2)
    );
    assert_eq!(server.gtid_variables.binlog_pos.to_string(), "0-100-7");
    assert!(server.galera.is_none() && server.channels.is_empty());
}

#[test]
fn the_positions_of_a_stopped_server_are_listed_by_log() {
    let logged = |text: &str| {
        let logs = parse_binlog_states(&text.lines().map(str::to_owned).collect::<Vec<_>>());
        logs.into_iter()
            .map(|(name, state)| format!("{name}: {state}"))
            .collect::<Vec<_>>()
            .join("; ")
    };
    assert_eq!(
        logged("file binlog\n0-7-3\n0-8-12\n"),
        "binlog: 0-7-3,0-8-12"
    );
    assert_eq!(logged("file binlog\n"), "binlog: ");
    assert_eq!(
        logged("file db-0-bin\n0-7-3\n\nfile old\n0-7-4\n"),
        "db-0-bin: 0-7-3; old: 0-7-4"
    );
    assert_eq!(
        logged("file old\nbinary\nfile binlog\n0-7-3\n"),
        "binlog: 0-7-3"
    );
    for text in ["", "0-7-3\n"] {
        assert_eq!(logged(text), "", "{text}");
    }
}

#[test]
fn a_server_that_refuses_leaves_the_files_known() {
    let refusal = "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: YES)\nexit 1";
    let sample = parse_sample(&probe_output("", refusal), NOW);
    assert!(sample.files.as_result().is_ok());
    assert!(matches!(
        sample.server,
        Fact::Unknown(Why::SqlUnavailable {
            obstacle: SqlObstacle::WrongPassword,
            ..
        })
    ));
}

#[test]
fn results_without_their_end_are_not_used() {
    let half = sql_output().replace(&format!("{SECTION_MARK}\nend\nsentinel\nend\n"), "");
    let sample = parse_sample(
        &probe_output(&half, "ERROR 1146 (42S02) at line 9: no such table\nexit 1"),
        NOW,
    );
    assert!(
        matches!(&sample.server, Fact::Unknown(Why::Failed(text)) if text.contains("1146")),
        "{:?}",
        sample.server
    );
}

#[test]
fn truncated_output_is_always_noticed() {
    let whole = probe_output(&sql_output(), "exit 0");
    let end = whole.len() - 1;
    for length in 0..end {
        let truncated = parse_sample(&whole[..length], NOW);
        assert!(
            truncated.server.as_result().is_err() && truncated.files.as_result().is_err(),
            "truncated at {length}"
        );
    }
    assert!(parse_sample(&whole[..end], NOW).server.as_result().is_ok());
}

#[test]
fn a_state_transfer_is_read_from_its_script() {
    let joiner = parse_state_transfer(
        "joiner mariabackup 12 10.0.0.3\n40960\ttotal\n1024\ttotal\n0\ttotal\n",
    )
    .unwrap();
    assert_eq!(
        (joiner.side, joiner.method.as_str(), joiner.elapsed_seconds),
        (TransferSide::Joiner, "mariabackup", 12)
    );
    assert_eq!(
        (joiner.data_size_bytes, joiner.joiner_host),
        (Some(41 << 20), None)
    );
    let donor = parse_state_transfer("donor rsync 7 db-2.db:4444/rsync_sst\n").unwrap();
    assert_eq!(
        (donor.joiner_host.as_deref(), donor.data_size_bytes),
        (Some("db-2.db"), None),
        "not counted is not 0"
    );
    assert_eq!(
        parse_state_transfer("donor rsync 7 [fd00::1]:4444/rsync_sst\n")
            .unwrap()
            .joiner_host
            .as_deref(),
        Some("fd00::1")
    );
    assert_eq!(
        parse_state_transfer("joiner rsync 7 x\n40960\ttotal\ncut\n")
            .unwrap()
            .data_size_bytes,
        None,
        "half a count is none"
    );
    assert_eq!(parse_state_transfer(""), None);
    assert_eq!(parse_state_transfer("donor  x \n"), None);
}

#[test]
fn the_script_carries_mount_paths_as_words_of_the_shell() {
    use model::kubernetes::{Mount, VolumeSource};
    let mount = |path: &str| Mount {
        path: path.into(),
        volume: "data".into(),
        source: VolumeSource::Claim,
        shared_pvc_name: None,
        sub_path: None,
    };
    let layout = PodLayout {
        mounts: vec![mount("/data dir"), mount("/it's")],
        ..model::testing::test_stateful_set(1).pod_layout
    };
    let text = probe_script(&layout, ProbeMode::Once);
    assert!(text.contains("mounts='/data dir\n/it'\\''s'\n"), "{text}");
    assert!(text.ends_with("\nsample_and_exit\n--go\n"));
    assert_eq!(text.lines().filter(|line| *line == "--go").count(), 1);
}

#[test]
fn only_a_volume_without_a_single_file_is_called_empty() {
    let folder = tempfile::tempdir().unwrap();
    let volume = folder.path();
    let check = || {
        let text = helper_probe_script(&[volume.to_str().unwrap()]).replace("--go\n", "");
        let output = std::process::Command::new("sh")
            .args(["-c", &text])
            .output()
            .unwrap();
        parse_sample(&output.stdout, NOW).files
    };

    assert!(check().as_result().unwrap().is_empty);
    // As a chart leaves a volume whose data was deleted.
    std::fs::create_dir_all(volume.join("data")).unwrap();
    std::fs::create_dir_all(volume.join("lost+found")).unwrap();
    assert!(check().as_result().unwrap().is_empty);
    // A data directory without system tables may still contain all rows.
    std::fs::write(volume.join("data/ibdata1"), "").unwrap();
    assert!(
        check()
            .as_result()
            .is_ok_and(|disk| !disk.has_mysql_schema && !disk.is_empty)
    );
    std::fs::remove_file(volume.join("data/ibdata1")).unwrap();
    std::fs::write(volume.join("data/dump.sql"), "").unwrap();
    assert!(
        check()
            .as_result()
            .unwrap_err()
            .to_string()
            .contains("no data directory was found")
    );
    std::fs::create_dir_all(volume.join("data/mysql")).unwrap();
    assert!(
        check()
            .as_result()
            .is_ok_and(|disk| disk.has_mysql_schema && !disk.is_empty)
    );
}

#[test]
fn the_end_of_an_older_log_is_not_taken_for_that_of_a_log_in_innodb() {
    let folder = tempfile::tempdir().unwrap();
    let volume = folder.path();
    let check = || {
        let text = helper_probe_script(&[volume.to_str().unwrap()]).replace("--go\n", "");
        let output = std::process::Command::new("sh")
            .args(["-c", &text])
            .output()
            .unwrap();
        StoredData::from_stopped_server(
            parse_sample(&output.stdout, NOW).files.as_result().unwrap(),
        )
    };

    std::fs::create_dir(volume.join("mysql")).unwrap();
    std::fs::write(volume.join("binlog.state"), "0-1-7\n").unwrap();
    assert!(matches!(check(), StoredData::StoppedAtBinlogPosition(_)));
    std::fs::write(volume.join("binlog-000000.ibb"), "").unwrap();
    assert!(matches!(check(), StoredData::Unknown(why) if why.contains("InnoDB")));
}

#[test]
fn the_pid_file_of_an_sst_donor_is_not_a_transfer_marker() {
    let folder = tempfile::tempdir().unwrap();
    let volume = folder.path();
    let marks = || {
        let text = helper_probe_script(&[volume.to_str().unwrap()]).replace("--go\n", "");
        let output = std::process::Command::new("sh")
            .args(["-c", &text])
            .output()
            .unwrap();
        parse_sample(&output.stdout, NOW)
            .files
            .as_result()
            .unwrap()
            .sst_marker_files
            .clone()
    };

    std::fs::create_dir(volume.join("mysql")).unwrap();
    std::fs::write(volume.join("wsrep_sst.pid"), "").unwrap();
    assert_eq!(marks(), [""; 0]);
    std::fs::create_dir(volume.join(".sst")).unwrap();
    std::fs::write(volume.join("sst_in_progress"), "").unwrap();
    assert_eq!(marks(), ["sst_in_progress", ".sst"]);
}

#[test]
fn a_failed_query_is_explained_by_the_server_program() {
    let mut output = format!("{SECTION_MARK} program\nmysqld  Ver 8.4.2 for Linux\n").into_bytes();
    output.extend(probe_output("", "ERROR 1193 (HY000): Unknown\nexit 1"));
    let mysql = UnsupportedServer::OtherProduct("MySQL 8.4.2".to_owned());
    assert_eq!(
        parse_sample(&output, NOW).server,
        Fact::Unknown(Why::Unsupported(mysql.into()))
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_joiner_is_measured_after_it_has_deleted_its_pid_file() {
    use std::process::{Command, Stdio};

    let folder = tempfile::tempdir().unwrap();
    let marker = std::fs::File::create(folder.path().join("sst_in_progress")).unwrap();
    marker.set_modified(std::time::UNIX_EPOCH).unwrap();
    std::fs::write(folder.path().join("t.ibd"), "rows").unwrap();

    // This shell stands for the SST script. Only its own entry of /proc is searched.
    let functions = include_str!("probe.sh").replace("/proc/[0-9]*/", "/proc/$$/");
    let script = folder.path().join("wsrep_sst_mariabackup");
    std::fs::write(
        &script,
        functions + "\nsection() { :; }\ntimeout() { shift; \"$@\"; }\nlook_at_transfer\n",
    )
    .unwrap();
    let output = Command::new("sh")
        .arg(script)
        .args(["--role", "joiner"])
        .env("datadir", folder.path())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.starts_with("joiner mariabackup ") && text.contains("\ttotal"),
        "{text}"
    );
}

#[test]
fn only_a_confined_container_has_an_selinux_level() {
    let level = super::parse_selinux_level;
    assert_eq!(
        level("system_u:system_r:container_t:s0:c12,c345\0\n").unwrap(),
        "s0:c12,c345"
    );
    for label in [
        "",
        "cri-containerd.apparmor.d (enforce)",
        "system_u:system_r:spc_t:s0",
        "u:r:control_t:s0-s0:c0.c1023",
    ] {
        assert_eq!(level(label), None);
    }
}

#[test]
fn system_tables_are_as_old_as_their_oldest_definition() {
    let (of_10_11_19, of_11_8_10) = (" 255 138   1   0", " 218 176   1   0");
    for (lines, expected) in [
        (&[of_11_8_10, "mariadb-version=110810"][..], Some("11.8.10")),
        // After CHECK TABLE.
        (&[of_11_8_10, "mariadb-version=101119"], Some("10.11.19")),
        (&[of_10_11_19, "mariadb-version=100339"], Some("10.11.19")),
        (&[" 0 0 0 0"], None),
    ] {
        let lines: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
        let version = parse_definitions_version(&lines).map(|version| version.to_string());
        assert_eq!(version.as_deref(), expected, "{lines:?}");
    }
}
