//! Rewrites the derived schemas of Rust's enums to forms that generators of clients read. Pure.
//!
//! Each schema takes the same JSON as before.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// A union of constants becomes an `enum`, and each object within a union gets a schema of its own.
pub(super) fn for_generators(derived: Map<String, Value>) -> BTreeMap<String, Value> {
    let mut schemas = BTreeMap::from_iter(derived.clone());
    for (name, mut schema) in derived {
        merge_constants(&mut schema);
        let keyword = if schema.get("oneOf").is_some() { "oneOf" } else { "anyOf" };
        let variants = schema.get_mut(keyword).and_then(Value::as_array_mut).into_iter().flatten();
        for variant in variants.filter(|variant| variant.get("properties").is_some()) {
            let mut own = format!("{name}{}", tag(variant));
            while schemas.contains_key(&own) {
                own.push_str("Variant");
            }
            let reference = json!({"$ref": format!("#/components/schemas/{own}")});
            schemas.insert(own, std::mem::replace(variant, reference));
        }
        schemas.insert(name, schema);
    }
    schemas
}

/// An `enum` has no place for what each constant means, so that becomes a list in the description.
fn merge_constants(schema: &mut Value) -> Option<()> {
    let (mut words, mut meanings) = (Vec::new(), String::new());
    for variant in schema["oneOf"].as_array()? {
        // Constants without a description come as one `enum`.
        let listed = variant["enum"].as_array().map_or(std::slice::from_ref(&variant["const"]), Vec::as_slice);
        for word in listed {
            let word = word.as_str()?;
            words.push(word.to_owned());
            meanings
                .extend(variant["description"].as_str().map(|it| format!("\n- `{word}`: {}", it.replace('\n', " "))));
        }
    }
    let description = format!("{}\n{meanings}", schema["description"].as_str().unwrap_or_default());
    schema.as_object_mut()?.shift_remove("oneOf");
    (schema["type"], schema["enum"], schema["description"]) =
        (json!("string"), json!(words), json!(description.trim()));
    Some(())
}

/// What tells a variant from the others, in PascalCase: its constant, or else its first required field.
fn tag(variant: &Value) -> String {
    let mut fields = variant["properties"].as_object().into_iter().flat_map(Map::values);
    let word = fields.find_map(|field| field["const"].as_str()).or(variant["required"][0].as_str());
    let parts = word.unwrap_or_default().split(|it: char| !it.is_ascii_alphanumeric());
    parts.filter_map(|part| part.split_at_checked(1)).map(|(first, rest)| first.to_uppercase() + rest).collect()
}
