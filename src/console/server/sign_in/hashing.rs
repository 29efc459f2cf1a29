//! Argon2id with OWASP's parameters, which are the crate's defaults: 19 MiB, two passes and one lane.

use std::sync::Arc;

use argon2::{Argon2, PasswordHasher as _, PasswordVerifier};
use bko_api::{Outcome, Problem, Reason};
use bko_api_core::valid::{self, Secret};
use tokio::sync::Semaphore;

use super::keys::random;

const AT_ONCE: usize = 2;
const WAITING: usize = 16;

/// Hashes a few passwords at once, off the async threads.
pub(crate) struct Hasher {
    places: Semaphore,
    running: Arc<Semaphore>,
}

impl Hasher {
    pub(super) fn new() -> Self {
        Self { places: Semaphore::new(AT_ONCE + WAITING), running: Arc::new(Semaphore::new(AT_ONCE)) }
    }

    /// What is stored of a new password.
    pub(crate) async fn hash(&self, password: &Secret) -> Outcome<String> {
        valid::password(password)?;
        let (password, salt) = (password.0.clone(), random()?);
        let hashed = self.run(move || hash(&password, &salt)).await?;
        hashed.ok_or_else(|| Problem::new(Reason::Failed, "cannot hash the password"))
    }

    /// Whether the password is the stored one. It takes as long if none is stored, so its time tells nothing.
    pub(super) async fn verify(&self, password: &str, stored: Option<String>) -> Outcome<bool> {
        let password = password.to_owned();
        self.run(move || match stored {
            Some(stored) => {
                PasswordVerifier::<str>::verify_password(&Argon2::default(), password.as_bytes(), &stored).is_ok()
            }
            None => {
                std::hint::black_box(hash(&password, &[0; 16]));
                false
            }
        })
        .await
    }

    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Outcome<T> {
        let busy =
            || Problem::new(Reason::TooMany, "the console is busy checking other passwords").hint("try again shortly");
        let _place = self.places.try_acquire().map_err(|_| busy())?;
        let turn = self.running.clone().acquire_owned().await.map_err(|_| busy())?;
        // The turn goes with the work, which runs on when its client hangs up.
        let done = tokio::task::spawn_blocking(move || (work(), turn).0).await;
        done.map_err(|_| Problem::new(Reason::Failed, "cannot hash the password"))
    }
}

/// The hash that a console stores of this password.
///
/// # Errors
/// When the password is too short or too long.
pub async fn hash_password(password: &str) -> Outcome<String> {
    Hasher::new().hash(&Secret(password.into())).await
}

fn hash(password: &str, salt: &[u8; 16]) -> Option<String> {
    Argon2::default().hash_password_with_salt(password.as_bytes(), salt).ok().map(|hash| hash.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_password_is_salted_and_fits_only_its_own_hash() {
        let (hasher, password) = (Hasher::new(), "correct horse");
        let stored = hasher.hash(&Secret(password.into())).await.unwrap();
        assert!(stored.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{stored}");
        assert_ne!(hasher.hash(&Secret(password.into())).await.unwrap(), stored);
        assert_eq!(hasher.verify(password, Some(stored.clone())).await, Ok(true));
        assert_eq!(hasher.verify("correct horsE", Some(stored)).await, Ok(false));
        assert_eq!(hasher.verify(password, None).await, Ok(false));
        assert_eq!(hasher.hash(&Secret("eleven long".into())).await.unwrap_err().reason, Reason::Invalid);
    }

    #[tokio::test]
    async fn beyond_the_queue_a_check_is_refused_at_once() {
        let hasher = Hasher::new();
        let _turns = hasher.running.acquire_many(u32::try_from(AT_ONCE).unwrap()).await.unwrap();
        let mut waiting: Vec<_> = (0..AT_ONCE + WAITING).map(|_| Box::pin(hasher.run(|| ()))).collect();
        for check in &mut waiting {
            assert!(futures::poll!(check).is_pending());
        }
        assert_eq!(hasher.run(|| ()).await.unwrap_err().reason, Reason::TooMany);
    }
}
