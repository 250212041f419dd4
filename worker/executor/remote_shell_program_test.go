// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestProgramInstalledInTheDataDirectoryStays(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	foreigntest.Plant(t, data, "bin/volley")
	if err := linkOrCopyProgram(data+"/bin/volley", data+"/bin/volley"); err != nil {
		t.Error(err)
	}
}

func TestProgramForTasksIsInstalledAfterAFailure(t *testing.T) {
	t.Parallel()
	program := t.TempDir() // a folder can be opened, so the copy fails after it has begun
	p := &preparer{cfg: &Config{DataDir: t.TempDir(), RemoteShell: program, ProvidesProgram: true}}
	installed := filepath.Join(p.cfg.path(binDir), remoteShellName)
	if err := p.prepareTools(&volleyv1.JobSpec{}, &Prepared{}); err == nil {
		t.Fatal("a folder was copied")
	}
	if _, err := os.Stat(installed); err == nil {
		t.Error("a part of the program is left")
	}

	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, []byte("program"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := p.prepareTools(&volleyv1.JobSpec{}, &Prepared{}); err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(installed); string(content) != "program" {
		t.Errorf("the next job got %q: %v", content, err)
	}
}
