import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.InputStreamReader;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Base64;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;
import sun.security.util.HostnameChecker;

/** Adds the verdict of the JDK's trust manager to each row of chains.sh. */
public class JavaVerdicts {
    public static void main(String[] arguments) throws Exception {
        BufferedReader rows = new BufferedReader(new InputStreamReader(System.in));
        for (String row; (row = rows.readLine()) != null; ) {
            String[] cells = row.split("\t");
            String verdict = accepts(cells[1], parse(cells[2]), parse(cells[3])) ? "accepted" : "refused";
            System.out.println(String.join("\t", cells[0], cells[1], verdict, cells[2], cells[3]));
        }
    }

    static boolean accepts(String host, X509Certificate[] trusted, X509Certificate[] chain) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        for (int i = 0; i < trusted.length; i++) {
            store.setCertificateEntry("trusted-" + i, trusted[i]);
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(store);
        X509TrustManager manager = (X509TrustManager) factory.getTrustManagers()[0];
        try {
            if (host.equals("-")) {
                manager.checkClientTrusted(chain, "EC");
            } else {
                manager.checkServerTrusted(chain, "UNKNOWN");
                HostnameChecker.getInstance(HostnameChecker.TYPE_TLS).match(host, chain[0]);
            }
            return true;
        } catch (CertificateException refusal) {
            return false;
        }
    }

    static X509Certificate[] parse(String cell) throws CertificateException {
        String[] encoded = cell.split(" ");
        X509Certificate[] certificates = new X509Certificate[encoded.length];
        for (int i = 0; i < encoded.length; i++) {
            ByteArrayInputStream der = new ByteArrayInputStream(Base64.getDecoder().decode(encoded[i]));
            certificates[i] = (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(der);
        }
        return certificates;
    }
}
