//! The little of DER that distinguished names, signatures and encrypted keys need.

pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;
pub(crate) const EXPLICIT_0: u8 = 0xa0;

/// Takes one element off the front of `input`, and returns its tag and content.
pub(crate) fn take_any<'a>(input: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&[tag, first], rest) = input.split_first_chunk::<2>()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        0x81..=0x84 => {
            let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            (digits.iter().fold(0, |length, &digit| (length << 8) | usize::from(digit)), rest)
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    *input = rest;
    Some((tag, content))
}

/// Like [`take_any`], for an element that must have the given tag.
pub(crate) fn take<'a>(input: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    take_any(input).filter(|(found, _)| *found == tag).map(|(_, content)| content)
}

/// Encodes an element whose content is the concatenation of `parts`.
pub(crate) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let digits: Vec<u8> =
        content.len().to_be_bytes().into_iter().skip_while(|&digit| digit == 0).collect();
    let mut element = vec![tag];
    match u8::try_from(content.len()) {
        Ok(short @ 0..=0x7f) => element.push(short),
        _ => {
            element.push(0x80 | u8::try_from(digits.len()).expect("a usize has few bytes"));
            element.extend(digits);
        }
    }
    element.extend(content);
    element
}

/// The dotted form of an object identifier's content.
pub(crate) fn dotted(oid: &[u8]) -> Option<String> {
    let mut arcs = Vec::new();
    for digits in oid.split_inclusive(|digit| digit & 0x80 == 0) {
        // A padded arc would give two encodings the same text.
        if digits.first() == Some(&0x80) || digits.last().is_some_and(|last| last & 0x80 != 0) {
            return None;
        }
        let add = |arc: u128, digit: &u8| Some(arc.checked_mul(128)? | u128::from(digit & 0x7f));
        arcs.push(digits.iter().try_fold(0, add)?);
    }
    let (&first, rest) = arcs.split_first()?;
    let top = (first / 40).min(2);
    let all = [top, first - top * 40].into_iter().chain(rest.iter().copied());
    Some(all.map(|arc| arc.to_string()).collect::<Vec<_>>().join("."))
}
