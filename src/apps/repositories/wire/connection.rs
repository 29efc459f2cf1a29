//! The answer to a connect.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deploy::ops::order::Submitted;
use crate::repositories::ops::connection::ConnectionView;

/// A connection that was made.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Connected {
    /// How it is.
    #[serde(flatten)]
    pub(crate) view: ConnectionView,
    /// The deploy of its branch, if one was asked for.
    pub(crate) submitted: Option<Submitted>,
}
