import java.nio.file.Path;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/**
 * A Spark Structured Streaming job, in local mode, that copies a topic.
 *
 * <p>Spark's Kafka sink uses no transactions, and writes a record again if its task is retried. In
 * local mode a failed task fails the job instead, so the idempotent producer makes the copy exact.
 *
 * <p>Usage: SparkCopier BOOTSTRAP INPUT OUTPUT DIRECTORY
 */
public final class SparkCopier {
    private static final String LOOPBACK = "127.0.0.1";

    public static void main(String[] args) throws Exception {
        var spark = SparkSession.builder()
                .appName("copier")
                .master("local[1]")
                .config("spark.driver.host", LOOPBACK)
                .config("spark.driver.bindAddress", LOOPBACK)
                .config("spark.ui.enabled", false)
                .config("spark.log.level", "WARN")
                .getOrCreate();
        try {
            spark.readStream()
                    .format("kafka")
                    .option("kafka.bootstrap.servers", args[0])
                    .option("subscribe", args[1])
                    .option("startingOffsets", "earliest")
                    .load()
                    .select("key", "value")
                    .writeStream()
                    .format("kafka")
                    .option("kafka.bootstrap.servers", args[0])
                    .option("topic", args[2])
                    .option("checkpointLocation", Path.of(args[3], "checkpoints").toString())
                    .trigger(Trigger.ProcessingTime("500 milliseconds"))
                    .start()
                    .awaitTermination();
        } catch (Exception error) {
            error.printStackTrace();
        }
        // The input is unbounded, so the query has failed. Spark's threads may still run.
        Runtime.getRuntime().halt(1);
    }
}
