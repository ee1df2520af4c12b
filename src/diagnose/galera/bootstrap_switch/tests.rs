use std::collections::BTreeSet;

use model::kubernetes::Mount;
use model::testing::{healthy_galera, member_files_mut};

use super::*;

const PATH: &str = "/etc/mysql/made/first.cnf";
const CHECKS_DATA: &str = "if [ ! -d \"$DATA\" ]; then echo wsrep_new_cluster=ON >$file; fi";
const CHECKS_ORDINAL: &str = "[ $(hostname) = db-0 ] && echo wsrep_cluster_address=gcomm:// >$file";

/// How many switches last, and how many stay until the pod is deleted.
fn count_switches(
    script: &str,
    volume: Option<VolumeSource>,
    is_written_by_container: bool,
    is_older_than_database: bool,
) -> (usize, usize) {
    let mut snapshot = healthy_galera();
    let mut layout = snapshot.target_workload().pod_layout.clone();
    layout.start_scripts.inline_bootstrap = ScriptedBootstrap::from_script(script);
    layout.mounts = Vec::from_iter(volume.map(|source| Mount {
        path: "/etc/mysql/made".to_owned(),
        volume: "made".to_owned(),
        source,
        shared_pvc_name: None,
        sub_path: None,
    }));

    let path_if = |is_true: bool| BTreeSet::from_iter(is_true.then(|| PATH.to_owned()));
    let disk = member_files_mut(&mut snapshot, 0);
    disk.bootstrap_settings = vec![format!("file {PATH}")];
    disk.switch_file_origins.written_by_container = path_if(is_written_by_container);
    disk.switch_file_origins.older_than_database = path_if(is_older_than_database);

    let switches = PodSwitches::new(&layout, disk);
    (switches.lasting.len(), switches.until_pod_is_deleted.len())
}

#[test]
fn a_switch_that_a_script_decides_on_again_ends_with_its_container_or_pod() {
    assert_eq!(count_switches(CHECKS_DATA, None, true, false), (0, 0));
    let empty_dir = Some(VolumeSource::EmptyDir);
    assert_eq!(count_switches(CHECKS_DATA, empty_dir, false, true), (0, 1));
}

#[test]
fn a_switch_in_the_image_or_on_a_lasting_volume_counts_whatever_the_scripts_do() {
    for volume in [None, Some(VolumeSource::Other), Some(VolumeSource::Claim)] {
        assert_eq!(count_switches(CHECKS_DATA, volume, false, true), (1, 0));
    }
}

#[test]
fn a_script_that_only_checks_the_ordinal_or_forces_the_bootstrap_writes_the_switch_again() {
    let forcing = format!("{CHECKS_DATA}; sed -i 's/safe_to_bootstrap: 0/x/' grastate.dat");
    for script in [CHECKS_ORDINAL, &forcing] {
        let empty_dir = Some(VolumeSource::EmptyDir);
        assert_eq!(count_switches(script, empty_dir, true, true), (1, 0));
    }
}

#[test]
fn an_unreadable_script_is_trusted_only_if_it_saw_an_empty_data_directory() {
    assert_eq!(count_switches("", None, true, true), (0, 0));
    assert_eq!(count_switches("", None, true, false), (1, 0));
    let empty_dir = Some(VolumeSource::EmptyDir);
    assert_eq!(count_switches("", empty_dir, false, true), (1, 0));
}
