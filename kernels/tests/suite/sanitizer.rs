//! Proves that a build with AddressSanitizer detects an over-read inside a kernel.

use std::process::Command;

#[test]
fn an_over_read_in_a_kernel_is_detected() {
    if std::env::var_os("OVER_READ").is_some() {
        let words = vec![u64::MAX; 4];
        // SAFETY: deliberately unsound. The slice is one word too long, and the sanitizer ends this child process when it is read.
        let too_long = unsafe { std::slice::from_raw_parts(std::hint::black_box(words.as_ptr()), 5) };
        std::hint::black_box(stoa_kernels::mask::popcount(too_long));
        return;
    }
    let child = Command::new(std::env::current_exe().unwrap()).arg("sanitizer::").env("OVER_READ", "1").output().unwrap();
    let report = String::from_utf8_lossy(&child.stderr);
    assert!(!child.status.success() && report.contains("heap-buffer-overflow"), "{report}");
}
