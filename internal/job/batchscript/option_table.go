// SPDX-License-Identifier: Apache-2.0

package batchscript

// valueRule says whether an option takes a value. An optional one must be joined to the option.
type valueRule int

const (
	noValue valueRule = iota
	required
	optional
)

// fate is what becomes of an option.
type fate int

const (
	// honoured options shape the job, or are switches of the command that has read them.
	honoured fate = iota
	// ofSite options name parts of one cluster. The loader decides on them.
	ofSite
	// withoutEffect options are accepted, and ListWithoutEffect names them.
	withoutEffect
	// refused options are errors, because the result would be wrong without them.
	refused
)

const (
	both       = ""
	onlySbatch = "sbatch"
	onlySrun   = "srun"
)

type option struct {
	name string
	// letter is 0 for an option that has only a long name.
	letter  byte
	value   valueRule
	command string
	fate    fate
}

// optionTable has the options of sbatch and srun in Slurm 22.05 to 24.11.
var optionTable = []option{
	{"--accel-bind", 0, required, onlySrun, withoutEffect},
	{"--account", 'A', required, both, ofSite},
	{"--acctg-freq", 0, required, both, withoutEffect},
	{"--array", 'a', required, onlySbatch, honoured},
	{"--batch", 0, required, onlySbatch, ofSite},
	{"--bb", 0, required, both, refused},
	{"--bbf", 0, required, both, refused},
	{"--bcast", 0, optional, onlySrun, withoutEffect},
	{"--bcast-exclude", 0, required, onlySrun, withoutEffect},
	{"--begin", 'b', required, both, honoured},
	{"--chdir", 'D', required, both, honoured},
	{"--cluster-constraint", 0, required, both, ofSite},
	{"--clusters", 'M', required, both, ofSite},
	{"--comment", 0, required, both, honoured},
	{"--compress", 0, optional, onlySrun, withoutEffect},
	{"--constraint", 'C', required, both, ofSite},
	{"--container", 0, required, both, refused},
	{"--container-id", 0, required, both, refused},
	{"--contiguous", 0, noValue, both, withoutEffect},
	{"--core-spec", 'S', required, both, withoutEffect},
	{"--cores-per-socket", 0, required, both, withoutEffect},
	{"--cpu-bind", 0, required, onlySrun, withoutEffect},
	{"--cpu-freq", 0, required, both, withoutEffect},
	{"--cpus-per-gpu", 0, required, both, honoured},
	{"--cpus-per-task", 'c', required, both, honoured},
	{"--deadline", 0, required, both, withoutEffect},
	{"--debugger-test", 0, noValue, onlySrun, withoutEffect},
	{"--delay-boot", 0, required, both, withoutEffect},
	{"--dependency", 'd', required, both, honoured},
	{"--disable-status", 'X', noValue, onlySrun, withoutEffect},
	{"--distribution", 'm', required, both, withoutEffect},
	{"--epilog", 0, required, onlySrun, refused},
	{"--error", 'e', required, both, honoured},
	{"--exact", 0, noValue, onlySrun, honoured},
	{"--exclude", 'x', required, both, ofSite},
	{"--exclusive", 0, optional, both, honoured},
	{"--export", 0, required, both, honoured},
	{"--export-file", 0, required, onlySbatch, refused},
	{"--external-launcher", 0, noValue, onlySrun, honoured},
	{"--extra", 0, required, both, withoutEffect},
	{"--extra-node-info", 'B', required, both, withoutEffect},
	{"--get-user-env", 0, optional, onlySbatch, withoutEffect},
	{"--gid", 0, required, both, refused},
	{"--gpu-bind", 0, required, both, withoutEffect},
	{"--gpu-freq", 0, required, both, withoutEffect},
	{"--gpus", 'G', required, both, honoured},
	{"--gpus-per-node", 0, required, both, honoured},
	{"--gpus-per-socket", 0, required, both, honoured},
	{"--gpus-per-task", 0, required, both, honoured},
	{"--gres", 0, required, both, honoured},
	{"--gres-flags", 0, required, both, withoutEffect},
	{"--help", 'h', noValue, both, honoured},
	{"--het-group", 0, required, onlySrun, refused},
	{"--hint", 0, required, both, withoutEffect},
	{"--hold", 'H', noValue, both, honoured},
	{"--ignore-pbs", 0, noValue, onlySbatch, honoured},
	{"--immediate", 'I', optional, onlySrun, withoutEffect},
	{"--input", 'i', required, both, honoured},
	{"--interactive", 0, noValue, onlySrun, withoutEffect},
	{"--job-name", 'J', required, both, honoured},
	{"--jobid", 0, required, onlySrun, honoured},
	{"--kill-on-bad-exit", 'K', optional, onlySrun, honoured},
	{"--kill-on-invalid-dep", 0, required, onlySbatch, withoutEffect},
	{"--label", 'l', noValue, onlySrun, honoured},
	{"--licenses", 'L', required, both, withoutEffect},
	{"--mail-type", 0, required, both, withoutEffect},
	{"--mail-user", 0, required, both, withoutEffect},
	{"--mcs-label", 0, required, both, withoutEffect},
	{"--mem", 0, required, both, honoured},
	{"--mem-bind", 0, required, both, withoutEffect},
	{"--mem-per-cpu", 0, required, both, honoured},
	{"--mem-per-gpu", 0, required, both, honoured},
	{"--mincpus", 0, required, both, honoured},
	{"--mpi", 0, required, onlySrun, honoured},
	{"--msg-timeout", 0, required, onlySrun, withoutEffect},
	{"--multi-prog", 0, noValue, onlySrun, honoured},
	{"--network", 0, required, both, withoutEffect},
	{"--nice", 0, optional, both, withoutEffect},
	{"--no-allocate", 'Z', noValue, onlySrun, refused},
	{"--no-kill", 'k', optional, both, withoutEffect},
	{"--no-requeue", 0, noValue, onlySbatch, honoured},
	{"--nodefile", 'F', required, both, ofSite},
	{"--nodelist", 'w', required, both, ofSite},
	{"--nodes", 'N', required, both, honoured},
	{"--ntasks", 'n', required, both, honoured},
	{"--ntasks-per-core", 0, required, both, withoutEffect},
	{"--ntasks-per-gpu", 0, required, both, honoured},
	{"--ntasks-per-node", 0, required, both, honoured},
	{"--ntasks-per-socket", 0, required, both, withoutEffect},
	{"--oom-kill-step", 0, optional, both, withoutEffect},
	{"--open-mode", 0, required, both, honoured},
	{"--output", 'o', required, both, honoured},
	{"--overcommit", 'O', noValue, both, withoutEffect},
	{"--overlap", 0, noValue, onlySrun, honoured},
	{"--oversubscribe", 's', noValue, both, withoutEffect},
	{"--parsable", 0, noValue, onlySbatch, honoured},
	{"--partition", 'p', required, both, ofSite},
	{"--power", 0, required, both, withoutEffect},
	{"--prefer", 0, required, both, ofSite},
	{"--preserve-env", 'E', noValue, onlySrun, honoured},
	{"--priority", 0, required, both, honoured},
	{"--profile", 0, required, both, withoutEffect},
	{"--prolog", 0, required, onlySrun, refused},
	{"--propagate", 0, optional, both, withoutEffect},
	{"--pty", 0, optional, onlySrun, honoured},
	{"--qos", 'q', required, both, ofSite},
	{"--quiet", 'Q', noValue, both, honoured},
	{"--quit-on-interrupt", 0, noValue, onlySrun, withoutEffect},
	{"--reboot", 0, noValue, both, withoutEffect},
	{"--relative", 'r', required, onlySrun, honoured},
	{"--requeue", 0, noValue, onlySbatch, honoured},
	{"--reservation", 0, required, both, ofSite},
	{"--resv-ports", 0, optional, both, withoutEffect},
	{"--segment", 0, required, both, withoutEffect},
	{"--send-libs", 0, optional, onlySrun, withoutEffect},
	{"--signal", 0, required, both, honoured},
	{"--slurmd-debug", 0, required, onlySrun, withoutEffect},
	{"--sockets-per-node", 0, required, both, withoutEffect},
	{"--spread-job", 0, noValue, both, withoutEffect},
	{"--stepmgr", 0, noValue, both, withoutEffect},
	{"--switches", 0, required, both, withoutEffect},
	{"--task-epilog", 0, required, onlySrun, refused},
	{"--task-prolog", 0, required, onlySrun, refused},
	{"--test-only", 0, noValue, both, honoured},
	{"--thread-spec", 0, required, both, withoutEffect},
	{"--threads", 'T', required, onlySrun, withoutEffect},
	{"--threads-per-core", 0, required, both, withoutEffect},
	{"--time", 't', required, both, honoured},
	{"--time-min", 0, required, both, withoutEffect},
	{"--tmp", 0, required, both, withoutEffect},
	{"--tres-bind", 0, required, both, withoutEffect},
	{"--tres-per-task", 0, required, both, honoured},
	{"--uid", 0, required, both, refused},
	{"--unbuffered", 'u', noValue, onlySrun, honoured},
	{"--usage", 0, noValue, both, honoured},
	{"--use-min-nodes", 0, noValue, both, honoured},
	{"--verbose", 'v', noValue, both, honoured},
	{"--version", 'V', noValue, both, honoured},
	{"--wait", 'W', noValue, onlySbatch, honoured},
	{"--wait", 'W', required, onlySrun, honoured},
	{"--wait-all-nodes", 0, required, onlySbatch, withoutEffect},
	{"--wckey", 0, required, both, ofSite},
	{"--whole", 0, noValue, onlySrun, honoured},
	{"--wrap", 0, required, onlySbatch, honoured},
	{"--x11", 0, optional, onlySrun, withoutEffect},
}

// otherNames are spellings that Slurm accepts or once did. They cannot be abbreviated.
var otherNames = map[string]string{
	"--cluster":        "--clusters",
	"--cpu_bind":       "--cpu-bind",
	"--mem_bind":       "--mem-bind",
	"--share":          "--oversubscribe",
	"--tasks":          "--ntasks",
	"--tasks-per-node": "--ntasks-per-node",
	"--workdir":        "--chdir",
}
