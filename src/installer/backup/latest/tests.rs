//! Archives and saves in a folder, and what a restore gets from them.

use std::io::Cursor;

use bko_backup::{ArchiveWriter, SUFFIX, name_at};
use jiff::Timestamp;
use serde_json::json;
use tokio::io::AsyncReadExt as _;

use super::*;
use crate::contract::{Contents as _, Contribution, Data, Reader, Saved};
use crate::failpoint::Countdown;
use crate::layout::{Manifest, Planned};
use crate::shelf;

/// Writes into `archives/FOLDER`. Each project has an object and a stream with the time, and in an archive also a dump.
async fn write(root: &Place, folder: &str, second: i64, projects: &str, left_out: &str) {
    let is_save = folder.ends_with(SAVES);
    let left = left_out.split_whitespace().map(str::to_owned).collect();
    let mut manifest = Manifest { is_save, left_out: left, ..Manifest::default() };
    let mut saved = Contribution::default();
    for name in projects.split_whitespace() {
        let project = Some(name.to_owned());
        saved.objects.push(Saved { project: project.clone(), object: json!(format!("{name} {second}")) });
        manifest.borrowed.extend(is_save.then(|| format!("apps/data/dumps/{name}/")));
        for name in [format!("images/{name}")].into_iter().chain((!is_save).then(|| format!("dumps/{name}/db"))) {
            let reader: Reader = Box::pin(Cursor::new(second.to_string()));
            saved.data.push(Data { name, project: project.clone(), open: Box::pin(async { Ok(reader) }) });
        }
    }
    let (place, time) = (shelf::of(root, folder).unwrap(), Timestamp::from_second(second).unwrap());
    let recipients = [Identity::derive(&[1; 32]).recipient()];
    let mut archive = ArchiveWriter::begin(&place, &name_at(time, SUFFIX), &recipients, time).await.unwrap();
    let planned = Planned { manifest, profile: None, keys: Vec::new(), families: vec![("apps", saved)] };
    planned.write(&mut archive, &Countdown::new(None)).await.unwrap();
    archive.finish(json!({}), json!({"projects": projects, "leftOut": left_out})).await.unwrap();
}

async fn open(root: &Place, is_last_state: bool, projects: &[String]) -> Opened {
    let all = shelf::list_all(root).await.unwrap();
    let chosen = Wanted { is_last_state, projects }.pick(&all).unwrap();
    let opener = Opener { identities: &[Identity::derive(&[1; 32])], max_json_values: 1000 };
    opener.open(&chosen.place, &chosen.backup.name).await.unwrap()
}

/// The objects, and then each stream with its contents.
async fn contents(opened: &Opened) -> Vec<String> {
    let part = opened.part("apps", &[], true).unwrap();
    let mut lines: Vec<_> = part.objects.iter().map(|saved| saved.object.as_str().unwrap().to_owned()).collect();
    for held in part.data() {
        let mut text = String::new();
        part.read(&held.name).await.unwrap().read_to_string(&mut text).await.unwrap();
        lines.push(format!("{} {text}", held.name));
    }
    lines
}

#[tokio::test]
async fn what_was_lost_returns_to_its_last_state() {
    let folder = tempfile::tempdir().unwrap();
    let root = &Place::folder(folder.path());
    write(root, "lost", 1, "blog shop", "").await;
    write(root, "lost/changes", 2, "blog shop", "").await;
    write(root, "lost/changes", 3, "shop", "").await;
    write(root, "empty/changes", 4, "", "").await;
    assert_eq!(contents(&open(root, true, &[]).await).await, ["shop 3", "images/shop 3", "dumps/shop/db 1"]);
    assert_eq!(open(root, true, &["blog".into()]).await.created().as_second(), 2, "the deleted project");
    assert_eq!(open(root, false, &[]).await.created().as_second(), 1, "a running installation");
}

#[tokio::test]
async fn a_project_that_was_left_out_comes_from_an_earlier_save_or_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let root = &Place::folder(folder.path());
    write(root, "one", 1, "blog shop", "").await;
    write(root, "one/changes", 2, "blog shop", "").await;
    write(root, "one/changes", 3, "shop", "blog").await;
    write(root, "one", 4, "shop", "blog new").await;
    let opened = open(root, true, &[]).await;
    assert_eq!(contents(&opened).await, ["shop 4", "blog 2", "images/shop 4", "dumps/shop/db 4", "images/blog 2"]);
    let mut verdicts = Vec::new();
    for closing in left_out_projects(&opened, &[]) {
        verdicts.extend(closing.run.await.unwrap());
    }
    let states: Vec<_> = verdicts.iter().map(|verdict| (verdict.name.as_str(), verdict.up)).collect();
    assert_eq!(states, [("project blog", true), ("project new", false)]);
    assert!(verdicts[0].message.contains("1970-01-01T00:00:02Z"), "{verdicts:?}");
}
