//! What other members report about a server that cannot be queried.

use std::fmt;

/// What one member has seen of another server, from the weakest sign to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SignOfLife {
    Absent,
    /// It responds to a new connection, or sends heartbeats. Its commits may still hang.
    Responds,
    SendsTransactions,
}

/// The strongest sign of life that a member has seen of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Testimony {
    /// The pod that was asked.
    pub witness: String,
    pub sign: SignOfLife,
}

impl fmt::Display for Testimony {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let observation = match self.sign {
            SignOfLife::Absent => "gets no response from it either",
            SignOfLife::Responds => "gets a response from it",
            SignOfLife::SendsTransactions => "receives transactions from it",
        };
        write!(f, "{} {observation}", self.witness)
    }
}
