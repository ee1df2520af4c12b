//! The prompt of the SQL shell, with line editing and history. It reads from and draws on the
//! terminal directly.

use std::io;

use rustyline::config::Configurer as _;
use rustyline::error::ReadlineError;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// What the user entered at one prompt of the SQL shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PromptInput {
    Line(String),
    /// The user pressed Ctrl-C.
    Interrupted,
    /// The user pressed Ctrl-D, or the terminal was closed.
    EndOfInput,
}

/// A line editor in a separate thread, so that a lost connection is noticed while the user types.
pub struct LineEditor {
    requests: std::sync::mpsc::Sender<EditorRequest>,
    inputs: UnboundedReceiver<PromptInput>,
}

enum EditorRequest {
    ReadLine(String),
    AddToHistory(String),
}

impl LineEditor {
    /// Starts the line editor in its own thread.
    ///
    /// # Errors
    /// The terminal cannot be used.
    pub fn open() -> io::Result<Self> {
        let mut line_reader = rustyline::DefaultEditor::new().map_err(io::Error::other)?;
        // Pasted text runs only at its line ends, as it was written.
        line_reader.enable_bracketed_paste(true);

        let (requests, request_receiver) = std::sync::mpsc::channel();
        let (input_sender, inputs) = unbounded_channel();

        std::thread::Builder::new()
            .name("prompt".to_owned())
            .spawn(move || {
                while let Ok(request) = request_receiver.recv() {
                    let answer = match request {
                        EditorRequest::AddToHistory(statement) => {
                            let _ = line_reader.add_history_entry(statement);
                            continue;
                        }
                        EditorRequest::ReadLine(prompt) => match line_reader.readline(&prompt) {
                            Ok(line) => PromptInput::Line(line),
                            Err(ReadlineError::Interrupted) => PromptInput::Interrupted,
                            Err(_) => PromptInput::EndOfInput,
                        },
                    };
                    if input_sender.send(answer).is_err() {
                        return;
                    }
                }
            })?;

        Ok(Self { requests, inputs })
    }

    /// Shows the prompt. [`Self::next_input`] returns what is typed.
    pub fn show_prompt(&self, prompt: &str) {
        // If the thread has ended, `next_input` returns the end of input.
        let _ = self
            .requests
            .send(EditorRequest::ReadLine(prompt.to_owned()));
    }

    /// Waits for the user's next input at the prompt. This is cancel-safe: no input is lost if the
    /// future is dropped.
    pub async fn next_input(&mut self) -> PromptInput {
        self.inputs.recv().await.unwrap_or(PromptInput::EndOfInput)
    }

    /// Adds a statement to the history, which is kept until the shell ends. Statements about
    /// passwords are left out.
    pub fn add_to_history(&self, statement: &str) {
        let lower = statement.to_ascii_lowercase();
        if !lower.contains("identified") && !lower.contains("password") {
            let _ = self
                .requests
                .send(EditorRequest::AddToHistory(format!("{statement};")));
        }
    }
}
