//! Prints what a change would do, for `--dry-run`. Pure.

use bko_apps_core::prediction::Prediction;

/// A heading and indented lines for each part that has any.
pub(crate) fn lines(prediction: &Prediction) -> Vec<String> {
    let Prediction { effects, kept, lost, warnings, .. } = prediction;
    let mut lines = Vec::new();
    for (heading, sentences) in [("What will happen", effects), ("Kept", kept), ("Lost", lost), ("Warnings", warnings)]
    {
        lines.extend((!sentences.is_empty()).then(|| format!("{heading}:")));
        lines.extend(sentences.iter().map(|sentence| format!("  {sentence}")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_part_has_no_heading() {
        let prediction =
            Prediction { effects: vec!["A.".into()], warnings: vec!["B.".into()], ..Prediction::default() };
        assert_eq!(lines(&prediction), ["What will happen:", "  A.", "Warnings:", "  B."]);
    }
}
