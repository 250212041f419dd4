// SPDX-License-Identifier: Apache-2.0

package kubeapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text"
)

// credential is the status of an ExecCredential. Certificate and key are in PEM.
type credential struct {
	Token, ClientCertificateData, ClientKeyData string
	// Zero: it is used until it is refused.
	ExpirationTimestamp time.Time
}

func loadCredential(ctx context.Context, user userConfig, cluster clusterConfig) (credential, error) {
	if user.Exec.Command != "" {
		return user.Exec.fetchCredential(ctx, cluster)
	}
	token, tokenErr := readDataOrFile("", user.TokenFile)
	cert, certErr := readDataOrFile(user.CertData, user.CertFile)
	key, keyErr := readDataOrFile(user.KeyData, user.KeyFile)
	return credential{strings.TrimSpace(cmp.Or(token, user.Token)), cert, key, time.Now().Add(time.Minute)}, cmp.Or(tokenErr, certErr, keyErr)
}

type execPlugin struct {
	APIVersion  string `yaml:"apiVersion"`
	Command     string
	Args        []string
	Env         []struct{ Name, Value string }
	InstallHint string `yaml:"installHint"`
}

func (p execPlugin) fetchCredential(ctx context.Context, cluster clusterConfig) (credential, error) {
	info, err := json.Marshal(Object{"apiVersion": p.APIVersion, "kind": "ExecCredential", "spec": Object{"interactive": false, "cluster": cluster}})
	if err != nil {
		return credential{}, err
	}
	cmd := exec.CommandContext(ctx, p.Command, p.Args...)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), "KUBERNETES_EXEC_INFO="+string(info)), time.Second
	for _, v := range p.Env {
		cmd.Env = append(cmd.Env, v.Name+"="+v.Value)
	}
	out, err := cmd.Output()
	if err != nil {
		detail := p.InstallHint
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			detail = string(exit.Stderr)
		}
		return credential{}, fmt.Errorf("exec plugin %s: %w %s", p.Command, err, oneLine(detail))
	}
	var answer struct{ Status credential }
	if err := json.Unmarshal(out, &answer); err != nil || answer.Status.Token+answer.Status.ClientKeyData == "" {
		return credential{}, fmt.Errorf("exec plugin %s has printed no ExecCredential", p.Command)
	}
	return answer.Status, nil
}

func oneLine(s string) string { return text.Clip(strings.Join(strings.Fields(s), " "), 1000) }

func newTransport(cluster clusterConfig, c credential) (*http.Transport, error) {
	config := &tls.Config{ServerName: cluster.ServerName, InsecureSkipVerify: cluster.Insecure}
	ca, err := readDataOrFile(cluster.CAData, cluster.CAFile)
	if err != nil {
		return nil, fmt.Errorf("certificate-authority: %w", err)
	}
	if ca != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(ca)) // without any, the handshake says so
	}
	if c.ClientCertificateData != "" {
		pair, err := tls.X509KeyPair([]byte(c.ClientCertificateData), []byte(c.ClientKeyData))
		if err != nil {
			return nil, fmt.Errorf("client-certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	t := &http.Transport{TLSClientConfig: config, Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute}
	if cluster.ProxyURL != "" {
		t.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(cluster.ProxyURL) }
	}
	return t, nil
}
