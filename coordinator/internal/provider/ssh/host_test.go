// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSilentHostIsGivenUpOnlyIfAnotherAnswers(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "volley")
	if err := os.WriteFile(binary, nil, 0o700); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var isOnline atomic.Bool
		opened, err := New(provider.Config{
			Settings: &volleyv1.Provider{Binary: binary, Kind: &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{Hosts: []string{"dead", "well"}}}},
			Log:      slog.New(slog.DiscardHandler),
			RunOnHost: func(_ context.Context, host string, _ io.Reader, _ string) (string, error) {
				if host == "well" && isOnline.Load() {
					return "volley-answer platform Linux\n", nil
				}
				return "", errors.New("no route")
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer opened.Close()
		p := opened.(*sshProvider)
		p.hosts[0].client.tunnelTo = "unused"
		p.AdoptLaunch(&volleyv1.Launch{Id: "l1", Offer: &volleyv1.Offer{Name: "dead"}})
		for _, want := range []provider.Phase{provider.Started, provider.Ended} {
			time.Sleep(2 * deadAfter)
			if list, err := p.List(t.Context()); err != nil || len(list) != 1 || list[0].Phase != want {
				t.Fatalf("online %v: %v, %v", isOnline.Load(), list, err)
			}
			isOnline.Store(true)
		}
		if got := p.HostErrors(); len(got) != 1 || got[0].Host != "dead" || got[0].Err.Error() != "no route" {
			t.Errorf("errors of hosts: %q", got)
		}
	})
}
