//! The statements that create a trigger, under its own name or under a temporary one.

use sql::dump::OutgoingStatement;
use sql::dump::tokens::{Token, Tokens};
use sql::statement::Quoting;

use super::foreign_keys::TableName;

#[derive(Clone, Debug)]
pub struct TriggerScript {
    pub name: String,
    pub table: TableName,
    /// `CREATE TRIGGER`, among the statements that give it its session settings.
    pub statements: Vec<OutgoingStatement>,
}

/// The parts of `CREATE TRIGGER` before its body. Names are without their database.
pub(super) struct TriggerHead<'a> {
    name: Token<'a>,
    event: Token<'a>,
    pub table: Token<'a>,
    /// The trigger after `FOLLOWS` or `PRECEDES`.
    neighbour: Option<Token<'a>>,
}

impl<'a> TriggerHead<'a> {
    pub(super) fn parse(statement: &'a [u8]) -> Option<Self> {
        let next_name = |tokens: &mut Tokens<'a>| {
            let first = tokens.next();
            if tokens.consume_if_next(&["."]) {
                tokens.next()
            } else {
                first
            }
        };

        let mut tokens = Tokens::new(statement, Quoting::default());
        tokens.skip_past(&["TRIGGER"])?;
        tokens.consume_if_next(&["IF", "NOT", "EXISTS"]);
        let name = next_name(&mut tokens)?;
        let event = tokens.skip_past(&ROW_EVENTS)?;
        tokens.skip_past(&["ON"])?;
        let table = next_name(&mut tokens)?;
        tokens.skip_past(&["ROW"])?;
        let is_ordered = tokens.consume_if_one_of(&["FOLLOWS", "PRECEDES"]);
        Some(Self {
            name,
            event,
            table,
            neighbour: tokens.next().filter(|_| is_ordered),
        })
    }
}

pub(super) const ROW_EVENTS: [&str; 3] = ["INSERT", "UPDATE", "DELETE"];

impl TriggerScript {
    /// Whether the trigger fires on `event`. From MariaDB 12 on, it may have several.
    pub(super) fn fires_on(&self, event: &str) -> bool {
        self.statements.iter().any(|statement| {
            TriggerHead::parse(&statement.text).is_some_and(|head| {
                let events = &statement.text[head.event.start..head.table.start];
                Tokens::new(events, Quoting::default()).any(|it| it.is_keyword_or_symbol(event))
            })
        })
    }

    /// Whether the script changes the collation of the database, which `LOCK TABLES` forbids.
    pub(super) fn alters_database(&self) -> bool {
        self.statements
            .iter()
            .any(|it| Tokens::new(&it.text, Quoting::default()).consume_if_next(&["ALTER"]))
    }

    /// Returns the statements that create the trigger on `table`, which must need no escaping.
    pub(super) fn statements_on(&self, table: &str) -> Vec<OutgoingStatement> {
        let mut statements = self.statements.clone();
        for statement in &mut statements {
            if let Some(span) = TriggerHead::parse(&statement.text).map(|it| it.table.span()) {
                statement
                    .text
                    .splice(span, format!("`{table}`").into_bytes());
            }
        }
        statements
    }

    /// Returns the statements that create a copy of the trigger on `table` of the same database.
    /// Neither `table` nor the results of `rename` may need escaping.
    pub(super) fn copy_onto(
        &self,
        table: &str,
        rename: impl Fn(&str) -> String,
    ) -> Vec<OutgoingStatement> {
        let mut copy = self.statements.clone();
        for (original, copied) in self.statements.iter().zip(&mut copy) {
            let Some(head) = TriggerHead::parse(&original.text) else {
                continue;
            };
            let neighbour = head.neighbour.map(|it| (it.span(), rename(&it.unquoted())));
            let edits_from_the_end = neighbour.into_iter().chain([
                (head.table.span(), table.to_owned()),
                (head.name.span(), rename(&self.name)),
            ]);
            for (span, name) in edits_from_the_end {
                copied.text.splice(span, format!("`{name}`").into_bytes());
            }
        }
        copy
    }
}
