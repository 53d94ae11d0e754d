//! English and Spanish. Each message has both texts side by side, so none can be missing.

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
    /// Returns the command that a learner types, with `arguments` and this language.
    pub(super) fn command(self, arguments: impl std::fmt::Display) -> String {
        let program = crate::plan::program();
        tr!(self, "{program} exercise {arguments}", "{program} exercise {arguments} --lang es")
    }
}

/// `format!` with an English and a Spanish text.
macro_rules! tr {
    ($lang:expr, $en:literal, $es:literal) => {
        match $lang {
            $crate::cli::lang::Lang::En => format!($en),
            $crate::cli::lang::Lang::Es => format!($es),
        }
    };
}
pub(crate) use tr;

/// Returns the ending of a regular plural, which is the same in both languages.
pub(super) fn plural(count: i32) -> &'static str {
    if count == 1 { "" } else { "s" }
}
