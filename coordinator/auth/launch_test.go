// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestLaunchToken(t *testing.T) {
	t.Parallel()
	c := newCell(t, nil)
	service, issued := volleyv1.NewAuthServiceClient(c.stranger()), map[string]pki.Identity{}
	expect := func(what string, err error, want codes.Code) {
		t.Helper()
		if status.Code(err) != want {
			t.Fatalf("%s: %v, want %v", what, err, want)
		}
	}
	commit := func(e *journalv1.Entry) {
		t.Helper()
		_, err := c.engine.Do(t.Context(), e)
		expect(e.String(), err, codes.OK)
	}
	join := func(name, launch, tokenOf string) error {
		token, err := c.ca.LaunchToken(tokenOf, "lab")
		expect("token", err, codes.OK)
		r, err := service.Join(t.Context(), &volleyv1.JoinRequest{LaunchId: launch, TokenSecret: token.Secret, Name: name, Csr: newCSR(t)})
		if err == nil {
			issued[name] = parse(t, r.GetCertificates()[0])
		}
		return err
	}
	connect := func(name, launch string) error {
		h := &volleyv1.Hello{NodeId: name, Name: name, Epoch: 1, LaunchId: launch, Pool: "lab"}
		err := c.auth.checkWorkerHello(t.Context(), Caller{Identity: issued[name]}, &volleyv1.ConnectRequest{Hello: h})
		if err == nil {
			commit(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
		}
		return err
	}
	provider := &volleyv1.Provider{Kind: &volleyv1.Provider_Slurm{Slurm: &volleyv1.PilotProvider{}}}
	commit(&journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "lab", Provider: provider}}})
	for _, id := range []string{"l1", "l2"} {
		commit(&journalv1.Entry{Op: &journalv1.Entry_LaunchRequest{LaunchRequest: &volleyv1.Launch{Id: id, Pool: "lab", Machines: 2}}})
	}
	c.advance(72 * time.Hour)

	expect("token of another launch", join("a", "l1", "l2"), codes.Unauthenticated)
	expect("unknown launch", join("a", "l3", "l3"), codes.Unauthenticated)
	expect("bad name", join("a b", "l1", "l1"), codes.InvalidArgument)
	for _, name := range []string{"a", "a", "b"} {
		expect("join after days", join(name, "l1", "l1"), codes.OK)
	}
	expect("name of another launch", join("a", "l2", "l2"), codes.AlreadyExists)
	expect("another launch", join("other", "l2", "l2"), codes.OK)
	expect("hello for another launch", connect("a", "l2"), codes.PermissionDenied)
	expect("hello for no launch", connect("a", ""), codes.PermissionDenied)
	expect("hello", connect("a", "l1"), codes.OK)
	expect("hello", connect("b", "l1"), codes.OK)
	expect("one too many", join("c", "l1", "l1"), codes.Unavailable)

	commit(&journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: "b", Epoch: 1}}})
	expect("restart", join("c", "l1", "l1"), codes.OK)
	expect("the replaced one", c.auth.checkNotRevokedOrExpired(issued["b"]), codes.Unauthenticated)
	expect("its neighbour", c.auth.checkNotRevokedOrExpired(issued["a"]), codes.OK)

	commit(&journalv1.Entry{Op: &journalv1.Entry_LaunchChange{LaunchChange: &journalv1.LaunchChange{Id: "l1", State: volleyv1.LaunchState_LAUNCH_STATE_ENDED}}})
	expect("join after the end", join("d", "l1", "l1"), codes.PermissionDenied)
	for name, want := range map[string]codes.Code{"a": codes.Unauthenticated, "c": codes.Unauthenticated, "other": codes.OK} {
		expect(name+" after the end", c.auth.checkNotRevokedOrExpired(issued[name]), want)
	}
	c.advance(20 * day)
	c.service.purgeExpired(t.Context())
	for name, want := range map[string]codes.Code{"a": codes.Unauthenticated, "b": codes.Unauthenticated, "other": codes.OK} {
		expect(name+" renews late", checkLateRenewal(c.engine.st.Access(), issued[name], c.now()), want)
	}
}
