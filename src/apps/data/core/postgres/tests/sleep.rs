//! The database of a preview sleeps and wakes.

use bko_apps_core::api::{App, annotation};
use bko_apps_core::preview::sleep::IDLE;
use bko_base::condition;
use bko_base::write::Write;
use serde_json::json;

use super::world::{World, read};
use crate::postgres::{Certificate, plan};
use crate::project::Project;

/// Makes one pass while the App says that its add-ons are idle. Returns the number of writes.
fn idle_pass(world: &mut World) -> usize {
    let mut app = App::default();
    app.status.get_or_insert_default().conditions.push(condition::new(IDLE, true, IDLE, "", None, world.now));
    let project = Project { app: Some(app), ..world.project() };
    let new = Certificate::default();
    let writes = plan(&read(&world.database), &project, &new, &world.jobs(), &world.config, world.now).writes;
    for write in &writes {
        match write {
            Write::Status(new) => world.database["status"] = new["status"].clone(),
            Write::Create(object) | Write::Update(object) => world.put(object.clone()),
            Write::Event(_) => {}
            other => panic!("{other:?}"),
        }
    }
    writes.len()
}

#[test]
fn a_server_stops_only_after_its_status_says_so_and_a_backup_wakes_it() {
    let mut world = World::running(json!({}), false);
    assert_eq!(idle_pass(&mut world), 0, "production never sleeps");
    world.is_preview = true;
    for replicas in [1, 0] {
        idle_pass(&mut world);
        assert_eq!(world.condition("Ready")["reason"], "Sleeping");
        assert_eq!(world.one("StatefulSet")["spec"]["replicas"], replicas);
    }
    assert_eq!(idle_pass(&mut world), 0);

    world.database["metadata"]["annotations"] = json!({annotation::BACKUP_AT: "now"});
    idle_pass(&mut world);
    assert_eq!(world.one("StatefulSet")["spec"]["replicas"], 1);
    assert_eq!(world.condition("Ready")["reason"], "Starting");
}

#[test]
fn a_cluster_hibernates_until_the_preview_wakes() {
    let mut world = World::new(json!({"provider": "cnpg"}), false);
    (world.is_preview, world.has_cnpg) = (true, true);
    world.settle();
    idle_pass(&mut world);
    idle_pass(&mut world);
    assert_eq!(world.one("Cluster")["metadata"]["annotations"]["cnpg.io/hibernation"], "on");
    world.settle();
    assert_eq!(world.one("Cluster")["metadata"]["annotations"]["cnpg.io/hibernation"], "off");
}
