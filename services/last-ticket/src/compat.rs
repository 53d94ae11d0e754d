//! The names in version 0.3.0, kept for backward compatibility.

/// The earlier name of [`Resources`](crate::Resources).
#[deprecated(since = "0.6.0", note = "use `Resources`")]
pub type Claim = crate::Resources;

/// The earlier name of [`Shop`](crate::Shop).
#[deprecated(since = "0.6.0", note = "use `Shop`")]
pub type Suite = crate::Shop;

/// The earlier name of [`ShopConfig`](crate::ShopConfig).
#[deprecated(since = "0.6.0", note = "use `ShopConfig`")]
pub type SuiteConfig = crate::ShopConfig;
