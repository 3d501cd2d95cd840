package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"time"
)

// certificate is encoded here, because Go's own encoder refuses much that other tools write.
type certificate struct {
	der, subject []byte
	key          crypto.Signer
}

// issue makes a certificate, which is self-signed without an issuer.
func (g *generator) issue(issuer *certificate, name string, isAuthority bool) *certificate {
	kind := "P-256"
	if !g.plain {
		kind = vary(g, name+" key", pick(g, "P-256", "P-256", "P-384", "P-521", "RSA", "RSA", "Ed25519"), "P-224", "RSA-1024")
	}
	own := &certificate{key: key(kind, fmt.Sprint(name, g.IntN(2)))}
	own.subject = sequence(tagged(0x31, sequence(oid(2, 5, 4, 3), vary(g, name+" string", text(pick[byte](g, 12, 19), name),
		text(20, name+"\xe9"), text(22, name+"@"), text(30, "\x00r\x00\xe9"), text(19, "a_b"), text(12, "\xff"), text(28, "\x00\x00\x00r")))))
	if issuer == nil {
		issuer = own
	}
	version := tagged(0xa0, integer(2))
	extensions := tagged(0xa3, sequence(g.extensions(name, isAuthority)...))
	if vary(g, name+" version 1", false, true, true, true) {
		version, extensions = nil, nil
	}
	day := func(days int) []byte { return must(asn1.Marshal(time.Now().UTC().AddDate(0, 0, days))) }
	days := vary(g, name+" dates", [2]int{-1, 1}, [2]int{-2, -1}, [2]int{1, 2}, [2]int{-9000, 36500})
	algorithm, options := g.algorithm(name, issuer.key)
	signed := sequence(version, integer(vary(g, name+" serial", 200, 0, -5)), algorithm, issuer.subject,
		sequence(day(days[0]), day(days[1])), own.subject, must(x509.MarshalPKIXPublicKey(own.key.Public())), extensions)
	signature := must(crypto.SignMessage(issuer.key, rand.Reader, signed, options))
	own.der = sequence(signed, algorithm, tagged(3, []byte{0}, signature))
	return own
}

func (g *generator) algorithm(name string, signer crypto.Signer) ([]byte, crypto.SignerOpts) {
	at := vary(g, name+" hash", g.IntN(3), 3)
	hash := []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512, crypto.SHA1}[at]
	null := tagged(5)
	switch signer := signer.(type) {
	case *ecdsa.PrivateKey:
		if hash == crypto.SHA1 {
			return sequence(oid(1, 2, 840, 10045, 4, 1)), hash
		}
		return sequence(oid(1, 2, 840, 10045, 4, 3, 2+at), pick(g, nil, null)), hash
	case *rsa.PrivateKey:
		if hash == crypto.SHA1 || signer.Size() < 256 || g.IntN(3) > 0 {
			return sequence(oid(1, 2, 840, 113549, 1, 1, []int{11, 12, 13, 5}[at]), pick(g, nil, null)), hash
		}
		digest, salt := sequence(oid(2, 16, 840, 1, 101, 3, 4, 2, 1+at), pick(g, nil, null)), pick(g, hash.Size(), hash.Size(), 94)
		parameters := sequence(tagged(0xa0, digest), tagged(0xa1, sequence(oid(1, 2, 840, 113549, 1, 1, 8), digest)), tagged(0xa2, integer(salt)))
		return sequence(oid(1, 2, 840, 113549, 1, 1, 10), parameters), &rsa.PSSOptions{SaltLength: salt, Hash: hash}
	}
	return sequence(oid(1, 3, 101, 112)), crypto.Hash(0)
}

func (g *generator) extensions(name string, isAuthority bool) (all [][]byte) {
	yes := tagged(1, []byte{0xff})
	damaged := 0
	if g.damaging && g.IntN(2) == 0 {
		damaged = pick(g, 14, 15, 17, 17, 19, 30, 30, 30, 31, 32, 33, 35, 36, 37, 54, authorityAccess)
	}
	add := func(id int, usual []byte, others ...[]byte) {
		identifier, critical := oid(2, 5, 29, id), pick(g, nil, yes)
		if id == authorityAccess {
			identifier = oid(1, 3, 6, 1, 5, 5, 7, 1, 1)
		}
		if id == damaged {
			values := slices.DeleteFunc(append(others, usual), func(value []byte) bool { return value == nil })
			all = append(all, g.damagedExtension(name, identifier, pick(g, nil, critical), pick(g, values...)))
		} else if value := vary(g, fmt.Sprint(name, " extension ", id), usual, others...); value != nil {
			all = append(all, sequence(identifier, critical, tagged(4, value)))
		}
	}
	dns, email, uri := func(s string) []byte { return text(0x82, s) }, func(s string) []byte { return text(0x81, s) }, func(s string) []byte { return text(0x86, s) }
	usage := func(id int) []byte { return oid(1, 3, 6, 1, 5, 5, 7, 3, id) }
	signing, issuing := tagged(3, []byte{7, 0x80}), tagged(3, []byte{1, 0x06})
	if isAuthority {
		add(19, sequence(yes), nil, sequence(), sequence(yes, integer(0)), sequence(yes, integer(0)), sequence(yes, integer(1)))
		add(15, pick(g, nil, issuing), signing)
		add(17, nil, sequence(dns("ca.test")))
		subtrees := func(tag byte) []byte {
			one := func() []byte {
				return sequence(pick(g, dns("example.com"), dns(".example.com"), dns("B.example.com"), dns("ample.com"), dns(""),
					text(0x87, "\x7f\x00\x00\x00\xff\x00\x00\x00"), text(0x87, "\x0a\x00\x00\x00\xff\x00\x00\x00"), email("example.com"),
					email("me@example.com"), uri(".example.com"), uri("test"), tagged(0xa4, sequence())))
			}
			return tagged(tag, one(), pick(g, nil, one()))
		}
		add(30, pick(g, nil, nil, nil, nil, nil, sequence(subtrees(pick[byte](g, 0xa0, 0xa1)))), sequence(subtrees(0xa0), subtrees(0xa1)), sequence())
		add(36, nil, sequence(text(0x80, "\x00")), sequence(text(0x81, "\x00")))
		add(33, nil, sequence(sequence(oid(1, 2, 3), oid(1, 2, 4))), sequence(sequence(oid(2, 5, 29, 32, 0), oid(1, 2, 4))))
		add(54, nil, integer(0))
	} else {
		add(19, pick(g, nil, sequence()), sequence(yes), sequence(yes))
		add(15, pick(g, nil, signing), issuing)
		more := pick(g, nil, nil, email("me@example.com"), email("you@b.test"), uri("spiffe://a.example.com:1/b"), uri("urn:a:b"), text(0x87, string(make([]byte, 15))+"\x01"))
		add(17, sequence(dns(pick(g, "a.example.com", "*.example.com")), text(0x87, "\x7f\x00\x00\x01"), more), nil, sequence(dns("*.com")),
			sequence(dns("a*.example.com")), sequence(dns("A.EXAMPLE.COM"), dns("b_c.test.")), sequence(uri("http://a b/")), sequence(dns("é.test")),
			sequence(text(0x87, "\x01")), sequence(tagged(0xa4, sequence())))
	}
	add(37, pick(g, nil, sequence(usage(1), usage(2))), sequence(usage(1)), sequence(usage(2)), sequence(oid(2, 5, 29, 37, 0)), sequence(usage(3)), sequence())
	policy := sequence(oid(1, 2, 3))
	add(32, pick(g, nil, sequence(policy)), sequence(sequence(oid(2, 5, 29, 32, 0))), sequence(policy, policy))
	add(pick(g, 14, 99, 19), nil, tagged(4, []byte{1}))
	add(31, nil, sequence(sequence(tagged(0xa0, tagged(0xa0, uri("http://ca.test/crl"))))))
	add(35, nil, sequence(text(0x80, "\x01")))
	add(authorityAccess, nil, sequence(sequence(oid(1, 3, 6, 1, 5, 5, 7, 48, 1), uri("http://ca.test/ocsp"))))
	return all
}

// authorityAccess stands for the one extension whose identifier does not begin with 2.5.29.
const authorityAccess = 1

// damagedExtension damages the value of an extension, or sometimes the bytes around it.
func (g *generator) damagedExtension(name string, identifier, critical, value []byte) []byte {
	damage := func(whole []byte) []byte {
		at := g.IntN(len(whole))
		one := []byte{pick(g, whole[at]^1<<g.IntN(8), whole[at]+1, whole[at]-1, 0, 0xff)}
		before, after := whole[:at], whole[at+1:]
		changed := slices.Concat(before, one, after)
		return pick(g, changed, changed, changed, changed, before, slices.Concat(before, after), slices.Concat(whole, one))
	}
	extension := sequence(identifier, critical, tagged(4, damage(value)))
	if g.IntN(5) == 0 {
		extension = damage(sequence(identifier, critical, tagged(4, value)))
	}
	g.traits = append(g.traits, fmt.Sprintf("%s damaged %x", name, extension))
	return extension
}

var keys = map[string]crypto.Signer{}

// key returns the same key for the same arguments, because RSA keys are slow to make.
func key(kind, owner string) crypto.Signer {
	if keys[kind+owner] == nil {
		switch kind {
		case "RSA":
			keys[kind+owner] = must(rsa.GenerateKey(rand.Reader, 2048))
		case "RSA-1024":
			keys[kind+owner] = must(rsa.GenerateKey(rand.Reader, 1024))
		case "Ed25519":
			keys[kind+owner] = ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:ed25519.SeedSize])
		default:
			curves := map[string]elliptic.Curve{"P-224": elliptic.P224(), "P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}
			keys[kind+owner] = must(ecdsa.GenerateKey(curves[kind], rand.Reader))
		}
	}
	return keys[kind+owner]
}

func tagged(tag byte, parts ...[]byte) []byte {
	return must(asn1.Marshal(asn1.RawValue{Class: int(tag >> 6), IsCompound: tag&0x20 != 0, Tag: int(tag & 0x1f), Bytes: slices.Concat(parts...)}))
}

func sequence(parts ...[]byte) []byte    { return tagged(0x30, parts...) }
func text(tag byte, value string) []byte { return tagged(tag, []byte(value)) }
func integer(value int) []byte           { return must(asn1.Marshal(value)) }
func oid(parts ...int) []byte            { return must(asn1.Marshal(asn1.ObjectIdentifier(parts))) }
