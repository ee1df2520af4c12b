//! Compares the target of a move with its source.

use std::collections::BTreeSet;

use api::writes::ChangeFailure;
use diagnose::copy::contents::{Contents, Differences, Grant};
use diagnose::galera::engines::is_unreplicated;
use model::backup::catalog::{Grantee, QualifiedName};
use model::backup::{BackupDescription, Database};
use model::cluster::journal_summary::OpenMove;
use observe::copy::ComparedServer;
use sql::quote::quote_name;

use super::Move;

pub(super) struct Comparison {
    pub old: ComparedServer,
    pub new: ComparedServer,
    pub databases: Vec<Database>,
    pub accounts: Vec<String>,
    /// No dump has them.
    pub broken_views: Vec<QualifiedName>,
    pub converts_to_innodb: bool,
}

impl Comparison {
    pub async fn open(
        sides: &Move<'_>,
        dump: &BackupDescription,
        broken_views: &[QualifiedName],
    ) -> Result<Self, ChangeFailure> {
        let (old, new) = sides.connect().await?;
        Ok(Self {
            old,
            new,
            databases: dump.contents.databases.clone(),
            accounts: dump.accounts.clone(),
            broken_views: broken_views.to_vec(),
            converts_to_innodb: sides.converts_to_innodb,
        })
    }

    /// Compares two servers that no client writes to.
    pub(crate) async fn of_all(&mut self) -> Result<Differences, ChangeFailure> {
        let databases = &self.databases;
        let (original, copy) = tokio::try_join!(
            self.old.read_contents(databases),
            self.new.read_contents(databases)
        )?;
        let mut differences = self.between(original, &copy).await?;
        if differences.faults.is_empty() {
            differences.faults = self.complete_accounts().await?;
        }
        Ok(differences)
    }

    /// Leaves out the differences that are intended, and adds the tables that Galera does not replicate.
    pub async fn between(
        &mut self,
        mut original: Contents,
        copy: &Contents,
    ) -> Result<Differences, ChangeFailure> {
        for view in &self.broken_views {
            original.remove(&format!("the view {view}"));
        }
        if self.converts_to_innodb {
            for (table, engine) in self.old.list_other_engines(&self.databases).await? {
                if let Some((properties, _)) = original.get_mut(&format!("the table {table}")) {
                    *properties = properties.replacen(&engine, "InnoDB", 1);
                }
            }
        }
        let mut differences = Differences::between(&original, copy);
        if self.new.read_variable("wsrep_on").await? == "ON" {
            let mode = self.new.read_variable("wsrep_mode").await?;
            let tables = self.new.list_other_engines(&self.databases).await?;
            let local = tables.iter().filter(|it| is_unreplicated(&it.1, &mode));
            let fault = |(table, engine): &_| {
                format!("the table {table}: Galera does not replicate {engine}")
            };
            differences.faults.extend(local.map(fault));
        }
        Ok(differences)
    }

    /// Adds the grants that the target lacks. Returns the accounts and grants that are still missing.
    pub(crate) async fn complete_accounts(&mut self) -> Result<Vec<String>, ChangeFailure> {
        let (accounts, existing) =
            tokio::try_join!(self.old.read_accounts(), self.new.read_accounts())?;
        let grantees = Vec::from_iter(
            accounts
                .into_keys()
                .filter(|it| is_public(it) || self.accounts.contains(&it.to_string())),
        );
        let missing = Vec::from_iter(
            grantees
                .iter()
                .filter(|it| !is_public(it) && !existing.contains_key(it))
                .map(|it| format!("the account {it}: missing")),
        );
        if !missing.is_empty() {
            return Ok(missing);
        }
        let mut wanted = self.old.read_grants(&grantees).await?;
        // Some images give everyone the databases `test…`.
        wanted.retain(|it| {
            !is_public(&it.grantee) || !["test", r"test\_%"].contains(&it.database.as_str())
        });
        // The plan has named those that an older server lacks.
        let unknown = self.old.privileges_unknown_to(&mut self.new).await?;
        wanted.retain(|grant| grant.kind == "ROLE" || !unknown.contains(&grant.privilege));
        let missing = self.new.complete_grants(&grantees, &wanted).await?;

        let (roles, present) =
            tokio::try_join!(self.old.read_default_roles(), self.new.read_default_roles())?;
        for (account, role) in roles {
            let is_granted =
                |it: &Grant| it.grantee == account && it.kind == "ROLE" && it.privilege == role;
            if wanted.iter().any(is_granted) && present.get(&account) != Some(&role) {
                let (role, account) = (quote_name(&role), account.to_sql());
                self.new
                    .0
                    .execute(&format!("SET DEFAULT ROLE {role} FOR {account}"))
                    .await?;
            }
        }
        Ok(missing)
    }

    /// Makes the accounts that the move has `added` as they are on the source now. Those that the
    /// target lacks join them.
    pub(crate) async fn renew_accounts(
        &mut self,
        added: &mut BTreeSet<String>,
    ) -> Result<(), ChangeFailure> {
        let (accounts, existing) =
            tokio::try_join!(self.old.read_accounts(), self.new.read_accounts())?;
        let absent = accounts.keys().filter(|it| !existing.contains_key(it));
        added.extend(
            absent
                .map(Grantee::to_string)
                .filter(|it| self.accounts.contains(it)),
        );
        let all = BTreeSet::from_iter(accounts.into_keys().chain(existing.into_keys()));
        let own = Vec::from_iter(all.into_iter().filter(|it| added.contains(&it.to_string())));
        self.new.renew_accounts(&mut self.old, &own).await
    }
}

fn is_public(grantee: &Grantee) -> bool {
    grantee.user == "PUBLIC" && grantee.is_role()
}

/// Records the grants that the move will give to the target's own accounts, and revokes those that it
/// has given and the source has lost since. `moved` are the accounts of the dump.
pub(super) async fn track_grants(
    (old, new): (&mut ComparedServer, &mut ComparedServer),
    moved: &[String],
    open: &mut OpenMove,
) -> Result<(), ChangeFailure> {
    let mut own = Vec::from_iter(new.read_accounts().await?.into_keys());
    own.retain(|it| {
        let name = it.to_string();
        is_public(it) || (moved.contains(&name) && !open.accounts.contains(&name))
    });
    let (wanted, present) =
        tokio::try_join!(old.read_revocations(&own), new.read_revocations(&own))?;
    new.revoke(&(&open.revocations - &wanted)).await?;
    open.revocations.extend(&wanted - &present);
    Ok(())
}
