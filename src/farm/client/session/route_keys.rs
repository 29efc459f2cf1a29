//! The files of the client certificates that routes bring: their names, and when they are deleted.

use crate::certificates::{Certificates, Private};

/// The name of the pair that a request brought for one of its daemons.
pub(super) fn name(request: u32, daemon: usize) -> String {
    format!("route-{request}-{daemon}")
}

/// Which requests of a lease may still have files.
#[derive(Debug, Default)]
pub(super) struct RouteKeys {
    oldest: u32,
    in_use: u32,
}

impl RouteKeys {
    /// Records that the builder now uses the pairs of this request, and deletes older ones. The pairs that it has just
    /// replaced stay until the next call, because a buildx that is starting may not have read them yet.
    pub(super) fn advance(&mut self, request: u32, daemons: usize, private: &Private) {
        for old in self.oldest..self.in_use {
            for daemon in 0..daemons {
                Certificates::remove_pair(&name(old, daemon), private);
            }
        }
        (self.oldest, self.in_use) = (self.in_use, request);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_pairs_in_use_and_those_that_they_replaced_are_kept() {
        let private = Private::new().unwrap();
        let shared = Certificates::authority_only("-----BEGIN CERTIFICATE-----", &private).unwrap();
        let write = |request, daemon| {
            shared.with_pair(("cert".into(), "key".into()), &name(request, daemon), &private).unwrap().paths
        };
        let (mut keys, mut written) = (RouteKeys::default(), Vec::new());
        for request in 1..=5 {
            written.extend([0, 1].map(|daemon| (request, write(request, daemon))));
            // The third request fails after its answer.
            if request != 3 {
                keys.advance(request, 2, &private);
            }
        }
        for (request, paths) in written {
            assert_eq!([paths.cert.exists(), paths.key.exists()], [request >= 4; 2], "{request}");
        }
        assert!(shared.paths.ca.exists());
    }
}
