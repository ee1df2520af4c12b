//! Programs other than `mariadb-dump` whose files show whether they are complete.

use super::DumpError;

/// Comments that name a program which ends by restoring the character set that it has saved.
const HEADERS: [(&str, &str); 5] = [
    ("-- phpMyAdmin SQL Dump", "phpMyAdmin"),
    ("-- HeidiSQL ", "HeidiSQL"),
    ("-- TablePlus ", "TablePlus"),
    ("# Sequel Pro SQL dump", "Sequel Pro"),
    ("# Sequel Ace SQL dump", "Sequel Ace"),
];
const SAVES_CHARSET: &[u8] = b"/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */";
const RESTORES_CHARSET: &[u8] = b"/*!40101 SET CHARACTER_SET_CLIENT=";

/// Where the reader is in the output of such a program.
#[derive(Clone, Copy, Default)]
pub(super) enum Export {
    #[default]
    Outside,
    AfterHeader(&'static str),
    AwaitsCharset(&'static str),
    AwaitsAdminersDate,
}

impl Export {
    pub(super) fn after_comment(self, line: &str) -> Self {
        let is_date = |text: &str| {
            let digits = text.bytes().take(10).filter(u8::is_ascii_digit).count();
            digits == 8 && text.as_bytes().get(4) == Some(&b'-')
        };
        let header = HEADERS.iter().find(|(start, _)| line.starts_with(start));
        match (self, header) {
            (Self::AwaitsAdminersDate, _) if line.strip_prefix("-- ").is_some_and(is_date) => {
                Self::Outside
            }
            _ if line.starts_with("-- Adminer ") && line.ends_with(" dump") => {
                Self::AwaitsAdminersDate
            }
            (Self::Outside | Self::AfterHeader(_), Some((_, program))) => {
                Self::AfterHeader(program)
            }
            _ => self,
        }
    }

    pub(super) fn after_statement(self, text: &[u8]) -> Self {
        match self {
            Self::AfterHeader(program) if text == SAVES_CHARSET => Self::AwaitsCharset(program),
            Self::AwaitsCharset(_) if text.starts_with(RESTORES_CHARSET) => Self::Outside,
            _ => self,
        }
    }

    pub(super) const fn ensure_ended(self) -> Result<(), DumpError> {
        let (program, closing_line) = match self {
            Self::Outside | Self::AfterHeader(_) => return Ok(()),
            Self::AwaitsCharset(program) => (
                program,
                "`/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;`",
            ),
            Self::AwaitsAdminersDate => ("Adminer", "its date, as in `-- 2026-01-31 12:00:00`"),
        };
        Err(DumpError::LacksClosingLine {
            program,
            closing_line,
        })
    }
}
