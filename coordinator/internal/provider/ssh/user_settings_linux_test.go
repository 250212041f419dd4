// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
)

//test:system
func TestUserSettingsWin(t *testing.T) {
	t.Parallel()
	file := hoststest.New(t).SSHConfig
	for config, want := range map[string]string{
		"BatchMode yes": "-oConnectTimeout=10 -oServerAliveInterval=5 -oControlMaster=no",
		"ServerAliveInterval 60\nControlMaster auto":                "-oConnectTimeout=10 -oControlMaster=no",
		"ConnectTimeout 90\nControlMaster auto\nControlPersist 10m": "-oServerAliveInterval=5",
	} {
		if err := os.WriteFile(file, []byte("Host gpu1\n"+config+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(defaultOptions(readUserSettings([]string{"-F", file}, "gpu1")), " "); got != want {
			t.Errorf("with %q: %q, want %q", config, got, want)
		}
	}
}
