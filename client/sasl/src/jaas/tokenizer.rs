//! The tokens of a JAAS configuration, as Java's `StreamTokenizer` reads them.

use super::Error;

/// It has no `Debug`: a word may be a password.
pub(super) enum Token {
    /// A bare word, or a quoted string with its escapes resolved.
    Word(String),
    Symbol(char),
    End,
}

pub(super) struct Tokenizer<'a> {
    text: &'a str,
    rest: &'a str,
    /// The offset of the last token in `text`.
    token_start: usize,
}

impl<'a> Tokenizer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let text = text.trim_start_matches('\u{feff}');
        Self { text, rest: text, token_start: 0 }
    }

    /// An error at the last token.
    pub(super) fn error(&self, problem: &'static str) -> Error {
        let before = &self.text[..self.token_start];
        let last_line = before.rsplit('\n').next().unwrap_or_default();
        let (line, column) = (before.matches('\n').count() + 1, last_line.chars().count() + 1);
        Error { line, column, problem }
    }

    pub(super) fn expect(&mut self, symbol: char, problem: &'static str) -> Result<(), Error> {
        match self.next_token()? {
            Token::Symbol(found) if found == symbol => Ok(()),
            _ => Err(self.error(problem)),
        }
    }

    pub(super) fn next_token(&mut self) -> Result<Token, Error> {
        self.skip_space_and_comments()?;
        let length = self.rest.find(|c| !is_word_char(c)).unwrap_or(self.rest.len());
        if length > 0 {
            let word;
            (word, self.rest) = self.rest.split_at(length);
            return Ok(Token::Word(word.to_owned()));
        }
        match self.next_char() {
            None => Ok(Token::End),
            Some(quote @ ('"' | '\'')) => self.quoted(quote).map(Token::Word),
            Some(symbol) => Ok(Token::Symbol(symbol)),
        }
    }

    fn skip_space_and_comments(&mut self) -> Result<(), Error> {
        loop {
            self.rest = self.rest.trim_start_matches(|c| c <= ' ');
            self.token_start = self.text.len() - self.rest.len();
            if let Some(comment) = self.rest.strip_prefix("/*") {
                let end = comment.split_once("*/");
                self.rest = end.ok_or_else(|| self.error("the comment has no end"))?.1;
            } else if let Some(comment) = self.rest.strip_prefix("//") {
                self.rest = comment.split_once(['\n', '\r']).map_or("", |(_, rest)| rest);
            } else {
                return Ok(());
            }
        }
    }

    fn quoted(&mut self, quote: char) -> Result<String, Error> {
        let mut word = String::new();
        loop {
            let next = match self.next_char() {
                Some(c) if c == quote => return Ok(word),
                Some('\\') => self.escaped(),
                Some('\n' | '\r') => None,
                other => other,
            };
            word.push(next.ok_or_else(|| self.error("the quote is not closed on its line"))?);
        }
    }

    /// The character that the text after a backslash stands for.
    fn escaped(&mut self) -> Option<char> {
        Some(match self.next_char()? {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            first @ '0'..='7' => {
                let mut code = first.to_digit(8)?;
                for _ in 0..if first <= '3' { 2 } else { 1 } {
                    let digit = self.rest.chars().next().and_then(|c| c.to_digit(8));
                    let Some(digit) = digit else { break };
                    self.next_char();
                    code = code * 8 + digit;
                }
                char::from_u32(code)?
            }
            other => other,
        })
    }

    fn next_char(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next();
        self.rest = chars.as_str();
        next
    }
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-$*".contains(c) || c >= '\u{a0}'
}
