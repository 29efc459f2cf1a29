//! What must hold of a cluster before the first write, and of an installation
//! afterwards.
//!
//! In: the rendered bundle, and what the API server showed. Out: a [`Report`] of [`Finding`]s, each
//! with a verdict, a hint and a place in the documentation. IO: none; the engine's `collect` asks the cluster.

pub mod access;
pub mod admission;
pub mod facilities;
pub mod images;
pub mod mutating_admission;
pub mod namespaces;
pub mod pods;
pub mod ports;
pub mod requirements;
pub mod role;
pub mod schema;
pub mod secrets;

use std::fmt;

use serde::Serialize;
use serde::ser::SerializeStruct as _;

/// How a check ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckStatus {
    /// It holds.
    Ok,
    /// An installation is possible; something will not work, or could not be looked at.
    Warn,
    /// An installation would not work.
    Fail,
}

impl fmt::Display for CheckStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Ok => "ok",
            Self::Warn => "warn",
            Self::Fail => "fail",
        })
    }
}

/// One check. The installer's own are constants here; families add theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Check {
    rank: u16,
    name: &'static str,
}

impl Check {
    /// Version of the API server.
    pub const SERVER_VERSION: Self = Self::new(10, "server-version");
    /// What the installer may do.
    pub const PERMISSIONS: Self = Self::new(20, "permissions");
    /// Whether a Service gets an address.
    pub const LOAD_BALANCER: Self = Self::new(70, "load-balancer");
    /// Whether the ports that are taken on the nodes are free.
    pub const PORTS: Self = Self::new(75, "ports");
    /// Whether there are nodes for our pods.
    pub const NODES: Self = Self::new(80, "nodes");
    /// Whether the nodes can get the image of our pods.
    pub const IMAGE: Self = Self::new(85, "image");
    /// Whether namespaces are there to stay.
    pub const NAMESPACES: Self = Self::new(90, "namespaces");
    /// Quotas of the namespaces.
    pub const QUOTA: Self = Self::new(100, "quota");
    /// Whether the API server takes our own pods.
    pub const PODS: Self = Self::new(120, "pods");
    /// Custom resources against their schema.
    pub(crate) const CUSTOM_RESOURCES: Self = Self::new(140, "custom-resources");
    /// Whether the Secrets that others make are there and as they must be.
    pub const SECRETS: Self = Self::new(170, "secrets");
    /// Whether the API server takes everything that would be written.
    pub const PLAN: Self = Self::new(180, "plan");
    /// Whether the installation is ready.
    pub const INSTALLATION: Self = Self::new(190, "installation");
    /// Whether its certificates are valid.
    pub const CERTIFICATES: Self = Self::new(200, "certificates");

    /// A check. Reports are sorted by `rank`.
    pub const fn new(rank: u16, name: &'static str) -> Self {
        Self { rank, name }
    }

    /// `server-version`: also its heading in the documentation.
    pub fn name(self) -> &'static str {
        self.name
    }

    /// Where it is explained.
    pub fn documentation(self) -> String {
        format!("docs/operate/check.md#{}", self.name())
    }

    /// It holds.
    pub fn ok(self, message: impl Into<String>) -> Finding {
        Finding { check: self, verdict: CheckStatus::Ok, message: message.into(), hint: None, missing_permission: None }
    }

    /// Something will not work, or could not be looked at.
    pub fn warn(self, message: impl Into<String>, hint: impl Into<String>) -> Finding {
        Finding { verdict: CheckStatus::Warn, hint: Some(hint.into()), ..self.ok(message) }
    }

    /// An installation would not work.
    pub fn fail(self, message: impl Into<String>, hint: impl Into<String>) -> Finding {
        Finding { verdict: CheckStatus::Fail, hint: Some(hint.into()), ..self.ok(message) }
    }

    /// The check lacks permission to read its input.
    pub fn unseen(self, what: &str) -> Finding {
        let hint = "the rules of `bko-install cluster check --print-rbac` allow this check; the installation itself \
                    does not need the permission";
        let finding = self.warn(format!("not checked: you may not {what}"), hint);
        Finding { missing_permission: Some(what.to_owned()), ..finding }
    }
}

/// What one check found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Which check.
    pub check: Check,
    /// How it ended.
    pub verdict: CheckStatus,
    /// What was found, on one line or more.
    pub message: String,
    /// How to fix it; never with verdict `ok`.
    pub hint: Option<String>,
    /// What the user may not do, if that kept the check from running.
    pub missing_permission: Option<String>,
}

impl Serialize for Finding {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut finding = serializer.serialize_struct("Finding", 5)?;
        finding.serialize_field("check", self.check.name)?;
        finding.serialize_field("verdict", &self.verdict)?;
        finding.serialize_field("message", &self.message)?;
        finding.serialize_field("hint", &self.hint)?;
        finding.serialize_field("documentation", &self.check.documentation())?;
        finding.end()
    }
}

/// `fail  storage-class: …`, and the hint below.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<5} {}: {}", self.verdict, self.check.name(), self.message.replace('\n', "\n      "))?;
        if let Some(hint) = &self.hint {
            write!(f, "\n      {hint} ({})", self.check.documentation())?;
        }
        Ok(())
    }
}

/// What all checks found, in the order of [`Check`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The findings; a check may have several.
    pub findings: Vec<Finding>,
}

impl Report {
    /// In the order of the checks, and the worst of each first.
    pub fn new(mut findings: Vec<Finding>) -> Self {
        findings.sort_by(|a, b| (a.check, b.verdict).cmp(&(b.check, a.verdict)));
        Self { findings }
    }

    /// The worst verdict.
    pub fn verdict(&self) -> CheckStatus {
        self.findings.iter().map(|finding| finding.verdict).max().unwrap_or(CheckStatus::Ok)
    }

    /// The findings of a verdict.
    pub fn with(&self, verdict: CheckStatus) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.verdict == verdict)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.findings.iter().try_for_each(|finding| writeln!(f, "{finding}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_reads_from_top_to_bottom_and_its_json_has_a_link() {
        let report = Report::new(vec![
            Check::new(2, "dns").warn("nothing\nat all", "make a record"),
            Check::new(1, "storage-class").ok("\"fast\""),
            Check::new(1, "storage-class").fail("none", "choose one"),
        ]);
        assert_eq!(report.verdict(), CheckStatus::Fail);
        assert_eq!(
            report.to_string(),
            "fail  storage-class: none\n      choose one (docs/operate/check.md#storage-class)\n\
             ok    storage-class: \"fast\"\n\
             warn  dns: nothing\n      at all\n      make a record (docs/operate/check.md#dns)\n"
        );
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!(json["findings"][2]["documentation"], "docs/operate/check.md#dns");
        assert_eq!(
            (&json["findings"][0]["check"], &json["findings"][0]["verdict"]),
            (&"storage-class".into(), &"fail".into())
        );
    }
}
