//! Kernels at every level that the CPU has, in rows per second: `cargo bench -p stoa-bench --bench kernels`.
#![allow(missing_docs)]

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use std::hint::black_box;
use stoa_kernels::Isa;
use stoa_kernels::bitpack::BLOCK;

fn cases(criterion: &mut Criterion) {
    stoa_kernel_cases::visit(&mut |name, body| {
        let mut group = criterion.benchmark_group(name);
        group.throughput(Throughput::Elements(BLOCK as u64));
        for isa in Isa::available() {
            group.bench_function(isa.name(), |bencher| bencher.iter(|| body(black_box(isa))));
        }
    });
}

criterion_group!(kernels, cases);
criterion_main!(kernels);
