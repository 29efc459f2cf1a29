//! Runs as OpenLineage events.
//!
//! In: a PackageDeployment, its package's data sets, a run. Out: a `RunEvent` of specification 2-0-2. IO: none.
//! Of a Store, only the metadata and the connector are read, so no event holds one of its values.

pub mod record;

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

use crate::api::{PackageDeployment, Run, RunStatus};
use crate::package::Package;
use crate::stores::{Dialect, Direction, Link};

/// On a Store: the name that other producers know it by, as `scheme://authority[/database]`.
pub(crate) const NAME_ANNOTATION: &str = "datakit.infoblox.dev/lineage-name";

const PRODUCER: &str = concat!("pkg:cargo/bko-install@", env!("CARGO_PKG_VERSION"));

/// A run with more columns gets no facets of columns, so that one tenant cannot hold up the sender with one event.
const COLUMNS: usize = 5000;
/// Each column repeats the name of its source.
const LONGEST_NAME: usize = 512;

/// A job and its data sets: what the events of one run share. Its JSON is stored in statuses, and must stay readable.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Subject {
    job: Job,
    inputs: Vec<DataSet>,
    outputs: Vec<DataSet>,
}

/// One change of a run.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    event_type: &'static str,
    event_time: Timestamp,
    producer: &'static str,
    #[serde(rename = "schemaURL")]
    schema_url: &'static str,
    run: RunId,
    #[serde(flatten)]
    subject: Subject,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct RunId {
    run_id: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Job {
    #[serde(flatten)]
    name: Name,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    facets: BTreeMap<String, Facet>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Name {
    namespace: String,
    name: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct DataSet {
    #[serde(flatten)]
    name: Name,
    facets: BTreeMap<String, Facet>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    output_facets: BTreeMap<String, Facet>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Facet {
    #[serde(rename = "_producer")]
    producer: String,
    #[serde(rename = "_schemaURL")]
    schema_url: String,
    #[serde(flatten)]
    content: Content,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum Content {
    Schema { fields: Vec<Field> },
    Columns { fields: BTreeMap<String, Sources> },
    Statistics { row_count: i64 },
    JobType { processing_type: String, integration: String, job_type: String },
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Field {
    name: String,
    r#type: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Sources {
    input_fields: [Source; 1],
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Source {
    #[serde(flatten)]
    name: Name,
    field: String,
}

impl From<Content> for Facet {
    fn from(content: Content) -> Self {
        let (version, name) = match content {
            Content::Schema { .. } => ("1-2-0", "SchemaDatasetFacet"),
            Content::Columns { .. } => ("1-2-0", "ColumnLineageDatasetFacet"),
            Content::Statistics { .. } => ("1-0-2", "OutputStatisticsOutputDatasetFacet"),
            Content::JobType { .. } => ("2-0-3", "JobTypeJobFacet"),
        };
        let schema_url = format!("https://openlineage.io/spec/facets/{version}/{name}.json#/$defs/{name}");
        Self { producer: PRODUCER.to_owned(), schema_url, content }
    }
}

impl Subject {
    /// Describes a deployment's runs, unless its package switches lineage off.
    pub fn new(deployment: &PackageDeployment, package: &Package, links: &[Link]) -> Option<Self> {
        let settings = package.transform.spec.lineage.clone().unwrap_or_default();
        let origin = deployment.namespace().unwrap_or_default();
        // A package chooses the job's namespace. The name keeps it from posing as another tenant's job.
        let job = Name {
            name: format!("{origin}.{}", deployment.name_any()),
            namespace: settings.namespace.unwrap_or(origin),
        };
        let side = |direction| {
            links.iter().filter(|link| link.direction == direction).map(|link| data_set(link, links)).collect()
        };
        (settings.enabled != Some(false)).then(|| Self {
            job: Job { name: job, facets: BTreeMap::new() },
            inputs: side(Direction::Input),
            outputs: side(Direction::Output),
        })
    }

    /// Marks the job as a stream, whose data sets a server should show before the run ends.
    fn streaming(mut self) -> Self {
        let [processing_type, integration, job_type] = ["STREAMING", "BKO", "JOB"].map(str::to_owned);
        self.job.facets.insert("jobType".into(), Content::JobType { processing_type, integration, job_type }.into());
        self
    }

    /// The event of a run that has reached `status`. `now` stands in for a time that the run lacks.
    pub fn event(&self, run: &Run, status: RunStatus, now: Timestamp) -> Event {
        let (event_type, time) = match status {
            RunStatus::Running => ("START", run.start_time.as_ref().or(run.completion_time.as_ref())),
            RunStatus::Succeeded => ("COMPLETE", run.completion_time.as_ref()),
            RunStatus::Failed => ("FAIL", run.completion_time.as_ref()),
            RunStatus::Aborted => ("ABORT", run.completion_time.as_ref()),
        };
        let mut subject = self.clone();
        // A run reports one count, which cannot be divided among several outputs.
        if let (RunStatus::Succeeded, Some(row_count), [only]) = (status, run.records_processed, &mut *subject.outputs)
        {
            only.output_facets.insert("outputStatistics".into(), Content::Statistics { row_count }.into());
        }
        Event {
            event_type,
            event_time: time.map_or(now, |time| time.0),
            producer: PRODUCER,
            schema_url: "https://openlineage.io/spec/2-0-2/OpenLineage.json#/$defs/RunEvent",
            run: RunId { run_id: run.uid.clone() },
            subject,
        }
    }
}

fn data_set(link: &Link, links: &[Link]) -> DataSet {
    let fits = links.iter().map(|link| link.data_set.schema.len()).sum::<usize>() <= COLUMNS;
    let (columns, mut facets) = (if fits { link.data_set.schema.as_slice() } else { &[] }, BTreeMap::new());
    if !columns.is_empty() {
        let fields = columns.iter().map(|column| Field { name: column.name.clone(), r#type: column.type_.clone() });
        facets.insert("schema".into(), Content::Schema { fields: fields.collect() }.into());
    }
    let derived = columns.iter().filter_map(|column| {
        let (data_set, field) = column.from.as_ref()?.rsplit_once('.')?;
        let name = name(links.iter().find(|other| other.name == data_set)?);
        Some((column.name.clone(), Sources { input_fields: [Source { name, field: field.to_owned() }] }))
    });
    let fields: BTreeMap<_, _> = derived.collect();
    if link.direction == Direction::Output && !fields.is_empty() {
        facets.insert("columnLineage".into(), Content::Columns { fields }.into());
    }
    DataSet { name: name(link), facets, output_facets: BTreeMap::new() }
}

/// The forms of <https://openlineage.io/docs/spec/naming>, with the Store's name in place of host and database.
fn name(Link { store, data_set, name, .. }: &Link) -> Name {
    let dialect = Dialect::of(&store.spec.connector);
    let own = format!("{0}.{1}/{0}", store.name_any(), store.namespace().unwrap_or_default());
    let scheme = if dialect == Dialect::Postgres { "postgres" } else { store.spec.connector.as_str() };
    let given =
        store.annotations().get(NAME_ANNOTATION).filter(|given| given.len() <= LONGEST_NAME && !given.contains('@'));
    let (scheme, rest) = given.and_then(|given| given.split_once("://")).unwrap_or((scheme, &own));
    let (authority, database) = rest.split_once('/').unwrap_or((rest, &data_set.store));
    let location = [&data_set.table, &data_set.prefix, &data_set.topic].into_iter().flatten().next().unwrap_or(name);
    let [scheme, location] = [scheme, location.as_str()].map(|text| &text[..text.floor_char_boundary(LONGEST_NAME)]);
    let name = match (dialect, location.split('.').count()) {
        (Dialect::Postgres, 1) => format!("{database}.public.{location}"),
        (Dialect::Postgres, 2) | (Dialect::MySql | Dialect::ClickHouse, 1) => format!("{database}.{location}"),
        (Dialect::S3, _) if location != "/" => location.trim_matches('/').to_owned(),
        _ => location.to_owned(),
    };
    Name { namespace: format!("{scheme}://{authority}"), name }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::stores::lookup;
    use crate::stores::tests::{Cells, package, parse};

    #[test]
    fn an_event_names_data_sets_and_columns_but_no_value_of_a_store() {
        let mut package = package("dataset: raw");
        let mut links = lookup(&package, "dev", "dev", &Cells).unwrap();
        let deployment = PackageDeployment { metadata: parse("{name: totals, namespace: dev}"), ..Default::default() };
        let run = parse("{uid: u, recordsProcessed: 7, completionTime: '2026-01-02T03:04:05Z'}");
        let subject = Subject::new(&deployment, &package, &links).unwrap();
        let event = json!(subject.event(&run, RunStatus::Succeeded, Timestamp::UNIX_EPOCH));
        assert!(!event.to_string().contains("canary"));
        assert_eq!([&event["eventTime"], &event["job"]["name"]], ["2026-01-02T03:04:05Z", "dev.totals"]);
        let output = &event["outputs"][0];
        assert_eq!([&output["namespace"], &output["name"]], ["postgres://a-b.dev", "a-b.sales.totals"]);
        assert_eq!(output["outputFacets"]["outputStatistics"]["rowCount"], 7);
        let source = json!({"namespace": "postgres://db.dev", "name": "db.public.raw", "field": "at"});
        assert_eq!(output["facets"]["columnLineage"]["fields"], json!({"day": {"inputFields": [source]}}));

        Arc::make_mut(&mut links[0].store)
            .annotations_mut()
            .insert(NAME_ANNOTATION.into(), "postgres://h:5432/d".into());
        assert_eq!(json!(name(&links[0])), json!({"namespace": "postgres://h:5432", "name": "d.public.raw"}));

        package.transform.spec.lineage = Some(parse("enabled: false"));
        assert!(Subject::new(&deployment, &package, &links).is_none());
    }
}
