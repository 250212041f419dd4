// SPDX-License-Identifier: Apache-2.0

package jobfile

import "testing"

func TestGPUHints(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		resources, program, library string
		declines                    bool
	}{
		{resources: "cpu: 1", program: "import json"},
		{resources: "cpu: 1", program: "from jax.numpy import ones", library: "jax"},
		{resources: "cpu: 1", program: "import model", library: "torch"},
		{resources: "cpu: 1", program: "def unused():\n    import torch"},
		{resources: "gpu: 1", program: "import torch", library: "torch"},
		{resources: "gpu: 0", program: "import torch", library: "torch", declines: true},
	} {
		dir := tree(t, map[string]string{"job.yaml": "run: python3 t.py\nresources: {" + c.resources + "}", "t.py": c.program, "model.py": "import torch"})
		l, err := Load(t.Context(), dir+"/job.yaml", Options{})
		if err != nil {
			t.Fatal(err)
		}
		if l.Spec.GetGpuLibrary() != c.library || l.Spec.GetDeclinesGpus() != c.declines {
			t.Errorf("%+v: got %q and %v", c, l.Spec.GetGpuLibrary(), l.Spec.GetDeclinesGpus())
		}
	}
}
