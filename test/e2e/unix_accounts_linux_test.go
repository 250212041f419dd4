// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestUnixAccounts runs a cluster with accounts and homes of its own. All its processes end with the namespace.
func TestUnixAccounts(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("a worker that switches users needs root")
	}
	for _, name := range []string{"unshare", "setpriv", "ip"} {
		if _, err := exec.LookPath(name); err != nil {
			envtest.Missing(t, "util-linux or iproute2 is missing:", err)
		}
	}
	program, err := os.Open(volley)
	must(t, err)
	defer program.Close()
	cmd := waittest.Command(t, "unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc", "bash", "testdata/unix_accounts.sh")
	cmd.Stdin = program
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "AWS_EC2_METADATA_DISABLED=true"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out[max(0, len(out)-8000):])
	}
}
