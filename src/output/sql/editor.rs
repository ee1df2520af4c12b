//! The prompt of the shell: line editing and history. It reads and draws on the terminal itself.

use std::io;

use rustyline::config::Configurer as _;
use rustyline::error::ReadlineError;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// The input at one prompt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Typed {
    Line(String),
    /// Ctrl-C.
    Interrupted,
    /// Ctrl-D, or the terminal was closed.
    End,
}

/// A line editor in a separate thread, so that a lost connection is noticed while the user types.
pub struct Editor {
    asks: std::sync::mpsc::Sender<EditorRequest>,
    typed: UnboundedReceiver<Typed>,
}

enum EditorRequest {
    Line(String),
    Remember(String),
}

impl Editor {
    /// # Errors
    /// The terminal cannot be used.
    pub fn open() -> io::Result<Self> {
        let mut lines = rustyline::DefaultEditor::new().map_err(io::Error::other)?;
        // What is pasted runs only at its line ends, as it was written.
        lines.enable_bracketed_paste(true);
        let (asks, asked) = std::sync::mpsc::channel();
        let (tell, typed) = unbounded_channel();
        std::thread::Builder::new()
            .name("prompt".to_owned())
            .spawn(move || {
                while let Ok(ask) = asked.recv() {
                    let answer = match ask {
                        EditorRequest::Remember(statement) => {
                            let _ = lines.add_history_entry(statement);
                            continue;
                        }
                        EditorRequest::Line(prompt) => match lines.readline(&prompt) {
                            Ok(line) => Typed::Line(line),
                            Err(ReadlineError::Interrupted) => Typed::Interrupted,
                            Err(_) => Typed::End,
                        },
                    };
                    if tell.send(answer).is_err() {
                        return;
                    }
                }
            })?;
        Ok(Self { asks, typed })
    }

    /// Shows the prompt; [`Self::typed`] returns the line.
    pub fn ask(&self, prompt: &str) {
        // If the thread has ended, `typed` returns the end.
        let _ = self.asks.send(EditorRequest::Line(prompt.to_owned()));
    }

    /// What was typed. Cancelling the call loses nothing.
    pub async fn typed(&mut self) -> Typed {
        self.typed.recv().await.unwrap_or(Typed::End)
    }

    /// Adds a statement to the history, which is kept until the shell ends. Statements about passwords are left out.
    pub fn remember(&self, statement: &str) {
        let lower = statement.to_ascii_lowercase();
        if !lower.contains("identified") && !lower.contains("password") {
            let _ = self
                .asks
                .send(EditorRequest::Remember(format!("{statement};")));
        }
    }
}
