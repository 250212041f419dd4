// SPDX-License-Identifier: Apache-2.0

package resumeargs

import (
	"cmp"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
)

// writeFiles writes files, oldest first, beside a project with resume.yaml. Content may follow a name after a colon.
func writeFiles(t *testing.T, dir, list string) *Files {
	t.Helper()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { root.Close() })
	f := &Files{Root: root, StartDir: "/task", Dir: dir}
	for i, item := range strings.Fields("resume.yaml " + list) {
		name, content, _ := strings.Cut(item, ":")
		at := time.Unix(int64(1+i), 0)
		if err := errors.Join(root.MkdirAll(path.Dir(name), 0o700), root.WriteFile(name, []byte(cmp.Or(content, "{}345678")), 0o600), root.Chtimes(name, at, at)); err != nil {
			t.Fatal(err)
		}
		for ; i > 0 && name != "./"; name = path.Dir(path.Clean(name)) + "/" {
			f.Paths = append(f.Paths, name)
		}
	}
	slices.Sort(f.Paths)
	f.Paths = slices.Compact(f.Paths)
	return f
}

func TestResolve(t *testing.T) {
	t.Parallel()
	const (
		logs = "o/.hydra/config.yaml o/train.log o/v0/metrics.csv o/v0/events.out.tfevents.1 o/args.json "
		nine = "o/checkpoint-9/model.safetensors o/checkpoint-9/trainer_state.json "
	)
	for _, tt := range []struct{ name, dir, files, args, condition, want, damaged string }{
		{name: "only logs", files: logs, args: "--resume"},
		{name: "a switch", files: logs + "o/step", args: "--init_from=resume", want: "--init_from=resume"},
		{name: "not the named file", files: "o/best.ckpt", args: "ckpt_path=o/last.ckpt"},
		{name: "the named file", files: "o/last.ckpt", args: "+ckpt_path=./o/last.ckpt", want: "+ckpt_path=./o/last.ckpt"},
		{name: "a folder of logs", files: logs, args: "--from o/v0"},
		{name: "dated folders", files: "o/b/c/e=1.ckpt o/a/c/e=2.ckpt", args: "p='o/**/*.ckpt'", want: "p='o/a/c/e=2.ckpt'"},
		{name: "the variable", files: "o/1.pt", args: "--r=$VOLLEY_CHECKPOINT_DIR/*.pt", want: "--r=/task/o/1.pt"},
		{name: "a setting of the project", dir: ".", files: "s.bin", args: "-c resume.yaml s.bin 0.5", want: "-c resume.yaml s.bin 0.5"},
		{name: "a condition", files: logs, args: "-r o/other", condition: "o/*/metrics.csv", want: "-r o/other"},
		{name: "a false condition", files: "o/a.pt", args: "-r", condition: "o/b.pt"},
		{name: "half an archive", files: "o/1.pt o/2.pt:PK\x03\x04half", args: "o/*.pt", want: "o/1.pt", damaged: "o/2.pt"},
		{name: "half of the tensors", files: "o/m.safetensors:\x1c\x00\x00\x00\x00\x00\x00\x00" + `{"w":{"data_offsets":[0,8]}}1234`, args: "o/*", damaged: "o/m.safetensors"},
		{name: "newest step", files: nine + `o/checkpoint-10/model.safetensors o/checkpoint-10/trainer_state.json:{"a":NaN}`, args: "o/checkpoint-*", want: "o/checkpoint-10"},
		{name: "half a state", files: nine + "o/checkpoint-10/model.safetensors o/checkpoint-10/trainer_state.json:{", args: "o/checkpoint-*", want: "o/checkpoint-9", damaged: "o/checkpoint-10/"},
		{name: "the program picks", files: nine + "o/checkpoint-10/config.json", args: "-r true", want: "-r true", damaged: "o/checkpoint-10/"},
		{name: "half a first step", files: "o/checkpoint-9/model.safetensors o/checkpoint-9/rng_state.pth", args: "-r true", damaged: "o/checkpoint-9/"},
		{name: "models without a Trainer", files: "o/checkpoint-1/model.safetensors o/checkpoint-2/model.safetensors", args: "o/*", want: "o/checkpoint-2"},
		{name: "fewer files", files: "o/step1/a o/step1/b o/step2/a", args: "o/step*", want: "o/step1"},
	} {
		words, damaged := writeFiles(t, cmp.Or(tt.dir, "o"), tt.files).Resolve(Args{strings.Fields(tt.args), tt.condition})
		if strings.Join(words, " ") != tt.want || strings.Join(damaged, " ") != tt.damaged {
			t.Errorf("%s: %q, damaged %q; want %q, %q", tt.name, words, damaged, tt.want, tt.damaged)
		}
	}
}

func TestWhyNoResume(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ files, args, want string }{
		{"o/a.pt final.pt", "o/*.pt", ""},
		{"o/c/last.ckpt", "p=o/last.ckpt", "saved o/c/last.ckpt, but no o/last.ckpt"},
		{"o/train.log model.pth.tar", "", "{dir: .}"},
		{"runs/1/a.pt", "runs/*/a.pt", "{dir: runs}"},
		{"o/done.csv", "-r", "only logs and settings"},
	} {
		got := writeFiles(t, "o", tt.files).WhyNoResume(Args{Words: strings.Fields(tt.args)})
		if !strings.Contains(finding.Sentence(got), tt.want) || finding.CheckpointWouldNotResume.Is(got) != (tt.want != "") {
			t.Errorf("%s: %q, want %q", tt.files, got, tt.want)
		}
	}
}
