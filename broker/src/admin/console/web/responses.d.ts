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
  /** False without Describe on the cluster. */
  has_mirrors: boolean
  version: string
  commit: string
}

export interface Cluster extends Response {
  problems: { is_critical: boolean; text: string }[]
  nodes: NodeStatus[]
  quorum: { leader: number; epoch: number; high_watermark: Long } | null
  topics: number
  partitions: PartitionCounts
  features: Record<string, number>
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
  source: string
  documentation: string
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
    /** Empty if a share group has none. Null without DescribeConfigs on the group. */
    dead_letter_topic: string | null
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
}

export interface Records extends Response {
  records: LogRecord[]
  stopped: 'end' | 'failure' | 'limit' | 'records' | 'bytes' | 'time'
  scanned_records: number
  scanned_bytes: number
  partitions: Position[]
  partition_count: number
}
