//! Line charts of the last minutes, as inline SVG.

use crate::error::Error;
use crate::format;
use maud::{Markup, PreEscaped, html};
use plotters::prelude::*;

/// The colours of the lines. They suit both themes, and match `.series-<n>` in the style sheet.
const COLOURS: [RGBColor; 3] = [
    RGBColor(0x5b, 0x76, 0xf0),
    RGBColor(0x12, 0xa5, 0x94),
    RGBColor(0xe5, 0x48, 0x4d),
];

/// The shortest time axis, in seconds.
const SPAN_MIN: f64 = 30.0;

pub(crate) struct Series {
    pub name: &'static str,
    /// Ages in seconds with their values, oldest first. The line has a gap where a value is absent.
    pub points: Vec<(f64, Option<f64>)>,
}

/// A chart with a legend that states the newest values. `label` formats a value.
pub(crate) fn chart(title: &str, series: &[Series], label: fn(f64) -> String) -> Result<Markup, Error> {
    let mut svg = String::new();
    draw(&mut svg, series, label).map_err(Error::internal)?;
    Ok(html! {
        section.card {
            header {
                h2 { (title) }
                ul.legend {
                    @for (index, series) in series.iter().enumerate() {
                        @let newest = series.points.last().and_then(|point| point.1);
                        li class={ "series-" (index) } {
                            (series.name) " " b { (newest.map_or(format::UNKNOWN.into(), label)) }
                        }
                    }
                }
            }
            // The SVG has no text but our own formatted numbers.
            .chart role="img" aria-label={ "Chart: " (title) } { (PreEscaped(svg)) }
        }
    })
}

fn draw(
    svg: &mut String,
    series: &[Series],
    label: fn(f64) -> String,
) -> Result<(), DrawingAreaErrorKind<std::io::Error>> {
    let points = || series.iter().flat_map(|series| &series.points);
    let span = points().map(|point| point.0).fold(SPAN_MIN, f64::max);
    let top = points().filter_map(|point| point.1).fold(1.0, f64::max) * 1.15;
    let area = SVGBackend::with_string(svg, (500, 220)).into_drawing_area();
    let mut chart = ChartBuilder::on(&area)
        .margin(8)
        .margin_right(20)
        .x_label_area_size(22)
        .y_label_area_size(56)
        .build_cartesian_2d(-span..0.0, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .max_light_lines(0)
        .axis_style(TRANSPARENT)
        .x_labels(7)
        .y_labels(6)
        .x_label_formatter(&|seconds| match seconds.abs() {
            ..0.5 => "now".to_owned(),
            age => format!("−{age:.0} s"),
        })
        .y_label_formatter(&|value| label(*value))
        .draw()?;
    for (series, colour) in series.iter().zip(COLOURS).rev() {
        for run in series.points.split(|point| point.1.is_none()) {
            let points = run.iter().filter_map(|&(age, value)| Some((-age, value?)));
            let dot = if run.len() == 1 { 3 } else { 0 };
            chart.draw_series(LineSeries::new(points, colour.filled().stroke_width(2)).point_size(dot))?;
        }
    }
    area.present()
}
