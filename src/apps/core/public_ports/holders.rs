//! Which project has which port.

use std::collections::BTreeMap;

use bko_workload::fields::MetadataExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{Port, grants};
use crate::api::label;
use crate::project;

/// The project of each granted port. A restore can bring back a grant that another project has by now, so the latest
/// grant counts.
pub fn find(namespaces: &[ObjectMeta]) -> BTreeMap<Port, String> {
    let mut all: Vec<(i64, Port, &str)> = Vec::new();
    for namespace in namespaces.iter().filter(|namespace| namespace.deletion_timestamp.is_none()) {
        let Some(app) = namespace.label(label::APP) else { continue };
        if namespace.name == Some(project::namespace(app)) {
            all.extend(grants(namespace).into_iter().map(|(port, time)| (time, port, app)));
        }
    }
    all.sort_unstable();
    let mut holders = BTreeMap::new();
    for (_, port, app) in all {
        holders.insert(port, app.to_owned());
    }
    holders
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_latest_grant_of_a_real_project_counts() {
        let namespace = |name: &str, app: &str, time: &str| -> ObjectMeta {
            let labels = json!({label::APP: app, "shpyrd.io/port-53-udp": time});
            bko_base::json::from_value(&json!({"name": name, "labels": labels})).unwrap()
        };
        let port: Port = "53/udp".parse().unwrap();
        let all = [namespace("app-a", "a", "20"), namespace("app-b", "b", "10"), namespace("other", "c", "30")];
        assert_eq!(port.label(), "shpyrd.io/port-53-udp");
        assert_eq!(find(&all), BTreeMap::from([(port, "a".to_owned())]));
    }
}
