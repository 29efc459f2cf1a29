//! `app previews data`. Shell.

use std::path::PathBuf;

use bko_base::table;
use clap::Subcommand;

use crate::api::Backend;
use crate::cli::session::{Cli, age, cell};
use crate::deploy::cli::file;
use crate::ops::{Outcome, usage};
use crate::previews::api::{ALLOW_PREVIEW_DATA, LIST_PREVIEW_DATA, REVOKE_PREVIEW_DATA};
use crate::previews::ops::data::{DataConsent, NewDataConsent};

#[derive(Subcommand)]
pub(super) enum DataVerb {
    /// List the apps whose previews can use this app's data
    List,
    /// Let an app's previews start with a scrubbed copy of a database, or replace the SQL that scrubs it
    Allow {
        /// The app whose pull requests get the previews
        #[arg(value_name = "PARENT")]
        parent: String,
        /// The SQL that removes the data that previews must not see
        #[arg(long, value_name = "FILE")]
        scrub: PathBuf,
        /// The database to copy [default: the only one]
        #[arg(long, value_name = "NAME")]
        database: Option<String>,
        /// The previews' database that gets the copy [default: the one with the same name, or the only one]
        #[arg(long, value_name = "NAME")]
        into: Option<String>,
    },
    /// Stop copying data to an app's new previews. Existing previews keep their copies
    Revoke {
        /// The app whose previews lose access
        #[arg(value_name = "PARENT")]
        parent: String,
    },
}

pub(super) async fn run(cli: &Cli, app: &Backend, verb: DataVerb) -> Outcome {
    let name = app.name();
    let (call, next) = match verb {
        DataVerb::List => (app.call(LIST_PREVIEW_DATA, &[]), None),
        DataVerb::Allow { parent, scrub, database, into } => {
            let text = file::text_at(&scrub);
            let scrub = text.map_err(|error| usage(format!("cannot read {}: {error}", scrub.display())))?;
            let next = format!(
                "New previews get the data after you run `bko-install app previews on --data-from {name} -a \
                     {parent}`."
            );
            (app.call(ALLOW_PREVIEW_DATA, &[&parent]).json(&NewDataConsent { database, into, scrub }), Some(next))
        }
        DataVerb::Revoke { parent } => {
            let next = format!(
                "Existing previews keep their copies. Remove them with `bko-install app previews off -a {parent}`."
            );
            (app.call(REVOKE_PREVIEW_DATA, &[&parent]), Some(next))
        }
    };
    let all = call.send().await?;
    let row = |one: &DataConsent| {
        let hash = cell(one.scrub_sha256.get(..12));
        [one.app.clone(), one.database.clone(), one.into.clone(), hash, cell(one.by.as_ref()), age(one.at.as_ref())]
    };
    let mut lines = vec![if all.consents.is_empty() {
        format!("No previews are allowed to use the data of {name}.")
    } else {
        table::plain(["PREVIEWS OF", "DATABASE", "INTO", "SCRUB", "BY", "AGE"], all.consents.iter().map(row))
    }];
    lines.extend(all.consents.iter().filter_map(|one| Some(format!("{}: {}", one.app, one.problem.as_ref()?))));
    lines.extend(next);
    cli.print(&all, &lines.join("\n"))
}
