//! Decodes the captions of one field of line 21 (ANSI/CTA-608-E) into plain text, without positions or colours.

use cea608_types::tables::{Code, Control};
use cea608_types::{Cea608, Cea608State, Mode};

const ROWS: usize = 15;
const COLUMNS: usize = 32;

/// The first bytes that begin, continue or end a packet of extended data (section 9.3).
const EXTENDED_DATA: core::ops::RangeInclusive<u8> = 0x01..=0x0f;

/// The two channels of one field.
#[derive(Debug, Default)]
pub(super) struct FieldDecoder {
    codes: Cea608State,
    /// Characters belong to a packet of extended data, until the next control code.
    is_in_extended_data: bool,
    channels: [ChannelDecoder; 2],
}

#[derive(Debug, Default)]
struct ChannelDecoder {
    /// `None` until a command has named it.
    mode: Option<Mode>,
    /// The text service shares the channel, and is not decoded.
    is_in_text_service: bool,
    displayed: Screen,
    /// Pop-on captions are built here.
    hidden: Screen,
    row: usize,
    /// It is `COLUMNS` after a character in the last column.
    column: usize,
    /// The text that was last returned.
    reported: String,
    /// A command has come since then.
    is_touched: bool,
}

#[derive(Debug)]
struct Screen([[char; COLUMNS]; ROWS]);

impl FieldDecoder {
    /// Takes the next pair of bytes, in presentation order. Pairs with wrong parity are dropped.
    pub(super) fn push(&mut self, pair: [u8; 2]) {
        let Ok([code, _]) = Code::from_data(pair) else { return };
        if let Code::Control(control) = code {
            self.is_in_extended_data = false;
            if matches!(control.code(), Control::TextRestart | Control::ResumeTextDisplay) {
                self.channels[usize::from(control.channel().id() - 1)].is_in_text_service = true;
            }
        } else {
            self.is_in_extended_data |= EXTENDED_DATA.contains(&(pair[0] & 0x7f));
        }
        if let Ok(Some(command)) = self.codes.decode(pair)
            && !self.is_in_extended_data
        {
            self.channels[usize::from(command.channel().id() - 1)].apply(command);
        }
    }

    /// Erases everything, for a new publisher.
    pub(super) fn reset(&mut self) {
        let channels = core::mem::take(self).channels;
        self.channels = channels.map(|old| ChannelDecoder {
            reported: old.reported,
            is_touched: true,
            ..ChannelDecoder::default()
        });
    }

    /// Returns each channel's text, if it has changed since the last call.
    pub(super) fn take_changes(&mut self) -> [Option<String>; 2] {
        self.channels.each_mut().map(ChannelDecoder::take_change)
    }
}

impl ChannelDecoder {
    fn apply(&mut self, command: Cea608) {
        self.is_touched = true;
        match command {
            Cea608::NewMode(_, mode) => self.set_mode(mode),
            Cea608::EraseDisplay(_) => self.displayed = Screen::default(),
            Cea608::EraseNonDisplay(_) => self.hidden = Screen::default(),
            Cea608::EndOfCaption(_) => {
                core::mem::swap(&mut self.displayed, &mut self.hidden);
                self.set_mode(Mode::PopOn);
            }
            // A reader that has joined in mid-caption cannot tell where the rest belongs.
            _ if self.mode.is_none() || self.is_in_text_service => {}
            Cea608::Text(text) => {
                // An extended character replaces the plain one that precedes it for old decoders.
                if text.needs_backspace {
                    self.backspace();
                }
                text.char1.into_iter().chain(text.char2).for_each(|letter| self.put(letter));
            }
            // A change of style takes up a column.
            Cea608::MidRowChange(..) => self.put(' '),
            Cea608::Backspace(_) => self.backspace(),
            Cea608::CarriageReturn(_) => self.roll_up(),
            Cea608::TabOffset(_, columns) => self.column = (self.column + usize::from(columns)).min(COLUMNS - 1),
            Cea608::DeleteToEndOfRow(_) => {
                let column = self.column;
                self.current_row()[column..].fill(' ');
            }
            Cea608::Preamble(_, address) => {
                // In roll-up, the address moves all rows together, which leaves the text the same.
                if self.roll_up_rows().is_none() {
                    self.row = usize::from(address.row()).min(ROWS - 1);
                }
                self.column = usize::from(address.column()).min(COLUMNS - 1);
            }
        }
    }

    fn set_mode(&mut self, mode: Mode) {
        if mode.is_rollup() && self.roll_up_rows().is_none() {
            self.displayed = Screen::default();
            self.hidden = Screen::default();
            self.row = ROWS - 1;
            self.column = 0;
        }
        self.mode = Some(mode);
        self.is_in_text_service = false;
        self.erase_above_window();
    }

    fn roll_up_rows(&self) -> Option<usize> {
        self.mode?.rollup_rows().map(usize::from)
    }

    fn roll_up(&mut self) {
        if self.roll_up_rows().is_some() {
            // The top row is outside the window, so it comes back empty.
            self.displayed.0.rotate_left(1);
            self.erase_above_window();
            self.column = 0;
        }
    }

    fn erase_above_window(&mut self) {
        if let Some(rows) = self.roll_up_rows() {
            self.displayed.0[..ROWS - rows].fill([' '; COLUMNS]);
        }
    }

    fn put(&mut self, letter: char) {
        // Further characters overwrite the last column.
        let column = self.column.min(COLUMNS - 1);
        self.current_row()[column] = letter;
        self.column = column + 1;
    }

    fn backspace(&mut self) {
        if let Some(column) = self.column.checked_sub(1) {
            self.current_row()[column] = ' ';
            self.column = column;
        }
    }

    fn current_row(&mut self) -> &mut [char; COLUMNS] {
        let screen = if self.mode == Some(Mode::PopOn) { &mut self.hidden } else { &mut self.displayed };
        &mut screen.0[self.row]
    }

    fn take_change(&mut self) -> Option<String> {
        if !core::mem::take(&mut self.is_touched) {
            return None;
        }
        let text = self.displayed.text();
        if text == self.reported {
            return None;
        }
        self.reported.clone_from(&text);
        Some(text)
    }
}

impl Screen {
    /// The rows that are not empty, one on each line.
    fn text(&self) -> String {
        let rows = self.0.iter().map(|row| String::from_iter(row).trim().to_owned());
        rows.filter(|row| !row.is_empty()).collect::<Vec<_>>().join("\n")
    }
}

impl Default for Screen {
    fn default() -> Self {
        Self([[' '; COLUMNS]; ROWS])
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(in crate::bitstream) fn with_parity(pair: [u8; 2]) -> [u8; 2] {
        pair.map(|byte| if byte.count_ones() % 2 == 0 { byte | 0x80 } else { byte })
    }

    /// Decodes words, each of which is two characters or two bytes in hex. Returns the changes of both channels.
    fn decode(words: &str) -> Vec<String> {
        let mut decoder = FieldDecoder::default();
        let mut changes = Vec::new();
        for word in words.split(' ') {
            let pair = word.as_bytes().try_into();
            decoder.push(with_parity(pair.unwrap_or_else(|_| u16::from_str_radix(word, 16).unwrap().to_be_bytes())));
            let [first, second] = decoder.take_changes();
            changes.extend(first);
            changes.extend(second.map(|text| format!("2:{text}")));
        }
        changes
    }

    #[test]
    fn pop_on_appears_whole() {
        // Commands are sent twice. The lower row is written first here.
        let words = "1420 1420 1470 1470 LO W! 1440 1440 UP 142f 142f 142e 1470 NO 142c 142c";
        assert_eq!(decode(words), ["UP\nLOW!", ""]);
    }

    #[test]
    fn roll_up_keeps_its_rows() {
        let words = "1425 142d 1470 AA 1425 142d 1150 BB 142d CC";
        assert_eq!(decode(words), ["AA", "AA\nBB", "BB", "BB\nCC"]);
        assert_eq!(decode("1426 AA 142d BB 142d CC 1425").last().unwrap(), "BB\nCC");
    }

    #[test]
    fn paint_on_is_edited_in_place() {
        let words = "1429 1470 AB CD 1421 1470 1721 1424";
        assert_eq!(decode(words), ["AB", "ABCD", "ABC", "A"]);
    }

    #[test]
    fn special_characters_are_decoded() {
        // A note, italics, and an extended letter after its stand-in.
        assert_eq!(decode("1429 1470 1137 112e <u 1225").last().unwrap(), "♪ <ü");
    }

    #[test]
    fn channels_are_separate() {
        assert_eq!(decode("1425 AA 1c25 BB 1425 CC"), ["AA", "2:BB", "AACC"]);
    }

    #[test]
    fn other_services_are_left_out() {
        assert_eq!(decode("1525 AA 0103 XD 0f1d 1525 BB 152a TX 152d 1525 CC"), ["AA", "AABB", "AABBCC"]);
        assert_eq!(decode("1470 NO"), [""; 0], "the mode is unknown");
    }

    #[test]
    fn every_pair_is_tolerated() {
        let mut decoder = FieldDecoder::default();
        for pair in 0..=u16::MAX {
            decoder.push(pair.to_be_bytes());
        }
    }

    proptest! {
        #[test]
        fn text_fits_the_screen(pairs in prop::collection::vec((0x10..0x22_u8, 0x20..0x80_u8), 0..400)) {
            let mut decoder = FieldDecoder::default();
            for pair in pairs {
                decoder.push(with_parity(pair.into()));
                for text in decoder.take_changes().into_iter().flatten() {
                    prop_assert!(text.lines().count() <= ROWS);
                    prop_assert!(text.lines().all(|line| line.chars().count() <= COLUMNS));
                }
            }
        }
    }
}
