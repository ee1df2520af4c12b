//! Frames as an animated SVG: they lie side by side, and CSS moves them through the picture. It
//! needs no script, so it also plays in an `<img>`.

use std::time::Duration;

use super::screencast::{COLUMNS, Frame, ROWS};

const CELL_WIDTH: f64 = 8.4;
const LINE_HEIGHT: u16 = 18;
const MARGIN: u16 = 12;

/// The classes `c1` to `c6` are the terminal's colours.
const STYLE: &str = "text{font:14px ui-monospace,Menlo,Consolas,'DejaVu Sans Mono',monospace;\
    fill:#d8dee4;white-space:pre}.bold{font-weight:bold}.dim{fill:#8b949e}\
    .c1{fill:#ff7b72}.c2{fill:#56d364}.c3{fill:#e3b341}.c4{fill:#79c0ff}.c5{fill:#d2a8ff}\
    .c6{fill:#56d4dd}";

pub fn render_svg(frames: &[Frame]) -> String {
    let width = (f64::from(COLUMNS.get()) * CELL_WIDTH).round() as usize + 2 * usize::from(MARGIN);
    let height = ROWS.get() * LINE_HEIGHT + 2 * MARGIN;
    let total: Duration = frames.iter().map(|frame| frame.duration).sum();

    // Most lines appear in many frames, and are defined once.
    let mut lines = Vec::new();
    let mut film = String::new();
    let mut keyframes = String::new();
    let mut start = Duration::ZERO;
    for (number, frame) in frames.iter().enumerate() {
        let left = number * width;
        let percent = 100.0 * start.div_duration_f64(total);
        keyframes += &format!("{percent:.2}%{{transform:translateX(-{left}px)}}\n");
        film += &format!(
            "<g transform=\"translate({} {MARGIN})\">{}</g>\n",
            left + usize::from(MARGIN),
            render_screen(&frame.screen, &mut lines)
        );
        start += frame.duration;
    }

    let definitions: Vec<String> = (lines.iter().enumerate())
        .map(|(id, line)| format!("<text id=\"l{id}\" xml:space=\"preserve\">{line}</text>"))
        .collect();
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
         viewBox=\"0 0 {width} {height}\">\n\
         <style>{STYLE}\n#film{{animation:play {:.1}s step-end infinite}}\n\
         @keyframes play{{\n{keyframes}}}</style>\n\
         <rect width=\"{width}\" height=\"{height}\" rx=\"6\" fill=\"#161b22\"/>\n\
         <defs>\n{}\n</defs>\n<svg width=\"{width}\" height=\"{height}\"><g id=\"film\">\n\
         {film}</g></svg>\n</svg>\n",
        total.as_secs_f64(),
        definitions.join("\n")
    )
}

/// Returns references to the lines of `screen`, and adds the new ones to `lines`.
fn render_screen(screen: &vt100::Screen, lines: &mut Vec<String>) -> String {
    let mut references = String::new();
    for row in 0..ROWS.get() {
        let line = render_line(screen, row);
        if line.is_empty() {
            continue;
        }
        let known = lines.iter().position(|known| *known == line);
        let id = known.unwrap_or_else(|| {
            lines.push(line);
            lines.len() - 1
        });
        let baseline = (row + 1) * LINE_HEIGHT - 4;
        references += &format!("<use href=\"#l{id}\" y=\"{baseline}\"/>");
    }
    references
}

fn render_line(screen: &vt100::Screen, row: u16) -> String {
    let mut cells: Vec<_> = (0..COLUMNS.get())
        .filter_map(|column| screen.cell(row, column))
        .collect();
    while cells.last().is_some_and(|cell| cell_text(cell) == " ") {
        cells.pop();
    }

    let mut line = String::new();
    for run in cells.chunk_by(|left, right| classes(left) == classes(right)) {
        let text: String = run.iter().map(|cell| cell_text(cell)).collect();
        line += &match classes(run[0]).as_str() {
            "" => text,
            classes => format!("<tspan class=\"{classes}\">{text}</tspan>"),
        };
    }
    line
}

fn cell_text(cell: &vt100::Cell) -> &str {
    match cell.contents() {
        "" => " ",
        "&" => "&amp;",
        "<" => "&lt;",
        ">" => "&gt;",
        text => text,
    }
}

fn classes(cell: &vt100::Cell) -> String {
    let colour = match cell.fgcolor() {
        vt100::Color::Idx(index) => Some(format!("c{}", index % 8)),
        _ => None,
    };
    let bold = cell.bold().then(|| "bold".to_owned());
    let dim = cell.dim().then(|| "dim".to_owned());
    let classes: Vec<String> = [colour, bold, dim].into_iter().flatten().collect();
    classes.join(" ")
}
