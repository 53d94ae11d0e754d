//! A deterministic model of lab 1's race: two buyers want one seat. Each reads the number of free seats, and
//! then writes one less. These four steps have six interleavings.

use exercises::Lang;

use crate::words::{READS, SOLD_OUT, WRITES};

/// Returns every interleaving's steps, and how many tickets it sells.
pub(crate) fn all(lang: Lang) -> Vec<(Vec<String>, usize)> {
    // Bit n is set if step n belongs to Ana. Two of the four steps do.
    (0_u8..16).filter(|order| order.count_ones() == 2).map(|order| sell(order, lang)).collect()
}

fn sell(order: u8, lang: Lang) -> (Vec<String>, usize) {
    let mut free = 1;
    let mut sold = 0;
    let mut seen = [None; 2];
    let mut steps = Vec::new();
    for step in 0..4 {
        let is_first_buyer = (order >> step) & 1 == 1;
        let buyer = if is_first_buyer { 0 } else { 1 };
        let action = match seen[buyer] {
            None => {
                seen[buyer] = Some(free);
                format!("{} {free}", READS[lang as usize])
            }
            Some(0) => SOLD_OUT[lang as usize].to_owned(),
            Some(read) => {
                free = read - 1;
                sold += 1;
                format!("{} {free}", WRITES[lang as usize])
            }
        };
        steps.push(format!("{}: {action}", ["Ana", "Ben"][buyer]));
    }
    (steps, sold)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_of_six_orders_sell_the_seat_twice() {
        let orders = all(Lang::En);
        assert_eq!(orders.iter().map(|(_, sold)| *sold).collect::<Vec<_>>(), [1, 2, 2, 2, 2, 1]);
        assert_eq!(orders[0].0, ["Ana: reads 1", "Ana: writes 0", "Ben: reads 0", "Ben: sold out"]);
        assert_eq!(orders[1].0, ["Ana: reads 1", "Ben: reads 1", "Ana: writes 0", "Ben: writes 0"]);
    }
}
