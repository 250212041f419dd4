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
	stays := map[string]bool{"volley-launched-killed/pid": false, "volley-launched-alive/pid": true, "volley-launched-joining/key": true, "other/pid": true}
	for name := range stays {
		path := filepath.Join(parent, name)
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	lock, err := dirlock.Acquire(t.Context(), worker.LockPaths(filepath.Join(parent, "volley-launched-alive"))[0], dirlock.Options{})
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
