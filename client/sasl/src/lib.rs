//! The messages and state machines of the SASL mechanisms, for clients and servers.
