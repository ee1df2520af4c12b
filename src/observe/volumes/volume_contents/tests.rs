use super::*;
use model::cluster::folders::{FolderContents, StorageMedium};
use model::cluster::volume_contents::FileKind;
use model::cluster::written_volumes::WrittenVolume;
use model::volumes::file_system::FileSystemUsage;

const OUTPUT: &str = "folder 7 /tmp\nsizes\n0\t.\ninodes\n1\t.
folder 1792 /var/lib/mysql
subfolder logs\nsubfolder lost+found\nsubfolder mysql\nsubfolder undo7
sizes
4143\t./db-bin.000004\n4\t./db-bin.000004.idx\n300\t./db-relay-bin.000002\n408\t./aria_log.00000001
16384\t./ib_logfile0\n12288\t./ibdata1\n12288\t./ibtmp1\n10240\t./undo001\n128\t./gcache.page.000000
12\t./lost+found\n3000\t./mysql\n9000\t./undo7\n500\t./core\n100\t./logs\n68795\t.
inodes
1\t./db-bin.000004\n1\t./db-bin.000004.idx\n89\t./mysql\n4\t./undo7
folder 1792 /var/lib/mysql/logs\nsizes\n100\t./queue.000001\n100\t.\ninodes
open 0 7 2048 512\nopen 0 7 2048 512\nkubectl-mariadb: end\n";

fn volume(used_kib: u64, folders: &[(FolderContents, &str)]) -> WrittenVolume {
    let line = format!("1024 {used_kib} 0 0 0 0 /");
    WrittenVolume {
        medium: StorageMedium::ContainerLayer,
        usage: FileSystemUsage::parse(&line).unwrap(),
        folders: folders
            .iter()
            .map(|(it, path)| (*it, (*path).to_owned()))
            .collect(),
    }
}

#[test]
fn each_file_counts_once_and_by_its_kind() {
    let data_folders = [
        (FolderContents::Data, "/var/lib/mysql"),
        (FolderContents::RedoLog, "/var/lib/mysql"),
        (FolderContents::RelayLogs, "/var/lib/mysql/logs"),
    ];
    let volumes = [
        volume(68_800, &data_folders),
        volume(2048, &[(FolderContents::TemporaryFiles, "/tmp")]),
    ];
    let mut server = model::testing::writable_server(0);
    server.binlog.basename = Some("/var/lib/mysql/db-bin".to_owned());

    let usages = parse_listings(OUTPUT).usage_by_kind(&volumes, Some(&server));
    let kib_by_kind = |index: usize| -> Vec<(FileKind, u64)> {
        let kinds = usages[index].iter();
        kinds.map(|it| (it.kind, it.size_bytes >> 10)).collect()
    };

    assert_eq!(
        kib_by_kind(0),
        [
            (FileKind::RedoLogs, 16_792),
            (FileKind::SystemTablespace, 12_288),
            (FileKind::TemporaryFiles, 12_288),
            (FileKind::Tables, 12_000),
            (FileKind::UndoLogs, 10_240),
            (FileKind::BinaryLogs, 4147),
            (FileKind::OtherFiles, 512),
            (FileKind::RelayLogs, 400),
            (FileKind::Gcache, 128),
            (FileKind::Elsewhere, 5),
        ]
    );
    assert_eq!(kib_by_kind(1), [(FileKind::TemporaryFiles, 2048)]);

    let tables = &usages[0][3];
    assert_eq!(tables.file_count, Some(93));
    assert_eq!(tables.largest.as_ref().unwrap().name, "undo7");
}
