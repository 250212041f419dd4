// SPDX-License-Identifier: Apache-2.0

package taskproxy

import (
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
)

type mapEnv map[string]string

func (e mapEnv) Set(name, value string) { e[name] = value }

func (e mapEnv) Lookup(name string) (string, bool) {
	value, ok := e[name]
	return value, ok
}

func pemOf(kind, content string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: []byte(content)}))
}

func TestBundlesAreFormerRootsAndAuthority(t *testing.T) {
	t.Parallel()
	system := pemOf("CERTIFICATE", "system")
	private := pemOf("CERTIFICATE", "private")
	inDir := pemOf("CERTIFICATE", "in a directory")
	node := t.TempDir()
	if err := os.CopyFS(node, fstest.MapFS{
		"etc/ssl/cert.pem": {Data: []byte(system)},
		"own.pem":          {Data: []byte("\uFEFF" + strings.ReplaceAll(private, "\n", "\r\n") + pemOf("PRIVATE KEY", "secret"))},
		"roots/1234.0":     {Data: []byte(inDir)},
	}); err != nil {
		t.Fatal(err)
	}
	work := t.TempDir()
	connect := func(j *Job, env mapEnv) (authority string) {
		task := &Task{Env: env, Open: func(path string) (*os.File, error) { return os.Open(filepath.Join(node, path)) }}
		if _, err := j.Connect(limit.NewProxy(slog.New(slog.DiscardHandler), nil), work, task, func(in *limit.Interception) (string, error) {
			authority = string(in.Authority.CertificatePEM())
			return "http://proxy", nil
		}); err != nil {
			t.Fatal(err)
		}
		return authority
	}
	hosts := []*volleyv1.ProxiedHost{{Host: "a.test", Limit: "a"}}
	job := NewJob("1", hosts)
	env := mapEnv{"REQUESTS_CA_BUNDLE": "own.pem", "PIP_CERT": "missing.pem", "SSL_CERT_DIR": "roots", wgetVariable: "own.pem"}
	authority := connect(job, env)
	if connect(job, mapEnv{}) != authority || connect(NewJob("2", hosts), mapEnv{}) == authority {
		t.Error("want one authority for each job")
	}
	if env[wgetVariable] != "own.pem" {
		t.Errorf("a whole file of the task's choice was copied to %s", env[wgetVariable])
	}
	RemoveLeftovers(work, []string{"1"})
	for name, former := range map[string]string{"REQUESTS_CA_BUNDLE": private, "PIP_CERT": "", "SSL_CERT_FILE": system + private + inDir} {
		if got, err := os.ReadFile(env[name]); string(got) != former+authority {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
	job.Close()
	if left, _ := os.ReadDir(work); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestDirectHosts(t *testing.T) {
	t.Parallel()
	const loopback = "localhost 127.0.0.1 ::1"
	for _, tt := range []struct{ own, pattern, want string }{
		{"", "api.a.test", loopback},
		{"b.test, .a.test,*.A.test,api.a.test:443,i.a.test,https://a.test,*", "api.a.test", "b.test " + loopback},
		{"10.0.0.0/8,192.168.0.0/16", "10.1.2.3:8000", "192.168.0.0/16 " + loopback},
		{"localhost,[::1]", "127.0.0.1:8000", ""},
		{"*,pypi.test", "*", "pypi.test"},
	} {
		got := slices.DeleteFunc(directHosts(tt.own, []string{tt.pattern}), func(host string) bool { return slices.Contains(metadataHosts, host) })
		if strings.Join(got, " ") != tt.want {
			t.Errorf("no_proxy=%s with %s: got %q, want %s", tt.own, tt.pattern, got, tt.want)
		}
	}
}
