import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import ottla.junit.Ottla;

/** Records that were acknowledged survive the loss of their partition's leader. */
@Timeout(120)
class FailoverTest {
    @RegisterExtension final Ottla ottla = Ottla.nodes(3);

    @Test
    void recordsSurviveAKilledLeader() throws Exception {
        produce("before");
        int leader = ottla.leader("orders", 0);
        ottla.kill(leader);
        ottla.requests("Produce", 1).ofClient("shop").lose();
        produce("after");
        assertNotEquals(leader, ottla.leader("orders", 0));
        assertEquals(List.of("before", "after"), consume(2));
    }

    @Test
    void fatalErrorReachesTheApplication() {
        ottla.requests("Produce", 1).fail("TOPIC_AUTHORIZATION_FAILED");
        Throwable cause = assertThrows(ExecutionException.class, () -> produce("refused")).getCause();
        assertEquals(TopicAuthorizationException.class, cause.getClass());
    }

    private void produce(String value) throws Exception {
        Properties settings = ottla.properties();
        settings.put("client.id", "shop");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", value)).get();
        }
    }

    private List<String> consume(int count) {
        Properties settings = ottla.properties();
        settings.put("group.id", "billing");
        settings.put("auto.offset.reset", "earliest");
        List<String> values = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (values.size() < count) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
            }
        }
        return values;
    }
}
