use super::*;

fn deploy(body: Value) -> Result<Deploy, String> {
    let body: Deployment = bko_base::json::from_value(&body).map_err(|error| error.to_string())?;
    body.read().map_err(|failure| failure.error.unwrap().to_string())
}

#[test]
fn a_deploy_arrives_as_it_was_sent() {
    let settings = json!({"build": {"root": false}, "processes": {"web": {"replicas": 0, "sleep": {}}, "clock": {}}});
    let blob = Blob { sha256: "a".repeat(64), url: None, r#ref: Some("abc".into()) };
    let sent = Deploy {
        switch_to: vec!["db2".into()],
        source: Some(Source { blob: Some(blob), app_path: Some("web".into()), ..Source::default() }),
        settings: Some(Settings { place: "shpyrd.yaml".into(), spec: bko_base::json::from_value(&settings).unwrap() }),
        subject: Some("Mend the cart".into()),
        author: Some("Some One".into()),
        rehearse: Some(false),
        ..Deploy::default()
    };
    assert_eq!(format!("{:?}", deploy(json!(Deployment::new(&sent, None))).unwrap()), format!("{sent:?}"));
}

#[test]
fn an_earlier_console_meets_no_new_field_unless_it_is_asked_for() {
    assert_eq!(json!(Deployment::new(&Deploy::default(), None)).get("rehearse"), None);
    assert_eq!(json!(Deployment::new(&Deploy::default(), None)).get("author"), None);
}

#[test]
fn a_deploy_says_no_more_than_a_verb_can() {
    let sha256 = "a".repeat(64);
    for (body, want) in [
        (json!({"blob": {"sha256": sha256, "url": "https://a.test/other"}}), "unknown field `url`"),
        (json!({"image": "a", "annotations": {}}), "unknown field `annotations`"),
        (json!({"image": "a", "settings": {"id": "other"}}), "does not set \"id\""),
        (json!({"image": "a", "settings": {"maintenance": true}}), "does not set \"maintenance\""),
        (json!({"settings": {"processes": {"web": {"replica": 2}}}}), "settings.processes.web.replica: unknown field"),
        (json!({"blob": {"sha256": "../other"}}), "64 lowercase hexadecimal digits"),
        (json!({"image": "a", "blob": {"sha256": sha256}}), "only one of"),
        (json!({"image": "a".repeat(LONGEST_TEXT + 1)}), "image: expected at most"),
    ] {
        let said = deploy(body).unwrap_err();
        assert!(said.contains(want), "{said}");
    }
    assert!(deploy(json!({"settings": {"env": [{"name": "A", "value": ""}], "globals": {"disabled": false}}})).is_ok());
}

#[test]
fn a_refused_config_var_is_not_repeated() {
    let read = |body| bko_base::json::from_value::<ConfigChange>(&body).unwrap().changes();
    for body in [
        json!({"unset": ["A=canary"]}),
        json!({"set": {"canary canary": ""}}),
        json!({"set": {"A": "canary\0"}}),
        json!({"set": {"A": "canary"}, "unset": ["A"]}),
    ] {
        assert!(!read(body).unwrap_err().error.unwrap().to_string().contains("canary"));
    }
    let changes = Changes::from([("A".into(), Some("1".into())), ("B".into(), None)]);
    assert_eq!(read(json!(ConfigChange::new(changes.clone(), None))).unwrap(), changes);
}

#[test]
fn a_scale_has_limits() {
    let is_taken =
        |processes| Scale { processes: bko_base::json::from_value(&processes).unwrap(), note: None }.order().is_ok();
    let asked = [json!({"web": 0}), json!({"web": -1}), json!({"web": 1001}), json!({"a,b": 1}), json!({})];
    assert_eq!(asked.map(is_taken), [true, false, false, false, false]);
}

#[test]
fn settings_of_only_process_images_need_no_source() {
    let has_source = |processes: Value| deploy(json!({"settings": {"processes": processes}})).unwrap().source.is_some();
    let broker = json!({"image": "mosquitto", "publicPorts": [{"port": 1883, "transport": "tcp"}]});
    assert!(!has_source(json!({"broker": broker})));
    assert!(has_source(json!({"broker": broker, "web": {}})));
}
