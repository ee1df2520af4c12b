//! The statements of a dump that create, alter or drop a database.

use std::ops::Range;

use sql::dump::meaning::StatementMeaning;
use sql::dump::{DumpStatement, OutgoingStatement, with_utf8_charset};
use sql::quote::{quote_name, to_hex};

use crate::operations::restore::logical::load_plan::LoadTask;
use crate::operations::restore::logical::rewrite::StatementRewrite;

use super::LoadTaskTranslator;

impl LoadTaskTranslator {
    pub(super) fn translate_database_statement(
        &mut self,
        statement: &DumpStatement,
    ) -> Vec<OutgoingStatement> {
        let default = String::from(self.job.scope.default_database_in_dump(&statement.database));
        let source: &str = match &statement.meaning {
            StatementMeaning::CreateDatabase { name, .. }
            | StatementMeaning::DropDatabase(name)
            | StatementMeaning::AlterDatabase {
                name: Some(name), ..
            } => name,
            _ => &default,
        };
        let (Some(database), Some(name)) = (
            self.job.scope.find_database(source),
            self.database_name_map().map_database(source),
        ) else {
            return Vec::new();
        };

        let name = quote_name(&name);
        let is_whole = database.selected_tables.is_empty();
        let is_kept = database.exists_on_cluster && !database.is_replaced_entirely;
        let is_in_place = self.task == LoadTask::InPlace;
        let may_drop = is_whole
            && is_in_place
            && database.reverted_objects.is_none()
            && self.must_drop_database(source);
        let renamed = |span: &Range<usize>, name: &str| {
            StatementRewrite::new(statement)
                .replace(span.clone(), name)
                .finish()
        };

        match &statement.meaning {
            StatementMeaning::CreateDatabase {
                name_span,
                or_replace,
                ..
            } => {
                self.dropped_databases.remove(source);
                let is_new = self.created_databases.insert(source.to_owned()) && !is_kept;
                if *or_replace && may_drop || is_new && !is_in_place {
                    let mut script = self.drop_database(&name);
                    script.push(renamed(name_span, &name));
                    script
                } else if is_new {
                    create_or_alter(statement, name_span, &name)
                } else {
                    Vec::new()
                }
            }
            StatementMeaning::AlterDatabase { name_span, .. } if is_whole => {
                vec![renamed(name_span, &format!("{name} "))]
            }
            StatementMeaning::DropDatabase(_) if is_in_place => {
                self.created_databases.remove(source);
                if may_drop {
                    self.dropped_databases.insert(source.to_owned());
                    self.drop_database(&name)
                } else {
                    Vec::new()
                }
            }
            _ => Vec::new(),
        }
    }

    fn drop_database(&mut self, quoted_name: &str) -> Vec<OutgoingStatement> {
        self.current_database = None;
        with_utf8_charset(format!("DROP DATABASE IF EXISTS {quoted_name}"))
    }
}

/// Gives a live database the options of `creation`. A `DROP` would take along a client's new table.
fn create_or_alter(
    creation: &DumpStatement,
    name_span: &Range<usize>,
    name: &str,
) -> Vec<OutgoingStatement> {
    let mut script = with_utf8_charset(format!("CREATE DATABASE IF NOT EXISTS {name}"));
    let reset = to_hex(format!("ALTER DATABASE {name} COMMENT '' COLLATE ").as_bytes());
    script.push(
        format!("SET STATEMENT sql_mode = 0 FOR EXECUTE IMMEDIATE CONCAT(_utf8mb4 X'{reset}', @@collation_server)").into(),
    );

    let mut tokens = creation.tokens();
    if let Some(verb) = tokens.next()
        && tokens.any(|it| it.start >= name_span.end)
    {
        let alteration = StatementRewrite::new(creation)
            .replace(verb.span(), "ALTER")
            .without_conditions(name_span)
            .replace(name_span.clone(), name);
        script.push(alteration.finish());
    }
    script
}
