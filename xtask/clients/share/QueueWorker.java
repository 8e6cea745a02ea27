import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java worker of `shared_queue.py`, which describes its arguments and its output. */
public final class QueueWorker {
    private static final long WORK_MILLIS = 100;

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", args[0],
                "group.id", args[1],
                "share.acknowledgement.mode", "explicit");
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            while (true) {
                var records = consumer.poll(Duration.ofSeconds(1));
                Thread.sleep(WORK_MILLIS);
                records.forEach(record -> consumer.acknowledge(record, type(record)));
                var confirmed = new HashSet<Integer>();
                consumer.commitSync(Duration.ofSeconds(10)).forEach((partition, error) ->
                        error.ifPresentOrElse(System.err::println, () -> confirmed.add(partition.partition())));
                for (var record : records) {
                    System.out.printf(
                            "%d %d %s %s %b%n",
                            record.partition(), record.offset(), record.value(), type(record), confirmed.contains(record.partition()));
                }
            }
        }
    }

    private static AcknowledgeType type(ConsumerRecord<String, String> record) {
        if (record.value().startsWith("reject")) {
            return AcknowledgeType.REJECT;
        }
        boolean isFirst = record.deliveryCount().orElseThrow() == 1;
        return record.value().startsWith("release") && isFirst ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
    }
}
