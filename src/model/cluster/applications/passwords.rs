//! Which passwords the clients of a user have. Any variable or mounted file may hold a copy, so
//! values are searched by their hashes, whatever the application is.

use jiff::Timestamp;
use serde_json::Value;

use crate::client_access::ClientName;
use crate::client_access::settings::{SettingField, variable_of_file};
use crate::client_access::url::parse_connection_string;
use crate::cluster::applications::pods::containers_of;
use crate::cluster::snapshot::Snapshot;
use crate::kubernetes::json::items;
use crate::passwords::PasswordHash;
use crate::passwords::SecretText;
use crate::passwords::ValueOrigin;
use crate::passwords::account::AuthMethod;
use crate::passwords::account::LoginOutcome;
use crate::passwords::account::ServerAccount;
use crate::passwords::environment::ContainerEnvironment;
use crate::passwords::environment::ReferencedData;

/// These copy their variables into a file when they are installed, and read only that afterwards.
const IMAGES_WITH_OWN_FILE: [&str; 2] = ["nextcloud", "matomo"];

/// A variable or a file of a client.
pub struct NamedText {
    pub name: String,
    pub origin: ValueOrigin,
    pub text: SecretText,
}

impl NamedText {
    /// What may be a value of `field`: by the name, in a connection string, or in a line of a file.
    fn values(&self, field: SettingField, keywords: &[&str]) -> Vec<String> {
        let text = self.text.reveal();
        let has_keyword = |text: &str| {
            keywords
                .iter()
                .any(|it| text.to_ascii_lowercase().contains(it))
        };
        let mut values = Vec::new();
        if self.name.ends_with("_FILE") || self.name.ends_with("PWD") && text.starts_with('/') {
            return values;
        }
        if has_keyword(&self.name) {
            values.extend([text, text.trim_end_matches('\n')].map(str::to_owned));
        }
        for line in text.lines() {
            let words = || {
                line.split(['"', '\'', '<', '>'])
                    .chain(line.split_whitespace())
                    .chain(line.split_once('=').map(|it| it.1))
            };
            let fields = words().filter_map(parse_connection_string).flatten();
            let before = values.len();
            values.extend(fields.filter(|it| it.0 == field).map(|it| it.1));
            if values.len() == before && has_keyword(line) {
                values.extend(words().map(str::to_owned));
            }
        }
        values.retain(|it| !it.is_empty());
        values
    }

    #[must_use]
    pub fn password_hashes(&self) -> Vec<PasswordHash> {
        let passwords = self.values(SettingField::Password, &["pass", "pwd", "secret"]);
        passwords
            .into_iter()
            .map(|it| SecretText::new(it).native_hash())
            .collect()
    }

    #[must_use]
    pub fn names_user(&self, user: &str) -> bool {
        self.values(SettingField::User, &["user", "login"])
            .iter()
            .any(|it| it == user)
    }

    #[must_use]
    pub fn names_cluster(&self, snapshot: &Snapshot) -> bool {
        let hosts = self.values(SettingField::Host, &["host", "server", "addr"]);
        hosts.iter().any(|address| {
            let host = address.split(':').next().unwrap_or(address);
            let mut labels = host.split('.');
            let name = labels.next().filter(|_| {
                labels
                    .next()
                    .is_none_or(|it| it == snapshot.target.namespace)
            });
            let mut services = snapshot
                .objects
                .services
                .known_items()
                .filter(|it| it.external_name.is_none());
            snapshot.ordinal_for_host(host).is_some()
                || services
                    .any(|it| name == Some(&it.name) || it.addresses.iter().any(|it| it == host))
        })
    }

    /// This connection string with another password, which must need no escaping. `None` unless it
    /// logs in to the cluster as `user` with `old`.
    #[must_use]
    pub fn with_password(
        &self,
        snapshot: &Snapshot,
        user: &str,
        (old, new): (&str, &str),
    ) -> Option<SecretText> {
        let text = self.text.reveal();
        let mut expected = parse_connection_string(text)
            .filter(|_| self.names_user(user) && self.names_cluster(snapshot))?;
        new.clone_into(
            &mut expected
                .iter_mut()
                .find(|it| it.0 == SettingField::Password && it.1 == old)?
                .1,
        );

        let login = format!("{user}:");
        let in_login = text
            .match_indices(&login)
            .filter_map(|(at, _)| Some((at + login.len(), text.rfind('@')?)));
        let places = text
            .match_indices(old)
            .map(|(at, _)| (at, at + old.len()))
            .chain(in_login);
        let mut changed = places.map(|(start, end)| [&text[..start], new, &text[end..]].concat());
        changed
            .find(|it| parse_connection_string(it).as_ref() == Some(&expected))
            .map(SecretText::new)
    }
}

/// The variables, arguments and mounted keys that a new pod would get, as far as `data` has them.
pub fn declared_texts(pod_spec: &Value, data: &mut ReferencedData) -> Vec<NamedText> {
    let mut texts = Vec::new();
    let mut values = Vec::new();
    for container in containers_of(pod_spec) {
        let mut environment = ContainerEnvironment {
            pod_spec,
            container,
            data,
            running: None,
        };
        for name in environment.variable_names() {
            let Some(value) = environment.variable(&name) else {
                continue;
            };
            values.push(match variable_of_file(&name).zip(value.known_text()) {
                Some((name, path)) => (name.to_owned(), environment.file(path)),
                None => (name, value),
            });
        }
        let words = items(&container["command"])
            .iter()
            .chain(items(&container["args"]))
            .filter_map(Value::as_str);
        texts.extend(arguments_in(
            &Vec::from_iter(words).join(" "),
            &ValueOrigin::Literal,
        ));
    }
    values.extend(
        items(&pod_spec["volumes"])
            .iter()
            .flat_map(|it| data.keys_of_volume(it)),
    );
    for (name, value) in values {
        if let Some(text) = value.text.known() {
            texts.extend(arguments_in(text.reveal(), &value.origin));
            texts.push(NamedText {
                name,
                origin: value.origin,
                text: text.clone(),
            });
        }
    }
    texts
}

/// The literal values in the lines of a script that call a client program or have a URL for one.
fn arguments_in(script: &str, origin: &ValueOrigin) -> Vec<NamedText> {
    const OPTIONS: [(&str, &str); 3] = [("-h", "--host"), ("-u", "--user"), ("-p", "--password")];
    let script = script.replace("\\\n", " ");
    let calls = script.lines().filter(|line| {
        ["mysql", "mariadb", "mydumper", "--db", "--database"]
            .iter()
            .any(|it| line.contains(it))
    });
    let mut texts = Vec::new();
    for line in calls {
        let mut words = line.split_whitespace().peekable();
        while let Some(word) = words.next() {
            let option = OPTIONS.iter().find_map(|(short, long)| {
                Some((
                    *long,
                    if word == *long {
                        ""
                    } else {
                        word.strip_prefix(short)?
                    },
                ))
            });
            let (name, value) = match option
                .or(word.contains("://").then_some(("", word)))
                .or_else(|| word.split_once('='))
            {
                Some((name, "")) => (name, words.peek().copied().unwrap_or("")),
                Some(pair) => pair,
                None => continue,
            };
            if !value.trim_start_matches('"').starts_with('$') {
                let text = SecretText::new(value.trim_end_matches(';').trim_matches(['"', '\'']));
                texts.push(NamedText {
                    name: name.to_owned(),
                    origin: origin.clone(),
                    text,
                });
            }
        }
    }
    texts
}

#[must_use]
pub fn keeps_own_copy(pod_spec: &Value) -> bool {
    let mut images = containers_of(pod_spec).filter_map(|it| it["image"].as_str());
    images.any(|image| IMAGES_WITH_OWN_FILE.iter().any(|it| image.contains(it)))
}

/// A client of one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PasswordHolder {
    /// Its host, if no pod is known for that.
    pub client: Result<ClientName, String>,
    pub is_connected: bool,
    pub keeps_own_copy: bool,
    /// All that may be a password in its template.
    pub declared: Vec<(ValueOrigin, PasswordHash)>,
    pub pods: Vec<HolderPod>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HolderPod {
    pub started_at: Option<Timestamp>,
    /// All that may be a password in the variables that could be read.
    pub hashes: Vec<PasswordHash>,
}

/// Why a client needs the old password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldPasswordUse {
    Copy(ValueOrigin),
    NotRestarted,
    OwnFile,
    Unknown,
}

impl PasswordHolder {
    #[must_use]
    pub fn name(&self) -> String {
        self.client
            .as_ref()
            .map_or_else(Clone::clone, ToString::to_string)
    }

    /// Whether its template or one of its pods has the password of this method.
    #[must_use]
    pub fn has_password_of(&self, method: &AuthMethod) -> bool {
        let declared = self.declared.iter().map(|(_, hash)| hash);
        let mut hashes = declared.chain(self.pods.iter().flat_map(|pod| &pod.hashes));
        hashes.any(|hash| matches!(method, AuthMethod::Native(own) if own == hash))
    }

    /// How this client would be locked out if `accounts` had only the password `wanted`. Without
    /// known accounts, any other password may be the present one.
    #[must_use]
    pub fn old_password_use(
        &self,
        accounts: &[&ServerAccount],
        wanted: &PasswordHash,
    ) -> Option<OldPasswordUse> {
        let methods = || accounts.iter().flat_map(|it| &it.methods);
        let is_comparable =
            !accounts.is_empty() && !methods().any(|it| matches!(it, AuthMethod::Plugin(_)));
        let old = Vec::from_iter(methods().filter_map(|it| match it {
            AuthMethod::Native(hash) if hash != wanted && hash.reveal().starts_with('*') => {
                Some(hash)
            }
            _ => None,
        }));
        if is_comparable && old.is_empty() {
            return None;
        }

        let declares_wanted = self.declared.iter().any(|it| it.1 == *wanted);
        if let Some((origin, _)) = self.declared.iter().find(|it| old.contains(&&it.1)) {
            return Some(OldPasswordUse::Copy(origin.clone()));
        }
        let is_set =
            methods().any(|it| *it == AuthMethod::Native(wanted.clone())) || !is_comparable;
        let set_at = accounts
            .iter()
            .filter_map(|it| it.changed_at)
            .max()
            .filter(|_| is_set);
        let is_outdated = |pod: &HolderPod| {
            let is_new = pod
                .started_at
                .zip(set_at)
                .is_some_and(|(start, set)| start.as_second() > set);
            pod.hashes.iter().any(|it| old.contains(&it))
                || declares_wanted && !pod.hashes.contains(wanted) && !is_new
        };
        if self.pods.iter().any(is_outdated) {
            return Some(OldPasswordUse::NotRestarted);
        }
        if self.keeps_own_copy {
            return Some(OldPasswordUse::OwnFile);
        }

        let has_wanted = declares_wanted || self.pods.iter().any(|it| it.hashes.contains(wanted));
        let has_none = self.declared.is_empty() && self.pods.iter().all(|it| it.hashes.is_empty());
        let is_unexplained = self.is_connected && !(has_wanted && is_set);
        (is_unexplained || !has_wanted && (has_none || !is_comparable))
            .then_some(OldPasswordUse::Unknown)
    }

    /// Whether a running pod has only passwords that no account accepts.
    #[must_use]
    pub fn is_denied(&self, accounts: &[&ServerAccount]) -> bool {
        let is_wrong = |hash| {
            accounts.iter().all(|it| {
                it.predict_login(hash)
                    .is_some_and(|it| it != LoginOutcome::Accepted)
            })
        };
        !accounts.is_empty()
            && self
                .pods
                .iter()
                .any(|it| !it.hashes.is_empty() && it.hashes.iter().all(is_wrong))
    }
}

#[cfg(test)]
mod tests;
