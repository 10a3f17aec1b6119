package app

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
)

// credentials reads the user that the broker knows this node by.
func (m *Master) credentials() (remoting.Credentials, error) {
	const key = "master.credentialsFile"
	if m.CredentialsFile == "" {
		return remoting.Credentials{}, nil
	}
	data, err := os.ReadFile(m.CredentialsFile)
	if err != nil {
		return remoting.Credentials{}, errdefs.Invalid(key, "cannot be read").Wrap(err)
	}
	var file struct {
		AccessKey string `yaml:"accessKey"`
		SecretKey string `yaml:"secretKey"`
	}
	if yaml.Unmarshal(data, &file) != nil || file.AccessKey == "" || file.SecretKey == "" { // the cause would show the file
		return remoting.Credentials{}, errdefs.Invalid(key, "%s has no accessKey and secretKey, as RocketMQ's tools.yml", m.CredentialsFile)
	}
	return remoting.Credentials(file), nil
}

// dialer connects to the broker.
func (m *Master) dialer() (remoting.Dial, error) {
	plain := &net.Dialer{}
	if !m.TLS {
		return plain.DialContext, nil
	}
	// RocketMQ's clients check no certificate unless configured to (tls.client.authServer), and a broker without one makes its own.
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: m.TLSCAFile == ""}
	if m.TLSCAFile != "" {
		pem, err := os.ReadFile(m.TLSCAFile)
		if err != nil {
			return nil, errdefs.Invalid("master.tlsCaFile", "cannot be read").Wrap(err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errdefs.Invalid("master.tlsCaFile", "%s has no certificate", m.TLSCAFile)
		}
	}
	return (&tls.Dialer{NetDialer: plain, Config: c}).DialContext, nil
}
