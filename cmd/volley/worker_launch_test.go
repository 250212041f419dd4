// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	"github.com/volley-batch/volley/worker"
)

func TestReadTokenFile(t *testing.T) {
	t.Parallel()
	token := pki.NewToken(pki.Fingerprint{}).Text()
	for text, valid := range map[string]bool{token: true, "\ufeff" + token + "\r\nmore": true, "": false, token[:60]: false} {
		o := workerOptions{tokenFile: "-"}
		if err := readTokenFile(&o, strings.NewReader(text)); (err == nil) != valid || valid && strings.TrimSpace(o.token) != token {
			t.Errorf("%q: %q, %v", text, o.token, err)
		}
	}
}

func TestOnlyAbandonedLaunchDirsAreRemoved(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	const (
		killed    = "volley-launched-0123abcd-0"
		alive     = "volley-launched-0123abcd-1"
		joining   = "volley-launched-0123abcd-2"
		unmovable = "volley-launched-0123abcd-3"
	)
	foreigntest.Plant(t, parent, "other/pid", killed+".bak/pid", "volley-launched-by-hand/pid", unmovable+"/pid", unmovable+"/work/1/0.1/model.pt")
	if err := os.Symlink(parent+"/unmounted/kept", filepath.Join(parent, unmovable, "kept")); err != nil {
		t.Fatal(err)
	}
	stays := map[string]bool{killed + "/pid": false, alive + "/pid": true, joining + "/key": true}
	for name := range stays {
		path := filepath.Join(parent, name)
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	lock, err := dirlock.Acquire(t.Context(), worker.LockPaths(filepath.Join(parent, alive))[0], dirlock.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Release() }()
	removeAbandonedLaunchDirs(t.Context(), parent)
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(parent, name)); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLaunchedPeerHost(t *testing.T) {
	t.Parallel()
	for ssh, want := range map[string]string{"": "127.0.0.1", "::1 50000 ::ffff:127.0.0.1 22": "::ffff:127.0.0.1"} {
		if got := launchedPeerHost(t.Context(), []string{"unix:/tunnel", "127.0.0.1:7480"}, func(string) string { return ssh }); got != want {
			t.Errorf("%q: %s, want %s", ssh, got, want)
		}
	}
}

func TestAllocationEnd(t *testing.T) {
	t.Parallel()
	for want, env := range map[int64]map[string]string{
		1060: {slurmEnd: "2000"},
		1040: {"VOLLEY_STARTED_AT": "980"},
		1030: {"VOLLEY_STARTED_AT": "980", slurmEnd: "1030"},
	} {
		if got := allocationEnd(func(name string) string { return env[name] }, time.Unix(1060, 0), time.Minute).Unix(); got != want {
			t.Errorf("%v: %d, want %d", env, got, want)
		}
	}
}
