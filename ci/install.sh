# What the steps of .ci/run need: `install_STEP` runs before `step_STEP`, usually while the compiler works.

# Installs Debian's package $1 if that is possible. Further arguments go to apt-get.
install() {
    command -v apt-get >/dev/null || return
    local sudo=""
    if [ "$(id -u)" -ne 0 ]; then
        command -v sudo >/dev/null || return
        sudo="sudo -n"
    fi
    echo "installing $1"
    { $sudo apt-get update -qq && DEBIAN_FRONTEND=noninteractive $sudo apt-get install -qq -y "$@"; } >/dev/null || return
}

# Whether the program $1 is there, installing Debian's package $2 if it is not and that is possible.
have() {
    command -v "$1" >/dev/null || { install "$2" && command -v "$1" >/dev/null; }
}

# Whether Python can make virtual environments; Debian has that in a package of its own.
have_venv() {
    python3 -c 'import ensurepip, venv' 2>/dev/null || { install python3-venv && python3 -c 'import ensurepip, venv'; }
}

# Reports a check that cannot run here. With CI set, that is a failure.
skipped() {
    echo "SKIPPED: $1" | tee -a "$work/skipped"
    [ -z "${CI:-}" ]
}

# Reports that a check lacks data that no package registry has. That is never a failure.
unavailable() { CI="" skipped "could not download $1"; }

# Installs Python packages into the virtual environment $1.
pip_install() {
    [ -x "$1/bin/pip" ] || python3 -m venv "$1"
    "$1/bin/pip" install --quiet --disable-pip-version-check --no-compile "${@:2}"
}

# Unpacks Debian's package $1 among the tools, without starting its services.
unpack() {
    [ -d "$tools/$1" ] && return
    (cd "$work" && { apt-get download -qq "$1" || { apt-get update -qq && apt-get download -qq "$1"; }; } && dpkg-deb -x "$1"_*.deb "$tools/$1")
}

# Installs npm packages into the folder $1.
npm_install() {
    have npm npm && npm install --silent --no-audit --no-fund --prefix "$@"
}

# Whether librdkafka can be compiled.
have_kafka_tools() {
    have make make && have g++ g++ && have pkg-config pkg-config &&
        { pkg-config --exists openssl || install libssl-dev; } && { pkg-config --exists zlib || install zlib1g-dev; }
}

have_postgresql() { command -v initdb >/dev/null || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || install postgresql; }

# Installs packages of conda-forge into the folder $1.
conda_install() {
    micromamba create --quiet --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}"
}

drivers=(PyMySQL==1.2.4 cryptography adbc-driver-flightsql==1.13.0 adbc-driver-manager==1.13.0 pyarrow pandas==3.1.2)

install_format() { cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt; }
install_lints() { { cargo clippy --version >/dev/null 2>&1 || rustup component add clippy; } && have_kafka_tools; }
install_minimal_lints() { install_lints; }
install_python_lints() { pip_install "$tools/lints" ruff==0.17.9 mypy==2.5.0 pytest==9.2.0; }
install_js_lints() { npm_install "$tools/eslint" eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0; }
install_workflows() { [ -x "$tools/workflows/bin/actionlint" ] || conda_install "$tools/workflows" actionlint=1.7.12 shellcheck=0.11.0; }
install_generated() { have capnp capnproto; }
install_valgrind() { have valgrind valgrind; }
install_instructions() { install_valgrind; }
install_flight() { pip_install "$tools/main" "${drivers[@]}"; }
install_statements() { install_flight; }
install_console() { have chromium chromium && pip_install "$tools/main" playwright==1.66.1; }
install_dashboard() { unpack prometheus && install_flight; }
install_wheel() { pip_install "$tools/main" maturin==1.17.3; }
install_python() { pip_install "$tools/user" pytest==9.2.0 pandas polars pyarrow matplotlib; }
install_packages() { have dpkg-shlibdeps dpkg-dev && pip_install "$tools/main" maturin==1.17.3 PyYAML==6.0.5 "${drivers[@]}"; }
install_kubernetes() { have curl curl && pip_install "$tools/main" PyYAML==6.0.5 kubernetes-validate==1.37.0; }
install_plans() { pip_install "$tools/main" "${drivers[@]}" duckdb==1.4.4 duckdb-ext-tpcds; }
install_views() { pip_install "$tools/views" pytest==9.2.0 PyMySQL==1.2.4 cryptography duckdb==2.0.1; }

install_tests() {
    { have ip iproute2 && have unshare util-linux && have nsenter util-linux; } ||
        skipped "network partitions and full disks need ip, unshare and nsenter"
}

install_rust_full() { install_tests; }

install_deny() {
    command -v cargo-deny >/dev/null || [ -x "$tools/deny/bin/cargo-deny" ] || conda_install "$tools/deny" cargo-deny=0.19.0 ||
        cargo install --locked --root "$tools/deny" cargo-deny@0.19.0
}

have_seaweedfs() { [ -x "$tools/seaweedfs/bin/weed" ] || conda_install "$tools/seaweedfs" seaweedfs=4.18; }

install_archive() { have_seaweedfs && pip_install "$tools/archive" pytest==9.2.0 PyMySQL==1.2.4 cryptography boto3==1.45.15; }

install_mirror() {
    have_postgresql && have openssl openssl &&
        { [ -x "$tools/postgresql/bin/initdb" ] || conda_install "$tools/postgresql" postgresql=18.6; } &&
        pip_install "$tools/mirror" pytest==9.2.0 PyMySQL==1.2.4 cryptography 'psycopg[binary]==3.3.11'
}

install_lake() {
    have_seaweedfs && have javac default-jdk-headless && have mvn maven &&
        pip_install "$tools/lake" pytest==9.2.0 PyMySQL==1.2.4 cryptography boto3==1.45.15 pyarrow==27.0.0 'pyiceberg[sql-sqlite]==0.12.0' \
            pyiceberg-core==0.10.1 deltalake==1.8.0 fastavro==1.16.0 pyspark==4.1.4 &&
        PYTHONPATH=ci/pipelines/tests "$tools/lake/bin/python" -B ci/lake/tests/spark.py
}

install_pipelines() {
    have_kafka_tools && have openssl openssl && have_seaweedfs &&
        have javac default-jdk-headless && have mvn maven && have_postgresql &&
        pip_install "$tools/pipelines" pytest==9.2.0 PyMySQL==1.2.4 cryptography pyarrow boto3==1.45.15 'confluent-kafka[avro,schemaregistry]==2.16.2' &&
        "$tools/pipelines/bin/python" -B ci/pipelines/tests/apache_kafka.py &&
        "$tools/pipelines/bin/python" -B ci/pipelines/tests/debezium.py
}

install_soak() {
    have_kafka_tools && have_seaweedfs && have javac default-jdk-headless && have mvn maven && have_postgresql &&
        pip_install "$tools/soak" pytest==9.2.0 PyMySQL==1.2.4 cryptography boto3==1.45.15 confluent-kafka==2.16.2 'psycopg[binary]==3.3.11' &&
        "$tools/soak/bin/python" -B ci/pipelines/tests/apache_kafka.py
}

arm_target=aarch64-unknown-linux-gnu

install_arm() {
    # The recommended packages would register the emulator with the kernel.
    { command -v qemu-aarch64 >/dev/null || install qemu-user --no-install-recommends; } &&
        have aarch64-linux-gnu-gcc gcc-aarch64-linux-gnu &&
        { [ -e /usr/aarch64-linux-gnu/lib/libc.so ] || install libc6-dev-arm64-cross; } &&
        { [ -d "$(rustc --print sysroot)/lib/rustlib/$arm_target" ] || rustup target add "$arm_target"; }
}

install_arm_full() { install_arm; }

# dbt needs another version of a driver, so it has its own environment.
# dbt 1.12 downloads its parser from outside PyPI, and the mashumaro that 1.11 asks for cannot be imported on Python 3.14.
have_dbt() { pip_install "$tools/dbt" dbt-core==1.11.17 dbt-singlestore==1.10.1 && pip_install "$tools/dbt" --no-deps mashumaro==3.17; }

install_mysql() {
    have pkg-config pkg-config && have mariadb_config libmariadb-dev && unpack libmariadb-java &&
        pip_install "$tools/main" "${drivers[@]}" mysqlclient==2.3.2 mysql-connector-python==26.10.0 SQLAlchemy==2.1.11 \
            singlestoredb==1.20.4 sqlalchemy-singlestoredb==1.2.3 &&
        npm_install "$tools/js" mysql2@3.27.0 mariadb@3.5.6 &&
        have_dbt
}

java_tools() { PYTHONPATH=ci/pipelines/tests "$tools/java/bin/python" -B ci/mysql/java_tools.py "$@"; }

install_java_tools() { have javac default-jdk-headless && have mvn maven && pip_install "$tools/java" PyMySQL==1.2.4 && java_tools; }
install_transformations() { have_dbt && pip_install "$tools/sqlmesh" sqlmesh==0.236.4 PyMySQL==1.2.4 cryptography; }

install_orms() {
    pip_install "$tools/migration" PyMySQL==1.2.4 &&
        npm_install "$tools/orms" drizzle-orm@0.45.4 drizzle-kit@0.31.11 typeorm@1.1.4 sequelize@6.37.8 mysql2@3.27.0
}

install_differential() {
    have mariadb-install-db mariadb-server-core && have mariadb-dump mariadb-client && pip_install "$tools/migration" PyMySQL==1.2.4
}

install_oracles() {
    install_differential && have mariadb-tzinfo-to-sql mariadb-client && { [ -d /usr/share/zoneinfo ] || install tzdata; } &&
        have_postgresql &&
        { [ -x "$tools/mysql/bin/mysqld" ] || conda_install "$tools/mysql" mysql-server=9.6.0; } &&
        pip_install "$tools/oracles" pytest==9.2.0 'psycopg[binary]==3.3.11' duckdb==2.0.1 pytz "${drivers[@]}"
}

install_migration() {
    install_differential && have mydumper mydumper && have isql unixodbc &&
        { odbcinst -q -d 2>/dev/null | grep -q MariaDB || install odbc-mariadb; } &&
        have pkg-config pkg-config && have mariadb_config libmariadb-dev && unpack wordpress && unpack mediawiki && unpack roundcube-core &&
        pip_install "$tools/migration" mysqlclient==2.3.2 SQLAlchemy==2.1.11 Django==5.2.20 alembic==1.21.0 dlt==1.34.0 pyodbc==5.5.0
}

# Unpacks one of MySQL's sample databases, unless its files are there.
sample() {
    compgen -G "$tools/samples/$1*.sql" >/dev/null && return
    mkdir -p "$tools/samples" && curl -fsSL "https://downloads.mysql.com/docs/$1-db.tar.gz" | tar -xz --strip-components=1 -C "$tools/samples"
}

install_migration_full() { install_migration && pip_install "$tools/migration" pytest==9.2.0 greenlet; }
