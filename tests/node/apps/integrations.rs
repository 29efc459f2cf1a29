//! One story with each program that we integrate with. `tests/tools/integrations` installs them.

pub(crate) mod alertmanager;
pub(crate) mod architectures;
pub(crate) mod cert_manager;
pub(crate) mod cloudnative_pg;
pub(crate) mod firefox;
pub(crate) mod majors;
pub(crate) mod metrics_server;
