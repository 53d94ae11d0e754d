//! Lists the options of a multiple-choice question, and parses the learner's choice.
//!
//! The learner sees letters. The code uses numbers, where A is 1.

/// Returns the letter of the option with this number.
pub(crate) fn letter(number: usize) -> char {
    ('A'..='Z').nth(number - 1).unwrap_or('?')
}

/// Returns one line for each option.
pub(crate) fn list(options: &[impl AsRef<str>]) -> String {
    let mut lines = String::new();
    for (number, option) in (1..).zip(options) {
        lines += &format!("  {}. {}\n", letter(number), option.as_ref());
    }
    lines
}

/// Returns the number of the option that an answer names by its letter, its number or its text.
pub(crate) fn parse_choice(answer: &str, options: &[&str]) -> Option<usize> {
    let answer = answer.trim().trim_matches(['(', ')', '.']).to_lowercase();
    (1..=options.len()).find(|&number| {
        answer.eq_ignore_ascii_case(&letter(number).to_string())
            || answer.parse() == Ok(number)
            || answer == options[number - 1].to_lowercase()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_a_letter_a_number_or_the_text() {
        let options = ["Ana", "Ben", "both"];
        for answer in ["b", "B", " B. ", "b)", "(b)", "2", "2.", "02", "ben"] {
            assert_eq!(parse_choice(answer, &options), Some(2), "{answer}");
        }
        for answer in ["", "d", "0", "4", "ab", "bo", "-1", "ñ"] {
            assert_eq!(parse_choice(answer, &options), None, "{answer}");
        }
    }
}
