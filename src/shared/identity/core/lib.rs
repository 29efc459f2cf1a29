//! Verifies the tokens of OpenID Connect.
//!
//! In: a token, its issuer's keys and the time. Out: its claims, or a [`TokenRefusal`]. IO: none.
//!
//! | | |
//! |---|---|
//! | [`token`], [`claims`] | a token's parts, before anything is verified |
//! | [`url`], [`discovery`], [`authorities`] | where an issuer's keys are, and who vouches for that server |
//! | [`keys`], [`verify()`] | its signature and standard claims |

pub mod authorities;
pub mod claims;
pub mod discovery;
pub mod keys;
mod refusal;
mod signature;
pub mod token;
pub mod url;
mod verify;

pub use refusal::TokenRefusal;
pub use verify::{LEEWAY, verify};
