// SPDX-License-Identifier: Apache-2.0

package source

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestInputRules(t *testing.T) {
	t.Parallel()
	type in = volleyv1.Input
	tested := map[string]bool{}
	for _, c := range []struct {
		rule  string
		input *in
		want  inputKind
	}{
		{"", &in{Path: "train.py"}, copiedInput},
		{"", &in{Path: "secret_sharing.py"}, copiedInput},
		{"", &in{Path: "runs", Directory: true, External: "/scratch/runs"}, copiedInput},
		{"", &in{Path: "small.csv", External: "/p/small.csv", Size: 9}, copiedInput},
		{"environment", &in{Path: ".venv", Directory: true, External: "/p/.venv", Size: 9}, packageInput},
		{"environment", &in{Path: "node_modules", Archive: true}, packageInput},
		{"repository", &in{Path: ".git", Directory: true, External: "/p/.git"}, repositoryInput},
		{"software-of-the-machine", &in{Path: "usr/bin/awk", External: "/usr/bin/awk"}, packageInput},
		{"software-of-the-machine", &in{Path: "home/.pyenv/shims/python", External: "/home/.pyenv/shims/python"}, packageInput},
		{"software-of-the-machine", &in{Path: "opt/conda/bin/python3.15", External: "/opt/conda/bin/python3.15"}, packageInput},
		{"software-of-the-machine", &in{Path: "opt/libpython3.11.so.1.0", External: "/opt/libpython3.11.so.1.0"}, packageInput},
		{"editable-package-outside", &in{Path: "home/lib/tools.py", External: "/home/lib/tools.py", Digest: []byte("tools")}, packageInput},
		{"credentials", &in{Path: ".env", External: "/p/.env"}, credentialInput},
		{"credentials", &in{Path: "conf/service-account.json"}, credentialInput},
		{"outside-the-project", &in{Path: "data/x.csv", External: "/data/x.csv"}, dataInput},
		{"shared-folder", &in{Path: "images", Directory: true, External: "/p/images", Size: 9}, dataInput},
		{"large-file", &in{Path: "train.bin", External: "/p/train.bin", Size: maxCopiedBytes + 1}, dataInput},
	} {
		tested[c.rule] = true
		files := newJobFiles(&volleyv1.JobSpec{
			SubmitDir: "/p", Inputs: []*in{c.input},
			Provenance:   &volleyv1.Provenance{Tracking: &volleyv1.ReadTracking{Packages: []*volleyv1.InstalledPackage{{Environment: ".venv"}}}},
			SourceRecord: &volleyv1.SourceRecord{Environment: &volleyv1.Environment{Sources: []*volleyv1.EnvironmentFile{{Digest: []byte("tools")}}}},
		})
		if got := files.kindOf(files.inputs[0]); got != c.want {
			t.Errorf("%s is of kind %d, want %d", c.input.GetPath(), got, c.want)
		}
	}
	for _, rule := range inputRules {
		if !tested[rule.name] {
			t.Errorf("the rule %s needs a row", rule.name)
		}
	}
}
