// The Java side of the tests of import and mirroring: fills a Kafka cluster, and reads a cluster back.
//
// Usage: Migration COMMAND BOOTSTRAP, where COMMAND is a case of `main`.

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public final class Migration {
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Duration WAIT_MAX = Duration.ofSeconds(120);
    private static final List<String> PROTOCOLS = List.of("classic", "consumer");
    private static final int PARTITIONS = 3;
    /** January 2020: the default retention of a week would delete such a record. */
    private static final long LONG_AGO = 1_577_836_800_000L;
    private static final TopicPartition ORDERS = new TopicPartition("orders", 0);
    private static final TopicPartition COMPACTED = new TopicPartition("compacted", 0);

    private static String bootstrap;
    private static Admin admin;

    private Migration() {}

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[1];
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        switch (arguments[0]) {
            case "create" -> create();
            case "extend" -> extend();
            case "dump" -> dump();
            case "resume" -> resume();
            case "spoil" -> spoil();
            default -> throw new IllegalArgumentException(arguments[0]);
        }
        System.out.flush();
        // Closing the producer of `spoil` would abort its transaction.
        Runtime.getRuntime().halt(0);
    }

    /** Creates the topics, and writes the first records. */
    private static void create() throws Exception {
        short replicas = 3;
        admin.createTopics(List.of(
                new NewTopic("orders", PARTITIONS, replicas).configs(Map.of("max.message.bytes", "2000000")),
                new NewTopic("payments", PARTITIONS, replicas),
                new NewTopic("archive", 1, replicas),
                new NewTopic("trimmed", 2, replicas),
                new NewTopic("unused", 1, replicas),
                new NewTopic("stamped", 1, replicas).configs(Map.of("message.timestamp.type", "LogAppendTime")),
                new NewTopic("compacted", 1, replicas).configs(Map.of(
                        "cleanup.policy", "compact,delete", "segment.ms", "1000", "min.cleanable.dirty.ratio", "0")),
                new NewTopic("split", Map.of(0, List.of(2, 3))).configs(Map.of("unclean.leader.election.enable", "true"))))
                .all().get();
        write("first");
        // A coordinator that stops before its last record is replicated leaves a diverged replica.
        awaitTransactions();
    }

    /** Writes more records, deletes some, and commits offsets in every way. */
    private static void extend() throws Exception {
        write("second");
        admin.deleteRecords(Map.of(
                new TopicPartition("trimmed", 0), RecordsToDelete.beforeOffset(7),
                new TopicPartition("trimmed", 1), RecordsToDelete.beforeOffset(-1))).all().get();
        for (String protocol : PROTOCOLS) {
            try (var consumer = consumer(Map.of("group.id", protocol, "group.protocol", protocol))) {
                consumer.subscribe(List.of("orders"));
                // Offset 70 is in the second leader epoch of a partition that changed its leader.
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                await("records to commit", () -> {
                    for (var record : consumer.poll(POLL)) {
                        if (record.offset() == (protocol.equals("classic") ? 20 : 70)) {
                            offsets.put(new TopicPartition(record.topic(), record.partition()),
                                    new OffsetAndMetadata(record.offset() + 1, record.leaderEpoch(), "by " + protocol));
                        }
                    }
                    return offsets.size() == PARTITIONS;
                });
                consumer.commitSync(offsets);
            }
        }
        for (String group : List.of("manual", "deleted")) {
            admin.alterConsumerGroupOffsets(group, Map.of(ORDERS, new OffsetAndMetadata(3))).all().get();
        }
        admin.deleteConsumerGroups(List.of("deleted")).all().get();
        try (var producer = producer(Map.of("transactional.id", "offsets"));
                var consumer = consumer(Map.of("group.id", "transactional"))) {
            ConsumerGroupMetadata group = consumer.groupMetadata();
            producer.initTransactions();
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(Map.of(ORDERS, new OffsetAndMetadata(11)), group);
            producer.commitTransaction();
            producer.beginTransaction();
            producer.sendOffsetsToTransaction(Map.of(ORDERS, new OffsetAndMetadata(99)), group);
            producer.abortTransaction();
        }
        // Ten keys remain in the closed segments, and seven records in the active one.
        await("compaction", () -> read(List.of(COMPACTED), "read_uncommitted").size() == 17);
        awaitTransactions();
    }

    private static void awaitTransactions() throws Exception {
        await("the end of all transactions", () -> admin.listTransactions().all().get().stream()
                .allMatch(transaction -> transaction.state().toString().startsWith("Complete")));
    }

    private static void write(String round) throws Exception {
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            try (var producer = producer(Map.of("compression.type", codec))) {
                for (int i = 0; i < 10 * PARTITIONS; i++) {
                    var record = new ProducerRecord<>("orders", i % PARTITIONS, "key " + i, round + " " + codec.repeat(20));
                    record.headers().add("codec", codec.getBytes(StandardCharsets.UTF_8));
                    producer.send(record);
                }
            }
        }
        try (var producer = producer(Map.of())) {
            for (int i = 0; i < 10; i++) {
                producer.send(new ProducerRecord<>("archive", 0, LONG_AGO + i, null, round));
                producer.send(new ProducerRecord<>("trimmed", 0, null, round));
                producer.send(new ProducerRecord<>("trimmed", 1, null, round));
                producer.send(new ProducerRecord<>("stamped", round));
                producer.send(new ProducerRecord<>("split", round));
            }
            // The timestamps are further apart than `segment.ms`, so each pass is a segment.
            long start = LONG_AGO + (round.equals("first") ? 0 : 100_000);
            for (int pass = 0; pass < 4; pass++) {
                for (int key = pass; key < 10; key++) {
                    String value = key == 5 ? null : round + " " + pass;
                    producer.send(new ProducerRecord<>("compacted", 0, start + pass * 10_000L, "key " + key, value));
                }
                producer.flush();
            }
        }
        try (var producer = producer(Map.of("transactional.id", "payments"))) {
            producer.initTransactions();
            for (boolean commit : List.of(true, false, true)) {
                producer.beginTransaction();
                for (int i = 0; i < 2 * PARTITIONS; i++) {
                    producer.send(new ProducerRecord<>("payments", i % PARTITIONS, null, commit ? "committed" : "aborted"));
                }
                producer.flush();
                if (commit) {
                    producer.commitTransaction();
                } else {
                    producer.abortTransaction();
                }
            }
        }
    }

    /** Prints everything that a migration must preserve. */
    private static void dump() throws Exception {
        List<TopicPartition> partitions = new ArrayList<>();
        var names = new TreeSet<>(admin.listTopics().names().get());
        // Kafka does not mark the topic of its tiered segments as internal.
        names.remove("__remote_log_metadata");
        new TreeMap<>(admin.describeTopics(names).allTopicNames().get()).forEach((name, topic) -> {
            System.out.println("topic " + name + " " + topic.topicId());
            topic.partitions().forEach(partition -> partitions.add(new TopicPartition(name, partition.partition())));
        });
        try (var consumer = consumer(Map.of())) {
            var starts = consumer.beginningOffsets(partitions);
            var ends = consumer.endOffsets(partitions);
            partitions.forEach(it -> System.out.println("offsets " + it + " " + starts.get(it) + " " + ends.get(it)));
            var archive = new TopicPartition("archive", 0);
            System.out.println("by time " + consumer.offsetsForTimes(Map.of(archive, LONG_AGO + 4)).get(archive).offset());
        }
        for (String isolation : List.of("read_uncommitted", "read_committed")) {
            for (var record : read(partitions, isolation)) {
                System.out.println(String.join(" | ", isolation, record.topic() + "-" + record.partition(),
                        record.offset() + " " + record.leaderEpoch(), record.timestampType() + " " + record.timestamp(),
                        record.key(), record.value(), record.headers().toString()));
            }
        }
        var groups = new TreeMap<String, String>();
        admin.listGroups().all().get().forEach(group -> groups.put(group.groupId(), group.type() + " " + group.protocol()));
        for (var group : groups.entrySet()) {
            var offsets = new TreeMap<String, OffsetAndMetadata>();
            admin.listConsumerGroupOffsets(group.getKey()).partitionsToOffsetAndMetadata().get()
                    .forEach((partition, offset) -> offsets.put(partition.toString(), offset));
            System.out.println("group " + group + " " + offsets);
        }
    }

    /** Resumes the groups, writes to every partition of `orders`, and prints what it sees. */
    private static void resume() throws Exception {
        for (String protocol : PROTOCOLS) {
            // Without a reset policy, a committed leader epoch that looks like a truncation throws.
            try (var consumer = consumer(Map.of("group.id", protocol, "group.protocol", protocol, "auto.offset.reset", "none"))) {
                consumer.subscribe(List.of("orders"));
                Map<Integer, Long> first = new TreeMap<>();
                await("records after the committed offsets", () -> {
                    consumer.poll(POLL).forEach(record -> first.putIfAbsent(record.partition(), record.offset()));
                    return first.size() == PARTITIONS;
                });
                consumer.commitSync();
                System.out.println("resumed " + protocol + " " + first.values());
            }
        }
        try (var producer = producer(Map.of("transactional.id", "payments"))) {
            producer.initTransactions();
            producer.beginTransaction();
            for (int partition = 0; partition < PARTITIONS; partition++) {
                producer.send(new ProducerRecord<>("orders", partition, null, "new"));
            }
            producer.commitTransaction();
        }
        long newId = admin.describeTransactions(List.of("payments")).all().get().get("payments").producerId();
        for (int index = 0; index < PARTITIONS; index++) {
            var partition = new TopicPartition("orders", index);
            var records = read(List.of(partition), "read_uncommitted");
            var last = records.get(records.size() - 1);
            boolean hasHigherEpoch = last.leaderEpoch().get() > records.get(records.size() - 2).leaderEpoch().get();
            var producers = admin.describeProducers(List.of(partition)).partitionResult(partition).get().activeProducers();
            long lowerIds = producers.stream().filter(producer -> producer.producerId() < newId).count();
            System.out.println("wrote " + last.value() + " at " + last.offset() + ", higher epoch " + hasHigherEpoch
                    + ", " + lowerIds + " of " + producers.size() + " producer ids are lower");
        }
    }

    /** Writes to the unclean leader of `split`, and leaves a transaction open. */
    private static void spoil() throws Exception {
        try (var producer = producer(Map.of())) {
            producer.send(new ProducerRecord<>("split", "diverged")).get();
        }
        var producer = producer(Map.of("transactional.id", "unfinished", "transaction.timeout.ms", "900000"));
        producer.initTransactions();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("payments", 0, null, "open")).get();
    }

    /** The records of these partitions, in order. */
    private static List<ConsumerRecord<String, String>> read(List<TopicPartition> partitions, String isolation) throws Exception {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        try (var consumer = consumer(Map.of("isolation.level", isolation))) {
            consumer.assign(partitions);
            var ends = consumer.endOffsets(partitions);
            await("the end of " + partitions, () -> {
                consumer.poll(POLL).forEach(records::add);
                return partitions.stream().allMatch(partition -> consumer.position(partition) >= ends.get(partition));
            });
        }
        records.sort(Comparator.comparing(record -> record.topic() + "-" + record.partition()));
        return records;
    }

    private static void await(String subject, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + WAIT_MAX.toNanos();
        while (!condition.call()) {
            if (System.nanoTime() - deadline > 0) {
                throw new IllegalStateException("timed out waiting for " + subject);
            }
            Thread.sleep(POLL.toMillis());
        }
    }

    private static KafkaProducer<String, String> producer(Map<String, String> settings) {
        Map<String, Object> config = new HashMap<>(settings);
        config.put("bootstrap.servers", bootstrap);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    private static KafkaConsumer<String, String> consumer(Map<String, String> settings) {
        Map<String, Object> config = new HashMap<>(Map.of(
                "bootstrap.servers", bootstrap, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        config.putAll(settings);
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }
}
