//! The steps that are left for a new owner.

use bko_api::need::OWNER;
use bko_api::{Call, Endpoint, Operation};

use crate::api::console::Console;
use crate::ops::Outcome;
use crate::projects::view::guide::{Facts, SetupGuide};

const GET_SETUP_GUIDE: Operation<(), (), SetupGuide> = Operation::get("/api/setup-guide", "getSetupGuide", OWNER)
    .summary("Lists the steps that complete an installation, each with its state, which may be 15 seconds old.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GET_SETUP_GUIDE.serve(setup_guide)]
}

async fn setup_guide(call: Call) -> Outcome<SetupGuide> {
    let console = call.state::<Console>()?;
    let (installation, ledger, apps) = tokio::join!(console.installation(), console.notifications(), console.apps());
    Ok(SetupGuide::of(Facts {
        caller: &call.caller,
        config: installation.config.as_ref(),
        backups: installation.archive.as_ref(),
        notifications: Option::as_ref(&ledger),
        apps: apps.as_deref().ok(),
    }))
}
