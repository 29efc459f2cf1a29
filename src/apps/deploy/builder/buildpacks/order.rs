//! Which buildpacks the detector tries, where an app chooses them. Pure.

use super::catalog::{Buildpack, Catalog, Group, Order};
use super::project::Project;

/// What the variables of a maker's buildpacks begin with, a word in the IDs of those, and a builder that has them.
const MAKERS: [(&[&str], &str, &str); 2] = [
    (&["BP_", "BPE_", "BPL_"], "paketo", "paketobuildpacks/builder-jammy-base"),
    (&["GOOGLE_BUILDABLE", "GOOGLE_ENTRYPOINT", "GOOGLE_RUNTIME"], "google", "gcr.io/buildpacks/builder"),
];
/// Buildpacks of any maker read it.
const SHARED: &str = "BP_LOG_LEVEL";

/// The order that has what a project names.
pub(super) fn of(project: &Project, catalog: &Catalog) -> Result<Order, String> {
    let find = |all: &[String]| all.iter().map(|reference| catalog.find(reference)).collect::<Result<Vec<_>, _>>();
    let (pre, mut group, post) = (find(&project.pre)?, find(&project.group)?, find(&project.post)?);
    let groups = if group.is_empty() {
        catalog.order.order.clone()
    } else {
        // Without it, a process type that a language's buildpack guesses would win over the Procfile.
        let procfile = catalog.find("procfile").ok().filter(|found| group.iter().all(|one| one.id != found.id));
        group.extend(procfile.map(|found| Buildpack { optional: true, ..found }));
        // The detector tries the second group only if the first fails, so a list that works stays as it is.
        let completed = with_prerequisites(&group, &catalog.order);
        let differs = completed.iter().map(|one| &one.id).ne(group.iter().map(|one| &one.id));
        [group].into_iter().chain(differs.then_some(completed)).map(|group| Group { group }).collect()
    };
    let widened = |Group { group }| Group { group: [pre.clone(), group, post.clone()].concat() };
    Ok(Order { order: groups.into_iter().map(widened).collect() })
}

/// The chosen buildpacks, each after the optional ones that precede it in the builder's own group. Heroku's for Ruby
/// requires that for Node.js if there is a `package.json`, whereas the classic one installs Node.js itself.
fn with_prerequisites(chosen: &[Buildpack], own: &Order) -> Vec<Buildpack> {
    let mut completed: Vec<Buildpack> = Vec::new();
    for buildpack in chosen {
        let preceding = own.order.iter().find_map(|Group { group }| {
            let position = group.iter().position(|one| one.id == buildpack.id && !one.optional)?;
            Some(&group[..position])
        });
        let prerequisites = preceding.into_iter().flatten().filter(|one| one.optional && !buildpack.optional);
        for next in prerequisites.chain([buildpack]) {
            if completed.iter().all(|one| one.id != next.id) {
                // One that is also chosen keeps its version, and stays required.
                completed.push(chosen.iter().find(|one| one.id == next.id).unwrap_or(next).clone());
            }
        }
    }
    completed
}

/// Whether only the buildpacks of one maker read this variable.
pub(super) fn is_of_a_maker(name: &str) -> bool {
    MAKERS.iter().any(|(starts, ..)| begins(name, starts))
}

fn begins(name: &str, starts: &[&str]) -> bool {
    name != SHARED && starts.iter().any(|start| name.starts_with(start))
}

/// A warning for each maker whose variables are among these, and whose buildpacks the builder lacks.
pub(super) fn unread(variables: &[&str], catalog: &Catalog) -> Vec<String> {
    let lacking = MAKERS.iter().filter(|(_, word, _)| catalog.buildpacks.iter().all(|one| !one.id.contains(word)));
    let warnings = lacking.filter_map(|(starts, _, builder)| {
        let names = Vec::from_iter(variables.iter().copied().filter(|name| begins(name, starts))).join(", ");
        let cure = format!("set build.builder to one such as {builder}, or remove them");
        (!names.is_empty()).then(|| format!("settings for the buildpacks of another builder: {names}; {cure}"))
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use super::super::catalog::tests::catalog;
    use super::*;

    #[test]
    fn chosen_buildpacks_keep_their_order_and_the_procfile_counts() {
        let mut catalog = catalog(&["a/go@1", "a/node@1", "a/procfile@1"]);
        catalog.order.order = vec![Group { group: vec![catalog.buildpacks[0].clone()] }; 2];
        let groups = |group: &[&str], pre: &[&str]| {
            let [group, pre] = [group, pre].map(|all| Vec::from_iter(all.iter().map(|name| (*name).to_owned())));
            let order = of(&Project { group, pre, ..Project::default() }, &catalog).unwrap().order;
            let name = |one: &Buildpack| format!("{}{}", one.id, if one.optional { "?" } else { "" });
            Vec::from_iter(order.iter().map(|one| Vec::from_iter(one.group.iter().map(name)).join(" ")))
        };
        assert_eq!(groups(&["node", "go"], &[]), ["a/node a/go a/procfile?"]);
        assert_eq!(groups(&["procfile", "go"], &["node"]), ["a/node a/procfile a/go"]);
        assert_eq!(groups(&[], &["node"]), ["a/node a/go"; 2]);
    }

    #[test]
    fn a_second_group_adds_what_the_builder_runs_before_a_chosen_buildpack() {
        let mut catalog = catalog(&["node@1", "jvm@1", "ruby@1", "node@2"]);
        let member = |index: usize, optional| Buildpack { optional, ..catalog.buildpacks[index].clone() };
        let own = [vec![member(0, true), member(1, true), member(2, false)], vec![member(0, false)]];
        catalog.order.order = own.map(|group| Group { group }).into();
        let groups = |names: &str| {
            let project = Project { group: names.split(' ').map(str::to_owned).collect(), ..Project::default() };
            let order = of(&project, &catalog).unwrap().order;
            let name = |one: &Buildpack| format!("{}{}", one.pinned(), if one.optional { "?" } else { "" });
            Vec::from_iter(order.iter().map(|one| Vec::from_iter(one.group.iter().map(name)).join(" ")))
        };
        assert_eq!(groups("ruby"), ["ruby@1", "node@1? jvm@1? ruby@1"]);
        assert_eq!(groups("ruby node"), ["ruby@1 node@2", "node@2 jvm@1? ruby@1"]);
        assert_eq!(groups("jvm"), ["jvm@1"]);
    }

    #[test]
    fn variables_of_buildpacks_that_the_builder_lacks_are_named() {
        let variables = ["BP_GO_TARGETS", "BP_LOG_LEVEL", "BPL_DEBUG", "GOOGLE_API_KEY", "NODE_ENV"];
        let warnings = unread(&variables, &catalog(&["heroku/go@1"]));
        assert!(matches!(&warnings[..], [one] if one.contains(": BP_GO_TARGETS, BPL_DEBUG; ")), "{warnings:?}");
        assert!(unread(&variables, &catalog(&["paketo-buildpacks/go@1"])).is_empty());
        assert_eq!(variables.map(is_of_a_maker), [true, false, true, false, false]);
    }
}
