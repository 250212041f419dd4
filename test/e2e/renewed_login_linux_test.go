// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/hoststest"
)

const (
	firstToken   = "token-of-the-morning"
	renewedToken = "token-of-noon"
	photoCount   = 6
	mapOfPhotos  = "name: label\nmap: {over: 's3://data/photos/*'}\nconcurrency: 1\n"
	// Each photo is a Parquet file with one row.
	photosToTable = mapOfPhotos + "run: cat {path} > $VOLLEY_PART\nresults: {to: 's3://data/table', writer: tasks}\n"
	rowsToTable   = mapOfPhotos + "run: test -s {path}\nresults: {to: 's3://data/table'}\n"
)

// expiringLogin is an S3 server that refuses firstToken from the fourth photo on, and a user's login for it.
type expiringLogin struct {
	t      *testing.T
	server *s3test.Server
	front  *httptest.Server
	file   string

	mu         sync.Mutex
	hasExpired bool
	// isRenewed says that the user logs in again at the moment of the expiry.
	isRenewed bool
}

func startExpiringLogin(t *testing.T, isRenewed bool) *expiringLogin {
	l := &expiringLogin{t: t, server: s3test.Start(t), file: filepath.Join(t.TempDir(), "credentials"), isRenewed: isRenewed}
	l.server.Bucket("data")
	for n := range photoCount {
		var content bytes.Buffer
		if err := parquet.Write(&content, []struct{ Label int }{{n}}); err != nil {
			t.Fatal(err)
		}
		photo := &s3.PutObjectInput{Bucket: aws.String("data"), Key: aws.String(fmt.Sprint("photos/", n)), Body: bytes.NewReader(content.Bytes())}
		if _, err := l.server.Client().PutObject(t.Context(), photo); err != nil {
			t.Fatal(err)
		}
	}
	l.logIn(firstToken)
	behind, _ := url.Parse(l.server.Endpoint())
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(behind)
		signWithoutToken(t, r.Out)
	}}
	l.front = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.isRefused(r) {
			http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(l.front.Close)
	return l
}

// signWithoutToken is for a server that knows no sessions.
func signWithoutToken(t *testing.T, r *http.Request) {
	if r.Header.Get("Authorization") == "" {
		return
	}
	r.Header.Del("X-Amz-Security-Token")
	key := aws.Credentials{AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	if err := signer.SignHTTP(r.Context(), key, r, r.Header.Get("X-Amz-Content-Sha256"), "s3", "us-east-1", time.Now()); err != nil {
		t.Error(err)
	}
}

func (l *expiringLogin) logIn(token string) {
	text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\naws_session_token = %s\n", s3test.AccessKey, s3test.SecretKey, token)
	if err := os.WriteFile(l.file, []byte(text), 0o600); err != nil {
		l.t.Error(err)
	}
}

func (l *expiringLogin) isRefused(r *http.Request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.URL.Path == "/data/photos/3" && !l.hasExpired {
		l.hasExpired = true
		if l.isRenewed {
			l.logIn(renewedToken)
		}
	}
	return l.hasExpired && r.Header.Get("X-Amz-Security-Token") == firstToken
}

// envWithoutLogin is for the machines of a cluster.
func (l *expiringLogin) envWithoutLogin() []string {
	return append(l.server.Env(), "AWS_ENDPOINT_URL_S3="+l.front.URL, "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=")
}

func (l *expiringLogin) env() []string {
	return append(l.envWithoutLogin(), "AWS_SHARED_CREDENTIALS_FILE="+l.file)
}

// checkTable also wants no token in any file of the user's folder, which has the journal and the logs.
func (l *expiringLogin) checkTable(u hostsUser) {
	l.t.Helper()
	u.vars = l.server.Env()
	u.addr = ""
	u.write("read.yaml", "name: read\nrun: 'true'\nmap: {over: 's3://data/table'}\n")
	u.wantOutput(fmt.Sprint(photoCount, " records"), "run", "read.yaml", "--dry-run")
	_ = filepath.WalkDir(u.dir, func(path string, entry fs.DirEntry, _ error) error {
		if entry == nil || !entry.Type().IsRegular() {
			return nil
		}
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(renewedToken)) {
			l.t.Errorf("%s has the renewed token", path)
		}
		return nil
	})
}

func (l *expiringLogin) startCoordinator() hostsUser {
	u := hostsUser{cluster: newCluster(l.t)}
	u.vars = l.envWithoutLogin()
	u.startCoordinator()
	u.client(l.t.Context())
	return u
}

func TestLocalRunTakesRenewedLogin(t *testing.T) {
	t.Parallel()
	for name, job := range map[string]string{"tasks write": photosToTable, "volley writes": rowsToTable} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startExpiringLogin(t, true)
			u := newHostsUser(t, "local", l.env())
			u.addr = ""
			u.mustRun("run", u.write("job.yaml", job))
			l.checkTable(u)
		})
	}
}

func TestClusterTakesRenewedLogin(t *testing.T) {
	t.Parallel()
	step := "  label:\n    " + strings.ReplaceAll(strings.TrimPrefix(photosToTable, "name: label\n"), "\n", "\n    ")
	for name, job := range map[string]string{"job": photosToTable, "flow": "name: label\nsteps:\n" + step} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startExpiringLogin(t, true)
			u := l.startCoordinator()
			u.startWorker("w")
			u.vars = l.env()
			u.mustRun("submit", u.write("job.yaml", job))
			u.mustRun("wait", "label")
			l.checkTable(u)
		})
	}
}

func TestHostsTakeRenewedLogin(t *testing.T) {
	t.Parallel()
	l := startExpiringLogin(t, true)
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	host.SharePort(l.front.Listener.Addr().(*net.TCPAddr).Port)
	u := newHostsUser(t, "ssh", append(l.env(), lab.Env...))
	u.addr = ""
	u.mustRun("run", u.write("job.yaml", photosToTable), "--on", "ssh:gpu1"+u.workerFlags)
	awaitEndOfWorkers(t, host)
	l.checkTable(u)
}

// TestJobUsesRoleOfWorker: nobody renews the submitter's login.
func TestJobUsesRoleOfWorker(t *testing.T) {
	t.Parallel()
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		if !strings.HasSuffix(r.URL.Path, "/security-credentials/lab") {
			fmt.Fprint(w, "lab")
			return
		}
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": %q, "Token": %q, "Expiration": "2099-01-01T00:00:00Z"}`,
			s3test.AccessKey, s3test.SecretKey, renewedToken)
	}))
	t.Cleanup(metadata.Close)
	l := startExpiringLogin(t, false)
	u := l.startCoordinator()
	u.vars = append(u.vars, "AWS_EC2_METADATA_DISABLED=false", "AWS_EC2_METADATA_SERVICE_ENDPOINT="+metadata.URL)
	u.startWorker("w")
	u.vars = l.env()
	u.mustRun("run", u.write("job.yaml", photosToTable+"credentials: worker\n"))
	l.checkTable(u)
}
