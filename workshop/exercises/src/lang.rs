//! Localization in English and Spanish. Each message has both texts side by side, so none can be missing.

/// A text in English and Spanish, indexed by `Lang as usize`.
pub(crate) type Text = [&'static str; 2];

/// The language of the exercises and of the labs. Its number is the place of its text in a pair of texts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Lang {
    /// English
    #[default]
    En,
    /// Español
    Es,
}

impl Lang {
    /// Returns Spanish if the user's locale is a Spanish one, such as `es_MX.UTF-8`, and otherwise English.
    pub fn of_locale() -> Self {
        // As POSIX demands, the first of these variables that has a value decides.
        let mut values = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().flat_map(std::env::var);
        let locale = values.find(|value| !value.is_empty()).unwrap_or_default();
        let language = locale.split(['_', '-', '.', '@']).next().unwrap_or_default();
        if language.eq_ignore_ascii_case("es") { Self::Es } else { Self::En }
    }

    /// Prefixes a command with `LAB_LANG=en` if the learner chose English in a Spanish locale.
    pub fn keep_in(self, program: String) -> String {
        match (self, Self::of_locale()) {
            (Self::En, Self::Es) => format!("LAB_LANG=en {program}"),
            _ => program,
        }
    }
}

/// `format!` with an English and a Spanish text.
#[macro_export]
macro_rules! tr {
    ($lang:expr, $en:literal, $es:literal) => {
        match $lang {
            $crate::Lang::En => format!($en),
            $crate::Lang::Es => format!($es),
        }
    };
}
pub(crate) use tr;

/// Returns the ending of a regular plural, which is the same in both languages.
pub(crate) fn plural(count: i32) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// Keeps the comments of one language. In the sources, each line of a comment starts with `en:` or `es:`.
pub fn translate(code: &str, lang: Lang) -> String {
    let (kept_marker, dropped_marker) =
        if lang == Lang::En { (" en: ", " es: ") } else { (" es: ", " en: ") };
    code.split_inclusive('\n')
        .filter(|line| !line.contains(dropped_marker))
        .map(|line| line.replacen(kept_marker, " ", 1))
        .collect()
}
