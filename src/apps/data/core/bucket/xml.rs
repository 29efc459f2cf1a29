//! The bodies of the S3 requests by which a bucket's objects expire or are deleted, and by which pages may use it.

use bko_base::bucket_rules::{Rule, merge};

/// The lifecycle configuration to write, unless `present` has our rule as wanted. Other rules stay.
///
/// The parts of an unfinished upload count towards no quota, so they always expire.
pub fn lifecycle(present: &str, retention_days: Option<i32>) -> Option<String> {
    let ours = [Rule { id: "shpyrd".into(), prefix: None, days: retention_days.map(i64::from), abort_days: 7 }];
    // A bucket without rules answers with no configuration.
    merge(Some(present), &ours).or_else(|_| merge(None, &ours)).ok()?
}

/// The CORS configuration to write, unless `present` is as wanted. The origins have no markup.
///
/// Each gets a rule of its own, since Garage 2.2 answers with all origins of a rule, and browsers take only one.
pub fn cors(present: &str, origins: &[String]) -> Option<String> {
    let methods = ["GET", "HEAD", "PUT", "POST", "DELETE"].map(|name| format!("<AllowedMethod>{name}</AllowedMethod>"));
    let rest = methods.concat() + "<AllowedHeader>*</AllowedHeader><ExposeHeader>*</ExposeHeader>";
    let rule = |origin| format!("<CORSRule><AllowedOrigin>{origin}</AllowedOrigin>{rest}</CORSRule>");
    let rules = Vec::from_iter(origins.iter().map(rule)).concat() + "</CORSConfiguration>";
    let is_present = present.find("<CORSRule>").is_some_and(|first| present[first..] == rules);
    (!is_present).then(|| format!("<CORSConfiguration>{rules}"))
}

/// Whether XML can name this object. Another needs a request of its own.
pub fn can_name(key: &str) -> bool {
    key.chars().all(|letter| letter >= ' ' && !matches!(letter, '\u{fffe}' | '\u{ffff}'))
}

/// The body of `DeleteObjects`.
pub fn deletion(keys: &[String]) -> String {
    let escaped =
        |letter: char| if letter.is_ascii_alphanumeric() { letter.into() } else { format!("&#{};", u32::from(letter)) };
    let object = |key: &String| format!("<Object><Key>{}</Key></Object>", key.chars().map(escaped).collect::<String>());
    format!("<Delete>{}<Quiet>true</Quiet></Delete>", keys.iter().map(object).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_rule_follows_the_spec_and_leaves_those_of_the_app() {
        let own = "<Rule><ID>tmp</ID><Expiration><Days>1</Days></Expiration></Rule>";
        let first = lifecycle(&format!("<LifecycleConfiguration>{own}</LifecycleConfiguration>"), Some(30)).unwrap();
        assert!(first.contains(own) && first.contains("<Days>30</Days>"), "{first}");
        assert_eq!(lifecycle(&first, Some(30)), None);
        let second = lifecycle(&first, None).unwrap();
        assert!(second.contains(own) && !second.contains("<Days>30</Days>"), "{second}");
        assert_eq!(lifecycle(&second, None), None);
        assert_eq!(lifecycle(&second.replace("><", ">\n<"), None), None, "however the server writes it");
        assert_eq!(lifecycle("", None).unwrap().matches("<Rule>").count(), 1);
    }

    #[test]
    fn rules_for_browsers_are_written_only_when_they_differ() {
        let origins = ["https://a.example", "https://b.example"].map(String::from);
        let written = cors("", &origins).unwrap();
        assert_eq!(written.matches("<CORSRule>").count(), 2);
        let answered = written.replace("<CORSConfiguration>", "<?xml version=\"1.0\"?><CORSConfiguration xmlns=\"x\">");
        assert_eq!(cors(&answered, &origins), None);
        assert!(cors(&answered, &origins[..1]).is_some() && cors(&answered, &origins[1..]).is_some());
    }

    #[test]
    fn a_key_stays_text() {
        let want = "<Delete><Object><Key>a&#60;&#32;&#233;</Key></Object><Quiet>true</Quiet></Delete>";
        assert_eq!(deletion(&["a< é".into()]), want);
        assert!(can_name("a< é") && !can_name("a\u{1}") && !can_name("\u{ffff}"));
    }
}
