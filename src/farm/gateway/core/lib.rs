//! What the gateway decides about bytes. It needs no other member, so that a fuzzer builds it in seconds.
//!
//! In: received bytes, and the kernel's answers. Out: names, sources, and the next system call. IO: none.
//!
//! | | |
//! |---|---|
//! | [`proxy`] | the PROXY header before a ClientHello |
//! | [`sni`] | the server name in a ClientHello, and the end of a handshake |
//! | [`half`] | one direction of a stream |

pub mod half;
pub mod proxy;
pub mod sni;
