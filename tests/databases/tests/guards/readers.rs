//! Tests the guide's statement with which the readers of a shared lock shut out stale writers in PostgreSQL.

use postgres::Client;
use private_databases::PrivatePostgres;

use crate::postgresql::Postgresql;
use crate::programs::{GUIDE, example};
use crate::protected_tables::{GUARD, INSERT, OK, UNGUARDED, expect, shop};
use crate::store::Connection;

const STALE: &str = "STALE";
const LOCK_TIMEOUT: &str = "55P03";

/// Runs the guide's statement for a reader with this fence.
fn record_reader(client: &mut Client, fence: i64) -> Result<u64, postgres::Error> {
    client.execute(example(GUIDE, "greatest(").as_str(), &[&"nightly-invoices", &fence])
}

#[test]
fn readers_shut_out_earlier_writers_but_not_each_other_or_later_writers() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (url, writer) = &mut shop(&server);
    let reader = &mut Postgresql::at(url).open();
    let write = |fence: i64| format!("SELECT holdfast_guard('nightly-invoices', {fence}); {INSERT}");

    // The first reader creates the lock's row, and the second has a lower fence.
    for fence in [9, 8] {
        record_reader(reader, fence).unwrap();
        expect(writer, STALE, &write(7));
    }
    assert_eq!(reader.numbers("SELECT fence FROM holdfast_fences"), [9]);

    expect(writer, OK, &write(10));
    record_reader(reader, 11).unwrap();
    expect(writer, STALE, &write(10));
}

#[test]
fn a_reader_waits_for_the_open_transaction_of_a_stale_writer() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (url, writer) = &mut shop(&server);
    let reader = &mut Postgresql::at(url).open();
    expect(writer, OK, &format!("BEGIN; {GUARD}; {INSERT}"));
    expect(reader, OK, "SET lock_timeout = '1ms'");
    let error = record_reader(reader, 8).unwrap_err();
    assert_eq!(error.code().unwrap().code(), LOCK_TIMEOUT);

    expect(writer, OK, "COMMIT");
    expect(reader, OK, "RESET lock_timeout");
    record_reader(reader, 8).unwrap();
    assert_eq!(reader.numbers("SELECT count(*) FROM invoices"), [2]);
}

#[test]
fn a_protected_table_takes_only_the_transaction_of_a_readers_statement_as_guarded() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, reader) = &mut shop(&server);
    expect(reader, OK, "BEGIN");
    record_reader(reader, 8).unwrap();
    expect(reader, OK, INSERT);
    expect(reader, OK, "COMMIT");
    expect(reader, UNGUARDED, INSERT);
}
