//! `app backups`, and what `cluster check` says of the same. Shell.

use bko_apps_core::config::{Config, Place};
use bko_apps_core::data_kind::DataKind;
use bko_apps_install::configuration;
use bko_base::clock::Clock;
use bko_base::{printable, table};
use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, Finding};
use bko_engine::cluster::Cluster;
use serde_json::json;

use crate::cli::session::{Cli, age, cell};
use crate::data::api::backups::{LIST_DATA, LIST_PROJECT_DATA};
use crate::data::ops::safety::{ARCHIVE, Objects, Piece, Safety, State};
use crate::ops::{Outcome, usage};

const DATA: Check = Check::new(410, "data");
/// How many pieces a finding names.
const SHOWN: usize = 5;
/// A longer text is repeated in full below the table.
const DETAIL_WIDTH: usize = 160;

/// The exit code is 1 unless all is safe.
pub(crate) async fn run(cli: &Cli, all: bool) -> Outcome<u8> {
    let safety: Safety = match (all, &cli.app) {
        (true, Some(_)) => return Err(usage("pass either --all or --app, not both")),
        (true, None) => cli.connect().await?.call(LIST_DATA).send().await?,
        (false, _) => cli.open().await?.call(LIST_PROJECT_DATA, &[]).send().await?,
    };
    let note = safety.location_warning.as_ref().filter(|_| all).map(|warning| format!("\nNote: {warning}."));
    cli.show(&json!(safety), &(report(&safety.data) + note.as_deref().unwrap_or_default()))?;
    Ok((!safety.is_safe).into())
}

fn report(all: &[Piece]) -> String {
    let row = |one: &Piece| {
        let (state, age) = (format!("{:?}", one.state), age(one.proved_at.as_ref()));
        let detail = printable::clip(&one.detail, DETAIL_WIDTH);
        [cell(one.project.as_ref()), one.kind.clone(), one.name.clone(), state, age, detail]
    };
    let rows = table::plain(["APP", "KIND", "NAME", "STATE", "LAST PROOF", "DETAIL"], all.iter().map(row));
    let open = Vec::from_iter(all.iter().filter(|one| !one.is_safe()));
    let count = format!("Not safe: {} of {}.", open.len(), all.len());
    // The archive comes last, since it holds what the others have by then.
    let verdict = match open.iter().filter(|one| one.state != State::Off).min_by_key(|one| one.kind == ARCHIVE) {
        _ if all.is_empty() => return "There is no data to back up.".into(),
        _ if open.is_empty() => "Everything is safe.".into(),
        Some(first) if first.kind != ARCHIVE && first.state == State::Failed => {
            format!("{count} Fix the cause, then run `{}`.", first.command)
        }
        Some(first) if first.kind != ARCHIVE => format!("{count} Run `{}`.", first.command),
        Some(first) => format!("{count} Ask an administrator with a kubeconfig to run `{}`.", first.command),
        None => count,
    };
    let causes = all.iter().filter(|one| one.detail.chars().count() > DETAIL_WIDTH).map(|one| {
        let project = one.project.as_ref().map(|project| format!("{project}/")).unwrap_or_default();
        printable::line(&format!("{} {project}{}: {}", one.kind, one.name, one.detail), usize::MAX)
    });
    Vec::from_iter([rows.trim_end().to_owned()].into_iter().chain(causes).chain([verdict])).join("\n\n")
}

pub(crate) async fn health(cluster: &Cluster, rendered: &Rendered) -> Vec<Finding> {
    let config = configuration(rendered).unwrap_or_default();
    let finding = match Objects::read(&cluster.client(), None).await {
        Ok(objects) => judge(&objects.pieces(Some(&config.backup), Clock::default().now())),
        Err(failure) => Some(match failure.error.map(|error| error.to_string()).unwrap_or_default() {
            why if why.contains("forbidden") => DATA.unseen("list volumes and add-ons"),
            why => DATA.warn(format!("the backups of data were not checked: {why}"), "run the check again"),
        }),
    };
    finding.into_iter().chain(advice(&config)).collect()
}

fn judge(all: &[Piece]) -> Option<Finding> {
    // The check `dumps` has the backups of databases.
    let counts = |one: &&Piece| {
        !DataKind::from_name(&one.kind).is_some_and(DataKind::is_database) || one.state == State::Missing
    };
    let with = |states: &[State]| Vec::from_iter(all.iter().filter(counts).filter(|one| states.contains(&one.state)));
    let bad = with(&[State::Failed, State::Overdue, State::Missing]);
    let Some(first) = bad.first() else {
        let is_any = !with(&[State::Proved, State::Waiting]).is_empty();
        return is_any.then(|| DATA.ok("no backup of a database log, a volume, a bucket or a Redis add-on is overdue"));
    };
    let named = Vec::from_iter(bad.iter().take(SHOWN).map(|one| {
        format!("{} {}/{} ({})", one.kind, cell(one.project.as_ref()), one.name, printable::line(&one.detail, 200))
    }));
    let more = if bad.len() > SHOWN { format!(" and {} more", bad.len() - SHOWN) } else { String::new() };
    let hint = format!("`bko-install app backups --all` shows each cause in full; then run `{}`", first.command);
    Some(DATA.fail(format!("data is not safe: {}{more}", named.join(", ")), hint))
}

/// Names the kinds of backups that an installation with a location has not switched on.
fn advice(Config { backup, external_registry, .. }: &Config) -> Option<Finding> {
    let Place { url, log, volumes, images, .. } = backup;
    let switches = [
        (*log, "log", "database writes between two dumps"),
        (*volumes, "volumes", "volumes, buckets or Redis add-ons"),
        (*images || !external_registry.is_empty(), "images", "the images of releases"),
    ];
    let off = switches.iter().filter(|(is_on, ..)| !is_on && !url.is_empty());
    let (flags, lacking): (Vec<_>, Vec<_>) =
        off.map(|(_, name, what)| (format!("--set backup.{name}=true"), *what)).unzip();
    let restart = if *log { "" } else { "; this restarts each builtin database once" };
    let hint = format!("run `bko-install cluster init {}`{restart}", flags.join(" "));
    (!flags.is_empty()).then(|| DATA.warn(format!("backups do not include {}", lacking.join(", nor ")), hint))
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus::{Fail, Ok};

    use super::*;

    fn piece(kind: &str, state: State) -> Piece {
        let (project, name, detail) = (Some("shop".into()), "one".into(), "why".into());
        Piece { project, kind: kind.into(), name, state, proved_at: None, detail, command: "more".into(), since: None }
    }

    #[test]
    fn the_check_fails_on_data_that_is_overdue_or_missing_and_leaves_dumps_to_their_own() {
        for (kind, state, want) in [
            ("Volume", State::Proved, Some(Ok)),
            ("Volume", State::Waiting, Some(Ok)),
            ("Volume", State::Off, None),
            ("Volume", State::Overdue, Some(Fail)),
            ("Log", State::Failed, Some(Fail)),
            ("Postgres", State::Failed, None),
            ("Postgres", State::Missing, Some(Fail)),
        ] {
            assert_eq!(judge(&[piece(kind, state)]).map(|finding| finding.verdict), want, "{kind} {state:?}");
        }
        let said = judge(&vec![piece("Volume", State::Overdue); 7]).unwrap().message;
        assert!(said.ends_with("Volume shop/one (why) and 2 more"), "{said}");
    }

    #[test]
    fn the_check_advises_only_the_switches_that_are_off_and_only_with_a_location() {
        let advised = |backup: Place| advice(&Config { backup, ..Config::default() }).map(|it| format!("{it:?}"));
        let earlier = Place { url: "s3://backups".into(), ..Place::default() };
        let all = advised(earlier.clone()).unwrap();
        assert!(
            all.contains("--set backup.log=true --set backup.volumes=true --set backup.images=true`; this"),
            "{all}"
        );
        let one = advised(Place { log: true, images: true, ..earlier.clone() }).unwrap();
        assert!(one.contains("init --set backup.volumes=true`") && !one.contains("restarts"), "{one}");
        assert_eq!(advised(Place { log: true, volumes: true, images: true, ..earlier }), None);
        assert_eq!(advised(Place::default()), None);
    }

    #[test]
    fn the_report_ends_with_the_answer() {
        let end = |states: [State; 2]| report(&states.map(|it| piece("Volume", it))).lines().last().unwrap().to_owned();
        assert_eq!(end([State::Proved, State::Excluded]), "Everything is safe.");
        assert_eq!(end([State::Proved, State::Waiting]), "Not safe: 1 of 2. Run `more`.");
        let archive = Piece { command: "archive".into(), ..piece(ARCHIVE, State::Incomplete) };
        assert!(report(&[archive.clone(), piece("Postgres", State::Waiting)]).ends_with("Run `more`."));
        assert!(report(&[archive]).ends_with("with a kubeconfig to run `archive`."));
        assert_eq!(end([State::Off, State::Off]), "Not safe: 2 of 2.");
    }

    #[test]
    fn the_report_has_the_whole_cause_of_a_failure() {
        let detail = format!("{}: no such bucket", "step ".repeat(DETAIL_WIDTH));
        let said = report(&[Piece { detail, ..piece("Postgres", State::Failed) }]);
        assert!(said.contains("\n\nPostgres shop/one: step "), "{said}");
        assert!(said.ends_with("no such bucket\n\nNot safe: 1 of 1. Fix the cause, then run `more`."), "{said}");
    }
}
