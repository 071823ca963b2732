# Settings that ci/quick and .ci/run share. None of them changes what Cargo compiles.

export CARGO_TERM_COLOR="${CARGO_TERM_COLOR:-never}" CARGO_NET_RETRY="${CARGO_NET_RETRY:-5}"
# Property tests draw the same cases in every run; another seed draws others.
export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-1}"
# Cluster tests spend much of their time waiting for elections and heartbeats.
export RUST_TEST_THREADS="${RUST_TEST_THREADS:-$((2 * $(nproc)))}"
export DO_NOT_TRACK=1

host=$(rustc --print host-tuple)

# Clippy links nothing, so an empty override replaces the build script that compiles librdkafka.
clippy() { cargo clippy --config "target.$host.rdkafka.rustc-link-lib=[]" --all-targets --locked "$@" -- -D warnings; }
