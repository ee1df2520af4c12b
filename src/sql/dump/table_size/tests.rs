use crate::dump::DumpReader;
use crate::dump::inventory::{DumpInventory, ObjectKey};

/// The sizes are those of the `.ibd` files of MariaDB 10.11 after a dump of such rows was loaded.
#[test]
fn the_estimate_is_close_to_the_size_of_the_file() {
    const LINK_COLUMNS: &str = "a BIGINT, b BIGINT, c BIGINT, d BIGINT";
    let link_row = "(100000,96,12,6)".to_owned();

    for (definition, row, count, file_kib) in [
        (
            format!(
                "({LINK_COLUMNS}, PRIMARY KEY (a, b), KEY (b), KEY (c), KEY (d), KEY cd (c, d))"
            ),
            link_row.clone(),
            150_000,
            53_248,
        ),
        (
            format!(
                "({LINK_COLUMNS}); ALTER TABLE t ADD PRIMARY KEY (a, b), ADD KEY (b), ADD KEY (c), \
                 ADD CONSTRAINT f FOREIGN KEY (d) REFERENCES p (id); CREATE INDEX cd ON t (c, d)"
            ),
            link_row,
            150_000,
            53_248,
        ),
        (
            "(id INT PRIMARY KEY, slug VARCHAR(40) UNIQUE, at DATETIME, body TEXT)".to_owned(),
            format!("(10000,'{:x<32}','2026-01-01 00:00:00','{:x<900}')", "", ""),
            20_000,
            32_768,
        ),
        (
            "(id INT PRIMARY KEY, data BLOB)".to_owned(),
            format!("(100,0x{})", "78".repeat(40_000)),
            300,
            15_360,
        ),
        (
            "(id INT PRIMARY KEY, n INT, KEY (n))".to_owned(),
            "(1,1)".to_owned(),
            1,
            96,
        ),
    ] {
        let rows = vec![row; count].join(",\n");
        let file = format!("USE shop; CREATE TABLE t {definition}; INSERT INTO t VALUES {rows};");
        let inventory = DumpInventory::scan(DumpReader::from_text(file)).unwrap();
        let table = inventory.object("shop", &ObjectKey::table("t")).unwrap();

        let percent = table.table_details.size.estimate_bytes(None) * 100 / (file_kib << 10);
        assert!((95..140).contains(&percent), "{percent} %: {definition}");
    }
}
