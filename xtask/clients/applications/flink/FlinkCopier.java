import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichFlatMapFunction;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * A Flink job, in a mini cluster in this JVM, that copies a topic with the exactly-once Kafka sink.
 *
 * <p>Usage: FlinkCopier BOOTSTRAP INPUT OUTPUT DIRECTORY [CHECKPOINT_TO_RESTORE]
 *
 * <p>Once the file DIRECTORY/stop exists, the job stops with a savepoint, and writes its path to
 * DIRECTORY/savepoint. These system properties are optional:
 *
 * <ul>
 *   <li>name: the group, and the prefix of the transactional ids;
 *   <li>client.properties: a file with the Kafka clients' security settings;
 *   <li>sink.uid: a new uid for the sink, which drops its restored state.
 * </ul>
 */
public final class FlinkCopier {
    private static final String LOOPBACK = "127.0.0.1";
    private static final long STOP_POLL_INTERVAL_MS = 100;

    public static void main(String[] args) throws Exception {
        String bootstrap = args[0];
        String outputTopic = args[2];
        String directory = args[3];
        String name = System.getProperty("name", "flink");
        String newSinkUid = System.getProperty("sink.uid");
        var client = new Properties();
        if (System.getProperty("client.properties") != null) {
            try (var file = Files.newBufferedReader(Path.of(System.getProperty("client.properties")))) {
                client.load(file);
            }
        }

        var config = Configuration.fromMap(Map.ofEntries(
                Map.entry("rest.address", LOOPBACK),
                Map.entry("rest.bind-address", LOOPBACK),
                Map.entry("rest.bind-port", "0"),
                Map.entry("jobmanager.rpc.address", LOOPBACK),
                Map.entry("jobmanager.bind-host", LOOPBACK),
                Map.entry("taskmanager.host", LOOPBACK),
                Map.entry("taskmanager.bind-host", LOOPBACK),
                Map.entry("execution.checkpointing.interval", "500 ms"),
                Map.entry("execution.checkpointing.min-pause", "200 ms"),
                Map.entry("execution.checkpointing.dir", checkpoints(directory).toUri().toString()),
                Map.entry("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION"),
                // A restart would hide an error that the Kafka clients should have retried.
                Map.entry("restart-strategy.type", "none")));
        if (args.length > 4) {
            config.setString("execution.state-recovery.path", Path.of(args[4]).toUri().toString());
            // The flag --allowNonRestoredState of `flink run`.
            config.setString("execution.state-recovery.ignore-unclaimed-state", "" + (newSinkUid != null));
        }

        var source = KafkaSource.<Tuple2<String, String>>builder()
                .setProperties(client)
                .setBootstrapServers(bootstrap)
                .setTopics(args[1])
                .setGroupId(name)
                .setProperty("isolation.level", "read_committed")
                // Only the checkpoint holds the position: a job that is not restored writes duplicates.
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setDeserializer(new KeyAndValue())
                .build();
        KafkaRecordSerializationSchema<Tuple2<String, String>> serializer = (record, context, timestamp) ->
                new ProducerRecord<>(outputTopic, record.f0.getBytes(UTF_8), record.f1.getBytes(UTF_8));
        var sink = KafkaSink.<Tuple2<String, String>>builder()
                .setKafkaProducerConfig(client)
                .setBootstrapServers(bootstrap)
                .setRecordSerializer(serializer)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix(name)
                // The sink's default of one hour exceeds the broker's transaction.max.timeout.ms. The
                // timeout must outlast a restart, or the checkpoint's transaction is lost.
                .setProperty("transaction.timeout.ms", "600000")
                .build();

        var environment = StreamExecutionEnvironment.createLocalEnvironment(1, config);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input")
                .uid("source")
                .flatMap(new HoldBeforeCommit(directory))
                .uid("hold")
                .sinkTo(sink)
                .uid(newSinkUid == null ? "sink" : newSinkUid);
        try {
            var job = environment.executeAsync("copier");
            var result = job.getJobExecutionResult();
            while (!result.isDone()) {
                if (Files.deleteIfExists(Path.of(directory, "stop"))) {
                    String savepoints = Path.of(directory, "savepoints").toUri().toString();
                    String savepoint = job.stopWithSavepoint(false, savepoints, SavepointFormatType.CANONICAL).get();
                    Files.writeString(Path.of(directory, "savepoint"), URI.create(savepoint).getPath());
                    Runtime.getRuntime().halt(0);
                }
                Thread.sleep(STOP_POLL_INTERVAL_MS);
            }
            result.get();
        } catch (Exception error) {
            error.printStackTrace();
        }
        // The input is unbounded, so the job has failed. The mini cluster's threads may still run.
        Runtime.getRuntime().halt(1);
    }

    private static Path checkpoints(String directory) {
        return Path.of(directory, "checkpoints");
    }

    private static final class KeyAndValue implements KafkaRecordDeserializationSchema<Tuple2<String, String>> {
        private static final long serialVersionUID = 1;

        @Override
        public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<Tuple2<String, String>> out) {
            out.collect(Tuple2.of(new String(record.key(), UTF_8), new String(record.value(), UTF_8)));
        }

        @Override
        public TypeInformation<Tuple2<String, String>> getProducedType() {
            return Types.TUPLE(Types.STRING, Types.STRING);
        }
    }

    /**
     * Forwards records. Once the file DIRECTORY/hold exists, it blocks the task between a snapshot
     * and its completion notice, and writes the checkpoint's path to DIRECTORY/held.
     *
     * <p>The sink is chained to this function, so it then has two open transactions. A restored job
     * must commit the checkpoint's, and abort the next one, which has one record.
     */
    private static final class HoldBeforeCommit
            extends RichFlatMapFunction<Tuple2<String, String>, Tuple2<String, String>>
            implements CheckpointedFunction, CheckpointListener {
        private static final long serialVersionUID = 1;

        private final String directory;
        private boolean hasRecordsSinceSnapshot;

        /** The last checkpoint, if its transaction has records and is not committed yet. */
        private Long uncommittedCheckpoint;

        HoldBeforeCommit(String directory) {
            this.directory = directory;
        }

        @Override
        public void flatMap(Tuple2<String, String> record, Collector<Tuple2<String, String>> out) throws Exception {
            out.collect(record);
            hasRecordsSinceSnapshot = true;
            if (uncommittedCheckpoint != null && Files.exists(Path.of(directory, "hold"))) {
                String job = getRuntimeContext().getJobInfo().getJobId().toString();
                Path checkpoint = checkpoints(directory).resolve(job).resolve("chk-" + uncommittedCheckpoint);
                Files.writeString(Path.of(directory, "held"), checkpoint.toString());
                Thread.sleep(Long.MAX_VALUE);
            }
        }

        @Override
        public void snapshotState(FunctionSnapshotContext context) {
            uncommittedCheckpoint = hasRecordsSinceSnapshot ? context.getCheckpointId() : null;
            hasRecordsSinceSnapshot = false;
        }

        @Override
        public void notifyCheckpointComplete(long checkpointId) {
            if (uncommittedCheckpoint != null && uncommittedCheckpoint <= checkpointId) {
                uncommittedCheckpoint = null;
            }
        }

        @Override
        public void initializeState(FunctionInitializationContext context) {}
    }
}
