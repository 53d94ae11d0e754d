//! Draws the charts of the HTML reports: their axes, the widths of bars, and the SVG paths of lines.
//!
//! The markup around them is in `templates/charts.html`.

pub(crate) mod axis;
pub(crate) mod bars;
pub(crate) mod lines;
pub(super) mod marks;
pub(crate) mod over_time;
