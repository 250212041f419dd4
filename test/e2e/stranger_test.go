// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/hostile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// protoRaft is what journals call their protocol.
const protoRaft = "volley-raft/1"

// strangers are those who should not get in, at a cluster of three coordinators
// and a worker, each a process.
type strangers struct {
	*gossips
	ca *pki.CA
}

func newStrangers(t *testing.T) *strangers {
	t.Helper()
	c := &strangers{gossips: newGossips(t, 3)}
	c.until("three voters", func() bool {
		r, err := c.admin.Coordinators(c.ctx)
		return err == nil && len(r.GetCoordinators()) == 3 && !slices.ContainsFunc(r.GetCoordinators(), func(m *volleyv1.Coordinator) bool { return !m.GetVoter() })
	})
	c.worker("w1")
	c.well("w1")
	var err error
	if c.ca, err = pki.LoadCA(filepath.Join(c.data("c1"), "identity")); err != nil {
		t.Fatal(err)
	}
	return c
}

// ports returns the addresses, by name, of a follower and if asked for of the leader. With -full
// they are those of all coordinators.
func (c *strangers) ports(withLeader bool) map[string]string {
	c.t.Helper()
	if *full {
		return c.listens
	}
	var leader, follower string
	c.until("a leader", func() bool {
		r, err := c.admin.Coordinators(c.ctx)
		for _, m := range r.GetCoordinators() {
			if m.GetLeader() {
				leader = m.GetId()
			} else {
				follower = m.GetId()
			}
		}
		return err == nil && leader != "" && leader != follower
	})
	ports := map[string]string{follower: c.listens[follower]}
	if withLeader {
		ports[leader] = c.listens[leader]
	}
	return ports
}

// issue makes an identity by an authority, valid for ttl from a moment on.
func issue(t *testing.T, ca *pki.CA, id pki.Identity, ttl time.Duration) *pki.Dir {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "identity")
	_, err := ca.Issue(dir, id, ttl)
	if err != nil {
		t.Fatal(err)
	}
	d, err := pki.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// shows is a configuration that shows a certificate whatever the server is.
func shows(c tls.Certificate, protos ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protos, InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c, nil },
	}
}

func certificate(t *testing.T, d *pki.Dir) tls.Certificate {
	t.Helper()
	c, err := d.Current()
	if err != nil {
		t.Fatal(err)
	}
	return c.Certificate
}

// callers are all who are refused whatever they call, with the code of it.
func (c *strangers) callers(proto string) map[string]struct {
	conf *tls.Config
	code codes.Code
} {
	c.t.Helper()
	t := c.t
	another := func(cluster string) *pki.CA {
		ca, err := pki.CreateCA(filepath.Join(t.TempDir(), "ca"), cluster)
		if err != nil {
			t.Fatal(err)
		}
		return ca
	}
	admin := pki.Identity{Role: pki.Admin, Name: "mallory"}
	ended := admin
	ended.Issued = time.Now().Add(-3 * time.Hour)
	self := another(c.ca.Cluster())
	signed := certificate(t, issue(t, self, admin, 0))
	revoked := issue(t, c.ca, admin, 0)
	if _, err := c.admin.Revoke(c.ctx, &volleyv1.RevokeRequest{Role: "admin", Name: "mallory"}); err != nil {
		t.Fatal(err)
	}
	// Those that do not lead hear of it a moment later.
	for name, addr := range c.listens {
		conn := c.conn(addr, pki.ClientTLS(revoked, "h2"))
		c.until("refusal of a revoked certificate at "+name, func() bool {
			_, err := volleyv1.NewCoordinatorServiceClient(conn).GetCoordinator(c.ctx, &volleyv1.GetCoordinatorRequest{})
			return status.Code(err) == codes.Unauthenticated
		})
		_ = conn.Close()
	}
	return map[string]struct {
		conf *tls.Config
		code codes.Code
	}{
		"nobody": {pki.PinnedTLS(c.ca.Fingerprint(), proto), codes.Unauthenticated},
		"of an authority that says it is this one": {shows(signed, proto), codes.Unavailable},
		"of another cluster":                       {shows(certificate(t, issue(t, another(pki.NewClusterID()), admin, 0)), proto), codes.Unavailable},
		"ended":                                    {shows(certificate(t, issue(t, c.ca, ended, time.Hour)), proto), codes.Unavailable},
		"revoked":                                  {shows(certificate(t, revoked), proto), codes.Unauthenticated},
	}
}

// knows is all that a caller could have changed.
func (c *strangers) knows() string {
	c.t.Helper()
	var out strings.Builder
	add := func(v any, err error) {
		c.t.Helper()
		if err != nil {
			c.t.Fatal(err)
		}
		fmt.Fprintln(&out, v)
	}
	for j, err := range c.admin.List(c.ctx, &volleyv1.ListJobsRequest{}) {
		add(j, err)
	}
	tokens, err := c.admin.Tokens(c.ctx)
	add(tokens, err)
	ids, err := c.admin.Identities(c.ctx, &volleyv1.ListIdentitiesRequest{All: true})
	// Coordinators tell their own, in their time.
	ids = slices.DeleteFunc(ids, func(i *volleyv1.Identity) bool { return i.GetRole() == string(pki.Coordinator) })
	add(ids, err)
	nodes, err := c.admin.Nodes(c.ctx)
	for _, n := range nodes {
		add(n.GetId()+n.GetName()+n.GetState().String(), err)
	}
	r, err := c.admin.Coordinators(c.ctx)
	for _, m := range r.GetCoordinators() {
		add(m.GetId()+m.GetAddr()+fmt.Sprint(m.GetVoter()), err)
	}
	return out.String()
}

func (c *strangers) conn(addr string, conf *tls.Config) *grpc.ClientConn {
	c.t.Helper()
	creds := credentials.NewTLS(conf)
	if conf == nil {
		creds = insecure.NewCredentials()
	}
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy(), grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(1<<30)))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// TestStrangers is all that somebody can try who reaches the ports of a cluster
// and has no token: every call of every service, other protocols, noise. What is
// called is read from the descriptors; nobody keeps a list.
func TestStrangers(t *testing.T) {
	t.Parallel()
	c := newStrangers(t)
	t.Run("calls", c.calls)
	t.Run("roles", c.roles)
	t.Run("protocols", c.protocols)
	t.Run("bytes", c.bytes)
	t.Run("gossip", c.gossip)
	c.well("w1")
}

func (c *strangers) calls(t *testing.T) {
	callers := c.callers("h2")
	methods := hostile.Methods()
	if len(methods) < 30 {
		t.Fatalf("%d methods are linked", len(methods))
	}
	// What many servers offer to everybody.
	others := []string{
		"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
		"/grpc.health.v1.Health/Check", "/grpc.channelz.v1.Channelz/GetServers", "/x", "", "/",
	}
	known := c.knows()
	refused := 0
	for name, addr := range c.ports(true) {
		for who, caller := range callers {
			conn := c.conn(addr, caller.conf)
			check := func(path string, err error) {
				t.Helper()
				// UNAVAILABLE: the handshake has failed. By then the client has sent
				// its first frames, so it may see a connection that is cut.
				if status.Code(err) != caller.code {
					t.Errorf("%s at %s, %s: %v, want %s", path, name, who, err, caller.code)
				}
				refused++
			}
			for _, m := range methods {
				check(m.Path, hostile.Call(c.ctx, conn, m, nil, nil))
			}
			for _, path := range others {
				m := methods[0]
				m.Path = path
				if err := hostile.Call(c.ctx, conn, m, nil); path != "" && path != "/x" && path != "/" {
					check(path, err)
				} else if err == nil {
					t.Errorf("%q at %s, %s: served", path, name, who)
				}
			}
			_ = conn.Close()
		}
		// Without TLS nothing is heard at all.
		conn := c.conn(addr, nil)
		for _, m := range methods {
			if err := hostile.Call(c.ctx, conn, m, nil, nil); status.Code(err) != codes.Unavailable {
				t.Errorf("%s at %s without TLS: %v", m.Path, name, err)
			}
		}
		// Not even those who may much are told what is there.
		conn = c.conn(addr, pki.ClientTLS(issue(t, c.ca, pki.Identity{Role: pki.Admin, Name: "ann"}, 0), "h2"))
		for _, path := range others {
			m := methods[0]
			m.Path = path
			if err := hostile.Call(c.ctx, conn, m, nil); status.Code(err) != codes.Unimplemented {
				t.Errorf("%q at %s, as an admin: %v", path, name, err)
			}
		}
	}
	if now := c.knows(); now != known {
		t.Errorf("what the cluster knows has changed from\n%s\nto\n%s", known, now)
	}
	t.Logf("%d calls of %d methods were refused", refused, len(methods))
}

// roles holds the running servers against the table of who may call what.
func (c *strangers) roles(t *testing.T) {
	b, err := os.ReadFile("../../coordinator/auth/testdata/matrix.txt")
	if err != nil {
		t.Fatal(err)
	}
	may := map[string][]string{}
	for line := range strings.Lines(string(b)) {
		if name, roles, ok := strings.Cut(strings.TrimSpace(line), ": "); ok && !strings.HasPrefix(line, "#") {
			may["/volley.v1."+name] = strings.Fields(roles)
		}
	}
	known := c.knows()
	denied := 0
	for name, addr := range c.ports(true) {
		for _, role := range pki.Roles() {
			conn := c.conn(addr, pki.ClientTLS(issue(t, c.ca, pki.Identity{Role: role, Name: "some-" + string(role)}, 0), "h2"))
			for _, m := range hostile.Methods() {
				if may[m.Path] == nil {
					t.Errorf("%s is not in the table", m.Path)
				}
				want := codes.PermissionDenied
				switch {
				case strings.HasPrefix(m.Path, "/"+volleyv1.PeerService_ServiceDesc.ServiceName+"/"),
					strings.HasPrefix(m.Path, "/"+volleyv1.PeerImageService_ServiceDesc.ServiceName+"/"):
					want = codes.Unimplemented // workers serve it, to each other
				case slices.Contains(may[m.Path], string(role)):
					continue
				}
				denied++
				if err := hostile.Call(c.ctx, conn, m, nil, nil); status.Code(err) != want {
					t.Errorf("%s at %s as %s: %v", m.Path, name, role, err)
				}
			}
			_ = conn.Close()
		}
	}
	if now := c.knows(); now != known {
		t.Errorf("what the cluster knows has changed from\n%s\nto\n%s", known, now)
	}
	t.Logf("%d calls were denied", denied)
}

// protocols: the port speaks the API and, with coordinators, that of journals.
func (c *strangers) protocols(t *testing.T) {
	paths := []string{"/", "/metrics", "/healthz", "/readyz", "/debug/pprof/", "/debug/vars", "/api/v1/jobs", "/ui", "/.well-known/security.txt", "/v1/gossip"}
	for _, m := range hostile.Methods() {
		paths = append(paths, m.Path)
	}
	for name, addr := range c.ports(false) {
		for proto, answers := range map[string]bool{"h2": true, protoRaft: false, "http/1.1": false, "h2c": false, "": false} {
			for who, caller := range c.callers(proto) {
				if proto == "" {
					caller.conf.NextProtos = nil
				}
				answer, err := hostile.Send(c.ctx, addr, caller.conf, hostile.Stream{Bytes: []byte("GET / HTTP/1.1\r\nHost: volley\r\n\r\n")})
				if err != nil || !answers && len(answer) > 0 {
					t.Errorf("%q at %s, %s: answered %q, %v", proto, name, who, answer, err)
				}
			}
		}
		// Journals are let in by role, not by authority alone.
		for _, role := range pki.Roles() {
			if role == pki.Coordinator {
				continue
			}
			conf := pki.ClientTLS(issue(t, c.ca, pki.Identity{Role: role, Name: "x"}, 0), protoRaft)
			if answer, err := hostile.Send(c.ctx, addr, conf, hostile.Stream{Bytes: []byte("volleyJ\x01")}); err != nil || len(answer) > 0 {
				t.Errorf("a journal of %s at %s: answered %q, %v", role, name, answer, err)
			}
		}
		for _, two := range []bool{true, false} {
			var protos http.Protocols
			protos.SetHTTP1(!two)
			protos.SetHTTP2(two)
			h := &http.Client{Transport: &http.Transport{TLSClientConfig: pki.PinnedTLS(c.ca.Fingerprint()), Protocols: &protos}}
			for _, path := range paths {
				for _, method := range []string{http.MethodGet, http.MethodPost} {
					for _, kind := range []string{"", "application/grpc-web+proto"} {
						for _, scheme := range []string{"https", "http"} {
							req, err := http.NewRequestWithContext(c.ctx, method, scheme+"://"+addr+path, http.NoBody)
							if err != nil {
								t.Fatal(err)
							}
							req.Header.Set("Content-Type", kind)
							r, err := h.Do(req)
							if err != nil {
								continue // not spoken with
							}
							body, _ := io.ReadAll(io.LimitReader(r.Body, 1<<20))
							_ = r.Body.Close()
							if r.StatusCode < 400 || len(body) > 0 {
								t.Errorf("%s %s://%s%s (%s): %s %q", method, scheme, name, path, kind, r.Status, body)
							}
						}
					}
				}
			}
			h.CloseIdleConnections()
		}
	}
}
