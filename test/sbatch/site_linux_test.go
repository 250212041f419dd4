// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// Each node has room for many examples at once, whatever the machine has.
const (
	nodeCPUs      = 16
	nodeMebibytes = 16000
)

// debianProfile is what /etc/profile does to PATH on Debian.
const debianProfile = "export PATH=/usr/local/bin:/usr/bin:/bin\n"

// showRealBootID lets hosts see that their /home is one folder. On real machines, NFS would tell them.
const showRealBootID = "umount /proc/sys/kernel/random/boot_id"

// site is a host on which a user submits scripts.
type site struct {
	host *hoststest.Host
	// prelude runs before all commands.
	prelude string
	// listJobs returns all jobs, in any order.
	listJobs func(t *testing.T, s *site) []job
}

func startSlurm(t *testing.T) *site {
	lab := hoststest.New(t)
	login := lab.AddSlurm("login",
		fmt.Sprintf("NodeName=DEFAULT CPUs=%d RealMemory=%d", nodeCPUs, nodeMebibytes),
		fmt.Sprint("FirstJobId=", firstSlurmJobID),
		"MinJobAge=3600",          // scontrol remembers all jobs
		"AuthInfo=cred_expire=30", // a requeued job waits so many seconds
		"MessageTimeout=60",
	)
	for _, node := range []string{"n1", "n2"} {
		lab.Host(node).WriteFile("/etc/profile", debianProfile)
	}
	return &site{host: login, listJobs: listWithScontrol}
}

// startLaptop returns a machine on which no server runs.
func startLaptop(t *testing.T, program string) *site {
	host := hoststest.New(t).AddHost("laptop")
	return newVolleySite(host, program)
}

// startCluster returns the login node of a cluster whose two workers share its /home.
func startCluster(t *testing.T, program string) *site {
	lab := hoststest.New(t)
	login := lab.AddHost("login")
	login.RunAsRoot(showRealBootID)
	s := newVolleySite(login, program)
	addr := login.Addr() + ":7480"
	login.Run(fmt.Sprintf(`volley coordinator init --data /tmp/state --name c --context lab --advertise %[1]s
		volley coordinator --data /tmp/state --listen %[1]s &>/tmp/log &`, addr))
	waittest.Until(t, "the coordinator", func() bool { return login.Command("volley", "ls").Run() == nil })
	for _, name := range []string{"n1", "n2"} {
		node := lab.AddHostSharingHome(name, login)
		node.HideSlurm()
		node.RunAsRoot(showRealBootID)
		token := strings.TrimSpace(login.Run("volley token create --role worker -o name"))
		node.Run(fmt.Sprintf("unset SLURM_CONF; /home/software/volley worker --notices none --data /tmp/worker --cpus %d --memory %dMiB --join %s --token %s &>/tmp/log &",
			nodeCPUs, nodeMebibytes, addr, token))
	}
	waittest.Until(t, "two workers", func() bool { return strings.Count(login.Run("volley nodes"), "READY") == 2 })
	return s
}

func newVolleySite(host *hoststest.Host, program string) *site {
	host.HideSlurm()
	host.WriteFile("/etc/profile", debianProfile)
	host.Install(program)
	host.Run("volley slurm install ~/bin")
	return &site{host: host, prelude: "unset SLURM_CONF; PATH=~/bin:$PATH\n", listJobs: listWithSacct}
}

// runExamples submits the examples one after the other, and returns their outcomes by name when all jobs have ended.
func (s *site) runExamples(t *testing.T, examples []example) map[string]outcome {
	for _, e := range examples {
		for _, file := range e.files {
			s.host.WriteFile(e.folder()+"/"+file.Name, string(file.Data))
		}
		out, err := s.host.Command("bash", "-ec", fmt.Sprintf("%smkdir -p %s; cd %[2]s\n%s", s.prelude, e.folder(), e.commands)).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", e.name, err, out)
		}
	}
	var jobs []job
	defer func() {
		if active := listActive(jobs); len(active) > 0 {
			t.Errorf("these jobs have not ended: %+v", active)
		}
	}()
	waittest.Until(t, "the end of all jobs", func() bool {
		jobs = s.listJobs(t, s)
		return len(listActive(jobs)) == 0
	})
	outcomes := map[string]outcome{}
	for _, e := range examples {
		isOfOther := func(j job) bool { return !strings.HasPrefix(j.workDir+"/", e.folder()+"/") }
		outcomes[e.name] = outcome{jobs: slices.DeleteFunc(slices.Clone(jobs), isOfOther), files: readFiles(t, s.host.Path(e.folder()))}
	}
	return outcomes
}

// run returns the standard output of a command.
func (s *site) run(t *testing.T, command string) string {
	t.Helper()
	cmd := s.host.Command("bash", "-ec", s.prelude+command)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return string(out)
}

// readFiles returns the text of all files below a folder by their relative paths, except Volley's own.
func readFiles(t *testing.T, folder string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(folder), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == ".volley":
			return fs.SkipDir
		case entry.IsDir():
			return nil
		}
		text, err := os.ReadFile(filepath.Join(folder, path))
		files[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
