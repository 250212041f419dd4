// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// trialJob makes a grid. A command with a newline is a script, and params are like "lr=0.1,0.2".
func trialJob(t *testing.T, command string, params ...string) (*volleyv1.JobSpec, *Space) {
	t.Helper()
	spec := &volleyv1.JobSpec{Run: command}
	if !strings.Contains(command, "\n") {
		spec.Run = ""
		for word := range strings.FieldsSeq(command) {
			if name, value, isVariable := strings.Cut(word, ":="); isVariable {
				spec.Env = append(spec.Env, &volleyv1.EnvVar{Name: name, Value: value})
			} else {
				spec.Command = append(spec.Command, word)
			}
		}
	}
	if len(params) == 0 {
		return spec, nil
	}
	sweep := &volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_GRID}
	for _, param := range params {
		name, texts, _ := strings.Cut(param, "=")
		choices := &volleyv1.Choices{}
		for text := range strings.SplitSeq(texts, ",") {
			v := WrittenNumberValue(text)
			if text == "true" || text == "false" {
				v = BoolValue(text == "true")
			}
			choices.Values = append(choices.Values, v.Proto())
		}
		sweep.Params = append(sweep.Params, &volleyv1.Param{Name: name, Axis: &volleyv1.Param_Choices{Choices: choices}})
	}
	spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sweep}}
	space, err := NewSpace(sweep)
	if err != nil {
		t.Fatal(err)
	}
	return spec, space
}

func TestTrialMatcher(t *testing.T) {
	t.Parallel()
	const all = "t.py {args!:argparse}"
	for name, tt := range map[string]struct {
		// Each has a command and its parameters. want is for the first point of earlier; empty: no match.
		earlier, now []string
		want         string
	}{
		"constant becomes parameter": {[]string{"t.py {lr} -m small", "lr=0.1"}, []string{"t.py {lr} -m {m}", "lr=0.2", "m=big"}, `{"lr":0.1,"m":"small"}`},
		"parameter becomes constant": {[]string{"t.py {lr} {m}", "lr=0.1", "m=a"}, []string{"t.py {lr} a", "lr=0.1"}, `{"lr":0.1}`},
		"other constant":             {[]string{"t.py {lr} {m}", "lr=0.1", "m=a"}, []string{"t.py {lr} b", "lr=0.1"}, ""},
		"renamed":                    {[]string{"t.py {lr}", "lr=0.1"}, []string{"t.py {rate}", "rate=0.1"}, `{"rate":0.1}`},
		"no sweep before":            {[]string{"t.py --wd=1e-4 a/b.yaml"}, []string{"t.py --wd={wd} {d}/{f}.yaml", "wd=1", "d=x", "f=y"}, `{"wd":1e-4,"d":"a","f":"b"}`},
		"used twice":                 {[]string{"t.py a out/a"}, []string{"t.py {m} out/{m}", "m=a"}, `{"m":"a"}`},
		"two values for one":         {[]string{"t.py a out/b"}, []string{"t.py {m} out/{m}", "m=a"}, ""},
		"variable":                   {[]string{"t.py {x} M:=a", "x=1"}, []string{"t.py {x} M:={m}", "x=1", "m=a"}, `{"x":1,"m":"a"}`},
		"other variable":             {[]string{"t.py {x} M:=a", "x=1"}, []string{"t.py {y} M:=b", "y=1"}, ""},
		"script":                     {[]string{"t.py 'a b' {x} | tee\n", "x=1"}, []string{"t.py {m} {x} | tee\n", "x=1", "m=a b"}, `{"x":1,"m":"a b"}`},
		"option in another place":    {[]string{"t.py --m a --k 3 {args!:argparse}", "x=1"}, []string{"t.py --k 3 {args!:argparse}", "x=1", "m=b"}, `{"x":1,"m":"a"}`},
		"option in a script":         {[]string{"t.py --m a {args!:argparse}\n", "x=1"}, []string{all + "\n", "x=1", "m=b"}, `{"x":1,"m":"a"}`},
		"option of a launcher":       {[]string{"t.py --m a sub {args!:argparse}", "x=1"}, []string{"t.py sub {args!:argparse}", "x=1", "m=a"}, ""},
		"constants in another order": {[]string{"t.py --a 1 --b 2 {x}", "x=1"}, []string{"t.py --b 2 --a 1 {x}", "x=1"}, ""},
		"flag":                       {[]string{"t.py --amp {args!:argparse}", "x=1"}, []string{all, "amp=false,true", "x=1"}, `{"amp":true,"x":1}`},
		"flag left out":              {[]string{"t.py --x {x}", "x=1"}, []string{all, "amp=true,false", "x=1"}, `{"amp":false,"x":1}`},
		"Hydra":                      {[]string{"t.py m=a {args!:hydra}", "x=1"}, []string{"t.py {args!:hydra}", "x=1", "m=b"}, `{"x":1,"m":"a"}`},
		"hidden parameter stays":     {[]string{"t.py a", "seed=3"}, []string{"t.py {m}", "m=a", "seed=1"}, `{"m":"a","seed":3}`},
		"hidden parameter is gone":   {[]string{"t.py a", "seed=3"}, []string{"t.py {m}", "m=a"}, ""},
		"read by name":               {[]string{"t.py a $VOLLEY_PARAMS\n", "x=1"}, []string{"t.py {m} $VOLLEY_PARAMS\n", "x=1", "m=a"}, ""},
		"rounded":                    {[]string{"t.py {x!:.1f}", "x=0.11"}, []string{"t.py {y}", "y=0.1"}, ""},
		"index is no constant":       {[]string{"t.py {x} {index}", "x=1"}, []string{"t.py {x} 0", "x=1"}, ""},
		"index stays":                {[]string{"t.py a {index}"}, []string{"t.py {m} {index}", "m=a"}, `{"m":"a"}`},
	} {
		earlier, earlierSpace := trialJob(t, tt.earlier[0], tt.earlier[1:]...)
		now, space := trialJob(t, tt.now[0], tt.now[1:]...)
		m, err := NewTrialMatcher(now, space, earlier, earlierSpace)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var first Point
		if earlierSpace != nil {
			first, _ = earlierSpace.At(0) // every space has one
		}
		got := ""
		if point, ok := m.Match(first); ok {
			got = string(point.AppendWritten(nil))
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if got != "" && !MayRunSameCommand(now, earlier) {
			t.Errorf("%s: the jobs would not be compared", name)
		}
	}
}

func TestTrialsOfConfigurationFiles(t *testing.T) {
	t.Parallel()
	// configured makes a grid over a file with that digest. Its params are like "lr=0.1,0.2@0.5", if the file has 0.5.
	configured := func(digest string, params []string) (*volleyv1.JobSpec, *Space) {
		file := &volleyv1.ConfigFile{Path: "c.yaml"}
		provenance := &volleyv1.Provenance{}
		var lists []string
		for _, param := range params {
			list, own, _ := strings.Cut(param, "@")
			key, _, _ := strings.Cut(list, "=")
			lists = append(lists, list)
			file.Params = append(file.Params, key)
			provenance.ConfigValues = append(provenance.ConfigValues, &volleyv1.ConfigValue{Path: "c.yaml", Key: key, Text: own})
		}
		spec, space := trialJob(t, "t.py", lists...)
		spec.GetSpace().GetSweep().ConfigFiles = []*volleyv1.ConfigFile{file}
		spec.Inputs = []*volleyv1.Input{{Path: "c.yaml", Digest: []byte(digest)}}
		spec.Provenance = provenance
		return spec, space
	}
	for name, tt := range map[string]struct {
		earlier, now []string
		// edit is added to the file. want says whether the first points of both jobs are one trial.
		edit string
		want bool
	}{
		"constant becomes parameter":  {[]string{"lr=0.2@0.1"}, []string{"lr=0.2@0.1", "n=5@5"}, "", true},
		"parameter becomes constant":  {[]string{"lr=0.1@0.1", "n=8@5"}, []string{"n=8@5"}, "", true},
		"other spelling":              {[]string{"n=8@5"}, []string{"n=8@5", "lr=0.001@1.0e-3"}, "", true},
		"constant was edited":         {[]string{"lr=0.2@0.1"}, []string{"lr=0.2@0.1", "n=8@8"}, "n: 8", false},
		"winner was written back":     {[]string{"lr=0.1@0.1", "n=8@5"}, []string{"n=8@5"}, "lr: 0.3", false},
		"float is no integer":         {[]string{"n=8@5"}, []string{"n=8@5", "share=1@1.0"}, "", false},
		"float stays one":             {[]string{"n=8@5"}, []string{"n=8@5", "share=1.0@1.0"}, "", true},
		"version with a further zero": {[]string{"v=3.1@x"}, []string{"v=3.10@x", "n=5@5"}, "", false},
	} {
		earlier, earlierSpace := configured("file", tt.earlier)
		now, space := configured("file"+tt.edit, tt.now)
		m, err := NewTrialMatcher(now, space, earlier, earlierSpace)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		theirs, _ := earlierSpace.At(0) // every space has one
		own, _ := space.At(0)
		point, ok := m.Match(theirs)
		if got := ok && ParamsIdentity(point) == ParamsIdentity(own); got != tt.want {
			t.Errorf("%s: one trial: %v, want %v", name, got, tt.want)
		}
	}
}

func TestSearchBeginsWithTrials(t *testing.T) {
	t.Parallel()
	written := &volleyv1.Sweep{}
	if err := prototext.Unmarshal([]byte(`sampler: SAMPLER_RANDOM points: 4
		params: {name: "lr" float_range: {min: 0 max: 1}} params: {name: "seed" repeat: 2}
		start_points: {columns: "lr" cells: {double_value: 0.5}}`), written); err != nil {
		t.Fatal(err)
	}
	own, err := NewSpace(written)
	if err != nil {
		t.Fatal(err)
	}
	search := SearchSpace{own}
	for text, want := range map[string]bool{`{"lr":1e-3,"seed":1}`: true, `{"lr":1,"seed":0}`: true, `{"lr":2,"seed":0}`: false, `{"lr":0.1,"seed":2}`: false, `{"lr":0.1}`: false} {
		if _, got, _ := search.FindTrial(text); got != want {
			t.Errorf("the search has %s: %v, want %v", text, got, want)
		}
	}
	listPoints := func(s *Space) (texts []string) {
		for _, point := range s.Points(0) {
			texts = append(texts, string(point.AppendWritten(nil)))
		}
		return texts
	}
	drawn := listPoints(own)
	foreign, _, _ := search.FindTrial(`{"lr":1e-3,"seed":1}`)
	firstDrawn, _, _ := search.FindTrial(drawn[2])
	for _, trials := range [][]Point{{foreign}, {foreign, firstDrawn}} {
		sweep, err := BeginWith(written, trials)
		if err != nil {
			t.Fatal(err)
		}
		space, err := NewSpace(sweep)
		if err != nil {
			t.Fatal(err)
		}
		want := slices.Concat(drawn[:2], []string{`{"lr":1e-3,"seed":0}`, `{"lr":1e-3,"seed":1}`}, drawn[2:6])
		if got := listPoints(space); !slices.Equal(got, want) || SweepAsWritten(sweep) != written {
			t.Errorf("with %d trials got %q, want %q", len(trials), got, want)
		}
	}
}

func TestTaskMover(t *testing.T) {
	t.Parallel()
	_, from := trialJob(t, "x", "lr=1,2", "data=a,b")
	_, to := trialJob(t, "x", "data=b,c,a", "lr=2")
	mover := NewTaskMover(from, to)
	withA := NewSet(Run{First: 0, Count: 1}, Run{First: 2, Count: 1})
	for withAdded, want := range map[bool][]uint64{false: {2}, true: {1, 2}} {
		if got := slices.Collect(mover.Move(withA, withAdded).All()); !slices.Equal(got, want) {
			t.Errorf("with the added points %v: got %v, want %v", withAdded, got, want)
		}
	}
}
