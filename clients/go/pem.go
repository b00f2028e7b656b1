package holdfast

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

var pemMarker = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9 ]+)-----`)

// parsePEM returns the blocks whose label ends in kind. encoding/pem would silently skip a block that is damaged,
// indented, or follows a byte order mark or a missing newline, which could hide a CA or a revocation list.
func parsePEM(text []byte, kind string) (blocks [][]byte, err error) {
	if bytes.HasPrefix(text, []byte{0xff, 0xfe}) || bytes.HasPrefix(text, []byte{0xfe, 0xff}) {
		return nil, errors.New("is saved as UTF-16; save it as UTF-8")
	}
	markers := pemMarker.FindAllSubmatchIndex(text, -1)
	for i := 0; i < len(markers); i += 2 {
		begin := markers[i]
		label := string(text[begin[4]:begin[5]])
		if string(text[begin[2]:begin[3]]) != "BEGIN" || i+1 == len(markers) ||
			string(text[markers[i+1][0]:markers[i+1][1]]) != "-----END "+label+"-----" {
			return nil, fmt.Errorf("has a truncated %s block; copy the file again", label)
		}
		if !strings.HasSuffix(label, kind) {
			continue
		}
		body := string(text[begin[1]:markers[i+1][0]])
		if strings.HasPrefix(label, "ENCRYPTED") || strings.Contains(body, "Proc-Type: 4,ENCRYPTED") {
			return nil, errors.New("is encrypted; decrypt it with `openssl pkey`")
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if err != nil {
			return nil, fmt.Errorf("has a damaged PEM block %s: %w", label, err)
		}
		blocks = append(blocks, der)
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("has no PEM block of type %s", kind)
	}
	return blocks, nil
}

func readPEM(file, kind string) ([][]byte, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if _, err := parseRevocationList(text); err == nil && kind == "X509 CRL" { // It is DER.
		return [][]byte{text}, nil
	}
	blocks, err := parsePEM(text, kind)
	if err != nil {
		return nil, fmt.Errorf("%s %w", file, err)
	}
	return blocks, nil
}

func readAll[T any](file, kind string, parse func([]byte) (T, error)) ([]T, error) {
	blocks, err := readPEM(file, kind)
	if err != nil {
		return nil, err
	}
	values := make([]T, len(blocks))
	for i, block := range blocks {
		if values[i], err = parse(block); err != nil {
			return nil, fmt.Errorf("%s has a damaged %s: %w", file, kind, err)
		}
	}
	return values, nil
}

func readChain(file string) ([]*x509.Certificate, error) {
	return readAll(file, "CERTIFICATE", x509.ParseCertificate)
}

func readRevocationLists(file string) ([]revocationList, error) {
	return readAll(file, "X509 CRL", parseRevocationList)
}

// A revocationList is trusted regardless of its dates and signature, because it is stored with the CAs.
type revocationList struct {
	issuer  []byte
	serials map[string]bool
}

// parseRevocationList also reads lists of version 1, which `openssl ca` writes and crypto/x509 refuses.
func parseRevocationList(der []byte) (revocationList, error) {
	var list struct {
		Signed struct {
			Version    int `asn1:"optional"`
			Algorithm  pkix.AlgorithmIdentifier
			Issuer     asn1.RawValue
			ThisUpdate time.Time
			NextUpdate time.Time                 `asn1:"optional"`
			Entries    []pkix.RevokedCertificate `asn1:"optional"`
			Extensions []pkix.Extension          `asn1:"tag:0,optional,explicit"`
		}
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}
	if rest, err := asn1.Unmarshal(der, &list); err != nil || len(rest) > 0 {
		return revocationList{}, errors.New("expected exactly one revocation list")
	}
	parsed := revocationList{list.Signed.Issuer.FullBytes, map[string]bool{}}
	for _, entry := range list.Signed.Entries {
		parsed.serials[entry.SerialNumber.String()] = true
	}
	return parsed, nil
}
