//! What a visitor does in the fixtures' app, which keeps notes. A worker copies each note's upload in capitals.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use serde_json::Value;

use crate::apps::stacks::stack::Stack;
use bko_testkit::apps::world::{items, mentions, text};

/// Returns the path of the page's script, once that has these words. A path without a file gets the same page.
pub(super) async fn script(app: Stack<'_>, words: &[&str]) -> Result<String> {
    app.is_served().await?;
    eventually("the page has the script", async || {
        let page = app.page("/").await?;
        let path = page.split("src=\"").nth(1).and_then(|rest| rest.split('"').next()).context(page.clone())?;
        mentions(&app.page(path).await?, words)?;
        // It begins with the API's prefix, but not with that segment.
        let fallback = app.page("/apiary/7").await?;
        ensure!(fallback == page, "an unknown path gets another page:\n{fallback}");
        Ok(path.to_owned())
    })
    .await
}

/// The front end has this heading, and knows where the API is. Vite learns that from a build argument.
pub(super) async fn shows(app: Stack<'_>, heading: &str) -> Result<()> {
    script(app, &[heading, "/api/notes"]).await.map(drop)
}

/// Adds a note to the `earlier` ones, which must be all that the app has, each with its two files.
pub(super) async fn add(app: Stack<'_>, title: &str, earlier: &[&str]) -> Result<()> {
    // A request that fails half-way cannot be repeated, so it waits until the API answers.
    let found = eventually("the API answers", async || list(app).await).await?;
    has(app, &found, earlier).await?;

    let request = app.world.internet.visitor()?.build()?.post(app.url(&format!("/api/notes?title={title}")));
    let answer = request.body(upload(title)).send().await?;
    ensure!(answer.status() == 201, "the API answers {}: {}", answer.status(), answer.text().await?);
    let found = eventually("the worker has made the copy", async || {
        let found = list(app).await?;
        ensure!(items(&found).iter().all(|note| note["copy"].is_string()), "{found}");
        Ok(found)
    });
    has(app, &found.await?, &[earlier, &[title]].concat()).await
}

fn upload(title: &str) -> String {
    format!("the upload of {title}\n")
}

async fn list(app: Stack<'_>) -> Result<Value> {
    let page = app.page("/api/notes").await?;
    serde_json::from_str(&page).context(page)
}

async fn has(app: Stack<'_>, notes: &Value, titles: &[&str]) -> Result<()> {
    let found = Vec::from_iter(items(notes).iter().map(|note| text(&note["title"])));
    ensure!(found == titles, "the notes are {notes}, want {titles:?}");
    for note in items(notes) {
        let uploaded = upload(text(&note["title"]));
        for (file, want) in [("copy", uploaded.to_uppercase()), ("upload", uploaded)] {
            let content = app.page(text(&note[file])).await?;
            ensure!(content == want, "the {file} of {note} is {content:?}");
        }
    }
    Ok(())
}
