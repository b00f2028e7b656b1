//! Tests calling `holdfast_protect` for a table that is, or once was, protected.

use private_databases::PrivatePostgres;

use crate::postgresql::Postgresql;
use crate::programs::{TABLES_GUIDE, example};
use crate::protected_tables::{INSERT, OK, assert_needs, expect, shop};

#[test]
fn protecting_a_table_again_neither_waits_for_readers_nor_blocks_them() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (url, client) = &mut shop(&server);
    expect(
        client,
        OK,
        "CREATE TABLE parts (id int) PARTITION BY LIST (id);
         CREATE TABLE one PARTITION OF parts FOR VALUES IN (1);
         SELECT holdfast_protect('parts', 'old');
         CREATE TABLE two PARTITION OF parts FOR VALUES IN (2)",
    );
    let dump = &mut Postgresql::at(url).open();
    expect(dump, OK, "SET lock_timeout = '1s'; BEGIN; LOCK parts IN ACCESS SHARE MODE");
    expect(client, OK, "SET lock_timeout = '1s'; BEGIN; SELECT holdfast_protect('parts', 'new')");
    expect(dump, OK, "COMMIT; SELECT FROM parts");
    expect(client, OK, "COMMIT");

    assert!(client.batch_execute("SELECT holdfast_protect('one', 'other')").is_err());
    for write in ["INSERT INTO one VALUES (1)", "INSERT INTO two VALUES (2)", "TRUNCATE one", "TRUNCATE two"]
    {
        assert_needs(client, &["new"], write);
    }
}

#[test]
fn protecting_a_table_again_replaces_only_our_triggers_and_only_for_the_owner() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    let protect = "SELECT holdfast_protect('invoices', 'new')";
    for change in [
        "ALTER TRIGGER holdfast_insert ON invoices RENAME TO renamed",
        "ALTER TABLE invoices DISABLE TRIGGER holdfast_insert",
    ] {
        expect(client, OK, &format!("{change}; {protect}"));
        assert_needs(client, &["new"], INSERT);
    }

    let as_writer = "CREATE ROLE writer; GRANT ALL ON invoices TO writer; SET ROLE writer";
    expect(client, "42501", &format!("{as_writer}; {protect}"));
    expect(
        client,
        "42710",
        "CREATE TRIGGER holdfast_update BEFORE UPDATE ON customers FOR EACH ROW EXECUTE FUNCTION holdfast_guard_row();
         SELECT holdfast_protect('customers', 'job')",
    );
}

#[test]
fn the_guides_query_lists_only_fully_protected_tables() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    let query = example(TABLES_GUIDE, "pg_trigger");
    for (change, expected) in [
        ("ALTER TABLE stock ENABLE ALWAYS TRIGGER holdfast_update", "invoices stock"),
        ("ALTER TABLE stock ENABLE REPLICA TRIGGER holdfast_update", "invoices"),
        ("ALTER TABLE stock DISABLE TRIGGER holdfast_delete", "invoices"),
        ("ALTER TABLE stock DROP sku CASCADE", "invoices"),
        ("ALTER TABLE stock DROP sku CASCADE; SELECT holdfast_protect('stock', 'job')", "invoices stock"),
        (
            "CREATE TABLE fresh (LIKE stock INCLUDING ALL); DROP TABLE stock; ALTER TABLE fresh RENAME TO stock",
            "invoices",
        ),
        (
            "CREATE TABLE parts (id int) PARTITION BY LIST (id);
             CREATE TABLE early PARTITION OF parts FOR VALUES IN (1);
             SELECT holdfast_protect('parts', 'job');
             CREATE TABLE late PARTITION OF parts DEFAULT",
            "early invoices parts stock",
        ),
    ] {
        expect(client, OK, &format!("BEGIN; {change}"));
        let tables: Vec<String> = client.query(&query, &[]).unwrap().iter().map(|row| row.get(0)).collect();
        assert_eq!(tables.join(" "), expected, "{change}");
        expect(client, OK, "ROLLBACK");
    }
}
