package main

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
)

// generator makes one case. It is ordinary except for a few traits.
type generator struct {
	*rand.Rand
	plain bool
	// damaging makes every other certificate have one damaged extension.
	damaging bool
	traits   []string
}

func pick[T any](g *generator, all ...T) T { return all[g.IntN(len(all))] }

// vary returns the usual value most of the time. Otherwise it notes the trait.
func vary[T any](g *generator, trait string, usual T, others ...T) T {
	if g.plain || g.IntN(100) >= 3+len(others) {
		return usual
	}
	at := g.IntN(len(others))
	g.traits = append(g.traits, fmt.Sprint(trait, " ", at))
	return others[at]
}

// writeChain writes the trusted certificates to ca.crt, and returns what the other side shows.
func (g *generator) writeChain() tls.Certificate {
	chain := []*certificate{g.issue(nil, "root", true)}
	for level := range pick(g, 0, 0, 0, 1, 1, 2) {
		chain = append(chain, g.issue(chain[level], fmt.Sprint("intermediate", level), true))
	}
	issuer := chain[len(chain)-1]
	leaf := g.issue(vary(g, "self-signed", issuer, nil), "leaf", false)
	chain = append(chain, leaf)
	renewed := g.issue(nil, "root", true)
	var file []byte
	for _, trusted := range vary(g, "trust", chain[:1], chain, []*certificate{leaf}, []*certificate{leaf}, []*certificate{issuer},
		[]*certificate{renewed}, []*certificate{renewed, chain[0]}, []*certificate{g.issue(nil, "other", true)}) {
		file = append(file, block(vary(g, "label", "CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"), trusted.der)...)
	}
	g.write("ca.crt", file)
	shown := tls.Certificate{PrivateKey: vary(g, "stolen", leaf.key, key("P-256", "thief"))}
	for _, link := range slices.Backward(chain[vary(g, "sent", 1, 0, len(chain)-1):]) {
		shown.Certificate = append(shown.Certificate, link.der)
	}
	return shown
}

// writeKeyPair writes case.crt and case.key.
func (g *generator) writeKeyPair() {
	own := g.issue(nil, "leaf", false)
	private := vary(g, "other key", own.key, key("P-256", "thief"), key("RSA", "thief"))
	der := pkcs8(private)
	if g.IntN(2) == 0 {
		switch private := private.(type) {
		case *rsa.PrivateKey:
			der = x509.MarshalPKCS1PrivateKey(private)
		case *ecdsa.PrivateKey:
			der = must(x509.MarshalECPrivateKey(private))
		}
	}
	certificate := block(vary(g, "label", "CERTIFICATE", "TRUSTED CERTIFICATE"), own.der)
	file := block(pick(g, "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "ECDSA PRIVATE KEY"), der)
	g.write("case.key", slices.Concat(pick(g, nil, block("EC PARAMETERS", oid(1, 3, 132, 0, 34)), certificate), file))
	g.write("case.crt", slices.Concat(certificate, pick(g, nil, file)))
}

func (g *generator) write(name string, file []byte) {
	file = slices.Concat([]byte(vary(g, "before", "", "Bag Attributes\n    localKeyID: 01\n", "\xef\xbb\xbf")), file,
		[]byte(vary(g, "after", "", "text\n", "-----BEGIN CERTIFICATE-----\nMIIB\n")))
	check(os.WriteFile(name, bytes.ReplaceAll(file, []byte("\n"), []byte(pick(g, "\n", "\n", "\r\n", " \n"))), 0o600))
}

func block(label string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der})
}

func pkcs8(private any) []byte { return must(x509.MarshalPKCS8PrivateKey(private)) }
