// SPDX-License-Identifier: Apache-2.0

package devices

import "testing"

func TestTurnOffReservations(t *testing.T) {
	t.Parallel()
	whole := Assignment{Positions: []int{0}, ShareMilli: Whole, MemoryBytes: 1 << 30}
	quarter := Assignment{Positions: []int{0}, ShareMilli: 250}
	for name, c := range map[string]struct {
		gpus       Assignment
		isMeasured bool
		env        mapEnv
		jax, tf    string
	}{
		"no GPU":            {Assignment{}, false, mapEnv{}, "", ""},
		"a whole GPU":       {whole, false, mapEnv{}, "", ""},
		"a share":           {quarter, false, mapEnv{}, "false", "true"},
		"measured":          {whole, true, mapEnv{}, "false", "true"},
		"the same variable": {quarter, false, mapEnv{"XLA_PYTHON_CLIENT_PREALLOCATE": "true", "TF_FORCE_GPU_ALLOW_GROWTH": "false"}, "true", "false"},
		"JAX's fraction":    {quarter, false, mapEnv{"XLA_CLIENT_MEM_FRACTION": ".2"}, "", "true"},
		"TF's allocator":    {quarter, false, mapEnv{"TF_GPU_ALLOCATOR": "cuda_malloc_async"}, "false", "true"},
		"JAX's allocator":   {quarter, false, mapEnv{"XLA_PYTHON_CLIENT_ALLOCATOR": "bfc"}, "false", "true"},
		"TF's limit":        {quarter, false, mapEnv{"TF_PER_DEVICE_MEMORY_LIMIT_MB": "4096"}, "false", ""},
		"no size":           {quarter, false, mapEnv{"XLA_CLIENT_MEM_FRACTION": "", "TF_PER_DEVICE_MEMORY_LIMIT_MB": "0"}, "false", "true"},
		"empty":             {quarter, false, mapEnv{"XLA_PYTHON_CLIENT_PREALLOCATE": ""}, "false", "true"},
	} {
		TurnOffReservations(c.gpus, c.isMeasured, c.env)
		if c.env["XLA_PYTHON_CLIENT_PREALLOCATE"] != c.jax || c.env["TF_FORCE_GPU_ALLOW_GROWTH"] != c.tf {
			t.Errorf("%s: got %v", name, c.env)
		}
	}
}
