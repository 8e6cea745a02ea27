//! Ottla's own keys, which all start with `ottla.`.

metadata::config_keys! {
    /// Settings that Kafka has no key for.
    pub(crate) OTTLA;

    /// The `host:port` of the admin port, which serves metrics, health checks and the console.
    /// The port is off unless this is set.
    "ottla.admin.listener": String = null;
    /// Whether the admin port needs a login for the console, and for the names of topics and groups in
    /// metrics and probes. If unset, it does if a listener for clients requires one. With an
    /// authorizer, the ACLs decide instead.
    "ottla.admin.login.required": Boolean = null;
    /// Whether a node without `authorizer.class.name` starts and serves although the cluster has ACLs.
    /// It then allows everything, as in Kafka.
    "ottla.acls.ignore": Boolean = "false";
    /// Whether files are closed to other users: the umask is at least 027, and the start closes the
    /// node's existing directories. If not, the inherited umask applies, as in Kafka.
    "ottla.files.private.enable": Boolean = "true";
    /// The `host:port` of the schema registry, which has the admin port's TLS settings. The registry
    /// is off unless a broker has this key.
    "ottla.registry.listener": String = null;
    /// The free space on a log directory's disk, in bytes, below which the broker rejects produce
    /// requests there and hands leadership to replicas that have the same records. Below a quarter
    /// of it, the broker also stops replicating there, and leaves a partition's ISR at the first
    /// record that it can't append. Unless the key is set, the reserve is at most an eighth of the
    /// volume, but at least 32 MiB or half of the volume, whichever is less.
    "ottla.log.dir.free.bytes.min": Long = "268435456", at_least(0), high;
    /// Whether the records of compressed batches are validated, as in Kafka. With `false` a batch
    /// is stored without being decompressed, unless the topic is compacted or has another codec, or
    /// the header is implausible. That saves CPU, but one faulty producer can then stop every
    /// consumer of a partition, and `max.decompressed.message.bytes` and the timestamp limits no
    /// longer hold for each record.
    "ottla.compressed.batch.validation.enable": Boolean = "true";
    /// Whether every fetch reads its batches from the log into a buffer and verifies them. With
    /// `false`, batches that were verified and have stayed in memory since are sent without that.
    "ottla.fetch.verify.every.read": Boolean = "false";
    /// The size from which the batches of one partition go to a plaintext connection with
    /// `sendfile`. Smaller reads are cheaper to copy.
    "ottla.fetch.zero.copy.min.bytes": Int = "65536", at_least(1);
    /// The default of the topic key `ottla.sync.enable`.
    "ottla.log.sync.enable": Boolean = "true", high, cluster_wide;
    /// The size limit of each log directory's journal, through which all synced partitions share one
    /// sync. With 0, each partition syncs its own segment.
    "ottla.log.journal.bytes": Int = "536870912", at_least(0);
    /// The time after an append at which the broker starts to sync it, in milliseconds.
    "ottla.log.background.sync.ms": Int = null, at_least(0),
        ignored("records are synced before they are committed; a topic with ottla.sync.enable=false can set flush.ms");
    /// Whether the log directories are removed when the node stops, so that nothing in them is synced.
    "ottla.log.dirs.ephemeral": Boolean = "false", internal;
    /// The limit on the bytes per second that a broker sends, and on those that it fetches, for the
    /// replicas that reassignments are adding. The partitions' own produce rate is allowed on top.
    /// -1 is no limit. It does not apply where a `replication.throttled.rate` does.
    "ottla.reassignment.throttle.bytes.per.second": Long = "52428800", at_least(-1), cluster_wide;
    /// The time from which a request is logged as slow, in milliseconds; -1 logs none. It excludes
    /// the waits that the client asked for, such as long polls, and the sending of the response.
    "ottla.request.slow.ms": Long = "1000", at_least(-1);
    /// Whether the admin port serves the web console. Metrics and probes do not depend on it.
    "ottla.console.enable": Boolean = "true";
    /// The clients that may read records in the console: `loopback` for those on this machine that
    /// use no proxy, `all` for every client that reaches the admin port, or `none`.
    "ottla.console.records.access": String = "loopback", one_of(&["loopback", "all", "none"]);
    /// The clients that may produce records, register schemas, and change topics, groups, users, ACLs
    /// and quotas in the console, within the rights of their user: `none`, `loopback` for those on
    /// this machine that use no proxy, or `all` for every client that reaches the admin port. A broker
    /// with `none` also refuses the actions that other nodes' consoles send to it.
    "ottla.console.actions.access": String = "none", one_of(&["none", "loopback", "all"]);
    /// The limit on the bytes that all searches of this node's console fetch from the leaders. Lower it
    /// if searches would fill the network or the disks.
    "ottla.console.search.bytes.per.second": Long = "536870912", at_least(1_048_576);
    /// Further host names under which the console is served, such as that of a proxy.
    /// `*.example.com` matches every name below that domain. IP addresses, `localhost`, the
    /// machine's name and the hosts of the node's listeners are always accepted.
    "ottla.console.allowed.hosts": List = "";
    /// The URLs of a schema registry with Confluent's API, separated by commas and tried in turn. With
    /// one, the console decodes and encodes Avro, Protobuf and JSON Schema records. The value is never
    /// shown, because a URL may hold `USER:PASSWORD@`.
    "ottla.console.schema.registry.url": Password = null;
    /// `USER:PASSWORD` for the schema registry.
    "ottla.console.schema.registry.basic.auth.user.info": Password = null;
    /// A bearer token for the schema registry, in place of a user and a password.
    "ottla.console.schema.registry.bearer.auth.token": Password = null;
    /// The file with the authorities of the registry's certificate. It is read at the start. Without
    /// a trust store, the system's authorities are trusted. The node's own `ssl.*` keys do not apply.
    "ottla.console.schema.registry.ssl.truststore.location": String = null;
    /// `JKS`, `PKCS12` or `PEM`. The file's content decides among them.
    "ottla.console.schema.registry.ssl.truststore.type": String = "JKS", low;
    /// The password of the trust store for the registry.
    "ottla.console.schema.registry.ssl.truststore.password": Password = null;
    /// The authorities of the registry's certificate themselves, as PEM.
    "ottla.console.schema.registry.ssl.truststore.certificates": Password = null;
    /// The file with a client certificate for the registry, and its key. It is read at the start.
    "ottla.console.schema.registry.ssl.keystore.location": String = null;
    /// `JKS`, `PKCS12` or `PEM`. The file's content decides among them.
    "ottla.console.schema.registry.ssl.keystore.type": String = "JKS", low;
    /// The password of the key store for the registry.
    "ottla.console.schema.registry.ssl.keystore.password": Password = null;
    /// The password of the client certificate's key, if it differs from that of the key store.
    "ottla.console.schema.registry.ssl.key.password": Password = null;
    /// The client certificate's key itself, as PEM.
    "ottla.console.schema.registry.ssl.keystore.key": Password = null;
    /// The client certificate's chain, as PEM.
    "ottla.console.schema.registry.ssl.keystore.certificate.chain": Password = null;
    /// With `https`, the registry's certificate must name its host. An empty value skips that check.
    "ottla.console.schema.registry.ssl.endpoint.identification.algorithm": String = "https", low;
    /// Whether the active controller fences a broker that responds to neither it nor other brokers,
    /// without waiting for `broker.session.timeout.ms`, and keeps leadership off a broker that its
    /// followers cannot connect to.
    "ottla.unresponsive.broker.detection.enable": Boolean = "true", cluster_wide;
    /// The time that a broker with an overdue metadata poll has to respond to the probes of the
    /// controller and other brokers, in milliseconds.
    "ottla.unresponsive.broker.probe.timeout.ms": Int = "1200", between(1100, 10_000), cluster_wide;
    /// Whether brokers measure the latency of their log directories, and the active controller moves
    /// leadership off one that is far slower than usual and than its peers.
    "ottla.slow.disk.detection.enable": Boolean = "true", cluster_wide;
    /// The duration of a small synced write, in milliseconds, below which a log directory never
    /// counts as slow.
    "ottla.slow.disk.latency.min.ms": Int = "10", at_least(1), cluster_wide;
    /// How long an election waits for a broker that is down, in milliseconds.
    "ottla.unclean.recovery.timeout.ms": Long = null, at_least(0), cluster_wide,
        ignored("an election waits for every replica that may have more records, until an unclean election ends the wait");
    /// Whether `metadata.version` rises by itself, seven days after all nodes run a new release. A rollback
    /// works until it has risen. If this is false for any node, only `ottla cluster upgrade` raises it.
    "ottla.metadata.version.auto.upgrade": Boolean = "true", cluster_wide;
    /// How long the trash keeps a possible last copy, such as the records that a lossy election has truncated,
    /// in milliseconds. It goes sooner only if the disk would stop writes. -1 keeps them all, even then.
    "ottla.set.aside.retention.ms": Long = "604800000", at_least(-1);
    /// The trash keeps deleted topics only while their volume is less full than this, in percent, as `df`
    /// measures it. The oldest go first. The default is where `OttlaDiskSpaceLow` fires.
    "ottla.trash.volume.percent.max": Int = "85", between(0, 100);
    /// The ids of directories that are gone from `log.dirs` for good. Their replicas start empty, even if no
    /// other replica has their records. The broker logs the id of such a directory.
    "ottla.lost.log.dirs": List = "";
    /// Whether each broker verifies its segments in the background, and repairs the damaged ones.
    "ottla.scrub.enable": Boolean = "true";
    /// The time within which the scrub verifies every segment, in milliseconds, if its rate allows.
    "ottla.scrub.interval.ms": Long = "604800000", at_least(100);
    /// The limit on the bytes per second that the scrub reads from each log directory. The default
    /// covers 10 TB in a week.
    "ottla.scrub.bytes.per.second": Long = "16777216", at_least(1);
    /// The object store of tiered storage, the same on every broker: `s3://BUCKET/PREFIX`,
    /// `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX`, or `file:///DIRECTORY` for a directory that all
    /// brokers share. The store's own options are keys of the form
    /// `ottla.remote.storage.option.NAME`, such as `ottla.remote.storage.option.aws_region`. Their
    /// values are never shown.
    "ottla.remote.storage.url": String = null, high;
    /// The node's memory budget, in bytes, from which its buffers and caches take their shares. It is at most the
    /// limit of the node's cgroup or machine, which -1 selects. Set it if other programs share that limit.
    "ottla.memory.bytes": Long = "-1", at_least(-1);
    /// The memory in which a broker caches chunks of remote segments, in bytes.
    /// The default shrinks with `ottla.memory.bytes`.
    "ottla.remote.cache.bytes": Long = "268435456", at_least(1);
    /// The interval between uploads of the groups' committed offsets, in milliseconds. A restored
    /// cluster gets the offsets of the last upload.
    "ottla.remote.offsets.interval.ms": Long = "60000", at_least(1);
    /// The size of the chunks in which a remote segment is verified, read and cached, in bytes.
    "ottla.remote.chunk.bytes": Int = "4194304", at_least(1), low, internal;
    /// The number of remote segments in one page of a manifest.
    "ottla.remote.page.segments": Int = "256", at_least(1), low, internal;
    /// The time after an election or a failed write until a leader searches for orphaned objects, in
    /// milliseconds.
    "ottla.remote.orphan.grace.ms": Long = "600000", at_least(0), low, internal;
    /// The timeout of a controlled shutdown, in milliseconds, after which the node stops anyway.
    "ottla.controlled.shutdown.max.ms": Long = "30000", at_least(0);
    /// The ids of the broker-only nodes that must be up, and have no data, before the controllers of
    /// `controller.quorum.voters` bootstrap a new quorum. This keeps controllers that have all lost
    /// their disks from starting an empty cluster while those brokers are down.
    "ottla.quorum.bootstrap.brokers": List = "";
    /// The SCRAM users of a new cluster, as for `ottla format --add-scram`, separated by spaces:
    /// `SCRAM-SHA-512=[name=admin,password=secret]`. Give every initial controller the same. It is
    /// read only when a controller is formatted, or formats itself.
    "ottla.scram.initial.users": Password = null;
    /// The `config.providers` that may supply a mirror's credentials, which then stay out of the
    /// metadata. Each needs `allowed.paths` or `allowlist.pattern`.
    "ottla.mirror.config.providers": List = "";
    /// The keytabs with which a mirror may log in to its source. A user who may create a mirror can
    /// read any cluster as their principals.
    "ottla.mirror.kerberos.keytabs": List = "";
    /// A path at which `ottla start --config FILE` keeps a copy of the file after each successful start. If the
    /// file is invalid later, the node logs the error and starts with the copy. Further paths are tried if there
    /// is no copy. The key is read only from that file.
    "ottla.config.fallback.file": List = "";
    /// The time within which a new connection to a SASL listener must log in, in milliseconds.
    "ottla.sasl.login.timeout.ms": Int = "10000", at_least(1);
    /// The number of metadata log entries between two snapshots.
    "ottla.metadata.snapshot.entries": Long = "2000", at_least(1);
    /// The number of metadata log entries retained behind a snapshot, so that a slightly lagging
    /// follower can catch up without it.
    "ottla.metadata.log.entries.kept": Long = "1000", at_least(0);
    /// The interval at which a leader asks the coordinators about its open transactions, to find
    /// hanging ones, in milliseconds.
    "ottla.transaction.hanging.check.interval.ms": Int = "30000", at_least(1);
    /// The highest epoch of a transactional producer, after which it gets a new producer id. A
    /// lower value lets a test reach that overflow.
    "ottla.transaction.producer.epoch.max": Short = "32766", between(1, 32_766), low;
    /// The longest time for which `ottla backup create` may have this broker refuse the commits of
    /// transactions, in milliseconds. Producers retry them. The pause before the next such hold is
    /// four times the length of the last one. With 0, backups are not consistent.
    "ottla.backup.hold.max.ms": Int = "2000", between(0, 60_000);
}
