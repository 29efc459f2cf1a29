//! The memory that the long heads of a listener's requests take together.
//!
//! A connection keeps the buffer that its longest head has needed. So it holds that much of the budget until it closes.

use std::io;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Most bytes of an ordinary head: tokens of CI providers have up to 4 KiB. So much is free of the budget.
const ORDINARY: usize = 16 * 1024;

/// The limits of a listener's heads. Clones share one budget.
#[derive(Clone, Debug)]
pub(super) struct Heads {
    /// Most bytes of one.
    pub(super) longest: usize,
    /// A permit for each byte.
    budget: Arc<Semaphore>,
}

impl Heads {
    pub(super) fn ordinary() -> Self {
        Self::new(ORDINARY, 0)
    }

    pub(super) fn new(longest: usize, together: usize) -> Self {
        Self { longest: longest.max(ORDINARY), budget: Arc::new(Semaphore::new(together)) }
    }

    pub(super) fn share(&self) -> Share {
        Share { heads: self.clone(), held: None }
    }
}

/// What one connection holds of the budget.
pub(super) struct Share {
    heads: Heads,
    held: Option<OwnedSemaphorePermit>,
}

impl Share {
    /// Lets a head go on that has so many bytes already, unless the budget is spent.
    pub(super) fn cover(&mut self, bytes: usize) -> io::Result<()> {
        let held = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let lacking = bytes.min(self.heads.longest).saturating_sub(ORDINARY + held);
        if lacking == 0 {
            return Ok(());
        }
        let more = Arc::clone(&self.heads.budget).try_acquire_many_owned(lacking.try_into().unwrap_or(u32::MAX));
        let more = more.map_err(|_| io::Error::other("too many requests with long heads at once"))?;
        match &mut self.held {
            Some(held) => held.merge(more),
            None => self.held = Some(more),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_heads_share_the_budget_and_ordinary_ones_need_none() {
        let heads = Heads::new(ORDINARY + 100, 150);
        let (mut first, mut second) = (heads.share(), heads.share());
        for bytes in [ORDINARY + 40, ORDINARY + 100, ORDINARY + 999, 1] {
            first.cover(bytes).unwrap();
        }
        second.cover(ORDINARY + 50).unwrap();
        assert!(second.cover(ORDINARY + 51).is_err());
        heads.share().cover(ORDINARY).unwrap();
        drop(first);
        second.cover(ORDINARY + 100).unwrap();
    }
}
