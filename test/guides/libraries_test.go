// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
)

const downloadModels = `import sys, huggingface_hub
for name in "sentence-transformers/all-MiniLM-L6-v2", "timm/resnet18.a1_in1k":
    huggingface_hub.snapshot_download(name, cache_dir=sys.argv[1], allow_patterns=["*.json", "model.safetensors", "vocab.txt"])`

// installTorch returns the bin folder of an environment with PyTorch. The guides share it, because it takes gigabytes.
func installTorch(t *testing.T) string {
	requirements := filepath.Join(t.TempDir(), "requirements.txt")
	if err := os.WriteFile(requirements, []byte(readFromTree(t, "examples/training/requirements.txt")+readFromTree(t, "examples/inference/requirements.txt")), 0o600); err != nil {
		t.Fatal(err)
	}
	return guidetest.Python(t, requirements)
}

// installLibraries returns the variables of a shell that has volley, PyTorch and the models.
func installLibraries(t *testing.T) []string {
	bin := t.TempDir()
	python := installTorch(t)
	models := filepath.Join(python, "../../models")
	guidetest.RunOnline(t, filepath.Join(python, "python"), "-c", downloadModels, models)
	if err := buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"); err != nil {
		t.Fatal(err)
	}
	return []string{"PATH=" + bin + ":" + python + ":" + os.Getenv("PATH"), "HF_HUB_CACHE=" + models, "HF_HUB_OFFLINE=1"}
}

func readFromTree(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
