//! Names: ordinals, the target of a command.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Identifies a member of a cluster by the number at the end of its pod's name.
///
/// A member of a peer StatefulSet also carries that StatefulSet's name. Such members sort after
/// those of the target, and are stored as their pod's name instead of a number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ordinal {
    peer_set: Option<&'static str>,
    number: u32,
}

impl Ordinal {
    /// A member of the target StatefulSet.
    #[must_use]
    pub const fn new(number: u32) -> Self {
        Self {
            peer_set: None,
            number,
        }
    }

    /// A member of the peer StatefulSet `set`.
    #[must_use]
    pub fn in_peer_set(set: &str, number: u32) -> Self {
        Self {
            peer_set: Some(intern_set_name(set)),
            number,
        }
    }

    #[must_use]
    pub const fn number(self) -> u32 {
        self.number
    }

    /// The member of the same StatefulSet with another number.
    #[must_use]
    pub const fn with_number(self, number: u32) -> Self {
        Self { number, ..self }
    }

    /// The name of the member's StatefulSet, unless that is the target.
    #[must_use]
    pub const fn peer_set(self) -> Option<&'static str> {
        self.peer_set
    }

    /// The same member, after the target has changed from `old_target` to `new_target`.
    #[must_use]
    pub fn retarget(self, old_target: &str, new_target: &str) -> Self {
        match self.peer_set.unwrap_or(old_target) {
            set if set == new_target => Self::new(self.number),
            set => Self::in_peer_set(set, self.number),
        }
    }

    /// Parses the ordinal from a pod name of the form `SET-N`. Returns `None` if `SET` differs from
    /// `set`, or if `N` is not a number without leading zeros.
    #[must_use]
    pub fn from_pod_name(set: &str, pod: &str) -> Option<Self> {
        let digits = pod.strip_prefix(set)?.strip_prefix('-')?;
        let number: u32 = digits.parse().ok()?;
        (number.to_string() == digits).then_some(Self::new(number))
    }

    /// The name of the member's pod, if `target` is the name of the target StatefulSet.
    #[must_use]
    pub fn pod_name(self, target: &str) -> String {
        format!("{}-{}", self.peer_set.unwrap_or(target), self.number)
    }
}

/// Keeps one copy of each StatefulSet name until the program ends, so that [`Ordinal`] is `Copy`.
fn intern_set_name(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    names.get(name).copied().unwrap_or_else(|| {
        let interned: &'static str = name.to_owned().leak();
        names.insert(interned);
        interned
    })
}

impl fmt::Display for Ordinal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}

impl fmt::Debug for Ordinal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.peer_set {
            None => write!(f, "Ordinal({})", self.number),
            Some(set) => write!(f, "Ordinal({set}-{})", self.number),
        }
    }
}

impl Serialize for Ordinal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.peer_set {
            None => serializer.serialize_u32(self.number),
            Some(set) => serializer.serialize_str(&self.pod_name(set)),
        }
    }
}

impl<'de> Deserialize<'de> for Ordinal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// The key of a JSON object is text even if it is a number.
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum StoredOrdinal {
            Number(u32),
            Text(String),
        }

        let text = match StoredOrdinal::deserialize(deserializer)? {
            StoredOrdinal::Number(number) => return Ok(Self::new(number)),
            StoredOrdinal::Text(text) => text,
        };
        let ordinal = match text.rsplit_once('-') {
            Some((set, number)) => number.parse().map(|number| Self::in_peer_set(set, number)),
            None => text.parse().map(Self::new),
        };
        ordinal.map_err(|_| de::Error::custom(format!("`{text}` is not an ordinal or a pod name")))
    }
}

/// The name of the StatefulSet that a pod name belongs to. `None` if the name does not have the
/// form `SET-N`.
#[must_use]
pub fn stateful_set_of_pod(pod: &str) -> Option<&str> {
    let (set, _) = pod.rsplit_once('-')?;
    Ordinal::from_pod_name(set, pod).map(|_| set)
}

/// The namespace and name of the StatefulSet that a snapshot describes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    pub namespace: String,
    pub name: String,
}

impl Target {
    /// Another StatefulSet of the same namespace.
    #[must_use]
    pub fn sibling(&self, name: &str) -> Self {
        Self {
            namespace: self.namespace.clone(),
            name: name.to_owned(),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests;
