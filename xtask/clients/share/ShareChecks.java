import static java.nio.charset.StandardCharsets.UTF_8;
import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ShareGroupDescription;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Checks KafkaShareConsumer and the admin calls for share groups against a single node. The checks
 * run side by side, each with a group and a topic of its own name.
 *
 * <p>Usage: ShareChecks BOOTSTRAP [CHECK...]
 */
public final class ShareChecks {
    private static final Duration WAIT_MAX = Duration.ofSeconds(60);
    private static final String EXPLICIT = "share.acknowledgement.mode=explicit";

    private static String bootstrap;
    private static Admin admin;

    private final String name;
    private final TopicPartition partition;

    private interface Check {
        void run(ShareChecks checks) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        admin = Admin.create(settings());
        var checks = new TreeMap<String, Check>();
        checks.put("implicit", ShareChecks::implicitAcknowledgement);
        checks.put("explicit", ShareChecks::explicitAcknowledgement);
        checks.put("delivery-limit", ShareChecks::deliveryLimit);
        checks.put("dead-letters", ShareChecks::deadLetters);
        checks.put("lock-expiry", ShareChecks::lockExpiry);
        checks.put("renew", ShareChecks::renew);
        checks.put("record-limit", ShareChecks::recordLimit);
        checks.put("read-committed", ShareChecks::readCommitted);
        checks.put("latest", ShareChecks::latest);
        checks.put("admin", ShareChecks::adminCalls);
        if (args.length > 1) {
            checks.keySet().retainAll(List.of(args));
        }

        var threads = Executors.newCachedThreadPool();
        var results = new TreeMap<String, Future<?>>();
        checks.forEach((name, check) -> results.put(name, threads.submit(() -> {
            check.run(new ShareChecks(name));
            return null;
        })));
        int status = 0;
        for (var result : results.entrySet()) {
            try {
                result.getValue().get();
                System.out.println("ok " + result.getKey());
            } catch (ExecutionException failure) {
                System.out.println("FAILED " + result.getKey());
                failure.getCause().printStackTrace(System.out);
                status = 1;
            }
        }
        System.exit(status);
    }

    private ShareChecks(String name) throws Exception {
        this.name = name;
        partition = new TopicPartition(name, 0);
        admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
    }

    /** The next poll accepts the records of the last one, but closing the consumer releases them. */
    private void implicitAcknowledgement() throws Exception {
        try (var consumer = consumer()) {
            produce("a", "b");
            expect(consumer, "a:1", "b:1");
            produce("c");
            expect(consumer, "c:1");
        }
        try (var consumer = consumer()) {
            expect(consumer, "c:2");
            commit(consumer);
        }
        awaitLag(0);
    }

    private void explicitAcknowledgement() throws Exception {
        produce("accepted", "released", "rejected");
        try (var consumer = consumer(EXPLICIT)) {
            var records = expect(consumer, "accepted:1", "released:1", "rejected:1");
            consumer.acknowledge(records.get(0), ACCEPT);
            consumer.acknowledge(records.get(1), RELEASE);
            consumer.acknowledge(records.get(2), REJECT);
            commit(consumer);
            awaitLag(1);
            acknowledge(consumer, ACCEPT, "released:2");
        }
        awaitLag(0);
    }

    private void deliveryLimit() throws Exception {
        configure("share.delivery.count.limit=3");
        produce("poison");
        try (var consumer = consumer(EXPLICIT)) {
            for (int count = 1; count <= 3; count++) {
                acknowledge(consumer, RELEASE, "poison:" + count);
            }
            produce("next");
            acknowledge(consumer, ACCEPT, "next:1");
        }
        awaitLag(0);
        try (var reader = new KafkaConsumer<String, String>(settings("auto.offset.reset=earliest"))) {
            reader.assign(List.of(new TopicPartition("__" + name + ".dead-letters", 0)));
            assertEqual(collect(1, reader::poll).get(0).value(), "poison");
        }
    }

    /** Unlike Kafka's, a dead letter also keeps the headers of its record. */
    private void deadLetters() throws Exception {
        var topic = new NewTopic("dlq." + name, 1, (short) 1);
        admin.createTopics(List.of(topic.configs(Map.of("errors.deadletterqueue.group.enable", "true")))).all().get();
        configure(
                "errors.deadletterqueue.topic.name=" + topic.name(),
                "errors.deadletterqueue.copy.record.enable=true",
                "share.delivery.count.limit=2");
        try (var consumer = consumer(EXPLICIT)) {
            produce("accepted");
            acknowledge(consumer, ACCEPT, "accepted:1");
            produce("rejected");
            acknowledge(consumer, REJECT, "rejected:1");
            awaitLag(0);
            produce("exhausted");
            acknowledge(consumer, RELEASE, "exhausted:1");
            acknowledge(consumer, RELEASE, "exhausted:2");
        }
        awaitLag(0);
        try (var reader = new KafkaConsumer<String, String>(settings("auto.offset.reset=earliest"))) {
            reader.assign(List.of(new TopicPartition(topic.name(), 0)));
            var letters = collect(2, reader::poll);
            assertEqual(letters.stream().map(ConsumerRecord::value).toList(), List.of("rejected", "exhausted"));
            for (int number = 1; number <= 2; number++) {
                var letter = letters.get(number - 1);
                var headers = new HashMap<String, String>();
                letter.headers().forEach(it -> headers.put(it.key(), new String(it.value(), UTF_8)));
                assertEqual(headers.remove("__dlq.errors.message") != null, true);
                assertEqual(Long.parseLong(headers.remove("__dlq.errors.timestamp")) > 0, true);
                assertEqual(letter.key(), "key-" + letter.value());
                assertEqual(headers, Map.of(
                        "trace", "trace-" + letter.value(),
                        "__dlq.errors.topic", name,
                        "__dlq.errors.partition", "0",
                        "__dlq.errors.offset", "" + number,
                        "__dlq.errors.group", name,
                        "__dlq.errors.delivery.count", "" + number));
            }
        }
    }

    private void lockExpiry() throws Exception {
        configure("share.record.lock.duration.ms=1000");
        produce("slow");
        try (var first = consumer(EXPLICIT); var second = consumer(EXPLICIT)) {
            var record = expect(first, "slow:1").get(0);
            assertEqual(first.acquisitionLockTimeoutMs(), Optional.of(1000));
            // The second consumer's lock must not expire, or the record could finish at its limit.
            configure("share.record.lock.duration.ms=60000");
            var redelivered = expect(second, "slow:2").get(0);
            first.acknowledge(record, ACCEPT);
            assertRefused(first);
            second.acknowledge(redelivered, ACCEPT);
            commit(second);
        }
        awaitLag(0);
    }

    /** The client returns a renewed record from its next poll, with the same delivery count. */
    private void renew() throws Exception {
        try (var consumer = consumer(EXPLICIT)) {
            produce("long");
            acknowledge(consumer, RENEW, "long:1");
            acknowledge(consumer, RENEW, "long:1");
            acknowledge(consumer, ACCEPT, "long:1");
            awaitLag(0);

            configure("share.renew.acknowledge.enable=false");
            produce("refused");
            consumer.acknowledge(expect(consumer, "refused:1").get(0), RENEW);
            assertRefused(consumer);
        }
    }

    /** Two members hold different records of one batch. */
    private void recordLimit() throws Exception {
        produce("a", "b", "c", "d", "e");
        String[] limited = {EXPLICIT, "share.acquire.mode=record_limit", "max.poll.records=2"};
        try (var first = consumer(limited); var second = consumer(limited)) {
            var held = expect(first, "a:1", "b:1");
            acknowledge(second, ACCEPT, "c:1", "d:1");
            acknowledge(second, ACCEPT, "e:1");
            awaitLag(2);
            held.forEach(first::acknowledge);
            commit(first);
        }
        awaitLag(0);
    }

    private void readCommitted() throws Exception {
        try (var producer = producer("transactional.id=" + name); var consumer = consumer()) {
            producer.initTransactions();
            producer.beginTransaction();
            send(producer, "committed");
            producer.commitTransaction();
            producer.beginTransaction();
            send(producer, "aborted");
            produce("plain");
            expect(consumer, "committed:1");
            producer.abortTransaction();
            expect(consumer, "plain:1");
            produce("last");
            expect(consumer, "last:1");
            commit(consumer);
        }
        awaitLag(0);
    }

    /** Kafka would skip the record that is produced while the idle consumer is away. */
    private void latest() throws Exception {
        configure("share.auto.offset.reset=latest");
        produce("before");
        try (var consumer = consumer()) {
            await("the start offset is stored", () -> {
                assertEqual(consumer.poll(Duration.ofMillis(50)).count(), 0);
                return offsets().map(SharePartitionOffsetInfo::startOffset).equals(Optional.of(1L));
            });
        }
        produce("between");
        try (var consumer = consumer()) {
            expect(consumer, "between:1");
        }
    }

    private void adminCalls() throws Exception {
        produce("a", "b", "c");
        try (var consumer = consumer(EXPLICIT, "client.id=worker")) {
            acknowledge(consumer, ACCEPT, "a:1", "b:1", "c:1");
            var group = describe();
            assertEqual(group.groupState(), GroupState.STABLE);
            var members = group.members().stream().map(it -> Map.entry(it.clientId(), it.assignment().topicPartitions()));
            assertEqual(members.toList(), List.of(Map.entry("worker", Set.of(partition))));
            var listed = admin.listGroups().all().get().stream().filter(it -> it.groupId().equals(name));
            assertEqual(listed.map(it -> it.type().orElseThrow()).toList(), List.of(GroupType.SHARE));
            assertFails(admin.alterShareGroupOffsets(name, Map.of(partition, 1L)).all(), GroupNotEmptyException.class);
            assertFails(admin.deleteShareGroupOffsets(name, Set.of(name)).all(), GroupNotEmptyException.class);
            assertFails(admin.deleteShareGroups(List.of(name)).all(), GroupNotEmptyException.class);
        }
        awaitEmpty();
        admin.alterShareGroupOffsets(name, Map.of(partition, 1L)).all().get();
        assertEqual(offsets().orElseThrow().startOffset(), 1L);
        awaitLag(2);
        try (var consumer = consumer(EXPLICIT)) {
            acknowledge(consumer, ACCEPT, "b:1", "c:1");
        }
        awaitEmpty();
        admin.deleteShareGroupOffsets(name, Set.of(name)).all().get();
        assertEqual(offsets(), Optional.empty());
        try (var consumer = consumer(EXPLICIT)) {
            acknowledge(consumer, ACCEPT, "a:1", "b:1", "c:1");
        }
        awaitEmpty();
        admin.deleteShareGroups(List.of(name)).all().get();
        assertFails(admin.describeShareGroups(List.of(name)).all(), GroupIdNotFoundException.class);
    }

    private static Map<String, Object> settings(String... pairs) {
        var settings = new HashMap<String, Object>(Map.of(
                "bootstrap.servers", bootstrap,
                "key.serializer", StringSerializer.class,
                "value.serializer", StringSerializer.class,
                "key.deserializer", StringDeserializer.class,
                "value.deserializer", StringDeserializer.class,
                // Closing a consumer waits for its fetch.
                "fetch.max.wait.ms", 100));
        for (var pair : pairs) {
            settings.put(pair.split("=")[0], pair.split("=")[1]);
        }
        return settings;
    }

    /** Sets keys of the group, and waits until the broker has them. */
    private void configure(String... pairs) throws Exception {
        var group = new ConfigResource(ConfigResource.Type.GROUP, name);
        var entries = List.of(pairs).stream().map(it -> new ConfigEntry(it.split("=")[0], it.split("=")[1])).toList();
        var changes = entries.stream().map(it -> new AlterConfigOp(it, AlterConfigOp.OpType.SET)).toList();
        admin.incrementalAlterConfigs(Map.of(group, changes)).all().get();
        await("the group has " + List.of(pairs), () -> {
            var config = admin.describeConfigs(List.of(group)).all().get().get(group);
            return entries.stream().allMatch(it -> it.value().equals(config.get(it.name()).value()));
        });
    }

    private static KafkaProducer<String, String> producer(String setting) {
        return new KafkaProducer<>(settings("linger.ms=60000", setting));
    }

    /** Writes one batch. */
    private void produce(String... values) throws Exception {
        try (var producer = producer("acks=all")) {
            send(producer, values);
        }
    }

    private void send(KafkaProducer<String, String> producer, String... values) throws Exception {
        var results = new ArrayList<Future<?>>();
        for (var value : values) {
            var record = new ProducerRecord<>(name, "key-" + value, value);
            record.headers().add("trace", ("trace-" + value).getBytes(UTF_8));
            results.add(producer.send(record));
        }
        producer.flush();
        for (var result : results) {
            result.get();
        }
    }

    /** A consumer that joins the group at its first poll. */
    private KafkaShareConsumer<String, String> consumer(String... pairs) {
        var settings = settings(pairs);
        settings.put("group.id", name);
        var consumer = new KafkaShareConsumer<String, String>(settings);
        consumer.subscribe(List.of(name));
        return consumer;
    }

    private static List<ConsumerRecord<String, String>> collect(
            int count, Function<Duration, Iterable<ConsumerRecord<String, String>>> poll) throws Exception {
        var records = new ArrayList<ConsumerRecord<String, String>>();
        await(count + " records have arrived", () -> {
            // A poll that starts while a response is being handled would acquire further records.
            poll.apply(WAIT_MAX).forEach(records::add);
            return records.size() >= count;
        });
        return records;
    }

    /** Asserts the consumer's next records, each as `value:delivery count`. */
    private static List<ConsumerRecord<String, String>> expect(
            KafkaShareConsumer<String, String> consumer, String... expected) throws Exception {
        var records = collect(expected.length, consumer::poll);
        var actual = records.stream().map(it -> it.value() + ":" + it.deliveryCount().orElseThrow());
        assertEqual(actual.toList(), List.of(expected));
        return records;
    }

    private static void acknowledge(
            KafkaShareConsumer<String, String> consumer, AcknowledgeType type, String... expected) throws Exception {
        expect(consumer, expected).forEach(record -> consumer.acknowledge(record, type));
        commit(consumer);
    }

    private static void commit(KafkaShareConsumer<String, String> consumer) {
        assertEqual(List.copyOf(consumer.commitSync(WAIT_MAX).values()), List.of(Optional.empty()));
    }

    private static void assertRefused(KafkaShareConsumer<String, String> consumer) {
        var errors = consumer.commitSync(WAIT_MAX).values().stream().map(it -> it.map(Object::getClass));
        assertEqual(errors.toList(), List.of(Optional.of(InvalidRecordStateException.class)));
    }

    private ShareGroupDescription describe() throws Exception {
        return admin.describeShareGroups(List.of(name)).all().get().get(name);
    }

    private Optional<SharePartitionOffsetInfo> offsets() throws Exception {
        var result = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec()));
        return Optional.ofNullable(result.partitionsToOffsetInfo(name).get().get(partition));
    }

    private void awaitLag(long lag) throws Exception {
        await("the lag is " + lag, () -> offsets().flatMap(SharePartitionOffsetInfo::lag).equals(Optional.of(lag)));
    }

    private void awaitEmpty() throws Exception {
        await("the group is empty", () -> describe().groupState() == GroupState.EMPTY);
    }

    private static void await(String description, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + WAIT_MAX.toNanos();
        while (!condition.call()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("timed out waiting until " + description);
            }
            Thread.sleep(20);
        }
    }

    private static void assertFails(Future<?> result, Class<?> error) throws InterruptedException {
        try {
            result.get();
        } catch (ExecutionException failure) {
            assertEqual(failure.getCause().getClass(), error);
            return;
        }
        throw new AssertionError("expected " + error);
    }

    private static void assertEqual(Object actual, Object expected) {
        if (!actual.equals(expected)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
