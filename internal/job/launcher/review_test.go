// SPDX-License-Identifier: Apache-2.0

package launcher

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestReview(t *testing.T) {
	t.Parallel()
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"plain.sh":     "# torchrun --standalone t.py\ntorchrun \\\n --nproc_per_node 2 t.py",
		"sub/alone":    "#!/bin/bash\nexec torchrun --standalone t.py",
		"megatron.sh":  "N=${NNODES:-1}\nARGS=(--nproc_per_node 8 --nnodes $N)\ntorchrun \"${ARGS[@]}\" t.py",
		"loop.sh":      "A=$A$A$A$A.; sh loop.sh; sh loop.sh",
		"one-box.yaml": "{num_machines: 1, machine_rank: 0, num_processes: 2, rdzv_backend: static}",
		"two.yaml":     "{num_machines: 2, machine_rank: 0, main_process_ip: gpu1}",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	type spec = volleyv1.JobSpec
	twoRanks := func(s *spec) { s.MultiNode.RanksPerNode = 2 }
	oneOrTwo := func(s *spec) { s.MultiNode.MinNodes = 1 }
	noGPU := func(s *spec) { s.Resources = nil }
	env := func(name, value string) func(*spec) {
		return func(s *spec) { s.Env = []*volleyv1.EnvVar{{Name: name, Value: value}} }
	}
	secondRuns := func(run string) func(*spec) {
		return func(s *spec) { s.MultiNode.Groups = []*volleyv1.NodeGroup{{First: 1, Count: 1, Run: run}} }
	}
	for _, c := range []struct {
		run           string
		change        func(*spec)
		takesDefaults bool
		conflict      string
	}{
		{"torchrun --nproc_per_node=2 t.py --standalone --nnodes 1", nil, true, ""},
		{"torchrun -m train --nnodes 1", oneOrTwo, true, ""},
		{"torchrun --nnodes 2 --master_port 1234 t.py", nil, true, ""},
		{"torchrun --nnodes $VOLLEY_NODES t.py", nil, true, ""},
		{"bash plain.sh", nil, true, ""},
		{"sh loop.sh", nil, true, ""},
		{"if ( '", nil, true, ""},
		{"python -m pip install deepspeed; echo torchrun --standalone; python t.py --strategy deepspeed", nil, true, ""},
		{"if [ $NODE_RANK = 0 ]; then prepare; fi; echo $RANK && torchrun t.py", nil, true, ""},
		{"bash megatron.sh", env("NNODES", "2"), true, ""},

		{"torchrun --nnodes $N --node-rank ${NODE_RANK:-0} --master-addr ${MASTER_ADDR:-localhost} t.py", nil, false, ""},
		{"torchrun --nnodes 1:2 --rdzv-backend c10d --rdzv-endpoint $MASTER_ADDR:1234 t.py", oneOrTwo, false, ""},
		{"torchrun --nnodes $WORLD_SIZE --node_rank $RANK --master_addr $MASTER_ADDR t.py", twoRanks, false, ""},
		{"if [ $NODE_RANK = 0 ]; then serve; else torchrun t.py; fi", nil, false, ""},
		{"torchrun t.py", secondRuns("serve"), false, ""},
		{"torchrun --node_rank 0 t.py", secondRuns("torchrun --node_rank 1 t.py"), true, ""},
		{"torchrun --standalone t.py", env("PET_NNODES", "1"), false, ""},

		{"uv run python -m torch.distributed.run --standalone t.py", nil, false, "has --standalone"},
		{"cd sub && ./alone", nil, false, "in ./alone has --standalone"},
		{"bash -ec 'true; .venv/bin/torchrun --nnodes=3 t.py'", nil, false, "--nnodes=3, but multiNode.nodes is 2"},
		{"bash megatron.sh", nil, false, "--nnodes=1, but"},
		{"torchrun --nnodes 2 t.py", oneOrTwo, false, "is 1 to 2"},
		{"torchrun --nnodes $(count) t.py", nil, false, "not both"},
		{"torchrun --node-rank 0 t.py", nil, false, "on every node"},
		{"torchrun --rdzv-backend=c10d --rdzv-endpoint=localhost:0 t.py", nil, false, "its own machine"},
		{"torchrun --rdzv-backend=c10d t.py", nil, false, "its own machine"},
		{"torchrun --master_port $((RANDOM % 999 + 2000)) t.py", nil, false, "another --master_port"},
		{"P=$(shuf -i 2000-3000 -n 1); torchrun --master-port=$P t.py", nil, false, "another --master_port"},
		{"accelerate launch --main_process_port 0 t.py", nil, false, "another --main_process_port"},
		{"torchrun --master_port $((MASTER_PORT + 1)) t.py", nil, true, ""},
		{"torchrun t.py", twoRanks, false, "remove ranksPerNode"},
		{"torchrun t.py; [[ $RANK = 0 ]] && torchrun test.py", nil, false, "another launcher"},
		{"deepspeed --num_gpus 2 t.py", nil, false, "no host file"},

		{"accelerate launch --multi_gpu t.py", nil, true, ""},
		{"accelerate launch --cpu t.py", noGPU, true, ""},
		{"accelerate launch --cpu t.py", twoRanks, false, ""},
		{"accelerate launch --config_file one-box.yaml t.py", nil, true, ""},
		{"accelerate launch --config_file two.yaml --machine_rank $NODE_RANK t.py", nil, false, ""},
		{"accelerate launch --config_file two.yaml t.py", nil, false, "--machine_rank=0 on every node"},
		{"accelerate launch --num_machines 1 t.py", nil, false, "--num_machines=1, but"},
		{"accelerate launch --num_machines 2 t.py", nil, false, "not both"},
		{"accelerate launch --num_processes 4 t.py", nil, true, "for each node"},
		{"accelerate launch t.py", func(s *spec) { s.MultiNode.ShareWorkers = true }, true, ""},
		{"accelerate launch t.py", noGPU, true, "neither a GPU nor --cpu"},
	} {
		s := &spec{Run: c.run, MultiNode: &volleyv1.MultiNode{Nodes: 2}, Resources: &volleyv1.Resources{Gpu: 2}}
		if c.change != nil {
			c.change(s)
		}
		got := Review(s, dir)
		if got.TakesDefaults != c.takesDefaults || len(got.Conflicts) != min(1, len(c.conflict)) || !strings.Contains(fmt.Sprint(got.Conflicts), c.conflict) {
			t.Errorf("%s: %+v, want %v and %q", c.run, got, c.takesDefaults, c.conflict)
		}
	}
}
