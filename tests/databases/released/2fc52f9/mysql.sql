SET @mode_before = @@SESSION.sql_mode;
SET SESSION sql_mode = 'STRICT_ALL_TABLES';

CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name VARBINARY(512) NOT NULL PRIMARY KEY,
    fence BIGINT NOT NULL CHECK (fence > 0)
) ENGINE = InnoDB;

DELIMITER //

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
END//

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
END//

DELIMITER ;

SET SESSION sql_mode = @mode_before;
