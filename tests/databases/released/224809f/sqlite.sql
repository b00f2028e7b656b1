BEGIN IMMEDIATE;

CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name TEXT NOT NULL PRIMARY KEY,
    fence INTEGER NOT NULL CHECK (typeof(fence) = 'integer' AND fence > 0)
);

CREATE TRIGGER IF NOT EXISTS holdfast_guard BEFORE UPDATE ON holdfast_fences
WHEN NEW.fence < OLD.fence
BEGIN
    SELECT RAISE(ABORT, 'stale fence: a newer one of this lock has been here since');
END;

COMMIT;
