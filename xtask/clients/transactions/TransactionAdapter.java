import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidProducerEpochException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The transaction adapter of Kafka's Java client. {@code adapter.py} describes the requests. */
public final class TransactionAdapter {
    private static final ObjectMapper JSON = new ObjectMapper();

    /** A transaction stays open during several runs of {@code kafka-transactions.sh}. */
    private static final int TRANSACTION_TIMEOUT_MS = 600_000;

    private final String bootstrap;
    private KafkaProducer<String, String> producer;
    private KafkaConsumer<String, String> consumer;

    private TransactionAdapter(String bootstrap) {
        this.bootstrap = bootstrap;
    }

    public static void main(String[] arguments) throws IOException {
        Map<String, TransactionAdapter> clients = new HashMap<>();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            JsonNode request = JSON.readTree(line);
            TransactionAdapter client = clients.computeIfAbsent(
                    request.get("client").asText(), name -> new TransactionAdapter(arguments[0]));
            System.out.println(client.respond(request));
        }
    }

    private ObjectNode respond(JsonNode request) {
        ObjectNode response = JSON.createObjectNode();
        try {
            return response.set("ok", JSON.valueToTree(perform(request)));
        } catch (ExecutionException | InterruptedException | RuntimeException error) {
            return response.put(isFenced(error) ? "fenced" : "error", error.toString());
        }
    }

    private static boolean isFenced(Throwable error) {
        return error instanceof ProducerFencedException
                || error instanceof InvalidProducerEpochException
                || (error != null && isFenced(error.getCause()));
    }

    private Object perform(JsonNode request) throws ExecutionException, InterruptedException {
        String topic = request.path("topic").asText();
        switch (request.get("op").asText()) {
            case "open" -> open(request, topic);
            case "begin" -> producer.beginTransaction();
            case "send" -> send(topic, request.get("records"));
            case "send_offsets" -> sendOffsets(topic, request.get("offsets"));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "poll" -> {
                return poll();
            }
            case "close" -> close();
            default -> throw new IllegalArgumentException("unknown op in " + request);
        }
        return null;
    }

    private void open(JsonNode request, String topic) {
        if (request.has("transactional_id")) {
            Map<String, Object> config = Map.of(
                    "bootstrap.servers", bootstrap,
                    "transactional.id", request.get("transactional_id").asText(),
                    "transaction.timeout.ms", TRANSACTION_TIMEOUT_MS);
            producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
            producer.initTransactions();
        }
        if (request.has("group")) {
            Map<String, Object> config = Map.of(
                    "bootstrap.servers", bootstrap,
                    "group.id", request.get("group").asText(),
                    // The other clients send offsets as members of classic groups.
                    "group.protocol", "consumer",
                    "isolation.level", request.get("isolation").asText(),
                    "auto.offset.reset", "earliest",
                    "enable.auto.commit", false);
            var deserializer = new StringDeserializer();
            consumer = new KafkaConsumer<>(config, deserializer, deserializer);
            consumer.subscribe(List.of(topic));
        }
    }

    private void send(String topic, JsonNode records)
            throws ExecutionException, InterruptedException {
        List<Future<?>> futures = new ArrayList<>();
        for (JsonNode record : records) {
            int partition = record.get(0).asInt();
            String value = record.get(1).asText();
            futures.add(producer.send(new ProducerRecord<>(topic, partition, null, value)));
        }
        for (Future<?> future : futures) {
            future.get();
        }
    }

    private void sendOffsets(String topic, JsonNode offsets) {
        Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();
        for (JsonNode offset : offsets) {
            positions.put(
                    new TopicPartition(topic, offset.get(0).asInt()),
                    new OffsetAndMetadata(offset.get(1).asLong()));
        }
        producer.sendOffsetsToTransaction(positions, consumer.groupMetadata());
    }

    private List<List<Object>> poll() {
        List<List<Object>> records = new ArrayList<>();
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(50))) {
            records.add(List.of(record.partition(), record.offset(), record.value()));
        }
        return records;
    }

    private void close() {
        if (producer != null) {
            producer.close();
        }
        if (consumer != null) {
            consumer.close();
        }
    }
}
