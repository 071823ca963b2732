#!/usr/bin/env bash
# The part of `check.sh --system` that runs as root: installs, upgrades and purges the Debian package, and runs its service in between.
# Without systemd, it starts the command of the unit as the unit's user.
#
#   ci/packages/check_service.sh PACKAGE SCALE
set -euo pipefail
package=${1:?the Debian package} scale=${2:?the scale}
unit=/lib/systemd/system/stoa.service
server=''

fail() {
    echo "error: $1" >&2
    exit 1
}

expect() { [ "$2" = "$3" ] || fail "$1: expected '$3', found '$2'"; }
expect_mode() { expect "$1" "$(stat --format '%U:%G %a' "$1")" "$2"; }
has_systemd() { [ -d /run/systemd/system ]; }
is_listening() { [ -n "$(ss --no-header --listening --tcp --numeric "sport = :$1")" ]; }
query() { mariadb --no-defaults --host 127.0.0.1 --port 3306 --user root --password="$1" --skip-column-names --execute "$2" stoa; }

wait_for_service() {
    for _ in $(seq 600); do
        if is_listening 3306 && is_listening 31337; then return; fi
        sleep 0.1
    done
    fail "the service does not listen"
}

start_service() {
    if has_systemd; then
        systemctl enable --now stoa
    else
        local command
        read -ra command < <(sed -n 's/^ExecStart=//p' "$unit")
        (cd / && exec env -i "$(cat /etc/stoa/password.env)" "$(command -v setpriv)" --reuid stoa --regid stoa --init-groups --no-new-privs "${command[@]}") &
        server=$!
    fi
    wait_for_service
}

# With systemd, the package's scripts stop and restart the service.
stop_own_server() {
    local pid=$server
    server=''
    [ -z "$pid" ] || { kill "$pid" && wait "$pid"; }
}

clean_up() {
    stop_own_server || true
    dpkg --purge stoa >/dev/null 2>&1 || true
    rm -rf /var/lib/stoa
    ! getent passwd stoa >/dev/null || userdel stoa
}

for program in mariadb setpriv ss; do command -v "$program" >/dev/null || fail "the program $program is needed"; done
# The clean-up deletes all of these.
if getent passwd stoa >/dev/null || dpkg --status stoa >/dev/null 2>&1 || [ -e /etc/stoa ] || [ -e /var/lib/stoa ] || [ -e /usr/bin/stoa ]; then
    fail "this machine has a package, a user, a configuration or data named stoa"
fi
for port in 3306 8040 31337; do ! is_listening "$port" || fail "port $port is in use"; done
trap clean_up EXIT

dpkg --install "$package"
expect_mode /usr/bin/stoa 'root:root 755'
expect_mode /etc/stoa/stoa.toml 'root:stoa 640'
expect_mode /etc/stoa/password.env 'root:root 600'
expect_mode /var/lib/stoa 'stoa:stoa 700'
password=$(sed -n 's/^STOA_PASSWORD=//p' /etc/stoa/password.env)

(cd / && runuser -u stoa -- /usr/bin/stoa tpch --data /var/lib/stoa --scale "$scale" --runs 1)
start_service
expect "nations" "$(query "$password" 'SELECT count(*) FROM nation')" 25
! query wrong 'SELECT 1' 2>/dev/null || fail "the service accepts a wrong password"
query "$password" 'CREATE TABLE kept AS SELECT 42 AS answer'

stop_own_server
chmod 710 /var/lib/stoa
dpkg --install "$package"
expect_mode /var/lib/stoa 'stoa:stoa 710'
if has_systemd; then wait_for_service; else start_service; fi
expect "the row after an upgrade" "$(query "$password" 'SELECT answer FROM kept')" 42

stop_own_server
dpkg --purge stoa
! is_listening 3306 || fail "the service runs after a purge"
for path in /usr/bin/stoa /etc/stoa "$unit"; do [ ! -e "$path" ] || fail "a purge leaves $path"; done
[ -n "$(ls -A /var/lib/stoa)" ] || fail "a purge deletes the data"
