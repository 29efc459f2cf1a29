//! Joins writers that block, such as age and zstd, to a destination that is awaited.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};

/// Holds what was written until it is taken. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Spill(Arc<Mutex<Vec<u8>>>);

impl Spill {
    pub(crate) fn take(&self) -> Vec<u8> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Write for Spill {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
