// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"context"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FuzzHandedOn is what a coordinator says of whose call it hands on: any bytes in
// a header. Of others it is refused whatever it is; of a coordinator it is nobody,
// or an identity as a certificate could name it.
func FuzzHandedOn(f *testing.F) {
	for _, w := range []*volleyv1.Forwarded{
		{},
		{Role: "admin", Name: "root", Local: true},
		{Role: "worker", Name: "w", Pool: "p", Serial: "00", IssuedAt: 1, ExpiresAt: 2},
		{Role: "viewer", Name: "a", Pool: "p"},
		{Role: "owner", Name: "x"},
		{Role: "admin", Name: "../x"},
	} {
		b, err := proto.Marshal(w)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, uint8(len(b)))
	}
	f.Fuzz(func(t *testing.T, b []byte, which uint8) {
		roles := append(pki.Roles(), "")
		c := Caller{Identity: pki.Identity{Cluster: "test", Role: roles[int(which)%len(roles)], Name: "x"}, From: "10.0.0.1:1"}
		got, err := forwardedCaller(c, []string{string(b)})
		switch {
		case c.Role != pki.Coordinator:
			if status.Code(err) != codes.PermissionDenied {
				t.Fatalf("%s speaks for others: %v", c.Role, err)
			}
		case err != nil:
			if status.Code(err) != codes.InvalidArgument {
				t.Fatal(err)
			}
		case got.via.Role != pki.Coordinator || got.Via != "x":
			t.Fatalf("nobody knows who says so: %+v", got)
		case got.Role == "":
			if !reflect.DeepEqual(got.Identity, pki.Identity{}) {
				t.Fatalf("nobody is %+v", got.Identity)
			}
		case got.Cluster != "test" || got.Check() != nil:
			t.Fatalf("taken for %+v", got.Identity)
		}
	})
}

// FuzzJoin is the one call of those who are nobody. Whatever they send: without the
// secret nothing happens, and with it there is one certificate, which says what
// the token says.
func FuzzJoin(f *testing.F) {
	ca, err := pki.CreateCA(filepath.Join(f.TempDir(), "ca"), "test-cluster")
	if err != nil {
		f.Fatal(err)
	}
	token := pki.NewToken(ca.Fingerprint())
	csr := newCSR(f)
	f.Add(token.ID, token.Secret, csr, "w1", "worker")
	f.Add(token.ID, token.Secret, csr[:len(csr)-1], "w1", "worker")
	f.Add(token.ID, token.Secret, csr, "../w1", "")
	f.Add(token.ID, token.Secret[1:], csr, "w1", "admin")
	f.Add("", []byte(nil), []byte(nil), "", "")
	f.Fuzz(func(t *testing.T, id string, secret, csr []byte, name, role string) {
		e := &fakeEngine{t: t, now: time.Now, st: state.New(), release: func([]state.Effect) {}}
		a := NewService(Config{Engine: e, CA: ca, GossipKeys: func() [][]byte { return [][]byte{gossipKey} }})
		admin := context.WithValue(t.Context(), contextKey{}, &callState{caller: inProcessCaller})
		r, err := a.CreateToken(admin, &volleyv1.CreateTokenRequest{Role: "worker", Pool: "p"})
		if err != nil {
			t.Fatal(err)
		}
		made, err := pki.ParseToken(r.GetSecret())
		if err != nil {
			t.Fatal(err)
		}
		// The token is another one each time: what names the first means this one.
		knows := bytes.Equal(secret, token.Secret) && id == token.ID
		if knows {
			id, secret = made.ID, made.Secret
		}
		nobody := context.WithValue(t.Context(), contextKey{}, &callState{})
		req := &volleyv1.JoinRequest{TokenId: id, TokenSecret: secret, Csr: csr, Name: name}
		if role != "" {
			req.Roles = []string{role}
		}
		got, err := a.Join(nobody, req)
		if err != nil {
			if c := status.Code(err); c == codes.Internal || c == codes.Unknown {
				t.Fatal(err)
			}
			return
		}
		who := parse(t, got.GetCertificates()[0])
		if !knows || who.Role != pki.Worker || who.Pool != "p" || who.Name != name || len(got.GetAuthority()) > 0 {
			t.Fatalf("%q has joined as %+v", name, who)
		}
		req.Csr = newCSR(t)
		if _, err := a.Join(nobody, req); status.Code(err) != codes.PermissionDenied {
			t.Fatalf("the token is good twice: %v", err)
		}
	})
}
