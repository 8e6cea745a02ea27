import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The security check of the Java client. real_clients.py describes the variables and the output. */
public final class SecureClient {
    private static final Map<String, String> ENV = System.getenv();
    private static final String MODULES = "org.apache.kafka.common.security.";

    private SecureClient() {}

    public static void main(String[] arguments) throws Exception {
        String topic = ENV.get("TOPIC");
        String[] values = ENV.get("VALUES").split(" ");
        var serializer = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings(), serializer, serializer)) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (String value : values) {
                sent.add(producer.send(new ProducerRecord<>(topic, value, value)));
            }
            for (Future<RecordMetadata> acknowledgement : sent) {
                acknowledgement.get();
            }
            consume(topic, values.length);
            try {
                producer.send(new ProducerRecord<>(ENV.get("FORBIDDEN"), "forbidden")).get();
            } catch (ExecutionException failure) {
                if (!(failure.getCause() instanceof TopicAuthorizationException)) {
                    throw failure;
                }
                System.out.println("refused");
            }
        }
    }

    private static void consume(String topic, int count) {
        Map<String, Object> settings = settings();
        settings.put("group.id", ENV.get("GROUP"));
        settings.put("auto.offset.reset", "earliest");
        // The other clients use the classic protocol.
        settings.put("group.protocol", "consumer");
        var deserializer = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, deserializer, deserializer)) {
            consumer.subscribe(List.of(topic));
            long deadline = System.nanoTime() + Duration.ofMinutes(2).toNanos();
            int left = count;
            while (left > 0 && System.nanoTime() < deadline) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println("consumed " + record.value());
                    left--;
                }
            }
            consumer.commitSync();
        }
    }

    private static Map<String, Object> settings() {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", ENV.get("BOOTSTRAP"));
        settings.put("ssl.truststore.location", ENV.get("TRUSTSTORE"));
        settings.put("ssl.truststore.password", ENV.get("STORE_PASSWORD"));
        String mechanism = ENV.get("MECHANISM");
        if (mechanism.isEmpty()) {
            settings.put("security.protocol", "SSL");
            settings.put("ssl.keystore.type", "PKCS12");
            settings.put("ssl.keystore.location", ENV.get("KEYSTORE"));
            settings.put("ssl.keystore.password", ENV.get("STORE_PASSWORD"));
            return settings;
        }
        settings.put("security.protocol", "SASL_SSL");
        settings.put("sasl.mechanism", mechanism);
        if (mechanism.equals("OAUTHBEARER")) {
            String url = "file:" + ENV.get("SECRET_FILE");
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
            settings.put("sasl.oauthbearer.token.endpoint.url", url);
            settings.put("sasl.login.callback.handler.class", MODULES + "oauthbearer.OAuthBearerLoginCallbackHandler");
            settings.put("sasl.jaas.config", MODULES + "oauthbearer.OAuthBearerLoginModule required;");
            return settings;
        }
        String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
        String login = " required username=\"%s\" password=\"%s\";".formatted(ENV.get("USERNAME"), ENV.get("SECRET"));
        settings.put("sasl.jaas.config", MODULES + module + login);
        return settings;
    }
}
