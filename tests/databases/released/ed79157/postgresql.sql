-- Fence guards for PostgreSQL. Run this file in the schema that contains the tables to protect:
--
--   psql -d DATABASE -f postgresql.sql
--
-- You can also use the file as a migration. See docs/guide/fencing.md for usage and guarantees. A stale fencing token raises
-- an error with SQLSTATE 'STALE', and an unguarded write to a protected table raises one with SQLSTATE 'GUARD'.
--
-- The file is a single statement, so it is atomic with or without a surrounding transaction. That matters because
-- CREATE OR REPLACE clears a function's search_path, and no caller may see the function before it is set again.

DO $install$
BEGIN

-- The highest fence seen for each lock. Fences of different locks are not comparable.
CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name text COLLATE "C" PRIMARY KEY,
    fence bigint NOT NULL CHECK (fence > 0)
);

-- Fails if a higher fence has been seen for this lock. Call it first in the transaction:
--
--   BEGIN;
--   SELECT holdfast_guard('nightly-invoices', 7);
--   ... the writes ...
--   COMMIT;
--
-- The lock's row stays locked until the transaction ends, so the writes either commit before a newer holder passes the guard,
-- or do not commit at all.
CREATE OR REPLACE FUNCTION holdfast_guard(guarded_lock text, claimed bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    newest bigint;
    digest text COLLATE "C";
    setting text COLLATE "C";
BEGIN
    INSERT INTO holdfast_fences AS known (lock_name, fence) VALUES (guarded_lock, claimed)
    ON CONFLICT (lock_name) DO UPDATE SET fence = excluded.fence WHERE known.fence <= excluded.fence;
    IF NOT FOUND THEN
        SELECT known.fence INTO newest FROM holdfast_fences AS known WHERE known.lock_name = guarded_lock COLLATE "C";
        RAISE EXCEPTION 'stale fence: % is lower than %, the highest fence seen for this lock', claimed, newest
            USING ERRCODE = 'STALE';
    END IF;

    -- On a server whose transaction ids may wrap around, holdfast_require_guard also needs a record of the lock's name.
    -- The records are spread over 256 transaction-local settings, so that each setting stays short.
    IF txid_current() > 2147483647 AND current_setting('server_version_num')::int >= 130000 THEN
        digest := encode(sha256(convert_to(format('%I.%s', current_schema(), guarded_lock), getdatabaseencoding())), 'hex');
        setting := 'holdfast.guarded_' || left(digest, 2);
        PERFORM set_config(setting, concat(replace(current_setting(setting, true), digest, ''), digest), true);
    END IF;
END
$$;

-- The check behind holdfast_protect. Returns true if this transaction has passed holdfast_guard for the lock whose name is
-- lock_prefix followed by lock_suffix, and fails with SQLSTATE 'GUARD' otherwise. See docs/design/fencing.md.
CREATE OR REPLACE FUNCTION holdfast_require_guard(written_table regclass, lock_prefix text, lock_suffix anyelement)
RETURNS boolean LANGUAGE plpgsql
-- A row must have the same lock name in every session. GMT is UTC, but does not need the time zone database.
SET DateStyle = 'ISO' SET TimeZone = 'GMT' SET bytea_output = 'hex'
-- A plan that is cached while holdfast_fences is small would otherwise scan the whole table for every written row.
SET enable_seqscan = off
AS $$
DECLARE
    required_lock text := lock_prefix || lock_suffix::text;
    own_xid bigint := pg_current_xact_id()::text::bigint;
    -- The table's last successful check is cached in a setting, which the triggers of holdfast_protect also read.
    cache_name text COLLATE "C" := 'holdfast.checked_' || (written_table::bigint % 256)::text;
    cache_value text COLLATE "C" := own_xid::text || '/' || required_lock || '/' || written_table::oid::text;
    distance bigint;
    is_guarded boolean;
    digest text COLLATE "C";
BEGIN
    IF required_lock IS NULL THEN
        RAISE EXCEPTION 'unguarded write to %: the row has no lock, because its lock column is NULL', written_table
            USING ERRCODE = 'GUARD', HINT = 'Set the column, and call holdfast_guard for the lock of that value.';
    END IF;

    IF current_setting(cache_name, true) = cache_value THEN
        RETURN true;
    END IF;

    -- A guard that passes always writes the lock's row. The row's xmin has only the low 32 bits of the writer's
    -- transaction id, so compute how far it is ahead of our own id, modulo 2^32.
    SELECT (known.xmin::text::bigint - own_xid) & 4294967295 INTO distance
    FROM holdfast_fences AS known WHERE known.lock_name = required_lock COLLATE "C";
    is_guarded := distance = 0;

    -- A savepoint has a later id of its own. If we can see its row before it has committed, the savepoint is ours.
    IF distance BETWEEN 1 AND 2147483647 THEN
        BEGIN
            is_guarded := pg_xact_status((own_xid + distance)::text::xid8) = 'in progress';
        EXCEPTION WHEN invalid_parameter_value THEN
            is_guarded := false; -- The id has not been issued yet, so this is a frozen row from long ago.
        END;
    END IF;

    -- After a wraparound, a frozen row's xmin can equal a current id, so look for the guard's record as well.
    IF is_guarded AND own_xid > 2147483647 THEN
        digest := encode(sha256(convert_to(format('%I.%s', current_schema(), required_lock), getdatabaseencoding())), 'hex');
        is_guarded := strpos(current_setting('holdfast.guarded_' || left(digest, 2), true), digest) > 0;
    END IF;

    IF is_guarded THEN
        -- The setting is written after the guard, so any rollback that undoes the guard also undoes the setting.
        cache_value := set_config(cache_name, cache_value, true); -- An assignment is faster than PERFORM.
        RETURN true;
    END IF;
    RAISE EXCEPTION 'unguarded write to %: call %.holdfast_guard(%, fence) first, in the same transaction',
        written_table, quote_ident(current_schema()), quote_literal(required_lock)
        USING ERRCODE = 'GUARD',
            HINT = 'Pass the fencing token of your hold on that lock. A call does not count if it ran with autocommit, '
                'failed, or was rolled back to a savepoint.';
END
$$;

-- The function of the triggers that holdfast_protect creates. Only the TRUNCATE trigger of a table with a lock per row
-- reaches it. The other triggers call holdfast_require_guard in their WHEN condition, which fails first.
CREATE OR REPLACE FUNCTION holdfast_reject_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'unguarded write to %: % cannot check a lock per row, so call holdfast_guard for each row and use DELETE',
        TG_RELID::regclass, TG_OP USING ERRCODE = 'GUARD';
END
$$;

-- Lists a table with its partitions and inheritance children, at any depth.
CREATE OR REPLACE FUNCTION holdfast_table_tree(root regclass) RETURNS SETOF regclass
LANGUAGE sql STABLE AS $$
    WITH RECURSIVE tree (member) AS (
        SELECT root::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = member
    )
    SELECT member::regclass FROM tree
$$;

-- Removes the triggers that holdfast_protect has created, if there are any.
CREATE OR REPLACE FUNCTION holdfast_unprotect(protected_table regclass) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    existing record;
BEGIN
    FOR existing IN
        SELECT tgname, member
        FROM holdfast_table_tree(protected_table) AS member
        JOIN pg_trigger ON tgrelid = member
        JOIN pg_proc ON pg_proc.oid = tgfoid AND proname = 'holdfast_reject_write'
        -- A partition's copy of a trigger is dropped with the original. PostgreSQL refuses to drop only the copy.
        WHERE tgparentid = 0 OR member = protected_table
    LOOP
        EXECUTE format('DROP TRIGGER %I ON %s', existing.tgname, existing.member);
    END LOOP;
END
$$;

-- Makes a table reject every write unless the same transaction has passed this schema's holdfast_guard for the table's lock.
--
--   SELECT holdfast_protect('invoices', 'nightly-invoices');  -- One lock for the whole table.
--   SELECT holdfast_protect('stock', 'stock/', 'sku');        -- A lock per row: stock/ followed by the row's sku.
--
-- Another call replaces the table's rule. Call it again after adding a partition or an inheritance child.
CREATE OR REPLACE FUNCTION holdfast_protect(protected_table regclass, lock_name text, lock_column text DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    member regclass;
    event text;
    row_versions text[];
    condition text;
    creation text := 'CREATE OR REPLACE';
BEGIN
    IF current_setting('server_version_num')::int < 130000 THEN
        RAISE EXCEPTION 'holdfast_protect needs PostgreSQL 13 or later' USING ERRCODE = 'feature_not_supported';
    END IF;
    IF protected_table IS NULL OR lock_name IS NULL OR (lock_name = '' AND lock_column IS NULL) THEN
        RAISE EXCEPTION 'holdfast_protect needs a table and a lock name' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF lock_column IS NOT NULL AND NOT EXISTS (
        SELECT FROM pg_attribute WHERE attrelid = protected_table AND attname = lock_column::name AND attnum > 0
    ) THEN
        RAISE EXCEPTION 'the table % has no column %', protected_table, quote_ident(lock_column)
            USING ERRCODE = 'undefined_column', HINT = 'Pass the exact name of the column, without double quotes.';
    END IF;

    -- Dropping a trigger blocks readers, so replace the triggers in place. That needs PostgreSQL 14. It would also overwrite
    -- an unrelated trigger of the same name, miss a renamed one, and skip the check that the caller owns the table.
    IF current_setting('server_version_num')::int < 140000 OR EXISTS (
        SELECT FROM holdfast_table_tree(protected_table) AS relation
        JOIN pg_class ON pg_class.oid = relation
        JOIN pg_trigger ON tgrelid = relation
        JOIN pg_proc ON pg_proc.oid = tgfoid
        WHERE (proname = 'holdfast_reject_write') <> (tgname ~ '^holdfast_(insert|update|delete|truncate)$')
            OR NOT pg_has_role(relowner, 'USAGE')
    ) THEN
        PERFORM holdfast_unprotect(protected_table);
        creation := 'CREATE';
    END IF;

    FOR member IN SELECT holdfast_table_tree(protected_table) LOOP
        -- A cached check may have been for another schema's guard.
        PERFORM set_config('holdfast.checked_' || (member::bigint % 256)::text, '', true);
        FOREACH event IN ARRAY ARRAY['insert', 'update', 'delete', 'truncate'] LOOP
            -- PostgreSQL itself copies row triggers to partitions, including future ones.
            CONTINUE WHEN event <> 'truncate' AND member <> protected_table
                AND (SELECT relispartition FROM pg_class WHERE oid = member);

            IF lock_column IS NULL THEN
                -- Calling the function costs more than writing a row, so look in its cache first.
                condition := format($condition$
                    CASE WHEN current_setting('holdfast.checked_' || (%1$L::regclass::bigint %% 256)::text, true)
                        = txid_current()::text || (%3$L || %1$L::regclass::oid::text)
                    THEN true ELSE holdfast_require_guard(%1$L, %2$L, text '') END
                $condition$, member, lock_name, '/' || lock_name || '/');
            ELSIF event = 'truncate' THEN
                condition := 'false';
            ELSE
                row_versions := CASE event WHEN 'insert' THEN '{NEW}' WHEN 'update' THEN '{OLD,NEW}' ELSE '{OLD}' END;
                SELECT string_agg(format('holdfast_require_guard(%L, %L, %s.%I)', member, lock_name, version, lock_column), ' AND ')
                INTO condition FROM unnest(row_versions) AS version;
            END IF;
            -- An AFTER trigger sees the row as it is stored, whatever the table's BEFORE triggers have changed.
            EXECUTE format(
                '%s TRIGGER %I %s %s ON %s FOR EACH %s WHEN (NOT (%s)) EXECUTE FUNCTION holdfast_reject_write()',
                creation, 'holdfast_' || event, CASE event WHEN 'truncate' THEN 'BEFORE' ELSE 'AFTER' END, event, member,
                CASE event WHEN 'truncate' THEN 'STATEMENT' ELSE 'ROW' END, condition
            );
        END LOOP;
    END LOOP;
END
$$;

-- Alternative: store the fence in the protected row. Each row must belong to one lock and never be deleted.
-- Give the table a column and a trigger (here, as an example, the table `reports`):
--
--     ALTER TABLE reports ADD COLUMN fence bigint NOT NULL DEFAULT 0;
--     CREATE TRIGGER reports_fence BEFORE UPDATE ON reports FOR EACH ROW EXECUTE FUNCTION holdfast_guard_row();
--
-- Every update must set the fence. An ORM leaves out a column that it has not changed, and the trigger then accepts a stale
-- write. With an ORM, or without the trigger, check the fence in WHERE and treat zero updated rows as a rejection:
--
--   UPDATE reports SET body = $1, fence = $2 WHERE id = $3 AND fence <= $2;
CREATE OR REPLACE FUNCTION holdfast_guard_row() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF COALESCE(NEW.fence < OLD.fence, TRUE) THEN
        RAISE EXCEPTION 'stale fence: % is lower than %, the highest fence seen for this row', NEW.fence, OLD.fence
            USING ERRCODE = 'STALE';
    END IF;
    RETURN NEW;
END
$$;

-- Binds each function to the fences of its own schema, whatever the caller's search_path. This also repairs the functions in
-- other schemas that were renamed, or that an older version of this file installed.
DECLARE
    routine record;
BEGIN
    FOR routine IN
        SELECT nspname AS schema_name, proname, signature, pg_has_role(proowner, 'USAGE') AS is_ours
        FROM pg_proc
        JOIN pg_namespace ON pg_namespace.oid = pronamespace
        JOIN pg_class ON relnamespace = pronamespace AND relname = 'holdfast_fences'
        JOIN unnest(ARRAY[
            'holdfast_guard(text, bigint)', 'holdfast_require_guard(regclass, text, anyelement)', 'holdfast_reject_write()',
            'holdfast_table_tree(regclass)', 'holdfast_unprotect(regclass)', 'holdfast_protect(regclass, text, text)'
        ]) AS signature ON signature = format('%s(%s)', proname, oidvectortypes(proargtypes))
    LOOP
        IF routine.is_ours AND has_schema_privilege(routine.schema_name, 'USAGE') THEN
            -- Unless pg_temp is named last, a temporary table would come first.
            EXECUTE format('ALTER FUNCTION %1$I.%2$s SET search_path = %1$I, pg_temp', routine.schema_name, routine.signature);
        END IF;
        IF routine.proname = 'holdfast_guard' AND routine.schema_name <> current_schema() THEN
            RAISE WARNING 'the schema % has another holdfast_guard, which tracks fences separately', routine.schema_name
                USING HINT = 'All writers of one lock must call the same guard: specify its schema in the call.';
        END IF;
    END LOOP;
END;

END
$install$;
