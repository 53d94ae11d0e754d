//! [`Carts`]: the value of `--quantity`, and the cart that each buyer of a sale gets.

use std::fmt;
use std::str::FromStr;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use ticketing_types::Quantity;

/// The range of seats per purchase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Carts {
    pub(crate) min: u32,
    pub(crate) max: u32,
}

impl Carts {
    pub(crate) const ONE_SEAT: Self = Self { min: 1, max: 1 };

    /// Returns how many seats a buyer wants. The same seed gives each buyer the same cart.
    pub(crate) fn of_buyer(self, seed: u64, buyer: u32) -> u32 {
        if self.min == self.max {
            return self.min;
        }
        StdRng::seed_from_u64(seed << 32 | u64::from(buyer)).random_range(self.min..=self.max)
    }

    /// Returns the cart of a *rival*: one that fits into `seats_left` as `quantity` does, but not with it.
    pub(crate) fn rival(self, quantity: u32, seats_left: u32) -> Option<u32> {
        let rival = self.max.min(seats_left);
        (quantity <= seats_left && quantity + rival > seats_left).then_some(rival)
    }
}

impl FromStr for Carts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (min, max) = text.split_once(['-', '–']).unwrap_or((text, text));
        match (min.trim().parse(), max.trim().parse()) {
            (Ok(min @ 1..), Ok(max @ ..=Quantity::MAX)) if min <= max => Ok(Self { min, max }),
            _ => Err(format!("expected 1 to {} seats, as a number or a range such as 1-4", Quantity::MAX)),
        }
    }
}

impl fmt::Display for Carts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { min, max } = self;
        if min == max { write!(f, "{min}") } else { write!(f, "{min} to {max}") }
    }
}
