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

// installLibraries returns the variables of a shell that has volley, PyTorch and the models. The guides share one
// environment, because that takes gigabytes.
func installLibraries(t *testing.T) []string {
	bin := t.TempDir()
	requirements := filepath.Join(bin, "requirements.txt")
	if err := os.WriteFile(requirements, []byte(readFromTree(t, "examples/training/requirements.txt")+readFromTree(t, "examples/inference/requirements.txt")), 0o600); err != nil {
		t.Fatal(err)
	}
	python := guidetest.Python(t, requirements)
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
