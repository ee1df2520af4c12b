//! The changes of `database create`. Each can be repeated.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use api::sql::connection::SqlConnection;
use api::writes::{ChangeFailure, ResourceKind, apply_merge_patch, create_object, read_object};
use api::{Api, PodRef};
use model::cluster::service_address::{LoginResult, ServiceAddress};
use model::cluster::snapshot::Snapshot;
use model::names::Target;
use model::passwords::SecretText;
use model::passwords::discovery::further_accounts_name;
use observe::passwords::service_login::{LoginPassword, ServiceLogin, try_service_login};
use plan::operations::database::NewDatabase;
use sql::quote::quote_string;

use crate::passwords::accounts::VALIDATES_PASSWORDS;
use crate::passwords::random_password::generate_password;

/// Another member may need a moment to apply the account.
const LOGIN_ATTEMPTS: u32 = 4;

pub struct DatabaseCreator<'a> {
    pub api: &'a Api,
    pub snapshot: &'a Snapshot,
    pub new: &'a NewDatabase,
    pub primary: &'a PodRef,
    pub address: &'a ServiceAddress,
}

#[must_use]
pub fn password_in(secret: &Value) -> Option<SecretText> {
    let bytes = STANDARD.decode(secret["data"]["password"].as_str()?).ok()?;
    String::from_utf8(bytes).ok().map(SecretText::new)
}

/// Enters Secrets, each with its user, in a cluster's list of further accounts.
async fn add_accounts(
    api: &Api,
    (namespace, cluster): (&str, &str),
    entries: &Value,
) -> Result<(), ChangeFailure> {
    let name = further_accounts_name(cluster);
    let list = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": entries});
    match create_object(api, ResourceKind::ConfigMaps, namespace, &list).await {
        Err(ChangeFailure::AlreadyExists) => {
            apply_merge_patch(api, ResourceKind::ConfigMaps, namespace, &name, &list)
                .await
                .map(drop)
        }
        created => created.map(drop),
    }
}

/// After a move within a namespace, `new` has the further accounts of `old`.
pub(crate) async fn hand_over_accounts(
    api: &Api,
    old: &Target,
    new: &Target,
) -> Result<(), ChangeFailure> {
    let name = further_accounts_name(&old.name);
    match read_object(api, ResourceKind::ConfigMaps, &old.namespace, &name).await {
        Err(ChangeFailure::NotFound) => Ok(()),
        list => add_accounts(api, (&new.namespace, &new.name), &list?["data"]).await,
    }
}

impl DatabaseCreator<'_> {
    /// The kinds of `NewDatabase::operator_manifests`, if they are to be made.
    #[must_use]
    pub fn operator_kinds(&self) -> Vec<ResourceKind> {
        let group = self
            .snapshot
            .operator()
            .filter(|_| self.new.is_safe_for_operator())
            .map(|operator| operator.api_group);
        group
            .into_iter()
            .flat_map(|group| [ResourceKind::Databases(group), ResourceKind::Grants(group)])
            .collect()
    }

    /// The object of this kind that has the name of the Secret.
    pub async fn find_object(&self, kind: ResourceKind) -> Result<Option<Value>, ChangeFailure> {
        match read_object(self.api, kind, &self.primary.namespace, &self.new.secret).await {
            Err(ChangeFailure::NotFound) => Ok(None),
            object => object.map(Some),
        }
    }

    /// Creates the Secret unless it has a `known` password, and enters it in the list of accounts.
    pub async fn store_password(
        &self,
        known: Option<SecretText>,
    ) -> Result<SecretText, ChangeFailure> {
        let (api, namespace) = (self.api, &self.primary.namespace);
        let password = if let Some(password) = known {
            password
        } else {
            let password = generate_password().map(SecretText::new).ok_or_else(|| {
                ChangeFailure::NotRun("no random numbers are available".to_owned())
            })?;
            // The request has the password.
            let silent = api.clone().with_change_logging(false);
            create_object(
                &silent,
                ResourceKind::Secrets,
                namespace,
                &self.new.secret_manifest(self.address, &password),
            )
            .await?;
            password
        };

        let entry = json!({&self.new.secret: self.new.account.user});
        add_accounts(api, (namespace, &self.new.cluster), &entry).await?;
        Ok(password)
    }

    /// Returns the collation of the database.
    pub async fn create_on_server(&self, password: &SecretText) -> Result<String, ChangeFailure> {
        let mut connection =
            SqlConnection::open(&self.api.clone().with_change_logging(false), self.primary).await?;
        let setup =
            "SET SESSION sql_mode = 'NO_AUTO_CREATE_USER', sql_log_off = 1, slow_query_log = 0";
        let query = format!("SELECT @@character_set_server, {VALIDATES_PASSWORDS}");
        let settings = connection
            .execute_all(&[setup, &query])
            .await?
            .concat()
            .concat();
        let setting = |column: usize| settings.get(column).and_then(Option::as_deref);
        let (is_utf8mb4, needs_stand_in) = (setting(0) == Some("utf8mb4"), setting(1) == Some("1"));
        let stand_in = generate_password().filter(|_| needs_stand_in);
        let creation = (self.new).statements(password, stand_in.as_deref(), is_utf8mb4);
        let name = quote_string(&self.new.database);
        let query = format!(
            "SELECT DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {name}"
        );

        let mut statements = Vec::from_iter(creation.iter().map(SecretText::reveal));
        statements.push(&query);
        let results = connection.execute_all(&statements).await?;
        connection.close();
        Ok(results
            .concat()
            .concat()
            .pop()
            .flatten()
            .unwrap_or_default())
    }

    pub async fn create_operator_objects(&self, collation: &str) -> Result<(), ChangeFailure> {
        let Some(operator) = self.snapshot.operator() else {
            return Ok(());
        };
        let manifests = self.new.operator_manifests(
            &format!("{}/v1alpha1", operator.api_group.name()),
            collation,
        );
        for (kind, manifest) in self.operator_kinds().into_iter().zip(manifests) {
            match create_object(self.api, kind, &self.primary.namespace, &manifest).await {
                Ok(_) | Err(ChangeFailure::AlreadyExists) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    /// Logs in from the server's pod as an application would.
    ///
    /// # Errors
    /// With the reason of the last attempt.
    pub async fn log_in(&self, password: &SecretText) -> Result<(), String> {
        let login = ServiceLogin {
            user: &self.new.account.user,
            password: LoginPassword::Text(password),
            database: &self.new.database,
            address: self.address,
        };
        let mut attempt = 1;
        loop {
            match try_service_login(self.api, self.primary, &login)
                .await
                .map_err(|why| why.to_string())?
            {
                LoginResult::Works { .. } => return Ok(()),
                LoginResult::Fails(error) if attempt == LOGIN_ATTEMPTS => return Err(error),
                LoginResult::Fails(_) => tokio::time::sleep(Duration::from_secs(1)).await,
            }
            attempt += 1;
        }
    }
}
