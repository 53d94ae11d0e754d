//! The ids of databases and their marks, as the tables, the header and `ACCEPT_DATABASES` spell them.

use std::fmt;

use anyhow::Context as _;

/// Separates the ids that an error suggests. Commas work too, but Helm's `--set` splits at them.
pub(crate) const ACCEPT_SEPARATOR: &str = "+";
const RANDOM_DIGITS: usize = 12;

/// A service with a database. In this order, each service is a partner of the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the names of the services")]
pub enum Service {
    Inventory,
    Checkout,
    Billing,
    Gateway,
}

impl Service {
    pub(crate) const ALL: [Self; 4] = [Self::Inventory, Self::Checkout, Self::Billing, Self::Gateway];

    pub(crate) fn name(self) -> &'static str {
        ["inventory", "checkout", "billing", "gateway"][self as usize]
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|service| service.name() == text)
    }

    /// Returns 1 for a partner, 2 for a partner's partner, and so on.
    pub(crate) fn distance(self, other: Self) -> usize {
        (self as usize).abs_diff(other as usize)
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The id of a database, such as `checkout-3f9a0c61d2e4`. Its copies have the same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DatabaseId {
    pub(crate) service: Service,
    /// Releases before 0.15 stored no ids. If a database has their sales, its id begins like `checkout-old-`.
    has_old_sales: bool,
    /// `None` in the id by which such a database knows its partner: any database with old sales fits.
    random: Option<Random>,
}

impl DatabaseId {
    pub(crate) fn random(service: Service) -> Self {
        Self { service, has_old_sales: false, random: Some(Random::new()) }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (service, rest) = text.split_once('-')?;
        let (has_old_sales, random) = match rest.strip_prefix("old-") {
            Some("") => (true, None),
            Some(digits) => (true, Some(Random::parse(digits)?)),
            None => (false, Some(Random::parse(rest)?)),
        };
        Some(Self { service: Service::parse(service)?, has_old_sales, random })
    }

    /// Whether this id names a single database.
    pub(crate) fn is_exact(self) -> bool {
        self.random.is_some()
    }

    /// Whether the database with the id `exact` can be the one that this id means.
    pub(crate) fn fits(self, exact: Self) -> bool {
        self == exact || self == Self { random: None, ..exact }
    }
}

impl fmt::Display for DatabaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.service, if self.has_old_sales { "old-" } else { "" })?;
        self.random.map_or(Ok(()), |random| random.fmt(f))
    }
}

/// A point in a database's history, such as `checkout-3f9a0c61d2e4.7.9b1c0d2e5a63`. Earlier copies of the
/// database lack it.
///
/// Marks with the same random part form a *series*. Only one instance continues a series, and only in a
/// database that has its last mark. So a mark proves that the earlier ones of its series were there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    pub(crate) database: DatabaseId,
    /// Orders the marks of a database. It cannot identify one, because an older copy would count up to it
    /// again.
    pub(crate) number: i64,
    series: Random,
}

impl Mark {
    /// Returns the first mark of a new series.
    pub(crate) fn random(database: DatabaseId, number: i64) -> Self {
        Self { database, number, series: Random::new() }
    }

    /// Returns a later mark of the same series.
    pub(crate) fn renewed(self, number: i64) -> Self {
        Self { number, ..self }
    }

    /// Whether a database with this mark has passed through `other`.
    pub(crate) fn covers(self, other: Self) -> bool {
        self.database == other.database && self.series == other.series && self.number >= other.number
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (database, rest) = text.split_once('.')?;
        let (number, series) = rest.split_once('.')?;
        let database = DatabaseId::parse(database)?;
        Some(Self { database, number: number.parse().ok()?, series: Random::parse(series)? })
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.database, self.number, self.series)
    }
}

/// A loss that the operator has accepted. A later loss has another id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Accepted {
    /// This database may replace the one that the other services remember.
    NewDatabase(DatabaseId),
    /// Its database may lack this mark.
    LostMark(Mark),
}

impl Accepted {
    /// Parses the values of `--accept-databases`. Two databases of one service cancel each other, because
    /// the shop could otherwise switch between them unnoticed.
    pub(crate) fn parse_setting(values: &[String]) -> anyhow::Result<Vec<Self>> {
        let texts = values.iter().flat_map(|value| value.split(ACCEPT_SEPARATOR)).map(str::trim);
        let parse = |text| {
            Self::parse(text).with_context(|| {
                format!(
                    "ACCEPT_DATABASES contains {text:?}, which is not an id. Remove the setting, and copy \
                     the value from the error that follows"
                )
            })
        };
        let all: Vec<_> = texts.filter(|text| !text.is_empty()).map(parse).collect::<Result<_, _>>()?;
        Ok(all.iter().copied().filter(|one| !all.iter().any(|other| one.competes_with(*other))).collect())
    }

    /// Whether the two name different databases for the same service.
    pub(crate) fn competes_with(self, other: Self) -> bool {
        match (self, other) {
            (Self::NewDatabase(one), Self::NewDatabase(other)) => {
                one.service == other.service && one != other
            }
            _ => false,
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let database = DatabaseId::parse(text).filter(|id| id.is_exact());
        database.map(Self::NewDatabase).or_else(|| Mark::parse(text).map(Self::LostMark))
    }
}

impl fmt::Display for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NewDatabase(id) => id.fmt(f),
            Self::LostMark(id) => id.fmt(f),
        }
    }
}

/// The random part of an id, written in hexadecimal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Random(u64);

impl Random {
    fn new() -> Self {
        Self(rand::random_range(0..1 << (4 * RANDOM_DIGITS)))
    }

    fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().filter(|_| text.len() == RANDOM_DIGITS).map(Self)
    }
}

impl fmt::Display for Random {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:0RANDOM_DIGITS$x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_takes_the_ids_of_an_error_and_nothing_else() {
        let ids =
            ["checkout-00000c61d2e4", "billing-old-3f9a0c61d2e4", "gateway-3f9a0c61d2e4.7.9b1c0d2e5a63"];
        let values = [format!("{}+{}", ids[0], ids[1]), format!(" {} ", ids[2]), String::new()];
        let parsed = Accepted::parse_setting(&values).unwrap();
        assert_eq!(Vec::from_iter(parsed.iter().map(Accepted::to_string)), ids);

        for mistyped in [
            "true",
            "checkout",
            "checkout-",
            "checkout-old-",
            "checkout-3f9a0c61d2e",
            "checkout-3f9a0c61d2e4.",
            "checkout-3f9a0c61d2e4.7",
            "chekout-3f9a0c61d2e4",
            "“checkout-3f9a0c61d2e4”",
        ] {
            let error = Accepted::parse_setting(&[mistyped.to_owned()]).unwrap_err();
            assert!(error.to_string().contains(mistyped), "{error}");
        }
    }

    #[test]
    fn a_setting_with_two_databases_of_one_service_accepts_neither() {
        let setting = "checkout-00000000000a+billing-00000000000b+checkout-00000000000c+billing-00000000000b";
        let parsed = Accepted::parse_setting(&[setting.to_owned()]).unwrap();
        assert_eq!(Vec::from_iter(parsed.iter().map(Accepted::to_string)), ["billing-00000000000b"; 2]);
    }
}
