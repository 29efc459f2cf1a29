//! One attempt to deliver a message. IO: what the clients do.

use tokio::time::timeout;

use crate::ledger::{ATTEMPT, Attempt};
use crate::message::{Message, State};
use crate::receiver::{Form, Receiver, SendError};
use crate::{mail, webhook};

/// How a message has left the queue of its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Whole,
    /// The receiver has refused it, and has taken a shorter one instead.
    SetAside,
}

/// A refusal may be about the message or about every message. A shorter one shows which: if that is refused too, the
/// message keeps its place.
pub(crate) async fn deliver(receiver: &Receiver, attempt: &Attempt, installation: &str) -> Result<Delivery, String> {
    let Attempt { message, failures, .. } = attempt;
    let delivery = async {
        let Err(mut error) = send(receiver, message, installation, *failures).await else { return Ok(Delivery::Whole) };
        for substitute in message.substitutes() {
            if !error.is_refusal || message.state == State::Info {
                break;
            }
            match send(receiver, &substitute, installation, *failures).await {
                Ok(()) => return Ok(Delivery::SetAside),
                Err(next) => error = next,
            }
        }
        Err(error.reason)
    };
    timeout(ATTEMPT, delivery).await.unwrap_or_else(|_| Err(format!("no response within {} s", ATTEMPT.as_secs())))
}

async fn send(receiver: &Receiver, message: &Message, installation: &str, failures: u32) -> Result<(), SendError> {
    match receiver.form {
        Form::Webhook => webhook::send(receiver, &message.id, message.generic(installation), failures).await,
        Form::Slack => webhook::send(receiver, &message.id, message.slack(installation), failures).await,
        Form::Mail => mail::send(receiver, message, installation).await,
        Form::Heartbeat => Err(String::from("a heartbeat monitor takes no messages").into()),
    }
}
