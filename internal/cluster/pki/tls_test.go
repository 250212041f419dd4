// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// handshake connects two configurations and gives both ends' outcome. TLS 1.3
// clients hear of a refused certificate when they first read.
func handshake(t *testing.T, server, client *tls.Config) (state tls.ConnectionState, serverErr, clientErr error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	done := make(chan error, 1)
	s := tls.Server(a, server)
	go func() {
		err := s.HandshakeContext(ctx)
		if err == nil {
			_, err = s.Write([]byte("x"))
		}
		done <- err
	}()
	c := tls.Client(b, client)
	clientErr = c.HandshakeContext(ctx)
	if clientErr == nil {
		_, clientErr = c.Read(make([]byte, 1))
	}
	_ = b.Close()
	serverErr = <-done
	return s.ConnectionState(), serverErr, clientErr
}

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	server := issue(t, ca, Identity{Role: Coordinator, Name: "c1"}, 0)
	client := issue(t, ca, Identity{Role: Admin, Name: "ann"}, 0)
	state, serr, cerr := handshake(t, ServerTLS(server, "h2"), ClientTLS(client, "h2"))
	if serr != nil || cerr != nil {
		t.Fatal(serr, cerr)
	}
	if id, err := FromState(state); err != nil || id.String() != "admin/ann" || id.Cluster != "abc" {
		t.Errorf("the server sees %s: %v", id, err)
	}
	if state.Version != tls.VersionTLS13 || state.NegotiatedProtocol != "h2" {
		t.Errorf("version %x, protocol %q", state.Version, state.NegotiatedProtocol)
	}

	// Without a certificate: nobody, and let through to be refused per call.
	state, serr, cerr = handshake(t, ServerTLS(server, "h2"), PinnedTLS(ca.Fingerprint(), "h2"))
	if serr != nil || cerr != nil {
		t.Fatal(serr, cerr)
	}
	if id, err := FromState(state); !errors.Is(err, ErrNoCertificate) {
		t.Errorf("a caller without a certificate is %s: %v", id, err)
	}
}

func TestOldTLSIsRefused(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	server := issue(t, ca, Identity{Role: Coordinator, Name: "c1"}, 0)
	_, serr, _ := handshake(t, ServerTLS(server), &tls.Config{MaxVersion: tls.VersionTLS12, InsecureSkipVerify: true})
	if serr == nil {
		t.Error("TLS 1.2 was spoken")
	}
}

// Whatever server is not a coordinator of the cluster, nobody stays connected
// to it.
func TestWrongServers(t *testing.T) {
	t.Parallel()
	ca, other := newCA(t, "abc"), newCA(t, "abc")
	client := issue(t, ca, Identity{Role: Worker, Name: "w"}, 0)
	admin := issue(t, ca, Identity{Role: Admin, Name: "ann"}, 0)
	past := time.Now().Add(-48 * time.Hour)
	expired := issue(t, ca, Identity{Role: Coordinator, Name: "c1", Issued: past}, time.Hour)
	for _, tt := range []struct {
		name   string
		server *Dir
		ours   bool
	}{
		{"another cluster", issue(t, other, Identity{Role: Coordinator, Name: "c1"}, 0), false},
		{"an admin of ours", admin, false},
		{"a worker of ours", client, false},
		{"expired", expired, true},
	} {
		for name, config := range map[string]*tls.Config{"identity": ClientTLS(client), "pin": PinnedTLS(ca.Fingerprint())} {
			t.Run(tt.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				_, _, err := handshake(t, ServerTLS(tt.server), config)
				if err == nil || errors.Is(err, ErrWrongCluster) == tt.ours {
					t.Errorf("the client says: %v", err)
				}
				if tt.ours && !strings.Contains(err.Error(), "clocks") {
					t.Errorf("expired: %v", err)
				}
			})
		}
	}
}

// Somebody in between who shows the right authority and a leaf of their own.
func TestPinWantsASignature(t *testing.T) {
	t.Parallel()
	ca, other := newCA(t, "abc"), newCA(t, "abc")
	d := issue(t, other, Identity{Role: Coordinator, Name: "c1"}, 0)
	c, err := d.Current()
	if err != nil {
		t.Fatal(err)
	}
	forged := c.Certificate
	forged.Certificate = [][]byte{forged.Certificate[0], ca.cert.Raw}
	_, _, err = handshake(t, &tls.Config{Certificates: []tls.Certificate{forged}}, PinnedTLS(ca.Fingerprint()))
	if !errors.Is(err, ErrWrongCluster) {
		t.Errorf("the client says: %v", err)
	}
}

func TestWrongClients(t *testing.T) {
	t.Parallel()
	ca, other := newCA(t, "abc"), newCA(t, "abc")
	server := issue(t, ca, Identity{Role: Coordinator, Name: "c1"}, 0)
	past := time.Now().Add(-48 * time.Hour)
	for name, d := range map[string]*Dir{
		"another cluster": issue(t, other, Identity{Role: Admin, Name: "ann"}, 0),
		"expired":         issue(t, ca, Identity{Role: Admin, Name: "ann", Issued: past}, time.Hour),
	} {
		config := ClientTLS(d)
		config.VerifyConnection = nil // a client that asks no questions
		if _, err, _ := handshake(t, ServerTLS(server), config); err == nil {
			t.Errorf("%s: the server let it in", name)
		}
	}
	// The authority's own certificate names nobody.
	config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{{Certificate: [][]byte{ca.cert.Raw}, PrivateKey: ca.key}}}
	if _, err, _ := handshake(t, ServerTLS(server), config); err == nil {
		t.Error("the authority itself was let in as a caller")
	}
}

// A renewed certificate is used by the next connection, without a restart.
func TestServerUsesTheNewCertificate(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	server := issue(t, ca, Identity{Role: Coordinator, Name: "c1"}, 0)
	config := ServerTLS(server)
	serial := func() string {
		t.Helper()
		var got string
		client := PinnedTLS(ca.Fingerprint())
		verify := client.VerifyConnection
		client.VerifyConnection = func(cs tls.ConnectionState) error {
			got = FormatSerial(cs.PeerCertificates[0].SerialNumber)
			return verify(cs)
		}
		if _, _, err := handshake(t, config, client); err != nil {
			t.Fatal(err)
		}
		return got
	}
	before := serial()
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.sign(key.Public(), Identity{Role: Coordinator, Name: "c1"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Replace(key, []*x509.Certificate{cert}, []*x509.Certificate{ca.cert}); err != nil {
		t.Fatal(err)
	}
	if after := serial(); after == before || after != FormatSerial(cert.SerialNumber) {
		t.Errorf("serial %s after %s, want %s", after, before, FormatSerial(cert.SerialNumber))
	}
}

// fakeClock is moved by its timers: the one that waits goes ahead.
type fakeClock struct {
	now   time.Time
	waits []time.Duration
	stop  func()
	most  int
}

func (c *fakeClock) Now() time.Time { return c.now }

func (c *fakeClock) After(d time.Duration) <-chan time.Time {
	c.waits = append(c.waits, d)
	if len(c.waits) > c.most {
		c.stop()
		return nil
	}
	c.now = c.now.Add(d)
	ch := make(chan time.Time, 1)
	ch <- c.now
	return ch
}

func TestRenewer(t *testing.T) {
	t.Parallel()
	ca := newCA(t, "abc")
	dir := filepath.Join(t.TempDir(), "tls")
	start := time.Now().Truncate(time.Second)
	first, err := ca.Issue(dir, Identity{Role: Worker, Name: "w"}, 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	clock := &fakeClock{now: start, stop: cancel, most: 400}
	ca.now = clock.Now
	d, err := OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	d.now = clock.Now
	var asked []time.Duration
	failures := 3
	r := &Renewer{Dir: d, Clock: clock, Sign: func(_ context.Context, csr []byte) (chain, roots []*x509.Certificate, err error) {
		asked = append(asked, clock.now.Sub(start))
		if len(asked) <= failures {
			return nil, nil, errors.New("nobody answers")
		}
		cert, err := ca.Sign(csr, Identity{Role: Worker, Name: "w"}, 24*time.Hour)
		if err != nil {
			return nil, nil, err
		}
		return []*x509.Certificate{cert}, []*x509.Certificate{ca.cert}, nil
	}}
	if err := r.Run(ctx); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	// 400 waits of ten minutes are nearly three days: three renewals, the first
	// of which took four tries.
	if len(asked) < failures+3 {
		t.Fatalf("asked %d times: %v", len(asked), asked)
	}
	if lo, hi := 13*time.Hour, 16*time.Hour+maxSleep; asked[0] < lo || asked[0] > hi {
		t.Errorf("asked first after %v, want %v to %v", asked[0], lo, hi)
	}
	if took := asked[failures] - asked[0]; took > time.Minute {
		t.Errorf("three failures took %v", took)
	}
	if gap := asked[failures+1] - asked[failures]; gap < 13*time.Hour {
		t.Errorf("asked again %v after a renewal", gap)
	}
	for _, wait := range clock.waits {
		if wait > maxSleep {
			t.Fatalf("a wait of %v: a suspended machine would sleep through the end", wait)
		}
	}
	c, err := d.Current()
	if err != nil || c.Identity.Serial == first.Serial {
		t.Errorf("the certificate is the first one: %v", err)
	}
}

func TestRenewAtSpreads(t *testing.T) {
	t.Parallel()
	id := Identity{Issued: time.Unix(0, 0), NotAfter: time.Unix(30*3600, 0)}
	if got := RenewAt(id, 0).Unix(); got != 20*3600 {
		t.Errorf("at %d s, want two thirds", got)
	}
	if got := RenewAt(id, 0.5).Unix(); got != 20*3600-3600*3/2 {
		t.Errorf("at %d s with a spread", got)
	}
}
