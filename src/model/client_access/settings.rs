//! Finds the connection of an application in the variables of its container.
//!
//! Applications share a pattern: a prefix that says "database", and a word for the field, as in
//! `WORDPRESS_DB_HOST` and `database__connection__host`. Case and separators do not count.

use std::collections::{BTreeMap, BTreeSet};

use super::url::parse_connection_string;
use crate::fact::{Fact, Why};
use crate::passwords::environment::{ContainerEnvironment, DeclaredValue};
use crate::passwords::{SecretText, ValueOrigin};

use self::SettingField::{Database, Driver, Host, Password, Port, Tls, Url, User};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingField {
    Host,
    Port,
    User,
    Password,
    Database,
    Tls,
    Driver,
    Url,
}

/// Each field, its name in messages, and the words that end its variable, by precedence.
const FIELDS: [(SettingField, &str, &[&str]); 8] = [
    (
        Host,
        "host",
        &[
            "HOST",
            "HOSTNAME",
            "SERVER",
            "ADDR",
            "ADDRESS",
            "ENDPOINT",
            "SERVICEHOST",
        ],
    ),
    (Port, "port", &["PORTNUMBER", "PORT", "SERVICEPORT"]),
    (User, "user", &["USERNAME", "USER", "USERID", "UID"]),
    (Password, "password", &["PASSWORD", "PASSWD", "PASS", "PWD"]),
    (
        Database,
        "database",
        &["DATABASE", "DBNAME", "DATABASENAME", "NAME", "DB"],
    ),
    (
        Tls,
        "TLS mode",
        &["SSLMODE", "USESSL", "ENABLESSL", "SSL", "TLS"],
    ),
    (
        Driver,
        "driver",
        &["DRIVER", "CONNECTION", "DBTYPE", "TYPE", "ENGINE"],
    ),
    (
        Url,
        "URL",
        &["URL", "URI", "DSN", "JDBCURL", "CONNECTIONSTRING"],
    ),
];

/// How a prefix ends.
const DATABASE_WORDS: [&str; 6] = [
    "DB",
    "DATABASE",
    "MYSQL",
    "DATASOURCE",
    "DATABASECONNECTION",
    "JDBC",
];

/// Bitnami's charts combine `MARIADB_HOST` with `WORDPRESS_DATABASE_USER`.
const SHARED_ADDRESS_PREFIXES: [&str; 3] = ["MARIADB", "MYSQL", "DB"];

const OTHER_PRODUCTS: [&str; 7] = [
    "POSTGRES", "PGSQL", "SQLITE", "MONGO", "INFLUX", "COUCH", "REDIS",
];

/// Stands for the variable of a field that only the log names.
const LOG_AS_VARIABLE: &str = "its log";

pub const DEFAULT_PORT: u16 = 3306;

impl SettingField {
    pub(super) fn named(word: &str) -> Option<Self> {
        let word = normalize_name(word);
        FIELDS
            .iter()
            .find(|(_, _, words)| words.contains(&word.as_str()))
            .map(|(field, ..)| *field)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        FIELDS
            .iter()
            .find(|(field, ..)| *field == self)
            .map_or("", |(_, name, _)| name)
    }
}

/// What a running container has: variables by name, and files by path.
pub type RunningValues = BTreeMap<String, SecretText>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSetting {
    pub variable: String,
    /// The whole variable or file, as a new pod would get it.
    pub declared: DeclaredValue,
    /// The field itself. It comes from a running container if the declared value is unknown.
    pub text: Fact<SecretText>,
    pub is_part_of_url: bool,
}

impl ClientSetting {
    /// Its key in [`RunningValues`].
    #[must_use]
    pub fn running_key(&self) -> &str {
        self.declared.file.as_deref().unwrap_or(&self.variable)
    }
}

/// One connection of one container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSettings {
    pub container: String,
    pub fields: BTreeMap<SettingField, ClientSetting>,
}

impl ClientSettings {
    /// Adds the fields that no variable names. Without a declared password, people may type the login.
    pub fn complete_from_log(&mut self, logged: &BTreeMap<SettingField, &str>) {
        if self.fields.contains_key(&Url) {
            return;
        }
        let has_password = self.fields.contains_key(&Password);
        for (field, text) in logged
            .iter()
            .filter(|(field, _)| has_password || **field == Host)
        {
            self.fields.entry(*field).or_insert_with(|| ClientSetting {
                variable: LOG_AS_VARIABLE.to_owned(),
                declared: DeclaredValue::only_in_container(),
                text: Fact::Known(SecretText::new(*text)),
                is_part_of_url: false,
            });
        }
    }

    /// `None` also if only the log names the field.
    #[must_use]
    pub fn variable(&self, field: SettingField) -> Option<&ClientSetting> {
        self.fields
            .get(&field)
            .filter(|it| it.variable != LOG_AS_VARIABLE)
    }

    pub fn text(&self, field: SettingField) -> Result<&str, Why> {
        let unread_url = || {
            self.fields
                .get(&Url)
                .filter(|it| it.text.as_result().is_err())
        };
        let setting = self.fields.get(&field).or_else(unread_url).ok_or_else(|| {
            Why::Failed(format!(
                "no variable names the {}, so the application uses its default or a configuration \
                 file",
                field.name()
            ))
        })?;
        setting
            .text
            .as_result()
            .map(SecretText::reveal)
            .map_err(Why::clone)
    }

    /// The host in lower case, and the port.
    pub fn address(&self) -> Result<(String, u16), Why> {
        let text = self.text(Host)?;
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, Some(port)),
            None if self.fields.contains_key(&Port) => (text, Some(self.text(Port)?)),
            None => (text, None),
        };
        let is_name = host
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-_.:[]\n ".contains(it));
        match port.map_or(Ok(DEFAULT_PORT), |it| it.trim().parse()) {
            Ok(port) if is_name => Ok((
                host.trim_matches(['[', ']', '.']).to_ascii_lowercase(),
                port,
            )),
            _ => Err(Why::Failed(
                "the address is not one host with a port number".to_owned(),
            )),
        }
    }

    /// `None` if that depends on the driver.
    #[must_use]
    pub fn uses_tls(&self) -> Option<bool> {
        match normalize_name(self.text(Tls).ok()?).as_str() {
            "FALSE" | "NO" | "0" | "NONE" | "DISABLE" | "DISABLED" => Some(false),
            "TRUE" | "YES" | "1" | "TRUST" | "REQUIRE" | "REQUIRED" => Some(true),
            mode => mode.contains("VERIFY").then_some(true),
        }
    }
}

fn normalize_name(name: &str) -> String {
    name.replace(|it: char| !it.is_ascii_alphanumeric(), "")
        .to_ascii_uppercase()
}

fn names_other_product(text: &str) -> bool {
    OTHER_PRODUCTS
        .iter()
        .any(|product| normalize_name(text).contains(product))
}

/// The variable that `NAME_FILE` or `FILE__NAME` stands for.
#[must_use]
pub(crate) fn variable_of_file(name: &str) -> Option<&str> {
    name.strip_suffix("_FILE")
        .or_else(|| name.strip_prefix("FILE__"))
}

/// Lists the connections of a container. `running` adds the variables of the image, and the values
/// that cannot be read from the API server.
pub fn find_connections(
    mut environment: ContainerEnvironment,
    running: &RunningValues,
) -> Vec<ClientSettings> {
    // Kubernetes sets DB_PORT=tcp://… and DB_SERVICE_HOST for a Service that is named db.
    let inherited = running.iter().filter(|(name, value)| {
        !name.starts_with('/')
            && !value.reveal().starts_with("tcp://")
            && !name.contains("_SERVICE_")
    });
    let mut names = environment.variable_names();
    names.extend(inherited.map(|(name, _)| name.clone()));
    let variables = Vec::from_iter(
        names
            .into_iter()
            .map(|it| (normalize_name(variable_of_file(&it).unwrap_or(&it)), it)),
    );

    let leading_fields = FIELDS
        .iter()
        .filter(|(field, ..)| [Host, User, Url].contains(field));
    let prefixes: BTreeSet<&str> = leading_fields
        .flat_map(|(_, _, words)| *words)
        .flat_map(|word| {
            variables
                .iter()
                .filter_map(move |(key, _)| key.strip_suffix(word))
        })
        .filter(|prefix| {
            DATABASE_WORDS.iter().any(|word| prefix.ends_with(word)) && !names_other_product(prefix)
        })
        .collect();

    let mut search = SettingSearch {
        environment,
        running,
        variables: &variables,
    };
    prefixes
        .into_iter()
        .filter_map(|prefix| search.read_connection(prefix))
        .collect()
}

struct SettingSearch<'a, 'b> {
    environment: ContainerEnvironment<'a>,
    running: &'b RunningValues,
    /// The normalized and the real name of each variable. The declared ones are first.
    variables: &'b [(String, String)],
}

impl SettingSearch<'_, '_> {
    fn read_connection(&mut self, prefix: &str) -> Option<ClientSettings> {
        let mut fields = self.read_fields(prefix);
        if let Some(url) = fields.get_mut(&Url)
            && let Fact::Known(text) = url.text.clone()
        {
            if names_other_product(
                text.reveal()
                    .split_once(":/")
                    .map_or("", |(scheme, _)| scheme),
            ) {
                return None;
            }
            match parse_connection_string(text.reveal()) {
                Some(parts) => {
                    let url = url.clone();
                    fields.remove(&Port);
                    for (field, part) in parts {
                        let text = Fact::Known(SecretText::new(part));
                        fields.insert(
                            field,
                            ClientSetting {
                                text,
                                is_part_of_url: true,
                                ..url.clone()
                            },
                        );
                    }
                }
                None => {
                    url.text = Fact::Unknown(Why::Failed(format!(
                        "{} is not a valid connection string; in a URL, special characters of a \
                         password must be percent-encoded",
                        url.variable
                    )));
                }
            }
        }
        for shared in SHARED_ADDRESS_PREFIXES {
            if !fields.contains_key(&Host) && !fields.contains_key(&Url) {
                let address = self
                    .read_fields(shared)
                    .into_iter()
                    .filter(|(field, _)| [Host, Port].contains(field));
                fields = address.chain(fields).collect();
            }
        }

        let container = self.environment.container["name"].as_str()?.to_owned();
        let settings = ClientSettings { container, fields };
        (!settings.text(Driver).is_ok_and(names_other_product)).then_some(settings)
    }

    fn read_fields(&mut self, prefix: &str) -> BTreeMap<SettingField, ClientSetting> {
        let variables = self.variables;
        let mut fields = BTreeMap::new();
        for (field, _, words) in FIELDS {
            let names = words.iter().flat_map(|word| {
                variables
                    .iter()
                    .filter(move |(key, _)| key.strip_prefix(prefix) == Some(word))
            });
            let is_empty = |it: &ClientSetting| it.text == Fact::Known(SecretText::default());
            let found = names
                .filter_map(|(_, name)| self.read_variable(name))
                .min_by_key(is_empty);
            fields.extend(
                found
                    .filter(|it| field == Password || !is_empty(it))
                    .map(|it| (field, it)),
            );
        }
        fields
    }

    fn read_variable(&mut self, name: &str) -> Option<ClientSetting> {
        let running = self.running;
        let effective =
            |declared: &DeclaredValue, key: &str| match (&declared.text, running.get(key)) {
                (Fact::Unknown(_), Some(text)) => Fact::Known(text.clone()),
                (text, _) => text.clone(),
            };
        let mut declared = match self.environment.variable(name) {
            // The kubelet also expands the variables that it sets for Services.
            Some(value)
                if value.origin == ValueOrigin::Literal
                    && value.known_text().is_some_and(|it| it.contains("$(")) =>
            {
                DeclaredValue::only_in_container()
            }
            Some(value) => value,
            None => running
                .get(name)
                .map(|_| DeclaredValue::only_in_container())?,
        };
        let mut text = effective(&declared, name);
        if variable_of_file(name).is_some()
            && let Fact::Known(path) = text.clone()
        {
            if path.reveal().is_empty() {
                return None;
            }
            declared = self.environment.file(path.reveal());
            text = effective(&declared, path.reveal());
        }
        if let Fact::Known(known) = text {
            text = without_placeholder(name, known);
        }
        Some(ClientSetting {
            variable: name.to_owned(),
            declared,
            text,
            is_part_of_url: false,
        })
    }
}

/// Spring replaces `${NAME}`, and a wrapper replaces `vault:PATH`, after the container has started.
fn without_placeholder(variable: &str, value: SecretText) -> Fact<SecretText> {
    let text = value.reveal();
    if text
        .split_once("${")
        .is_some_and(|(_, rest)| rest.contains('}'))
        || (text.starts_with("vault:") && text.contains('#'))
    {
        Fact::Unknown(Why::Failed(format!(
            "{variable} has a placeholder, which Kubernetes does not replace"
        )))
    } else {
        Fact::Known(value)
    }
}
