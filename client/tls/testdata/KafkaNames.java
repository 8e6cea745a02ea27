// Reads lines of mapping rules and a subject, separated by a tab, and adds the name that Kafka gives
// or the class of its exception. CLASSPATH must have kafka-clients:
//
//   java KafkaNames.java < mapping-rules.tsv > new.tsv

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

public class KafkaNames {
    public static void main(String[] arguments) throws IOException {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String line; (line = input.readLine()) != null; ) {
            String[] fields = line.split("\t", -1);
            String name;
            try {
                name = SslPrincipalMapper.fromRules(fields[0]).getName(fields[1]);
            } catch (IOException | RuntimeException error) {
                name = "!" + error.getClass().getSimpleName();
            }
            output.println(fields[0] + "\t" + fields[1] + "\t" + name);
        }
    }
}
