-- Fence guards for MariaDB and MySQL (InnoDB), as a migration for the database that contains the tables to protect.
-- For the mariadb and mysql command line clients, use mysql.sql, which has the same statements.

-- See docs/guide/fencing.md for usage and guarantees. A stale fencing token raises an error with SQLSTATE 'STALE'. The
-- transaction stays open after the error, so roll it back.
--
-- The procedures run with the privileges of the account that installs them, and fail if that account is dropped.

-- A routine keeps the SQL mode that it was created with. Strict mode rejects oversized values instead of truncating them.
SET @mode_before = @@SESSION.sql_mode;

SET SESSION sql_mode = 'STRICT_ALL_TABLES';

-- The highest fence seen for each lock. Fences of different locks are not comparable. Names are binary because a collation
-- would treat `Import`, `import` and `import ` as the same lock.
CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name VARBINARY(512) NOT NULL PRIMARY KEY,
    fence BIGINT NOT NULL CHECK (fence > 0)
) ENGINE = InnoDB;

-- Fails if a higher fence has been seen for this lock. Call it first in the transaction:
--
--   START TRANSACTION;
--   CALL holdfast_guard('nightly-invoices', 7);
--   ... the writes ...
--   COMMIT;
--
-- The lock's row stays locked until the transaction ends, so the writes either commit before a newer holder passes the guard,
-- or do not commit at all. The caller's SQL mode may silently truncate a parameter. guarded_lock is therefore one character
-- wider than its column, so that an oversized name still fails on insert.
--
-- Dropping a procedure would revoke the permissions to call it. So MariaDB replaces an existing one, and MySQL keeps it.
CREATE /*M! OR REPLACE */ PROCEDURE /*!80029 IF NOT EXISTS */
holdfast_guard(IN guarded_lock VARCHAR(513) CHARACTER SET utf8mb4, IN claimed BIGINT)
MODIFIES SQL DATA
BEGIN
    DECLARE newest BIGINT;
    DECLARE refusal VARCHAR(128);
    INSERT INTO holdfast_fences (lock_name, fence) VALUES (guarded_lock, claimed)
    ON DUPLICATE KEY UPDATE fence = GREATEST(fence, claimed);
    -- A locking read: it sees what is committed, and not the snapshot of the transaction.
    SELECT fence INTO newest FROM holdfast_fences WHERE lock_name = CAST(guarded_lock AS BINARY) FOR UPDATE;
    IF newest > claimed THEN
        SET refusal = CONCAT('stale fence: ', claimed, ' is lower than ', newest, ', the highest fence seen for this lock');
        SIGNAL SQLSTATE 'STALE' SET MESSAGE_TEXT = refusal;
    END IF;
END;

-- Alternative: store the fence in the protected row. Each row must belong to one lock and never be deleted.
-- Give the table a column and a trigger (here, as an example, the table `reports`):
--
--     ALTER TABLE reports ADD COLUMN fence BIGINT NOT NULL DEFAULT 0;
--     CREATE TRIGGER reports_fence BEFORE UPDATE ON reports FOR EACH ROW CALL holdfast_guard_row(OLD.fence, NEW.fence);
--
-- Every update must set the fence. An ORM leaves out a column that it has not changed, and the trigger then accepts a stale
-- write. With an ORM, or without the trigger, check the fence in WHERE and treat zero *matched* rows as a rejection:
--
--   UPDATE reports SET body = ?, fence = ? WHERE id = ? AND fence <= ?;
--
-- Connect with CLIENT_FOUND_ROWS. Otherwise the server counts *changed* rows, and reports zero for an update that writes the
-- same values again.
CREATE /*M! OR REPLACE */ PROCEDURE /*!80029 IF NOT EXISTS */
holdfast_guard_row(IN newest BIGINT, IN claimed BIGINT)
NO SQL
BEGIN
    DECLARE refusal VARCHAR(128);
    IF COALESCE(claimed < newest, TRUE) THEN
        SET refusal = CONCAT('stale fence: ', COALESCE(claimed, 'NULL'), ' is lower than ', newest,
            ', the highest fence seen for this row');
        SIGNAL SQLSTATE 'STALE' SET MESSAGE_TEXT = refusal;
    END IF;
END;

SET SESSION sql_mode = @mode_before;
