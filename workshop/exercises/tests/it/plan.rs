//! Checks the workshop's two plans (90 minutes and half a day) against its Markdown pages: both give the same
//! order of labs and exercises, and the timetables add up.

use exercises::plan::Part::{self, Exercise, Lab, Worksheet};
use exercises::plan::{SHORT, WHOLE};
use exercises::{Lang, Task};

/// Each language, its code in file paths, and the name of its README.
const LANGS: [(Lang, &str, &str); 2] = [(Lang::En, "en", "README.md"), (Lang::Es, "es", "LEEME.md")];

/// The minimum time that a timetable must allow for each lab, starting at lab 1.
const LAB_MINUTES: &[usize] = &[4, 3, 9, 14, 10, 5, 8, 6, 10, 10, 12, 3, 8];
// The minimum times for the other rows.
const EXERCISE_MINUTES: usize = 7;
const WORKSHEET_MINUTES: usize = 15;
const START_MINUTES: usize = 10;
const QUESTIONS_MINUTES: usize = 15;

// The columns of a timetable. The step is empty in a row that is not part of the plan, such as questions.
const TIME: usize = 0;
const TITLE: usize = 1;
const STEP: usize = 2;

/// The cells of a Markdown table, row by row.
type Table = Vec<Vec<String>>;

/// Reads a page by its path inside `workshop/`.
fn read(page: &str) -> String {
    std::fs::read_to_string(format!("{}/../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns a page's tables without their header rows.
fn tables(page: &str) -> Vec<Table> {
    let text = read(page);
    let lines: Vec<_> = text.lines().collect();
    let cells = |line: &&str| line.split('|').skip(1).map(|cell| cell.trim().to_owned()).collect();
    let tables = lines.split(|line| !line.starts_with('|')).filter(|table| !table.is_empty());
    tables.map(|table| table[2..].iter().map(cells).collect()).collect()
}

/// Returns each plan with its timetable and its length in minutes. The timetables are the last two tables of
/// the teacher's guide.
fn plans(name: &str) -> [(&'static [Part], Table, usize); 2] {
    let [short, whole] = tables(&format!("teacher/{name}.md")).last_chunk().unwrap().clone();
    [(SHORT, short, 90), (WHOLE, whole, 240)]
}

/// Returns the title that the workshop's list has for a part.
fn title(part: Part, lang: Lang) -> String {
    let (_, folder, _) = LANGS[lang as usize];
    let heading =
        |file: &str| read(&format!("labs/{folder}/{file}")).lines().next().unwrap()["# ".len()..].to_owned();
    match part {
        Lab(number) => heading(&format!("lab-{number:02}.md")),
        Exercise(number) => Task::title(number, lang).to_owned(),
        Worksheet => heading("worksheet.md").split_once(": ").unwrap().1.to_owned(),
    }
}

/// Returns a part's section of the teacher's notes, which end the guide and follow the whole plan.
fn notes(part: Part, name: &str) -> String {
    let guide = read(&format!("teacher/{name}.md"));
    let (_, notes) = guide.rsplit_once("\n## ").unwrap();
    let sections: Vec<_> = notes.split("\n### ").skip(1).collect();
    assert_eq!(sections.len(), WHOLE.len());
    sections[WHOLE.iter().position(|other| *other == part).unwrap()].to_owned()
}

/// Returns the anchor of the heading that is the first line of a section, as GitHub generates it.
fn anchor(section: &str) -> String {
    let heading = section.lines().next().unwrap().to_lowercase().replace(' ', "-");
    heading.replace(|c: char| !c.is_alphanumeric() && c != '-', "")
}

/// Returns the time of a timetable row, such as `1:30`, in minutes.
fn start_minute(row: &[String]) -> usize {
    let time = numbers(&row[TIME]);
    time[0] * 60 + time[1]
}

/// Returns all integers in a text.
fn numbers(text: &str) -> Vec<usize> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
}

#[test]
fn each_kind_of_part_has_its_command() {
    let commands = [Lab(2), Exercise(3), Worksheet].map(|part| part.command("PROGRAM", Lang::En));
    assert_eq!(commands, ["PROGRAM lab 2", "PROGRAM exercise 3", "PROGRAM lab worksheet"]);
}

#[test]
fn each_part_ends_with_the_command_of_the_next_one_in_both_plans() {
    for (lang, ..) in LANGS {
        assert_eq!(SHORT.last(), Some(&Worksheet));
        assert_eq!(WHOLE.last(), Some(&Worksheet));
        assert!(SHORT.iter().all(|part| WHOLE.contains(part)));

        for part in WHOLE {
            let next_in = |plan: &[Part]| plan.iter().skip_while(|other| *other != part).nth(1).copied();
            let mut next_parts: Vec<_> = [WHOLE, SHORT].into_iter().filter_map(next_in).collect();
            next_parts.dedup();

            let output = part.what_follows("PROGRAM", lang);
            let commands: Vec<_> =
                output.lines().filter_map(|line| Some(&line[line.find("PROGRAM")?..])).collect();
            let expected: Vec<_> = next_parts.iter().map(|next| next.command("PROGRAM", lang)).collect();
            assert_eq!(commands, expected, "after {part:?}");

            let labels = match lang {
                Lang::En => ["Next:", "In the plan for 90 minutes:"],
                Lang::Es => ["Sigue:", "En el plan de 90 minutos:"],
            };
            for (line, label) in output.lines().zip(&labels[..next_parts.len()]) {
                assert!(line.starts_with(label), "{output}");
            }
            for command in commands {
                assert_eq!(command.ends_with(" --lang es"), lang == Lang::Es);
            }
            assert_eq!(
                output.ends_with("docs/your-service.md."),
                next_parts.contains(&Worksheet),
                "{output}"
            );
        }
    }
}

#[test]
fn the_timetables_have_the_steps_and_titles_of_the_list_and_link_to_their_notes() {
    for (lang, name, _) in LANGS {
        for (plan, mut table, _) in plans(name) {
            table.retain(|row| !row[STEP].is_empty());
            assert_eq!(table.len(), plan.len());
            for (index, (row, part)) in table.iter().zip(plan).enumerate() {
                assert_eq!(numbers(&row[STEP]), [index + 1]);
                assert!(row[TITLE].starts_with(&format!("[{} (", title(*part, lang))), "{part:?}: {row:?}");
                assert!(row[TITLE].ends_with(&format!("](#{})", anchor(&notes(*part, name)))), "{row:?}");
            }
        }
    }
}

#[test]
fn the_teachers_notes_have_the_title_of_each_part_and_the_command_and_page_of_each_lab() {
    for (lang, name, _) in LANGS {
        for &part in WHOLE {
            let section = notes(part, name);
            assert!(section.starts_with(&title(part, lang)), "{section}");

            let subtitle = section.lines().nth(1).unwrap();
            let command = format!("`{}`", part.command("last-ticket", lang));
            assert_eq!(subtitle.contains(&command), matches!(part, Lab(_)), "{section}");
            if let Lab(number) = part {
                assert!(subtitle.contains(&format!("(../labs/{name}/lab-{number:02}.md)")), "{section}");
            }
        }
    }
}

#[test]
fn the_lecture_has_time_for_its_labs_and_links_to_their_notes() {
    for (_, name, _) in LANGS {
        let lecture = tables(&format!("teacher/{name}.md")).remove(1);
        assert_eq!(start_minute(lecture.last().unwrap()), 90);

        let mut labs = Vec::new();
        for rows in lecture.windows(2) {
            let row = &rows[0];
            let Some((_, arguments)) = row[TITLE].split_once("-- lab ") else { continue };
            let number = numbers(arguments)[0];
            assert!(start_minute(&rows[1]) - start_minute(row) >= LAB_MINUTES[number - 1], "{row:?}");
            assert!(row[TITLE].contains(&format!("](#{})", anchor(&notes(Lab(number), name)))), "{row:?}");
            labs.push(number);
        }
        assert_eq!(labs, [7], "the talk reveals the answers of most other labs");
    }
}

#[test]
fn the_list_of_the_exercises_agrees_with_the_whole_plan() {
    for (.., page) in LANGS {
        let exercises = tables(&format!("exercises/{page}")).remove(0);
        assert_eq!(exercises.len(), WHOLE.iter().filter(|part| matches!(part, Exercise(_))).count());
        for row in exercises {
            // The fourth column names the lab that precedes the exercise.
            let exercise = Exercise(numbers(&row[0])[0]);
            let listed_lab = Lab(numbers(&row[3])[0]);

            let earlier_parts = WHOLE.iter().take_while(|part| **part != exercise);
            let preceding_lab = earlier_parts.filter(|part| matches!(part, Lab(_))).last();
            assert_eq!(preceding_lab, Some(&listed_lab));
        }
    }
}

#[test]
fn each_plan_has_time_for_its_start_for_each_step_and_for_questions() {
    for (plan, table, minutes) in LANGS.into_iter().flat_map(|(_, name, _)| plans(name)) {
        assert_eq!(start_minute(table.last().unwrap()), minutes);

        let mut question_minutes = 0;
        for rows in table.windows(2) {
            let row = &rows[0];
            let allotted_minutes = start_minute(&rows[1]) - start_minute(row);
            let needed_minutes = match numbers(&row[STEP]).first().map(|step| plan[step - 1]) {
                Some(Lab(number)) => LAB_MINUTES[number - 1],
                Some(Exercise(_)) => EXERCISE_MINUTES,
                Some(Worksheet) => WORKSHEET_MINUTES,
                None if start_minute(row) == 0 => START_MINUTES,
                None => 1,
            };
            assert!(allotted_minutes >= needed_minutes, "{row:?}");
            if ["Questions", "Preguntas"].contains(&row[TITLE].as_str()) {
                question_minutes += allotted_minutes;
            }
        }
        assert!(question_minutes >= QUESTIONS_MINUTES, "{table:?}");
    }
}
