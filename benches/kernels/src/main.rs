//! Runs each case under Callgrind for `benches/instructions.py`, and prints its name.

use std::hint::black_box;

use stoa_kernels::Isa;

/// Callgrind counts only inside this function, and writes one profile per call.
#[inline(never)]
fn counted(body: &mut dyn FnMut(Isa), isa: Isa) {
    body(isa);
    // Prevents a tail call.
    black_box(isa);
}

fn main() {
    let isa = stoa_kernels::isa::isa();
    println!("{}", isa.name());
    stoa_kernel_cases::visit(&mut |name, body| {
        // The first call may initialize tables.
        body(isa);
        counted(black_box(body), isa);
        println!("{name}");
    });
}
