//! What a builder's own messages say of a build that failed: whether its steps
//! had begun, and whether the daemon went away. Pure; no IO.

/// What the output has shown so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The start of an incomplete line.
    pub(super) partial: Vec<u8>,
    /// A step of the Dockerfile was begun, or found in the cache.
    pub began: bool,
    /// The connection failed.
    pub lost: bool,
    /// Something took too long: before the first step, most likely the connection.
    pub late: bool,
    /// The builder's final error, if we have a hint for it.
    pub trouble: Option<Trouble>,
}

/// A complaint of stock builders whose words do not say how to mend it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The daemon does not know who signed the certificate of a registry.
    Distrusted,
    /// A registry has no TLS.
    NoTls,
    /// The Dockerfile has no such stage.
    NoStage,
    /// The daemon has asked at this port of its own loopback, which is not the host's.
    Loopback(u16),
}

impl Trouble {
    /// The last line of a builder, which begins with `ERROR:` or `error:`; a
    /// step that prints the same does not.
    fn of(line: &str) -> Option<Self> {
        let said = line.strip_prefix("ERROR: ").or_else(|| line.strip_prefix("error: "))?;
        [
            ("x509: certificate signed by unknown authority", Self::Distrusted),
            ("server gave HTTP response to HTTPS client", Self::NoTls),
            ("target stage \"", Self::NoStage),
        ]
        .into_iter()
        .find_map(|(words, trouble)| said.contains(words).then_some(trouble))
        .or_else(|| Self::loopback(said))
    }

    /// A refused request, as to a registry. A builder that cannot dial its daemon names no URL.
    fn loopback(said: &str) -> Option<Self> {
        let (request, dialled) = said.rsplit_once("dial tcp ")?;
        let port = ["127.0.0.1:", "[::1]:"].iter().find_map(|host| dialled.strip_prefix(host))?;
        let (port, _) = port.split_once(": connect: connection refused")?;
        request.contains("\"http").then_some(Self::Loopback(port.parse().ok()?))
    }

    /// The hint, with the words to type where the error names them.
    pub fn advice(self) -> String {
        match self {
            Self::Loopback(port) => self.hint().replace("PORT", &port.to_string()),
            _ => self.hint().to_owned(),
        }
    }

    /// How to mend it.
    pub fn hint(self) -> &'static str {
        match self {
            Self::Distrusted => {
                "the daemon does not trust that registry's CA: add the CA with `up --buildkitd-config FILE` on \
                     one host, or with `registries.caBundle` in a cluster; see docs/farm/mirrors.md"
            }
            Self::NoTls => {
                "that registry does not use TLS: allow plain HTTP with `up --buildkitd-config FILE` on one \
                     host, or with `registries.http` in a cluster; see docs/farm/mirrors.md"
            }
            Self::NoStage => {
                "the Dockerfile has no such stage. If you passed the stage with --target, a separate project \
                     was created for it: remove that with `bko-install rm KEY` on one host, or `bko-install rm \
                     --cluster KEY` in a cluster. `bko-install ps --all` lists the keys"
            }
            Self::Loopback(_) => {
                "a build daemon has its own loopback interface: on one host, `up --host-port PORT` lets builds \
                     reach that port on the host; in a cluster, use an address that pods can reach"
            }
        }
    }
}

/// A line is judged by its beginning.
const LINE: usize = 4096;

/// What stock builders say when a daemon is not there any more.
const LOST: [&str; 14] = [
    "connection refused",
    "connection reset by peer",
    "error reading from server: EOF",
    "code = Unavailable",
    "Unavailable: ",
    "authentication handshake failed",
    "transport is closing",
    "graceful_stop",
    "no active session",
    "failed to dial",
    "closing transport",
    "broken pipe",
    "unrecognized name",
    "received context error while waiting for new LB policy update",
];

impl Progress {
    /// Reads the next bytes of output.
    pub fn read(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte == b'\n' || byte == b'\r' {
                let line = std::mem::take(&mut self.partial);
                self.line(&String::from_utf8_lossy(&line));
            } else if self.partial.len() < LINE {
                self.partial.push(byte);
            }
        }
    }

    /// Marks the end of the output.
    pub fn end(&mut self) {
        self.read(b"\n");
    }

    /// `#7 [build 2/3] RUN make`: not `#1 [internal] load build definition`, nor what a step prints.
    fn line(&mut self, line: &str) {
        let numbered = line.strip_prefix('#').and_then(|rest| rest.split_once(' '));
        if let Some((number, rest)) = numbered
            && number.bytes().all(|b| b.is_ascii_digit())
        {
            // With several daemons the name of one comes first: `[bko-1-amd64 internal]`.
            let inside = rest.strip_prefix('[').and_then(|rest| rest.split(']').next());
            self.began |= inside.is_some_and(|inside| inside != "internal" && !inside.ends_with(" internal"));
            return;
        }
        self.trouble = Trouble::of(line).or(self.trouble);
        self.late |= line.contains("context deadline exceeded");
        self.lost |= LOST.iter().any(|sign| line.contains(sign));
    }
}

/// Whether to build once more: at once if nothing had begun, and as often as
/// the user allows if something had.
pub(super) fn repeats(progress: &Progress, repeated: u32, retries: u32) -> bool {
    let fresh = repeated == 0 && !progress.began;
    (progress.lost && (fresh || repeated < retries)) || (progress.late && fresh)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(text: &str) -> Progress {
        let mut progress = Progress::default();
        for chunk in text.as_bytes().chunks(3) {
            progress.read(chunk);
        }
        progress.end();
        progress
    }

    const BEGUN: &str = "#0 building with \"bko\" instance using remote driver\n\
        #1 [internal] load build definition from Dockerfile\n#1 DONE 0.0s\n#4 [1/2] FROM docker.io/library/busybox\n";

    #[test]
    fn only_steps_of_the_dockerfile_count() {
        assert!(after(BEGUN).began);
        assert!(!after("#1 [internal] load .dockerignore\n#1 DONE 0.0s\n").began);
        assert!(!after("#1 [bko-1-amd64 internal] load .dockerignore\n").began);
        assert!(after("#1 [bko-1-amd64 linux/amd64 1/2] FROM busybox\n").began);
        assert!(!after("ERROR: [1/2]\n[x]\n#x [1/2] RUN\n").began);
    }

    #[test]
    fn a_lost_daemon_is_told_from_a_step_that_says_the_same() {
        let lost = after("#1 [internal] load\nERROR: failed to build: rpc error: code = Unavailable desc = closing\n");
        assert!(lost.lost && !lost.began);
        assert!(!after("#5 0.212 curl: connection refused\nERROR: process \"curl\" did not complete\n").lost);
        assert!(after("error: dial tcp 127.0.0.1:1: connect: connection refused").lost, "without a last line break");
    }

    #[test]
    fn complaints_that_do_not_say_how_to_mend_them_are_known() {
        let push = "failed to build: failed to solve: failed to push 192.0.2.7:5000/a:1: failed to do request: Head \
                    \"https://192.0.2.7:5000/v2/a/blobs/sha256:ab\": ";
        for (line, want) in [
            (
                format!(
                    "ERROR: {push}tls: failed to verify certificate: x509: certificate signed by unknown authority"
                ),
                Some(Trouble::Distrusted),
            ),
            (format!("error: {push}http: server gave HTTP response to HTTPS client"), Some(Trouble::NoTls)),
            ("ERROR: failed to solve: target stage \"tset\" could not be found".into(), Some(Trouble::NoStage)),
            ("#5 0.212 ERROR: x509: certificate signed by unknown authority".into(), None),
            ("0.212 curl: x509: certificate signed by unknown authority".into(), None),
            ("ERROR: failed to solve: process \"make\" did not complete".into(), None),
        ] {
            assert_eq!(after(&format!("#1 [internal] load\n{line}\n")).trouble, want, "{line}");
        }
    }

    #[test]
    fn a_registry_on_loopback_is_told_with_its_port() {
        let advice =
            |line: String| after(&format!("{line}: connect: connection refused\n")).trouble.map(Trouble::advice);
        for address in ["127.0.0.1:5000", "[::1]:5000"] {
            let push = format!("error: failed to do request: Head \"http://localhost:5000/v2/\": dial tcp {address}");
            assert!(advice(push).unwrap().contains("`up --host-port 5000`"), "{address}");
        }
        assert_eq!(advice("ERROR: Head \"https://a.test/v2/\": dial tcp 192.0.2.7:443".into()), None);
        assert_eq!(advice("error: desc = \"transport: Error while dialing: dial tcp 127.0.0.1:1234".into()), None);
    }

    #[test]
    fn hints_about_registries_name_the_value_to_set() {
        assert!(Trouble::NoTls.hint().contains("`registries.http`"));
        assert!(Trouble::Distrusted.hint().contains("`registries.caBundle`"));
    }

    #[test]
    fn a_build_whose_steps_began_is_never_repeated_unasked() {
        let fresh = Progress { lost: true, ..Progress::default() };
        let begun = Progress { began: true, ..fresh.clone() };
        let late = Progress { late: true, ..Progress::default() };
        let failed = Progress { began: true, late: true, ..Progress::default() };
        for (progress, repeated, retries, want) in [
            (&fresh, 0, 0, true),
            (&fresh, 1, 0, false),
            (&late, 0, 0, true),
            (&late, 1, 5, false),
            (&begun, 0, 0, false),
            (&begun, 0, 1, true),
            (&begun, 1, 1, false),
            (&failed, 0, 5, false),
        ] {
            assert_eq!(repeats(progress, repeated, retries), want, "{progress:?} {repeated} {retries}");
        }
    }
}
