//! Messages for people. Unlike `println!` and `eprintln!`, these macros do not panic when the reader has closed the pipe.

/// Writes a line to standard output, and ignores a failure.
#[macro_export]
#[doc(hidden)]
macro_rules! outln {
    ($($format:tt)*) => {
        drop(std::io::Write::write_fmt(&mut std::io::stdout(), format_args!("{}\n", format_args!($($format)*))))
    };
}

/// Writes a line to standard error, and ignores a failure.
#[macro_export]
#[doc(hidden)]
macro_rules! errln {
    ($($format:tt)*) => {
        drop(std::io::Write::write_fmt(&mut std::io::stderr(), format_args!("{}\n", format_args!($($format)*))))
    };
}
