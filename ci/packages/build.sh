#!/usr/bin/env bash
# Packages of this checkout in a folder: an archive with container files and a Debian package of the program, a wheel and a source distribution
# for Python, and their checksums. It needs dpkg-dev, g++, make, perl, python3 and maturin.
#
#   ci/packages/build.sh OUT [STOA [WHEEL]]     STOA, WHEEL: what is built already
set -euo pipefail
out=$(realpath -m "${1:?the folder for the packages}")
stoa=${2:+$(realpath -e "$2")}
wheel=${3:+$(realpath -e "$3")}
cd "$(dirname "$0")/../.."
if [ -z "$stoa" ]; then
    cargo build --profile dist --locked --package stoa --features kafka-vendored
    stoa=${CARGO_TARGET_DIR:-target}/dist/stoa
fi
version=$("$stoa" --version | cut -d' ' -f2)
machine=$(uname -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"

name="stoa-$version-linux-$machine"
install -D -m 755 "$stoa" "$work/$name/stoa"
strip "$work/$name/stoa"
cp -r LICENSE README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md docs ci/packages/{container,kubernetes} "$work/$name"
python3 ci/packages/notices.py > "$work/$name/THIRD-PARTY-NOTICES"
tar --create --gzip --owner=0 --group=0 --file "$out/$name.tar.gz" --directory "$work" "$name"

architecture=$(dpkg --print-architecture)
root="$work/deb"
install -D -m 755 "$work/$name/stoa" "$root/usr/bin/stoa"
install -D -m 644 ci/packages/stoa.service "$root/lib/systemd/system/stoa.service"
install -D -m 640 ci/packages/stoa.toml "$root/etc/stoa/stoa.toml"
install -D -m 644 LICENSE "$root/usr/share/doc/stoa/copyright"
install -m 644 "$work/$name/THIRD-PARTY-NOTICES" "$root/usr/share/doc/stoa"
install -D -m 755 -t "$root/DEBIAN" ci/packages/{postinst,prerm,postrm}
echo /etc/stoa/stoa.toml > "$root/DEBIAN/conffiles"
# dpkg-shlibdeps finds the library versions that this build needs. It expects to run in a source package.
install -D /dev/null "$work/debian/control"
# The distribution's libraries come first, because a separately installed compiler may have copies that belong to no package.
libraries=$(cd "$work" && dpkg-shlibdeps -l"/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)" -O "$root/usr/bin/stoa")
cat > "$root/DEBIAN/control" <<EOF
Package: stoa
Version: $version
Architecture: $architecture
Maintainer: The authors of Stoa <stoa@localhost>
Installed-Size: $(du --summarize --apparent-size -k "$root" | cut -f1)
Depends: ${libraries#shlibs:Depends=}, adduser, procps
Recommends: ca-certificates
Section: database
Description: distributed SQL engine for analytics
 Fast joins and aggregates over many rows that also change all the time, on one data directory or as a cluster.
EOF
dpkg-deb --root-owner-group -Zgzip --build "$root" "$out/stoa_${version}_$architecture.deb" >/dev/null

if [ -n "$wheel" ]; then cp "$wheel" "$out"; else maturin build --quiet --locked --profile dist --manifest-path python/Cargo.toml --out "$out"; fi
maturin sdist --manifest-path python/Cargo.toml --out "$out"

cd "$out"
sha256sum "$name.tar.gz" "stoa_${version}_$architecture.deb" "stoa-$version"-*.whl "stoa-$version.tar.gz" > SHA256SUMS
cat SHA256SUMS
