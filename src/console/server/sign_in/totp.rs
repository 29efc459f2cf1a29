//! Time-based one-time passwords (RFC 6238) with the parameters that every authenticator app supports. Pure.

use bko_api::{Outcome, Problem, Reason};
use bko_api_core::two_factor::{DIGITS, TwoFactorSetup};
use bko_api_core::valid::Secret;
use qrcodegen::{QrCode, QrCodeEcc};
use totp_rs::{Algorithm, Builder};
use url::{Url, form_urlencoded};

const STEP_SECONDS: u64 = 30;
/// Codes of this many steps before and after the current one are accepted too, since clocks differ.
const SKEW_STEPS: u16 = 1;
/// The light margin that scanners need around a QR code, in modules.
const QR_MARGIN: i32 = 4;
/// The name in the authenticator app if the console has no host name.
const DEFAULT_ISSUER: &str = "bko";

/// Encodes 160 random bits in Base32.
pub(super) fn key(random: [u8; 20]) -> Secret {
    Secret(totp_rs::Secret::new_stack(random).to_base32())
}

/// The time step that a code belongs to, if it is valid at `now`, which is in seconds since 1970.
pub(super) fn verify(key: &Secret, code: &Secret, now: i64) -> Option<i64> {
    let totp = Builder::new()
        .with_algorithm(Algorithm::SHA1)
        .with_digits(DIGITS)
        .with_step_duration(STEP_SECONDS)
        .with_skew(SKEW_STEPS)
        .with_secret(totp_rs::Secret::try_from_base32(&key.0).ok()?)
        .build()
        .ok()?;
    i64::try_from(totp.check(&code.0, u64::try_from(now).ok()?)?).ok()
}

/// The key in the forms that an authenticator app reads. The app lists it under the console's host name.
pub(super) fn setup(key: Secret, console_url: &str, email: &str) -> Outcome<TwoFactorSetup> {
    let url = Url::parse(console_url).ok();
    let escape = |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
    let issuer = escape(url.as_ref().and_then(Url::domain).unwrap_or(DEFAULT_ISSUER));
    let uri = format!("otpauth://totp/{issuer}:{}?secret={}&issuer={issuer}", escape(email), key.0);
    let qr = QrCode::encode_text(&uri, QrCodeEcc::Medium)
        .map_err(|_| Problem::new(Reason::Failed, "the email address is too long for a QR code"))?;
    let qr_size = (qr.size() + 2 * QR_MARGIN).unsigned_abs();
    Ok(TwoFactorSetup { key, uri: Secret(uri), qr_path: Secret(svg_path(&qr)), qr_size })
}

/// One square for each dark module.
fn svg_path(qr: &QrCode) -> String {
    let modules = (0..qr.size()).flat_map(|y| (0..qr.size()).map(move |x| (x, y)));
    let dark = modules.filter(|(x, y)| qr.get_module(*x, *y));
    String::from_iter(dark.map(|(x, y)| format!("M{} {}h1v1h-1z", x + QR_MARGIN, y + QR_MARGIN)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rfc_key() -> Secret {
        key(*b"12345678901234567890")
    }

    /// Appendix B of the RFC has eight digits, of which a code of six is the end.
    #[test]
    fn the_codes_of_rfc_6238_are_accepted() {
        for (time, code) in [
            (59, "287082"),
            (1_111_111_109, "081804"),
            (1_111_111_111, "050471"),
            (1_234_567_890, "005924"),
            (2_000_000_000, "279037"),
            (20_000_000_000, "353130"),
        ] {
            assert_eq!(verify(&rfc_key(), &Secret(code.into()), time), Some(time / 30), "{time}");
        }
    }

    #[test]
    fn a_code_is_valid_in_its_own_step_and_the_two_beside_it() {
        let (code, start) = (Secret("005924".into()), 1_234_567_890);
        let is_valid = [-31, -30, 0, 59, 60].map(|offset| verify(&rfc_key(), &code, start + offset).is_some());
        assert_eq!(is_valid, [false, true, true, true, false]);
        assert_eq!(verify(&key([1; 20]), &code, start), None);
    }

    #[test]
    fn the_uri_names_the_console_and_escapes_the_email_address() {
        let uri = |url| setup(rfc_key(), url, "a+b?c@example.org").unwrap().uri.0;
        assert_eq!(
            uri("https://console.test:8443"),
            "otpauth://totp/console.test:a%2Bb%3Fc%40example.org\
             ?secret=GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ&issuer=console.test"
        );
        assert!(uri("").ends_with("&issuer=bko") && uri("http://[::1]:8082").ends_with("&issuer=bko"));
    }
}
