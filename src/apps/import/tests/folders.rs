//! The files of a mounted folder arrive or are named, whatever the folder is called.

use std::collections::BTreeMap;

use super::{Request, has, request, with};
use crate::import::from_files;

#[test]
fn the_files_of_a_folder_called_data_arrive_or_are_named() {
    for (target, arrives) in [("/docker-entrypoint-initdb.d", true), ("/etc/app", true), ("/srv/app", false)] {
        let compose = format!("services: {{job: {{image: job, volumes: ['./init-data:{target}']}}}}");
        let files = [("compose.yaml".to_owned(), compose), ("init-data/01.sql".to_owned(), "SELECT 1;".to_owned())];
        let converted = from_files("shop", &BTreeMap::from(files)).unwrap();
        assert_eq!((converted.text.contains(&format!("{target}/01.sql")), converted.summary.whole), (arrives, arrives));
        assert_eq!(converted.summary.unsupported.concat().contains("such as 01.sql"), !arrives);
    }
}

#[test]
fn a_mounted_script_keeps_its_executable_bit() {
    let compose = "services: {job: {image: job, volumes: ['./start:/start', './notes:/notes']}}";
    let request = Request { is_executable: Some(&|path| path == "start"), ..request() };
    let text = with(&request, &[("compose.yaml", compose), ("start", "echo"), ("notes", "a")]).unwrap().text;
    has(&text, &["source: start, executable: true}", "source: notes}"]);
}
