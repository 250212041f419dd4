// SPDX-License-Identifier: Apache-2.0

package rsh

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestPrepareMPIDaemon runs a daemon that does as Open MPI's: it enters mpirun's directory or else HOME, and
// starts a process through the agent, if there is one.
func TestPrepareMPIDaemon(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"new/" + MPIAgentName: MPIAgent, "node/a": "", "home/a": "", "tuned/.openmpi/mca-params.conf": ""} {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	const daemon = `cd "$SENT" 2>/dev/null || cd; $OMPI_MCA_orte_fork_agent sh -c 'echo $(pwd -P) $HOME $RANK $WORLD_SIZE ${SLURM_PROCID-none}' -mca ess_base_vpid 1 `
	for _, tt := range []struct{ name, args, dir, bin, home, want string }{
		{"another machine", "", "/gone/0.1", "new", "home", "/node /home 3 own none"},
		{"subdirectory", "", "/gone/0.1/it's $a", "new", "home", "/node/it's $a /home 3 own none"},
		{"outside", "", "/gone/else", "new", "home", "/node /home 3 own none"},
		{"shared directory", "", root + "/tuned", "new", "home", "/tuned /home 3 own none"},
		{"from a daemon", `-mca orte_fork_agent "` + MPIAgentName + `"`, "/gone/0.1", "new", "home", "/node /home 3 own none"},
		{"own agent", `-mca orte_fork_agent "gdb"`, "/gone/0.1", "new", "home", "/home /home 1 own none"},
		{"older worker", "", "/gone/0.1", "old", "home", "/home /home 1 own none"},
		{"settings", "", "/gone/0.1", "new", "tuned", "--wdir /proc/self/cwd\n/tuned /tuned 3 own none"},
	} {
		cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", PrepareMPIDaemon(daemon+tt.args, tt.dir, "/gone/0.1"))
		cmd.Dir = filepath.Join(root, "node")
		cmd.Env = []string{
			"PATH=" + filepath.Join(root, tt.bin) + ":/usr/bin:/bin", "HOME=" + filepath.Join(root, tt.home), "SENT=" + tt.dir,
			"VOLLEY_RANK=1", "RANK=1", "OMPI_COMM_WORLD_RANK=3", "VOLLEY_SIZE=2", "WORLD_SIZE=own", "OMPI_COMM_WORLD_SIZE=4",
		}
		out, err := cmd.CombinedOutput()
		if got := strings.ReplaceAll(string(out), root, ""); err != nil || !strings.HasSuffix(got, tt.want+"\n") {
			t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, tt.want)
		}
	}
	if got := PrepareMPIDaemon("pgrep orted", "/a", "/a"); got != "pgrep orted" {
		t.Errorf("another command became %q", got)
	}
}

// TestMPISessionDirectory: daemons of nodes that share a machine have a session directory each, unless
// the user has chosen the place.
func TestMPISessionDirectory(t *testing.T) {
	t.Parallel()
	const daemon = `sh -c 'echo "${OMPI_MCA_orte_top_session_dir%.*}" "$@"' -mca ess_base_vpid 1 `
	for _, tt := range []struct{ name, shared, args, want string }{
		{"shared machine", "1", "", "/my tmp/ompi.volley.7.2 ess_base_vpid 1"},
		{"own machine", "", "", " ess_base_vpid 1"},
		{"from a daemon", "1", `-mca orte_top_session_dir "/my tmp/ompi.volley.7.1.99"`, "/my tmp/ompi.volley.7.2 ess_base_vpid 1"},
		{"own agent", "1", `-mca orte_fork_agent "gdb"`, "/my tmp/ompi.volley.7.2 ess_base_vpid 1 -mca orte_fork_agent gdb"},
		{"own base", "1", `-mca orte_tmpdir_base "/a"`, " ess_base_vpid 1 -mca orte_tmpdir_base /a"},
		{"own directory", "1", `-mca orte_top_session_dir "/a"`, " ess_base_vpid 1 -mca orte_top_session_dir /a"},
	} {
		cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", PrepareMPIDaemon(daemon+tt.args, "/", "/"))
		cmd.Env = []string{"PATH=/usr/bin:/bin", "TMPDIR=/my tmp", "VOLLEY_JOB_ID=7", "VOLLEY_RANK=2", "VOLLEY_MPI_SHARED_HOST=" + tt.shared}
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != tt.want+"\n" {
			t.Errorf("%s: got %q, %v; want %q", tt.name, out, err, tt.want)
		}
	}
}
