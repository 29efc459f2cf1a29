//! The root's `--help`, with its verbs under headings. Pure.

use std::fmt::Write as _;

use clap::Command;

/// Groups the verbs as [`crate::cli::platform::Platform::order`] says. Without a heading there, nothing changes.
pub(super) fn grouped(root: Command, order: &[&str]) -> Command {
    if !order.iter().copied().any(is_heading) {
        return root;
    }
    let shown = || root.get_subcommands().filter(|verb| !verb.is_hide_set());
    let others = shown().map(Command::get_name).filter(|name| !order.contains(name));
    let width = shown().map(|verb| verb.get_name().len()).max().unwrap_or_default();
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut list = String::new();
    for entry in order.iter().copied().chain(others) {
        let about = shown().find(|verb| verb.get_name() == entry).and_then(Command::get_about);
        // Writing to a string cannot fail.
        let _ = match about {
            Some(about) => writeln!(list, "  {literal}{entry:width$}{literal:#}  {about}"),
            None if is_heading(entry) => writeln!(list, "\n{header}{entry}{header:#}"),
            None => Ok(()),
        };
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{list}\n{header}Global options:{header:#}\n{{options}}"
    );
    root.help_template(template)
}

fn is_heading(entry: &str) -> bool {
    entry.ends_with(':')
}
