//! The keys of quotas.

const TOKEN_BUCKET: &str = "replication throttles use a token bucket, which has no samples";

metadata::config_keys! {
    /// Quotas and their sampling windows.
    pub(crate) QUOTA;

    /// The number of samples over which byte rates, request time and connection rates are measured.
    "quota.window.num": Int = "11", at_least(1), low;
    /// The length of a sample for client quotas, in seconds.
    "quota.window.size.seconds": Int = "1", at_least(1), low;
    /// The number of samples retained for replication quotas.
    "replication.quota.window.num": Int = "11", at_least(1), low, ignored(TOKEN_BUCKET);
    /// The length of a sample for replication quotas, in seconds.
    "replication.quota.window.size.seconds": Int = "1", at_least(1), low, ignored(TOKEN_BUCKET);
    /// The number of samples retained for the quota on moving replicas between log directories.
    "alter.log.dirs.replication.quota.window.num": Int = "11",
        at_least(1), low, ignored("the limit applies to each step of a copy");
    /// The length of a sample for the quota on moving replicas between log directories, in seconds.
    "alter.log.dirs.replication.quota.window.size.seconds": Int = "1",
        at_least(1), low, ignored("the limit applies to each step of a copy");
    /// The size of the token bucket of `controller_mutation_rate`, in samples of that rate.
    "controller.quota.window.num": Int = "11", at_least(1), low;
    /// The length of a sample for controller mutation quotas, in seconds.
    "controller.quota.window.size.seconds": Int = "1", at_least(1), low;
    /// A Java class that determines client quotas.
    "client.quota.callback.class": Class = null, low, plugin;
}
