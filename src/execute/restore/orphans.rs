//! Counts the rows of tables that stay, whose parent a restore has removed.

use api::writes::ChangeFailure;
use plan::operations::restore::logical::foreign_keys::TableName;

use super::Restorer;
use super::session::RestoreSession;

impl Restorer<'_> {
    /// Returns a remark for each foreign key with such rows.
    pub(super) async fn describe_orphans(
        &self,
        session: &mut RestoreSession,
        is_restored: impl Fn(&TableName) -> bool,
    ) -> Result<Vec<String>, ChangeFailure> {
        let mut remarks = Vec::new();
        for key in self.read_visible_foreign_keys(session).await? {
            let stays = !is_restored(&key.child) && !self.job.scope.is_temporary(&key.child.0);
            if !stays || !is_restored(&key.parent) {
                continue;
            }
            let [child, parent] = key
                .tables()
                .map(|(database, name)| format!("{database}.{name}"));
            match session.query_value(&key.count_orphans_query()).await {
                Ok(count) if count == "0" => {}
                Ok(count) => remarks.push(format!(
                    "{child} was not restored, and {count} of its rows refer to a row that {parent} \
                     no longer has."
                )),
                Err(error @ ChangeFailure::SqlError { .. }) => remarks.push(format!(
                    "{child} was not restored, and its references to {parent} cannot be checked: {error}."
                )),
                Err(error) => return Err(error),
            }
        }
        Ok(remarks)
    }
}
