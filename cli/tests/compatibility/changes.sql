/* The changes between the full and the differential backup. */
DELETE FROM encoded WHERE id % 1000 = 2;
UPDATE encoded SET few = 'changed' WHERE id = 3;
CREATE OR REPLACE TABLE replaced AS SELECT 'new' AS version;
DROP TABLE dropped;
DROP DATABASE closed;
