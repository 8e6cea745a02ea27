import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** WithJava apache|confluent SCRIPT: runs a script with the address of a stock module's container. */
public final class WithJava {
    public static void main(String[] arguments) throws Exception {
        DockerImageName image = DockerImageName.parse("ottla");
        if (arguments[0].equals("apache")) {
            try (var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))) {
                kafka.withImagePullPolicy(name -> false).start();
                run(arguments[1], kafka.getBootstrapServers());
            }
        } else {
            try (var kafka = new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka"))) {
                kafka.withImagePullPolicy(name -> false).start();
                run(arguments[1], kafka.getBootstrapServers());
            }
        }
    }

    private static void run(String script, String bootstrap) throws Exception {
        new ProcessBuilder("sh", "-c", script, bootstrap).inheritIO().start().waitFor();
    }
}
