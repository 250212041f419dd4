// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"strings"
	"testing"
)

func TestAppArmorRemedy(t *testing.T) {
	t.Parallel()
	const sent = "/home/a/.cache/volley/bin/0123456789abcdef01234567/volley"
	for _, c := range []struct {
		program        string
		isProtected    bool
		profiled, want string
	}{
		{"/usr/bin/volley", true, "/usr/bin/volley", "tee /etc/apparmor.d/usr.bin.volley "},
		{"/opt/tools/bin/volley", true, "/opt/tools/bin/volley", "run `echo"},
		{"/home/a/.venv/bin/volley", false, copyForRoot, "install -D /home/a/.venv/bin/volley /usr/local/bin/volley "},
		{"/opt/a's {tools}/volley", true, copyForRoot, `install -D '/opt/a'\''s {tools}/volley' `},
		{sent, false, copyForHost, "`--binary " + copyForHost + "`"},
	} {
		got := describeAppArmorRemedy(c.program, c.isProtected)
		if !strings.Contains(got, c.want) || !strings.Contains(got, " "+c.profiled+" flags=") {
			t.Errorf("%s: %s", c.program, got)
		}
	}
}

func TestIsOnlyRoots(t *testing.T) {
	t.Parallel()
	open := t.TempDir()
	putFile(t, open+"/volley", "", 0o755)
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"/etc/passwd": true, open + "/volley": false, "/etc/no such file": false} {
		if got := isOnlyRoots(path); got != want {
			t.Errorf("%s: got %v", path, got)
		}
	}
}
