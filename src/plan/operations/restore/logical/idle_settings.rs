//! Leaves out the settings that mariadb-dump writes around each table, where they have no effect.
//! Every session would otherwise run five statements for each table of the other sessions.

use sql::dump::OutgoingStatement;

use super::rewrite::SKIPPED_ASSIGNMENT;

const SAVE_CHARSET: &[u8] = b"/*!40101 SET @saved_cs_client     = @@character_set_client */";
const CHANGE_CHARSET: [&[u8]; 3] = [
    b"/*!40101 SET character_set_client = utf8mb4 */",
    b"/*!40101 SET character_set_client = utf8 */",
    b"/*!50503 SET character_set_client = utf8mb4 */",
];
const RESTORE_CHARSET: &[u8] = b"/*!40101 SET character_set_client = @saved_cs_client */";
/// What precedes the skipped assignment in the statements that switch `autocommit`.
const AUTOCOMMIT_PREFIXES: [&[u8]; 2] = [b"SET @OLD_AUTOCOMMIT=@@AUTOCOMMIT, ", b"SET "];

/// A filter for the statements of one session.
#[derive(Default)]
pub(super) struct IdleSettingsFilter {
    /// The statement that saves the character set, and possibly the one that changes it.
    postponed: Vec<OutgoingStatement>,
}

impl IdleSettingsFilter {
    /// Returns the statements to send now.
    pub(super) fn filter(&mut self, statements: Vec<OutgoingStatement>) -> Vec<OutgoingStatement> {
        let mut script = Vec::new();
        for statement in statements {
            let text = statement.text.as_slice();
            let is_skipped = text
                .strip_suffix(SKIPPED_ASSIGNMENT.as_bytes())
                .is_some_and(|prefix| AUTOCOMMIT_PREFIXES.contains(&prefix));
            match (self.postponed.len(), text) {
                _ if is_skipped => {}
                (0 | 1, SAVE_CHARSET) => self.postponed = vec![statement],
                (1, _) if CHANGE_CHARSET.contains(&text) => self.postponed.push(statement),
                (2, RESTORE_CHARSET) => self.postponed.truncate(1),
                _ => {
                    script.append(&mut self.postponed);
                    script.push(statement);
                }
            }
        }
        script
    }
}
