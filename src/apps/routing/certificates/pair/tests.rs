//! Files as tools write them, and what the other modules' tests need of certificates.

use jiff::SignedDuration;
use rcgen::{BasicConstraints, CertificateParams, DnType, DnValue, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};

use super::*;

pub(crate) const DAY: SignedDuration = SignedDuration::from_hours(24);
/// Each is a self-signed authority for `a.example` with its key: PKCS #1, and SEC 1 after `EC PARAMETERS`.
pub(crate) const RSA: &str = include_str!("rsa.pem");
pub(crate) const SEC1: &str = include_str!("sec1.pem");
const ED25519: &str = include_str!("ed25519.pem");

pub(crate) fn now() -> Timestamp {
    "2030-01-01T00:00:00Z".parse().unwrap()
}

/// For 90 days from now.
fn params(names: &[&str]) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::from_iter(names.iter().map(|name| (*name).to_owned()))).unwrap();
    (params.not_before, params.not_after) = (rcgen::date_time_ymd(2030, 1, 1), rcgen::date_time_ymd(2030, 4, 1));
    params
}

pub(crate) fn self_signed(names: &[&str], change: impl FnOnce(&mut CertificateParams)) -> (String, String) {
    let (mut params, key) = (params(names), KeyPair::generate().unwrap());
    change(&mut params);
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

pub(crate) fn pair(names: &[&str]) -> Pair {
    let (certificate, key) = self_signed(names, |_| {});
    Pair::read(certificate.as_bytes(), key.as_bytes()).unwrap()
}

fn checked(certificate: &str, key: &str) -> Result<Pair, Failure> {
    check(certificate.as_bytes(), key.as_bytes(), "a.example", now())
}

#[test]
fn keys_of_openssl_are_read_from_the_certificates_file_and_written_apart() {
    for (file, label) in [(RSA, "RSA PRIVATE KEY"), (SEC1, "EC PRIVATE KEY"), (ED25519, "PRIVATE KEY")] {
        for key in ["", file] {
            let pair = checked(file, key).unwrap();
            assert!(pair.key.starts_with(&format!("-----BEGIN {label}-----\n")) && file.contains(&pair.key));
            assert!(file.contains(&pair.certificate) && !pair.certificate.contains("KEY-----"));
        }
    }
}

#[test]
fn the_form_of_a_file_does_not_matter() {
    let want = checked(RSA, "").unwrap();
    let utf16: Vec<u8> = format!("\u{feff}{RSA}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let forms = [
        format!("\u{feff}{}", RSA.replace('\n', "\r\n")).into_bytes(),
        RSA.replace('\n', "\n    ").into_bytes(),
        format!("{}{}", want.certificate.trim(), want.key.trim()).into_bytes(),
        [&b"Bag Attributes\n friendlyName: caf\xe9\n"[..], RSA.as_bytes(), &b"the end"[..]].concat(),
        utf16,
    ];
    for form in forms {
        let pair = check(&form, b"", "A.example", now()).unwrap();
        assert_eq!((&pair.certificate, &pair.key), (&want.certificate, &want.key));
    }
}

#[test]
fn a_chain_is_put_in_order() {
    let authority = |name: &str| {
        let mut params = params(&[]);
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params, KeyPair::generate().unwrap())
    };
    let ((root, root_key), (middle, middle_key), key) = (authority("root"), authority("middle"), KeyPair::generate());
    let key = key.unwrap();
    let chain = [
        params(&["a.example"]).signed_by(&key, &Issuer::from_params(&middle, &middle_key)).unwrap().pem(),
        middle.signed_by(&middle_key, &Issuer::from_params(&root, &root_key)).unwrap().pem(),
        root.self_signed(&root_key).unwrap().pem(),
    ];
    for order in [[0, 1, 2, 2], [2, 1, 0, 1], [0, 2, 1, 0]] {
        let file = order.map(|at| chain[at].as_str()).concat();
        assert_eq!(checked(&file, &key.serialize_pem()).unwrap().certificate, chain.concat());
    }
}

#[test]
fn bad_files_get_their_reason() {
    use Reason::{InvalidCertificate, InvalidKey, KeyMismatch};
    let (certificate, key) = self_signed(&["a.example"], |_| {});
    let (client, client_key) =
        self_signed(&["a.example"], |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]);
    let many: String = (0..10).map(|_| self_signed(&[], |_| {}).0).collect();
    let legacy = key.replacen("KEY-----\n", "KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1);
    let cases: [(&str, &str, _, _); 11] = [
        ("", &key, InvalidCertificate, "no certificate"),
        (&certificate[..200], &key, InvalidCertificate, "truncated"),
        (&pem::encode(CERTIFICATE, b"text"), &key, InvalidCertificate, "damaged"),
        (&format!("{certificate}{many}"), &key, InvalidCertificate, "11 certificates"),
        (&format!("{certificate}{}", " ".repeat(LONGEST_FILE)), &key, InvalidCertificate, "64 KiB"),
        (&client, &client_key, InvalidCertificate, "not a server certificate"),
        (&certificate, "", InvalidKey, "no private key"),
        (&certificate, &key.replace("PRIVATE", "ENCRYPTED PRIVATE"), InvalidKey, "encrypted"),
        (&certificate, &legacy, InvalidKey, "encrypted"),
        (&certificate, &pem::encode("PRIVATE KEY", b"text"), InvalidKey, "damaged"),
        (&certificate, &client_key, KeyMismatch, "does not match"),
    ];
    for (certificate, key, reason, part) in cases {
        let failure = checked(certificate, key).err().unwrap();
        assert!(failure.reason == reason && failure.message.contains(part), "{part}: {failure:?}");
    }
}

#[test]
fn a_wildcard_covers_one_label_and_a_common_name_none() {
    let wildcard = pair(&["*.shop.example"]);
    let hosts = ["a.shop.example", "*.shop.example", "shop.example", "a.b.shop.example"];
    assert_eq!(hosts.map(|host| wildcard.serves(host).is_ok()), [true, true, false, false]);
    assert!(pair(&["a.shop.example"]).serves("*.shop.example").is_err());
    let (certificate, key) = self_signed(&[], |params| params.distinguished_name.push(DnType::CommonName, "a.example"));
    assert_eq!(checked(&certificate, &key).err().unwrap().reason, Reason::WrongHost);
}

#[test]
fn a_certificate_is_valid_from_its_beginning_until_its_end() {
    let pair = pair(&["a.example"]);
    let fault = |days: i32| pair.is_valid(now() + DAY * days).err().map(|failure| (failure.reason, failure.retry_at));
    assert_eq!(
        [-1, 0, 89, 90].map(fault),
        [Some((Reason::NotYetValid, Some(now()))), None, None, Some((Reason::Expired, None))]
    );
}

#[test]
fn the_names_are_all_that_traefik_would_match() {
    let text = "x,Ban\u{212a}.example,*.shop.example..";
    for common in [DnValue::Utf8String(text.into()), DnValue::BmpString(text.try_into().unwrap())] {
        let (certificate, key) = self_signed(&["a.example", "B.example"], |params| {
            params.distinguished_name.push(DnType::CommonName, common)
        });
        let want = ["*.shop.example", "a.example", "b.example", "bank.example", "x"];
        assert_eq!(checked(&certificate, &key).unwrap().names, want);
    }
}

#[test]
fn a_subject_that_is_read_only_in_part_is_refused() {
    let (certificate, key) = self_signed(&["a.example"], |params| {
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "x");
        params.distinguished_name.push(DnType::CommonName, "b.example");
    });
    let whole = checked(&certificate, &key).unwrap();
    assert_eq!(whole.names, ["a.example", "b.example"]);
    // Empty parts take the place of the organization. The issuer's comes first.
    let (mut der, part) = (whole.chain[0].clone(), [0x31, 10, 0x30, 8, 6, 3, 0x55, 4, 10, 12, 1, b'x']);
    let at = der.windows(part.len()).rposition(|bytes| bytes == part).unwrap();
    der[at..at + part.len()].copy_from_slice(&[0x31, 0].repeat(6));
    assert_eq!(checked(&pem::encode(CERTIFICATE, &der), &key).err().unwrap().reason, Reason::InvalidCertificate);
}
