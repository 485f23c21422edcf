// SPDX-License-Identifier: Apache-2.0
// Ping CA_FILE PORT: prints the reply to PING. Checks the chain, but no host name.
import java.io.*;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.*;

public class Ping {
    public static void main(String[] args) throws Exception {
        var anchors = KeyStore.getInstance("PKCS12");
        anchors.load(null, null);
        for (var ca : CertificateFactory.getInstance("X.509").generateCertificates(new FileInputStream(args[0]))) {
            anchors.setCertificateEntry("ca" + anchors.size(), ca);
        }
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(anchors);
        var tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        try (var socket = tls.getSocketFactory().createSocket("127.0.0.1", Integer.parseInt(args[1]))) {
            socket.getOutputStream().write("PING\r\n".getBytes());
            System.out.println(new BufferedReader(new InputStreamReader(socket.getInputStream())).readLine());
        }
    }
}
