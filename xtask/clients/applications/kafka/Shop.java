import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Three applications that move between clusters: a transactional producer, and an exactly-once
 * read-process-write loop for each group protocol. They keep no state outside the cluster.
 *
 * <p>Usage: Shop CLIENT_PROPERTIES INPUT PARTITIONS KEYS. Input record n has the key n % KEYS and the
 * value n. The groups shop-classic and shop-consumer copy the input to the topics of their names.
 *
 * <p>The line "stop-input" on standard input ends the producer. Standard input's end stops the loops,
 * and then the producer, so that the groups are left behind its end. Any failure exits with 1.
 */
public final class Shop {
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

    /** How long each of the producer's transactions stays open. */
    private static final Duration TRANSACTION_TIME = Duration.ofMillis(100);

    /** Every transaction with a multiple of this number is aborted. */
    private static final int ABORT_INTERVAL = 5;

    private final Properties connection = new Properties();
    private final String input;
    private final int partitions;
    private final int keys;
    private final AtomicBoolean isInputStopped = new AtomicBoolean();
    private final AtomicBoolean areLoopsStopped = new AtomicBoolean();

    private Shop(String[] args) throws Exception {
        try (var file = Files.newBufferedReader(Path.of(args[0]))) {
            connection.load(file);
        }
        input = args[1];
        partitions = Integer.parseInt(args[2]);
        keys = Integer.parseInt(args[3]);
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var shop = new Shop(args);
        var writer = new Thread(shop::writeInput, "input");
        var loops = List.of("classic", "consumer").stream().map(it -> new Thread(() -> shop.copy(it), it)).toList();
        writer.start();
        loops.forEach(Thread::start);
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String command; (command = commands.readLine()) != null; ) {
            if (!command.equals("stop-input")) {
                throw new IllegalArgumentException("unknown command " + command);
            }
            shop.isInputStopped.set(true);
            writer.join();
            System.out.println("stopped");
        }
        shop.areLoopsStopped.set(true);
        for (var loop : loops) {
            loop.join();
        }
        shop.isInputStopped.set(true);
        writer.join();
    }

    /** Writes one record for each key in each transaction. The last transaction starts after the stop. */
    private void writeInput() {
        try (var producer = producer("shop-input")) {
            long[] next = nextNumbers();
            boolean isLast = false;
            for (int transaction = 1; !isLast || !isLevel(next); transaction++) {
                boolean isAborted = transaction % ABORT_INTERVAL == 0;
                isLast |= isInputStopped.get() && !isAborted;
                // After a failover, some keys are behind the others.
                long limit = (Arrays.stream(next).min().orElseThrow() / keys + 1) * keys;
                producer.beginTransaction();
                for (int key = 0; key < keys; key++) {
                    if (next[key] < limit) {
                        producer.send(new ProducerRecord<>(input, key % partitions, "" + key, isAborted ? "aborted" : "" + next[key]));
                        next[key] += isAborted ? 0 : keys;
                    }
                }
                producer.flush();
                Thread.sleep(TRANSACTION_TIME.toMillis());
                if (isAborted) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    /** Whether all keys have the same number of records. */
    private boolean isLevel(long[] next) {
        return Arrays.stream(next).map(number -> number / keys).distinct().count() == 1;
    }

    /** For each key, the number after its last committed record. */
    private long[] nextNumbers() {
        long[] next = LongStream.range(0, keys).toArray();
        try (var consumer = consumer(Map.of())) {
            var all = consumer.partitionsFor(input).stream().map(it -> new TopicPartition(input, it.partition())).toList();
            consumer.assign(all);
            var ends = consumer.endOffsets(all);
            while (all.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                for (var record : consumer.poll(POLL_TIMEOUT)) {
                    next[Integer.parseInt(record.key())] = Long.parseLong(record.value()) + keys;
                }
            }
        }
        return next;
    }

    /** Copies each record to the same partition. A group without its offsets writes duplicates. */
    private void copy(String protocol) {
        String name = "shop-" + protocol;
        try (var producer = producer(name); var consumer = consumer(Map.of("group.id", name, "group.protocol", protocol))) {
            consumer.subscribe(List.of(input));
            while (!areLoopsStopped.get()) {
                var records = consumer.poll(POLL_TIMEOUT);
                if (!records.isEmpty()) {
                    producer.beginTransaction();
                    records.forEach(it -> producer.send(new ProducerRecord<>(name, it.partition(), it.key(), it.value())));
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                }
            }
        }
    }

    private KafkaProducer<String, String> producer(String transactionalId) {
        var config = config(Map.of("transactional.id", transactionalId, "max.block.ms", "120000", "transaction.timeout.ms", "120000"));
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    private KafkaConsumer<String, String> consumer(Map<String, String> settings) {
        var config = config(settings);
        config.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    private Map<String, Object> config(Map<String, String> settings) {
        Map<String, Object> config = new HashMap<>(settings);
        connection.forEach((key, value) -> config.put(key.toString(), value));
        return config;
    }
}
