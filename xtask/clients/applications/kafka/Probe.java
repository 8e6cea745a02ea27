import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.net.URI;
import java.sql.DriverManager;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.TransactionListing;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes the input of an application and observes its output, with Kafka's Java client.
 *
 * <p>Usage: Probe BOOTSTRAP INPUT OUTPUT PARTITIONS KEYS. INPUT is a topic, or a {@code file:} or
 * {@code jdbc:} URL. Input record n has the key n % KEYS and the value n. Each line of standard input
 * is a command, and gets one line of JSON in response. The probe exits at the end of its standard
 * input, and on any failure.
 */
public final class Probe {
    /** The pause between two input records. */
    private static final Duration INPUT_INTERVAL = Duration.ofMillis(5);

    /** How far the input may be ahead of the committed output. It limits the work after a fault. */
    private static final int LAG_MAX = 1000;

    private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(60);

    private final String bootstrap;
    private final List<TopicPartition> output;
    private final Admin admin;
    private final FutureTask<Integer> input;
    private final AtomicInteger produced = new AtomicInteger();
    private volatile boolean isInputStopped;

    /** The key and value of every record that the continuous read_committed consumer has seen. */
    private final List<List<String>> observed = new ArrayList<>();

    private Probe(String bootstrap, String inputName, String outputTopic, int partitions, int keys) {
        this.bootstrap = bootstrap;
        output = IntStream.range(0, partitions).mapToObj(i -> new TopicPartition(outputTopic, i)).toList();
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        input = new FutureTask<>(() -> writeInput(inputName, partitions, keys));
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var probe = new Probe(args[0], args[1], args[2], Integer.parseInt(args[3]), Integer.parseInt(args[4]));
        new Thread(probe.input, "input").start();
        new Thread(probe::observeOutput, "output").start();
        var json = new ObjectMapper();
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String command; (command = commands.readLine()) != null; ) {
            System.out.println(json.writeValueAsString(probe.execute(command)));
        }
        System.exit(0);
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    private Object execute(String command) throws Exception {
        if (input.isDone()) {
            // Throws if the input has failed.
            input.get();
        }
        return switch (command) {
            case "progress" -> Map.of("produced", produced.get(), "committed", observedCount());
            case "open-transactions" -> openTransactions();
            case "stop-input" -> stopInput();
            case "observed" -> observedRecords();
            case "read" -> readOutput();
            default -> throw new IllegalArgumentException("unknown command " + command);
        };
    }

    private int writeInput(String name, int partitions, int keys) throws Exception {
        if (name.startsWith("file:")) {
            try (var file = new FileOutputStream(URI.create(name).getPath(), true)) {
                return writeRecords(keys, (key, value) -> file.write((key + " " + value + "\n").getBytes(UTF_8)));
            }
        }

        if (name.startsWith("jdbc:")) {
            try (var database = DriverManager.getConnection(name);
                    var insert = database.prepareStatement("INSERT INTO input (key, value) VALUES (?, ?)")) {
                return writeRecords(keys, (key, value) -> {
                    insert.setInt(1, key);
                    insert.setInt(2, value);
                    insert.execute();
                });
            }
        }

        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "linger.ms", 50);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            return writeRecords(keys, (key, value) -> {
                var record = new ProducerRecord<>(name, key % partitions, "" + key, "" + value);
                producer.send(record, (metadata, error) -> {
                    if (error != null) {
                        fail(error);
                    }
                });
            });
        }
    }

    private interface RecordWriter {
        void write(int key, int value) throws Exception;
    }

    private int writeRecords(int keys, RecordWriter writer) throws Exception {
        while (!isInputStopped) {
            if (produced.get() - observedCount() < LAG_MAX) {
                int number = produced.getAndIncrement();
                writer.write(number % keys, number);
            }
            Thread.sleep(INPUT_INTERVAL.toMillis());
        }
        return produced.get();
    }

    /** Returns the number of input records, once all of them are acknowledged. */
    private int stopInput() throws Exception {
        isInputStopped = true;
        return input.get();
    }

    private void observeOutput() {
        try (var consumer = consumer("read_committed")) {
            while (true) {
                for (var record : consumer.poll(POLL_TIMEOUT)) {
                    synchronized (observed) {
                        observed.add(List.of(record.key(), record.value()));
                    }
                }
            }
        }
    }

    private int observedCount() {
        synchronized (observed) {
            return observed.size();
        }
    }

    private List<List<String>> observedRecords() {
        synchronized (observed) {
            return List.copyOf(observed);
        }
    }

    /** The ongoing transactions that have records in the output. None while a node cannot tell. */
    private List<Map<String, Object>> openTransactions() throws Exception {
        try {
            var producerIds = admin.describeProducers(output).all().get().values().stream()
                    .flatMap(partition -> partition.activeProducers().stream())
                    .filter(producer -> producer.currentTransactionStartOffset().isPresent())
                    .map(producer -> producer.producerId())
                    .toList();
            if (producerIds.isEmpty()) {
                return List.of();
            }
            var filter = new ListTransactionsOptions().filterProducerIds(producerIds);
            var ids = admin.listTransactions(filter).all().get().stream()
                    .map(TransactionListing::transactionalId)
                    .toList();
            List<Map<String, Object>> open = new ArrayList<>();
            admin.describeTransactions(ids).all().get().forEach((id, transaction) -> {
                if (transaction.state() == TransactionState.ONGOING) {
                    open.add(Map.of("id", id, "coordinator", transaction.coordinatorId()));
                }
            });
            return open;
        } catch (ExecutionException error) {
            if (error.getCause() instanceof RetriableException) {
                return List.of();
            }
            throw error;
        }
    }

    /** Reads the output up to its high watermarks, which waits for every open transaction to end. */
    private Map<String, Object> readOutput() {
        try (var uncommitted = consumer("read_uncommitted"); var committed = consumer("read_committed")) {
            var ends = uncommitted.endOffsets(output);
            var records = readUntil(committed, ends);
            return Map.of("committed", records, "aborted", readUntil(uncommitted, ends).size() - records.size());
        }
    }

    private List<List<String>> readUntil(KafkaConsumer<String, String> consumer, Map<TopicPartition, Long> ends) {
        List<List<String>> records = new ArrayList<>();
        var deadline = Instant.now().plus(READ_TIMEOUT);
        while (output.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
            if (Instant.now().isAfter(deadline)) {
                throw new IllegalStateException(
                        "cannot read up to " + ends + "; the readable offsets end at " + consumer.endOffsets(output));
            }
            for (var record : consumer.poll(POLL_TIMEOUT)) {
                if (record.offset() < ends.get(new TopicPartition(record.topic(), record.partition()))) {
                    records.add(List.of(record.key(), record.value()));
                }
            }
        }
        return records;
    }

    /** A consumer at the start of the output. It fails if records that it has read are truncated. */
    private KafkaConsumer<String, String> consumer(String isolationLevel) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrap,
                "isolation.level", isolationLevel,
                "auto.offset.reset", "none",
                "fetch.max.wait.ms", (int) POLL_TIMEOUT.toMillis());
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.assign(output);
        output.forEach(partition -> consumer.seek(partition, 0));
        return consumer;
    }
}
