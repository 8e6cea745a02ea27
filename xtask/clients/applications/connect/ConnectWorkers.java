import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.transforms.Transformation;

/**
 * Two workers of Kafka Connect in distributed mode, with one source connector.
 *
 * <p>Usage: ConnectWorkers BOOTSTRAP INPUT OUTPUT. INPUT is the {@code file:} or {@code jdbc:} URL to
 * which the probe writes. With {@code -Dexactly.once=true}, the connector uses transactions. The
 * program exits if the connector or its task fails.
 */
public final class ConnectWorkers {
    private static final boolean IS_EXACTLY_ONCE = Boolean.getBoolean("exactly.once");
    private static final String TRANSFORMS = "org.apache.kafka.connect.transforms.";
    private static final Duration POLL_INTERVAL = Duration.ofMillis(500);

    private static final HttpClient HTTP = HttpClient.newHttpClient();
    private static final ObjectMapper JSON = new ObjectMapper();

    private ConnectWorkers() {}

    public static void main(String[] args) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        String bootstrap = args[0];
        String input = args[1];
        String output = args[2];

        new ConnectDistributed().startConnect(workerConfig(bootstrap));
        // The second worker is not the group's leader, so it forwards the requests.
        var second = new ConnectDistributed().startConnect(workerConfig(bootstrap));
        URI connector = second.rest().advertisedUrl().resolve("/connectors/source/");

        var config = input.startsWith("jdbc:") ? debezium(input, output) : fileSource(input, output);
        config.put("exactly.once.support", IS_EXACTLY_ONCE ? "required" : "requested");
        create(connector, config);

        while (true) {
            JsonNode status = JSON.readTree(send(HttpRequest.newBuilder(connector.resolve("status"))).body());
            if (status.findValuesAsText("state").contains("FAILED")) {
                throw new IllegalStateException("the connector has failed: " + status);
            }
            Thread.sleep(POLL_INTERVAL.toMillis());
        }
    }

    private static Map<String, String> workerConfig(String bootstrap) {
        Map<String, String> config = new HashMap<>();
        config.put("bootstrap.servers", bootstrap);
        config.put("listeners", "http://127.0.0.1:0");
        config.put("plugin.discovery", "service_load");
        config.put("group.id", "connect");
        config.put("key.converter", "org.apache.kafka.connect.storage.StringConverter");
        config.put("value.converter", "org.apache.kafka.connect.storage.StringConverter");
        config.put("offset.flush.interval.ms", "500");
        config.put("exactly.once.source.support", IS_EXACTLY_ONCE ? "enabled" : "disabled");

        // Connect turns idempotence off, so a retry could write a record twice.
        config.put("producer.enable.idempotence", "true");

        config.put("config.storage.topic", "connect-configs");
        config.put("offset.storage.topic", "connect-offsets");
        config.put("offset.storage.partitions", "3");
        config.put("status.storage.topic", "connect-status");

        // Restarted workers get the task once the sessions of the killed ones have expired.
        config.put("session.timeout.ms", "10000");
        config.put("scheduled.rebalance.max.delay.ms", "0");
        return config;
    }

    private static Map<String, String> fileSource(String input, String output) {
        Map<String, String> config = new HashMap<>();
        config.put("connector.class", "org.apache.kafka.connect.file.FileStreamSourceConnector");
        config.put("file", URI.create(input).getPath());
        config.put("topic", output);
        config.put("transforms", "split");
        config.put("transforms.split.type", SplitLine.class.getName());
        return config;
    }

    private static Map<String, String> debezium(String input, String output) {
        URI database = URI.create(input.substring("jdbc:".length()));

        Map<String, String> config = new HashMap<>();
        config.put("connector.class", "io.debezium.connector.postgresql.PostgresConnector");
        config.put("plugin.name", "pgoutput");
        config.put("database.hostname", database.getHost());
        config.put("database.port", Integer.toString(database.getPort()));
        config.put("database.user", "postgres");
        config.put("database.dbname", "postgres");
        config.put("topic.prefix", "database");

        // These turn a change event into a record with the row's key and value.
        config.put("transforms", "row,keyed,key,value,route");
        config.put("transforms.row.type", "io.debezium.transforms.ExtractNewRecordState");
        config.put("transforms.keyed.type", TRANSFORMS + "ValueToKey");
        config.put("transforms.keyed.fields", "key");
        config.put("transforms.key.type", TRANSFORMS + "ExtractField$Key");
        config.put("transforms.key.field", "key");
        config.put("transforms.value.type", TRANSFORMS + "ExtractField$Value");
        config.put("transforms.value.field", "value");
        config.put("transforms.route.type", TRANSFORMS + "RegexRouter");
        config.put("transforms.route.regex", ".*");
        config.put("transforms.route.replacement", output);
        return config;
    }

    /** Creates the connector, unless the config topic has it from an earlier start. */
    private static void create(URI connector, Map<String, String> config) throws Exception {
        var body = HttpRequest.BodyPublishers.ofString(JSON.writeValueAsString(config));
        var put = HttpRequest.newBuilder(connector.resolve("config")).header("Content-Type", "application/json");

        while (true) {
            int status = send(HttpRequest.newBuilder(connector.resolve("config"))).statusCode();
            if (status == 200) {
                return;
            }

            // Other errors pass: the workers are starting, or the group is rebalancing.
            if (status == 404) {
                var response = send(put.PUT(body));
                if (response.statusCode() == 400) {
                    throw new IllegalArgumentException(response.body());
                }
            }
            Thread.sleep(POLL_INTERVAL.toMillis());
        }
    }

    private static HttpResponse<String> send(HttpRequest.Builder request) throws Exception {
        return HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
    }

    /** Turns the line {@code KEY VALUE} into a record with that key and value. */
    public static final class SplitLine<R extends ConnectRecord<R>> implements Transformation<R> {
        public SplitLine() {}

        @Override
        public R apply(R line) {
            String[] words = line.value().toString().split(" ");
            Schema text = Schema.STRING_SCHEMA;
            return line.newRecord(line.topic(), null, text, words[0], text, words[1], line.timestamp());
        }

        @Override
        public ConfigDef config() {
            return new ConfigDef();
        }

        @Override
        public void configure(Map<String, ?> configs) {}

        @Override
        public void close() {}
    }
}
