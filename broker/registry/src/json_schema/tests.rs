//! The validity and compatibility of JSON Schemas.
