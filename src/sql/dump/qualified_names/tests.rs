use crate::dump::tokens::Tokens;
use crate::statement::Quoting;

use super::find_qualified_objects;

/// In each statement, `DB` marks where `blog` is the database.
#[test]
fn a_table_or_alias_with_the_name_of_a_database_is_not_the_database() {
    for marked in [
        "CREATE VIEW DB.v AS select blog.id, blog.a from (blog join a on(a.id = blog.a))",
        "SELECT DB.blog.a, DB.f(blog.a) FROM DB.blog, (DB.a, DB.b) ORDER BY blog.a, blog.b",
        "SELECT 1 FROM DB.p blog JOIN DB.a ON blog.a = 1 AND x LIKE blog.a, DB.b WHERE NOT blog.a",
        "SELECT 1 FROM blog JOIN DB.a ON REPLACE(blog.a, blog.b, 1) = IF(blog.a, blog.b, 0)",
        "SELECT STRAIGHT_JOIN blog.a, TRIM('x' FROM blog.a) FROM blog STRAIGHT_JOIN DB.a",
        "SELECT (SELECT blog.a FROM DB.a), blog.a FROM (SELECT 1 a) blog, DB.b",
        "UPDATE IGNORE DB.blog, DB.a SET blog.a = 1, blog.b = NEXTVAL(DB.s) + NEXT VALUE FOR DB.s",
        "INSERT DB.blog SELECT 1 FROM DB.a ON DUPLICATE KEY UPDATE blog.a = 1, blog.b = 2",
        "DELETE FROM DB.blog USING DB.blog, DB.a WHERE blog.a = 1",
        "CREATE TABLE IF NOT EXISTS DB.blog LIKE DB.a",
        "RENAME TABLE DB.blog TO DB.a, DB.b TO DB.c",
        "CREATE TRIGGER DB.t AFTER UPDATE ON DB.blog FOR EACH ROW SET @a = old.a, @blog.a = new.a",
        "BEGIN DECLARE blog ROW TYPE OF DB.a; IF blog.a THEN CALL DB.p; TRUNCATE DB.a; END IF; END",
        "SHOW COLUMNS IN DB.a",
        "CALL DB.p(4.99, 1.5e3)",
    ] {
        let statement = marked.replace("DB", "blog");
        let tokens: Vec<_> = Tokens::new(statement.as_bytes(), Quoting::default()).collect();
        let mut found = statement.clone();
        for (database, _) in find_qualified_objects(&tokens).iter().rev() {
            found.replace_range(database.span(), "DB");
        }
        assert_eq!(found, marked);
    }
}
