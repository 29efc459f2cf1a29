//! What a terminal makes of the bytes that it is sent.

/// All that is on the screen or has scrolled off it.
pub fn shown(written: &[u8], columns: u16, rows: u16) -> String {
    let mut terminal = vt100::Parser::new(rows, columns, 1000);
    terminal.process(written);
    let (screen, mut lines) = (terminal.screen_mut(), Vec::new());
    screen.set_scrollback(usize::MAX);
    for above in (1..=screen.scrollback()).rev() {
        screen.set_scrollback(above);
        lines.extend(screen.rows(0, columns).next());
    }
    screen.set_scrollback(0);
    lines.extend(screen.rows(0, columns));
    lines.join("\n")
}
