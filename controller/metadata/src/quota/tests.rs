//! Tests of the precedence, validation, description and storage of client quotas.
