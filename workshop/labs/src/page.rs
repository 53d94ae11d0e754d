//! Parses the labs' Markdown pages, which are embedded in the binary. `en/lab-01.md` shows their form: a
//! title, the question, the guesses, and the sections "Run it", "Why", "By hand" and "Go further" in this
//! order. The headings differ between the languages.

use exercises::{Lang, plan};
use include_dir::{Dir, include_dir};

use crate::sql_shop;

/// The line of a page that loads the shell functions. `--commands` prints them instead, so that it needs no
/// repository.
const SOURCE_LINE: &str = "source workshop/labs/by-hand.sh";
const SHELL_FUNCTIONS: &str = include_str!("../by-hand.sh");

/// The folder of each language, indexed by [`Lang`].
static PAGES: [Dir<'_>; 2] = [include_dir!("$CARGO_MANIFEST_DIR/en"), include_dir!("$CARGO_MANIFEST_DIR/es")];

// The positions of a page's sections. The intro is the text before the first `##` heading.
const INTRO_SECTION: usize = 0;
const WHY_SECTION: usize = 2;
const BY_HAND_SECTION: usize = 3;
const SECOND_HALF_SECTION: usize = 4;

/// The parts of a page that the program prints.
pub(crate) struct Page {
    pub(crate) title: &'static str,
    pub(crate) question: String,
    /// The options without their letters. The page lists them as `- A. exactly 10`.
    pub(crate) guesses: Vec<&'static str>,
    /// The explanation of the right answer.
    pub(crate) why: String,
    /// The shell commands that run the lab by hand.
    pub(crate) commands: String,
    /// The first block of SQL; empty if the page has none.
    pub(crate) sql: &'static str,
}

impl Page {
    /// Reads the page of a lab of the plan.
    pub(crate) fn read(number: usize, lang: Lang) -> Self {
        let text = page_text(&file_name(number), lang);
        let intro = section(text, INTRO_SECTION);
        let title = intro.lines().next().and_then(|line| line.strip_prefix("# "));
        let why = without_first_line(section(text, WHY_SECTION));
        let by_hand = without_first_line(section(text, BY_HAND_SECTION));
        let sql = text.split("```").find_map(|block| block.strip_prefix("sql\n"));

        Self {
            title: title.unwrap_or_default(),
            question: parse_question(intro),
            guesses: parse_guesses(intro),
            why: one_line(why),
            commands: parse_commands(by_hand),
            sql: sql.unwrap_or_default(),
        }
    }

    /// Reads the question, options and explanation of a lab's second experiment. Its section follows "By
    /// hand", and the explanation is its first subsection.
    pub(crate) fn second_half(number: usize, lang: Lang) -> Self {
        let text = page_text(&file_name(number), lang);
        let mut subsections = section(text, SECOND_HALF_SECTION).split("\n### ");
        let intro = subsections.next().unwrap_or_default();
        let why = without_first_line(subsections.next().unwrap_or_default());

        Self {
            question: parse_question(intro),
            guesses: parse_guesses(intro),
            why: one_line(why),
            ..Self::read(number, lang)
        }
    }
}

/// Returns a section with its heading, or an empty text if the page has too few.
fn section(text: &str, position: usize) -> &str {
    text.split("\n## ").nth(position).unwrap_or_default()
}

fn without_first_line(text: &str) -> &str {
    text.split_once('\n').map_or_default(|(_, rest)| rest)
}

/// Returns the block quote as one line.
fn parse_question(text: &str) -> String {
    let quoted_lines: Vec<_> = text.lines().filter_map(|line| line.strip_prefix('>')).collect();
    one_line(&quoted_lines.join(" "))
}

fn parse_guesses(text: &str) -> Vec<&str> {
    let items = text.lines().filter_map(|line| line.strip_prefix("- "));
    items.filter_map(|item| item.split_once(". ")).map(|(_letter, guess)| guess).collect()
}

/// Joins the code blocks, and inlines the shell functions.
fn parse_commands(text: &str) -> String {
    // Every second part is inside a code block, and its first line names the language.
    let blocks = text.split("```").skip(1).step_by(2);
    let commands: String = blocks.map(without_first_line).collect();
    commands.trim_end().replace(SOURCE_LINE, &shell_functions())
}

/// Returns the worksheet as standalone text. `test_command` is the learner's command for testing the SQL
/// shop.
pub(crate) fn worksheet(test_command: &str, lang: Lang) -> String {
    // The worksheet assumes that `loadtest` is in the `PATH`. Substitute the commands that work here.
    let race_command = if plan::is_in_compose() {
        format!("\n{} loadtest race http://host.docker.internal:", plan::program())
    } else {
        format!("\n{} race ", sql_shop::loadtest())
    };
    let text = page_text("worksheet.md", lang).replace("\nloadtest race ", &race_command);
    let text = text.replace(sql_shop::PLAIN_COMMAND, test_command);
    // Drop the code fences, whose annotations are only for the documentation checks.
    text.split_inclusive('\n').filter(|line| !line.starts_with("```")).collect()
}

fn file_name(number: usize) -> String {
    format!("lab-{number:02}.md")
}

fn page_text(file: &str, lang: Lang) -> &'static str {
    let text = PAGES[lang as usize].get_file(file).and_then(|file| file.contents_utf8());
    text.unwrap_or_else(|| panic!("the plan needs {file} in workshop/labs/en and in workshop/labs/es"))
}

/// Returns the shell functions without their comments, which an interactive zsh would read as commands.
fn shell_functions() -> String {
    let mut script = String::new();
    for line in SHELL_FUNCTIONS.lines().filter(|line| !line.starts_with('#')) {
        let code = line.split_once(" # ").map_or(line, |(code, _comment)| code);
        script.push_str(code);
        script.push('\n');
    }
    script
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plan_has_each_lab_that_has_a_page() {
        for number in 1..100 {
            let has_page = PAGES.iter().any(|pages| pages.contains(file_name(number)));
            assert_eq!(plan::WHOLE.contains(&plan::Part::Lab(number)), has_page, "lab {number}");
        }
    }

    #[test]
    fn every_page_has_all_parts_in_both_languages() {
        for lang in [Lang::En, Lang::Es] {
            for number in plan::labs() {
                let page = Page::read(number, lang);
                let name = format!("lab {number}, {lang:?}");
                assert!(!page.title.is_empty(), "{name}: no title");
                assert!(!page.title.starts_with(char::is_numeric), "{name}: only the steps have numbers");
                assert!(page.question.ends_with('?'), "{name}: the question is {:?}", page.question);
                assert!((2..=6).contains(&page.guesses.len()), "{name}: the guesses are {:?}", page.guesses);
                assert!(page.question.len() <= 500, "{name}: too long for a poll");
                assert!(page.why.len() <= 800, "{name}: too long for a poll");
                let sentence_ends =
                    page.why.split_whitespace().filter(|word| word.ends_with(['.', '?', '!']));
                assert!(
                    (1..=5).contains(&sentence_ends.count()),
                    "{name}: one to five sentences: {}",
                    page.why
                );
                assert!(page.commands.contains(&shell_functions()), "{name}: no commands");
                assert!(!page.commands.contains("# "), "{name}: a comment");
            }
        }
    }

    #[test]
    fn both_languages_have_the_same_figures_and_commands() {
        for file in plan::labs().map(file_name).chain(["worksheet.md".to_owned()]) {
            let [english, spanish] = [Lang::En, Lang::Es].map(|lang| {
                page_text(&file, lang)
                    .split(|c: char| !c.is_ascii_digit())
                    .filter(|figure| !figure.is_empty())
                    .collect::<Vec<_>>()
            });
            assert_eq!(english, spanish, "{file}");
        }
        for number in plan::labs() {
            let [english, spanish] = [Lang::En, Lang::Es].map(|lang| Page::read(number, lang));
            assert_eq!(english.commands, spanish.commands);
            assert_eq!(english.sql, spanish.sql);
        }
    }
}
