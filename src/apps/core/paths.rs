//! The paths of an app: prefixes of a host that lead to another process or port than the rest of it. Pure.
//!
//! A path is a rule of its host's route, so it has no hosts, access or certificate of its own.

use std::collections::BTreeMap;

use crate::api::{PathRoute, Process, Protocol};

/// The most paths of one app. Each is a rule for every domain of its host, and all rules must fit into one Ingress.
pub const MOST: usize = 32;
/// The most segments of a path. The edge has a middleware that strips each number of them.
pub const MOST_SEGMENTS: usize = 8;
/// The rule of a path stays shorter than the priority of any side route.
const LONGEST: usize = 100;
/// Where the platform answers on an app's hosts: the sign-in, and the challenges of ACME.
const RESERVED: [&str; 2] = ["/.shpyrd", "/.well-known/acme-challenge"];

/// A path with the process that it leads to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Declared<'a> {
    pub(crate) process_name: &'a str,
    pub(crate) process: &'a Process,
    pub(crate) route: &'a PathRoute,
}

impl Declared<'_> {
    pub(crate) fn port(&self) -> Option<i32> {
        self.route.port.or(self.process.port)
    }

    pub(crate) fn protocol(&self) -> Protocol {
        let of_process = self.process.protocol.filter(|_| self.port() == self.process.port);
        self.route.protocol.or(of_process).unwrap_or_default()
    }

    /// The number of segments that are removed before the process gets a request.
    pub(crate) fn stripped_segments(&self) -> Option<usize> {
        self.route.strip.then(|| self.route.path.matches('/').count())
    }
}

/// The paths of these processes as they are written, valid or not.
pub(crate) fn declared(processes: &BTreeMap<String, Process>) -> impl Iterator<Item = Declared<'_>> {
    processes.iter().flat_map(|(process_name, process)| {
        process.paths.iter().map(move |route| Declared { process_name, process, route })
    })
}

/// Whether `path` is `prefix`, or lies below it.
pub fn is_within(path: &str, prefix: &str) -> bool {
    path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Checks a prefix. Only characters that a URL never encodes are allowed, so a path means the same to every router,
/// and is text in every rule.
///
/// # Errors
/// What is wrong with it.
pub fn check(path: &str) -> Result<(), String> {
    let is_segment = |segment: &str| {
        !["", ".", ".."].contains(&segment)
            && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
    };
    if path == "/" {
        return Err("/ is the whole host, which leads to web, or to the process that has the site".into());
    }
    if !path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_segment)) {
        return Err(
            "expected a prefix such as /api/v1, with segments of letters, digits and -._~ and no / at its end".into()
        );
    }
    if path.len() > LONGEST || path.matches('/').count() > MOST_SEGMENTS {
        return Err(format!("expected at most {LONGEST} characters and {MOST_SEGMENTS} segments"));
    }
    match RESERVED.into_iter().find(|reserved| is_within(path, reserved)) {
        Some(reserved) => Err(format!("the platform answers requests for {reserved}: choose another path")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_plain_segments_outside_those_of_the_platform() {
        for path in ["/api", "/_next/a.b~c-D1", "/.well-known", "/.well-known/matrix", "/.shpyrd-docs"] {
            assert_eq!(check(path), Ok(()), "{path}");
        }
        let (long, deep) = (format!("/{}", "a".repeat(LONGEST)), "/a".repeat(MOST_SEGMENTS + 1));
        let malformed = ["", "/", "api", "/api/", "//api", "/a/../b", "/a/.", "/a%2Fb", "/a b", "/a*", "/é", "/a\n"];
        let others = ["/a`) || Host(`b", "/a\")", "/.shpyrd", "/.shpyrd/callback", "/.well-known/acme-challenge/a"];
        for path in malformed.into_iter().chain(others).chain([long.as_str(), deep.as_str()]) {
            assert!(check(path).is_err(), "{path}");
        }
    }
}
