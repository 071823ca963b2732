"""Answers questions about the crates of the workspace.

    python3 ci/crates.py owners           prints the crates that contain the paths on standard input
    python3 ci/crates.py check-features   fails if testing one crate needs a build that `cargo test --workspace` lacks
"""

import argparse
import json
import subprocess
import sys
from pathlib import Path


def crates() -> dict[Path, str]:
    """The name of the crate in each folder."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"]))
    return {Path(package["manifest_path"]).parent.relative_to(metadata["workspace_root"]): package["name"] for package in metadata["packages"]}


def owners(paths: list[str]) -> set[str]:
    """The innermost crate of each path. The workspace's manifest and lock file belong to all crates."""
    folders = crates()
    if {"Cargo.toml", "Cargo.lock"} & set(paths):
        return set(folders.values())
    innermost = (next((folders[folder] for folder in Path(path).parents if folder in folders), None) for path in paths)
    return {name for name in innermost if name}


def artifacts(*selection: str) -> dict[str, tuple[str, list[str]]]:
    """The package and features of each file that the selected tests need, in build order."""
    output = subprocess.check_output(["cargo", "test", "--quiet", "--locked", "--no-run", "--message-format=json", *selection])
    messages = map(json.loads, output.splitlines())
    return {m["filenames"][0]: (m["package_id"], m["features"]) for m in messages if m["reason"] == "compiler-artifact"}


def check_features() -> None:
    shared = artifacts("--workspace")
    for crate in crates().values():
        for file, (package, features) in artifacts("--package", crate).items():
            if file not in shared:
                wanted = sorted({feature for other, enabled in shared.values() if other == package for feature in enabled})
                sys.exit(
                    f"error: `cargo test -p {crate}` builds {package} again, with the features {features} instead of {wanted}: "
                    "see docs/development/testing.md#one-build"
                )
    print("the tests of every crate reuse the workspace build")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["owners", "check-features"])
    if parser.parse_args().command == "owners":
        print(*sorted(owners(sys.stdin.read().splitlines())))
    else:
        check_features()


if __name__ == "__main__":
    main()
