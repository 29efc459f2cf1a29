//! The operations over a farm whose history gives set answers, or fails.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use axum::body::{Body, to_bytes};
use axum::response::Response;
use bko_api::{Call, Caller, FarmBuild, LogCopy, LogKeeper, Outcome, Problem, Reason};
use bko_farm_core::provisioner::project::{Detail, Summary};
use bko_farm_history_core::question::Question;
use futures::future::BoxFuture;
use serde_json::{Value, json};

use crate::fixture::{found, row, stored, summary};
use crate::{Act, Acted, Backend, State};

/// Its history is away once the answers are used up.
#[derive(Default)]
struct Farm {
    answers: Mutex<Vec<Value>>,
    asked: Mutex<Vec<Value>>,
    app: Option<Arc<App>>,
}

/// An app that keeps a copy of each log.
#[derive(Default)]
struct App {
    is_running: bool,
    refuses: bool,
    erased: Mutex<Vec<u32>>,
}

impl LogKeeper for App {
    fn find<'a>(&'a self, build: &'a FarmBuild) -> BoxFuture<'a, Outcome<Option<LogCopy>>> {
        let copy = build.deploy.clone().map(|(app, number)| LogCopy { app, number, is_running: self.is_running });
        Box::pin(async { Ok(copy) })
    }

    fn erase<'a>(&'a self, copy: &'a LogCopy) -> BoxFuture<'a, Outcome<()>> {
        Box::pin(async move {
            if self.refuses {
                return Err(Problem::new(Reason::Unavailable, "the controller is not responding"));
            }
            self.erased.lock().unwrap().push(copy.number);
            Ok(())
        })
    }
}

#[async_trait]
impl Backend for Farm {
    async fn projects(&self) -> Outcome<Vec<Summary>> {
        Ok(vec![summary("p1", json!({"phase": "Scaling"}))])
    }

    async fn project(&self, _: &str) -> Outcome<Option<Detail>> {
        let mut detail = json!({
            "daemon": "", "namespace": "", "tier": "warm", "securityProfile": "rootless", "idleSeconds": 1,
            "cacheVolumeGi": 1, "conditions": [], "builds": [],
        });
        detail.as_object_mut().unwrap().extend(json!(self.projects().await?[0]).as_object().unwrap().clone());
        Ok(bko_base::json::from_value(&detail).unwrap())
    }

    async fn queue(&self) -> Outcome<Vec<String>> {
        Ok(vec!["p0".into(), "p1".into()])
    }

    async fn ask(&self, question: &Question) -> Outcome<Value> {
        self.asked.lock().unwrap().push(json!(question));
        self.answers.lock().unwrap().pop().ok_or_else(|| Problem::new(Reason::Unavailable, "away").hint("mend it"))
    }

    fn acts(&self, _: &Summary) -> Vec<Act> {
        vec![Act::Prewarm]
    }

    async fn act(&self, _: &Summary, act: Act) -> Outcome<Acted> {
        self.asked.lock().unwrap().push(json!(act));
        Ok(Acted { message: "done".into(), handle: None })
    }

    fn log_keeper(&self) -> Option<Arc<dyn LogKeeper>> {
        self.app.clone().map(|app| app as Arc<dyn LogKeeper>)
    }

    fn client_lines(&self) -> Vec<String> {
        Vec::new()
    }
}

fn farm(answers: &[Value]) -> Arc<Farm> {
    Arc::new(Farm { answers: Mutex::new(answers.iter().rev().cloned().collect()), ..Farm::default() })
}

/// On the project `p1`, and on a route's id.
async fn call(farm: &Arc<Farm>, operation: &str, body: &str) -> Outcome<Response> {
    let endpoint = super::endpoints().into_iter().find(|endpoint| endpoint.route.id == operation).unwrap();
    let call = Call {
        caller: Caller::admin(),
        parameters: [("key".into(), "p1".into()), ("build".into(), format!("r{:020}", 1))].into(),
        uri: Default::default(),
        headers: Default::default(),
        source: String::new(),
        state: Arc::new(State(farm.clone())),
    };
    (endpoint.handler)(call, Body::from(body.to_owned())).await
}

/// None if it is broken off.
async fn text(response: Outcome<Response>) -> Option<String> {
    String::from_utf8(to_bytes(response.unwrap().into_body(), usize::MAX).await.ok()?.into()).ok()
}

fn window(numbers: &[u32], later: Option<u32>, is_final: bool) -> Value {
    let lines = Vec::from_iter(numbers.iter().map(|it| json!({"number": it, "step": 7, "atMs": 0, "text": "a"})));
    json!({"lines": lines, "total": numbers.last(), "later": later, "isFinal": is_final, "isDropped": false})
}

#[tokio::test]
async fn without_history_three_pages_work_and_say_what_is_missing() {
    for (operation, want) in [
        ("getFarmOverview", "number 2 in the queue"),
        ("explainFarmProject", "number 2 in the queue"),
        ("searchFarmProjects", "\"total\":1"),
    ] {
        let shown = text(call(&farm(&[]), operation, "").await).await.unwrap();
        assert!(shown.contains(want) && shown.contains("\"hint\":\"mend it\""), "{shown}");
    }
    assert_eq!(call(&farm(&[]), "exportFarmBuilds", "").await.unwrap_err().reason, Reason::Unavailable);
}

#[tokio::test]
async fn an_export_has_all_pages_under_one_head_or_is_broken_off() {
    let page = |next: Option<&str>| json!({"rows": [row(json!({}))], "next": next, "sort": "-started"});
    let whole = farm(&[page(Some("x")), page(None)]);
    assert_eq!(text(call(&whole, "exportFarmBuilds", "").await).await.unwrap().lines().count(), 3);
    assert_eq!(whole.asked.lock().unwrap()[1]["builds"]["after"], "x");
    assert_eq!(text(call(&farm(&[page(Some("x"))]), "exportFarmBuilds", "").await).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_log_is_followed_from_before_its_build_to_the_end_with_each_line_once() {
    let begun = json!(found(json!({"build": stored("running")})));
    let (first, second) = (window(&[1, 2], Some(3), false), window(&[3], None, false));
    let farm = farm(&[Value::Null, json!(found(json!({}))), begun, first, second, window(&[4], None, true)]);
    assert_eq!(text(call(&farm, "followFarmBuildLog", "").await).await.unwrap().lines().count(), 4);
    let asked = farm.asked.lock().unwrap();
    assert_eq!(Vec::from_iter(asked.iter().filter_map(|question| question["log"]["from"].as_u64())), [1, 3, 4]);
    assert_eq!(asked[5]["log"]["build"], row(json!({})).id);
}

#[tokio::test]
async fn a_download_ends_at_the_present_end_and_is_never_shown_as_a_page() {
    let farm = farm(&[json!(found(json!({"build": stored("running")}))), window(&[1, 2], None, false)]);
    let response = call(&farm, "downloadFarmBuildLog", "").await.unwrap();
    assert_eq!(response.headers()["x-content-type-options"], "nosniff");
    assert!(response.headers()["content-disposition"].as_bytes().starts_with(b"attachment;"));
    assert_eq!(text(Ok(response)).await.unwrap(), "#7 a\n#7 a\n");
}

#[tokio::test]
async fn only_an_act_that_is_offered_and_has_a_reason_is_done() {
    let farm = farm(&[]);
    let act = async |act, because| {
        call(&farm, "actOnFarmProject", &json!({"act": act, "because": because}).to_string()).await
    };
    assert_eq!(act("remove", "old").await.unwrap_err().reason, Reason::Refused);
    assert_eq!(act("prewarm", " ").await.unwrap_err().reason, Reason::Invalid);
    assert!(text(act("prewarm", "release day").await).await.unwrap().contains("\"because\":\"release day\""));
    assert_eq!(*farm.asked.lock().unwrap(), [json!("prewarm")]);
}

fn bake(is_ambiguous: bool) -> Value {
    let target = |number: u8, status: &str, took: u8| {
        row(json!({"id": format!("b{number:020}"), "status": status, "durationMs": took}))
    };
    let builds = [target(1, "succeeded", 1), target(2, "failed", 9), target(3, "failed", 5)];
    json!(found(json!({"builds": builds, "isAmbiguous": is_ambiguous})))
}

#[tokio::test]
async fn a_bake_shows_the_error_and_the_output_of_the_target_that_failed_first() {
    let mut failed = json!(found(json!({"build": stored("failed")})));
    failed["build"]["summary"]["error"] = json!({"message": "exit code: 7", "step": 7, "lines": []});
    let shown = async |farm: &Arc<Farm>| -> Value {
        serde_json::from_str(&text(call(farm, "getFarmBuild", "").await).await.unwrap()).unwrap()
    };
    let certain = farm(&[bake(false), failed, window(&[1], None, true)]);
    let view = shown(&certain).await;
    assert_eq!(view["why"], "2 of the 3 builds over this route failed.");
    assert_eq!(view["failed"]["summary"]["error"]["message"], "exit code: 7");
    assert_eq!(view["failed"]["lastOutput"][0]["text"], "a");
    assert_eq!(certain.asked.lock().unwrap()[1]["build"], format!("b{:020}", 3));
    assert_eq!(shown(&farm(&[bake(true)])).await["failed"], Value::Null, "it may be another's");
}

#[tokio::test]
async fn a_canceled_target_names_the_failure_of_another_only_if_that_is_of_its_route() {
    for (is_ambiguous, is_named) in [(false, true), (true, false)] {
        let history = farm(&[json!(found(json!({"build": stored("canceled")}))), bake(is_ambiguous)]);
        let view = text(call(&history, "getFarmBuild", "").await).await.unwrap();
        assert_eq!(view.contains("Another build of the same route failed"), is_named, "{view}");
    }
}

#[tokio::test]
async fn a_route_erases_the_logs_of_its_builds_only_with_a_reason_and_if_all_are_its_own() {
    let erase = async |farm: &Arc<Farm>, because: &str| {
        call(farm, "eraseFarmBuildLog", &json!({"because": because}).to_string()).await
    };
    assert_eq!(erase(&farm(&[bake(false)]), " ").await.unwrap_err().reason, Reason::Invalid);
    assert_eq!(erase(&farm(&[bake(true)]), "a token").await.unwrap_err().reason, Reason::Refused);
    assert_eq!(erase(&farm(&[json!(found(json!({})))]), "a token").await.unwrap_err().reason, Reason::NotFound);
    let certain = farm(&[bake(false), window(&[1], None, true), json!("p1"), json!("p1"), json!("p1")]);
    assert!(text(erase(&certain, "a token").await).await.unwrap().contains("3 logs are erased"));
    let erased = [1, 2, 3].map(|number| json!({"erase": format!("b{number:020}")}));
    assert_eq!(certain.asked.lock().unwrap()[2..], erased);
    let failing = farm(&[bake(false)]);
    assert_eq!(erase(&failing, "a token").await.unwrap_err().reason, Reason::Unavailable);
    assert_eq!(failing.asked.lock().unwrap()[2..], erased, "the fault of one has kept the others");
    let gone = json!({"lines": [], "total": 1, "isFinal": true, "isDropped": true, "isErased": true});
    let again = farm(&[json!(found(json!({"build": stored("failed")}))), gone, json!("p1")]);
    assert!(text(erase(&again, "a token").await).await.unwrap().contains("The log was already erased"));
    assert_eq!(again.asked.lock().unwrap()[2], erased[0]);
}

#[tokio::test]
async fn the_copy_of_an_app_is_erased_as_planned_or_is_named_as_left() {
    let mut built = json!(found(json!({"build": stored("failed")})));
    built["build"]["row"]["deploy"] = json!({"app": "shop", "number": 2});
    for (app, planned, done, erased) in [
        (App::default(), "is deleted too", "is erased too", vec![2]),
        (App { is_running: true, ..App::default() }, "remains, since", "remains, since", vec![]),
        (App { refuses: true, ..App::default() }, "is deleted too", "may remain: the controller", vec![]),
    ] {
        let answers = Mutex::new(vec![json!("p1"), window(&[1], None, true), built.clone(), built.clone()]);
        let app = Arc::new(app);
        let farm = Arc::new(Farm { answers, app: Some(app.clone()), ..Farm::default() });
        let plan = text(call(&farm, "planFarmLogErasure", "").await).await.unwrap();
        assert!(plan.contains(&format!("The log of build 2 of the app shop {planned}")), "{plan}");
        assert!(app.erased.lock().unwrap().is_empty());
        let result = text(call(&farm, "eraseFarmBuildLog", r#"{"because": "a token"}"#).await).await.unwrap();
        assert!(result.contains(&format!("The log of build 2 of the app shop {done}")), "{result}");
        assert!(result.contains(&format!("\"isCopyLeft\":{}", erased.is_empty())), "{result}");
        assert!(plan.contains("Earlier backups") && result.contains("Earlier backups"));
        assert_eq!(*app.erased.lock().unwrap(), erased);
    }
}
