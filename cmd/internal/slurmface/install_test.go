// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/batchstep"
)

func TestInstall(t *testing.T) {
	for name, tt := range map[string]struct {
		// files are programs, or links if they are written as NAME>TARGET. The links go to the folder "to".
		files, searchPath string
		mayShadow         bool
		// want is the target of the link, or empty if the install is refused.
		want string
	}{
		"new folder":              {want: "/v1/volley"},
		"stable path":             {files: "bin/volley>../v1/volley", searchPath: "bin", want: "/bin/volley"},
		"beside the program":      {files: "to/volley>../v1/volley", want: "volley"},
		"link to a moved program": {files: "to/sbatch>../v0/volley", want: "/v1/volley"},
		"user's file":             {files: "to/srun", mayShadow: true},
		"user's link":             {files: "to/srun>../wrapper wrapper", mayShadow: true},
		"Slurm later on PATH":     {files: "usr/srun", searchPath: "to usr"},
		"folder not on PATH":      {files: "usr/srun", searchPath: "usr"},
		"Slurm behind own links":  {files: "usr/srun bin/srun>../v1/volley", searchPath: "bin usr"},
		"Slurm earlier on PATH":   {files: "usr/srun", searchPath: "usr to", want: "/v1/volley"},
		"forced":                  {files: "usr/srun", searchPath: "to usr", mayShadow: true, want: "/v1/volley"},
		"repeated after force":    {files: "usr/srun to/srun>../v1/volley", searchPath: "to usr", want: "/v1/volley"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			for file := range strings.FieldsSeq("v1/volley " + tt.files) {
				createTestFile(t, root, file)
			}
			in := Installation{Folder: root + "/to", Program: root + "/v1/volley", Names: batchstep.CommandNames, MayShadow: tt.mayShadow}
			for dir := range strings.FieldsSeq(tt.searchPath) {
				in.SearchPath += filepath.Join(root, dir) + ":"
			}
			for range 2 {
				err := in.Install()
				if errors.Is(err, ErrRefused) != (tt.want == "") {
					t.Fatalf("the error is %v", err)
				}
				if target, _ := os.Readlink(root + "/to/sbatch"); strings.TrimPrefix(target, root) != tt.want {
					t.Fatalf("sbatch leads to %q, want %q; the error is %v", target, tt.want, err)
				}
			}
		})
	}
}

func createTestFile(t *testing.T, root, file string) {
	name, target, isLink := strings.Cut(file, ">")
	path := filepath.Join(root, name)
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if isLink {
		err = errors.Join(err, os.Symlink(target, path))
	} else {
		err = errors.Join(err, os.WriteFile(path, nil, 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
}
