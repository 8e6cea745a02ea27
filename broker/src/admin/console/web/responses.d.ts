// The JSON of /api/, for type checking. This file is not served.

/** A decimal integer that may exceed 2^53. */
export type Long = string

export interface Response {
  warnings: string[]
}

export interface Paged<Row> extends Response {
  rows: Row[]
  total: number
  page: number
  limit: number
}

export interface OwnNode extends Response {
  id: number
  cluster_id: string
  is_broker: boolean
  /** Null without an authorizer. */
  user: string | null
  sees_cluster: boolean
  /** Whether the user has DescribeConfigs on the cluster. */
  sees_configs: boolean
  /** False without Describe on the cluster. */
  has_mirrors: boolean
  has_schemas: boolean
  /** The internal topic of the cluster's registry. Null while that is off. */
  registry_topic: string | null
  /** Whether `ottla.console.actions.access` admits this client. Its user's rights apply on top. */
  may_act: boolean
  /** The keys of a topic whose change needs a confirmation. */
  destructive_keys: string[]
  /** Whether the node has a schema registry: its cluster's, or one at a URL. */
  has_registry: boolean
  version: string
  commit: string
}

export interface Cluster extends Response {
  problems: { is_critical: boolean; text: string }[]
  loss_notice: LossNotice | null
  nodes: NodeStatus[]
  quorum: { leader: number; epoch: number; high_watermark: Long } | null
  topics: number
  partitions: PartitionCounts
  features: Record<string, number>
}

/** The unacknowledged elections that may have lost records. */
export interface LossNotice {
  topic_count: number
  partition_count: number
  first_timestamp: number
  last_timestamp: number
  revision: Long
  /** The topics with the latest elections. `partitions` has ranges, such as `0-3, 7`. */
  topics: { topic: string; partitions: string; last_timestamp: number }[]
}

export interface NodeStatus {
  id: number
  version: string | null
  commit: string | null
  broker: {
    address: string | null
    rack: string | null
    state: string
    reason: string | null
    leaders: number
    replicas: number
    log_dirs: LogDir[]
  } | null
  voter: {
    address: string
    state: string
    reason: string | null
    is_leader: boolean
    log_end: Long | null
    lag: Long | null
    silent_ms: number | null
  } | null
}

export interface LogDir {
  path: string
  is_failed: boolean
  is_full: boolean
  total_bytes: number | null
  free_bytes: number | null
}

export interface PartitionCounts {
  total: number
  offline: number
  under_min_isr: number
  under_replicated: number
}

export interface PartitionSet {
  count: number
  topics: [string, string][]
  topics_left_out: number
}

export interface History extends Response {
  interval_ms: number
  samples: Sample[]
}

/** The samples of all brokers. Each series has one value for each interval, and null for a gap. */
export interface Samples extends Response {
  interval_ms: number
  /** The end of the first interval. */
  first_timestamp: number
  is_limited: boolean
  missing_brokers: number[]
}

/** Rates per second. */
export interface Traffic extends Samples {
  bytes_in: (number | null)[]
  bytes_out: (number | null)[]
  records_in: (number | null)[]
  is_partial: boolean[]
}

export interface Lag extends Samples {
  lag: (number | null)[]
}

export interface Sample {
  timestamp: number
  bytes_in: number
  bytes_out: number
  records_in: number
  produce: Requests
  fetch: Requests
}

export interface Requests {
  rate: number
  p50_ms: number | null
  p99_ms: number | null
}

export interface Topic {
  name: string
  is_internal: boolean
  is_read_only: boolean
  partitions: PartitionCounts
  replication_factor: number
  has_configs: boolean
  min_isr: number | null
  deletes: boolean
  compacts: boolean
  retention_ms: number | null
  records: Long | null
  size: number | null
}

export interface TopicDetail extends Paged<Partition> {
  topic: Topic
  topic_id: string
  /** The mirror of a read-only topic. Null without Describe on the cluster. */
  mirror: string | null
}

export interface Partition {
  topic: string
  partition: number
  state: string
  leader: number | null
  leader_epoch: number
  replicas: number[]
  isr: number[]
  elr: number[]
  adding: number[]
  removing: number[]
  start: Long | null
  end: Long | null
  records: Long | null
  size: number | null
  /** Only for a tiered partition whose leader has responded. */
  tiering?: { local_start: Long; tiered_offset: Long | null; remote_size: number | null; problem: string | null }
}

export interface Config {
  name: string
  value: string | null
  is_sensitive: boolean
  default: string | null
  source: string
  /** The scope at which it can change at run time. */
  update: 'none' | 'broker' | 'cluster' | 'topic'
  /** The reason why the key has no effect. */
  no_effect: string | null
  documentation: string
}

export interface BrokerConfigs extends Paged<Config> {
  /** Null for the cluster-wide defaults. */
  broker: number | null
  brokers: number[]
  /** Whether the broker did not respond, so that only its dynamic values are known. */
  is_partial: boolean
}

export interface Acl {
  principal: string
  host: string
  operation: string
  is_allowed: boolean
  resource_type: string
  is_prefixed: boolean
  resource_name: string
}

export interface Acls extends Paged<Acl> {
  has_authorizer: boolean
  /** Null too without DescribeConfigs on the cluster. */
  authorizer: { super_users: string[]; allows_without_acls: boolean } | null
  /** Each resource type, with the operations that an ACL on it can name. */
  operations: [string, string[]][]
}

export interface User {
  name: string
  /** By mechanism. */
  iterations: Record<string, number>
}

export interface Quota {
  /** The names by entity type. Null is the default. */
  entity: Record<string, string | null>
  values: Record<string, number>
}

export interface Reassignment {
  topic: string
  partition: number
  replicas: number[]
  adding: number[]
  removing: number[]
  /** Null, like the leader, without Describe on the topic. */
  isr: number[] | null
  leader: number | null
  size: number | null
  copied: number | null
}

/** Bytes per second. Null is no limit. */
export interface Throttle {
  broker: number
  reassignment: number | null
  leader: number | null
  follower: number | null
}

export interface Reassignments extends Paged<Reassignment> {
  /** Null without DescribeConfigs on the cluster. */
  throttles: Throttle[] | null
}

export interface Group {
  id: string
  state: string
  protocol: string
  coordinator: number
  members: number | null
  partitions: PartitionSet | null
  lag: Long | null
}

export type GroupType = 'classic' | 'consumer' | 'share' | 'streams'

export interface GroupDetail<Row> extends Paged<Row> {
  group: {
    id: string
    type: GroupType
    state: string
    protocol_type: string
    assignor: string
    coordinator: number
    members: number
    partitions: number
    lag: Long | null
    /** The age of a share group's oldest unfinished record. */
    age_ms: number | null
    /** Empty if a share group names none. Null without DescribeConfigs on the group. */
    dead_letter_topic: string | null
    /** Those that exist so far. Null unless the group uses them. */
    automatic_dead_letter_topics: string[] | null
  }
}

export interface GroupOffset {
  topic: string
  partition: number
  /** In a share group, the start offset. */
  committed: Long | null
  end: Long | null
  lag: Long | null
  age_ms: number | null
  members: number
  member: string | null
  client_id: string | null
}

export interface Member {
  id: string
  instance_id: string | null
  client_id: string
  host: string
  assignment: PartitionSet
  lag: Long | null
  /** In a Streams group. The sets have a subtopology's id in place of a topic. */
  tasks: { process_id: string; active: PartitionSet; standby: PartitionSet; warmup: PartitionSet } | null
}

export interface Subtopology {
  id: string
  sources: string[]
  repartition_sources: string[]
  repartition_sinks: string[]
  changelogs: string[]
}

export interface Transaction {
  id: string
  state: string
  is_open: boolean
  coordinator: number
  producer_id: Long
  producer_epoch: number | null
  timeout_ms: number | null
  open_ms: number | null
  partitions: PartitionSet
}

export interface TrashEntry {
  id: string
  broker: number
  path: string
  /** Empty if the broker does not know it. */
  topic: string
  partition: number
  reason: string
  class: 'deleted-topic' | 'changed-retention' | 'possible-last-copy' | 'until-command'
  start_offset: Long | null
  end_offset: Long | null
  bytes: number
  trashed_at: number
  expires_at: number | null
}

export interface MirrorProgress {
  is_paused: boolean
  /** The number of failed partitions. */
  failed: number
  lag_records: Long | null
  lag_ms: number | null
}

export interface Mirror extends MirrorProgress {
  name: string
  source: string | null
  source_cluster_id: string
  is_stopped: boolean
  /** Null too if the user may not describe every topic. The promotion then has one wait, which says so. */
  promotion: string | null
  waits: string[]
  wait_count: number
  problems: MirrorProblem[]
  problem_count: number
  comparison: {
    counts: { kind: string, copied: number, left_out: number }[]
    differences: { name: string, severity: 'blocking' | 'warning' | 'accepted', cause: string, remedy: string }[]
  }
  read_only_topics: number
  offsets_age_ms: number | null
}

export interface MirrorRow extends MirrorProgress {
  mirror: string
  topic: string
  partition: number | null
  is_writable: boolean
  open_transactions: number
  skipped_offsets: Long
  problem: MirrorProblem | null
}

export interface MirrorProblem {
  topic: string | null
  cause: string
  remedy: string
}

export interface ClusterEvent {
  index: Long
  timestamp: number | null
  kind: string
  text: string
  because: string | null
  partitions: PartitionSet
}

export interface Payload {
  size: number
  is_text: boolean
  is_truncated: boolean
  data: string
  /** Present if `data` is the JSON that the bytes decode to. */
  format?: string
  schema_id?: string
  /** The full name of a Protobuf message. */
  message?: string
  /** The reason that the bytes are not decoded. */
  error?: string
}

export interface LogRecord {
  partition: number
  offset: Long
  timestamp: number
  kind: string
  key: Payload | null
  value: Payload | null
  headers: [Payload, Payload | null][]
  header_count: number
  compression: string | null
  producer_id: Long | null
  error: string | null
}

export interface Position {
  partition: number
  log_start: Long
  log_end: Long
  first: Long
  next: Long
  until: Long
  left: Long
  has_failed: boolean
}

export interface Records extends Response {
  records: LogRecord[]
  stopped: 'end' | 'failure' | 'limit' | 'time'
  scanned_records: number
  scanned_bytes: number
  undecoded: { count: number, reason: string } | null
  partitions: Position[]
  partition_count: number
}

export interface Produced extends Response {
  partition: number
  offset: Long
}

/** The result of an action with several parts: partitions, credentials or ACLs. */
export interface ActionReport extends Response {
  changed: number
  failures: { name: string; outcome: 'denied' | 'failed' | 'unknown'; error: string }[]
}

export interface OffsetPreview extends Response {
  offsets: OffsetChange[]
}

export interface OffsetChange {
  topic: string
  topic_id: string
  partition: number
  old_offset: Long | null
  old_lag: Long | null
  offset: Long
  lag: Long
}

export interface SubjectVersion extends Response {
  version: number
  versions: number[]
  id: number
  type: string
  references: SchemaReference[] | null
  /** Each starts with +, - or a space. */
  lines: string[]
}

export interface SchemaReference {
  name: string
  subject: string
  version: number
}

export interface SchemaPreview extends Response {
  /** The version that `lines` compare with. Null for a new subject. */
  latest: number | null
  lines: string[]
  /** The version that already has the schema. */
  registered_as: number | null
  /** False for an invalid schema too. */
  is_compatible: boolean
  problems: string[]
  /** The subject's compatibility level. Null without DescribeConfigs on its topic. */
  level: string | null
  /** The subject's mode, which needs the same right. Only `READWRITE` admits the schema. */
  mode: string | null
}

export interface Sample {
  subject: string
  json: string
}

export interface Rehearsal extends Response {
  metadata_index: number
  nodes: RehearsalNode[]
  /** The findings before any loss. */
  degraded: Finding[]
  /** Null without `lose`. */
  outcome: Outcome | null
  assumptions: string[]
}

export interface RehearsalNode {
  id: number
  zone: string | null
  is_broker: boolean
  is_voter: boolean
  is_live: boolean
  disks: { id: string, path: string | null }[]
}

export interface Outcome {
  nodes: number[]
  quorum: { survives: boolean, voters: number, left: number, needed: number }
  space: { needed_bytes: number, free_bytes: number, is_known: boolean, replicas_without_broker: number }
  /** The worst first. */
  findings: Finding[]
  /** The first of `fix_count`. */
  fixes: Fix[]
  fix_count: number
  /** The worst of the `partition_count` partitions that are part of a finding. */
  partitions: Prediction[]
  partition_count: number
}

export interface Finding {
  kind: string
  label: string
  message: string
}

export interface Fix {
  advice: string
  command: string | null
}

export interface Prediction {
  topic: string
  partition: number
  replicas: number[]
  after: { service: 'offline' | 'no-acks-all' | 'works' }
  is_unclean_election: boolean
  records_lost: object | null
}
