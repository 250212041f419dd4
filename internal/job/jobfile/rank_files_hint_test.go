// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFileOfOtherRankHint(t *testing.T) {
	t.Parallel()
	const python = "[rank1]: FileNotFoundError: [Errno 2] No such file or directory: "
	for output, want := range map[string]string{
		python + "'data.bin'":                                                                  "data.bin",
		python + "'/v/work/3/1.2/out/__1_0.distcp'":                                            "out/__1_0.distcp",
		"cat: tokens: No such file or directory":                                               "tokens",
		"FileNotFoundError: data/x.txt not found.":                                             "data/x.txt",
		"ValueError: Can't find a valid checkpoint at out/c-5":                                 "out/c-5",
		python + "'/datasets/x'":                                                               "",
		python + "'s3://bucket/x'":                                                             "",
		"line 1, in _execute_child\n" + python + "'ffmpeg'":                                    "",
		"ImportError: libcuda.so.1: cannot open shared object file: No such file or directory": "",
	} {
		hint := fileOfOtherRankHint(&volleyv1.JobSpec{MultiNode: &volleyv1.MultiNode{Nodes: 2}}, output)
		if got, _, _ := strings.Cut(hint, " is missing"); got != want {
			t.Errorf("%s: %q, want %q", output, got, want)
		}
	}
	for _, spec := range []*volleyv1.JobSpec{
		{},
		{MultiNode: &volleyv1.MultiNode{Nodes: 1}},
		{MultiNode: &volleyv1.MultiNode{Nodes: 2, ShareFiles: true}},
		{MultiNode: &volleyv1.MultiNode{Nodes: 2}, Workdir: "/shared"},
	} {
		if hint := fileOfOtherRankHint(spec, python+"'data.bin'"); hint != "" {
			t.Errorf("%v: %s", spec, hint)
		}
	}
}
