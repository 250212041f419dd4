// SPDX-License-Identifier: Apache-2.0

package kubeapi

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCredentials(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer expired" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprintf(w, `"%s %d %s"`, r.URL.Path, len(r.TLS.PeerCertificates), r.Header.Get("Authorization"))
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	server.StartTLS()
	defer server.Close()
	dir := t.TempDir()
	writeFile := func(name, content string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	wantAnswer := func(c *Client, want string) {
		t.Helper()
		var answer string
		if err := c.Do(t.Context(), http.MethodGet, "pods", nil, &answer); !strings.Contains(fmt.Sprint(answer, err), want) {
			t.Errorf("got %q, %v; want %q", answer, err, want)
		}
	}
	key, _ := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	keyData := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	writeFile("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	writeFile("plugin", "#!/bin/sh\n"+`echo "{\"status\": {\"token\": \"$1$WHO\"}}"`)
	second := writeFile("second", `{current-context: other, users: [{name: u, user: {token: shadowed}}],
contexts: [{name: lab, context: {cluster: c, user: u, namespace: ml}}],
clusters: [{name: c, cluster: {certificate-authority: ca.crt, server: "`+server.URL+`"}}]}`)
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	t.Setenv("KUBECONFIG", dir+"/missing:"+dir+"/first::"+second)
	for user, want := range map[string]string{
		"token: abc": "/ml/pods 0 Bearer abc",
		"client-certificate: ca.crt, client-key-data: " + keyData:             "/ml/pods 1 ",
		"exec: {command: ./plugin, args: [a], env: [{name: WHO, value: nn}]}": "Bearer ann",
		"exec: {command: ./missing, installHint: install it}":                 "install it",
		"exec: {command: echo}":       "no ExecCredential",
		"auth-provider: {name: oidc}": "not supported",
		"token: [":                    "first: line 2: a value or a closing bracket is missing",
	} {
		writeFile("first", "\ufeffcurrent-context: lab\r\nusers: [{name: u, user: {"+user+"}}]\r\n")
		wantAnswer(New("", "", ""), want)
	}
	wantAnswer(New(second, "lab", "mine"), "/mine/pods 0 Bearer shadowed")
	wantAnswer(New(second, "", ""), `no context "other"`)
	wantAnswer(New(dir+"/missing", "", ""), "no such file")

	t.Setenv("KUBECONFIG", dir+"/missing")
	inPod := &Client{accountDir: dir}
	writeFile("namespace", "own")
	writeFile("token", "expired")
	wantAnswer(inPod, "401")
	writeFile("token", "rotated\n")
	wantAnswer(inPod, "/own/pods 0 Bearer rotated")
}
