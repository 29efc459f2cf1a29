//! Messages as those of a WebSocket: bytes after the number of their stream, and all else as JSON. Pure.

use tokio_tungstenite::tungstenite::Message as Frame;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

use super::{CHUNK, Message};
use crate::{Outcome, Problem, Reason};

/// Of any message, in bytes.
pub const LONGEST_MESSAGE: usize = 2 * CHUNK;

/// The limits of both sides.
pub fn config() -> WebSocketConfig {
    let config = WebSocketConfig::default().read_buffer_size(CHUNK).write_buffer_size(0);
    config.max_message_size(Some(LONGEST_MESSAGE)).max_frame_size(Some(LONGEST_MESSAGE))
}

/// The streams have the numbers that they have in a process.
pub fn encode(message: Message) -> Frame {
    let (stream, bytes) = match message {
        Message::Input(bytes) => (0, bytes),
        Message::Output(bytes) => (1, bytes),
        Message::Errors(bytes) => (2, bytes),
        Message::Control(control) => return Frame::text(serde_json::json!(control).to_string()),
    };
    Frame::binary([&[stream], &bytes[..]].concat())
}

/// None for what concerns only the WebSocket, such as a ping.
///
/// # Errors
/// When it is no message. The error never quotes it.
pub fn decode(frame: Frame) -> Outcome<Option<Message>> {
    let invalid = |what: &str| Problem::new(Reason::Invalid, what).hint("see \"Sockets\" in docs/console/api.md");
    Ok(Some(match frame {
        Frame::Binary(bytes) => match bytes.first() {
            Some(0) => Message::Input(bytes.slice(1..)),
            Some(1) => Message::Output(bytes.slice(1..)),
            Some(2) => Message::Errors(bytes.slice(1..)),
            _ => return Err(invalid("a binary message must begin with the number of its stream")),
        },
        Frame::Text(text) => {
            Message::Control(serde_json::from_str(&text).map_err(|_| invalid("a text message has an unknown format"))?)
        }
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::socket::{Control, WindowSize};

    #[test]
    fn messages_have_the_documented_forms() {
        let resize = Control::Resize(WindowSize { columns: 99, rows: 33 });
        for (message, frame) in [
            (Message::Input("ls".into()), Frame::binary(&b"\0ls"[..])),
            (Message::Errors("no".into()), Frame::binary(&b"\x02no"[..])),
            (Message::Control(resize), Frame::text(r#"{"resize":{"columns":99,"rows":33}}"#)),
            (Message::Control(Control::EndInput), Frame::text(r#""endInput""#)),
        ] {
            assert_eq!(decode(frame.clone()).unwrap().as_ref(), Some(&message));
            assert_eq!(encode(message), frame);
        }
        for wrong in [Frame::binary(&b""[..]), Frame::binary(&b"secret"[..]), Frame::text("\"secret\"")] {
            assert!(!decode(wrong).unwrap_err().error.contains("secret"));
        }
    }
}
