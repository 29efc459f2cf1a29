//! What an answer of HTTP says of a batch. Pure.

use http::StatusCode;

use crate::ledger::Trouble;

/// What Loki answers for lines that it drops, while an administrator blocks their tenant.
const BLOCKED: u16 = 260;

/// `body` may be only the beginning. It may repeat a header, so no text of it is passed on.
pub(crate) fn judge(status: StatusCode, body: &[u8]) -> Result<(), Trouble> {
    let (reason, advice) = match status.as_u16() {
        BLOCKED => return Err(Trouble::new("Blocked", "the receiver answers 260: Loki has blocked this tenant")),
        200..=299 => return counts(&String::from_utf8_lossy(body)),
        300..=399 => ("Redirected", "; redirects are not followed, so use the final URL"),
        400 | 406 | 413 | 422 => (Trouble::LINES_REFUSED, ""),
        401 | 403 => (Trouble::UNAUTHORIZED, "; check the drain's headers"),
        _ => ("ReceiverError", ""),
    };
    Err(Trouble::new(reason, format!("the receiver answers {status}{advice}")))
}

/// Axiom answers with success, and counts what it has refused. A list that is too long to read follows the counts.
fn counts(body: &str) -> Result<(), Trouble> {
    let count = |key: &str| {
        let value = body.split_once(key)?.1.trim_start().strip_prefix(':')?.trim_start();
        value.split(|c: char| !c.is_ascii_digit()).next()?.parse::<usize>().ok()
    };
    let (Some(taken), Some(failed @ 1..)) = (count("\"ingested\""), count("\"failed\"")) else { return Ok(()) };
    let message = format!("the receiver reports {failed} of {} as failed", taken.saturating_add(failed));
    Err(Trouble { refused_part: (taken > 0).then_some(failed), ..Trouble::new(Trouble::LINES_REFUSED, message) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(status: u16, body: &str) -> Result<(), (&'static str, Option<usize>)> {
        judge(status.try_into().unwrap(), body.as_bytes()).map_err(|trouble| (trouble.reason, trouble.refused_part))
    }

    #[test]
    fn a_success_that_drops_lines_is_no_receipt() {
        assert_eq!(of(260, ""), Err(("Blocked", None)));
        assert_eq!(of(200, r#"{"ingested":7,"failed":2,"failures":[{"err"#), Err(("LinesRefused", Some(2))));
        assert_eq!(of(200, r#"{"failed" : 9, "ingested": 0}"#), Err(("LinesRefused", None)));
        for body in ["", r#"{"ingested":7,"failed":0}"#, r#"{"failed":1}"#, r#""{\"ingested\":1,\"failed\":1}""#] {
            assert_eq!(of(200, body), Ok(()), "{body}");
        }
    }
}
