//! The `tokenFile` of a kubeconfig. As for kubectl, white space around the token does not count, and
//! the file is read again every minute: whoever writes it may replace the token.
#![expect(clippy::disallowed_methods, reason = "shell: reads the file, and the clock that says when")]

use std::time::Duration;

use http::HeaderValue;
use tokio::time::Instant;

const FRESH: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(super) struct TokenFile {
    path: String,
    header: HeaderValue,
    read_at: Instant,
}

impl TokenFile {
    /// The error continues a sentence that begins with the field's name.
    pub(super) fn open(path: &str) -> Result<Self, String> {
        let fault = |why: &str| format!("refers to \"{path}\", which {why}");
        let text = bko_runtime::file::read(path).and_then(bko_base::text::of_file);
        let text = text.map_err(|error| fault(&format!("cannot be read: {error}")))?;
        let token = Some(text.trim()).filter(|token| !token.is_empty()).ok_or_else(|| fault("is empty"))?;
        let mut header = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| fault("contains more than one line of text"))?;
        header.set_sensitive(true);
        Ok(Self { path: path.to_owned(), header, read_at: Instant::now() })
    }

    /// The value of `Authorization`. The last token serves while the file cannot be read.
    pub(super) fn header(&mut self) -> HeaderValue {
        if self.read_at.elapsed() >= FRESH
            && let Ok(again) = Self::open(&self.path)
        {
            *self = again;
        }
        self.header.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_replaced_token_is_followed_and_a_lost_one_kept() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, " one\r\n").unwrap();
        let mut token = TokenFile::open(file.path().to_str().unwrap()).unwrap();
        for (text, before, after) in [("two\n", "Bearer one", "Bearer two"), ("", "Bearer two", "Bearer two")] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(token.header(), before);
            tokio::time::advance(FRESH).await;
            assert_eq!(token.header(), after);
        }
    }
}
