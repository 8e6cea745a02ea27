import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import ottla.junit.Ottla;

/**
 * A billing service charges for an order, and then commits its offset. If the commit fails, it tries
 * the order again. That charges twice when only the commit's response was lost.
 */
@Timeout(120)
class LostCommitResponseTest {
    @RegisterExtension final Ottla ottla = Ottla.nodes(1);

    @Test
    void plainLedgerChargesTwice() throws Exception {
        assertEquals(List.of("42 EUR", "42 EUR"), chargesAfterALostResponse(new Ledger()));
    }

    @Test
    void idempotentLedgerChargesOnce() throws Exception {
        assertEquals(List.of("42 EUR"), chargesAfterALostResponse(new IdempotentLedger()));
    }

    private List<String> chargesAfterALostResponse(Ledger ledger) throws Exception {
        try (var producer = new KafkaProducer<>(ottla.properties(), new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", "42 EUR")).get();
        }
        ottla.requests("OffsetCommit", 1).lose();
        billOneOrder(ottla.properties(), ledger);
        return ledger.charges;
    }

    /** The application. */
    static void billOneOrder(Properties settings, Ledger ledger) {
        settings.put("group.id", "billing");
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        AtomicBoolean isBilled = new AtomicBoolean();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (!isBilled.get()) {
                for (var order : consumer.poll(Duration.ofMillis(100))) {
                    ledger.charge(order);
                    consumer.commitAsync((offsets, failure) -> {
                        if (failure == null) {
                            isBilled.set(true);
                        } else {
                            consumer.seek(new TopicPartition(order.topic(), order.partition()), order.offset());
                        }
                    });
                }
            }
        }
    }

    static class Ledger {
        final List<String> charges = new ArrayList<>();

        void charge(ConsumerRecord<String, String> order) {
            charges.add(order.value());
        }
    }

    /** The fix: it stores the position of each order with its charge. */
    static class IdempotentLedger extends Ledger {
        private final Set<String> positions = new HashSet<>();

        @Override
        void charge(ConsumerRecord<String, String> order) {
            if (positions.add(order.partition() + "@" + order.offset())) {
                super.charge(order);
            }
        }
    }
}
