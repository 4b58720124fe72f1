//! Writes scenes as PNG files with plotters, and measures texts.
//!
//! Plotters uses whole pixels, so a scene is painted at [`SCALE`] times its size, which also suits high-resolution screens.

use std::sync::LazyLock;

use hashbrown::HashMap;
use plotters::backend::{BitMapBackend, DrawingBackend};
use plotters::drawing::DrawingAreaErrorKind;
use plotters::prelude::{Circle, DrawingArea, IntoDrawingArea, PathElement, Polygon, RGBColor, Rectangle};
use plotters::style::text_anchor::{HPos, Pos, VPos};
use plotters::style::{Color as _, FontDesc, FontFamily, FontStyle, ShapeStyle, TextStyle, register_font};
use rafture_checker::sorting::SharedSort;

use super::palette::{Color, PAPER};
use super::scene::{Anchor, Paint, Scene, Shape, Text, WIDTH};

const SCALE: f64 = 2.0;

/// The name of the built-in font. A browser without this font uses the next one of the list.
pub(super) const FAMILY: &str = "DejaVu Sans, Verdana, Helvetica, Arial, sans-serif";

/// The height of a line divided by the font size. Plotters expects the height of a line.
const LINE_HEIGHT: f64 = 1.164;

/// A plot could not be drawn. This does not depend on the data.
#[derive(Debug, thiserror::Error)]
#[error("cannot draw a plot: {0}")]
pub struct RenderError(String);

impl RenderError {
    fn because(error: impl std::fmt::Display) -> RenderError {
        RenderError(error.to_string())
    }
}

/// The distance from the top of a text to its baseline, divided by the height of a line.
const BASELINE: f64 = 0.5;

/// The scene as a PNG file.
pub(crate) fn png(scene: &Scene) -> Result<Vec<u8>, RenderError> {
    let (width, height) = ((WIDTH * SCALE) as u32, (scene.height.ceil() * SCALE) as u32);
    let mut buffer = vec![0; width as usize * height as usize * 3];
    paint(BitMapBackend::with_buffer(&mut buffer, (width, height)), scene)?;
    let (palette, indexes) = with_palette(&buffer);
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, width, height);
    encoder.set_color(png::ColorType::Indexed);
    encoder.set_palette(palette);
    encoder.set_compression(png::Compression::Balanced);
    encoder.set_filter(png::Filter::NoFilter);
    let mut writer = encoder.write_header().map_err(RenderError::because)?;
    writer.write_image_data(&indexes).map_err(RenderError::because)?;
    writer.finish().map_err(RenderError::because)?;
    Ok(file)
}

/// The 256 most frequent colours, and for each pixel the index of the nearest one. A plot has few colours besides the shades at the
/// edges of its texts, so nobody sees the difference, and the file has a third of the size.
fn with_palette(pixels: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let runs = runs(pixels);
    let mut counts: HashMap<[u8; 3], usize> = HashMap::new();
    for &(color, length) in &runs {
        *counts.entry(color).or_default() += length;
    }
    let mut colors: Vec<([u8; 3], usize)> = counts.into_iter().collect();
    colors.order_by_key(|&(color, count)| (std::cmp::Reverse(count), color));
    let colors: Vec<[u8; 3]> = colors.into_iter().map(|(color, _)| color).collect();
    let palette = &colors[..colors.len().min(256)];
    let distance = |one: &[u8; 3], other: &[u8; 3]| {
        let apart = |channel: usize| i32::from(one[channel]) - i32::from(other[channel]);
        let (red, green, blue) = (apart(0), apart(1), apart(2));
        red * red + green * green + blue * blue
    };
    let nearest = |color: &[u8; 3]| {
        let near = (0..palette.len()).min_by_key(|&index| distance(&palette[index], color));
        near.map_or(0, |index| index as u8)
    };
    let indexes: HashMap<[u8; 3], u8> = colors.iter().map(|color| (*color, nearest(color))).collect();
    let (mut picture, mut start) = (vec![0; pixels.len() / 3], 0);
    for (color, length) in runs {
        // Most pixels are the background, whose index is 0.
        if color != palette[0] {
            picture[start..start + length].fill(indexes[&color]);
        }
        start += length;
    }
    (palette.as_flattened().to_vec(), picture)
}

/// The colour and the length of each run of equal pixels. A plot has millions of pixels, so long runs are compared in blocks.
fn runs(mut pixels: &[u8]) -> Vec<([u8; 3], usize)> {
    let mut runs = Vec::new();
    while let [red, green, blue, ..] = *pixels {
        let mut end = 3;
        while end < pixels.len() && pixels[end] == red && pixels[end + 1] == green && pixels[end + 2] == blue
        {
            let block = end.min(48);
            end += if pixels[end..].starts_with(&pixels[..block]) { block } else { 3 };
        }
        runs.push(([red, green, blue], end / 3));
        pixels = &pixels[end..];
    }
    runs
}

pub(crate) fn text_width(text: &str, size: f64) -> f64 {
    // Measured at a large size, because the result is in whole pixels.
    const LARGE: f64 = 100.0;
    let (width, _) =
        font(LARGE * LINE_HEIGHT, false).box_size(text).expect("the built-in font measures every text");
    f64::from(width) * size / LARGE
}

fn font(size: f64, bold: bool) -> FontDesc<'static> {
    static REGISTERED: LazyLock<()> = LazyLock::new(|| {
        let faces: [(FontStyle, &'static [u8]); 2] = [
            (FontStyle::Normal, include_bytes!("../../assets/DejaVuSans-subset.ttf")),
            (FontStyle::Bold, include_bytes!("../../assets/DejaVuSans-Bold-subset.ttf")),
        ];
        for (style, bytes) in faces {
            let registered = register_font(FAMILY, style, bytes);
            assert!(registered.is_ok(), "the built-in font `{}` is damaged", style.as_str());
        }
    });
    LazyLock::force(&REGISTERED);
    let style = if bold { FontStyle::Bold } else { FontStyle::Normal };
    FontDesc::new(FontFamily::Name(FAMILY), size, style)
}

fn paint(backend: BitMapBackend<'_>, scene: &Scene) -> Result<(), RenderError> {
    let area = backend.into_drawing_area();
    area.fill(&rgb(PAPER)).map_err(RenderError::because)?;
    for shape in &scene.shapes {
        paint_shape(&area, shape).map_err(RenderError::because)?;
    }
    area.present().map_err(RenderError::because)
}

type Area<'a> = DrawingArea<BitMapBackend<'a>, plotters::coord::Shift>;
type Drawn<'a> = Result<(), DrawingAreaErrorKind<<BitMapBackend<'a> as DrawingBackend>::ErrorType>>;

fn paint_shape<'a>(area: &Area<'a>, shape: &Shape) -> Drawn<'a> {
    match shape {
        Shape::Rectangle { x, y, width, height, paint } => {
            area.draw(&Rectangle::new([point(*x, *y), point(x + width, y + height)], filled(*paint)))
        }
        Shape::Lines { lines, width, paint } => lines
            .iter()
            .try_for_each(|line| area.draw(&PathElement::new(scaled(line), stroked(*paint, *width)))),
        Shape::Discs { centers, radius, paint } => centers.iter().try_for_each(|&(x, y)| {
            area.draw(&Circle::new(point(x, y), (radius * SCALE) as i32, filled(*paint)))
        }),
        Shape::Ring { x, y, radius, paint } => {
            area.draw(&Circle::new(point(*x, *y), (radius * SCALE) as i32, stroked(*paint, 1.0)))
        }
        Shape::Polygon { points, paint } => area.draw(&Polygon::new(scaled(points), filled(*paint))),
        Shape::Text(text) => paint_text(area, text),
    }
}

fn paint_text<'a>(area: &Area<'a>, text: &Text) -> Drawn<'a> {
    let size = text.size * SCALE * LINE_HEIGHT;
    let horizontal = match text.anchor {
        Anchor::Start => HPos::Left,
        Anchor::Middle => HPos::Center,
        Anchor::End => HPos::Right,
    };
    let color = rgb(text.color);
    let style = TextStyle::from(font(size, text.bold)).color(&color).pos(Pos::new(horizontal, VPos::Top));
    let (x, baseline) = point(text.x, text.y);
    area.draw_text(&text.text, &style, (x, baseline - (size * BASELINE).round() as i32))
}

fn point(x: f64, y: f64) -> (i32, i32) {
    ((x * SCALE).round() as i32, (y * SCALE).round() as i32)
}

fn scaled(points: &[(f64, f64)]) -> Vec<(i32, i32)> {
    points.iter().map(|&(x, y)| point(x, y)).collect()
}

fn rgb(Color(red, green, blue): Color) -> RGBColor {
    RGBColor(red, green, blue)
}

fn filled(paint: Paint) -> ShapeStyle {
    rgb(paint.color).mix(paint.alpha).filled()
}

fn stroked(paint: Paint, width: f64) -> ShapeStyle {
    rgb(paint.color).mix(paint.alpha).stroke_width((width * SCALE).round() as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_every_length_end_at_the_first_other_pixel() {
        let expected = Vec::from_iter((1..100u8).map(|length| ([7, 7, length % 2], usize::from(length))));
        let pixels = Vec::from_iter(expected.iter().flat_map(|(color, length)| color.repeat(*length)));
        assert_eq!(runs(&pixels), expected);
    }

    #[test]
    fn a_picture_keeps_its_frequent_colours_and_gets_the_nearest_for_the_others() {
        let frequent = (0..=255u8).flat_map(|shade| [[shade, 0, 0]; 2]);
        let pixels: Vec<u8> = frequent.chain([[9, 1, 0]]).flatten().collect();
        let (palette, indexes) = with_palette(&pixels);
        assert_eq!((palette.len(), indexes.len()), (3 * 256, 513));
        let color = |index: u8| &palette[3 * usize::from(index)..][..3];
        assert_eq!([color(indexes[10]), color(indexes[512])], [[5, 0, 0], [9, 0, 0]]);
    }
}
