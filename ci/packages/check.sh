#!/usr/bin/env bash
# Installs packages in a temporary folder, as a user would, and runs TPC-H with each. A wrong answer is a failure.
#
#   ci/packages/check.sh [--scale SCALE] [--system] PACKAGE...
#
#   PACKAGE    a file that build.sh wrote, or its folder for all files and their checksums;
#              a Git URL such as file:///path/to/clone for `cargo install`, or git+URL#subdirectory=python for pip
#   --scale    a scale with known answers: 0.01, 0.1, 1 (the default) or 10
#   --system   installs the Debian package with dpkg, runs its service and purges it, instead of only unpacking it.
#              It needs root or sudo, the client `mariadb`, free default ports, and a machine without Stoa.
set -euo pipefail
shopt -s extglob
here=$(realpath "$(dirname "$0")")

fail() {
    echo "error: $1" >&2
    exit 1
}

check_program() {
    "$1" --version
    "$1" tpch --scale "$scale" --runs 1
}

check_archive() {
    tar --extract --gzip --file "$1"
    check_program "$(basename "$1" .tar.gz)/stoa"
}

check_debian() {
    if [ -z "$system" ]; then
        dpkg-deb --extract "$1" root
        check_program root/usr/bin/stoa
    elif [ "$(id -u)" -eq 0 ]; then
        "$here/check_service.sh" "$1" "$scale"
    else
        sudo "$here/check_service.sh" "$1" "$scale"
    fi
}

check_git() {
    cargo install --locked --git "$1" --root . stoa
    check_program bin/stoa
}

check_python() {
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check "$1" tpchgen-cli==4.0.0
    venv/bin/tpchgen-cli parquet --quiet --scale-factor "$scale" --output-dir parquet
    venv/bin/python -I "$here/tpch.py" --scale "$scale" --parquet parquet --data stoa-data
}

check() (
    printf '\n== %s\n' "$1"
    mkdir "$work/package"
    cd "$work/package"
    case $1 in
    git+*) check_python "$1" ;;
    *://*) check_git "$1" ;;
    *.whl | */stoa-+([0-9.]).tar.gz) check_python "$1" ;;
    *.tar.gz) check_archive "$1" ;;
    *.deb) check_debian "$1" ;;
    *) fail "$1 is not a package" ;;
    esac
    rm -rf "$work/package"
)

scale=1 system='' packages=()
while [ $# -gt 0 ]; do
    case $1 in
    --scale) scale=${2:?the scale} && shift ;;
    --system) system=1 ;;
    -*) fail "unknown option $1" ;;
    *://*) packages+=("$1") ;;
    *)
        path=$(realpath -e "$1")
        if [ -d "$path" ]; then
            (cd "$path" && sha256sum --check --strict SHA256SUMS)
            while read -r _ name; do packages+=("$path/$name"); done <"$path/SHA256SUMS"
        else
            packages+=("$path")
        fi
        ;;
    esac
    shift
done
[ ${#packages[@]} -gt 0 ] || fail "name a package, a folder of packages or a Git URL"
# At other scales, `stoa tpch` succeeds without checking anything.
[ -d "$here/../../datasets/tpch/answers/sf$scale" ] || fail "there are no answers for scale $scale"

# These could select the caller's data directory, cluster or Python package.
unset "${!STOA_@}" PYTHONPATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for package in "${packages[@]}"; do check "$package"; done
printf '\nall packages work\n'
