// SPDX-License-Identifier: Apache-2.0

package inputtree

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func file(path string, version int) *volleyv1.Input {
	sum := sha256.Sum256(fmt.Append(nil, path, version))
	return &volleyv1.Input{Path: path, Digest: sum[:], Size: 1400, Mode: 0o644, ModifiedMs: 1_700_000_000_000}
}

func project(files int) (inputs []*volleyv1.Input) {
	for i := range files {
		inputs = append(inputs, file(fmt.Sprintf("data/%06d.txt", i), 0))
	}
	return inputs
}

func flowOf(lists ...[]*volleyv1.Input) *volleyv1.JobSpec {
	spec := &volleyv1.JobSpec{Name: "night", Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{{Name: "without a job"}}}}
	for _, inputs := range lists {
		spec.Flow.Steps = append(spec.Flow.Steps, &volleyv1.FlowStep{Name: "step", Spec: &volleyv1.JobSpec{Run: "true", Inputs: inputs}})
	}
	return spec
}

type failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

// submit sends a job to a table, as a journal does, and returns what has arrived and the bytes that were sent.
func submit(t failer, table *Table, spec *volleyv1.JobSpec) (*volleyv1.JobSpec, []*Tree, int) {
	t.Helper()
	before := proto.CloneOf(spec)
	sent := proto.CloneOf(NewEncoder(table).Fold(spec))
	got, trees, err := NewDecoder(table).Unfold(sent)
	if err != nil || !proto.Equal(got, before) || !proto.Equal(spec, before) {
		t.Fatalf("the job has changed on its way (%v)", err)
	}
	for _, tree := range trees {
		table.Keep(tree)
	}
	return got, trees, proto.Size(sent)
}

func TestCostFollowsWhatHasChanged(t *testing.T) {
	t.Parallel()
	for _, files := range []int{300, 3000} {
		table := &Table{}
		first, _, _ := submit(t, table, &volleyv1.JobSpec{Inputs: project(files)})
		second, _, bytes := submit(t, table, &volleyv1.JobSpec{Inputs: project(files)})
		if bytes > 40 || &first.Inputs[0] != &second.Inputs[0] {
			t.Errorf("%d unchanged files: %d bytes were sent, or the list is not shared", files, bytes)
		}
		const edits = 8
		total := 0
		for i := range edits {
			at := i * files / edits
			edited := slices.Insert(project(files), at, file("new.py", i))
			got, _, bytes := submit(t, table, &volleyv1.JobSpec{Inputs: edited})
			total += bytes
			if i < edits/2 && got.Inputs[files] != first.Inputs[files-1] {
				t.Errorf("%d files: an input far from the new one is not shared", files)
			}
		}
		if total/edits > 6000 {
			t.Errorf("%d files: a new file costs %d bytes", files, total/edits)
		}
	}
}

func TestStepsShareTheirFiles(t *testing.T) {
	t.Parallel()
	files := project(3000)
	var lists [][]*volleyv1.Input
	for i := range 40 {
		lists = append(lists, append([]*volleyv1.Input{file("step.sh", i)}, files...))
	}
	one := proto.Size(&volleyv1.JobSpec{Inputs: files})
	flow := flowOf(lists...)
	if _, _, bytes := submit(t, &Table{}, flow); bytes > 2*one || Size(flow) > 2*one {
		t.Errorf("40 steps take %d bytes and count as %d, one takes %d", bytes, Size(flow), one)
	}
	if clone := Clone(flow); !proto.Equal(clone, flow) || &clone.Flow.Steps[1].Spec.Inputs[0] != &lists[0][0] {
		t.Error("a clone differs, or has copied the inputs")
	}
	if IsFolded(ForResponse(flowOf(lists[:3]...))) || !IsFolded(ForResponse(flowOf(lists[:4]...))) {
		t.Error("a response must list up to 10,000 inputs, and no more")
	}
}

func TestTableHasTheNodesOfItsTrees(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		table := &Table{}
		inputs := project(rapid.IntRange(0, 120).Draw(t, "files"))
		var kept []*Tree
		for range rapid.IntRange(1, 6).Draw(t, "jobs") {
			at := rapid.IntRange(0, len(inputs)).Draw(t, "at")
			edited := slices.Insert(slices.Clone(inputs), at, file("new", rapid.IntRange(0, 1).Draw(t, "version")))
			_, trees, _ := submit(t, table, flowOf(inputs, edited, edited[:at]))
			kept = append(kept, trees...)
			if len(kept) > 0 && rapid.Bool().Draw(t, "release") {
				table.Release(kept[0])
				kept = kept[1:]
			}
			want := map[digest]bool{}
			for _, tree := range kept {
				tree.root.visit(func(*node) bool { return true }, func(n *node) { want[n.digest] = true })
			}
			if table.Nodes() != len(want) {
				t.Fatalf("the table has %d nodes, its trees %d", table.Nodes(), len(want))
			}
		}
		for _, tree := range kept {
			table.Release(tree)
		}
		if left := len(table.nodes) + len(table.leaves) + len(table.trees) + len(table.lists); left > 0 {
			t.Fatalf("%d entries are left", left)
		}
	})
}

func TestOnlyNewInputsAreUnsent(t *testing.T) {
	t.Parallel()
	table := &Table{}
	edited := project(3000)
	submit(t, table, &volleyv1.JobSpec{Inputs: project(3000)})
	edited[1234] = file(edited[1234].Path, 1)
	encoder := NewEncoder(nil)
	for _, nodeDigest := range encoder.NodeDigests(&volleyv1.JobSpec{Inputs: edited}) {
		if table.Has(nodeDigest) {
			encoder.NoteReceived(nodeDigest)
		}
	}
	if got := encoder.UnsentInputs(edited); !slices.Contains(got, 1234) || len(got) > 8*fanout {
		t.Errorf("unsent are %v, want 1234 and its neighbours", got)
	}
}

func TestBadTreesAreRefused(t *testing.T) {
	t.Parallel()
	// chain returns a leaf below so many levels, in each of which a node names its child so many times.
	chain := func(levels, times int) *volleyv1.JobSpec {
		spec := &volleyv1.JobSpec{}
		next := &volleyv1.InputNode{Inputs: project(1)}
		for range levels + 1 {
			encoded, _ := proto.Marshal(next)
			sum := sha256.Sum256(encoded)
			spec.InputRoot = sum[:]
			spec.InputNodes = append(spec.InputNodes, encoded)
			next = &volleyv1.InputNode{Children: slices.Repeat([][]byte{sum[:]}, times)}
		}
		return spec
	}
	good := chain(2, 2)
	for name, tt := range map[string]struct {
		spec *volleyv1.JobSpec
		want error
	}{
		"a good one":       {good, nil},
		"unknown root":     {&volleyv1.JobSpec{InputRoot: good.InputRoot}, ErrMissing},
		"missing leaf":     {&volleyv1.JobSpec{InputRoot: good.InputRoot, InputNodes: good.InputNodes[1:]}, ErrMissing},
		"short root":       {&volleyv1.JobSpec{InputRoot: []byte{1}}, ErrInvalid},
		"no root":          {&volleyv1.JobSpec{InputNodes: good.InputNodes}, ErrInvalid},
		"root and list":    {&volleyv1.JobSpec{InputRoot: good.InputRoot, InputNodes: good.InputNodes, Inputs: project(1)}, ErrInvalid},
		"empty node":       {&volleyv1.JobSpec{InputRoot: good.InputRoot, InputNodes: [][]byte{{}}}, ErrInvalid},
		"no protobuf":      {&volleyv1.JobSpec{InputRoot: good.InputRoot, InputNodes: [][]byte{{0xff}}}, ErrInvalid},
		"too deep":         {chain(maxHeight+1, 1), ErrInvalid},
		"a billion inputs": {chain(3, 1000), ErrInvalid},
	} {
		if _, _, err := NewDecoder(nil).Unfold(tt.spec); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
}

func FuzzDecoder(f *testing.F) {
	seed, _ := proto.Marshal(NewEncoder(nil).Fold(flowOf(project(40))))
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		spec := &volleyv1.JobSpec{}
		if proto.Unmarshal(data, spec) != nil {
			return
		}
		if got, _, err := NewDecoder(nil).Unfold(spec); err == nil && IsFolded(got) {
			t.Error("a root is left")
		}
	})
}
