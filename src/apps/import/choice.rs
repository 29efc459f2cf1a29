//! How the user chooses another file or another service. Pure.

use std::path::Path;

/// A line about the foreign files that are not read, if there are any.
pub(crate) fn of_files(unread: &[String]) -> String {
    let cure = "delete shpyrd.yaml and pass --from";
    match unread {
        [] => String::new(),
        [file] => format!("Skipped {file}. To import it, {cure} {file}.\n"),
        files => format!("Skipped {}. To choose another file, {cure} FILE.\n", files.join(", ")),
    }
}

/// What to do about a name that no app can have.
pub(crate) fn of_name(name: &str) -> &'static str {
    if Path::new(name).extension().is_some_and(|end| ["json", "toml", "yaml", "yml"].iter().any(|known| end == *known))
    {
        "the argument is the app's name; to read a file, run `bko-install app init --from FILE`"
    } else {
        "name the app: `bko-install app init NAME`"
    }
}

/// How a service that is another app gets its own file.
pub(super) fn of_service(name: &str) -> String {
    format!("rename the first shpyrd.yaml, and run `bko-install app init --service {name}` with a new app name")
}
