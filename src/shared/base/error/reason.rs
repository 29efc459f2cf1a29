//! Why something has failed, for programs: as a word with its HTTP status, and as an exit code. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Reason {
    /// 400: the request cannot be read, or a value is wrong.
    Invalid,
    /// 401: it has no credential that is valid.
    Unauthenticated,
    /// 403: the caller lacks a right.
    Forbidden,
    /// 404: there is no such thing.
    NotFound,
    /// 405: the path has no such method.
    MethodNotAllowed,
    /// 408: the body did not arrive in time.
    Timeout,
    /// 409: the present state does not allow it.
    Refused,
    /// 412: the write is based on an old version.
    Outdated,
    /// 413: the body is beyond its limit.
    TooLarge,
    /// 429: too many streams, uploads or failed sign-ins.
    TooMany,
    /// 503: the control-plane database is not configured, not migrated or away.
    DatabaseUnavailable,
    /// 503: the cluster, its controller or another server does not answer.
    Unavailable,
    /// 500: anything else, and any reason of a later version.
    #[serde(other)]
    Failed,
}

impl Reason {
    /// The status of its answer.
    pub const fn status(self) -> u16 {
        match self {
            Self::Invalid => 400,
            Self::Unauthenticated => 401,
            Self::Forbidden => 403,
            Self::NotFound => 404,
            Self::MethodNotAllowed => 405,
            Self::Timeout => 408,
            Self::Refused => 409,
            Self::Outdated => 412,
            Self::TooLarge => 413,
            Self::TooMany => 429,
            Self::Failed => 500,
            Self::DatabaseUnavailable | Self::Unavailable => 503,
        }
    }

    /// The exit code of a problem that has none of its own.
    pub const fn exit_code(self) -> Code {
        match self {
            Self::Invalid | Self::TooLarge => Code::Usage,
            Self::Refused | Self::Outdated => Code::Refused,
            Self::Timeout | Self::TooMany | Self::Unavailable | Self::DatabaseUnavailable => Code::NotReady,
            Self::Forbidden => Code::Forbidden,
            Self::NotFound => Code::NotFound,
            Self::Unauthenticated => Code::Unauthenticated,
            Self::MethodNotAllowed | Self::Failed => Code::Failed,
        }
    }
}

/// Documented exit codes; 0 is success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Code {
    /// Something failed.
    Failed = 1,
    /// The command line, a profile or a value is wrong.
    Usage = 2,
    /// `plan`: there are changes.
    ChangesPending = 3,
    /// Not ready, unreachable, busy or timed out. Only after this code can the same command succeed by waiting.
    NotReady = 4,
    /// The present state or a safety brake does not allow it.
    Refused = 5,
    /// The caller lacks a right.
    Forbidden = 6,
    /// What the command names does not exist.
    NotFound = 7,
    /// The caller has no valid credential.
    Unauthenticated = 8,
    /// Interrupted by a signal.
    Interrupted = 130,
}

impl Code {
    /// The reason of a failure that has none of its own.
    pub const fn reason(self) -> Reason {
        match self {
            Self::Usage => Reason::Invalid,
            Self::Refused | Self::ChangesPending => Reason::Refused,
            Self::NotReady | Self::Interrupted => Reason::Unavailable,
            Self::Forbidden => Reason::Forbidden,
            Self::NotFound => Reason::NotFound,
            Self::Unauthenticated => Reason::Unauthenticated,
            Self::Failed => Reason::Failed,
        }
    }
}
