// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestForgettingKeepsFilesOfTheUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	prefix := formatCluster("c") + "llm/"
	answer := prefix + formatUser("ann") + formatRequest(make([]byte, 32)) + "0"
	foreigntest.Plant(t, dir, prefix+"0.url", prefix+"export.jsonl", answer+".json")
	requireNoError(t, os.WriteFile(filepath.Join(dir, answer), nil, 0o600))
	objects, err := objstore.OpenDir(dir)
	requireNoError(t, err)
	requireNoError(t, writtenURLs{objects: objects, limitPrefix: prefix}.deleteNeedless(t.Context()))
	if deleted, err := deleteAnswers(t.Context(), objects, prefix, 0); deleted.GetAnswers() != 1 {
		t.Errorf("deleted %v, %v, want one answer", deleted, err)
	}
}
