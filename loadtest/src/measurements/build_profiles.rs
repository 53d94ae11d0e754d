//! The cargo profiles of the programs in a measurement. Each report with speeds names them.

use std::fmt;

use serde::Serialize;
use service_kit::profile;

/// The profiles that the shop and the load test were built with, such as `debug`, `demo` or `release`.
#[derive(Debug, Clone, Serialize)]
pub struct Profiles {
    /// That of the shop, or `unknown` if the shop does not name it.
    pub shop: String,
    /// That of this program.
    pub loadtest: &'static str,
}

impl Profiles {
    /// Adds the profile of this program to that of a shop.
    pub fn with_shop(shop: String) -> Self {
        Self { shop, loadtest: profile::NAME }
    }

    /// Whether the shop is so much slower than a release that its times would mislead.
    pub(crate) fn is_slow_shop(&self) -> bool {
        self.shop == "debug"
    }
}

impl fmt::Display for Profiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Build profiles: shop {}, load test {}.", self.shop, self.loadtest)
    }
}
