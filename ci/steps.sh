# The steps of .ci/run and ci/full other than `tests`. Most use the programs of `build`; `python` and `packages` also use the result of `wheel`.

# The last release, from which the step `upgrade` starts.
release=e199dac3

# The files that match the patterns, including uncommitted ones, except those in ci/unchecked.txt.
checked() {
    git ls-files --cached --others --exclude-standard -- "$@" | grep -vxFf ci/unchecked.txt
}

step_format() { cargo fmt --all --check; }
step_generated() { cargo test --quiet --locked --package xtask --no-run && "$target/debug/xtask" generate --check; }
step_instructions() { python3 benches/instructions.py; }
step_features() { python3 ci/crates.py check-features; }

step_build() {
    cargo test --workspace --no-run --locked
    # Steps that build with other features replace Cargo's binary.
    stoa="$work/stoa"
    cp "$target/debug/stoa" "$stoa"
}

step_rust_full() {
    cargo test --workspace --exclude stoa --locked --no-fail-fast -- --include-ignored
    cargo test --package stoa --locked --doc
    STOA_REQUIRE_ALL_TESTS=1 cargo test --package stoa --locked --lib --test suite -- --include-ignored
}

step_sql_full() { cargo test --package stoa --locked --test sqllogictest -- --include-ignored; }

step_lints() { clippy --workspace --features stoa/kafka; }
# The engine alone, without clusters.
step_minimal_lints() { cargo clippy --package stoa --no-default-features --locked -- -D warnings; }

step_deny() (
    PATH="$PATH:$tools/deny/bin"
    cargo deny --locked check bans licenses sources
    if timeout 120 cargo deny fetch db; then cargo deny --locked check advisories; else unavailable "the advisory database"; fi
)

# Arrow validates the arguments of its unchecked constructors.
step_validate() { cargo test --locked --package stoa --features stoa-features/force-validate --test sqllogictest; }

step_sanitizer() (
    # Leaks are not errors: types and thread pools live as long as the process.
    export RUSTC_WORKSPACE_WRAPPER="$PWD/ci/sanitize" ASAN_OPTIONS=detect_leaks=0
    cargo test --locked --no-fail-fast --tests --package=stoa-{kernels,packing,scheduler,columnstore,functions,files,exec,rpc} | tee "$work/sanitizer.log"
    grep -q 'an_over_read_in_a_kernel_is_detected ... ok' "$work/sanitizer.log"
)

# AddressSanitizer does not see gathers and masked loads. Valgrind does, up to AVX2.
step_valgrind() {
    cargo test --locked --package stoa-kernels --config "target.$host.runner='valgrind --quiet --error-exitcode=1 --partial-loads-ok=no'"
}

step_upgrade() {
    local old="${RELEASED_STOA:-$tools/$release/target/debug/stoa}"
    if [ -z "${RELEASED_STOA:-}" ] && [ ! -x "$old" ]; then
        mkdir -p "$tools/$release"
        git archive "$release" | tar --extract --directory "$tools/$release"
        (cd "$tools/$release" && CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 cargo build --locked --target-dir target)
    fi
    python3 ci/rolling_upgrade.py --old "$old" --stoa "$stoa"
}

step_python_lints() (
    PATH="$tools/lints/bin:$PATH"
    checked '*.py' ':!python' | xargs ruff check --isolated --no-cache --config 'src = ["benches"]' --target-version "py$(tr -d . <.python-version)" \
        --select B,E,F,I,UP,RUF100 --line-length 150
    checked '*.py' ':!python' ':!*/tests/*' | xargs mypy --strict --ignore-missing-imports --cache-dir /dev/null
    cd python
    ruff check --no-cache .
    mypy --cache-dir /dev/null stoa examples
)

step_js_lints() {
    checked '*.js' '*.mjs' '*.cjs' | NODE_PATH="$tools/eslint/node_modules" xargs "$tools/eslint/node_modules/.bin/eslint" --config ci/eslint.config.cjs
}

step_workflows() (
    PATH="$tools/workflows/bin:$PATH"
    actionlint
    shellcheck ci/runner.sh ci/packages/{*.sh,postinst,prerm,postrm,container/stoa-container}
)

# `cargo test` for aarch64, under emulation.
arm_test() { cargo test --config ci/arm.toml --profile emulated --target-dir "$target/arm" --locked "$@"; }

step_arm() { arm_test --package stoa-kernels --tests; }

step_arm_full() {
    step_arm
    arm_test --package stoa-columnstore --test storage -- --include-ignored portable:: golden:: unreadable:: encoding::
}

step_wheel() {
    rm -rf "$tools/wheels"
    "$tools/main/bin/maturin" build --manifest-path python/Cargo.toml --profile dev --features after-tests --out "$tools/wheels"
}

step_mysql() {
    PATH="$PATH:$tools/dbt/bin" CLASSPATH="$tools/libmariadb-java/usr/share/java/mariadb-java-client.jar" NODE_PATH="$tools/js/node_modules" \
        "$python" ci/clients.py --stoa "$stoa"
}

step_differential() { "$tools/migration/bin/python" ci/mysql/differential.py "$stoa"; }
step_migration() { "$tools/migration/bin/python" ci/mysql/run.py --stoa "$stoa" --tools "$tools" "$@"; }

step_java_tools() { java_tools "$stoa"; }
step_transformations() { PATH="$PATH:$tools/dbt/bin" "$tools/sqlmesh/bin/python" -B ci/mysql/transformations.py "$stoa"; }

step_migration_full() {
    if sample sakila && sample world; then step_migration --full; else unavailable "MySQL's sample databases" && step_migration; fi
}

step_orms() { NODE_PATH="$tools/orms/node_modules" "$tools/migration/bin/python" ci/mysql/check_orms.py --stoa "$stoa"; }
step_kubernetes() { "$python" ci/packages/manifests.py --stoa "$stoa"; }
step_manual() { python3 ci/manual.py --stoa "$stoa"; }
step_flight() { "$python" ci/flight.py --stoa "$stoa"; }
step_statements() { "$python" ci/statements.py --stoa "$stoa"; }
step_console() { "$python" ci/console.py --stoa "$stoa"; }
step_dashboard() { "$python" ci/dashboard.py --stoa "$stoa" --prometheus "$tools/prometheus/usr/bin/prometheus"; }

# Builds $work/stoa-kafka.
build_with_kafka() {
    # Selecting a test of the workspace gives libraries the features that they have in `build`, so they are not compiled again.
    cargo test --workspace --features stoa/kafka --no-run --locked --test sqllogictest
    cp "$target/debug/stoa" "$work/stoa-kafka"
}

step_pipelines() (
    export WEED="$tools/seaweedfs/bin/weed" PYTHONDONTWRITEBYTECODE=1
    build_with_kafka
    # The backup tests that do not edit the files of a backup. Cargo also puts the binary of `build` back.
    "$tools/pipelines/bin/python" ci/pipelines/tests/seaweed.py cargo test --workspace --locked --test suite -- --include-ignored \
        backup::a_backup_is_one_state backup::another_cluster backups::an_older_backup s3::backups_in s3::large_segments
    STOA="$work/stoa-kafka" "$tools/pipelines/bin/pytest" --quiet -p no:cacheprovider --basetemp "$work/pipelines" ci/pipelines/tests
)

step_archive() {
    STOA="$stoa" WEED="$tools/seaweedfs/bin/weed" PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=ci/pipelines/tests \
        "$tools/archive/bin/pytest" --quiet -p no:cacheprovider --basetemp "$work/archive" ci/archive/tests
}

step_mirror() {
    STOA="$stoa" NEWEST_POSTGRESQL="$tools/postgresql/bin" PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=ci/pipelines/tests \
        "$tools/mirror/bin/pytest" --quiet -p no:cacheprovider --basetemp "$work/mirror" ci/mirror/tests
}

step_lake() {
    STOA="$stoa" WEED="$tools/seaweedfs/bin/weed" PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=ci/pipelines/tests \
        "$tools/lake/bin/pytest" --quiet -p no:cacheprovider --basetemp "$work/lake" ci/lake/tests
}

# One round of faults, at a load that a debug build can bear.
step_soak() {
    build_with_kafka
    ci/soak/run --stoa "$work/stoa-kafka" --minutes 3 --seed 1 --rate 0.2 --patience 2
}

step_views() {
    STOA="$stoa" PYTHONDONTWRITEBYTECODE=1 "$tools/views/bin/pytest" --quiet -p no:cacheprovider --basetemp "$work/views" ci/views/tests
}

step_oracles() {
    STOA="$stoa" MYSQLD="$tools/mysql/bin/mysqld" PYTHONDONTWRITEBYTECODE=1 \
        "$tools/oracles/bin/pytest" --quiet -p no:cacheprovider --basetemp "$work/oracles" ci/oracles/tests
}

step_python() {
    pip_install "$tools/user" --force-reinstall "$tools"/wheels/*.whl
    "$tools/user/bin/pytest" --quiet -p no:cacheprovider python/tests
    (cd "$work" && MPLBACKEND=agg "$tools/user/bin/python" "$OLDPWD/python/examples/weather.py")
}

step_packages() {
    PATH="$tools/main/bin:$PATH" ci/packages/build.sh "$work/packages" "$stoa" "$tools"/wheels/*.whl
    # The files of a source distribution are older than what was compiled of them: only one that lacks a file is compiled again, and fails.
    CARGO_TARGET_DIR="$target" MATURIN_PEP517_ARGS="--profile dev --features after-tests" ci/packages/check.sh --scale 0.01 "$work/packages"
    "$python" ci/packages/containers.py --stoa "$stoa"
}

step_plans() {
    mkdir "$work/plans"
    "$python" benches/plans.py --work "$work/plans" --stoa "$stoa"
}
