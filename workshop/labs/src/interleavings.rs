//! A deterministic model of lab 1's race: two buyers want one seat. Each reads the number of free seats, and
//! then writes one less. These four steps have six interleavings.

use exercises::Lang;

use crate::words::{READS, SOLD_OUT, WRITES};

/// A read and a write for each of the two buyers.
pub(crate) const STEP_COUNT: usize = 4;
const BUYER_NAMES: [&str; 2] = ["Ana", "Ben"];
const ANA: usize = 0;
const BEN: usize = 1;

/// Each possible order, as the buyer who takes each step. A buyer's first step is the read.
const SCHEDULES: [[usize; STEP_COUNT]; 6] = [
    [ANA, ANA, BEN, BEN],
    [ANA, BEN, ANA, BEN],
    [BEN, ANA, ANA, BEN],
    [ANA, BEN, BEN, ANA],
    [BEN, ANA, BEN, ANA],
    [BEN, BEN, ANA, ANA],
];

/// One order of the steps, and its result.
pub(crate) struct Interleaving {
    /// A description of each step, such as `Ana: reads 1`.
    pub(crate) steps: Vec<String>,
    pub(crate) sold: usize,
}

/// Returns every interleaving, described in this language.
pub(crate) fn all(lang: Lang) -> Vec<Interleaving> {
    SCHEDULES.into_iter().map(|schedule| simulate(schedule, lang)).collect()
}

fn simulate(schedule: [usize; STEP_COUNT], lang: Lang) -> Interleaving {
    let mut free = 1;
    let mut sold = 0;
    let mut read_by_buyer = [None; 2];
    let mut steps = Vec::new();

    for buyer in schedule {
        let action = match read_by_buyer[buyer] {
            None => {
                read_by_buyer[buyer] = Some(free);
                format!("{} {free}", READS[lang as usize])
            }
            Some(0) => SOLD_OUT[lang as usize].to_owned(),
            Some(read) => {
                // The race: the write trusts the earlier read, which may be stale by now.
                free = read - 1;
                sold += 1;
                format!("{} {free}", WRITES[lang as usize])
            }
        };
        steps.push(format!("{}: {action}", BUYER_NAMES[buyer]));
    }
    Interleaving { steps, sold }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_of_six_orders_sell_the_seat_twice() {
        let interleavings = all(Lang::En);

        let sold: Vec<_> = interleavings.iter().map(|interleaving| interleaving.sold).collect();
        assert_eq!(sold, [1, 2, 2, 2, 2, 1]);
        assert_eq!(
            interleavings[0].steps,
            ["Ana: reads 1", "Ana: writes 0", "Ben: reads 0", "Ben: sold out"]
        );
        assert_eq!(
            interleavings[1].steps,
            ["Ana: reads 1", "Ben: reads 1", "Ana: writes 0", "Ben: writes 0"]
        );
    }
}
