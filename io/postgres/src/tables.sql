-- The common table expressions of the catalog queries: the selected tables, and each with its partitions.
WITH RECURSIVE roots AS (
    SELECT c.oid, c.relname, c.relkind, c.relnatts, c.relnamespace, c.relowner, c.relfilenode
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = $schema AND c.relkind IN ('r', 'p') AND NOT c.relispartition AND $selected
), members (root, oid, link) AS (
    SELECT oid, oid, '' FROM roots
    UNION ALL
    SELECT m.root, i.inhrelid, m.link || ' ' || i.xmin::text
    FROM members m JOIN pg_inherits i ON i.inhparent = m.oid JOIN pg_class c ON c.oid = i.inhrelid AND c.relispartition
), publication AS (
    SELECT *, xmin::text AS version, $is_own AS is_own FROM pg_publication WHERE pubname = $publication
), published_schemas AS (
    $published_schemas
)
