//! The versions of Galera's three protocols. Members agree on the highest that all of them speak, and
//! never return to a lower one while the cluster runs.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GaleraProtocols {
    pub gcs: u32,
    pub replicator: u32,
    /// That of the server. The other two are those of the Galera library.
    pub application: u32,
}

impl GaleraProtocols {
    /// Reads the first line of a log such as `protocols  = 5/11/4 (gcs/repl/appl),`.
    #[must_use]
    pub fn from_log(log: &str) -> Option<Self> {
        let (before, _) = log.split_once(" (gcs/repl/appl)")?;
        let mut numbers = before.rsplit(' ').next()?.split('/').map(str::parse);
        Some(Self {
            gcs: numbers.next()?.ok()?,
            replicator: numbers.next()?.ok()?,
            application: numbers.next()?.ok()?,
        })
    }

    /// Whether a server that speaks at most these can join members that use `used`.
    #[must_use]
    pub const fn can_join(self, used: Self) -> bool {
        self.gcs >= used.gcs
            && self.replicator >= used.replicator
            && self.application >= used.application
    }
}

impl fmt::Display for GaleraProtocols {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            gcs,
            replicator,
            application,
        } = self;
        write!(
            f,
            "application {application}, replicator {replicator}, GCS {gcs}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixture;

    #[test]
    fn a_server_of_12_3_3_cannot_join_members_of_11_8_10() {
        let of_12 = GaleraProtocols::from_log(fixture!("mariadb-12.3/check-image.log")).unwrap();
        let of_11 =
            GaleraProtocols::from_log(fixture!("galera-11.8/check-image-11.8.10.log")).unwrap();
        assert_eq!((of_12.application, of_11.application), (4, 5));
        assert!(of_11.can_join(of_12) && !of_12.can_join(of_11));
        assert_eq!(GaleraProtocols::from_log("mariadbd  Ver 12.3.3"), None);
    }
}
