#!/usr/bin/env bash
# Builds the packages of a version tag. The release workflow runs it as root on Debian 12, whose glibc is the oldest that they support.
#
#   ci/packages/release.sh TAG OUT
set -euo pipefail
tag=${1:?the tag, such as v0.1.0}
out=$(realpath -m "${2:?the folder for the packages}")
cd "$(dirname "$0")/../.."

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
[ "$tag" = "v$version" ] || { echo "error: the tag is $tag, but the version in Cargo.toml is $version" >&2; exit 1; }

tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT
# shellcheck source=/dev/null
source ci/install.sh
have_venv
have dpkg-shlibdeps dpkg-dev
install_wheel
PATH="$tools/main/bin:$PATH" ci/packages/build.sh "$out"
