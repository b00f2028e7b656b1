-- Fence guards for SQLite 3.24 or newer. Run this file once in the database that contains the tables to protect:
--
--   sqlite3 FILE < sqlite.sql
--
-- You can also use the file as a migration. See docs/guide/fencing.md for usage and guarantees. A stale fencing token raises
-- SQLITE_CONSTRAINT_TRIGGER with a message that begins with `stale fence`. The transaction stays open after the error, so
-- roll it back. The sqlite3 shell continues after an error unless you pass -bail.

-- The table must never exist without its trigger. A savepoint is atomic with or without a surrounding transaction.
SAVEPOINT holdfast_install;

-- The highest fence seen for each lock. Fences of different locks are not comparable.
CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name TEXT NOT NULL PRIMARY KEY,
    fence INTEGER NOT NULL CHECK (typeof(fence) = 'integer' AND fence > 0)
);

-- Fails if a higher fence has been seen for this lock. Start each transaction by recording your fence:
--
--   BEGIN IMMEDIATE;
--   INSERT INTO holdfast_fences (lock_name, fence) VALUES ('nightly-invoices', 7)
--    ON CONFLICT (lock_name) DO UPDATE SET fence = excluded.fence;
--   ... the writes ...
--   COMMIT;
--
-- SQLite allows one write transaction at a time, so the writes either commit before a newer holder's transaction begins, or
-- do not commit at all.
CREATE TRIGGER IF NOT EXISTS holdfast_guard BEFORE UPDATE ON holdfast_fences
WHEN NEW.fence < OLD.fence
BEGIN
    SELECT RAISE(ABORT, 'stale fence: a higher fence has been seen for this lock');
END;

-- Alternative: store the fence in the protected row. Each row must belong to one lock and never be deleted.
-- Give the table a column and a trigger (here, as an example, the table `reports`):
--
--     ALTER TABLE reports ADD COLUMN fence INTEGER NOT NULL DEFAULT 0;
--     CREATE TRIGGER reports_fence BEFORE UPDATE ON reports WHEN COALESCE(NEW.fence < OLD.fence, TRUE)
--     BEGIN SELECT RAISE(ABORT, 'stale fence: a higher fence has been seen for this row'); END;
--
-- Every update must set the fence. An ORM leaves out a column that it has not changed, and the trigger then accepts a stale
-- write. With an ORM, or without the trigger, check the fence in WHERE and treat zero updated rows as a rejection:
--
--   UPDATE reports SET body = ?1, fence = ?2 WHERE id = ?3 AND fence <= ?2

RELEASE holdfast_install;
