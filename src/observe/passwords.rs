//! Reads the credentials that a cluster declares, and checks them on its servers.

mod schedules;
mod server;
pub mod service_login;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;

use api::writes::ResourceKind;
use api::{Api, CheckKind, PodRef};
use model::cluster::snapshot::Snapshot;
use model::containers::image_profile::{
    EMPTY_ROOT_VARIABLES, RANDOM_ROOT_VARIABLES, all_login_variables,
};
use model::fact::{Fact, Why};
use model::kubernetes::Workload;
use model::kubernetes::json::items;
use model::monitor::{EXPORTER_CONFIG_KEY, monitor_object_name};
use model::names::Ordinal;
use model::passwords::account::{AuthMethod, LoginOutcome, socket_account};
use model::passwords::discovery::{CredentialDefinitions, find_credentials, further_accounts_name};
use model::passwords::environment::{ContainerEnvironment, ReferencedData};
use model::passwords::{
    CheckedCredential, CheckedCredentials, Credential, CredentialRole, CredentialUse, LoginCheck,
    MemberLogin, PasswordHash, SecretText,
};

pub use self::schedules::check_stored_logins;
use self::server::{LoginShell, ServerLogins};
use self::service_login::LoginPassword;
use crate::referenced_data::{read_or_null, resolve_with_data};

/// Checks every credential on every member. `limit` applies to each request and exec.
///
/// The declared passwords are known even if no server runs. Secrets, containers and accounts are
/// read anew, so `snapshot` may be from before a change of a password.
pub async fn check_credentials(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> CheckedCredentials {
    let api = &api.begin_check(CheckKind::Credentials, &snapshot.target);
    let mut reader = Box::pin(CredentialReader::read_all_definitions(api, snapshot, limit)).await;
    Box::pin(reader.resolve()).await;
    Box::pin(reader.complete_from_containers()).await;
    Box::pin(reader.check()).await
}

/// Checks only the credentials that a probe or the plugin needs in a new pod. A slow exec must not
/// hide a changed one, so the time limit is generous. `next_pod` is the rehearsal of a member, whose
/// container stands in for the Secrets that cannot be read.
pub async fn check_pod_credentials(
    api: &Api,
    snapshot: &Snapshot,
    next_pod: Option<(Ordinal, PodRef)>,
    limit: Duration,
) -> CheckedCredentials {
    let mut reader = Box::pin(CredentialReader::read(
        api,
        snapshot,
        limit.max(Duration::from_secs(15)),
    ))
    .await;
    Box::pin(reader.complete_from_containers()).await;
    let is_own = |it: &Credential| it.role == CredentialRole::Root && api.password().is_none();
    reader
        .credentials
        .retain(|it| !it.probes().is_empty() || is_own(it));
    if reader.credentials.is_empty() {
        return CheckedCredentials::default();
    }
    if let Some((member, pod)) = next_pod {
        Box::pin(reader.complete_from_next_pod(member, pod)).await;
    }
    Box::pin(reader.check()).await
}

/// The credentials of applications that the cluster declares, without any login. If its objects
/// name none, no Secret is read.
pub async fn read_application_credentials(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> Vec<Credential> {
    let api = &api.begin_check(CheckKind::Credentials, &snapshot.target);
    let mut reader = Box::pin(CredentialReader::read_all_definitions(api, snapshot, limit)).await;
    let definitions = &reader.definitions;
    if definitions.may_name_application() || !definitions.users_by_secret.is_empty() {
        Box::pin(reader.resolve()).await;
    }
    reader.credentials.retain(|it| it.role.is_of_application());
    reader.credentials
}

/// Those of `credentials` whose password `member` accepts. No account is blocked by this check.
pub async fn keep_accepted(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    credentials: Vec<Credential>,
    limit: Duration,
) -> Vec<Credential> {
    let Ok(server) = ServerLogins::read(api, snapshot, member, None, limit).await else {
        return Vec::new();
    };
    let mut accepted = Vec::new();
    for credential in credentials {
        let (Fact::Known(user), Ok(password)) = (
            &credential.user,
            LoginPassword::of(&credential, snapshot, member),
        ) else {
            continue;
        };
        let outcome = match &credential.hash {
            Fact::Known(hash) => server.check(user, hash, Ok(password)).await,
            Fact::Unknown(_) => server.check_by_login(user, Ok(password)).await,
        };
        if outcome == Ok(LoginOutcome::Accepted) {
            accepted.push(credential);
        }
    }
    accepted
}

/// Checks any user and password on one member, without the risk of blocking the account.
pub async fn check_login(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    user: &str,
    password: &Fact<SecretText>,
    limit: Duration,
) -> LoginCheck {
    let server = match ServerLogins::read(api, snapshot, member, None, limit).await {
        Ok(server) => server,
        Err(why) => {
            return LoginCheck {
                accounts: Fact::Unknown(why.clone()),
                outcome: Fact::Unknown(why),
            };
        }
    };
    let outcome = match password {
        Fact::Known(text) => {
            server
                .check(user, &text.native_hash(), Ok(LoginPassword::Text(text)))
                .await
        }
        Fact::Unknown(why) => Err(why.clone()),
    };
    LoginCheck {
        accounts: server.accounts_of(user),
        outcome: outcome.into(),
    }
}

/// The credentials that the cluster declares, without any login.
pub async fn read_declared_credentials(
    api: &Api,
    snapshot: &Snapshot,
    limit: Duration,
) -> Vec<Credential> {
    let mut reader = Box::pin(CredentialReader::read(api, snapshot, limit)).await;
    Box::pin(reader.complete_from_containers()).await;
    reader.credentials
}

/// Applies `read` to the environment that the server container of `pod_spec` would get now.
pub async fn read_server_environment<T>(
    api: &Api,
    set: &Workload,
    pod_spec: &Value,
    limit: Duration,
    read: impl Fn(&mut ContainerEnvironment) -> T,
) -> T {
    let container = items(&pod_spec["containers"])
        .iter()
        .find(|it| it["name"] == *set.pod_layout.server_container)
        .unwrap_or(&Value::Null);
    let mut data = ReferencedData::default();
    resolve_with_data(api, &set.namespace, &mut data, limit, |data| {
        read(&mut ContainerEnvironment {
            pod_spec,
            container,
            data,
            running: None,
        })
    })
    .await
}

/// The key of a password in the settings of a running container.
fn setting_key(usage: &CredentialUse) -> Option<&str> {
    usage.variable.as_deref().or(usage.file.as_deref())
}

struct CredentialReader<'a> {
    api: &'a Api,
    snapshot: &'a Snapshot,
    limit: Duration,
    definitions: CredentialDefinitions,
    data: ReferencedData,
    credentials: Vec<Credential>,
    unread: Vec<(String, Why)>,
}

impl<'a> CredentialReader<'a> {
    /// Reads what the API server knows.
    async fn read(api: &'a Api, snapshot: &'a Snapshot, limit: Duration) -> Self {
        let mut reader = Self::read_definitions(api, snapshot, limit).await;
        reader.resolve().await;
        reader
    }

    async fn read_definitions(api: &'a Api, snapshot: &'a Snapshot, limit: Duration) -> Self {
        let mut reader = Self {
            api,
            snapshot,
            limit,
            definitions: CredentialDefinitions::default(),
            data: ReferencedData::default(),
            credentials: Vec::new(),
            unread: Vec::new(),
        };
        for workload in snapshot.workloads() {
            let spec = reader
                .read_spec(
                    workload.kind.into(),
                    workload.kind.resource(),
                    &workload.object_name,
                )
                .await;
            let pod_spec = spec.pointer("/template/spec").unwrap_or(&spec).clone();
            reader
                .definitions
                .pod_specs
                .insert(workload.name.clone(), pod_spec);
        }
        if let Some(operator) = snapshot.operator() {
            reader.definitions.has_operator = true;
            let kind = ResourceKind::MariaDbs(operator.api_group);
            reader.definitions.mariadb_spec =
                reader.read_spec(kind, "mariadbs", &operator.name).await;
        }
        reader
    }

    async fn read_spec(&mut self, kind: ResourceKind, resource: &str, name: &str) -> Value {
        match read_or_null(
            self.api,
            kind,
            &self.snapshot.target.namespace,
            name,
            self.limit,
        )
        .await
        {
            Fact::Known(object) => object["spec"].clone(),
            Fact::Unknown(why) => {
                self.unread.push((format!("{resource}/{name}"), why));
                Value::Null
            }
        }
    }

    /// Also reads the list of further accounts. Without the permission for that, the cluster's own
    /// accounts are still checked.
    async fn read_all_definitions(api: &'a Api, snapshot: &'a Snapshot, limit: Duration) -> Self {
        let target = &snapshot.target;
        let read = async |name: &str| {
            read_or_null(
                api,
                ResourceKind::ConfigMaps,
                &target.namespace,
                name,
                limit,
            )
            .await
        };
        let list = further_accounts_name(&target.name);
        let monitors = snapshot.workloads().map(async |set| {
            let name = monitor_object_name(&set.name);
            let has_exporters = (read(&name).await.known())
                .is_some_and(|it| it["data"][EXPORTER_CONFIG_KEY].is_string());
            has_exporters.then_some(name)
        });
        let own = Box::pin(Self::read_definitions(api, snapshot, limit));
        let (mut reader, list, monitors) = tokio::join!(own, read(&list), join_all(monitors));
        let users =
            (list.known()).and_then(|list| serde_json::from_value(list["data"].clone()).ok());
        reader.definitions.users_by_secret = users.unwrap_or_default();
        reader.definitions.exporter_secret = monitors.into_iter().flatten().next();
        reader
    }

    async fn resolve(&mut self) {
        let find = |data: &mut ReferencedData| {
            find_credentials(self.snapshot.workloads(), &self.definitions, data)
        };
        let namespace = &self.snapshot.target.namespace;
        self.credentials =
            resolve_with_data(self.api, namespace, &mut self.data, self.limit, find).await;
    }

    async fn complete_from_containers(&mut self) {
        if !self.credentials.is_empty() || !self.data.objects.is_empty() {
            self.read_containers().await;
            self.resolve().await;
        }
    }

    async fn complete_from_next_pod(&mut self, member: Ordinal, pod: PodRef) {
        let shell = LoginShell {
            api: self.api,
            pod,
            limit: self.limit,
        };
        for credential in self
            .credentials
            .iter_mut()
            .filter(|it| it.is_in_unread_secret())
        {
            let usage = credential
                .uses_of(member)
                .find(|it| it.container == self.snapshot.layout_of(member).server_container);
            let Some(key) = usage.and_then(setting_key) else {
                continue;
            };
            let (texts, passwords) = [key].into_iter().partition(|it| it.ends_with("_HASH"));
            let settings = shell.read_settings(&texts, &passwords).await;
            credential.hash = Fact::from(settings.and_then(|it| {
                let hash = it.get(key).map(|it| PasswordHash::new(it.reveal()));
                hash.ok_or_else(|| {
                    Why::Failed(format!(
                        "the container {} has no {key}",
                        shell.pod.container
                    ))
                })
            }));
        }
    }

    async fn check(self) -> CheckedCredentials {
        let has_credentials = !self.credentials.is_empty();
        let members = self.snapshot.members.keys().filter(|_| has_credentials);
        let logins = join_all(members.clone().map(|it| self.check_member(*it))).await;
        let unchecked = |credential| CheckedCredential {
            credential,
            members: BTreeMap::new(),
        };
        let mut credentials = Vec::from_iter(self.credentials.into_iter().map(unchecked));
        for (member, logins) in members.zip(logins) {
            for (checked, login) in credentials.iter_mut().zip(logins) {
                checked.members.insert(*member, login);
            }
        }

        let mut unread = self.unread;
        for (object, content) in self.data.objects {
            if let Fact::Unknown(why) = content {
                unread.push((object.to_string(), why));
            }
        }
        CheckedCredentials {
            credentials,
            unread,
            schedules: Vec::new(),
        }
    }

    /// Reads the server's container of each member, and the sidecars with passwords of their own.
    async fn read_containers(&mut self) {
        let uses = self.credentials.iter().flat_map(|it| &it.uses);
        let keys = all_login_variables().flat_map(|it| it.passwords).copied();
        let (mut texts, passwords): (BTreeSet<&str>, BTreeSet<&str>) = keys
            .chain(uses.filter_map(setting_key))
            .partition(|it| it.ends_with("_HASH"));
        texts.extend(all_login_variables().flat_map(|it| it.users));
        texts.extend(RANDOM_ROOT_VARIABLES.iter().chain(EMPTY_ROOT_VARIABLES));

        let mut containers = BTreeSet::new();
        for &member in self.snapshot.members.keys() {
            containers.insert((
                member,
                self.snapshot.layout_of(member).server_container.clone(),
            ));
            let uses = self
                .credentials
                .iter()
                .filter_map(|it| it.uses_of(member).next());
            containers.extend(uses.map(|it| (member, it.container.clone())));
        }
        let (reader, texts, passwords) = (&*self, &texts, &passwords);
        let reads = containers
            .into_iter()
            .map(|(member, container)| async move {
                let settings = match LoginShell::new(
                    reader.api,
                    reader.snapshot,
                    member,
                    &container,
                    reader.limit,
                ) {
                    Ok(shell) => shell.read_settings(texts, passwords).await,
                    Err(why) => Err(why),
                };
                ((member, container), Fact::from(settings))
            });
        self.definitions.running = join_all(reads).await.into_iter().collect();
    }

    /// The hash of the password that a container of `member` has now.
    fn running_hash(&self, credential: &Credential, member: Ordinal) -> Result<PasswordHash, Why> {
        let usage = credential.uses_of(member).next().ok_or(Why::NotRequested)?;
        let key = setting_key(usage).ok_or(Why::NotRequested)?;
        let settings = self
            .definitions
            .running
            .get(&(member, usage.container.clone()));
        let settings = settings.ok_or(Why::NotRequested)?.required()?;
        let hash = settings.get(key).map(|it| PasswordHash::new(it.reveal()));
        hash.ok_or_else(|| Why::Failed(format!("the running container has no {key}")))
    }

    async fn check_member(&self, member: Ordinal) -> Vec<MemberLogin> {
        let is_own_root = |it: &&Credential| {
            it.role == CredentialRole::Root && it.uses_of(member).next().is_some()
        };
        let root = self.credentials.iter().find(is_own_root);
        let root_password = root.and_then(|it| it.password.known());
        let server =
            ServerLogins::read(self.api, self.snapshot, member, root_password, self.limit).await;

        let mut logins = Vec::new();
        for credential in &self.credentials {
            logins.push(
                self.check_credential(
                    credential,
                    member,
                    server.as_ref(),
                    root == Some(credential),
                )
                .await,
            );
        }
        logins
    }

    async fn check_credential(
        &self,
        credential: &Credential,
        member: Ordinal,
        server: Result<&ServerLogins<'_>, &Why>,
        is_own_root: bool,
    ) -> MemberLogin {
        let running_hash = self.running_hash(credential, member);
        let is_outdated = running_hash
            .as_ref()
            .and_then(|it| Ok(it != credential.hash.as_result()?));
        let is_container_outdated = Fact::from(is_outdated.map_err(Why::clone));
        let (server, user) = match (server, credential.user.as_result()) {
            (Ok(server), Ok(user)) => (server, user),
            (Err(why), _) | (_, Err(why)) => {
                return MemberLogin {
                    accounts: Fact::Unknown(why.clone()),
                    declared: Fact::Unknown(why.clone()),
                    running: Fact::Unknown(why.clone()),
                    is_container_outdated,
                };
            }
        };

        let server_container = &self.snapshot.layout_of(member).server_container;
        let usage = credential
            .uses_of(member)
            .find(|it| it.container == *server_container);
        let key = usage
            .and_then(setting_key)
            .filter(|it| !it.ends_with("_HASH"));
        // Both root passwords have just been tried.
        let refusal = server
            .root_refusal()
            .filter(|_| is_own_root && key.is_some());
        let declared = match (&credential.hash, refusal) {
            (Fact::Unknown(why), _) => Err(why.clone()),
            (_, Some(refusal)) => Ok(refusal),
            (Fact::Known(hash), None) => {
                server
                    .check(
                        user,
                        hash,
                        credential.password.as_result().map(LoginPassword::Text),
                    )
                    .await
            }
        };
        let unavailable = Why::Failed("no administrator can log in".to_owned());
        let password = key.map(LoginPassword::InContainer).ok_or(&unavailable);
        let running = match (running_hash, refusal) {
            (Err(why), _) => Err(why),
            (_, Some(refusal)) => Ok(refusal),
            _ if is_container_outdated == Fact::Known(false) => declared.clone(),
            (Ok(hash), None) => server.check(user, &hash, password).await,
        };
        // A plugin's password cannot be tried by its hash. But if the only one works, no other does.
        let accounts = server.accounts_of(user);
        let is_another = is_container_outdated == Fact::Known(true)
            && running == Ok(LoginOutcome::Accepted)
            && accounts
                .known()
                .and_then(|it| socket_account(it))
                .is_some_and(|it| matches!(it.methods[..], [AuthMethod::Plugin(_)]));
        let declared =
            declared.or_else(|why| is_another.then_some(LoginOutcome::WrongPassword).ok_or(why));
        MemberLogin {
            accounts,
            declared: declared.into(),
            running: running.into(),
            is_container_outdated,
        }
    }
}
