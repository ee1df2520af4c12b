//! Stores refreshed tokens in the kubeconfig, and leaves the rest of its text as it is.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use kube::config::Kubeconfig;
use regex::{Captures, Regex};
use serde_json::Value;

use super::issuer::IssuedTokens;
use super::{ID_TOKEN_KEY, OidcSettings, REFRESH_TOKEN_KEY};

/// kubectl holds its lock only while it writes the file.
const LOCK_ATTEMPTS: u32 = 20;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The kubeconfig file that defines a user entry.
pub(super) struct TokenStore<'a> {
    pub path: PathBuf,
    user_name: &'a str,
}

/// The file `KUBECONFIG.lock`, by which kubectl excludes other writers.
struct KubeconfigLock(PathBuf);

impl<'a> TokenStore<'a> {
    /// Finds the first file that has this user's auth provider, and reads its settings.
    pub(super) fn find(paths: &[PathBuf], user_name: &'a str) -> Option<(Self, OidcSettings)> {
        paths.iter().filter(|path| path.is_file()).find_map(|path| {
            let settings = read_settings(&fs::read_to_string(path).ok()?, user_name)?;
            let path = path.clone();
            Some((Self { path, user_name }, settings))
        })
    }

    /// Does everything that [`Self::save`] does, except for the write.
    pub(super) async fn check_writable(&self) -> io::Result<()> {
        let _lock = KubeconfigLock::acquire(&self.path).await?;
        File::options().write(true).open(&self.path)?;

        let text = fs::read_to_string(&self.path)?;
        [REFRESH_TOKEN_KEY, ID_TOKEN_KEY]
            .into_iter()
            .try_for_each(|key| replace_token(&text, self.user_name, key, "new").map(drop))
    }

    pub(super) async fn save(&self, tokens: &IssuedTokens) -> io::Result<()> {
        let _lock = KubeconfigLock::acquire(&self.path).await?;
        let mut text = fs::read_to_string(&self.path)?;
        for (key, token) in [
            (REFRESH_TOKEN_KEY, &tokens.refresh_token),
            (ID_TOKEN_KEY, &tokens.id_token),
        ] {
            if let Some(token) = token.as_ref().filter(|token| !token.is_empty()) {
                text = replace_token(&text, self.user_name, key, token)?;
            }
        }

        // Writing in place keeps the owner, the mode, links and bind mounts.
        let mut file = File::options().write(true).open(&self.path)?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)
    }
}

impl KubeconfigLock {
    async fn acquire(kubeconfig: &Path) -> io::Result<Self> {
        let mut path = kubeconfig.as_os_str().to_owned();
        path.push(".lock");
        let path = PathBuf::from(path);

        for _ in 0..LOCK_ATTEMPTS {
            match File::create_new(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    tokio::time::sleep(LOCK_RETRY_DELAY).await;
                }
                created => return created.map(|_| Self(path)),
            }
        }
        Err(io::Error::other(format!(
            "it is locked by {}",
            path.display()
        )))
    }
}

impl Drop for KubeconfigLock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

fn read_settings(kubeconfig: &str, user_name: &str) -> Option<OidcSettings> {
    let users = Kubeconfig::from_yaml(kubeconfig).ok()?.auth_infos;
    let user = users.into_iter().find(|user| user.name == user_name)?;
    Some(OidcSettings(user.auth_info?.auth_provider?.config))
}

/// Replaces a token of the user in YAML or JSON, also in other entries that share it. A token that
/// the entry lacks is not added.
fn replace_token(kubeconfig: &str, user_name: &str, key: &str, new: &str) -> io::Result<String> {
    let not_found = || io::Error::other(format!("its {key} cannot be replaced"));
    let settings = read_settings(kubeconfig, user_name).ok_or_else(not_found)?;
    let Some(old) = settings.get(key).map(regex::escape) else {
        return Ok(kubeconfig.to_owned());
    };

    // The value is quoted, plain, or a block of one line.
    let pattern =
        format!(r#"({key}["']?\s*:\s*)(?:"{old}"|'{old}'|(?:[>|]-\s+)?{old})([\s,}}]|$)"#);
    let pattern = Regex::new(&pattern).map_err(|_| not_found())?;
    let replaced = pattern.replace_all(kubeconfig, |found: &Captures<'_>| {
        format!("{}{}{}", &found[1], Value::from(new), &found[2])
    });

    read_settings(&replaced, user_name)
        .is_some_and(|settings| settings.get(key) == Some(new))
        .then(|| replaced.into_owned())
        .ok_or_else(not_found)
}

#[cfg(test)]
mod tests;
