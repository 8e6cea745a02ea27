import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.processor.api.ContextualFixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * A bank of two programs. The teller writes each transfer in one transaction: a debit and a credit, in two partitions.
 * The ledger is a Kafka Streams application with exactly_once_v2, which keeps the balances in a state store.
 *
 * <p>Usage: Bank teller BOOTSTRAP FIRST_NUMBER COUNT, or Bank ledger BOOTSTRAP STATE_DIRECTORY. Both end with their
 * standard input at the latest. Any failure exits with 1.
 *
 * <pre>
 * topic                     key               value
 * postings                  transfer-NUMBER   ACCOUNT AMOUNT
 * statements                ACCOUNT           NUMBER BALANCE
 * bank-balances-changelog   ACCOUNT           BALANCE
 * </pre>
 */
public final class Bank {
    private static final String POSTINGS = "postings";
    private static final String STATEMENTS = "statements";
    private static final String STORE = "balances";
    private static final String KEY_PREFIX = "transfer-";

    /** It has no common factor with ABORT_INTERVAL, so any 24 successive transfers change every account. */
    private static final int ACCOUNTS = 12;

    /** Every transfer with a multiple of this number is aborted. */
    private static final int ABORT_INTERVAL = 5;

    /** The time between a debit and its credit. It limits the load, and most cuts find a transfer half written. */
    private static final Duration TRANSFER_TIME = Duration.ofMillis(30);

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var watcher = new Thread(Bank::haltAtEndOfInput, "standard-input");
        watcher.setDaemon(true);
        watcher.start();

        switch (args[0]) {
            case "teller" -> writeTransfers(args[1], Integer.parseInt(args[2]), Integer.parseInt(args[3]));
            case "ledger" -> startLedger(args[1], args[2]);
            default -> throw new IllegalArgumentException("unknown program " + args[0]);
        }
    }

    private static void writeTransfers(String bootstrap, int first, int count) throws InterruptedException {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrap,
                "transactional.id", "teller",
                "max.block.ms", "120000",
                "transaction.timeout.ms", "120000");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            int partitions = producer.partitionsFor(POSTINGS).size();

            for (int number = first; number < first + count; number++) {
                String key = KEY_PREFIX + number;
                int payer = number % ACCOUNTS;
                int payee = (payer + 1 + number / ACCOUNTS % (ACCOUNTS - 1)) % ACCOUNTS;
                int amount = 1 + number % 997;
                // An aborted transfer creates money, so that an audit notices if it is ever committed.
                boolean isAborted = number % ABORT_INTERVAL == 0;
                int debit = isAborted ? amount : -amount;

                producer.beginTransaction();
                producer.send(new ProducerRecord<>(POSTINGS, number % partitions, key, payer + " " + debit));
                producer.flush();
                Thread.sleep(TRANSFER_TIME.toMillis());
                producer.send(new ProducerRecord<>(POSTINGS, (number + 1) % partitions, key, payee + " " + amount));
                producer.flush();

                if (isAborted) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        }
    }

    private static void startLedger(String bootstrap, String stateDirectory) {
        var config = new Properties();
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, "bank");
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        config.put(StreamsConfig.STATE_DIR_CONFIG, stateDirectory);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.REPLICATION_FACTOR_CONFIG, 3);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        // A static member replaces its killed predecessor without waiting for the session timeout.
        config.put(StreamsConfig.mainConsumerPrefix("group.instance.id"), "bank-1");
        // Without it a record stays in the producer for most of its transaction.
        config.put(StreamsConfig.producerPrefix("linger.ms"), 10);
        // The repartition topic is purged, and the changelog is compacted, between backups and during them.
        config.put(StreamsConfig.REPARTITION_PURGE_INTERVAL_MS_CONFIG, 5000);
        var changelogConfig = Map.of("segment.ms", "5000", "min.cleanable.dirty.ratio", "0.01");

        var builder = new StreamsBuilder();
        var store = Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore(STORE), Serdes.String(), Serdes.String());
        builder.addStateStore(store.withLoggingEnabled(changelogConfig));
        builder.<String, String>stream(POSTINGS)
                .map(Bank::byAccount)
                .repartition(Repartitioned.as("accounts"))
                .processValues(Bookkeeper::new, STORE)
                .to(STATEMENTS);

        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> {
            fail(error);
            throw new AssertionError("halt returned");
        });
        streams.start();
    }

    /** Gives a posting the key ACCOUNT and the value NUMBER AMOUNT. */
    private static KeyValue<String, String> byAccount(String key, String value) {
        String[] fields = value.split(" ");
        return KeyValue.pair(fields[0], key.substring(KEY_PREFIX.length()) + " " + fields[1]);
    }

    private static final class Bookkeeper extends ContextualFixedKeyProcessor<String, String, String> {
        @Override
        public void process(FixedKeyRecord<String, String> record) {
            KeyValueStore<String, String> balances = context().getStateStore(STORE);
            String[] fields = record.value().split(" ");
            String previous = balances.get(record.key());
            long balance = (previous == null ? 0 : Long.parseLong(previous)) + Long.parseLong(fields[1]);

            balances.put(record.key(), Long.toString(balance));
            context().forward(record.withValue(fields[0] + " " + balance));
        }
    }

    /** The parent's end closes standard input, so no program outlives its test. */
    private static void haltAtEndOfInput() {
        try {
            System.in.transferTo(OutputStream.nullOutputStream());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        fail(new IllegalStateException("standard input has ended"));
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
