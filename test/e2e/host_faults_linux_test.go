// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

func TestBuildIsCancelledAndRebooted(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host, u := lab.AddHost("gpu1"), newLaptopUser(t, lab)
	host.Install(volley)
	host.WriteFile("/usr/local/bin/conda", "#!/bin/sh\nmkdir -p $4/bin; printf '<begun ' >>$4/log; touch ~/building\n"+
		"until [ -e ~/go ]; do sleep 0.2; done; echo 'ended>' >>$4/log\n")
	awaitBuild := func() {
		t.Helper()
		waittest.File(t, host.Path(hoststest.Home+"/building"))
		host.Run("rm building")
	}
	const on = "ssh:gpu1 --binary volley --machine-cpus 2 --worker-arg=--notices=none"
	u.write("environment.yml", "dependencies: [samtools]")
	u.mustRun("submit", "job.yaml", "--set", "array=1", "--on", on) // it keeps the worker
	u.mustRun("submit", u.write("built.yaml", "environment: environment.yml\nrun: echo log $(cat $CONDA_PREFIX/log)"), "--on", on)
	awaitBuild()
	u.mustRun("cancel", "built")
	waittest.Until(t, "the end of the installer", func() bool { return len(host.Processes("bin/conda")) == 0 })

	u.mustRun("rerun", "built", "--failed")
	awaitBuild()
	host.Reboot()
	host.Run("touch go")
	u.mustRun("wait", "built")
	u.wantOutput("log <begun ended>", "logs", "built")
}

func TestFullDisksOfTheFirstHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	gpu1, gpu2, u := lab.AddHost("gpu1"), lab.AddHost("gpu2"), newLaptopUser(t, lab)
	gpu1.Install(volley)
	gpu2.Install(volley)
	gpu1.LimitDisk(hoststest.Home+"/.local/state", 64<<20)
	gpu1.LimitDisk("/var/tmp", 1<<30)
	u.write("job.yaml", "array: 4\nrun: cd; touch began; until [ -e go ]; do sleep 0.2; done; echo task {index}")
	u.mustRun("submit", "job.yaml", "--on", "ssh:gpu1,gpu2 --binary volley"+detachedFlags)
	waittest.File(t, gpu1.Path(hoststest.Home+"/began"))

	// The running task can end, but no other can start there.
	gpu1.RunAsRoot("mount -o remount,size=$(($(df -m --output=used /var/tmp | tail -n 1) + 16))m /var/tmp")
	waittest.Until(t, "the news of the disk", func() bool {
		return strings.Contains(u.mustRun("why", "1"), "a full disk keeps tasks from starting on gpu1")
	})
	gpu1.Run("touch go")
	gpu2.Run("touch go")
	u.mustRun("wait", "1")

	waittest.Until(t, "the end of the coordinator", func() bool { return len(gpu1.Processes("volley detached")) == 0 })
	gpu1.Run("! cat /dev/zero >.local/state/filler")
	u.wantOutput("task 3", "logs", "1:3")
	u.mustRun("recall")
	u.wantOutput("4 done before", "run", "job.yaml")
}
