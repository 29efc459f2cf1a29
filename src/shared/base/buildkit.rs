//! What the farm and its clients must read alike in a build: which vertices count as steps, and the options by which a
//! deploy names itself to the history. IO: none.
//!
//! A client and the farm may be of different releases, so the options' names are a protocol.

/// The frontend option with the app that is deployed.
pub const DEPLOY_APP: &str = "deploy:app";
/// The frontend option with the build's number in that app.
pub const DEPLOY_NUMBER: &str = "deploy:number";
/// The frontend option with who or what has started the deploy.
pub const DEPLOY_BY: &str = "deploy:by";

/// Prefixes of vertices that move cache to or from another place.
const TRANSFERS: [&str; 3] = ["importing cache", "exporting cache", "preparing layers for inline cache"];

/// Prefixes of exports, and of sources such as a frontend's image.
const OTHERS: [&str; 6] = ["exporting ", "resolve image config", "docker-image://", "local://", "[auth]", "[context "];

/// How a vertex counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Work that a cache can save.
    Step,
    /// Work that a cache costs.
    CacheTransfer,
    /// An internal vertex, a source such as a base image, an export, or the merge of `COPY --link`.
    Other,
}

impl Kind {
    /// The kind of the vertex that BuildKit calls so.
    pub fn of(name: &str, has_inputs: bool) -> Self {
        let (place, command) = name.strip_prefix('[').and_then(|rest| rest.split_once("] ")).unwrap_or(("", name));
        let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        let is_internal = place.split_whitespace().next_back() == Some("internal");
        // The download of `ADD` has the name of its step, and is never reported as cached.
        let is_source = command.starts_with("FROM ") || (command.starts_with("ADD ") && !has_inputs);
        if begins(&TRANSFERS) {
            Self::CacheTransfer
        } else if begins(&OTHERS) || is_internal || is_source || command.starts_with("LINK ") {
            Self::Other
        } else {
            Self::Step
        }
    }
}
