"""Prints the license and notice files of the crates in a packaged binary, including those of the C libraries that they bundle."""

import json
import subprocess
from pathlib import Path

PREFIXES = ("LICENSE", "LICENCE", "COPYING", "NOTICE")


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked", "--features", "stoa/kafka-vendored"], text=True)


def main() -> None:
    # OpenSSL comes from a build dependency.
    tree = cargo("tree", "--package", "stoa", "--edges", "normal,build", "--prefix", "none")
    used = {" ".join(line.split()[:2]) for line in tree.splitlines()}
    host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
    users: dict[str, list[str]] = {}
    for package in json.loads(cargo("metadata", "--format-version", "1", "--filter-platform", host))["packages"]:
        name, root = f"{package['name']} v{package['version']}", Path(package["manifest_path"]).parent
        if package["source"] is None or name not in used:
            continue
        files = sorted(path for path in root.rglob("*") if path.name.upper().startswith(PREFIXES) and path.is_file())
        for path in files:
            users.setdefault(path.read_text(errors="replace").strip(), []).append(f"{name}: {path.relative_to(root)}")
        if not files:
            users.setdefault(f"License: {package['license']}", []).append(name)
    print("Stoa is built with the following software.")
    for text, names in users.items():
        print("", "=" * 80, *names, "", text, sep="\n")


if __name__ == "__main__":
    main()
