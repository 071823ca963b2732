#!/usr/bin/env bash
# Prepares a GitHub-hosted Ubuntu runner for a build. It deletes software and changes kernel settings, so it runs nowhere else.
set -euo pipefail
cd "$(dirname "$0")/.."
[ "${RUNNER_ENVIRONMENT:-}" = github-hosted ] || { echo "error: this script is only for GitHub-hosted runners" >&2; exit 2; }

# A runner is only guaranteed 14 GB of disk.
sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
echo CARGO_INCREMENTAL=0 >>"$GITHUB_ENV"

# A newer Clippy has other lints, so this is the oldest supported release, not the runner's.
rust=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
rustup toolchain install "$rust" --profile minimal --component clippy,rustfmt --no-self-update
rustup default "$rust"

# The tests of network partitions and full disks create user namespaces, which Ubuntu restricts.
sudo sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0

# The image's package lists are stale. The driver checks use MariaDB's client and library, which replace its MySQL ones.
sudo apt-get update -qq
sudo DEBIAN_FRONTEND=noninteractive apt-get install -qq -y mariadb-client libmariadb-dev >/dev/null
