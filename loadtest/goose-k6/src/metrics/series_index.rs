//! [`SeriesIndex`]: finds the series of a metric that a sample belongs to.
//!
//! A script can have a threshold for each of its URLs. Comparing each sample with each tag filter would then
//! take quadratic time.

use indexmap::IndexMap;

/// A tree of tag filters. The path to a node is a filter's sorted tags, so the root is the empty filter.
#[derive(Default)]
pub(super) struct SeriesIndex {
    /// The position of the series with this filter, if there is one.
    series: Option<usize>,
    /// The filters with one more tag, by that tag's name and then its value.
    children: IndexMap<String, IndexMap<String, SeriesIndex>>,
}

impl SeriesIndex {
    /// Returns the series with these sorted tags. If there is none, it becomes `new_series`.
    pub(super) fn get_or_insert(&mut self, tags: &[(String, String)], new_series: usize) -> usize {
        let mut node = self;
        for (name, value) in tags {
            node = node.children.entry(name.clone()).or_default().entry(value.clone()).or_default();
        }
        *node.series.get_or_insert(new_series)
    }

    /// Visits each series whose filter matches a sample. `value_of` looks up one of the sample's tags.
    pub(super) fn for_each_match<'a>(
        &self,
        value_of: &impl Fn(&str) -> Option<&'a str>,
        visit: &mut impl FnMut(usize),
    ) {
        if let Some(series) = self.series {
            visit(series);
        }
        for (name, by_value) in &self.children {
            if let Some(child) = value_of(name).and_then(|value| by_value.get(value)) {
                child.for_each_match(value_of, visit);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_sample_finds_its_series_among_thousands_with_a_few_tag_lookups() {
        let tag = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let mut index = SeriesIndex::default();
        index.get_or_insert(&[], 0);
        for number in 1..=2000 {
            index.get_or_insert(&[tag("method", "GET"), tag("name", &number.to_string())], number);
        }
        index.get_or_insert(&[tag("name", "7")], 2001);
        index.get_or_insert(&[tag("name", "7"), tag("status", "200")], 2002);
        assert_eq!(index.get_or_insert(&[tag("name", "7")], 2003), 2001);

        let lookups = Cell::new(0);
        let value_of = |name: &str| {
            lookups.update(|count| count + 1);
            [("method", "GET"), ("name", "7")].iter().find(|(key, _)| *key == name).map(|(_, value)| *value)
        };
        let mut matches = Vec::new();
        index.for_each_match(&value_of, &mut |series| matches.push(series));

        assert_eq!(matches, [0, 7, 2001]);
        assert!(lookups.get() < 10, "{}", lookups.get());
    }
}
