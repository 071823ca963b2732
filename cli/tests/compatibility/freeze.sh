#!/usr/bin/env bash
# Writes the compatibility fixture of a release, which cli/tests/suite/compatibility.rs opens. Needs strace.
# usage: freeze.sh STOA NAME, which writes NAME.tar.gz next to this script. The fixture of a release is never replaced.
set -euo pipefail
stoa=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
work=$(mktemp -d)
nodes=()
trap 'kill "${nodes[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
export STOA_PARTITIONS=3 STOA_SECRET=compatibility-fixture
cp "$here/queries.sql" .
schema=$(<"$here/schema.sql")

# Rows in segments, rows that are only in the log, a backup, and the output of the shell.
STOA_EAGER_MAINTENANCE=1 "$stoa" sql --data flushed -c "$schema"
"$stoa" sql --data logged -c "$schema"
"$stoa" sql --data flushed -c "BACKUP DATABASE TO '$work/backup'"
for format in table csv json tsv; do
    "$stoa" sql --data flushed --format $format -c "$(<queries.sql)" >output.$format
done

# A crash at each log sync of DDL, and the completed statement.
interrupt() {
    for sync in $(seq 30); do
        local sql=("$stoa" sql --data "interrupted/$1-$sync" -c)
        "${sql[@]}" "CREATE TABLE t (id SERIAL, a INT); INSERT INTO t (a) VALUES (42)"
        strace -f -o /dev/null -e trace=fdatasync -e "inject=fdatasync:signal=KILL:when=$sync" "${sql[@]}" "$2" && return
    done
}
interrupt replace "CREATE OR REPLACE TABLE t (id SERIAL, a INT) AS SELECT * FROM t"
interrupt key "ALTER TABLE t ADD PRIMARY KEY (a)"
interrupt type "ALTER TABLE t ALTER a TYPE BIGINT"
interrupt null "ALTER TABLE t ALTER a SET NOT NULL"

# The catalog has the addresses, so the ports are fixed, below the ephemeral range.
"$stoa" coordinator --bootstrap --data cluster/0 --listen 127.0.0.1:17420 &
nodes+=($!)
for leaf in 1 2; do
    "$stoa" leaf --data cluster/$leaf --listen 127.0.0.1:1742$leaf &
    nodes+=($!)
done
cluster() { "$stoa" sql --connect 127.0.0.1:17420 -c "$1"; }
sleep 10
cluster "ADD LEAF '127.0.0.1:17421'; ADD LEAF '127.0.0.1:17422'; CREATE DATABASE stoa PARTITIONS 3"
cluster "$schema"
cluster "OPTIMIZE TABLE typed FLUSH; BACKUP DATABASE stoa TO '$work/cluster-backup'"
# What a leader without atomic DDL left when it died during ADD PRIMARY KEY.
cluster 'CREATE TABLE t AS SELECT 42 AS a; CREATE TABLE "t$new" (PRIMARY KEY (a)) AS SELECT * FROM t; ALTER TABLE t RENAME TO "t$old"'
kill "${nodes[@]}"
wait
nodes=()

tar --sort=name --owner=0 --group=0 --exclude=LOCK -czf "$here/$2.tar.gz" -- *
