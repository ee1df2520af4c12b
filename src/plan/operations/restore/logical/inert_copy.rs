//! The foreign keys that a copy made by `--into` must not have: they would block or follow changes of
//! tables outside of it.

use sql::dump::DumpStatement;
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{ObjectName, StatementMeaning};
use std::ops::Range;

use super::scope::RestoredDatabase;

/// The edits that remove those keys from a `CREATE TABLE` or `ALTER TABLE` of `table`.
pub(super) fn edits_to_detach(
    statement: &DumpStatement,
    table: &ObjectName,
    database: &RestoredDatabase,
    inventory: &DumpInventory,
) -> Vec<(Range<usize>, String)> {
    let is_outside = |parent: ObjectName| {
        parent.database.is_some_and(|name| {
            let key = ObjectKey::table(&statement.normalize_name(&parent.name));
            statement.normalize_name(&name) != database.name_in_dump
                || !database.replaces_object(&key, inventory)
        })
    };
    let is_alteration = matches!(statement.meaning, StatementMeaning::AlterTable(_));
    let mut edits = Vec::new();
    let mut tokens = statement.tokens();
    tokens.find(|it| it.end() == table.span.end);
    if !database.is_copy() || !(is_alteration || tokens.consume_if_next(&["("])) {
        return edits;
    }

    // The comma before the element, once an element has stayed.
    let mut leading_comma = None;
    loop {
        let mut inner = tokens.clone();
        let Some(element) = tokens.skip_list_element() else {
            return edits;
        };
        let comma = tokens
            .next()
            .filter(|it| it.bytes == b",")
            .map(|it| it.span());
        let is_whole_element = inner
            .clone()
            .take_while(|it| it.start < element.end)
            .any(|it| it.is_keyword_or_symbol("FOREIGN"));
        let keyword = inner
            .by_ref()
            .take_while(|it| it.start < element.end)
            .find(|it| it.is_keyword_or_symbol("REFERENCES"));
        let mut stays = true;
        if let Some(keyword) = keyword
            && ObjectName::parse(&mut inner).is_some_and(is_outside)
        {
            let (span, text) = match leading_comma {
                _ if !is_whole_element => (keyword.start..element.end, ""),
                _ if is_alteration => (element, "LOCK=DEFAULT"),
                Some(start) => (start..element.end, ""),
                None => {
                    stays = false;
                    (
                        element.start..comma.as_ref().map_or(element.end, |it| it.end),
                        "",
                    )
                }
            };
            edits.push((span, text.to_owned()));
        }
        let Some(comma) = comma else {
            return edits;
        };
        leading_comma = stays.then_some(comma.start);
    }
}
