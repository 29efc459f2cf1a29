//! One message by SMTP. IO: that connection.

use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};

use crate::message::Message;
use crate::receiver::{Protection, Receiver, SendError};

pub(crate) async fn send(receiver: &Receiver, message: &Message, installation: &str) -> Result<(), SendError> {
    let (host, port, protection) = receiver.server()?;
    let mail = compose(receiver, message, installation)?;
    let hide = |error: lettre::transport::smtp::Error| match receiver.password.as_str() {
        "" => error.to_string(),
        password => error.to_string().replace(password, "…"),
    };
    let tls = match protection {
        Protection::Tls => Tls::Wrapper(trusting(&host, &receiver.ca_bundle).map_err(hide)?),
        Protection::StartTls => Tls::Required(trusting(&host, &receiver.ca_bundle).map_err(hide)?),
        Protection::None => Tls::None,
    };
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host).port(port).tls(tls);
    // Some relays refuse a client that calls itself 127.0.0.1.
    if let Some(sender) = mail.envelope().from() {
        transport = transport.hello_name(ClientId::Domain(sender.domain().into()));
    }
    if !receiver.user.is_empty() {
        transport = transport.credentials(Credentials::new(receiver.user.clone(), receiver.password.clone()));
    }
    transport.build::<Tokio1Executor>().send(mail).await.map(drop).map_err(|error| {
        // The codes of a failed sign-in are lower, and repeating that could lock the account.
        let is_refusal = error.status().is_some_and(|code| u16::from(code) >= 550);
        SendError { reason: hide(error), is_refusal }
    })
}

/// Our image has no authorities of its own.
fn trusting(host: &str, authorities: &str) -> Result<TlsParameters, lettre::transport::smtp::Error> {
    let mut tls = TlsParameters::builder(host.into());
    for public in webpki_root_certs::TLS_SERVER_ROOT_CERTS {
        tls = tls.add_root_certificate(Certificate::from_der(public.to_vec())?);
    }
    if !authorities.is_empty() {
        tls = tls.add_root_certificate(Certificate::from_pem(authorities.as_bytes())?);
    }
    tls.build()
}

/// The messages about one fault form a thread.
fn compose(receiver: &Receiver, message: &Message, installation: &str) -> Result<lettre::Message, String> {
    let (from, to) = receiver.mailboxes()?;
    let [id, first] = [&message.id, &message.fault].map(|id| format!("<{id}@{}>", from.email.domain()));
    let automatic = HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into());
    let mut mail = lettre::Message::builder().from(from).subject(message.subject(installation)).raw_header(automatic);
    if id != first {
        mail = mail.in_reply_to(first.clone()).references(first);
    }
    let mail = to.into_iter().fold(mail, |mail, to| mail.to(to)).message_id(Some(id)).header(ContentType::TEXT_PLAIN);
    mail.body(message.text(installation)).map_err(|error| error.to_string())
}
