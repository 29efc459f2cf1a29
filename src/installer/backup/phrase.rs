//! Names the project in a phrase of an archive's summary, and finds that name again. IO: none.
//!
//! The released [`Contribution`](crate::Contribution) has only text. The name decides which notes a restore prints, and
//! never what it restores.

use std::fmt::Display;

use bko_base::template::Template;

const OF_PROJECT: Template<2> = Template("{} of the project {}");

/// The phrase for something that belongs to a project. More may follow after a space, a comma or a colon.
pub fn of_project(what: &dyn Display, project: &str) -> String {
    OF_PROJECT.write([what, &project])
}

/// The project that [`of_project`] has named in a phrase.
pub(crate) fn project(phrase: &str) -> Option<&str> {
    let [_, rest] = OF_PROJECT.read(phrase)?;
    rest.split([' ', ',', ':']).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_project_is_read_back() {
        for more in ["", ", which is empty", " as of noon", ": gone"] {
            assert_eq!(project(&(of_project(&"the volume a", "shop-2") + more)), Some("shop-2"));
        }
        assert_eq!(project("the previews"), None);
    }
}
