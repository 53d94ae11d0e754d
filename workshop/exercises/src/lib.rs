//! The exercises of the workshop, and the judge that checks a learner's program in any language.
//!
//! Two copies of the program call a small shop over HTTP. The judge decides in which order their calls
//! happen, and looks for the shortest order with a wrong outcome. It does so in several worlds, which differ
//! in seats and purchases.
//!
//! Starting a process costs far more than anything else. But a copy sees only the replies to its own calls,
//! so it acts the same in all orders that give it the same replies. The judge starts it once for these
//! replies, remembers its calls, and combines the calls of both copies in memory. Before it shows a failure,
//! it plays that order with two new processes.
//!
//! | module | what it has |
//! |---|---|
//! | `catalogue` | the exercises: rules, texts and programs |
//! | `hints` | three hints for each exercise |
//! | `usage` | how a call is written in each programming language |
//! | `lang` | English and Spanish |
//! | `layout` | fits text and tables into the terminal |
//! | `model` | the worlds, the shop and the search, without clock and I/O |
//! | `program` | runs a copy of the learner's program and serves its calls |
//! | `judge` | alternates between the search and the program until it has a verdict |
//! | `plan` | the order of the labs and the exercises |
//! | `cli` | the command line, what it prints, and the same for `last-ticket workshop` |

mod catalogue;
mod cli;
mod hints;
mod judge;
mod lang;
pub mod layout;
mod model;
pub mod plan;
mod program;
mod usage;

pub use cli::{
    COULD_NOT_RUN, ExerciseArgs, Judgement, Language, OldRuntime, Sources, Task, create_file, parse_timeout,
    run,
};
pub use hints::HINTS;
pub use lang::{Lang, translate};
