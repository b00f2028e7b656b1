package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// fleetName is the name and the directory of the certificate that all clients share.
const fleetName = "fleet"

func (c *cluster) createCertificates() error {
	commands := [][]string{{"ca"}, {"client", fleetName, "--out", c.path(fleetName)}}
	for _, n := range c.nodes {
		commands = append(commands, []string{"node", n.name(), "--out", c.path(n.name()), "--host", localHost + "," + distantHost})
	}
	for _, args := range commands {
		if err := c.certs(args...); err != nil {
			return err
		}
	}
	// Go does not verify the signature of a certificate that it trusts directly. That saves CPU time in the generator,
	// and makes no difference to the nodes.
	var trusted []byte
	for _, n := range c.nodes {
		certificate, err := os.ReadFile(c.path(n.name(), "tls.crt"))
		if err != nil {
			return err
		}
		trusted = append(trusted, certificate...)
	}
	identity, err := tls.LoadX509KeyPair(c.path(fleetName, "tls.crt"), c.path(fleetName, "tls.key"))
	if err != nil {
		return err
	}
	c.tls = &tls.Config{Certificates: []tls.Certificate{identity}, RootCAs: x509.NewCertPool(), ServerName: localHost}
	c.tls.RootCAs.AppendCertsFromPEM(trusted)
	return os.WriteFile(c.path(fleetName, "ca.crt"), trusted, 0o600)
}

// renewFleetCertificate replaces the clients' certificate and key, and keeps their ca.crt.
func (c *cluster) renewFleetCertificate() error {
	if err := c.certs("client", fleetName, "--out", c.path("renewed")); err != nil {
		return err
	}
	for _, file := range []string{"tls.key", "tls.crt"} {
		if err := os.Rename(c.path("renewed", file), c.path(fleetName, file)); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) certs(args ...string) error {
	return runCommand(c.options.Binary, append(append([]string{"certs"}, args...), "--ca", c.path("ca"))...)
}
