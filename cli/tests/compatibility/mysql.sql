/* dialect: mysql */ CREATE TABLE migrated (
    id MEDIUMINT(6) UNSIGNED ZEROFILL, title VARCHAR(20) COMMENT 'Unique by prefix', level ENUM('low', 'high') MYSQL SEMANTICS, channels SET('mail', 'chat'),
    flags BIT(10), born YEAR, elapsed TIME, day DATE, padded BINARY(3) MYSQL SEMANTICS,
    amount FLOAT(5,2) MYSQL SEMANTICS, place POINT,
    changed TIMESTAMP(3) NULL ON UPDATE CURRENT_TIMESTAMP(3), UNIQUE KEY (title(3)), UNIQUE KEY (born) UNENFORCED
) COMMENT = 'From MySQL' ROW_FORMAT = COMPACT;
INSERT INTO migrated VALUES
    (1, 'Emma', 'high', 'chat,mail', 513, 1999, '-838:59:59', '0000-00-00', 'a', 1.239,
     X'000000000101000000000000000000F03F0000000000000040', '2020-01-01 00:00:00.123'),
    (2, 'Ulysses', 'low', '', 0, 1999, '25:00:00', '2020-02-29', NULL, NULL, NULL, NULL);
CREATE VIEW migrated_titles AS SELECT concat(`title`, '!') AS title FROM migrated;
