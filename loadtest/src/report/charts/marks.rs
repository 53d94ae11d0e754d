//! [`Marks`]: a pictogram chart, with one mark per seat or charge.

use std::fmt::Write as _;

/// More marks would be too small to see. Beyond this, one mark stands for 10, 100 or more.
const MARKS_MAX: u64 = 1200;
/// Minimum row length, so that a chart with few marks does not draw them huge.
const COLUMNS_MIN: u64 = 10;
/// The width of the picture divided by its height.
const ASPECT_RATIO: f64 = 2.5;
const ROW_HEIGHT: u64 = 10;

/// A grid of marks, filled row by row. Sizes are in SVG user units.
pub(crate) struct Marks {
    pub(crate) width: u64,
    pub(crate) height: u64,
    /// How many seats or charges one mark represents.
    pub(crate) scale: u64,
    pub(crate) groups: Vec<Group>,
}

/// The marks of one colour.
pub(crate) struct Group {
    pub(crate) css_class: &'static str,
    pub(crate) name: &'static str,
    /// One SVG path that draws all marks of the group.
    pub(crate) path: String,
}

/// What a mark looks like: a seat for a ticket, or a payment card for a charge.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    Seat,
    Card,
}

impl Marks {
    /// Lays out groups given as `(CSS class, name, count)`. Returns `None` if all are empty.
    ///
    /// The chart reserves space for at least `slots` items. Charts with the same number of slots have equally
    /// sized marks, so they can be compared.
    pub(crate) fn of(shape: Shape, slots: i64, counts: &[(&'static str, &'static str, i64)]) -> Option<Self> {
        let counts: Vec<_> = counts.iter().filter(|(.., count)| *count > 0).collect();
        let slots = slots.max(counts.iter().map(|(.., count)| count).sum());

        // Rounded up, so that one oversold seat among thousands is still seen.
        let marks_for = |count: i64, scale| count.unsigned_abs().div_ceil(scale);
        let mut scale = 1;
        while marks_for(slots, scale) > MARKS_MAX {
            scale *= 10;
        }

        // An outline is an SVG path, relative to the top left corner of its grid cell.
        let (column_width, outline) = match shape {
            Shape::Seat => (10, "m0 8v-5q0-3 3-3h2q3 0 3 3v5z"),
            Shape::Card => (14, "m1 0h10q1 0 1 1v6q0 1-1 1h-10q-1 0-1-1v-6q0-1 1-1zm1 2.5v2h2.5v-2z"),
        };

        // Choose the number of columns that gives the grid its aspect ratio.
        let area = (marks_for(slots, scale) * column_width * ROW_HEIGHT) as f64;
        let columns = ((area * ASPECT_RATIO).sqrt() / column_width as f64).round() as u64;
        let columns = columns.max(COLUMNS_MIN);

        let mut positions = (0..).map(|index| (index % columns * column_width, index / columns * ROW_HEIGHT));
        let mut groups = Vec::new();
        for &&(css_class, name, count) in &counts {
            let mut path = String::new();
            for (x, y) in positions.by_ref().take(marks_for(count, scale) as usize) {
                // Writing to a string cannot fail.
                let _ = write!(path, "M{x} {y}{outline}");
            }
            groups.push(Group { css_class, name, path });
        }

        let drawn: u64 = counts.iter().map(|(.., count)| marks_for(*count, scale)).sum();
        let height = drawn.max(marks_for(slots, scale)).div_ceil(columns) * ROW_HEIGHT;
        (drawn > 0).then_some(Self { width: columns * column_width, height, scale, groups })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_counts_are_scaled_down_but_damage_is_never_rounded_away() {
        // (items per group, expected scale, expected marks per non-empty group)
        for (counts, scale, expected) in [
            ([100, 900], 1, vec![100, 900]),
            ([100, 0], 1, vec![100]),
            ([1_000_000_000, 1], 1_000_000, vec![1000, 1]),
        ] {
            let marks = Marks::of(Shape::Seat, 1000, &counts.map(|count| ("", "", count))).unwrap();

            // Each mark starts with an `M` command.
            let drawn: Vec<_> = marks.groups.iter().map(|group| group.path.matches('M').count()).collect();
            assert_eq!(drawn, expected);
            assert_eq!(marks.scale, scale);
            assert_eq!(marks.width, 500, "the width is the same in every case");
        }
        assert!(Marks::of(Shape::Card, 10, &[("", "", 0)]).is_none());
    }
}
