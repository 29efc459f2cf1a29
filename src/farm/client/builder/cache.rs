//! Adds the cold caches of a build's daemons to its job, in the builders' syntax. Pure.

use super::{Bake, Job, Node, Spec, csv};
use crate::api::Cache;

/// Up to so many targets of a bake read each other's cold caches. The requests for that grow with the square.
const MOST_SHARED: usize = 16;

impl Job {
    /// Whether it has an S3 cache of the user's, whose credentials may come from anywhere.
    pub(crate) fn names_s3(&self) -> bool {
        let (lists, extra) = match self {
            Self::Build(spec) => ([&spec.cache_from, &spec.cache_to], &spec.extra),
            // A definition that was not read may have one.
            Self::Bake(bake) => return bake.own_s3 || bake.resolved.is_empty(),
        };
        let mut own =
            lists.into_iter().flatten().map(Into::into).chain(extra.iter().map(|word| word.to_string_lossy()));
        own.any(|word: std::borrow::Cow<'_, str>| word.contains("type=s3"))
    }

    /// The job with the external caches of its daemons added.
    pub(super) fn cached(&self, nodes: &[Node]) -> Self {
        let mut job = self.clone();
        let (from, to) = match &mut job {
            Self::Build(spec) => (&mut spec.cache_from, &mut spec.cache_to),
            Self::Bake(bake) => (&mut bake.cache_from, &mut bake.cache_to),
        };
        let caches = || nodes.iter().filter_map(|node| node.cache.as_ref());
        from.extend(caches().flat_map(imports));
        // With several daemons, each would write the caches of all.
        let written = caches().next().filter(|_| nodes.len() == 1);
        let mut overrides = Vec::new();
        match self {
            Self::Build(Spec { cache_part: Some(stage), .. }) => {
                from.extend(caches().flat_map(|cache| imports(&part(cache, stage))));
                to.extend(written.and_then(|cache| export(&part(cache, stage))));
            }
            Self::Bake(Bake { resolved, .. }) if !resolved.is_empty() => {
                for target in resolved {
                    let readers = if resolved.len() <= MOST_SHARED { "*" } else { target };
                    let read = caches().flat_map(|cache| imports(&part(cache, target)));
                    overrides.extend(read.map(|cache| format!("{readers}.cache-from+={cache}")));
                    let export = written.and_then(|cache| export(&part(cache, target)));
                    overrides.extend(export.map(|cache| format!("{target}.cache-to+={cache},ignore-error=true")));
                }
            }
            _ => to.extend(written.and_then(export)),
        }
        to.iter_mut().for_each(forgive);
        if let Self::Bake(bake) = &mut job {
            bake.overrides.extend(overrides);
        }
        job
    }
}

/// The cache of one of several builds of a project. An export replaces the whole manifest of its name.
fn part(cache: &Cache, name: &str) -> Cache {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '-' || c == '.' { c } else { '_' };
    Cache { name: format!("{}-{}", cache.name, name.chars().map(plain).collect::<String>()), ..cache.clone() }
}

/// A cache that was exported with a shared key stays readable until it expires.
fn imports(cache: &Cache) -> Vec<String> {
    let has_unprefixed = cache.scope.as_ref().is_some_and(|scope| scope.import_unprefixed);
    options(cache, true).into_iter().chain(options(cache, false).filter(|_| has_unprefixed)).collect()
}

fn options(cache: &Cache, is_prefixed: bool) -> Option<String> {
    if cache.kind != "s3" || cache.bucket.is_empty() {
        return None;
    }
    let mut fields = vec![
        "type=s3".to_owned(),
        format!("region={}", cache.region),
        format!("bucket={}", cache.bucket),
        format!("name={}", cache.name),
    ];
    if !cache.endpoint_url.is_empty() {
        fields.extend([format!("endpoint_url={}", cache.endpoint_url), "use_path_style=true".into()]);
    }
    if let Some(scope) = &cache.scope {
        if is_prefixed {
            fields.push(format!("manifests_prefix={}", scope.manifests_prefix));
            fields.push(format!("blobs_prefix={}", scope.blobs_prefix));
        }
        fields.push(format!("access_key_id={}", scope.access_key_id));
        fields.push(format!("secret_access_key={}", scope.secret_access_key));
        fields.push(format!("session_token={}", scope.session_token));
    }
    Some(fields.iter().map(|field| csv(field)).collect::<Vec<_>>().join(","))
}

fn export(cache: &Cache) -> Option<String> {
    if cache.skip_export { None } else { options(cache, true).map(|fields| format!("{fields},mode=max")) }
}

/// A cache that cannot be written is no reason for a build to fail.
fn forgive(cache_to: &mut String) {
    if !cache_to.contains("ignore-error=") && cache_to.contains('=') {
        cache_to.push_str(",ignore-error=true");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builder::Builder;
    use crate::builder::tests::{buildx, node, printed, told};

    #[test]
    fn the_route_s_cache_is_read_and_written_and_may_fail_without_failing_the_build() {
        let cache = Cache {
            kind: "s3".into(),
            bucket: "b".into(),
            region: "r".into(),
            endpoint_url: "http://minio:9000".into(),
            name: "p1".into(),
            skip_export: false,
            scope: None,
        };
        let with = |cache: Cache| Node { cache: Some(cache), ..node("amd64") };
        let spec = Spec { context: ".".into(), ..Spec::default() };
        let fields = "type=s3,region=r,bucket=b,name=p1,endpoint_url=http://minio:9000,use_path_style=true";
        for builder in [buildx(), Builder::Buildctl("buildctl".into())] {
            let text = printed(&builder, &spec, &[with(cache.clone())]);
            assert!(text.contains(&format!(" {fields} ")), "{text}");
            assert!(text.contains(&format!(" {fields},mode=max,ignore-error=true")), "{text}");
            let text = printed(&builder, &spec, &[with(Cache { skip_export: true, ..cache.clone() })]);
            assert!(text.contains(fields) && !text.contains("mode=max"), "{text}");
            let text = printed(&builder, &spec, &[with(Cache { kind: "later".into(), ..cache.clone() })]);
            assert!(!text.contains("cache"), "{text}");
        }
    }

    #[test]
    fn a_scoped_cache_is_written_only_to_its_folders_and_also_read_from_where_a_shared_key_wrote_it() {
        let scope = r#"{"manifestsPrefix": "m/", "blobsPrefix": "b/", "accessKeyId": "i", "secretAccessKey": "s",
            "sessionToken": "t", "importUnprefixed": true}"#;
        let cache = format!(r#"{{"type": "s3", "bucket": "b", "region": "r", "name": "p1", "scope": {scope}}}"#);
        let cache: Cache = bko_base::json::from_slice(cache.as_bytes()).unwrap();
        let place = "type=s3,region=r,bucket=b,name=p1";
        let key = "access_key_id=i,secret_access_key=s,session_token=t";
        let own = format!("{place},manifests_prefix=m/,blobs_prefix=b/,{key}");
        assert_eq!(imports(&cache), [own.clone(), format!("{place},{key}")]);
        assert_eq!(export(&cache), Some(format!("{own},mode=max")));
    }

    #[test]
    fn each_target_and_stage_has_a_cold_cache_of_its_own() {
        let cache =
            Cache { kind: "s3".into(), bucket: "b".into(), region: "r".into(), name: "p1".into(), ..Cache::default() };
        let nodes = [Node { cache: Some(cache), ..node("amd64") }];
        let s3 = |name: &str| format!("type=s3,region=r,bucket=b,name={name}");
        let bake = |resolved: Vec<String>| told(&buildx(), &Job::Bake(Bake { resolved, ..Bake::default() }), &nodes);
        let text = bake(vec!["web".into(), "worker".into()]);
        for target in ["web", "worker"] {
            let own = s3(&format!("p1-{target}"));
            assert!(text.contains(&format!("'*.cache-from+={own}'")), "{text}");
            assert!(text.contains(&format!("{target}.cache-to+={own},mode=max,ignore-error=true")), "{text}");
        }
        assert!(text.contains(&format!("'*.cache-from+={}'", s3("p1"))) && !text.contains("*.cache-to"), "{text}");
        let many = bake((0..=MOST_SHARED).map(|n| format!("t{n}")).collect());
        assert!(many.matches("*.cache-from").count() == 1 && many.contains("t3.cache-from+="), "{many}");
        assert!(bake(Vec::new()).contains(&format!("*.cache-to+={},mode=max", s3("p1"))), "a file that was not read");
        let spec = Spec { context: ".".into(), cache_part: Some("test".into()), ..Spec::default() };
        let text = printed(&buildx(), &spec, &nodes);
        let (project, stage) = (s3("p1"), s3("p1-test"));
        assert!(
            text.contains(&format!("--cache-from {project} --cache-from {stage} --cache-to {stage},mode")),
            "{text}"
        );
    }
}
