//! The custom resources of other projects' operators, which `k8s_openapi` does not have.
//!
//! Each type has only the fields that we use. To update an object, merge the changes into its live JSON.
#![expect(missing_docs, reason = "each field has the name and the meaning that its operator documents")]

pub mod cert_manager;
pub mod cloudnative_pg;
