//! AWS credentials from an external program, which is run again before they expire.

use std::collections::BTreeMap;
use std::fmt;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use serde::Deserialize;
use tokio::process::Command;
use tokio::sync::Mutex;

use api::process::windows::resolve_program;

use super::ObjectStoreEnvironment;

/// Credentials are renewed this long before they expire, so that they outlast a request.
const RENEWAL_MARGIN: SignedDuration = SignedDuration::from_mins(5);

/// A failure of the program that prints AWS credentials. No variant contains its output or
/// arguments, because they may be secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum CredentialProcessError {
    #[error("the program for the AWS credentials, {0}, cannot be started: {1}")]
    CannotStart(String, std::io::ErrorKind),
    #[error("the program for the AWS credentials has failed ({0})")]
    Failed(ExitStatus),
    #[error(
        "the program for the AWS credentials has not printed AccessKeyId and SecretAccessKey in JSON"
    )]
    InvalidOutput,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PrintedCredential {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<Timestamp>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum CredentialCommand {
    AwsCli {
        profile: String,
    },
    /// The command line of `credential_process`.
    Shell(String),
}

impl CredentialCommand {
    fn build(&self, env: &BTreeMap<String, String>) -> Command {
        let mut command;
        match self {
            Self::AwsCli { profile } => {
                command = Command::new(resolve_program("aws", env));
                command.args(["configure", "export-credentials", "--format", "process"]);
                command.args(["--profile", profile]);
            }
            // `cmd` does not understand the escaped quotes of `arg`. With /S it removes the outer
            // quotes, and keeps all others.
            #[cfg(windows)]
            Self::Shell(line) => {
                command = Command::new("cmd");
                command.raw_arg(format!("/D /S /C \"{line}\""));
            }
            #[cfg(not(windows))]
            Self::Shell(line) => {
                command = Command::new("sh");
                command.args(["-c", line]);
            }
        }
        command
    }
}

pub(super) struct CredentialProcess {
    command: CredentialCommand,
    env_vars: BTreeMap<String, String>,
    /// The last credentials, with their expiry time.
    cached_credential_and_expiry: Mutex<Option<(Arc<AwsCredential>, Option<Timestamp>)>>,
}

impl CredentialProcess {
    pub(super) fn new(command: CredentialCommand, environment: &ObjectStoreEnvironment) -> Self {
        let mut env_vars = environment.variables.clone();
        if !environment.allows_instance_metadata_credentials() {
            env_vars.insert("AWS_EC2_METADATA_DISABLED".to_owned(), "true".to_owned());
        }
        Self {
            command,
            env_vars,
            cached_credential_and_expiry: Mutex::default(),
        }
    }

    async fn run(&self) -> Result<PrintedCredential, CredentialProcessError> {
        let mut command = self.command.build(&self.env_vars);
        let program = command.as_std().get_program().display().to_string();
        // stdin and stderr are inherited, because the program may ask for a one-time password.
        let child = command
            .envs(&self.env_vars)
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        let output = async { child?.wait_with_output().await }
            .await
            .map_err(|error| CredentialProcessError::CannotStart(program, error.kind()))?;

        if !output.status.success() {
            return Err(CredentialProcessError::Failed(output.status));
        }
        serde_json::from_slice(&output.stdout).map_err(|_| CredentialProcessError::InvalidOutput)
    }
}

impl fmt::Debug for CredentialProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CredentialProcess").finish_non_exhaustive()
    }
}

#[async_trait]
impl CredentialProvider for CredentialProcess {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut cached = self.cached_credential_and_expiry.lock().await;
        if let Some((credential, expiry)) = &*cached
            && expiry.is_none_or(|expiry| Timestamp::now() + RENEWAL_MARGIN < expiry)
        {
            return Ok(Arc::clone(credential));
        }

        let printed = self
            .run()
            .await
            .map_err(|error| object_store::Error::Generic {
                store: "S3",
                source: Box::new(error),
            })?;
        let credential = Arc::new(AwsCredential {
            key_id: printed.access_key_id,
            secret_key: printed.secret_access_key,
            token: printed.session_token,
        });

        *cached = Some((Arc::clone(&credential), printed.expiration));
        Ok(credential)
    }
}
