use age::secrecy::ExposeSecret as _;

use model::backup::encryption::KeySource;
use model::failure::Failure;

use super::*;
use crate::backup::storage::local::{LocalStorage, download_backup};

const PASSPHRASE: &str = "the passphrase of this test";

fn key(text: &str) -> Result<BackupKey, Failure> {
    BackupKey::parse(KeySource::File("key".into()), text.as_bytes())
}

fn decrypt(text: &str, file: &[u8]) -> Result<Vec<u8>, DecryptionError> {
    let mut clear = Vec::new();
    key(text).unwrap().decrypt(file, &mut clear).map(|()| clear)
}

#[tokio::test]
async fn a_file_opens_only_whole_and_with_its_key() {
    let identity = age::pq::Identity::generate();
    let private = format!(
        "\u{feff}# a comment\r\n{}\r\n",
        identity.to_string().expose_secret()
    );
    for (writing, reading) in [
        (identity.to_public().to_string().as_str(), private.as_str()),
        (PASSPHRASE, PASSPHRASE),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (path, copy) = (
            folder.path().join("backup").display().to_string(),
            folder.path().join("copy"),
        );
        let (content, mut hasher) = (vec![b'x'; 3 * CHUNK_BYTES], ChecksumHasher::default());
        let mut writer = key(writing)
            .unwrap()
            .encrypt(
                LocalStorage.create_file(&path, 0).await.unwrap(),
                &mut hasher,
            )
            .unwrap();
        writer.write(&content).await.unwrap();
        writer.finish().await.unwrap();
        assert_eq!(
            hasher.finish(),
            LocalStorage
                .compute_checksum(&path, &mut |_| {})
                .await
                .unwrap()
        );
        let stored = std::fs::read(&path).unwrap();
        assert_eq!(decrypt(reading, &stored).unwrap(), content);

        std::fs::write(&path, &stored[..stored.len() - CHUNK_BYTES - 16]).unwrap();
        let file = LocalStorage.require_file(&path).await.unwrap();
        for (text, problem) in [(reading, "cut off"), ("another", "not the key")] {
            let error =
                download_backup(&LocalStorage, &file, key(text).ok().as_ref(), &copy, |_| {})
                    .await
                    .unwrap_err();
            assert!(error.to_string().contains(problem), "{error}");
            assert_eq!(folder.path().read_dir().unwrap().count(), 1);
        }
    }
}

/// rclone 1.73 has made the file of 65,537 zeros, which fill two boxes.
#[test]
fn a_file_of_rclone_opens() {
    let file = include_bytes!("../../../../../tests/fixtures/zeros.rclone");
    assert_eq!(decrypt(PASSPHRASE, file).unwrap(), vec![0; 65_537]);
    assert!(matches!(
        decrypt("another", file),
        Err(DecryptionError::WrongKey)
    ));
    assert!(matches!(
        decrypt(PASSPHRASE, &file[..file.len() - 1]),
        Err(DecryptionError::Damaged)
    ));
}

#[test]
fn what_would_protect_nothing_is_no_key() {
    for text in [
        "",
        "# only a comment of some length",
        "short",
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5",
        "age1thatwascutoffwhenitwaspasted",
        "the first of two long lines\nthe second of two long lines",
    ] {
        assert!(
            key(text).and_then(|it| it.ensure_strong()).is_err(),
            "{text}"
        );
    }
}
