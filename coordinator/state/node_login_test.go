// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestLoginOutlivesLaunchAndPool(t *testing.T) {
	t.Parallel()
	ssh := &volleyv1.Provider{Kind: &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{Options: []string{"-4"}}}}
	for name, c := range map[string]struct {
		provider *volleyv1.Provider
		stamp    uint32
		want     *volleyv1.NodeLogin
	}{
		"ssh":          {ssh, FormatLogins, &volleyv1.NodeLogin{KeptDir: "/kept", SshHost: "gpu1", SshOptions: []string{"-4"}}},
		"slurm":        {&volleyv1.Provider{Kind: &volleyv1.Provider_Slurm{Slurm: &volleyv1.PilotProvider{}}}, FormatLogins, &volleyv1.NodeLogin{KeptDir: "/kept"}},
		"cloud":        {&volleyv1.Provider{}, FormatLogins, nil},
		"older leader": {ssh, FormatLogins - 1, nil},
	} {
		s, claimed := New(), &volleyv1.NodeLogin{KeptDir: "/kept", SshHost: "other", SshOptions: []string{"-A"}}
		for _, e := range []*journalv1.Entry{
			{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "p", Provider: c.provider}}},
			{Op: &journalv1.Entry_LaunchRequest{LaunchRequest: &volleyv1.Launch{Id: "l", Pool: "p", Machines: 1, Offer: &volleyv1.Offer{Name: "gpu1"}}}},
			{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Epoch: 1, LaunchId: "l", Login: claimed}}}},
			{Op: &journalv1.Entry_LaunchChange{LaunchChange: &journalv1.LaunchChange{Id: "l", State: volleyv1.LaunchState_LAUNCH_STATE_ENDED}}},
			{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "p"}}},
		} {
			if err := s.Replay(e, c.stamp); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		var snapshot bytes.Buffer
		if err := s.Freeze().Write(&snapshot); err != nil {
			t.Fatal(err)
		}
		s, err := Read(&snapshot)
		if err != nil {
			t.Fatal(err)
		}
		if w := s.workers.byNodeID("n"); w.Status != NodeGone || !proto.Equal(w.Hello.GetLogin(), c.want) {
			t.Errorf("%s: the node is %v, with the login %v", name, w.Status, w.Hello.GetLogin())
		}
	}
}
