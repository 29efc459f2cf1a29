use std::fs;
use std::time::SystemTime;

use bko_apps_core::api::{App, Blob, Build, BuildPhase, Image, Release, ReleasePhase, ReleaseSpec, annotation};
use bko_apps_core::disk::Disk;
use bko_apps_core::{preview, project};
use kube::ResourceExt as _;
use kube::api::ObjectMeta;
use serde_json::json;

use super::files;
use super::history::History;
use super::plan::{Contents, Plan, plan};
use crate::collect::keep::{HOUR, Repository, Sources, Stored};
use crate::collect::volume::{ImagePart, blob, enter};

fn at(hour: u32) -> SystemTime {
    SystemTime::UNIX_EPOCH + HOUR * hour
}

#[derive(Default)]
struct World {
    apps: Vec<App>,
    builds: Vec<Build>,
    releases: Vec<Release>,
    contents: Contents,
}

impl World {
    /// Adds an app with hourly deploys. Release `a1` has the image `a1`, whose own layer takes 2% of the disk.
    fn with(mut self, name: &str, deploys: u32) -> Self {
        let mut app = App::default();
        app.metadata.namespace = Some(name.into());
        let status = app.status.get_or_insert_default();
        [status.live_release, status.latest_release, status.latest_build] = [Some(deploys); 3];
        let (id, changed) = (project::id(&app), at(deploys));
        let path = project::repository_path(&id);
        let mut repository = Repository { path: path.clone(), revisions: [].into(), tags: [].into(), changed };
        let mut sources = Sources { id, archives: [].into(), changed };
        for number in 1..=deploys {
            let [digest, layer, source] = ["", "-layer", "-source"].map(|part| format!("{name}{number}{part}"));
            let (images, stored) = (&mut self.contents.images, |size| Stored { size, changed: at(number) });
            images.blobs.extend([
                (digest.clone(), stored(0)),
                (layer.clone(), stored(20)),
                ("base".into(), stored(90)),
            ]);
            images.references.insert(digest.clone(), vec!["base".into(), layer]);
            repository.revisions.insert(digest.clone());
            sources.archives.insert(source.clone(), stored(0));
            self.contents.pushed.insert((path.clone(), digest.clone()), at(number));

            let created = format!("1970-01-01T{number:02}:00:00Z");
            let metadata = json!({"namespace": name, "name": digest, "creationTimestamp": created});
            let metadata: ObjectMeta = bko_base::json::from_value(&metadata).unwrap();
            let mut build = Build { metadata: metadata.clone(), ..Build::default() };
            (build.spec.number, build.spec.source.blob) = (number, Some(Blob { sha256: source, ..Blob::default() }));
            let status = build.status.get_or_insert_default();
            (status.phase, status.digest) = (Some(BuildPhase::Succeeded), Some(format!("sha256:{digest}")));
            self.builds.push(build);
            let mut release = Release { metadata, spec: spec(number, &digest), status: None };
            let status = release.status.get_or_insert_default();
            status.phase = Some(ReleasePhase::Superseded);
            status.live_at.clone_from(&release.metadata.creation_timestamp);
            self.releases.push(release);
        }
        self.contents.images.repositories.push(repository);
        self.contents.sources.push(sources);
        self.apps.push(app);
        self
    }

    fn plan(&self, used_percent: u64) -> Plan {
        let mut history = History::default();
        self.apps.iter().for_each(|app| history.add_app(app));
        self.builds.iter().for_each(|build| history.add_build(build));
        self.releases.iter().for_each(|release| history.add_release(release));
        let disk = Disk { capacity_bytes: 1000, available_bytes: 1000 - 10 * used_percent, ..Disk::default() };
        plan(&history, &self.contents, &disk, at(23))
    }

    fn trimmed(&self, used_percent: u64) -> String {
        Vec::from_iter(self.plan(used_percent).unmarked.into_iter().map(|(_, name)| name)).join(" ")
    }

    fn deleted(&self, used_percent: u64) -> String {
        Vec::from_iter(self.plan(used_percent).deleted).join(" ")
    }
}

fn spec(number: u32, digest: &str) -> ReleaseSpec {
    let image = Image { reference: format!("registry/app@sha256:{digest}"), ..Image::default() };
    ReleaseSpec { number, image, build: Some(number), ..ReleaseSpec::default() }
}

#[test]
fn previews_go_first_and_then_the_oldest_releases_as_far_as_needed() {
    let mut world = World::default().with("a", 6).with("b", 5).with("p", 4);
    world.apps[2].labels_mut().insert(preview::PARENT.into(), "a".into());
    assert_eq!([68, 70, 75].map(|used| world.trimmed(used)), ["p1", "p1 p2", "p1 p2 a1 b1 a2"]);
}

#[test]
fn old_releases_keep_their_share_until_pruning_the_caches_has_failed() {
    let world = World::default().with("a", 5);
    assert_eq!([68, 77, 81, 100].map(|used| world.trimmed(used)), ["a1", "a1", "a1 a2", "a1 a2 a3"]);
}

#[test]
fn an_image_is_deleted_only_after_its_release_is_marked_and_shared_layers_stay() {
    let mut world = World::default().with("a", 3);
    assert_eq!(world.deleted(100), "a1-source");
    world.releases[0].annotations_mut().insert(annotation::TRIMMED.into(), "true".into());
    assert_eq!([world.trimmed(100), world.deleted(100)], ["", "a1 a1-layer a1-source"]);
}

#[test]
fn images_that_are_in_use_or_about_to_be_stay_on_a_full_disk() {
    let trimmed = |change: fn(&mut World)| {
        let mut world = World::default().with("a", 5).with("b", 1);
        change(&mut world);
        world.trimmed(100)
    };
    assert_eq!(trimmed(|world| world.releases[5].spec = spec(1, "a2")), "a1 a3", "promoted");
    assert_eq!(trimmed(|world| world.releases[4].spec = spec(5, "a4")), "a1 a2", "restarted");
    assert_eq!(trimmed(|world| world.releases[0].status = None), "a2 a3", "in progress");
    assert_eq!(trimmed(|world| world.apps[0].status.as_mut().unwrap().live_release = Some(2)), "a3 a4", "failed");
    assert_eq!(trimmed(|world| world.builds[1].status = None), "a1", "pushed during a running build");
    let roll_back = |world: &mut World| {
        world.apps[0].annotations_mut().insert(annotation::ROLLBACK_TO.into(), "1".into());
    };
    assert_eq!(trimmed(roll_back), "");
}

#[test]
fn a_closed_preview_loses_its_images_but_a_destroyed_app_and_the_farm_do_not() {
    let contents = World::default().with("a", 1).with("f", 1).with("p", 1).contents;
    let mut world = World { contents, ..World::default() }.with("b", 9);
    world.contents.images.repositories[1].path = "farm/team".into();
    world.contents.previews.insert(world.contents.sources[2].id.clone());
    assert_eq!([world.trimmed(68), world.deleted(68)], ["", "p1 p1-layer"]);
}

#[test]
fn blobs_return_from_the_trash_if_a_push_has_used_them_meanwhile() {
    let folder = tempfile::tempdir().unwrap();
    let (data, [manifest, used, unused]) = (folder.path(), ["a", "b", "c"].map(|digit| digit.repeat(64)));
    let text = json!({"layers": [{"digest": format!("sha256:{used}")}]}).to_string();
    for (digest, content) in [(&manifest, text.as_str()), (&used, "used"), (&unused, "unused")] {
        fs::create_dir_all(blob(data, digest).parent().unwrap()).unwrap();
        fs::write(blob(data, digest), content).unwrap();
        files::move_to_trash(data, digest).unwrap();
        assert!(!blob(data, digest).exists());
    }
    enter(data, "farm/team", &[ImagePart { sha256: manifest.clone(), size: 0, is_manifest: true }]).unwrap();
    assert_eq!(files::empty_trash(data).unwrap(), 6);
    assert_eq!([manifest, used, unused].map(|digest| blob(data, &digest).exists()), [true, true, false]);
}
