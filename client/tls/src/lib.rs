//! TLS with Kafka's `ssl.*` settings: key stores, trust stores and principal mapping.
