//! Reads a printed line as a POSIX shell does, and rejects what a shell would expand.

/// One program with its arguments.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Invocation {
    pub words: Vec<String>,
    /// The file after `>`.
    pub stdout: Option<String>,
}

/// Why a line would not do what it seems to say.
#[derive(Debug, PartialEq, Eq)]
pub enum SyntaxError {
    UnclosedQuote,
    UnquotedSpecial(char),
    RedirectionWithoutFile,
}

/// The programs of a line, which `&&` separates.
pub fn parse_line(line: &str) -> Result<Vec<Invocation>, SyntaxError> {
    let mut invocations = vec![Invocation::default()];
    let mut rest = line.trim_start();

    while !rest.is_empty() {
        let current = invocations.last_mut().unwrap();
        if let Some(after) = rest.strip_prefix("&&") {
            invocations.push(Invocation::default());
            rest = after;
        } else if let Some(after) = rest.strip_prefix('>') {
            let (file, after) = parse_word(after.trim_start())?;
            if file.is_empty() {
                return Err(SyntaxError::RedirectionWithoutFile);
            }
            current.stdout = Some(file);
            rest = after;
        } else {
            let (word, after) = parse_word(rest)?;
            current.words.push(word);
            rest = after;
        }
        rest = rest.trim_start();
    }
    Ok(invocations)
}

/// The first word without its quotes, and the text after it.
fn parse_word(text: &str) -> Result<(String, &str), SyntaxError> {
    let mut word = String::new();
    let mut chars = text.chars();

    while let Some(next) = chars.next() {
        match next {
            ' ' => break,
            '\\' => word.extend(chars.next()),
            '\'' => {
                let quoted = chars.as_str().split_once('\'');
                let (inside, after) = quoted.ok_or(SyntaxError::UnclosedQuote)?;
                word.push_str(inside);
                chars = after.chars();
            }
            _ if "\"`$;|&<>(){}[]*?!#~\n".contains(next) => {
                return Err(SyntaxError::UnquotedSpecial(next));
            }
            _ => word.push(next),
        }
    }
    Ok((word, chars.as_str()))
}

#[test]
fn quotes_and_redirections_are_read_as_by_a_shell() {
    let parsed = parse_line(r"echo 'it'\''s > 1' '' > 'a b' && true").unwrap();
    assert_eq!(parsed[0].words, ["echo", "it's > 1", ""]);
    assert_eq!(parsed[0].stdout.as_deref(), Some("a b"));
    assert_eq!(parsed[1].words, ["true"]);

    assert_eq!(parse_line("a 'b"), Err(SyntaxError::UnclosedQuote));
    assert_eq!(parse_line("a >"), Err(SyntaxError::RedirectionWithoutFile));
    assert_eq!(
        parse_line(r#"-p {"a":1}"#),
        Err(SyntaxError::UnquotedSpecial('{'))
    );
}
