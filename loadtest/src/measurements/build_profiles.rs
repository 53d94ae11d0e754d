//! The Cargo build profiles of the shop and the load test. Every report with timings states them.

use std::fmt;

use serde::Serialize;
use service_kit::profile;

/// The profiles that the shop and the load test were built with, such as `debug`, `demo` or `release`.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Profiles {
    /// The shop's profile, or `unknown` if it does not report one.
    pub shop: String,
    /// This program's profile.
    pub loadtest: &'static str,
}

impl Profiles {
    /// Pairs a shop's profile with this program's.
    pub(crate) fn with_shop(shop: String) -> Self {
        Self { shop, loadtest: profile::NAME }
    }

    /// Whether the shop is a debug build, whose timings would mislead.
    pub(crate) fn is_debug_shop(&self) -> bool {
        self.shop == "debug"
    }
}

impl fmt::Display for Profiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Build profiles: shop {}, load test {}.", self.shop, self.loadtest)
    }
}
