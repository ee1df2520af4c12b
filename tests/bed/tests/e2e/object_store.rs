//! A real object store for trials.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Result, ensure};
use bed::cache::Cache;
use bed::components::{ensure_minio, ensure_rclone};
use bed::progress::ProgressReporter;
use bed::testing::run::{ProcessOutput, run_with_timeout, wait_until};

use crate::operations::describe_output;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// The address of the bed's clients, which pods can reach.
const HOST: &str = "10.77.0.1";
pub const USER: &str = "trial";
pub const KEY: &str = "key-of-the-trial";

/// MinIO with TLS and the bucket `shop`.
pub struct ObjectStore {
    server: Child,
    start_command: Command,
    pub address: String,
}

impl ObjectStore {
    /// `year`: in which its certificate expires.
    pub fn start(folder: &Path, year: i32) -> Result<Self> {
        let key = rcgen::KeyPair::generate()?;
        let mut certificate = rcgen::CertificateParams::new([HOST.to_owned()])?;
        certificate.not_after = rcgen::date_time_ymd(year, 1, 1);
        fs::create_dir_all(folder.join("objects/shop"))?;
        fs::write(
            folder.join("public.crt"),
            certificate.self_signed(&key)?.pem(),
        )?;
        fs::write(folder.join("private.key"), key.serialize_pem())?;
        let address = TcpListener::bind((HOST, 0))?.local_addr()?.to_string();
        let mut command = Command::new(ensure_minio(&Cache::open()?, &ProgressReporter::new())?);
        command
            .args([
                "server",
                "objects",
                "--address",
                &address,
                "--certs-dir",
                ".",
            ])
            .current_dir(folder)
            .env_clear()
            .env("HOME", folder);
        command.envs([
            ("MINIO_ROOT_USER", USER),
            ("MINIO_ROOT_PASSWORD", KEY),
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
        ]);
        let store = Self {
            server: command
                .stdout(Stdio::null())
                .stderr(fs::File::create(folder.join("minio.log"))?)
                .spawn()?,
            start_command: command,
            address,
        };
        store.wait_until_listening()?;
        Ok(store)
    }

    pub fn kill(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }

    /// Starts it again after [`Self::kill`], with the same address and certificate.
    pub fn restart(&mut self) -> Result<()> {
        self.server = self.start_command.spawn()?;
        self.wait_until_listening()
    }

    fn wait_until_listening(&self) -> Result<()> {
        let connect = || Ok(TcpStream::connect(&self.address).map(drop)?);
        wait_until("the object store listens", DEFAULT_WAIT_TIMEOUT, connect).map(drop)
    }

    /// Copies a local folder below `prefix` in the bucket, without the plugin.
    pub fn upload(&self, stage: &TestStage, folder: &str, prefix: &str) -> Result<()> {
        let mut rclone = Command::new(ensure_rclone(&Cache::open()?, &ProgressReporter::new())?);
        rclone
            .args(["copy", folder, &format!(":s3:shop/{prefix}")])
            .args([
                "--config=/dev/null",
                "--ca-cert=public.crt",
                "--s3-provider=Minio",
            ])
            .arg(format!("--s3-endpoint=https://{}", self.address))
            .current_dir(&stage.artifacts_folder)
            .env_clear()
            .env("HOME", &stage.artifacts_folder)
            .env("RCLONE_S3_ACCESS_KEY_ID", USER)
            .env("RCLONE_S3_SECRET_ACCESS_KEY", KEY);
        ends(rclone, 0, "").map(drop)
    }

    pub fn command(&self, stage: &TestStage, args: &str, key: &str) -> Command {
        let args: Vec<&str> = args
            .split(' ')
            .chain(["-n", &stage.cluster.namespace, LONG_POD_TIMEOUT_FLAG])
            .collect();
        let mut command = stage.plugin.command(&args);
        command.envs([
            ("AWS_ACCESS_KEY_ID", USER),
            ("AWS_SECRET_ACCESS_KEY", key),
            ("SSL_CERT_FILE", "public.crt"),
        ]);
        command.env("AWS_ENDPOINT_URL", format!("https://{}", self.address));
        command
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        self.kill();
    }
}

pub fn ends(command: Command, exit: i32, word: &str) -> Result<ProcessOutput> {
    let ended = run_with_timeout(command, "", 4 * DEFAULT_WAIT_TIMEOUT)?;
    ensure!(
        ended.code == Some(exit)
            && describe_output(&ended).contains(word)
            && !describe_output(&ended).contains(KEY),
        "{word}: {}",
        describe_output(&ended)
    );
    Ok(ended)
}
