//! What each repository has used in each month, from the daily sums and the builds that are still kept.
//!
//! The sums have the durations of successful builds only, so those of other builds last as long as the builds do.

use std::collections::{BTreeMap, HashMap};

use bko_farm_core::key::{ProjectKey, Repo};
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::mirror::Project;
use bko_farm_history_core::usage::{MAX_ROWS, Month, Usage, UsageQuery, UsageRow};
use jiff::tz::Offset;
use rusqlite::{Connection, Row};

use super::error::{Error, Result};
use super::{sql, sums};

/// The months of an answer that names no first month.
const DEFAULT_MONTHS: i8 = 12;

const FIRST_DAY: &str = "SELECT min(start) FROM sums WHERE key != '' AND start >= ?";

const DAILY_SUMS: &str = "SELECT key, min(start), sum(builds), sum(failed), sum(took), sum(took), sum(builds - timed),
    sum(saved) FROM sums WHERE key != '' AND start >= ? AND start < ?
    GROUP BY key, strftime('%Y-%m', start / 1000, 'unixepoch')";

/// The sums count these builds as untimed, so each is subtracted there. The join omits days whose sums are gone.
const UNSUCCESSFUL_BUILDS: &str = "SELECT builds.key, min(started), 0, 0, sum(duration), 0, -count(*), 0
    FROM builds CROSS JOIN sums ON sums.key = builds.key AND sums.start = started - started % 86400000
    WHERE status IN ('failed', 'canceled', 'lost') AND duration >= 0 AND started >= ? AND started < ?
    GROUP BY builds.key, strftime('%Y-%m', started / 1000, 'unixepoch')";

/// What one daemon's builds, or its cache, add to a row.
struct Share {
    key: String,
    month: Month,
    /// The builds, the failed ones, the time of all and of the successes, the untimed builds and the time saved.
    figures: [i64; 6],
    cache_bytes: Option<u64>,
    has_unmeasured_cache: bool,
}

pub(super) fn usage(db: &Connection, asked: &UsageQuery, bounds: &Bounds, now: i64) -> Result<Usage> {
    let current = Month::of(sql::time(now));
    let (since, until) = months(asked, current)?;
    let wanted = asked.repo.as_deref().map(normalize).transpose()?;
    // Expired sums are deleted only once a day.
    let oldest = sums::oldest(bounds, now);
    let first_day = sql::value::<Option<i64>>(db, FIRST_DAY, [oldest])?.flatten();

    let range = (since.start_ms().max(oldest), until.plus(1).start_ms());
    let mut shares = sql::all(db, DAILY_SUMS, range, share)?;
    shares.extend(sql::all(db, UNSUCCESSFUL_BUILDS, range, share)?);
    let projects: Vec<Project> = sql::all(db, "SELECT project FROM projects", [], |row| sql::json(row, 0))?;
    if (since..=until).contains(&current) {
        shares.extend(projects.iter().filter_map(|project| cache_share(project, current)));
    }

    let repos = repositories(db, &projects, &shares)?;
    let mut rows = merge(shares, &repos, first_day);
    if let Some(wanted) = wanted {
        // Normalising a name twice can change it, so the name as it was given matches too.
        rows.retain(|row| row.repo == wanted.as_str() || asked.repo.as_ref() == Some(&row.repo));
    }
    if rows.len() > MAX_ROWS {
        let what = format!("the usage from {since} to {until} has {} rows, and the limit is {MAX_ROWS}", rows.len());
        return Err(Error::wrong(what, "ask for fewer months, or for one repository"));
    }
    let history_begins = first_day.map(|day| Offset::UTC.to_datetime(sql::time(day)).date());
    Ok(Usage { since, until, history_begins, rows })
}

fn months(asked: &UsageQuery, current: Month) -> Result<(Month, Month)> {
    let until = asked.until.unwrap_or(current);
    let earliest = Month::of(sql::time(0));
    let since = asked.since.unwrap_or(until.plus(1 - DEFAULT_MONTHS).max(earliest));
    if since > until {
        let what = format!("the first month, {since}, is after the last month, {until}");
        return Err(Error::wrong(what, "choose an earlier month for `since`, or a later one for `until`"));
    }
    Ok((since, until))
}

fn normalize(repo: &str) -> Result<Repo> {
    Repo::normalize(repo).map_err(|error| Error::wrong(error.to_string(), "name it like github.com/acme/shop"))
}

fn share(row: &Row<'_>) -> Result<Share> {
    let figures = [row.get(2)?, row.get(3)?, row.get(4)?, row.get(5)?, row.get(6)?, row.get(7)?];
    let month = Month::of(sql::time(row.get(1)?));
    Ok(Share { key: row.get(0)?, month, figures, cache_bytes: None, has_unmeasured_cache: false })
}

/// `cache_used` only shows that there is a cache. On a shared disk, it counts the whole disk for each project.
fn cache_share(project: &Project, month: Month) -> Option<Share> {
    let has_cache = project.cache_bytes.is_some() || project.cache_used.is_some();
    has_cache.then(|| Share {
        key: project.key.clone(),
        month,
        figures: [0; 6],
        cache_bytes: project.cache_bytes,
        has_unmeasured_cache: project.cache_bytes.is_none(),
    })
}

/// The key of the project that a fork or a clone belongs to. Any other key is returned unchanged.
fn parent(key: &str) -> String {
    let Ok(parsed) = key.parse::<ProjectKey>() else { return key.to_owned() };
    let trusted = parsed.canonical();
    trusted.clone_of().unwrap_or(trusted).as_str().to_owned()
}

/// Repositories by the keys of [`parent`]. The sums have only keys, so the builds name a removed project's repository.
fn repositories(db: &Connection, projects: &[Project], shares: &[Share]) -> Result<HashMap<String, String>> {
    let named = projects.iter().filter(|project| !project.repo.is_empty());
    let mut repos: HashMap<String, String> = named.map(|it| (parent(&it.key), it.repo.clone())).collect();
    let of_builds = "SELECT repo FROM builds JOIN details USING (seq) WHERE key IN (?, ?) AND repo != '' LIMIT 1";
    for share in shares {
        let project = parent(&share.key);
        if repos.contains_key(&project) {
            continue;
        }
        let repo: Option<String> = sql::value(db, of_builds, (&share.key, &project))?;
        repos.extend(repo.map(|repo| (project, repo)));
    }
    Ok(repos)
}

fn merge(shares: Vec<Share>, repos: &HashMap<String, String>, first_day: Option<i64>) -> Vec<UsageRow> {
    let mut rows = BTreeMap::new();
    for Share { key, month, figures, cache_bytes, has_unmeasured_cache } in shares {
        let key = parent(&key);
        let (repo, project) = match repos.get(&key) {
            Some(repo) => (repo.clone(), None),
            None => (String::new(), Some(key)),
        };
        // Rows without a repository come last in their month.
        let row = rows.entry((month, project.clone(), repo.clone())).or_insert(UsageRow {
            month,
            repo,
            project,
            builds: 0,
            failed: 0,
            build_ms: 0,
            succeeded_ms: 0,
            untimed_builds: 0,
            saved_ms: 0,
            cache_bytes: None,
            unmeasured_caches: 0,
            is_partial: first_day.is_some_and(|day| day > month.start_ms()),
        });
        let [builds, failed, build_ms, succeeded_ms, untimed_builds, saved_ms] = figures;
        row.builds += builds;
        row.failed += failed;
        row.build_ms += build_ms;
        row.succeeded_ms += succeeded_ms;
        row.untimed_builds += untimed_builds;
        row.saved_ms += saved_ms;
        row.cache_bytes = row.cache_bytes.into_iter().chain(cache_bytes).reduce(u64::saturating_add);
        row.unmeasured_caches += i64::from(has_unmeasured_cache);
    }
    rows.into_values().collect()
}
