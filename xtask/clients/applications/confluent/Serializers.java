import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.util.JsonFormat;
import io.confluent.kafka.schemaregistry.avro.AvroSchema;
import io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.SchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import io.confluent.kafka.schemaregistry.json.JsonSchema;
import io.confluent.kafka.schemaregistry.json.JsonSchemaUtils;
import io.confluent.kafka.schemaregistry.protobuf.ProtobufSchema;
import io.confluent.kafka.serializers.KafkaAvroDeserializer;
import io.confluent.kafka.serializers.KafkaAvroSerializer;
import io.confluent.kafka.serializers.json.KafkaJsonSchemaDeserializer;
import io.confluent.kafka.serializers.json.KafkaJsonSchemaSerializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufDeserializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufSerializer;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Confluent's Java serializers, as a client of built_in_registry.py.
 *
 * <p>Usage: Serializers URLS, with the variables OTTLA and OTTLA_BOOTSTRAP. For each name on its input,
 * it also sends a record of each language through a topic that validates it. A deserializer with its
 * own registry client, and {@code ottla consume --decode}, must then return the record.
 */
public final class Serializers {
    private static final String BOOTSTRAP = System.getenv("OTTLA_BOOTSTRAP");
    private static final String CONFLUENT = "io.confluent.kafka.serializers.";
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(60);
    private static final ObjectMapper JSON = new ObjectMapper();

    private static final int INCOMPATIBLE_SCHEMA = 409;

    /** The settings of the serializers. Each name has a round trip with all of them. */
    private static final List<Map<String, Object>> VARIANTS = List.of(
            Map.of(),
            Map.of("normalize.schemas", true),
            Map.of("value.schema.id.serializer", CONFLUENT + "schema.id.HeaderSchemaIdSerializer"));

    /** The ways in which a serializer finds a schema that is registered already. */
    private static final List<Map<String, Object>> LOOKUPS = List.of(
            Map.of("auto.register.schemas", false),
            Map.of("auto.register.schemas", false, "use.latest.version", true));

    /** The document that every record holds. */
    private static final String DOCUMENT = "{\"text\": \"h\u00e9llo\", \"inner\": {\"number\": 7}}";

    private record Language(String name, Class<?> serializer, Class<?> deserializer, Object value) {}

    private final String urls;
    private final SchemaRegistryClient registry;

    private Serializers(String urls) {
        this.urls = urls;
        registry = new CachedSchemaRegistryClient(List.of(urls.split(",")), 1000);
    }

    public static void main(String[] args) throws Exception {
        var serializers = new Serializers(args[0]);
        serializers.checkEvolution();

        var names = new BufferedReader(new InputStreamReader(System.in));
        for (String name; (name = names.readLine()) != null; ) {
            for (var language : List.of(avro(name), protobuf(name), jsonSchema(name))) {
                for (int variant = 0; variant < VARIANTS.size(); variant++) {
                    String topic = name + "-" + language.name() + "-" + variant;
                    serializers.roundTrip(topic, language, VARIANTS.get(variant));
                }
            }
            System.out.println(serializers.registry.getId(name + "-avro-0-value", avroSchema(name)));
        }
    }

    private static AvroSchema avroSchema(String name) {
        return new AvroSchema("""
                {"type": "record", "name": "%s", "fields": [
                  {"name": "text", "type": "string"},
                  {"name": "inner", "type": {"type": "record", "name": "Inner", "fields": [
                    {"name": "number", "type": "int"}]}}]}""".formatted(name));
    }

    private static Language avro(String name) {
        var schema = avroSchema(name).rawSchema();
        var inner = new GenericRecordBuilder(schema.getField("inner").schema()).set("number", 7).build();
        var value = new GenericRecordBuilder(schema).set("text", "h\u00e9llo").set("inner", inner).build();
        return new Language("avro", KafkaAvroSerializer.class, KafkaAvroDeserializer.class, value);
    }

    /** The serializer registers the imported file too, and refers to it. */
    private static Language protobuf(String name) throws Exception {
        String imported = "syntax = \"proto3\"; message Inner { int32 number = 1; }";
        String text = """
                syntax = "proto3";
                import "inner.proto";
                import "google/protobuf/timestamp.proto";
                message First { map<string, int32> counts = 1; }
                message %s { string text = 1; Inner inner = 2; google.protobuf.Timestamp at = 3; }
                """.formatted(name);
        var references = List.of(new SchemaReference("inner.proto", "inner.proto", 1));
        var schema = new ProtobufSchema(text, references, Map.of("inner.proto", imported), null, null);

        var message = DynamicMessage.newBuilder(schema.toDescriptor(name));
        JsonFormat.parser().merge(DOCUMENT, message);
        return new Language(
                "protobuf", KafkaProtobufSerializer.class, KafkaProtobufDeserializer.class, message.build());
    }

    private static Language jsonSchema(String name) throws Exception {
        var schema = new JsonSchema("""
                {"title": "%s", "type": "object", "additionalProperties": false, "properties": {
                  "text": {"type": "string"},
                  "inner": {"type": "object", "properties": {"number": {"type": "integer"}}}}}""".formatted(name));
        var value = JsonSchemaUtils.envelope(schema, JSON.readTree(DOCUMENT));
        return new Language("json", KafkaJsonSchemaSerializer.class, KafkaJsonSchemaDeserializer.class, value);
    }

    private void roundTrip(String topic, Language language, Map<String, Object> variant) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", BOOTSTRAP))) {
            // Two replicas, since one of the three nodes may be down.
            var created = new NewTopic(topic, 1, (short) 2)
                    .configs(Map.of("confluent.value.schema.validation", "true", "min.insync.replicas", "1"));
            admin.createTopics(List.of(created)).all().get();
        }

        produce(topic, language, variant, Map.of());
        for (var lookup : LOOKUPS) {
            produce(topic, language, variant, lookup);
        }
        check(registry.getAllVersions(topic + "-value").equals(List.of(1)), topic + " has several versions");

        int count = 1 + LOOKUPS.size();
        checkDeserialized(topic, language, count);
        checkDecoded(topic, count);
    }

    private Map<String, Object> clientConfig() {
        return new HashMap<>(Map.of("bootstrap.servers", BOOTSTRAP, "schema.registry.url", urls));
    }

    private void produce(String topic, Language language, Map<String, Object> variant, Map<String, Object> lookup)
            throws Exception {
        var config = clientConfig();
        config.putAll(Map.of("key.serializer", StringSerializer.class, "value.serializer", language.serializer()));
        config.putAll(variant);
        config.putAll(lookup);

        try (var producer = new KafkaProducer<String, Object>(config)) {
            producer.send(new ProducerRecord<>(topic, language.value())).get();
        }
    }

    private void checkDeserialized(String topic, Language language, int count) throws Exception {
        var config = clientConfig();
        config.put("key.deserializer", StringDeserializer.class);
        config.put("value.deserializer", language.deserializer());
        config.putAll(Map.of("auto.offset.reset", "earliest", "max.poll.records", 1, "fetch.max.wait.ms", 10));

        try (var consumer = new KafkaConsumer<String, Object>(config)) {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            for (int read = 0; read < count; read++) {
                Object value = consumer.poll(READ_TIMEOUT).iterator().next().value();
                checkDocument(toJson(value), topic);
            }
        }
    }

    private static JsonNode toJson(Object value) throws Exception {
        if (value instanceof DynamicMessage message) {
            return JSON.readTree(JsonFormat.printer().print(message));
        }
        return value instanceof GenericRecord ? JSON.readTree(value.toString()) : JSON.valueToTree(value);
    }

    private static void checkDecoded(String topic, int count) throws Exception {
        var consume = new ProcessBuilder(
                System.getenv("OTTLA"), "consume", topic, "--decode", "--from-beginning", "--count", "" + count);
        var process = consume.redirectError(ProcessBuilder.Redirect.INHERIT).start();

        var documents = JSON.readerFor(JsonNode.class).<JsonNode>readValues(process.getInputStream()).readAll();
        check(process.waitFor() == 0 && documents.size() == count, "ottla consume printed " + documents);
        for (var document : documents) {
            checkDocument(document, topic);
        }
    }

    /** Compatible and incompatible versions, and both kinds of deletion, through the registry's client. */
    private void checkEvolution() throws Exception {
        String subject = "java-evolution";
        String record = "{\"type\": \"record\", \"name\": \"Row\", \"fields\": [%s]}";
        var first = new AvroSchema(record.formatted(""));
        var required = new AvroSchema(record.formatted("{\"name\": \"a\", \"type\": \"int\"}"));
        var optional = new AvroSchema(record.formatted("{\"name\": \"a\", \"type\": \"int\", \"default\": 0}"));

        registry.updateCompatibility(subject, "BACKWARD");
        registry.register(subject, first);
        check(!registry.testCompatibilityVerbose(subject, required).isEmpty(), "a required field passed");
        try {
            registry.register(subject, required);
            check(false, "a required field was registered");
        } catch (RestClientException refusal) {
            check(refusal.getStatus() == INCOMPATIBLE_SCHEMA, refusal.toString());
        }

        int id = registry.register(subject, optional);
        check(registry.getLatestSchemaMetadata(subject).getId() == id, "the latest version is an old one");

        check(registry.deleteSubject(subject).equals(List.of(1, 2)), "the deletion missed a version");
        registry.deleteSubject(subject, true);
        check(!registry.getAllSubjects(true).contains(subject), "the subject is still there");
    }

    private static void checkDocument(JsonNode document, String topic) throws Exception {
        check(document.equals(JSON.readTree(DOCUMENT)), topic + " has " + document);
    }

    private static void check(boolean holds, String problem) {
        if (!holds) {
            throw new AssertionError(problem);
        }
    }
}
