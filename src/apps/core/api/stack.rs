//! What a process needs to run as one service of a stack: mounted files, public hosts and ports, and a pinned image.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Access, Image, Protocol, RunAs, is_default};

/// A file that appears in the instances of a process.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MountedFile {
    /// Where it appears.
    pub path: String,
    /// Its text.
    #[serde(default)]
    pub content: String,
    /// Whether `${NAME}` in the text is replaced by that variable of the app, as in the process's `env`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expand: bool,
    /// Whether it can be run as a program.
    #[serde(default, skip_serializing_if = "is_default")]
    pub executable: bool,
}

/// A further public host of an app, which leads to one port of a process.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Site {
    /// The port that requests go to. Default: the process's `port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// What the edge speaks to that port. Default: `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
    /// Who may open it. Default: the app's `access`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// Custom domains that lead to it too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<String>,
}

/// A path of a host that leads to another process or port than the rest of that host.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PathRoute {
    /// A prefix of whole segments: `/api` matches `/api` and `/api/users`, but not `/apis`.
    pub path: String,
    /// Whether the process gets the request without the prefix, which is then in `X-Forwarded-Prefix`. Needs the edge.
    #[serde(default, skip_serializing_if = "is_default")]
    pub strip: bool,
    /// The port that requests go to. Default: the process's `port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// What the edge speaks to that port. Default: the process's `protocol` on its `port`, and otherwise `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<Protocol>,
    /// The site whose hosts have the path. Default: the app's own host and its domains.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
}

/// A TCP or UDP port that is reachable from outside once an administrator has granted it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublicPort {
    /// The number that clients connect to.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// The number that the process listens on. Default: the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub target: Option<i32>,
    /// Its protocol. Default: `tcp`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transport: Transport,
}

/// The transport protocol of a public port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
}

/// The image of a process that has its own, as a release has pinned it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessImage {
    /// The image, by digest. The process's `image` or `build` says where it comes from.
    pub image: Image,
    /// The Secret that pulls it from another registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pull_secret: Option<String>,
}

/// What a release has resolved for a process that has its own image, variables, user or files.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedProcess {
    /// Its own image. Without one, it runs the app's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pinned: Option<ProcessImage>,
    /// As whom it runs, if that is not decided by the release's `runAs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_as: Option<RunAs>,
    /// The Secret with its variables and files. Its name changes only when its content does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

/// The kind of random text that a generated config var gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum GeneratedFormat {
    /// The digits and `a` to `f`.
    #[default]
    Hex,
    /// Letters of both cases, and digits.
    Alphanumeric,
    /// The letters `a` to `z`, as for a user name.
    Lowercase,
    /// Letters of both cases, digits and punctuation, with at least one of each.
    Symbols,
    /// Random bytes in Base64. `length` counts the bytes.
    Base64,
    /// A random UUID.
    Uuid,
}

/// A JSON Web Token that a generated config var gets. It is signed with HS256.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GeneratedToken {
    /// The config var whose value signs it.
    pub signed_with: String,
    /// Its claims, as a JSON object. `iat`, and an `exp` of 100 years later, are added unless they are given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claims: Option<String>,
}

/// What became of a site.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SiteStatus {
    /// Who may open it.
    pub access: Access,
    /// Where it is reached. Absent while it has no route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Why it has no route, or lacks one of its hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// What became of a path of the live release.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PathStatus {
    /// The prefix.
    pub path: String,
    /// The process type that it leads to.
    pub process: String,
    /// Whether the process gets requests without the prefix.
    #[serde(default, skip_serializing_if = "is_default")]
    pub strip: bool,
    /// Where it is reached. Absent while it has no route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Why it has no route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// What became of a public port.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublicPortStatus {
    /// The port, such as `1883` or `53/udp`.
    pub port: String,
    /// The process type that it leads to.
    pub process: String,
    /// Where clients connect. Absent while it is not open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Why it is not open, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
