// SPDX-License-Identifier: Apache-2.0

package ownfiles

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSet(t *testing.T) {
	t.Parallel()
	own := Find(&volleyv1.JobSpec{Inputs: []*volleyv1.Input{
		{Path: "libs/volley/_connection.py"},
		{Path: "libs/volley/_sending.py"},
		{Path: "src/volley/_connection.py", External: "/src/volley/_connection.py"},
		{Path: "src/volley/_sending.py", External: "/src/volley/_sending.py"},
		{Path: "sports/volley/_connection.py"},
		{Path: "net/mail/_connection.py"},
		{Path: "net/mail/_sending.py"},
		{Path: "tools/volley", Size: 60 << 20},
		{Path: "tools/volley-linux-arm64", Size: 60 << 20},
		{Path: "bin/volley", Size: 300},
		{Path: "videos/volley", Size: 60 << 20, Directory: true},
	}}, &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{Tracking: &volleyv1.ReadTracking{States: []*volleyv1.PathState{
		{Path: "/read/volley/_connection.py"},
		{Path: "/read/volley/_sending.py"},
	}}}})
	for name, want := range map[string]bool{
		"libs/volley":                                  true,
		"libs/volley/_new_module.py":                   true,
		"libs/volley/__pycache__/_map.pyc":             true,
		"libs/volley_batch-0.4.0.dist-info/RECORD":     true,
		"libs/hydra_plugins/volley_launcher/_batch.py": true,
		"/src/volley/_map.py":                          true,
		"/read/volley/_map.py":                         true,
		"tools/volley":                                 true,
		"tools/volley-linux-arm64":                     true,
		"/usr/local/bin/volley":                        true,
		"libs":                                         false,
		"libs/volleyball/rules.py":                     false,
		"libs/hydra_plugins/other/_batch.py":           false,
		"sports/volley/_connection.py":                 false,
		"net/mail/_sending.py":                         false,
		"volley/_map.py":                               false,
		"bin/volley":                                   false, // the user's script
		"videos/volley":                                false,
		"/data/volley":                                 false,
		"":                                             false,
	} {
		if got := own.Has(name); got != want {
			t.Errorf("%q is Volley's own: %t, want %t", name, got, want)
		}
	}
}

func TestPackageAtTheTopOfTheProject(t *testing.T) {
	t.Parallel()
	own := Find(&volleyv1.JobSpec{Inputs: []*volleyv1.Input{{Path: "volley/_connection.py"}, {Path: "volley/_sending.py"}}})
	for name, want := range map[string]bool{"volley/_map.py": true, "train.py": false, "/volley/_map.py": false} {
		if got := own.Has(name); got != want {
			t.Errorf("%q is Volley's own: %t, want %t", name, got, want)
		}
	}
}
