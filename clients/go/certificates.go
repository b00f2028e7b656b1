package holdfast

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A serial number of this many bytes is random, so it is matched against the revocation list of any CA.
const uniqueSerialBytes = 16

// certificates is the content of a certificate directory.
type certificates struct {
	directory string
	roots     *x509.CertPool // Nil for the system's CAs.
	identity  tls.Certificate
	lists     []revocationList
}

func readCertificates(directory string) (*certificates, error) {
	c := &certificates{directory: directory}
	if directory == "" {
		return c, nil
	}
	roots, err := readChain(c.path("ca.crt"))
	if err != nil {
		return nil, err
	}
	c.roots = x509.NewCertPool()
	for _, root := range roots {
		c.roots.AddCert(root)
	}
	if exists(c.path("tls.crt")) || exists(c.path("tls.key")) {
		if c.identity, err = readIdentity(c.path("tls.crt"), c.path("tls.key")); err != nil {
			return nil, err
		}
	}
	if exists(c.path("revoked.crl")) {
		c.lists, err = readRevocationLists(c.path("revoked.crl"))
	}
	return c, err
}

func (c *certificates) path(file string) string { return filepath.Join(c.directory, file) }

func exists(file string) bool {
	_, err := os.Stat(file)
	return !errors.Is(err, fs.ErrNotExist)
}

func readIdentity(certFile, keyFile string) (tls.Certificate, error) {
	chain, err := readChain(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	keys, err := readPEM(keyFile, "PRIVATE KEY")
	if err != nil {
		return tls.Certificate{}, err
	}
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keys[0]})
	var firstErr error
	for i, cert := range chain {
		identity, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}), key)
		switch {
		case err == nil && i > 0:
			return identity, fmt.Errorf("%s is in the wrong order: put %q first, then its CAs", certFile, cert.Subject)
		case err == nil:
			for _, issuer := range chain[1:] {
				identity.Certificate = append(identity.Certificate, issuer.Raw)
			}
			identity.Leaf = cert
			return identity, nil
		case i == 0:
			firstErr = err
		}
	}
	return tls.Certificate{}, fmt.Errorf("%s does not match %s: %w", keyFile, certFile, firstErr)
}

func (c *certificates) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		RootCAs:    c.roots,
		// By default, Go withholds a certificate whose CA the node does not list, which hides the real error.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.identity, nil },
		VerifyConnection: func(state tls.ConnectionState) error {
			for _, cert := range slices.Concat(state.VerifiedChains...) {
				if slices.ContainsFunc(c.lists, func(list revocationList) bool { return list.revokes(cert) }) {
					detail := fmt.Sprintf("the node's certificate %q is revoked in %s", cert.Subject, c.path("revoked.crl"))
					return &CertificateError{detail}
				}
			}
			return nil
		},
	}
}

func (l revocationList) revokes(cert *x509.Certificate) bool {
	serial := cert.SerialNumber
	// DER puts a zero byte before a number whose highest bit is set.
	return l.serials[serial.String()] && (serial.BitLen()/8+1 >= uniqueSerialBytes || bytes.Equal(l.issuer, cert.RawIssuer))
}

// explain turns a handshake that cannot succeed into a *CertificateError, and returns any other error as it is.
func (c *certificates) explain(err error) error {
	if ours, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &CertificateError{c.explainNode(ours)}
	}
	var record tls.RecordHeaderError
	if errors.As(err, &record) && record.Conn != nil { // Conn is set only if the first response was not TLS.
		return &CertificateError{"the endpoint does not use TLS; to connect without encryption, write it with http://"}
	}
	var alert *net.OpError
	if !errors.As(err, &alert) || alert.Op != "remote error" {
		return err
	}
	// crypto/tls does not export the alerts that it receives.
	cause := strings.TrimPrefix(alert.Err.Error(), "tls: ")
	if !strings.Contains(cause, "certificate") && cause != "error decrypting message" && cause != "access denied" {
		return err
	}
	leaf := c.identity.Leaf
	if leaf == nil {
		return &CertificateError{"the node requires a client certificate, but there is no tls.crt (" + cause + ")"}
	}
	switch cause {
	case "revoked certificate":
		cause = "it is revoked; get a new one"
	case "expired certificate":
		cause = "it or its CA has expired or is not valid yet; it is " + validity(leaf)
	case "unknown certificate authority", "error decrypting message":
		cause = fmt.Sprintf("the node does not trust its CA %q", leaf.Issuer)
	}
	return &CertificateError{fmt.Sprintf("the node rejected %q in %s: %s", leaf.Subject, c.path("tls.crt"), cause)}
}

func (c *certificates) explainNode(refusal *tls.CertificateVerificationError) string {
	leaf, cause := refusal.UnverifiedCertificates[0], strings.TrimPrefix(refusal.Err.Error(), "x509: ")
	var dates x509.CertificateInvalidError
	switch {
	case errors.As(refusal.Err, &dates) && dates.Reason == x509.Expired && time.Now().Before(dates.Cert.NotBefore):
		cause = fmt.Sprintf("%q is not valid yet; it is %s", dates.Cert.Subject, validity(dates.Cert))
	case errors.As(refusal.Err, &dates) && dates.Reason == x509.Expired:
		cause = fmt.Sprintf("%q has expired; it was %s", dates.Cert.Subject, validity(dates.Cert))
	case !errors.As(refusal.Err, new(x509.UnknownAuthorityError)):
	case c.roots == nil:
		cause = fmt.Sprintf("its CA %q is not trusted by the system; set HOLDFAST_CERTS to a directory with its ca.crt", leaf.Issuer)
	default:
		cause = fmt.Sprintf("its CA %q is not trusted by %s (%s)", leaf.Issuer, c.path("ca.crt"), cause)
	}
	return fmt.Sprintf("the node's certificate %q was rejected: %s", leaf.Subject, cause)
}

func validity(cert *x509.Certificate) string {
	return "valid from " + cert.NotBefore.Format(time.RFC3339) + " to " + cert.NotAfter.Format(time.RFC3339)
}
