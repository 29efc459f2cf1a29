//! A bound on what a tar reader takes in between two files. Pure.
//!
//! The tar library keeps long names and attributes in memory, whatever size their header claims, and does so before
//! its caller sees the entry. So the bound is on the stream below it.

use std::cell::Cell;
use std::io::{self, Read};

/// How much the stream of one archive may still give.
#[derive(Debug)]
pub struct Allowance {
    longest: u64,
    left: Cell<u64>,
}

impl Allowance {
    /// For an archive with at most `longest` bytes of headers and padding before each file.
    pub fn new(longest: u64) -> Self {
        Self { longest, left: Cell::new(longest) }
    }

    /// The stream to give to the tar reader. It fails once the allowance is used up.
    pub fn meter<R: Read>(&self, inner: R) -> Metered<'_, R> {
        Metered { inner, allowance: self }
    }

    /// Allows the content of the entry that was just read, and the headers of the next.
    /// The size that a sparse entry claims is not in the stream, so pass 0 for one.
    pub fn renew(&self, content: u64) {
        self.left.set(content.saturating_add(self.longest));
    }
}

/// A stream under an [`Allowance`].
#[derive(Debug)]
pub struct Metered<'a, R> {
    inner: R,
    allowance: &'a Allowance,
}

impl<R> Metered<'_, R> {
    /// The rest of the stream, without a bound.
    pub fn into_inner(self) -> R {
        self.inner
    }
}

impl<R: Read> Read for Metered<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let Allowance { longest, left } = self.allowance;
        let too_long = || {
            io::Error::other(format!(
                "a header is too long: expected at most {longest} bytes of headers and padding in a row"
            ))
        };
        left.set(left.get().checked_sub(count as u64).ok_or_else(too_long)?);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_allows_its_content_and_the_next_headers_and_nothing_is_saved_up() {
        let allowance = Allowance::new(4);
        let mut stream = allowance.meter(io::repeat(0));
        stream.read_exact(&mut [0; 1]).unwrap();
        allowance.renew(10);
        stream.read_exact(&mut [0; 14]).unwrap();
        assert!(stream.read_exact(&mut [0; 1]).unwrap_err().to_string().contains("at most 4 bytes"));
    }
}
