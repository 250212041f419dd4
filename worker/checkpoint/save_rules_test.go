// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// parseTrees reads nodes such as "a.pt:2 *b.pt:0 | -c.pt:1": paths with their versions, * if restored, - if gone.
func parseTrees(text string) (trees []nodeTree) {
	for node := range strings.SplitSeq(text, "|") {
		tree := nodeTree{writes: map[string]*checkpointv1.FileWrites{}, log: &checkpointv1.FolderLog{}}
		for word := range strings.FieldsSeq(node) {
			name, versions, _ := strings.Cut(strings.TrimLeft(word, "-*"), ":")
			count, _ := strconv.Atoi(versions)
			for mode := fs.FileMode(0); name != "." && tree.writes[name] == nil; mode = fs.ModeDir {
				tree.writes[name] = &checkpointv1.FileWrites{Count: uint32(count), Restored: strings.Contains(word, "*")}
				if word[0] != '-' {
					tree.files = append(tree.files, &file{path: name, mode: mode, offset: uint32(len(trees))})
				}
				if word[0] == '-' && mode.IsDir() {
					tree.log.Changes = append(tree.log.Changes, &checkpointv1.FolderChange{Path: []byte(name), HadFiles: true})
				}
				name = path.Dir(name)
			}
		}
		trees = append(trees, tree)
	}
	return trees
}

func TestSaveRules(t *testing.T) {
	for _, c := range []struct {
		name, nodes string
		ranks       int
		flaw        string
	}{
		{"nothing yet", "|", 2, ""},
		{"rank 0 alone", "model.pt:1 |", 2, ""},
		{"rank 0 with epochs", "epoch_0.pt:1 |", 2, ""},
		{"rank 0 with bare numbers", "state_0.pt:1 state_1.pt:1 state_2.pt:1 |", 2, ""},
		{"rank 0 with steps among many ranks", "checkpoint_0.pt:1 checkpoint_500.pt:1 |", 16, ""},
		{"rank 0 with bare numbers, resumed", "*state_0.pt:0 state_1.pt:1 | *state_0.pt:0", 2, ""},
		{"parts in place", "rank0.pt:3 | rank1.pt:3", 2, ""},
		{"a late part", "rank0.pt:3 | rank1.pt:2", 2, "rank 1 has written rank*.pt less often"},
		{"a part that is far behind", "rank0.pt:9 | rank1.pt:2", 2, "rank 1 has"},
		{"a late part on one node", "w0.bin:2 w1.bin:3", 2, "rank 0 has"},
		{"a late part under torchrun", "w0:3 w1:3 | w2:3 w3:2", 2, "rank 3 has"},
		{"a late part after a restore", "*w0:1 *w1:0 | *w0:0 *w1:0", 2, "rank 1 has"},
		{"a late part of a step", "step_1/s0.pt:1 step_2/s0.pt:1 | step_1/s1.pt:1", 2, "rank 1 has"},
		{"a late part of a bare step", "0/s0.pt:1 1/s0.pt:1 | 0/s1.pt:1", 2, "rank 1 has"},
		{"the first save", "shard0.pt:1 |", 2, "not all ranks have written shard*.pt"},
		{"the first save of a node", "step_1/shard0.pt:1 step_1/shard1.pt:1 |", 4, "not all ranks"},
		{"the first save under torchrun", "rank0:1 rank1:1 |", 2, "not all ranks"},
		{"the first save without rank 0", "| shard1.pt:1", 2, "not all ranks"},
		{"only rank 0 ever saves", "rank0.pt:2 |", 2, ""},
		{"fewer ranks than before", "*rank0:2 *rank1:0", 1, ""},
		{"old steps are removed", "-step_1/rank0:1 step_2/rank0:1 | step_1/rank1:1 step_2/rank1:1", 2, ""},
		{"the only save is removed", "-step_1/rank0:1 step.json:1 | step_1/rank1:1", 2, "step_*/rank* is gone"},
		{"a part is removed", "rank0:2 | -rank1:2", 2, "rank* of rank 1 is gone"},
		{"DeepSpeed", "s/mp_rank_00_model.pt:1 s/zero_pp_rank_0_mp_rank_00.pt:1 | s/zero_pp_rank_1_mp_rank_00.pt:1", 2, ""},
		{"shards", "__0_0.distcp:1 .metadata:1 | __1_0.distcp:1", 2, ""},
		{"shards without metadata", "__0_0.distcp:1 | __1_0.distcp:1", 2, "has no .metadata"},
		{"shards with old metadata", "__0_0.distcp:2 .metadata:1 | __1_0.distcp:2", 2, ".metadata is one save behind"},
		{"a late optimizer", "model.safetensors:2 optimizer.bin:1 |", 2, "optimizer.bin is one save behind"},
		{"parts named after hosts", "a.bin:3 | b.bin:2", 2, "b.bin is one save behind"},
		{"occasional files", "last.pt:2 best_model.pt:1 vocab.txt:1 rank0.log:1 |", 2, ""},
		{"a folder that only rank 0 renames", "step_1/rank0:1 | tmp-step_1/rank1:1", 2, ""},
		{"that again and again", "*last/rank0:2 *last/rank1:0 | *last/rank0:0 *last/rank1:0 last.tmp/rank1:2", 2, ""},
		{"that in the next save", "last/rank0:2 | last.tmp/rank1:3", 2, "rank 0 has"},
		{"a folder of Orbax", "100/process_0/a:1 | 100.orbax-checkpoint-tmp-0/process_1/a:1", 2, ""},
		{"before the renaming", "100.orbax-checkpoint-tmp-0/a/b:1 |", 2, "has not been renamed"},
		{"a folder that keeps its name", "tmp_trainer/model.pt:1 |", 2, ""},
		{"two files for each rank", "__0_0.distcp:1 __0_1.distcp:1 .metadata:1 | __1_0.distcp:1 __1_1.distcp:1", 2, ""},
		{"two shards of rank 0", "model-1-of-2.pt:1 model-2-of-2.pt:1 optimizer.pt:1 |", 2, ""},
		{"two shards, resumed", "*ckpt-5/model-1:0 *ckpt-5/model-2:0 ckpt-9/model-1:1 ckpt-9/model-2:1 *latest:1", 2, ""},
		{"two shards and a late optimizer", "model-1:2 model-2:2 optimizer.pt:1 |", 2, "one save behind"},
		{"bare steps and a late optimizer", "model_100:1 model_200:1 optim_100:1 |", 2, "one save behind"},
		{"Accelerate", "optimizer.bin:1 custom_checkpoint_0.pkl:1 random_states_0.pkl:1 | random_states_1.pkl:1", 2, ""},
		{"Composer", "ep0-ba100-rank0.pt:1 |", 2, ""},
		{"a Trainer's first save begins", "*args.json:0 checkpoint-5/model.safetensors:1", 2, "the beginning of one"},
		{"only weights are ever saved", "checkpoint-5/model.safetensors:1 checkpoint-9/model.safetensors:1", 2, ""},
		{"DeepSpeed's first save begins", "s/mp_rank_00_model_states.pt:1 |", 2, "the beginning of one"},
	} {
		trees := parseTrees(c.nodes)
		replayFolderChanges(trees, nil)
		union, _ := uniteTrees(trees)
		got := tallySaves(trees, union, c.ranks, nil).findFlaw()
		if !strings.Contains(got, c.flaw) || (got == "") != (c.flaw == "") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.flaw)
		}
	}
}

func TestUniteTrees(t *testing.T) {
	for nodes, want := range map[string]string{
		"a:1 | b:1":                   "a@0 b@1",
		"a:1 | a:1":                   "a@0",
		"*a:0 | *a:1":                 "a@1",
		"*a:0 *b:0 | -*a:0 *b:0":      "b@0",
		"-*a:0 | *a:1":                "a@1",
		"-s1/a:1 s2/a:1 | s1/b:1":     "s2@0 s2/a@0",
		"| only/b:1":                  "only@1 only/b@1",
		"clash:1 | clash/b:1 other:1": "clash@0 other@1",
	} {
		trees := parseTrees(nodes)
		replayFolderChanges(trees, nil)
		union, _ := uniteTrees(trees)
		var got []string
		for _, f := range union {
			got = append(got, fmt.Sprintf("%s@%d", f.path, f.offset))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", nodes, got, want)
		}
	}
}

func TestUnevenCountsSettleOnlyIfSavingGoesOn(t *testing.T) {
	judge := saveJudge{ranks: 2}
	for _, round := range []struct {
		second, first, other int64
		isWhole              bool
	}{
		{1, 2, 1, false},
		{9000, 2, 1, false}, // it may be a hang
		{9001, 3, 1, false},
		{9003, 3, 2, false},
		{9900, 4, 2, false},
		{9901, 4, 3, true},
		{9990, 4, 4, false},
		{9991, 5, 4, true},
	} {
		trees := parseTrees(fmt.Sprintf("rank0:%d | rank1:%d", round.first, round.other))
		union, _ := uniteTrees(trees)
		if flaw := judge.findFlaw(trees, union, time.Unix(round.second, 0)); (flaw == "") != round.isWhole {
			t.Errorf("%+v: got %q", round, flaw)
		}
	}
}
