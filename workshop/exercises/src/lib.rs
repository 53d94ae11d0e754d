//! The exercises of the workshop, and the judge that checks a learner's program in any language.
//!
//! The judge is a small model checker. Two processes of the program, called *copies*, call a model shop over
//! HTTP. The judge controls how their calls interleave, and looks for the shortest interleaving with a wrong
//! outcome. It does so for several initial states, called *worlds*, which differ in seats and purchases. The
//! texts for learners call an interleaving an *order*, and a loop iteration a *turn*.
//!
//! Starting a process costs far more than anything else. But a copy sees only the replies to its own calls,
//! so it behaves the same in all interleavings that give it the same replies. The judge runs it once for
//! these replies, memoizes its calls, and interleaves both copies' calls in memory. Before it reports a
//! failure, it reproduces it with two fresh processes.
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
