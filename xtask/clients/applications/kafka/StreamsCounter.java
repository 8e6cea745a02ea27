import java.io.FileReader;
import java.io.IOException;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.processor.api.ContextualFixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * A Kafka Streams application with exactly_once_v2. It appends to each value the number of records
 * with that key so far, so the output also shows whether the state store was restored exactly.
 *
 * <p>Usage: [-Dgroup.protocol=streams] [-Dconfig=FILE] StreamsCounter BOOTSTRAP INPUT OUTPUT STATE_DIRECTORY
 */
public final class StreamsCounter {
    private static final String STORE = "counts";

    public static void main(String[] args) throws IOException {
        var config = new Properties();
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, "counter");
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
        config.put(StreamsConfig.STATE_DIR_CONFIG, args[3]);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.REPLICATION_FACTOR_CONFIG, 3);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        var protocol = System.getProperty(StreamsConfig.GROUP_PROTOCOL_CONFIG, "classic");
        config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, protocol);
        // A static member replaces its killed predecessor without waiting for the session timeout.
        // A Streams group would refuse it with UNRELEASED_INSTANCE_ID, which is fatal.
        if (protocol.equals("classic")) {
            config.put(StreamsConfig.mainConsumerPrefix("group.instance.id"), "counter-1");
        }
        // Without it a record stays in the producer for most of its transaction.
        config.put(StreamsConfig.producerPrefix("linger.ms"), 10);
        if (System.getProperty("config") != null) {
            try (var file = new FileReader(System.getProperty("config"))) {
                config.load(file);
            }
        }

        var builder = new StreamsBuilder();
        builder.addStateStore(
                Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore(STORE), Serdes.String(), Serdes.Long()));
        // With the repartition topic the application also reads its own transactions.
        builder.<String, String>stream(args[1]).repartition().processValues(Counter::new, STORE).to(args[2]);

        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
            throw new AssertionError("halt returned");
        });
        streams.start();
    }

    private static final class Counter extends ContextualFixedKeyProcessor<String, String, String> {
        @Override
        public void process(FixedKeyRecord<String, String> record) {
            KeyValueStore<String, Long> counts = context().getStateStore(STORE);
            Long previous = counts.get(record.key());
            long count = previous == null ? 1 : previous + 1;
            counts.put(record.key(), count);
            context().forward(record.withValue(record.value() + ":" + count));
        }
    }
}
