// SPDX-License-Identifier: Apache-2.0
// ping CA_FILE PORT: prints the reply to PING. Checks the chain, but no host name.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
)

func main() {
	pem, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(pem)
	verify := func(state tls.ConnectionState) error {
		for _, cert := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		_, err := state.PeerCertificates[0].Verify(options)
		return err
	}
	conn, err := tls.Dial("tcp", "127.0.0.1:"+os.Args[2], &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Fprint(conn, "PING\r\n")
	reply, _ := bufio.NewReader(conn).ReadString('\n')
	fmt.Print(reply)
}
