// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mapOver is a job whose program reads the records itself. keys are the value of `over`, and other keys of `map`.
func mapOver(keys string) string { return "command: [cat]\nmap: {serve: lines, over: " + keys + "}\n" }

func TestKindsOfWarnings(t *testing.T) {
	t.Parallel()
	const (
		daily   = "\nschedule: '@daily'"
		inImage = "\nimage: " + appImage
		script  = "command: [bash, a.sbatch]\n"
	)
	withImage := withImages(Options{}, testImage(appImage))
	withToken := optionsWithShell("A_TOKEN=made-up-value")
	onSlurm := Options{FindSlurmPool: func(context.Context, string) *SlurmPool { return &SlurmPool{} }}
	for _, tt := range []struct {
		kind  *finding.Kind
		job   string
		files files
		o     Options
	}{
		{kind: finding.LookalikeCharacter, job: "run: echo “a”"},
		{kind: finding.PlaceholderNotReplaced, job: "run: echo Ref::a"},
		{kind: finding.VariableNotExpanded, job: "run: echo ${a}\nsweep: {params: {a: [1]}}"},
		{kind: finding.VariablesNotSent, job: "run: echo $A_TOKEN\nshellEnv: false", o: withToken},
		{kind: finding.VariablesSentAsSecrets, job: "run: a\npassEnv: [A_*]", o: withToken},
		{kind: finding.GPUVariableReplaced, job: "run: a\nenv: {CUDA_VISIBLE_DEVICES: '0'}"},
		{kind: finding.SeveralMIGInstances, job: "run: a\nresources: {gpu: {mig: 1g.10gb, count: 2}}"},
		{kind: finding.LauncherConflict, job: "run: torchrun --standalone a.py\nmultiNode: {nodes: 2}"},
		{kind: finding.RankVariableIgnored, job: "run: a\nmultiNode: {nodes: 2}\nenv: {MASTER_ADDR: a}"},
		{kind: finding.ParameterUnused, job: "run: a\nsweep: {params: {a: [1]}}"},
		{kind: finding.ParametersNotRead, job: "run: sh a.sh {a}\nsweep: {params: {a: [1, 2]}}", files: files{"a.sh": "true\n"}},
		{kind: finding.ParametersCoupled, job: "run: a\nsweep: {config: c.yaml, params: {a: [2]}}", files: files{"c.yaml": "a: &x 1\nb: *x\n"}},
		{kind: finding.RangeMisread, job: "program: a.py\nmethod: random\nparameters: {a: {distribution: log_uniform, min: 0.001, max: 1}}"},
		{kind: finding.WandbKeyDiffers, job: "program: a.py\nmethod: random\nparameters: {a: {min: 0.1, max: 0.9}}"},
		{kind: finding.DoubtfulCondition, job: "run: a {a}\nsweep: {params: {a: [b, c]}, exclude: 'a == \"d\"'}"},
		{kind: finding.FileLeftOut, job: "run: a\ninputs: [d]", files: files{"d/a": "", "d/b -> gone": ""}},
		{kind: finding.FolderNotCopied, job: "run: ls d/", files: files{"d/a": "", "d/b": "", "d/c": ""}, o: Options{SnapshotFiles: 2}},
		{kind: finding.LinkOutOfProject, job: "run: date > out/a", files: files{"out -> " + t.TempDir(): ""}, o: Options{Remote: true}},
		{kind: finding.SecretInInput, job: "run: cat a.txt\nsecrets: [A_TOKEN]", files: files{"a.txt": "made-up-value"}, o: withToken},
		{kind: finding.ChecksumUnknown, job: "run: a\nchecksums: {job.yaml: unknown}"},
		{kind: finding.PathNotWatched, job: "run: a\nreuse: {watch: [gone]}"},
		{kind: finding.SnapshotMayAge, job: mapOver("t.txt"), files: files{"t.txt": "a\n"}, o: Options{Register: true}},
		{kind: finding.PathNotInImage, job: "command: [.venv/bin/python]" + inImage, files: files{".venv/pyvenv.cfg": "", ".venv/bin/python*": ""}, o: withImage},
		{kind: finding.TableInOneObject, job: mapOver("t.json"), files: files{"t.json": `{"columns":["id"],"index":[0],"data":[[1]]}`}},
		{kind: finding.KeyNotUnique, job: "run: a\nmap: {over: t.csv, key: id, serve: true}\nresults: {to: out, writer: tasks}", files: files{"t.csv": "id,v\n1,2\n1,3\n"}},
		{kind: finding.RowsNotJoinable, job: mapOver("t.csv"), files: files{"t.csv": "id,v\n1,2\n1,3\n"}, o: Options{KeptColumns: &dataset.KeptColumns{Names: []string{"id"}}}},
		{kind: finding.ColumnFilesMissing, job: mapOver("t.csv, files: f"), files: files{"t.csv": "id,f\n1,a.jpg\n2,b.jpg\n", "a.jpg": ""}},
		{kind: finding.LFSPointer, job: mapOver("'*.jpg'"), files: files{"a.jpg": fmt.Sprintf("%-130s", table.LFSPointer)}},
		{kind: finding.WholeShardFails, job: "run: a {index}\nmap: {over: t.txt, shard: {rows: 2}, onError: skip}", files: files{"t.txt": "a\n"}},
		{kind: finding.MapWouldFail, job: "run: a {b}\nmap: {over: t.csv}" + daily, files: files{"t.csv": "id\n1\n"}},
		{kind: finding.RecordsRunOnce, job: "run: a $VOLLEY_DAY\nmap: {over: t.csv}" + daily, files: files{"t.csv": "id\n1\n"}},
		{kind: finding.DoubtfulHolidays, job: "run: a\nschedule: {at: '02:00', calendar: h.csv}", files: files{"h.csv": "2070-01-10,holiday\n2070-01-11,workday\n"}},
		{kind: finding.WorkdayStaysClosed, job: "run: a\nschedule: {at: '02:00', calendar: [h.csv, i.csv]}", files: files{"h.csv": "2070-01-10,holiday\n2070-01-11,workday\n", "i.csv": "2070-01-11\n"}},
		{kind: finding.SlurmJobIDShared, job: script + "array: 2", files: files{"a.sbatch": "#SBATCH -c 2\nsrun a $SLURM_JOB_ID\n"}, o: onSlurm},
	} {
		t.Run(tt.kind.Name, func(t *testing.T) {
			t.Parallel()
			content := files{"job.yaml": tt.job}
			maps.Copy(content, tt.files)
			l, err := Load(t.Context(), filepath.Join(tree(t, content), "job.yaml"), tt.o)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			if w := findingtest.WantKind(t, tt.kind, l.Warnings...); w.GetPosition() == nil {
				t.Errorf("%v has no position", w)
			}
		})
	}
}

func TestKeysSettleWarningsOfTables(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kind            *finding.Kind
		file, text, key string
	}{
		{finding.DoubtfulHeader, "t.csv", "1,2\n3,4\n", "header: true"},
		{finding.RowNotData, "t.csv", "a,b\n1,2\na,b\n", "header: true"},
		{finding.CellMisread, "t.csv", "id, name\n1, ann\n", "delimiter: ','"},
		{finding.DoubtfulTableFormat, "t.txt", "\xff\xfea\x00\t\x00b\x00\n\x00", "format: lines"},
	} {
		dir := tree(t, files{tt.file: tt.text})
		w := findingtest.WantKind(t, tt.kind, loadIn(t, dir, mapOver(tt.file), Options{}).Warnings...)
		if w.GetSubject() != tt.file || !strings.HasPrefix(w.GetText(), tt.file+":") {
			t.Errorf("%v does not name %s", w, tt.file)
		}
		if got := loadIn(t, dir, mapOver(tt.file+", "+tt.key), Options{}).Warnings; tt.kind.IsIn(got) {
			t.Errorf("with %s: %v", tt.key, got)
		}
	}
}

func TestDroppedFalseIsCertainOrNot(t *testing.T) {
	t.Parallel()
	for program, isLost := range map[string]bool{
		``: true,
		`p.add_argument("--use-amp", action=BooleanOptionalAction, default=True)`:        true,
		`p.add_argument("--use-amp", action="store_true"); p.set_defaults(use_amp=True)`: true,
		`@click.option("--use-amp/--no-use-amp", default=True)`:                          true,
		`def main(use_amp: bool = typer.Option(True)): pass`:                             true,
		`flags.DEFINE_bool("use_amp", True, "")`:                                         true,
		`p.add_argument("--use-amp", action="store_true"); p.set_defaults(func=train)`:   false,
		`def main(use_amp: bool = False): pass`:                                          false,
		`amp = "--use-amp" in sys.argv`:                                                  false,
	} {
		l := loadIn(t, tree(t, files{"train.py": program}), "run: python3 train.py {args}\nsweep: {params: {use-amp: [true, false]}}", Options{})
		if got := finding.FalseNotPassed.IsIn(l.Warnings); got != isLost {
			t.Errorf("%s: %v", program, l.Warnings)
		}
	}
}

func TestFileColumnIsCertainOrNot(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		job, cell string
		kind      *finding.Kind
	}{
		"read by the program":    {mapOver("t.csv"), "a.jpg", finding.FileColumnUndeclared},
		"input":                  {mapOver("t.csv") + "inputs: [a.jpg]", "a.jpg", finding.PossibleFileColumn},
		"bare word":              {mapOver("t.csv"), "train", finding.PossibleFileColumn},
		"signed URL":             {mapOver("t.csv"), "https://example.invalid/a.jpg?signature=1", finding.PossibleFileColumn},
		"written by the command": {"run: date > {f}\nmap: {over: t.csv}\nworkdir: .", "a.jpg", finding.PossibleFileColumn},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := tree(t, files{"t.csv": "id,f\n1," + tt.cell, "a.jpg": "", "train": ""})
			w := findingtest.WantKind(t, tt.kind, loadIn(t, dir, tt.job, Options{}).Warnings...)
			if strings.Contains(w.GetText(), "signature") {
				t.Errorf("%v has the query of a URL", w)
			}
		})
	}
}

func TestColumnOfOutputsGetsNoWarning(t *testing.T) {
	t.Parallel()
	dir := tree(t, files{"t.csv": "id,f\n1,a.jpg", "a.jpg": ""})
	if got := loadIn(t, dir, "run: date > {f}\nmap: {over: t.csv}\noutputs: {files: ['{f}'], to: .}", Options{}).Warnings; len(got) > 0 {
		t.Errorf("got %v", got)
	}
}

func TestWarningsCanBeStored(t *testing.T) {
	t.Parallel()
	const job = "run: a\nsecrets: [TOKEN]\nreuse: {watch: [gone/made-up-value]}"
	l := loadIn(t, t.TempDir(), job, optionsWithShell("TOKEN=made-up-value"))
	stored := &volleyv1.JobSpec{}
	finding.AddToSpec(stored, l.Warnings[0], withLocation(&volleyv1.FilePosition{File: "\xff.yaml"}, l.Warnings[0]))
	encoded, err := proto.Marshal(stored)
	if err != nil || strings.Contains(string(encoded), "made-up-value") {
		t.Errorf("%v: %v", stored, err)
	}
}

func TestWarningsOfFlowNameTheirSteps(t *testing.T) {
	t.Setenv("TZ", "No/Zone")
	l := loadIn(t, t.TempDir(), "steps: {a: {run: a}, b: {run: b}}\nreuse: {watch: [gone]}", Options{})
	findingtest.WantKind(t, finding.TimeZoneUnknown, l.Warnings...)
	var steps []string
	for _, w := range l.Warnings {
		steps = append(steps, w.GetStep())
	}
	if !slices.Equal(steps, []string{"", "a", "b"}) {
		t.Errorf("the flow has %v", l.Warnings)
	}
	if own := findingtest.WantKind(t, finding.PathNotWatched, l.Steps[1].Warnings...); own.GetStep() != "" {
		t.Errorf("the step has %v", own)
	}
}

func TestWarningOfTemporaryCredentials(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	const made = `{"Version": 1, "AccessKeyId": "made-up", "SecretAccessKey": "made-up", "Expiration": "2099-01-01T00:00:00Z"}`
	credentials := filepath.Join(tree(t, files{"made.json": made}), "made.json")
	dir := tree(t, files{"config": "[default]\nregion = us-east-1\ncredential_process = cat " + credentials, "t.txt": "a\n"})
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	findingtest.WantKind(t, finding.CredentialsExpire, loadIn(t, dir, mapOver("t.txt")+"results: {to: s3://bucket/rows}", Options{}).Warnings...)
}

func TestWarningOfCopiedOutsideFolder(t *testing.T) {
	t.Parallel()
	dir := tree(t, files{"p/data -> ../data": "", "data/a": "a"})
	l := loadIn(t, filepath.Join(dir, "p"), "run: a\ninputs: [data]", Options{Remote: true, SendData: true})
	data := l.UnsentData()[0]
	if _, err := data.Cut(t.Context(), bundle.Options{}); err != nil {
		t.Fatal(err)
	}
	findingtest.WantKind(t, finding.OutsideFolderCopied, data.Warning)
}
