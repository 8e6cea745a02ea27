//! The check that nothing of a schema is lost on its way through the registry, for the fuzzer and the tests.

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::Protobuf;
use crate::{Code, error::Result, limits::Budget};

/// Reads the bytes as text and as a descriptor.
///
/// # Panics
///
/// If they are a valid schema, but its stored text, its normal form or its descriptor is another or an invalid one.
#[doc(hidden)]
pub fn fuzz_protobuf(bytes: &[u8]) {
    for source in [String::from_utf8_lossy(bytes).into_owned(), BASE64_STANDARD.encode(bytes)] {
        let Ok(schema) = valid(&source) else { continue };
        if let Err(error) = check_forms(&schema) {
            assert_eq!(error.code, Code::TooLarge, "{source}: {}", error.message);
        }
    }
}

fn valid(source: &str) -> Result<Protobuf> {
    let schema = Protobuf::parse(source, &[], &Budget::default())?;
    // It fails for a type that 0.3.0 lacked, and such a schema must be checked too.
    let _former = schema.former_text(true, &Budget::default());
    schema.print(false, &Budget::default())?;
    schema.validate(&Budget::default())?;
    Ok(schema)
}

fn check_forms(schema: &Protobuf) -> Result {
    let budget = &Budget::default();
    let canonical = schema.canonical_text(budget)?;
    for form in
        [schema.print(false, budget)?, schema.print(true, budget)?, schema.serialize(budget)?]
    {
        assert_eq!(valid(&form)?.canonical_text(budget)?, canonical, "{form}");
    }
    Ok(())
}
