#!/usr/bin/env bash
# Writes the compatibility fixture of a release, which cli/tests/suite/compatibility.rs opens.
# usage: freeze.sh STOA NAME, which writes NAME.tar.gz next to this script. The fixture of a release is never replaced.
# Needs a binary with Kafka support, cc, strace, and python3 with PyMySQL and confluent-kafka.
set -euo pipefail
stoa=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
work=$(mktemp -d)
nodes=()
trap 'kill "${nodes[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
mkdir "$work/fixture"
cd "$work/fixture"
export STOA_PARTITIONS=3 STOA_SECRET=compatibility-fixture
export STOA_DROP_RETENTION=36500d STOA_FILES=/proc/self/cwd AWS_EC2_METADATA_DISABLED=true
cp "$here"/{queries,offsets}.sql .
coproc sources { exec python3 -B "$here/sources.py"; }
read -r broker endpoint <&"${sources[0]}"
export STOA_PIPELINE_SOURCES=http://127.0.0.1:17420,kafka://$broker,$endpoint,s3://fixture

# The release runs on 2020-01-01, so that the fixture lies in the past of every machine that opens it.
cc -shared -fPIC -pthread "$here/../suite/faults.c" -ldl -o "$work/faults.so"
python3 -c 'import struct, sys, time; sys.stdout.buffer.write(struct.pack("q", 1577836800 * 10**9 - time.time_ns()))' >"$work/clock"
export LD_PRELOAD=$work/faults.so FAULT_CONTROL=$work/clock

# A pipeline recognizes a file by its modification time, of which tar keeps whole seconds.
mkdir incoming
printf 'id,price,qty\n1,100,2\nbad,0,0\n' >incoming/1.csv
echo '{"id": 2, "item": {"qty": 3}, "price": 1.5}' >incoming/1.json
touch -d 2019-01-01T00:00:00Z incoming/*

fill() {
    "$stoa" sql "$@" -c "$(cat "$here"/{schema,features}.sql)"
    "$stoa" sql "$@" --compatibility mysql -c "$(<"$here/mysql.sql")"
    # Only a background run, which needs a server, leaves the state Error.
    if [[ $1 == --data ]]; then
        ! "$stoa" sql "$@" -c "START PIPELINE failed FOREGROUND"
    else
        "$stoa" sql "$@" -c "START PIPELINE failed"
    fi
}
changes=$(<"$here/changes.sql")

# Rows in segments and in the manifest, rows that are only in the log, backups, and the output of the shell.
STOA_EAGER_MAINTENANCE=1 fill --data flushed
"$stoa" sql --data flushed -c "BACKUP DATABASE TO 'backup'"
STOA_CHECKPOINT_BYTES=1 "$stoa" sql --data flushed -c "$changes"
"$stoa" sql --data flushed -c "BACKUP DATABASE WITH DIFFERENTIAL TO 'backup'"
fill --data logged
"$stoa" sql --data logged -c "$changes"
# Block compression starts at 16 MiB of strings.
STOA_EAGER_MAINTENANCE=1 STOA_PARTITIONS=1 "$stoa" sql --data compressed -c \
    "CREATE TABLE t AS SELECT i, repeat('long text ', 1700) || i AS body FROM generate_series(1, 1100) g(i)"
for format in table csv json tsv; do
    "$stoa" sql --data flushed --format $format -c "$(<queries.sql)" >output.$format
done

# The offsets of remote sources.
remote="CREATE TABLE events (id INT);
    CREATE PIPELINE from_kafka AS LOAD DATA KAFKA '$broker/events' INTO TABLE events;
    CREATE PIPELINE from_s3 AS LOAD DATA S3 'fixture/events/' CONFIG '{\"endpoint_url\": \"$endpoint\", \"region\": \"test\"}'
        CREDENTIALS '{\"aws_access_key_id\": \"test\", \"aws_secret_access_key\": \"test\"}' INTO TABLE events;
    START PIPELINE from_kafka FOREGROUND; START PIPELINE from_s3 FOREGROUND"
"$stoa" sql --data remote -c "$remote; BACKUP DATABASE TO 'remote-backup'"
"$stoa" sql --data remote --format csv -c "$(<offsets.sql)" >offsets.csv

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

# The catalog has the addresses, so the ports are fixed, below the ephemeral range. Tests redirect them with ports.c.
start() {
    "$stoa" "$1" --data "$2/$3" --listen "127.0.0.1:1742$3" "${@:4}" &
    nodes+=($!)
}
# The first $1 nodes are coordinators. They stop first, so that they record no failover.
stop() {
    kill "${nodes[@]:0:$1}"
    wait "${nodes[@]:0:$1}"
    nodes=("${nodes[@]:$1}")
    kill "${nodes[@]}"
    wait "${nodes[@]}"
    nodes=()
}
cluster() { "$stoa" sql --connect 127.0.0.1:17420 -c "$1"; }
has_failed() { [[ $(cluster "SHOW PIPELINES") == *Error* ]]; }
retry() {
    for _ in $(seq 60); do "$@" && return || sleep 1; done
    return 1
}

start coordinator replicated 0 --bootstrap
for node in 1 2; do
    start coordinator replicated $node
    retry cluster "ADD AGGREGATOR '127.0.0.1:1742$node'"
done
for group in 1 2 3; do
    start leaf replicated $((group + 2))
    retry cluster "ADD LEAF '127.0.0.1:1742$((group + 2))' INTO GROUP $group"
done
cluster "CREATE DATABASE stoa PARTITIONS 3 REDUNDANCY 3"
cluster "$remote"
stop 3

start coordinator cluster 0 --bootstrap
for leaf in 1 2; do
    start leaf cluster $leaf
    retry cluster "ADD LEAF '127.0.0.1:1742$leaf'"
done
cluster "CREATE DATABASE stoa PARTITIONS 2 REDUNDANCY 2; CREATE USER root IDENTIFIED BY 'root-password'"
export STOA_PASSWORD=root-password
fill --connect 127.0.0.1:17420
cluster "$(<"$here/cluster.sql")"
retry has_failed
backup="'/proc/self/cwd/cluster-backup'"
cluster "OPTIMIZE TABLE typed FLUSH; REFRESH MATERIALIZED VIEW totals; BACKUP DATABASE shop TO $backup; BACKUP DATABASE stoa TO $backup"
cluster "$changes BACKUP DATABASE stoa WITH DIFFERENTIAL TO $backup"
stop 1

if grep -rlF -e "$work" -e "$here" .; then
    echo "these files contain a path of this machine" >&2
    exit 1
fi
tar --mtime=2019-01-01T00:00:00Z --sort=name --owner=0 --group=0 --exclude=LOCK -I 'gzip -9n' -cf "$here/$2.tar.gz" -- *
