//! Tests of the transaction checker: minimal histories, and histories of a model of Kafka.

mod anomalies;
mod generated;
mod late_end;
mod model;
mod notation;
