// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsKey is a response that has a key with its secret.
type awsKey interface {
	GetKey() *volleyv1.AwsKey
	GetSecret() string
}

// wantBatch calls an operation of AWS Batch. Like an SDK it tries again after a fault of the server.
func wantBatch(t *testing.T, c *http.Client, s *Server, key awsKey, operation, request string, status int, text string) {
	t.Helper()
	var got int
	var body []byte
	every(t, "an answer to "+operation, func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.HTTPURL()+"/v1/"+operation, strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		r.Close = true
		hash := sha256.Sum256([]byte(request))
		credentials := aws.Credentials{AccessKeyID: key.GetKey().GetId(), SecretAccessKey: key.GetSecret()}
		if err := v4.NewSigner().SignHTTP(t.Context(), credentials, r, hex.EncodeToString(hash[:]), "batch", "us-east-1", time.Now()); err != nil {
			t.Fatal(err)
		}
		response, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err = io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			t.Fatal(err)
		}
		got = response.StatusCode
		return got != http.StatusInternalServerError
	})
	if got != status || !strings.Contains(string(body), text) {
		t.Errorf("%s at %s: %d %s; want %d with %q", operation, s.HTTPURL(), got, body, status, text)
	}
}

// orFail returns a function that unwraps the result of a call.
func orFail[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

//test:system
func TestAwsKeysInACluster(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, func(c *Config) { c.HTTP = "127.0.0.1:0" })
	ctx, plain := limit(t), &http.Client{Transport: &http.Transport{}}
	created, personal := orFail[*volleyv1.CreateAwsKeyResponse](t), orFail[*volleyv1.GetPersonalAwsKeyResponse](t)
	g.people["submitter/ann"] = g.identity(g.ca, pki.Identity{Role: pki.Submitter, Name: "ann", Groups: []string{"vision"}})
	at := g.follower()
	annConn := g.at(at, pki.Submitter, "ann")
	ann, admin := client.New(annConn).Aws(), client.New(g.at(at, pki.Admin, "root"))
	everywhere := func(key awsKey, status int, text string) {
		t.Helper()
		for i := range three {
			wantBatch(t, plain, g.server(i), key, "describejobqueues", "{}", status, text)
		}
	}
	every(t, "format 7 is written", func() bool {
		_, err := ann.PersonalKey(ctx)
		return err == nil
	})
	own, service := personal(ann.PersonalKey(ctx)), created(admin.Aws().CreateKey(ctx, &volleyv1.AwsKey{User: "etl", Role: "operator"}))
	everywhere(service, 200, "default")
	if r, err := ann.Settings(ctx); err != nil || r.GetUrl() != g.server(at).HTTPURL() {
		t.Errorf("the URL is %q, want that of the coordinator that was called (%v)", r.GetUrl(), err)
	}

	// No more rights, and no longer life.
	certificate := orFail[*pki.Credential](t)(g.people["submitter/ann"].Current())
	weaker := created(ann.CreateKey(ctx, &volleyv1.AwsKey{Role: "viewer", ExpiresAt: time.Now().AddDate(1, 0, 0).UnixMilli()}))
	for _, k := range []awsKey{own, weaker} {
		if k.GetKey().GetExpiresAt() != certificate.Identity.NotAfter.UnixMilli() {
			t.Errorf("%v does not end with the certificate", k.GetKey())
		}
	}
	for _, k := range []*volleyv1.AwsKey{
		{Role: "operator"},
		{Role: "viewer", User: "bob"},
		{Role: "viewer", Groups: []string{"ops"}},
		{Role: "submitter", Groups: []string{"vision"}, Leads: []string{"vision"}},
	} {
		if _, err := ann.CreateKey(ctx, k); client.Kind(err) != client.Refused {
			t.Errorf("ann creates %v: %v", k, err)
		}
	}
	if keys, err := ann.Keys(ctx); err != nil || len(keys) != 2 || client.Kind(ann.RevokeKey(ctx, service.GetKey().GetId())) != client.NotFound {
		t.Errorf("ann manages %v, %v; want only her two keys", keys, err)
	}
	asService := credential.WithAwsKey(ctx, service.GetKey().GetId(), "")
	if _, err := volleyv1.NewJobServiceClient(annConn).ListJobs(asService, &volleyv1.ListJobsRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("ann names another key without its secret: %v", err)
	}
	if _, err := client.New(g.server(at).Conn()).Aws().PersonalKey(asService); client.Kind(err) != client.Refused {
		t.Errorf("a key makes a key: %v", err)
	}

	// The leader executes and audits a forwarded call as the key's.
	const definition = `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["true"]}}`
	const job = `{"jobName": "j", "jobQueue": "default", "jobDefinition": "d"}`
	wantBatch(t, plain, g.server(at), own, "registerjobdefinition", definition, 200, "d:1")
	wantBatch(t, plain, g.server(at), own, "submitjob", job, 200, "jobId")
	wantBatch(t, plain, g.server(at), weaker, "submitjob", job, 403, "viewer/ann may not call")
	if d, err := admin.Job(ctx, client.Ref{ID: "j"}); err != nil || d.GetJob().GetUser() != "ann" || d.GetJob().GetGroup() != "vision" {
		t.Errorf("the job is %v, %v", d, err)
	}
	var lines []audit.Entry
	for i := range three {
		lines = append(lines, g.recorded(i, "SubmitJob")...)
	}
	for _, want := range []audit.Entry{{Who: "submitter/ann", Serial: own.GetKey().GetId(), Code: "OK"}, {Who: "viewer/ann", Serial: weaker.GetKey().GetId(), Code: "PermissionDenied"}} {
		if !slices.ContainsFunc(lines, func(e audit.Entry) bool {
			return e.Who == want.Who && e.Serial == want.Serial && e.Code == want.Code && strings.HasPrefix(e.From, "127.0.0.1:")
		}) {
			t.Errorf("the audit logs have %+v, and not %+v", lines, want)
		}
	}
	if slices.ContainsFunc(lines, func(e audit.Entry) bool { return e.Who == "admin/local" && e.Code == "OK" }) {
		t.Errorf("a job is also recorded as the coordinator's own: %+v", lines)
	}

	wantBatch(t, plain, g.server(at), &volleyv1.CreateAwsKeyResponse{Key: service.GetKey(), Secret: own.GetSecret()}, "submitjob", job, 403, "InvalidSignature")
	recorded := false
	for e, err := range audit.Read(g.conf[at].Audit.Dir()) {
		recorded = recorded || err == nil && e.Method == "SigV4" && e.Serial == service.GetKey().GetId() && e.Refused()
	}
	if !recorded {
		t.Error("a wrong signature is not in the audit log")
	}

	// Revocation needs no waiting.
	if err := ann.RevokeKey(ctx, weaker.GetKey().GetId()); err != nil {
		t.Fatal(err)
	}
	everywhere(weaker, 403, "was revoked")
	everywhere(own, 200, "default")
	if _, err := admin.Revoke(ctx, &volleyv1.RevokeRequest{Role: "submitter", Name: "ann"}); err != nil {
		t.Fatal(err)
	}
	everywhere(own, 403, "was revoked")

	const taskSecret = "a-value-to-look-for"
	if _, err := admin.Aws().UpdateSettings(ctx, &volleyv1.AwsSettings{TaskSecrets: []*volleyv1.Secret{{Name: "S", Value: taskSecret}}}); err != nil {
		t.Fatal(err)
	}
	old := g.leader()
	g.kill(old)
	g.start(old) // it knows no key yet
	everywhere(service, 200, "default")
	everywhere(own, 403, "was revoked")
	for i := range three {
		g.kill(i)
		wantNoFileWith(t, g.conf[i].DataDir, own.GetSecret(), service.GetSecret(), taskSecret)
		wantNoFileWith(t, g.conf[i].Audit.Dir(), own.GetSecret(), service.GetSecret(), taskSecret)
	}
}

func wantNoFileWith(t *testing.T, dir string, secrets ...string) {
	t.Helper()
	if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if slices.ContainsFunc(secrets, func(s string) bool { return bytes.Contains(data, []byte(s)) }) {
			t.Errorf("%s has a secret", path)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func TestAwsEndpointWithTLSAndAKeyThatExpires(t *testing.T) {
	t.Parallel()
	lender := httptest.NewTLSServer(nil) // of a certificate for 127.0.0.1, and a client that trusts it
	defer lender.Close()
	dir := t.TempDir()
	c := Config{DataDir: dir, HTTP: "127.0.0.1:0", HTTPCert: filepath.Join(dir, "cert.pem"), HTTPKey: filepath.Join(dir, "key.pem")}
	if _, err := Open(limit(t), c); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without the files: %v", err)
	}
	private := orFail[[]byte](t)(x509.MarshalPKCS8PrivateKey(lender.TLS.Certificates[0].PrivateKey))
	for path, block := range map[string]*pem.Block{c.HTTPCert: {Type: "CERTIFICATE", Bytes: lender.Certificate().Raw}, c.HTTPKey: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := start(t, c)
	if !strings.HasPrefix(s.HTTPURL(), "https://127.0.0.1:") {
		t.Errorf("the URL is %s", s.HTTPURL())
	}
	keys := client.New(s.Conn()).Aws()
	wantBatch(t, lender.Client(), s, orFail[*volleyv1.GetPersonalAwsKeyResponse](t)(keys.PersonalKey(limit(t))), "describejobqueues", "{}", 200, "default")

	var brief *volleyv1.CreateAwsKeyResponse
	every(t, "a key is created before it expires", func() bool {
		brief, _ = keys.CreateKey(limit(t), &volleyv1.AwsKey{Role: "viewer", ExpiresAt: time.Now().UnixMilli() + 50})
		return brief != nil
	})
	every(t, "its time has come", func() bool { return time.Now().UnixMilli() >= brief.GetKey().GetExpiresAt() })
	wantBatch(t, lender.Client(), s, brief, "describejobqueues", "{}", 403, "expired on")
}
